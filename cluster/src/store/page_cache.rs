//! Control over the kernel's page cache.

use std::fs::File;

use rustix::fs::Advice;

/// Drops a file's pages from the page cache, so that the next read reaches the disk.
pub(super) fn forget_cached(file: &File) {
    // A file system that doesn't take the advice has no other way to be told.
    rustix::fs::fadvise(file, 0, None, Advice::DontNeed).ok();
}
