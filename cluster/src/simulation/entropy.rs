//! Replaces the system's random numbers and clocks on this thread, so that runs are repeatable.
//!
//! The linker resolves `getrandom` and `clock_gettime` to the functions here instead of libc's, so *all*
//! code in the test binary uses them: the standard library (the seeds of its hash maps, and with them
//! tokio's `select!`), openraft's election timeouts, our IDs and every `Instant`. On a thread that isn't
//! running a simulation, both functions behave like libc's.

use std::cell::{Cell, RefCell};
use std::time::Duration;

use rand_xoshiro::SplitMix64;
use rand_xoshiro::rand_core::SeedableRng;

thread_local! {
    static ACTIVE: Cell<bool> = const { Cell::new(false) };
    static RANDOM: RefCell<SplitMix64> = RefCell::new(SplitMix64::seed_from_u64(0));
    static ELAPSED: Cell<Duration> = const { Cell::new(Duration::ZERO) };
    static WALL_OFFSET: Cell<Duration> = const { Cell::new(Duration::ZERO) };
}

/// Permanently switches this thread to seeded random numbers and simulated clocks.
pub(super) fn activate(seed: u64) {
    RANDOM.set(SplitMix64::seed_from_u64(seed));
    ACTIVE.set(true);
}

pub(super) fn active() -> bool {
    ACTIVE.get()
}

/// Moves this thread's clocks to `elapsed` after the start of the simulation.
pub(super) fn set_elapsed(elapsed: Duration) {
    ELAPSED.set(elapsed);
}

/// Sets the wall clock `offset` ahead of the true time. The monotonic clock is unaffected.
pub(super) fn set_wall_offset(offset: Duration) {
    WALL_OFFSET.set(offset);
}

#[cfg(target_os = "linux")]
mod libc_overrides {
    use std::ffi::{c_int, c_uint, c_void};
    use std::time::Duration;

    use rand_xoshiro::rand_core::Rng;

    use super::{ACTIVE, ELAPSED, RANDOM, WALL_OFFSET};

    /// Unix time at which simulations begin: 2027-01-15.
    const EPOCH: Duration = Duration::from_secs(1_800_000_000);
    /// The monotonic clock's reading when a simulation begins.
    const BOOT: Duration = Duration::from_secs(1_000);

    /// The next number of this thread's sequence.
    fn next() -> u64 {
        RANDOM.with_borrow_mut(Rng::next_u64)
    }

    /// Replaces libc's `getrandom`. `buffer` must have room for `length` bytes.
    #[expect(unsafe_code, reason = "replaces a libc function")]
    #[unsafe(no_mangle)]
    unsafe extern "C" fn getrandom(buffer: *mut c_void, length: usize, flags: c_uint) -> isize {
        if !ACTIVE.get() {
            // SAFETY: the arguments are forwarded unchanged, so the caller's guarantees apply.
            return unsafe { libc::syscall(libc::SYS_getrandom, buffer, length, flags) as isize };
        }
        for (at, byte) in (0..length).zip(std::iter::repeat_with(next).flat_map(u64::to_ne_bytes)) {
            // SAFETY: the caller guarantees that `buffer` has room for `length` bytes.
            unsafe { buffer.cast::<u8>().add(at).write(byte) };
        }
        length as isize
    }

    /// Replaces libc's `clock_gettime`. `time` must be valid for a write.
    #[expect(unsafe_code, reason = "replaces a libc function")]
    #[unsafe(no_mangle)]
    unsafe extern "C" fn clock_gettime(clock: c_int, time: *mut libc::timespec) -> c_int {
        if !ACTIVE.get() {
            // SAFETY: the arguments are forwarded unchanged, so the caller's guarantees apply.
            return unsafe { libc::syscall(libc::SYS_clock_gettime, clock, time) as c_int };
        }
        let now = ELAPSED.get()
            + match clock {
                libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE => EPOCH + WALL_OFFSET.get(),
                _ => BOOT,
            };
        let now = libc::timespec {
            tv_sec: now.as_secs() as libc::time_t,
            tv_nsec: libc::c_long::from(now.subsec_nanos()),
        };
        // SAFETY: the caller guarantees that `time` is valid for writes.
        unsafe { time.write(now) };
        0
    }
}
