//! The on-disk format of a log segment.
//!
//! ```text
//!  0      header    magic, layout, segment number; link to the predecessor: its number, the offset and chain
//!                   there, and the preceding log ID; vote and log positions; CRC-32C
//!  4096   records   length be32 ‖ kind ‖ chain be32 ‖ payload, whose last 4 bytes are a CRC-32C of the rest
//!  ...    stale data from an earlier use of the file
//! ```
//!
//! A record's chain is a checksum over the record and the previous chain, starting at the header. Stale data
//! from an earlier use of the file or from a truncated tail is therefore never mistaken for the next record.
//! A record that was cut off by a crash may reappear if a leader resends all records before it, which only
//! returns the log to a state that it had before.
//!
//! A header is smaller than a sector, so it is written atomically. A segment with only a
//! header is valid, and the log ends there.

use bytes::{Buf, BufMut, Bytes};

use crate::raft::{LogId, Vote};
use crate::store::log_metadata::LogMetadata;
use crate::wire::entry::{decode, encode_to};
use crate::wire::stored::{log_id, vote_from_stored, vote_to_stored};
use peat_gateway_proto::stored as proto;

/// Sector writes are atomic, so the header has its own sector.
pub(super) const HEADER_BYTES: usize = 4096;
/// Length, kind and chain of a record.
pub(super) const FRAME_BYTES: usize = 9;

const MAGIC: &[u8; 4] = b"PGLS";
/// The layout that this build writes.
const LAYOUT: u32 = 1;
const CHECKSUM_BYTES: usize = 4;
/// Magic, layout, number; the predecessor's number, end and chain; the preceding log ID; log metadata.
pub(super) const HEADER_BODY_BYTES: usize = 4 + 4 + 8 + 8 + 4 + 4 + ID_BYTES + METADATA_BYTES;
/// The encoded size of an optional log ID: a presence byte, the term and the index.
const ID_BYTES: usize = 1 + 8 + 8;
/// The encoded size of the vote, the committed position and the purged position.
const METADATA_BYTES: usize = 3 * ID_BYTES;

/// The kind byte of a record that holds an entry.
const ENTRY: u8 = 1;
const METADATA: u8 = 2;

/// The position just after a record in another segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SegmentPosition {
    /// The segment's number.
    pub number: u64,
    /// The offset at which the record ends.
    pub end: u32,
    /// The chained checksum of the last record before this position.
    pub chain: u32,
}

/// The start of a segment, which links the segment to its predecessor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Header {
    /// Increases with each use of a file. Never 0.
    pub number: u64,
    /// The position in an older segment that this segment follows, or `None` if no older segment is part of
    /// the log.
    pub predecessor: Option<SegmentPosition>,
    /// The last entry before this segment.
    pub before: Option<LogId>,
    /// The log's metadata when the segment was started.
    pub metadata: LogMetadata,
}

/// Why a header can't be used.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum HeaderError {
    Corrupt,
    /// It is intact, but has a layout that this build doesn't know.
    Newer {
        layout: u32,
    },
}

