//! The header of an Automerge chunk. (Automerge binary format, “Chunk header”)
//!
//! ```text
//!  4 magic bytes │ 4 checksum bytes │ type │ the body's length in LEB128 │ body
//! ```

use peat_gateway_crypto::checksum;

use crate::encoding::{Writer, array, field};
use crate::error::DecodeError;

pub(crate) const MAGIC: [u8; 4] = [0x85, 0x6f, 0x4a, 0x83];
const CHECKSUM_BYTES: usize = 4;
/// Maximum size of a header, whose length takes up to ten bytes.
const HEADER_BYTES_MAX: usize = MAGIC.len() + CHECKSUM_BYTES + 1 + 10;

/// The type of a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChunkType {
    Document = 0,
    Change = 1,
    /// A change whose body is deflated as a whole.
    CompressedChange = 2,
    /// Several changes with common columns.
    Bundle = 3,
    Unknown,
}

impl ChunkType {
    fn of(byte: u8) -> Self {
        match byte {
            0 => Self::Document,
            1 => Self::Change,
            2 => Self::CompressedChange,
            3 => Self::Bundle,
            _ => Self::Unknown,
        }
    }
}

/// A chunk that is split into its parts, but not decoded.
pub(crate) struct Chunk<'a> {
    /// The whole chunk, including its header.
    pub(crate) bytes: &'a [u8],
    pub(crate) checksum: [u8; CHECKSUM_BYTES],
    pub(crate) kind: ChunkType,
    pub(crate) body: &'a [u8],
}

impl<'a> Chunk<'a> {
    /// Splits the first chunk off `rest`.
    pub(crate) fn take(rest: &mut &'a [u8]) -> Result<Self, DecodeError> {
        Self::try_take(rest)?.ok_or(DecodeError::Malformed("the bytes aren't an Automerge chunk"))
    }

    /// Like [`Chunk::take`], but returns `None` if the magic bytes are wrong.
    pub(crate) fn try_take(rest: &mut &'a [u8]) -> Result<Option<Self>, DecodeError> {
        let start = *rest;
        if array(rest)? != MAGIC {
            return Ok(None);
        }
        let checksum = array(rest)?;
        let [kind] = array(rest)?;
        let body = field(rest)?;
        let bytes = &start[..start.len() - rest.len()];
        Ok(Some(Self { bytes, checksum, kind: ChunkType::of(kind), body }))
    }

    pub(crate) fn is_document(&self) -> bool {
        self.kind == ChunkType::Document
    }

    /// Whether the checksum of an uncompressed chunk is correct.
    pub(crate) fn has_valid_checksum(&self) -> bool {
        let hashed = &self.bytes[MAGIC.len() + CHECKSUM_BYTES..];
        checksum::content_id(hashed).starts_with(&self.checksum)
    }

    /// Rebuilds a compressed change as an uncompressed chunk, which has the same checksum.
    pub(crate) fn with_inflated_body(&self, body: &[u8]) -> Vec<u8> {
        let mut chunk = Writer(Vec::with_capacity(HEADER_BYTES_MAX + body.len()));
        chunk.0.extend(MAGIC);
        chunk.0.extend(self.checksum);
        chunk.0.push(ChunkType::Change as u8);
        chunk.field(body);
        chunk.0
    }
}
