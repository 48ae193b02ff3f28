//! The segments of a log, and their queued writes.

use std::collections::VecDeque;
use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;

use super::format::{
    FRAME_BYTES, Header, Records, SegmentPosition, put_entry, put_metadata_record, scan,
};
use super::rows::{Part, SegmentRows};
use super::segment::{LogFile, Segment, first_index_after, make_file};
use crate::raft::{Entry, LogId};
use crate::store::error::StoreError;
use crate::store::log_metadata::{LogBounds, LogMetadata};
use crate::store::steps::step;
use crate::wire::entry::encoded_bytes;

/// Maximum capacity of a buffer that is kept for reuse.
const KEPT_BUFFER_BYTES: usize = 4 << 20;

/// A write that is queued for the flusher.
pub(super) struct Write {
    pub file: Arc<File>,
    pub at: u64,
    pub bytes: Vec<u8>,
}

/// The in-memory state of the log's files.
#[derive(Default)]
pub(super) struct Files {
    pub folder: PathBuf,
    /// Oldest first; the last is written to.
    pub live: VecDeque<Segment>,
    /// Purged or truncated segments, whose files may be reused once the purge or truncation is
    /// durable.
    pub obsolete: Vec<Segment>,
    /// Files that are ready to hold the next segments.
    pub spare: Vec<LogFile>,
    /// Files found at startup that are not part of the log. They are reused only after their
    /// headers are durably erased.
    pub unused: Vec<LogFile>,
    /// The number of the newest segment.
    pub newest: u64,
    /// The highest number used in a file name.
    pub names: u64,
    /// Whether a file is being created for the next segment.
    pub is_creating: bool,
    /// Whether a file was created whose directory entry isn't synced yet.
    pub created: bool,
    pub metadata: LogMetadata,
    pub queue: Vec<Write>,
    pub buffer: Vec<u8>,
}

impl Files {
    pub(super) fn bounds(&self) -> LogBounds {
        let metadata = self.metadata;
        let start_index = first_index_after(metadata.purged);
        let last = self.live.back().and_then(|segment| segment.records.last);
        let last = last.filter(|last| last.index >= start_index);
        let first = self.live.iter().find_map(Segment::first).filter(|_| last.is_some());
        LogBounds { metadata, first: first.map(|first| first.max(start_index)), last }
    }

    /// Records a change to the log's metadata.
    pub(super) fn record(&mut self, metadata: LogMetadata) -> Result<(), StoreError> {
        if self.live.is_empty() {
            let file = self.next_file()?;
            self.metadata = metadata;
            self.begin(file, None, metadata.purged);
            return Ok(());
        }
        self.metadata = metadata;
        self.put(|bytes, records| {
            records.metadata = metadata;
            put_metadata_record(bytes, records.chain, &metadata)
        });
        let starts_log = |next: &Segment| Segment::is_log_start(&next.header, metadata.purged);
        while self.live.get(1).is_some_and(starts_log) {
            self.obsolete.extend(self.live.pop_front());
        }
        Ok(())
    }

    /// Appends an entry, which must follow the last entry or the purged position.
    pub(super) fn append(&mut self, entry: &Entry) -> Result<(), StoreError> {
        let bytes = (FRAME_BYTES + encoded_bytes(entry)) as u64;
        let follows = |tail: &Segment| {
            tail.records.last.is_none_or(|last| last.index + 1 == entry.log_id.index)
        };
        match self.live.back() {
            Some(tail) if follows(tail) && !tail.is_full(bytes) => {}
            Some(tail) if follows(tail) => {
                let file = self.next_file()?;
                self.start_next_segment(file);
            }
            // The log is new, or a purge went past its last entry. No earlier segment is needed.
            _ => {
                let file = self.next_file()?;
                self.obsolete.extend(self.live.drain(..));
                self.begin(file, None, self.metadata.purged);
            }
        }
        self.put(|bytes, records| {
            records.starts.push(records.end);
            records.last = Some(entry.log_id);
            put_entry(bytes, records.chain, entry)
        });
        Ok(())
    }

