//! Stores the log in dedicated append-only files.
//!
//! ```text
//!  write ──records──► queue ──flusher: written, then synced──► newest segment
//!  read  ──queued records are written first──► the files
//!
//!  segments  [ 1 … 90 ] ◄─ [ 91 … 170 ] ◄─ [ 171 …          each links to the record that it follows
//!              purged: file is reused                        truncated: a new one follows an earlier record
//! ```
//!
//! A record stays in this process's memory until the flusher writes and syncs it. Killing the process
//! therefore loses the same data as a power failure, so tests that kill the process also verify durability.
//!
//! A file is reused once the purge of its entries is durable, because syncing an in-place overwrite doesn't
//! involve the file system's journal.

mod files;
mod format;
mod load;
mod recovery;
mod rows;
mod segment;
mod spare;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use self::files::Files;
use self::load::CorruptHeader;
pub(super) use self::rows::{ExpectedSegment, SegmentRows};
use self::segment::Segment;
use self::spare::Spares;
use super::directory::sync_directory;
use super::error::{FlushError, StoreError};
use super::log_metadata::{LogBounds, LogMetadata, LogWrite};
use super::steps::step;
use crate::raft::LogId;

/// The log's segment files. Lock order: `written` before `files`.
pub(super) struct Segments {
    folder: PathBuf,
    files: Arc<Mutex<Files>>,
    written: Mutex<Written>,
    spares: Spares,
}

/// Writes that were passed to the operating system but aren't synced yet.
#[derive(Default)]
struct Written {
    files: Vec<Arc<File>>,
    /// Whether a file was created whose directory entry isn't synced yet.
    created: bool,
    /// Segments whose files are free once these writes are synced.
    obsolete: Vec<Segment>,
    /// Why a write failed. The write's records are lost, so no later sync may report success.
    failed: Option<FlushError>,
}

impl Segments {
    /// Loads the log from a directory, which is created if missing. Call [`Self::make_durable`] before
    /// anything relies on the log.
    ///
    /// # Errors
    /// The disk failed, or a file is corrupt.
    pub(super) fn open(folder: &Path) -> Result<Self, StoreError> {
        match std::fs::create_dir(folder) {
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
            // A power failure must not lose the new directory and its segments.
            created => created
                .and_then(|()| folder.parent().map_or(Ok(()), sync_directory))
                .map_err(StoreError::file("create", folder))?,
        }
        Self::load(folder)
    }

    /// Loads the log from a directory without writing to it. A missing directory is an empty log.
    ///
    /// # Errors
    /// The disk failed, or a file is corrupt.
    pub(super) fn load(folder: &Path) -> Result<Self, StoreError> {
        Self::read(folder, CorruptHeader::Reject)
    }

    /// Like [`Self::load`], but skips segments with a corrupt header. A node must never run on the result.
    ///
    /// # Errors
    /// The disk failed.
    pub(super) fn salvage(folder: &Path) -> Result<Self, StoreError> {
        Self::read(folder, CorruptHeader::Skip)
    }

    fn read(folder: &Path, corrupt_header: CorruptHeader) -> Result<Self, StoreError> {
        let files = Arc::new(Mutex::new(load::load(folder, corrupt_header)?));
        let spares = Spares::new(&files);
        Ok(Self { folder: folder.to_owned(), files, written: Mutex::default(), spares })
    }

    /// Whether nothing was ever written.
    pub(super) fn is_new(&self) -> bool {
        self.files().live.is_empty()
    }

    /// Sets the metadata of a new log. It reaches the disk with the next write.
    pub(super) fn begin_with(&self, metadata: LogMetadata) {
        self.files().metadata = metadata;
    }

    /// Returns the log's metadata, and its first and last entries.
    pub(super) fn bounds(&self) -> LogBounds {
        self.files().bounds()
    }

