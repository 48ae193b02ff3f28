//! One file of the log, and the records in the file.

use std::fs::{File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use rustix::fs::FallocateFlags;

use super::format::{Header, Records};
use crate::raft::LogId;
use crate::store::error::StoreError;

/// Size at which the next segment is started. Besides the full segments there are two more files: the
/// one being written, and a spare.
#[cfg(not(test))]
pub(super) const SEGMENT_BYTES: u64 = 16 << 20;

/// Tests use small segments, so that every test of the store crosses several.
#[cfg(test)]
pub(super) const SEGMENT_BYTES: u64 = 8 << 10;

/// A file that is part of the log.
pub(super) struct Segment {
    pub header: Header,
    pub file: LogFile,
    pub records: Records,
    /// Each reader of the file holds a clone, so the count shows whether the file is in use.
    pub readers: Arc<()>,
}

impl Segment {
    pub(super) fn new(header: Header, file: LogFile, records: Records) -> Self {
        Self { header, file, records, readers: Arc::default() }
    }

    /// The index of the segment's first entry; `None` for an empty segment.
    pub(super) fn first(&self) -> Option<u64> {
        let first = self.records.last?.index + 1 - self.records.starts.len() as u64;
        (!self.records.starts.is_empty()).then_some(first)
    }

    /// Returns whether the next record, of the given size, should go into a new file.
    pub(super) fn is_full(&self, bytes: u64) -> bool {
        let end = u64::from(self.records.end);
        let has_entries = !self.records.starts.is_empty();
        end > SEGMENT_BYTES || (has_entries && end + bytes > SEGMENT_BYTES)
    }

    /// Whether every entry before the segment is purged.
    pub(super) fn is_log_start(header: &Header, purged: Option<LogId>) -> bool {
        header.before.is_none_or(|id| id.index < first_index_after(purged))
    }
}

/// A file of the log.
#[derive(Clone)]
pub(super) struct LogFile {
    pub path: PathBuf,
    pub file: Arc<File>,
}

impl LogFile {
    /// Reads the file from its beginning up to the offset `end`.
    pub(super) fn read_up_to(&self, end: u32) -> Result<Bytes, StoreError> {
        let read = || {
            let length = self.file.metadata()?.len().min(end.into());
            let mut bytes = vec![0; length as usize];
            self.file.read_exact_at(&mut bytes, 0)?;
            Ok(bytes.into())
        };
        read().map_err(StoreError::file("read", &self.path))
    }

    /// Makes the next read come from the disk.
    pub(super) fn forget_cached(&self) {
        crate::store::page_cache::forget_cached(&self.file);
    }

    /// Returns the error for a corrupt record at offset `at`.
    pub(super) fn corrupt(&self, at: u32) -> StoreError {
        let reason = format!("{} is damaged at byte {at}", self.path.display());
        StoreError::Decode { what: "log", reason }
    }
}

/// Creates a file and preallocates space for a segment.
pub(super) fn make_file(folder: &Path, name: u64) -> Result<LogFile, StoreError> {
    let path = folder.join(format!("{name:08}.segment"));
    let made = OpenOptions::new().create_new(true).read(true).write(true).open(&path);
    let file = made.map_err(StoreError::file("create", &path))?;
    match rustix::fs::fallocate(&file, FallocateFlags::empty(), 0, SEGMENT_BYTES) {
        // A file system that can't reserve space allocates blocks during the writes.
        Ok(()) | Err(rustix::io::Errno::OPNOTSUPP) => Ok(LogFile { path, file: Arc::new(file) }),
        Err(error) => {
            remove(&path);
            Err(StoreError::file("reserve space for", path)(error.into()))
        }
    }
}

pub(super) fn remove(path: &Path) {
    // A file that can't be removed is harmless, because the next startup reuses or removes it.
    if let Err(error) = std::fs::remove_file(path) {
        tracing::warn!(%error, path = %path.display(), "could not remove a log segment file");
    }
}

/// Returns the first index after the purged position.
pub(super) fn first_index_after(purged: Option<LogId>) -> u64 {
    purged.map_or(0, |id| id.index.saturating_add(1))
}
