//! Makes the log that was read at startup durable.
//!
//! A new process reads back its predecessor's writes, whether or not they were synced. After a failed sync,
//! the kernel even marks pages as clean that never reached the disk. Consensus, however, acknowledges the
//! entries that it finds without writing them again. So every byte not known to be synced is rewritten and
//! synced at startup.

use std::os::unix::fs::FileExt;

use super::format::HEADER_BYTES;
use super::segment::{Segment, remove};
use super::spare::SPARE_FILES_MAX;
use super::{Segments, sync_file};
use crate::store::directory::sync_directory;
use crate::store::error::StoreError;
use crate::store::steps::step;

impl Segments {
    /// Makes the loaded log durable. Entries before `synced_end` are already durable.
    ///
    /// Erases the headers of files that aren't part of the log, so that none is ever mistaken for the newest
    /// segment.
    ///
    /// # Errors
    /// The disk failed.
    pub(in crate::store) fn make_durable(&self, synced_end: u64) -> Result<(), StoreError> {
        let mut files = self.files();
        let has_synced =
            |segment: &Segment| segment.first().is_some_and(|first| first < synced_end);
        // Every record before a synced entry is synced too.
        let begin = files.live.iter().rposition(has_synced).unwrap_or(0);
        for segment in files.live.range(begin..) {
            let Segment { file, records, .. } = segment;
            let entries = records.starts.iter().zip(segment.first().unwrap_or(0)..);
            let synced = entries.take_while(|(_, index)| *index < synced_end).last();
            let from = synced.map_or(0, |(start, _)| *start);
            let bytes = file.read_up_to(records.end)?.slice(from as usize..);
            let written = file.file.write_all_at(&bytes, from.into());
            written
                .and_then(|()| sync_file(&file.file))
                .map_err(StoreError::file("rewrite", &file.path))?;
        }
        sync_directory(&self.folder).map_err(StoreError::file("sync", &self.folder))?;
        step!(LogSettled);
        for file in std::mem::take(&mut files.unused) {
            let emptied = file.file.write_all_at(&[0; HEADER_BYTES], 0);
            emptied
                .and_then(|()| sync_file(&file.file))
                .map_err(StoreError::file("erase the header of", &file.path))?;
            if files.spare.len() < SPARE_FILES_MAX {
                files.spare.push(file);
            } else {
                remove(&file.path);
            }
        }
        Ok(())
    }
}
