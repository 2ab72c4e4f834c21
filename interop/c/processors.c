/* Makes a program find as many processors as the variable PROCESSORS says. Load it with LD_PRELOAD. */
#define _GNU_SOURCE
#include <sched.h>
#include <stdlib.h>

int sched_getaffinity(pid_t, size_t size, cpu_set_t *set) {
    const char *count = getenv("PROCESSORS");
    CPU_ZERO_S(size, set);
    for (int left = count ? atoi(count) : 1; left > 0; left--) {
        CPU_SET_S(left - 1, size, set);
    }
    return 0;
}