    /// Queues records. They are readable immediately and durable after the next sync.
    ///
    /// # Errors
    /// A segment file could not be created.
    pub(super) fn write(&self, write: &LogWrite<'_>) -> Result<(), StoreError> {
        let mut files = self.files();
        let metadata = write.metadata(&files.metadata);
        if metadata != files.metadata {
            files.record(metadata)?;
        }
        for entry in write.entries {
            files.append(entry)?;
        }
        self.spares.consider(&mut files);
        Ok(())
    }

    /// Removes the entries after `last`, which must be in the log or be the last purged entry.
    ///
    /// # Errors
    /// The disk failed.
    pub(super) fn truncate(&self, last: Option<LogId>) -> Result<(), StoreError> {
        self.write_buffered()?;
        self.files().truncate(last)
    }

    /// Returns the entries of a range, which must be in the log.
    ///
    /// # Errors
    /// The queued records could not be written.
    pub(super) fn rows(&self, start: u64, end: u64) -> Result<SegmentRows, StoreError> {
        self.write_buffered()?;
        Ok(self.files().rows(start, end))
    }

    /// Returns the segments' expected contents, for a check against the disk.
    ///
    /// # Errors
    /// The queued records could not be written.
    pub(super) fn expected_segments(&self) -> Result<Vec<ExpectedSegment>, StoreError> {
        let expected = self.files().live.iter().map(ExpectedSegment::of).collect();
        // The order matters: entries appended in between would be queued and not yet on the disk.
        self.write_buffered()?;
        Ok(expected)
    }

    /// Returns the index and record size of each entry in the log.
    pub(super) fn sizes(&self) -> Vec<(u64, u64)> {
        self.files().sizes()
    }

    /// Writes the queued records to the operating system, without a sync.
    ///
    /// # Errors
    /// The disk failed. No later write will become durable.
    pub(super) fn write_buffered(&self) -> Result<(), StoreError> {
        self.write_queued().map(drop).map_err(StoreError::Flush)
    }

    fn write_queued(&self) -> Result<MutexGuard<'_, Written>, FlushError> {
        let mut written = self.written.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(error) = &written.failed {
            return Err(error.clone());
        }
        let mut queue = {
            let mut files = self.files();
            written.created |= std::mem::take(&mut files.created);
            written.obsolete.append(&mut files.obsolete);
            std::mem::take(&mut files.queue)
        };
        for write in &queue {
            if let Err(error) = write.file.write_all_at(&write.bytes, write.at) {
                let error =
                    FlushError::WriteLog { folder: self.folder.clone(), source: error.into() };
                written.failed = Some(error.clone());
                return Err(error);
            }
            if !written.files.iter().any(|file| Arc::ptr_eq(file, &write.file)) {
                written.files.push(write.file.clone());
            }
        }
        self.files().keep_buffer(queue.pop());
        Ok(written)
    }

    /// Makes all writes so far durable. Only the flusher calls this.
    ///
    /// # Errors
    /// The disk failed. No later write will become durable.
    pub(super) fn sync(&self) -> Result<(), FlushError> {
        let Written { files, created, obsolete, .. } = std::mem::take(&mut *self.write_queued()?);
        step!(SegmentsWritten);
        let synced = files.iter().try_for_each(|file| sync_file(file)).and_then(|()| {
            // A new file's directory entry must be as durable as its contents.
            if created { sync_directory(&self.folder) } else { Ok(()) }
        });
        if let Err(error) = synced {
            let error = FlushError::SyncLog { folder: self.folder.clone(), source: error.into() };
            let mut written = self.written.lock().unwrap_or_else(PoisonError::into_inner);
            written.failed = Some(error.clone());
            return Err(error);
        }
        step!(SegmentsSynced);
        // The purge or truncation that freed these segments is durable now.
        for segment in obsolete {
            self.spares.take(segment);
        }
        Ok(())
    }

    fn files(&self) -> MutexGuard<'_, Files> {
        // A panic between two assignments would be a bug; the values stay usable.
        self.files.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn sync_file(file: &File) -> io::Result<()> {
    file.sync_data()?;
    #[cfg(test)]
    crate::simulation::disk::file_synced(file);
    Ok(())
}
