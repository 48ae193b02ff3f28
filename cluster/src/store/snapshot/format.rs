//! The format of a snapshot: a header, checksummed blocks of rows, and a trailer.
//!
//! ```text
//!  0        header region, 128 KiB: "PEATSNAP", u32 length, stored.v1.SnapshotHeader, CRC-32C, zeros
//!  128 KiB  blocks: u32 length, family byte, rows (u32 key length, u32 value length, key, value)…, CRC-32C
//!  end      u32 zero, u64 rows, BLAKE3 of blocks ‖ rows ‖ header region
//! ```
//!
//! All numbers are big-endian. Rows are full keys in key order, family by family.

use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use peat_gateway_crypto::checksum;
use peat_gateway_proto::stored as proto;
use peat_gateway_state::hash::StateHash;
use peat_gateway_state::{Family, Space, VERSION};
use prost::Message;

use crate::store::error::StoreError;

/// The snapshot format version. The cluster version is recorded separately in the header.
pub(super) const FORMAT: u32 = 2;
const MAGIC: &[u8; 8] = b"PEATSNAP";
/// Space reserved for the header, which is enough for a thousand members.
const HEADER_REGION_BYTES: usize = 128 << 10;
/// A block is written once its rows reach this size.
const BLOCK_BYTES: usize = 64 << 10;
/// Maximum size of a block, which holds one maximum-size row. A larger block indicates corruption.
const BLOCK_BYTES_MAX: usize = 64 << 20;
const TRAILER_BYTES: usize = 8 + checksum::BLAKE3_BYTES;

/// Rejects a snapshot whose format or cluster version this build can't read.
pub(super) fn check_format(header: &proto::SnapshotHeader) -> Result<(), StoreError> {
    let format = header.format;
    let version = header.cluster_version;
    if format != FORMAT {
        return Err(StoreError::Snapshot(format!(
            "its format is {format}, but this version of peat-gateway reads {FORMAT}"
        )));
    }
    if version > u32::from(VERSION) {
        return Err(StoreError::Snapshot(format!(
            "its cluster has version {version}, but this build supports up to {VERSION}; use a newer \
             build"
        )));
    }
    Ok(())
}

/// Writes the blocks and the trailer, which follow the header region.
pub(super) struct BlockWriter<W> {
    to: W,
    /// The destination's name in error messages.
    destination: PathBuf,
    hasher: checksum::Blake3,
    block: Vec<u8>,
    family: Family,
    rows: u64,
}

impl<W: Write> BlockWriter<W> {
    /// Creates a writer positioned at the first block.
    pub(super) fn new(to: W, destination: &Path) -> Self {
        Self {
            to,
            destination: destination.to_owned(),
            hasher: checksum::Blake3::new(),
            block: Vec::with_capacity(BLOCK_BYTES),
            family: Family::Records,
            rows: 0,
        }
    }

    /// Adds a row. Rows must be sorted by family and key.
    pub(super) fn add(
        &mut self,
        family: Family,
        key: &[u8],
        value: &[u8],
    ) -> Result<(), StoreError> {
        let row_bytes = 8 + key.len() + value.len();
        let full = !self.block.is_empty() && self.block.len() + row_bytes > BLOCK_BYTES;
        if full || family != self.family {
            self.end_block()?;
        }
        if row_bytes > BLOCK_BYTES_MAX {
            return Err(StoreError::Snapshot(format!("a row of {row_bytes} bytes is too large")));
        }
        self.family = family;
        put_row(&mut self.block, key, value);
        self.rows += 1;
        Ok(())
    }

    fn end_block(&mut self) -> Result<(), StoreError> {
        if self.block.is_empty() {
            return Ok(());
        }
        let block = std::mem::take(&mut self.block);
        let mut head = [0; 5];
        head[..4].copy_from_slice(&(block.len() as u32).to_be_bytes());
        head[4] = family_byte(self.family);
        let checksum = crc32c::crc32c_append(crc32c::crc32c(&head), &block).to_be_bytes();
        for part in [&head[..], &block, &checksum] {
            self.put(part)?;
        }
        self.block = block;
        self.block.clear();
        Ok(())
    }

    fn put(&mut self, bytes: &[u8]) -> Result<(), StoreError> {
        self.hasher.update(bytes);
        self.to.write_all(bytes).map_err(StoreError::file("write", &self.destination))
    }

    /// Writes the last block and the trailer, and returns the writer.
    pub(super) fn end(mut self, region: &[u8]) -> Result<W, StoreError> {
        self.end_block()?;
        let rows = self.rows.to_be_bytes();
        self.put(&[0; 4])?;
        self.put(&rows)?;
        self.hasher.update(region);
        let hash = self.hasher.finish();
        self.to.write_all(&hash).map_err(StoreError::file("write", &self.destination))?;
        Ok(self.to)
    }
}