impl Header {
    /// Encodes the header as a full sector.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(HEADER_BYTES);
        bytes.put_slice(MAGIC);
        bytes.put_u32(LAYOUT);
        bytes.put_u64(self.number);
        bytes.put_u64(self.predecessor.map_or(0, |position| position.number));
        bytes.put_u32(self.predecessor.map_or(0, |position| position.end));
        bytes.put_u32(self.predecessor.map_or(0, |position| position.chain));
        put_id(&mut bytes, self.before.as_ref());
        put_metadata(&mut bytes, &self.metadata);
        let checksum = crc32c::crc32c(&bytes);
        bytes.put_u32(checksum);
        bytes.resize(HEADER_BYTES, 0);
        bytes
    }

    /// Decodes a header. Returns `None` if none was written, as in a new file.
    ///
    /// # Errors
    /// A newer version wrote the header, or the header is corrupt, which a crash can't cause. Ignoring a
    /// corrupt header could resurrect truncated records.
    pub(super) fn decode(bytes: &[u8]) -> Result<Option<Self>, HeaderError> {
        let Some(mut body) = bytes.get(..HEADER_BODY_BYTES + CHECKSUM_BYTES) else {
            return Ok(None);
        };
        if body.iter().all(|byte| *byte == 0) {
            return Ok(None);
        }
        if !is_intact(body) || !body.starts_with(MAGIC) {
            return Err(HeaderError::Corrupt);
        }
        body.advance(MAGIC.len());
        let layout = body.get_u32();
        if layout != LAYOUT {
            return Err(HeaderError::Newer { layout });
        }
        let number = body.get_u64();
        let position =
            SegmentPosition { number: body.get_u64(), end: body.get_u32(), chain: body.get_u32() };
        let predecessor = (position.number > 0).then_some(position);
        let before = get_id(&mut body);
        Ok(Some(Self { number, predecessor, before, metadata: get_metadata(&mut body) }))
    }

    /// The chain before the first record.
    pub(super) fn chain(&self) -> u32 {
        crc32c::crc32c(&self.encode()[..HEADER_BODY_BYTES])
    }
}

/// Appends an entry's record to a buffer, and returns the new chain.
pub(super) fn put_entry(bytes: &mut Vec<u8>, chain: u32, entry: &crate::raft::Entry) -> u32 {
    put_record(bytes, chain, ENTRY, |bytes| encode_to(entry, bytes))
}

/// Appends a record of the log's metadata, and returns the new chain.
pub(super) fn put_metadata_record(bytes: &mut Vec<u8>, chain: u32, metadata: &LogMetadata) -> u32 {
    put_record(bytes, chain, METADATA, |bytes| {
        let begin = bytes.len();
        put_metadata(bytes, metadata);
        let checksum = crc32c::crc32c(&bytes[begin..]);
        bytes.put_u32(checksum);
    })
}

fn put_record(bytes: &mut Vec<u8>, chain: u32, kind: u8, fill: impl FnOnce(&mut Vec<u8>)) -> u32 {
    let begin = bytes.len();
    bytes.extend_from_slice(&[0; FRAME_BYTES]);
    fill(bytes);
    let (frame, payload) = bytes[begin..].split_at_mut(FRAME_BYTES);
    // An entry is a few megabytes at most, because request sizes are limited.
    frame[..4].copy_from_slice(&(payload.len() as u32).to_be_bytes());
    frame[4] = kind;
    let chain = next_chain(chain, frame, payload);
    frame[5..].copy_from_slice(&chain.to_be_bytes());
    chain
}

/// Chains the payload's own checksum instead of its bytes, so that the bytes are read only once.
fn next_chain(chain: u32, frame: &[u8], payload: &[u8]) -> u32 {
    let checksum = &payload[payload.len().saturating_sub(CHECKSUM_BYTES)..];
    crc32c::crc32c_append(crc32c::crc32c_append(chain, &frame[..5]), checksum)
}

/// The offsets of a segment's entries, and the log's state after the segment's last record.
#[derive(Debug)]
pub(super) struct Records {
    /// The offset of each entry's record.
    pub starts: Vec<u32>,
    /// The offset of the next record.
    pub end: u32,
    /// The chained checksum at the end of the records.
    pub chain: u32,
    /// The segment's last entry, or the last entry before a segment that has none.
    pub last: Option<LogId>,
    /// The log's metadata as of the last record.
    pub metadata: LogMetadata,
}

/// Reads the records of a segment that end at or before `limit`, stopping at the first invalid one.
pub(super) fn scan(bytes: &Bytes, header: &Header, limit: u32) -> Records {
    let bytes = bytes.slice(..bytes.len().min(limit as usize));
    let mut records = Records::none(header);
    while records.read_next(&bytes).is_some() {}
    records
}