    /// Truncates the log after the entry `last`, or at the purged position. No entries may still be queued.
    pub(super) fn truncate(&mut self, last: Option<LogId>) -> Result<(), StoreError> {
        let end = first_index_after(last);
        let file = self.next_file()?;
        while self.live.back().is_some_and(|tail| tail.first().is_none_or(|first| first >= end)) {
            self.obsolete.extend(self.live.pop_back());
        }
        let Some(tail) = self.live.back_mut() else {
            self.begin(file, None, self.metadata.purged);
            return Ok(());
        };
        let kept = (end - tail.first().unwrap_or(end)) as usize;
        if let Some(cut) = tail.records.starts.get(kept).copied() {
            // Truncated records stay in the file for in-flight readers. A new segment continues from the
            // truncation point.
            let bytes = tail.file.read_up_to(cut)?;
            let records = scan(&bytes, &tail.header, cut);
            if records.end != cut {
                return Err(tail.file.corrupt(records.end));
            }
            tail.records = records;
        }
        self.start_next_segment(file);
        Ok(())
    }

    pub(super) fn rows(&self, start: u64, end: u64) -> SegmentRows {
        let parts = self.live.iter().filter_map(|segment| {
            let first = segment.first()?;
            let starts = &segment.records.starts;
            let from = start.saturating_sub(first) as usize;
            let to = starts.len().min(end.saturating_sub(first) as usize);
            let ends = starts.get(from..to).filter(|entries| !entries.is_empty())?;
            let end = starts.get(to).copied().unwrap_or(segment.records.end);
            Some(Part {
                file: segment.file.clone(),
                starts: ends.iter().copied().chain([end]).collect(),
                _reader: segment.readers.clone(),
            })
        });
        SegmentRows::new(parts.collect())
    }

    pub(super) fn sizes(&self) -> Vec<(u64, u64)> {
        let start_index = first_index_after(self.metadata.purged);
        let sizes = self.live.iter().flat_map(|segment| {
            let ends = segment.records.starts.iter().skip(1).chain([&segment.records.end]);
            let sizes = segment.records.starts.iter().zip(ends).map(|(start, end)| end - start);
            (segment.first().unwrap_or(0)..).zip(sizes)
        });
        sizes
            .filter(|(index, _)| *index >= start_index)
            .map(|(index, size)| (index, size.into()))
            .collect()
    }

    /// Keeps a buffer for the next records, because newly allocated memory costs a page fault per page.
    pub(super) fn keep_buffer(&mut self, write: Option<Write>) {
        if let Some(Write { mut bytes, .. }) = write
            && bytes.capacity() <= KEPT_BUFFER_BYTES
        {
            bytes.clear();
            self.buffer = bytes;
        }
    }

    /// Takes or creates the next segment's file. Call this before changing any state, because
    /// creating a file fails on a full disk.
    fn next_file(&mut self) -> Result<LogFile, StoreError> {
        if let Some(file) = self.spare.pop() {
            return Ok(file);
        }
        self.names += 1;
        let file = make_file(&self.folder, self.names)?;
        self.created = true;
        step!(SegmentMade);
        Ok(file)
    }

    /// Starts a segment after the last record.
    fn start_next_segment(&mut self, file: LogFile) {
        let tail = self.live.back();
        let predecessor = tail.map(|tail| tail.records.end_position(tail.header.number));
        let before = tail.and_then(|tail| tail.records.last);
        self.begin(file, predecessor, before);
    }

    fn begin(
        &mut self,
        file: LogFile,
        predecessor: Option<SegmentPosition>,
        before: Option<LogId>,
    ) {
        self.newest += 1;
        let header = Header { number: self.newest, predecessor, before, metadata: self.metadata };
        self.queue.push(Write { file: file.file.clone(), at: 0, bytes: header.encode() });
        self.live.push_back(Segment::new(header, file, Records::none(&header)));
    }

    /// Queues a record for the newest segment, which must exist. `fill` encodes the record and
    /// returns the new chain.
    fn put(&mut self, fill: impl FnOnce(&mut Vec<u8>, &mut Records) -> u32) {
        let Some(Segment { file, records, .. }) = self.live.back_mut() else { return };
        let at = u64::from(records.end);
        let follows = |write: &&mut Write| {
            Arc::ptr_eq(&write.file, &file.file) && write.at + write.bytes.len() as u64 == at
        };
        let bytes = match self.queue.last_mut().filter(follows) {
            Some(write) => &mut write.bytes,
            None => {
                let bytes = std::mem::take(&mut self.buffer);
                self.queue.push(Write { file: file.file.clone(), at, bytes });
                &mut self.queue.last_mut().expect("one was just added").bytes
            }
        };
        let before = bytes.len();
        let chain = fill(bytes, records);
        records.chain = chain;
        // The cast is safe: a segment exceeds `SEGMENT_BYTES` by one entry at most.
        records.end += (bytes.len() - before) as u32;
    }
}