/// Encodes the header region.
pub(super) fn header_region(header: &proto::SnapshotHeader) -> Result<Vec<u8>, StoreError> {
    let encoded = header.encode_to_vec();
    let mut region = Vec::with_capacity(HEADER_REGION_BYTES);
    region.extend_from_slice(MAGIC);
    region.extend_from_slice(&(encoded.len() as u32).to_be_bytes());
    region.extend_from_slice(&encoded);
    let checksum = crc32c::crc32c(&region).to_be_bytes();
    region.extend_from_slice(&checksum);
    if region.len() > HEADER_REGION_BYTES {
        return Err(StoreError::Snapshot("its membership is too large".to_owned()));
    }
    region.resize(HEADER_REGION_BYTES, 0);
    Ok(region)
}

/// Checks that rows are in order, and that they add up to a state hash.
#[derive(Default)]
pub(super) struct RowCheck {
    sums: StateHash,
    rows: u64,
    last_family: Option<Family>,
    last_key: Vec<u8>,
}

impl RowCheck {
    /// Adds a row by its full key, and returns its key space.
    pub(super) fn add(&mut self, key: &[u8], value: &[u8]) -> Result<Space, StoreError> {
        let space = space_of(key).ok_or_else(|| corrupt("a row has an unknown key space"))?;
        if (self.last_family, self.last_key.as_slice()) >= (Some(space.family()), key) {
            return Err(corrupt("its rows are out of order"));
        }
        self.sums.add(space, &key[1..], value);
        self.rows += 1;
        self.last_family = Some(space.family());
        key.clone_into(&mut self.last_key);
        Ok(space)
    }

    /// Returns the full key of the last row; empty before the first.
    pub(super) fn last_key(&self) -> &[u8] {
        &self.last_key
    }

    pub(super) fn finish(&self, wanted: &StateHash) -> Result<(), StoreError> {
        if wanted.digest() == self.sums.digest() {
            Ok(())
        } else {
            Err(corrupt("its rows don't match its state hash"))
        }
    }
}

/// Returns the key space of a full key.
pub(super) fn space_of(key: &[u8]) -> Option<Space> {
    Space::from_byte(*key.first()?)
}

/// Reads a snapshot, treating all of it as untrusted input.
pub(crate) struct SnapshotReader<R> {
    file: R,
    header: proto::SnapshotHeader,
    region: Vec<u8>,
}

impl<R: Read> SnapshotReader<R> {
    /// Reads the header.
    ///
    /// # Errors
    /// The input doesn't start with a snapshot header, or its format is newer than this build supports.
    pub(crate) fn read(mut file: R) -> Result<Self, StoreError> {
        let mut region = vec![0; HEADER_REGION_BYTES];
        let (magic, rest) = region.split_at_mut(MAGIC.len());
        let is_snapshot = match file.read_exact(magic) {
            Ok(()) => magic == MAGIC,
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => false,
            Err(error) => return Err(StoreError::Snapshot(error.to_string())),
        };
        if !is_snapshot {
            return Err(StoreError::Snapshot("it is not a peat-gateway snapshot".to_owned()));
        }
        file.read_exact(rest).map_err(|error| corrupt(&format!("header: {error}")))?;
        let length = read_u32(&region, MAGIC.len()).unwrap_or(0) as usize;
        let body_start = MAGIC.len() + 4;
        let checksum_at = body_start.saturating_add(length);
        let checksum = region.get(..checksum_at).map(crc32c::crc32c);
        if checksum.is_none() || read_u32(&region, checksum_at) != checksum {
            return Err(corrupt("its header is invalid"));
        }
        let header = proto::SnapshotHeader::decode(&region[body_start..checksum_at])
            .map_err(|error| corrupt(&format!("header: {error}")))?;
        check_format(&header)?;
        Ok(Self { file, header, region })
    }

    /// Returns the header. It is checked against the rows only after all of them have been read.
    pub(crate) fn header(&self) -> &proto::SnapshotHeader {
        &self.header
    }

    /// Returns all bytes of the snapshot, including the header. No row may have been read.
    pub(super) fn rewind(self) -> impl Read {
        io::Cursor::new(self.region).chain(self.file)
    }