impl Records {
    /// Returns the empty record list of a new segment.
    pub(super) fn none(header: &Header) -> Self {
        Self {
            starts: Vec::new(),
            end: HEADER_BYTES as u32,
            chain: header.chain(),
            last: header.before,
            metadata: header.metadata,
        }
    }

    /// Returns the position after the last record, in the segment with this number.
    pub(super) fn end_position(&self, number: u64) -> SegmentPosition {
        SegmentPosition { number, end: self.end, chain: self.chain }
    }

    /// Reads the next record. Returns `None` if no intact record continues the chain.
    fn read_next(&mut self, bytes: &Bytes) -> Option<()> {
        let begin = self.end as usize;
        let payload_begin = begin + FRAME_BYTES;
        let frame = bytes.get(begin..payload_begin)?;
        let length = u32::from_be_bytes(frame[..4].try_into().ok()?) as usize;
        let end = payload_begin.checked_add(length)?;
        let payload =
            bytes.get(payload_begin..end).filter(|payload| payload.len() > CHECKSUM_BYTES)?;
        let chain = next_chain(self.chain, frame, payload);
        if frame[5..] != chain.to_be_bytes() {
            return None;
        }
        match frame[4] {
            ENTRY => {
                let id = decode(&bytes.slice(payload_begin..end)).ok()?.log_id;
                if self.last.is_some_and(|last| last.index.checked_add(1) != Some(id.index)) {
                    return None;
                }
                self.starts.push(self.end);
                self.last = Some(id);
            }
            METADATA if length == METADATA_BYTES + CHECKSUM_BYTES && is_intact(payload) => {
                self.metadata = get_metadata(&mut &payload[..]);
            }
            _ => return None,
        }
        self.end = u32::try_from(end).ok()?;
        self.chain = chain;
        Some(())
    }
}

/// Returns the encoded entry in the record at the start of `bytes`.
pub(super) fn entry_of(bytes: &Bytes) -> Option<Bytes> {
    let length = u32::from_be_bytes(bytes.get(..4)?.try_into().ok()?) as usize;
    let end = FRAME_BYTES.checked_add(length)?;
    (end <= bytes.len()).then(|| bytes.slice(FRAME_BYTES..end))
}

fn is_intact(bytes: &[u8]) -> bool {
    let (body, checksum) = bytes.split_at(bytes.len() - CHECKSUM_BYTES);
    crc32c::crc32c(body).to_be_bytes() == checksum
}

fn put_metadata(bytes: &mut Vec<u8>, metadata: &LogMetadata) {
    let vote = metadata.vote.as_ref().map(vote_to_stored);
    // 0: no vote yet, 1: a vote, 2: a vote that a quorum granted.
    bytes.put_u8(vote.as_ref().map_or(0, |vote| 1 + u8::from(vote.committed)));
    let vote = vote.unwrap_or_default();
    bytes.put_u64(vote.term);
    bytes.put_u64(vote.node_id);
    put_id(bytes, metadata.committed.as_ref());
    put_id(bytes, metadata.purged.as_ref());
}

/// Decodes the log's metadata from the next [`METADATA_BYTES`] bytes.
fn get_metadata(bytes: &mut &[u8]) -> LogMetadata {
    let kind = bytes.get_u8();
    let vote =
        proto::Vote { term: bytes.get_u64(), node_id: bytes.get_u64(), committed: kind == 2 };
    let vote: Option<Vote> = (kind > 0).then(|| vote_from_stored(&vote));
    LogMetadata { vote, committed: get_id(bytes), purged: get_id(bytes) }
}

fn put_id(bytes: &mut Vec<u8>, id: Option<&LogId>) {
    bytes.put_u8(id.is_some().into());
    bytes.put_u64(id.map_or(0, |id| id.leader_id.term));
    bytes.put_u64(id.map_or(0, |id| id.index));
}

