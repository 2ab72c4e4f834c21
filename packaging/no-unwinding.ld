/* Leaves out the tables for unwinding, which take 1.2 MB. A panic ends the program, and its backtrace would have no names. */
/* rustc writes most of these tables even with -C force-unwind-tables=no. */
SECTIONS { /DISCARD/ : { *(.eh_frame) } } INSERT AFTER .text;