    /// Visits all rows, and then checks their integrity: block checksums, key order, number of
    /// rows, the hash of the file and the state hash.
    ///
    /// # Errors
    /// A check or `visit` failed. The caller must then discard the rows visited so far.
    pub(crate) fn each_row(
        mut self,
        mut visit: impl FnMut(Family, Space, &[u8], &[u8]) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let mut hasher = checksum::Blake3::new();
        let mut check = RowCheck::default();
        while let Some((family, block)) = self.next_block(&mut hasher)? {
            let mut rest = &block[..];
            while !rest.is_empty() {
                let (key, value) =
                    take_row(&mut rest).ok_or_else(|| corrupt("a row is truncated"))?;
                let space = check.add(key, value)?;
                if space.family() != family {
                    return Err(corrupt("a row's key space does not belong to its family"));
                }
                visit(family, space, key, value)?;
            }
        }
        self.check_trailer(hasher, check.rows)?;
        let wanted: StateHash = peat_gateway_state::codec::decode_exact(&self.header.state_hash)
            .map_err(|reason| corrupt(&format!("state hash: {reason}")))?;
        check.finish(&wanted)
    }

    /// Reads and checks the next block; `None` at the trailer.
    pub(super) fn next_block(
        &mut self,
        hasher: &mut checksum::Blake3,
    ) -> Result<Option<(Family, Vec<u8>)>, StoreError> {
        let mut head = [0; 5];
        self.fill(&mut head[..4])?;
        let length = read_u32(&head, 0).unwrap_or(0) as usize;
        if length == 0 {
            hasher.update(&head[..4]);
            return Ok(None);
        }
        if length > BLOCK_BYTES_MAX {
            return Err(corrupt("a block is too long"));
        }
        self.fill(&mut head[4..])?;
        let family = family_of(head[4]).ok_or_else(|| corrupt("a block has an unknown family"))?;
        let mut block = vec![0; length];
        self.fill(&mut block)?;
        let mut checksum = [0; 4];
        self.fill(&mut checksum)?;
        if crc32c::crc32c_append(crc32c::crc32c(&head), &block).to_be_bytes() != checksum {
            return Err(corrupt("a block's checksum is wrong"));
        }
        hasher.update(&head).update(&block).update(&checksum);
        Ok(Some((family, block)))
    }

    /// Reads and checks the trailer.
    pub(super) fn check_trailer(
        &mut self,
        mut hasher: checksum::Blake3,
        rows: u64,
    ) -> Result<(), StoreError> {
        let mut trailer = [0; TRAILER_BYTES];
        self.fill(&mut trailer)?;
        hasher.update(&trailer[..8]).update(&self.region);
        if rows.to_be_bytes() != trailer[..8] || rows != self.header.rows {
            return Err(corrupt("rows are missing"));
        }
        if hasher.finish()[..] != trailer[8..] {
            return Err(corrupt("its hash is wrong"));
        }
        match self.file.read(&mut [0]) {
            Ok(0) => Ok(()),
            _ => Err(corrupt("it has trailing bytes")),
        }
    }

    fn fill(&mut self, bytes: &mut [u8]) -> Result<(), StoreError> {
        self.file.read_exact(bytes).map_err(|error| corrupt(&error.to_string()))
    }
}

/// Appends a row to a block.
pub(super) fn put_row(block: &mut Vec<u8>, key: &[u8], value: &[u8]) {
    // Rows are at most a few MiB, so both lengths fit.
    block.extend_from_slice(&(key.len() as u32).to_be_bytes());
    block.extend_from_slice(&(value.len() as u32).to_be_bytes());
    block.extend_from_slice(key);
    block.extend_from_slice(value);
}

/// Splits the next key and value off a block.
pub(super) fn take_row<'b>(rest: &mut &'b [u8]) -> Option<(&'b [u8], &'b [u8])> {
    let key_bytes = read_u32(rest, 0)? as usize;
    let value_bytes = read_u32(rest, 4)? as usize;
    let (key, after_key) = rest.get(8..)?.split_at_checked(key_bytes)?;
    let (value, after_value) = after_key.split_at_checked(value_bytes)?;
    *rest = after_value;
    Some((key, value))
}

fn read_u32(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_be_bytes(bytes.get(at..at.checked_add(4)?)?.try_into().ok()?))
}

pub(super) fn corrupt(reason: &str) -> StoreError {
    StoreError::Snapshot(format!("it is corrupt: {reason}"))
}

/// Returns a family's byte in a block. The values are part of the format, and are never reused.
fn family_byte(family: Family) -> u8 {
    match family {
        Family::Records => 1,
        Family::Journal => 2,
        Family::Documents => 3,
    }
}

fn family_of(byte: u8) -> Option<Family> {
    Family::ALL.into_iter().find(|family| family_byte(*family) == byte)
}
