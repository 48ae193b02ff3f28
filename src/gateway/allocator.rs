//! The binary's allocator: mimalloc, except that large zeroed buffers use no memory until they are written.
//!
//! Each formation's QUIC endpoint allocates a zeroed receive buffer of 3 MiB, and uses little of it. If mimalloc
//! serves that from recycled memory, it has to clear it, which makes all of it resident.

use std::alloc::{GlobalAlloc, Layout};
use std::thread;
use std::time::Duration;

use mimalloc::MiMalloc;

/// Minimum size of a zeroed allocation that gets its own mapping.
const MAPPED_BYTES_MIN: usize = 2 << 20;
/// An alignment that mimalloc serves only with a new mapping, which the kernel zeroes page by page on first use.
const MAPPED_ALIGNMENT_BYTES: usize = 128 << 10;
/// How often freed memory is returned to the operating system.
const PURGE_INTERVAL: Duration = Duration::from_secs(5);

#[expect(unsafe_code, reason = "the mimalloc crate doesn't export this function")]
// SAFETY: This matches the declaration in `mimalloc.h`, and any thread may call it at any time.
unsafe extern "C" {
    safe fn mi_collect(force: bool);
}

/// Starts a thread that returns freed memory to the operating system. mimalloc does that only while it allocates,
/// so a node that becomes idle would keep its peak size.
pub(crate) fn start_purging() {
    let purge = || loop {
        thread::sleep(PURGE_INTERVAL);
        mi_collect(true);
    };
    // Without the thread, freed memory is still reused.
    drop(thread::Builder::new().name("purge".to_owned()).spawn(purge));
}

/// See the module's documentation.
pub(crate) struct Allocator;

#[expect(unsafe_code, reason = "an allocator can't be implemented in safe code")]
// SAFETY: Every call is forwarded to mimalloc, at most with a stricter alignment. mimalloc finds a block's size and
// alignment from its address, so the block can be freed or resized with the caller's original layout.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: The caller upholds the same contract.
        unsafe { MiMalloc.alloc(layout) }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        let layout = match layout.size() >= MAPPED_BYTES_MIN {
            true => layout.align_to(MAPPED_ALIGNMENT_BYTES).unwrap_or(layout),
            false => layout,
        };
        // SAFETY: The size is the caller's, so it isn't zero.
        unsafe { MiMalloc.alloc_zeroed(layout) }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: mimalloc allocated the block.
        unsafe { MiMalloc.dealloc(block, layout) }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        // SAFETY: mimalloc allocated the block.
        unsafe { MiMalloc.realloc(block, layout, new_size) }
    }
}