fn get_id(bytes: &mut &[u8]) -> Option<LogId> {
    let is_present = bytes.get_u8() != 0;
    let id = log_id(bytes.get_u64(), bytes.get_u64());
    is_present.then_some(id)
}

#[cfg(test)]
mod tests {
    use openraft::EntryPayload;

    use super::*;
    use crate::raft::{Entry, LogCommand};

    fn entry(index: u64) -> Entry {
        let command = LogCommand { time_ms: index, envelope: vec![index as u8; 40].into() };
        Entry { log_id: log_id(2, index), payload: EntryPayload::Normal(command) }
    }

    fn sample() -> (Header, LogMetadata, Vec<u8>) {
        let predecessor = Some(SegmentPosition { number: 7, end: 5_000, chain: 0xabcd });
        let vote = proto::Vote { term: 3, node_id: 5, committed: true };
        let purged = Some(log_id(1, 2));
        let header = Header {
            number: 9,
            predecessor,
            before: Some(log_id(1, 4)),
            metadata: LogMetadata { purged, ..LogMetadata::default() },
        };
        let metadata = LogMetadata {
            vote: Some(vote_from_stored(&vote)),
            committed: Some(log_id(1, 4)),
            purged,
        };
        let mut bytes = header.encode();
        let mut chain = put_metadata_record(&mut bytes, header.chain(), &metadata);
        for index in 5..=7 {
            chain = put_entry(&mut bytes, chain, &entry(index));
        }
        (header, metadata, bytes)
    }

    #[test]
    fn written_records_are_read_back_up_to_a_limit() {
        let (header, metadata, bytes) = sample();
        assert_eq!(Header::decode(&bytes).unwrap(), Some(header));
        let bytes = Bytes::from(bytes);
        let all = scan(&bytes, &header, u32::MAX);
        assert_eq!(
            (all.end as usize, all.last, all.starts.len()),
            (bytes.len(), Some(log_id(2, 7)), 3)
        );
        assert_eq!(all.metadata, metadata);
        let second = bytes.slice(all.starts[1] as usize..);
        assert_eq!(decode(&entry_of(&second).unwrap()).unwrap(), entry(6));
        let cut = scan(&bytes, &header, all.starts[2]);
        assert_eq!((cut.end, cut.last), (all.starts[2], Some(log_id(2, 6))));
        assert_eq!(scan(&bytes, &header, all.starts[2] - 1).end, all.starts[1]);
        assert_eq!(scan(&bytes, &header, 0).metadata, header.metadata);
    }

    #[test]
    fn every_flipped_bit_ends_the_log_before_its_record() {
        let (header, _, bytes) = sample();
        let complete = scan(&bytes.clone().into(), &header, u32::MAX);
        for bit in HEADER_BYTES * 8..bytes.len() * 8 {
            let mut corrupt = bytes.clone();
            corrupt[bit / 8] ^= 1 << (bit % 8);
            let found = scan(&corrupt.into(), &header, u32::MAX);
            assert!(found.end as usize <= bit / 8, "bit {bit}");
            assert_eq!(found.starts, complete.starts[..found.starts.len()]);
        }
        for bit in 0..(HEADER_BODY_BYTES + CHECKSUM_BYTES) * 8 {
            let mut corrupt = bytes.clone();
            corrupt[bit / 8] ^= 1 << (bit % 8);
            assert!(Header::decode(&corrupt).is_err(), "bit {bit} of the header");
        }
        assert_eq!(Header::decode(&[0; HEADER_BYTES]), Ok(None));
    }

    #[test]
    fn stale_records_in_a_reused_file_are_not_part_of_the_log() {
        let (header, _, mut bytes) = sample();
        let next = Header { number: 10, ..header };
        bytes[..HEADER_BYTES].copy_from_slice(&next.encode());
        let found = scan(&bytes.into(), &next, u32::MAX);
        assert_eq!((found.end as usize, found.starts.len()), (HEADER_BYTES, 0));
    }
}
