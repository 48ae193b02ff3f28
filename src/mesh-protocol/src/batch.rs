//! Batches: several frames in the payload of one frame ([`FrameKind::SyncBatch`]).
//!
//! In response to a full sync request, a device sends all its documents in one batch of unbounded size. A
//! receiver therefore streams the entries one by one ([`read_start`]). Only a batch that is already in memory
//! is decoded as a whole ([`SyncBatch::decode`]).
//!
//! ```text
//!   u64 BE batch id │ u64 BE created (ms) │ u8 ttl │ u32 BE entries │ entry … (laid out as frames)
//! ```

use bytes::{BufMut as _, Bytes, BytesMut};
use tokio::io::AsyncRead;

use crate::frame::{FRAME_BYTES_MAX, Frame, FrameError, FrameKind, FrameLimits, read_exact};
use crate::reader::{Missing, Reader};

/// The key of batch frames.
pub const BATCH_KEY: &str = "batch";
/// The time to live that released peat-mesh versions write. Nothing decrements it.
pub const BATCH_TTL: u8 = 5;
/// Maximum number of entries in a batch. A batch that declares more is rejected. Without this limit, 64 MiB
/// could hold millions of tiny entries.
pub const BATCH_ENTRIES_MAX: usize = 1 << 18;

/// Size of a batch's header in bytes.
pub(crate) const START_BYTES: usize = 21;

/// Reads a batch's header from a stream, and returns the declared number of entries.
pub(crate) async fn read_start<R: AsyncRead + Unpin>(
    stream: &mut R,
    limits: &FrameLimits,
) -> Result<u32, FrameError> {
    let mut start = [0; START_BYTES];
    read_exact(stream, &mut start, "batch", limits).await?;
    let [.., a, b, c, d] = start;
    Ok(u32::from_be_bytes([a, b, c, d]))
}

/// Whether batch entries of this kind are processed. Released peat-mesh versions skip all others.
pub(crate) fn takes(kind: FrameKind) -> bool {
    matches!(kind, FrameKind::DeltaSync | FrameKind::StateSnapshot | FrameKind::Tombstone)
}

/// Several frames that are sent as one.
#[derive(Clone, Debug, Eq, PartialEq)]
pub struct SyncBatch {
    /// Often 0, so it can't be used to distinguish batches.
    pub batch_id: u64,
    /// When the sender created the batch, in Unix ms.
    pub created_at_ms: u64,
    /// The batch's time-to-live byte; see [`BATCH_TTL`].
    pub ttl: u8,
    /// Deltas, snapshots and tombstones; receivers skip entries of other kinds.
    pub entries: Vec<Frame>,
}

/// A batch could not be encoded or decoded. None of its entries is used.
#[derive(Debug, thiserror::Error)]
pub enum BatchError {
    /// The input is truncated.
    #[error("failed to decode sync batch: truncated {field}")]
    Truncated {
        /// The name of the truncated field.
        field: &'static str,
    },
    /// There are too many entries.
    #[error("invalid sync batch: {entries} entries exceed the limit of {BATCH_ENTRIES_MAX}")]
    TooManyEntries {
        /// The actual or declared number of entries.
        entries: usize,
    },
    /// An entry is not a valid frame.
    #[error("invalid sync batch: entry {index} is not a valid frame")]
    Entry {
        /// The position of the bad entry in the batch.
        index: usize,
        /// What is wrong with the entry.
        #[source]
        source: FrameError,
    },
    /// There are trailing bytes after the last entry.
    #[error("failed to decode sync batch: {bytes} trailing bytes after the last entry")]
    Trailing {
        /// The number of trailing bytes.
        bytes: usize,
    },
    /// The batch does not fit in a frame.
    #[error("failed to encode sync batch: it exceeds the frame limit of {FRAME_BYTES_MAX} bytes")]
    TooLong,
}

impl From<Missing> for BatchError {
    fn from(missing: Missing) -> Self {
        Self::Truncated { field: missing.0 }
    }
}

impl SyncBatch {
    /// Decodes a frame's payload. The entries share its memory.
    ///
    /// # Errors
    /// The payload is not a valid batch, so none of it can be trusted.
    pub fn decode(payload: &Bytes) -> Result<Self, BatchError> {
        let mut reader = Reader::new(payload);
        let batch_id = reader.u64_be("id")?;
        let created_at_ms = reader.u64_be("creation time")?;
        let ttl = reader.u8("time to live")?;
        let count = usize::try_from(reader.u32_be("entry count")?).unwrap_or(usize::MAX);
        if count > BATCH_ENTRIES_MAX {
            return Err(BatchError::TooManyEntries { entries: count });
        }
        // The peer's count isn't trusted, so the vector grows only with decoded entries.
        let mut entries = Vec::new();
        for index in 0..count {
            let entry = Frame::decode_next(payload, &mut reader)
                .map_err(|source| BatchError::Entry { index, source })?;
            entries.push(entry);
        }
        match reader.remaining() {
            0 => Ok(Self { batch_id, created_at_ms, ttl, entries }),
            bytes => Err(BatchError::Trailing { bytes }),
        }
    }

    /// Returns the payload.
    ///
    /// # Errors
    /// There are too many entries, or they do not fit into one frame: split the batch.
    pub fn encode(&self) -> Result<Bytes, BatchError> {
        let entries = self.entries.len();
        if entries > BATCH_ENTRIES_MAX {
            return Err(BatchError::TooManyEntries { entries });
        }
        let mut encoded = BytesMut::new();
        encoded.put_u64(self.batch_id);
        encoded.put_u64(self.created_at_ms);
        encoded.put_u8(self.ttl);
        encoded.put_u32(u32::try_from(entries).expect("the limit fits into 32 bits"));
        for (index, entry) in self.entries.iter().enumerate() {
            entry
                .encode_into(&mut encoded)
                .map_err(|source| BatchError::Entry { index, source })?;
            if encoded.len() > FRAME_BYTES_MAX {
                return Err(BatchError::TooLong);
            }
        }
        Ok(encoded.freeze())
    }

    /// Returns the frame that carries this batch.
    ///
    /// # Errors
    /// As [`Self::encode`].
    pub fn into_frame(self) -> Result<Frame, BatchError> {
        let payload = self.encode()?;
        Ok(Frame { key: BATCH_KEY.to_owned(), kind: FrameKind::SyncBatch, payload })
    }
}
