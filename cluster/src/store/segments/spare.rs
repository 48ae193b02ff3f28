//! Spare segment files, which are either recycled or preallocated.
//!
//! Creating a file can block on the file system's journal, so it runs on a separate thread from consensus.

use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;

use super::files::Files;
use super::segment::{SEGMENT_BYTES, Segment, make_file, remove};

/// Maximum number of spare files. Any others are removed.
pub(super) const SPARE_FILES_MAX: usize = 2;

/// Keeps a file ready for the next segment.
pub(super) struct Spares {
    files: Arc<Mutex<Files>>,
    maker: Mutex<Option<JoinHandle<()>>>,
}

impl Spares {
    pub(super) fn new(files: &Arc<Mutex<Files>>) -> Self {
        Self { files: files.clone(), maker: Mutex::default() }
    }

    /// Starts preparing a spare file if none is ready and the next segment will begin soon.
    pub(super) fn consider(&self, files: &mut Files) {
        let near = |tail: &Segment| u64::from(tail.records.end) > SEGMENT_BYTES / 2;
        if !files.spare.is_empty() || files.is_creating || !files.live.back().is_some_and(near) {
            return;
        }
        #[cfg(test)]
        if crate::simulation::active() {
            return;
        }
        files.is_creating = true;
        files.names += 1;
        let folder = files.folder.clone();
        let name = files.names;
        let files = self.files.clone();
        let maker = std::thread::Builder::new().name("log-files".into()).spawn(move || {
            let created = make_file(&folder, name);
            let mut files = files.lock().unwrap_or_else(PoisonError::into_inner);
            files.is_creating = false;
            match created {
                Ok(created) => {
                    files.spare.push(created);
                    files.created = true;
                }
                // The next segment then creates its own file, and reports the error if it persists.
                Err(error) => tracing::debug!(%error, "could not preallocate a log segment file"),
            }
        });
        if let Ok(maker) = maker {
            // The previous thread's handle can be dropped: that thread cleared `is_creating` in its last
            // step.
            *self.maker.lock().unwrap_or_else(PoisonError::into_inner) = Some(maker);
        }
    }

    /// Recycles or removes the file of a segment that is no longer needed.
    pub(super) fn take(&self, segment: Segment) {
        let mut files = self.files.lock().unwrap_or_else(PoisonError::into_inner);
        // Only live segments get new readers, so this count can no longer increase.
        let is_read = Arc::strong_count(&segment.readers) > 1;
        if is_read || files.spare.len() >= SPARE_FILES_MAX {
            remove(&segment.file.path);
        } else {
            files.spare.push(segment.file);
        }
    }
}

impl Drop for Spares {
    /// Nothing may write to the directory after its lock is released.
    fn drop(&mut self) {
        let maker = self.maker.lock().unwrap_or_else(PoisonError::into_inner).take();
        if maker.is_some_and(|maker| maker.join().is_err()) {
            tracing::error!("the log segment preallocation thread panicked");
        }
    }
}
