//! Reads a range of entries, or verifies a whole segment.

use std::os::unix::fs::FileExt;
use std::sync::Arc;

use bytes::Bytes;

use super::format::{Header, SegmentPosition, entry_of, scan};
use super::segment::{LogFile, Segment};
use crate::raft::Entry;
use crate::store::error::StoreError;
use crate::wire::entry::decode;

/// Number of bytes read at a time. A larger entry is read in full.
const READ_BYTES: u32 = 256 << 10;

/// A range of a segment's entries. The bytes aren't overwritten while this value exists.
pub(super) struct Part {
    pub file: LogFile,
    /// The offset of each entry's record, followed by the end of the last record.
    pub starts: Vec<u32>,
    pub _reader: Arc<()>,
}

/// Iterates over entries in order, as of the time they were requested.
pub(in crate::store) struct SegmentRows {
    parts: std::vec::IntoIter<Part>,
    part: Option<Part>,
    /// The next entry of the part.
    next: usize,
    /// The bytes read from the current segment, starting at offset `begin`.
    bytes: Bytes,
    begin: u32,
}

impl SegmentRows {
    pub(super) fn new(parts: Vec<Part>) -> Self {
        let parts = parts.into_iter();
        Self { parts, part: None, next: 0, bytes: Bytes::new(), begin: 0 }
    }

    /// Returns the next entry and its size in bytes; `None` after the last entry.
    ///
    /// # Errors
    /// The entry could not be read, or is corrupt.
    pub(in crate::store) fn next(&mut self) -> Result<Option<(Entry, usize)>, StoreError> {
        loop {
            if let Some(part) = &self.part
                && let Some([start, end]) = part.starts.get(self.next..self.next + 2)
            {
                let start = *start;
                let end = *end;
                if start < self.begin || end - self.begin > self.bytes.len() as u32 {
                    let last = part.starts[self.next + 1..].iter().copied();
                    let until = last.take_while(|end| end - start <= READ_BYTES).last();
                    let mut bytes = vec![0; (until.unwrap_or(end) - start) as usize];
                    let read = part.file.file.read_exact_at(&mut bytes, start.into());
                    read.map_err(StoreError::file("read", &part.file.path))?;
                    self.bytes = bytes.into();
                    self.begin = start;
                }
                let record =
                    self.bytes.slice((start - self.begin) as usize..(end - self.begin) as usize);
                let bytes = entry_of(&record).unwrap_or_default();
                let entry = decode(&bytes).map_err(StoreError::InvalidEntry)?;
                self.next += 1;
                return Ok(Some((entry, bytes.len())));
            }
            self.part = self.parts.next();
            self.next = 0;
            self.begin = 0;
            self.bytes = Bytes::new();
            if self.part.is_none() {
                return Ok(None);
            }
        }
    }
}

/// A segment with its expected content.
pub(in crate::store) struct ExpectedSegment {
    file: LogFile,
    header: Header,
    end: SegmentPosition,
    entries: usize,
    _reader: Arc<()>,
}

/// How much a verified segment holds.
#[derive(Debug)]
pub(in crate::store) struct SegmentSize {
    pub entries: u64,
    pub bytes: u64,
}

impl ExpectedSegment {
    pub(super) fn of(segment: &Segment) -> Self {
        Self {
            file: segment.file.clone(),
            header: segment.header,
            end: segment.records.end_position(segment.header.number),
            entries: segment.records.starts.len(),
            _reader: segment.readers.clone(),
        }
    }

    /// Reads and verifies the entire segment.
    ///
    /// # Errors
    /// The segment could not be read, or differs from what was written.
    pub(in crate::store) fn check(&self) -> Result<SegmentSize, StoreError> {
        self.file.forget_cached();
        let bytes = self.file.read_up_to(self.end.end)?;
        if Header::decode(&bytes) != Ok(Some(self.header)) {
            return Err(self.file.corrupt(0));
        }
        let records = scan(&bytes, &self.header, self.end.end);
        if records.end_position(self.header.number) != self.end {
            return Err(self.file.corrupt(records.end));
        }
        Ok(SegmentSize { entries: self.entries as u64, bytes: bytes.len() as u64 })
    }
}
