//! The binary's allocator: mimalloc, except that each large block has its own mapping.
//!
//! mimalloc keeps a freed block for the thread that allocated it, so with large documents every blocking thread would
//! keep tens of MiB. It also zeroes reused memory, which would make all of each QUIC endpoint's 3 MiB receive buffer
//! resident. The system's allocator maps large blocks, and unmaps them when they are freed (see `allocator.cc`).

use std::alloc::{GlobalAlloc, Layout, System};
use std::thread;
use std::time::Duration;

use mimalloc::MiMalloc;

/// Minimum size of a block that gets its own mapping.
const MAPPED_BYTES_MIN: usize = 512 << 10;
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
// SAFETY: A block's size, which the caller passes to every call, determines the allocator that owns it. A block that is
// resized across the limit moves to the other allocator.
unsafe impl GlobalAlloc for Allocator {
    #[inline]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        // SAFETY: The caller upholds the same contract.
        unsafe {
            if is_mapped(layout.size()) { System.alloc(layout) } else { MiMalloc.alloc(layout) }
        }
    }

    #[inline]
    unsafe fn alloc_zeroed(&self, layout: Layout) -> *mut u8 {
        // SAFETY: The caller upholds the same contract.
        unsafe {
            if is_mapped(layout.size()) {
                System.alloc_zeroed(layout)
            } else {
                MiMalloc.alloc_zeroed(layout)
            }
        }
    }

    #[inline]
    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        // SAFETY: The same allocator allocated the block.
        unsafe {
            if is_mapped(layout.size()) {
                System.dealloc(block, layout)
            } else {
                MiMalloc.dealloc(block, layout)
            }
        }
    }

    #[inline]
    unsafe fn realloc(&self, block: *mut u8, layout: Layout, new_size: usize) -> *mut u8 {
        // SAFETY: The same allocator allocated the block, and the caller guarantees that the new size is valid for its
        // alignment. A new block doesn't overlap the old one, and both hold the bytes that are copied.
        unsafe {
            match (is_mapped(layout.size()), is_mapped(new_size)) {
                (false, false) => MiMalloc.realloc(block, layout, new_size),
                (true, true) => System.realloc(block, layout, new_size),
                _ => {
                    let moved =
                        self.alloc(Layout::from_size_align_unchecked(new_size, layout.align()));
                    if !moved.is_null() {
                        moved.copy_from_nonoverlapping(block, layout.size().min(new_size));
                        self.dealloc(block, layout);
                    }
                    moved
                }
            }
        }
    }
}

#[inline]
fn is_mapped(bytes: usize) -> bool {
    bytes >= MAPPED_BYTES_MIN
}
