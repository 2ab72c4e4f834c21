//! The allocator of the packages. mimalloc returns memory that was free for a second, but looks for such
//! memory only while the program allocates.

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Has mimalloc look for memory to return.
#[expect(
    unsafe_code,
    reason = "nothing safe does this; the parent module says what it saves"
)]
pub fn return_unused() {
    unsafe extern "C" {
        safe fn mi_collect(force: bool);
    }
    // The call does nothing in a thread that has never allocated.
    drop(std::hint::black_box(Box::new(0_u8)));
    mi_collect(false);
}
