//! Wraps a snapshot for a client that is too old to read it.
//!
//! `snapshot save` verifies what it downloads, and rejects a cluster version or key space that it doesn't know. Its
//! backups must not stop when the cluster is upgraded, so it gets a snapshot whose rows are the bytes of the real one.
//!
//! ```text
//!  header   the real index and members, cluster version 1, no cluster ID
//!  rows     journal key space ‖ u64 chunk number ──► the next 64 KiB of the real snapshot
//! ```
//!
//! Without a cluster ID, an older build refuses to restore the wrapper instead of misreading it.

use std::io::{self, Cursor, Read, Write};
use std::path::Path;

use peat_gateway_crypto::checksum;
use peat_gateway_proto::stored as proto;
use peat_gateway_state::hash::StateHash;
use peat_gateway_state::{Space, codec};

use super::format::{BlockWriter, SnapshotReader, header_region, take_row};
use super::header::header_of;
use super::stream::stream;
use crate::store::core::Core;
use crate::store::error::StoreError;
use crate::store::view::View;

/// The cluster version that marks a wrapper. No cluster has it.
const WRAPPER_VERSION: u32 = 1;
/// The key space of the chunks, which every build knows and none interprets during a download.
const SPACE: Space = Space::Journal;
/// Size of a chunk in bytes.
const CHUNK_BYTES: usize = 64 << 10;

/// Writes a snapshot of a view for a client that supports cluster versions up to `version_max`.
///
/// # Errors
/// Same as [`stream`].
pub(in crate::store) fn stream_for(
    core: &Core,
    view: &View,
    version_max: u16,
    to: &mut dyn Write,
) -> Result<(), StoreError> {
    let real = header_of(core, view)?;
    if real.cluster_version <= u32::from(version_max) {
        return stream(core, view, to);
    }
    // The header comes first and has the hash of the rows, so the real snapshot is produced twice.
    let mut sums = StateHash::default();
    let rows = each_chunk(core, view, &mut |key, chunk| {
        sums.add(SPACE, key, chunk);
        Ok(())
    })?;
    let region = header_region(&proto::SnapshotHeader {
        cluster_id: Default::default(),
        cluster_version: WRAPPER_VERSION,
        state_hash: codec::encode(&sums).into(),
        rows,
        ..real
    })?;
    let destination = Path::new("the stream");
    to.write_all(&region).map_err(StoreError::file("write", destination))?;
    let mut blocks = BlockWriter::new(to, destination);
    each_chunk(core, view, &mut |key, chunk| {
        blocks.add(SPACE.family(), &[&[SPACE.byte()], key].concat(), chunk)
    })?;
    blocks.end(&region)?.flush().map_err(StoreError::file("write", destination))
}

type VisitChunk<'v> = dyn FnMut(&[u8], &[u8]) -> Result<(), StoreError> + 'v;

/// Visits the key and the bytes of each chunk of a view's snapshot, and returns their number.
fn each_chunk(core: &Core, view: &View, visit: &mut VisitChunk<'_>) -> Result<u64, StoreError> {
    let mut chunker = Chunker { buffer: Vec::new(), count: 0, visit };
    stream(core, view, &mut chunker)?;
    Ok(chunker.count)
}

struct Chunker<'c, 'v> {
    buffer: Vec<u8>,
    count: u64,
    visit: &'c mut VisitChunk<'v>,
}

impl Write for Chunker<'_, '_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let taken = bytes.len().min(CHUNK_BYTES - self.buffer.len());
        self.buffer.extend_from_slice(&bytes[..taken]);
        if self.buffer.len() == CHUNK_BYTES {
            self.flush()?;
        }
        Ok(taken)
    }

    fn flush(&mut self) -> io::Result<()> {
        if !self.buffer.is_empty() {
            (self.visit)(&self.count.to_be_bytes(), &self.buffer).map_err(io::Error::other)?;
            self.count += 1;
            self.buffer.clear();
        }
        Ok(())
    }
}

/// Returns the bytes of a snapshot, without its wrapper if it has one.
///
/// # Errors
/// Same as [`SnapshotReader::read`].
pub(crate) fn unwrapped<'r>(from: impl Read + 'r) -> Result<Box<dyn Read + 'r>, StoreError> {
    let reader = SnapshotReader::read(from)?;
    if reader.header().cluster_version != WRAPPER_VERSION {
        return Ok(Box::new(reader.rewind()));
    }
    let hasher = Some(checksum::Blake3::new());
    let chunks = Cursor::default();
    Ok(Box::new(Unwrapper { reader, hasher, chunks, rows: 0 }))
}

struct Unwrapper<R> {
    reader: SnapshotReader<R>,
    /// `None` once the trailer has been checked.
    hasher: Option<checksum::Blake3>,
    chunks: Cursor<Vec<u8>>,
    rows: u64,
}

impl<R: Read> Unwrapper<R> {
    /// Reads the next block's chunks, or the trailer.
    fn advance(&mut self, mut hasher: checksum::Blake3) -> Result<(), StoreError> {
        let Some((_, block)) = self.reader.next_block(&mut hasher)? else {
            return self.reader.check_trailer(hasher, self.rows);
        };
        let mut rest = &block[..];
        let mut chunks = Vec::new();
        // The real snapshot's own checks catch a chunk that is missing or out of order.
        while let Some((_, chunk)) = take_row(&mut rest) {
            chunks.extend_from_slice(chunk);
            self.rows += 1;
        }
        self.hasher = Some(hasher);
        self.chunks = Cursor::new(chunks);
        Ok(())
    }
}

impl<R: Read> Read for Unwrapper<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.chunks.read(into)?;
            if count > 0 || into.is_empty() {
                return Ok(count);
            }
            let Some(hasher) = self.hasher.take() else { return Ok(0) };
            self.advance(hasher).map_err(io::Error::other)?;
        }
    }
}
