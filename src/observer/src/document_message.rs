//! Splits received frames into per-document messages.

use automerge::ChangeHash;
use bytes::Bytes;
use peat_gateway_materialized::untrusted as chunks;
use peat_gateway_mesh::batch::SyncBatch;
use peat_gateway_mesh::frame::{Frame, FrameKind};
use peat_gateway_mesh::tombstone::Tombstone;

use super::device::Mention;
use super::metrics::Metrics;

/// A device's message about one document.
#[derive(Clone, Debug)]
pub(super) enum DocumentMessage {
    /// An Automerge sync message.
    Sync {
        /// The document's key, not yet validated.
        key: String,
        /// The encoded sync message, not yet validated.
        payload: Bytes,
        /// Whether the message was part of a list of documents, in which case the device expects no reply.
        is_listed: bool,
    },
    /// A whole saved document.
    Snapshot {
        /// The document's key, not yet validated.
        key: String,
        /// Automerge's saved form.
        payload: Bytes,
        /// Whether the document came in a list of several documents.
        is_listed: bool,
    },
    /// A tombstone, which marks the document as deleted.
    Tombstone {
        /// The document's key, not yet validated.
        key: String,
        /// The device that deleted the document.
        deleted_by: String,
        /// The tombstone in its standalone wire encoding.
        payload: Bytes,
    },
    /// A malformed frame, with the reason.
    Malformed(String),
}

impl DocumentMessage {
    /// Returns the document's unchecked key, or the reason why the frame is malformed.
    pub(super) fn key(&self) -> Result<&str, &str> {
        match self {
            Self::Sync { key, .. } | Self::Snapshot { key, .. } | Self::Tombstone { key, .. } => {
                Ok(key)
            }
            Self::Malformed(reason) => Err(reason),
        }
    }

    /// Returns the sorted heads of a snapshot or sync message; none if they can't be read without decoding it.
    pub(super) fn heads(&self) -> Vec<ChangeHash> {
        let heads = match self {
            Self::Snapshot { payload, .. } => chunks::heads(payload),
            Self::Sync { payload, .. } => chunks::announced_heads(payload),
            _ => None,
        };
        let mut heads = heads.unwrap_or_default();
        heads.sort_unstable();
        heads
    }

    /// Returns the shape of a snapshot or sync message.
    pub(super) fn mention(&self) -> Option<Mention> {
        let (Self::Sync { key, payload, is_listed } | Self::Snapshot { key, payload, is_listed }) =
            self
        else {
            return None;
        };
        let is_snapshot = matches!(self, Self::Snapshot { .. });
        Some(Mention { is_listed: *is_listed, is_snapshot, bytes: key.len() + payload.len() })
    }
}

/// Splits a frame or batch into document messages. Frames of unused types are counted and dropped.
pub(super) fn split_frame(
    frame: Frame,
    is_listed: bool,
    metrics: &Metrics,
) -> Vec<DocumentMessage> {
    if frame.kind != FrameKind::SyncBatch {
        return single(frame, is_listed, metrics);
    }
    match SyncBatch::decode(&frame.payload) {
        // A nested batch is not a valid entry; `single` ignores it.
        Ok(batch) => {
            let is_listed = batch.entries.len() > 1;
            batch.entries.into_iter().flat_map(|entry| single(entry, is_listed, metrics)).collect()
        }
        Err(error) => vec![DocumentMessage::Malformed(error.to_string())],
    }
}

fn single(frame: Frame, is_listed: bool, metrics: &Metrics) -> Vec<DocumentMessage> {
    metrics.frames.inc();
    let Frame { key, kind, payload } = frame;
    match kind {
        FrameKind::DeltaSync => vec![DocumentMessage::Sync { key, payload, is_listed }],
        FrameKind::StateSnapshot => vec![DocumentMessage::Snapshot { key, payload, is_listed }],
        FrameKind::Tombstone => match Tombstone::decode(&payload) {
            Ok(tombstone) => vec![DocumentMessage::Tombstone {
                key: tombstone.document_key(),
                deleted_by: tombstone.deleted_by,
                payload,
            }],
            Err(error) => vec![DocumentMessage::Malformed(error.to_string())],
        },
        FrameKind::TombstoneBatch => match Tombstone::decode_batch(&payload) {
            Ok(tombstones) => tombstones.into_iter().map(from_batch).collect(),
            Err(error) => vec![DocumentMessage::Malformed(error.to_string())],
        },
        FrameKind::WindowedHistory
        | FrameKind::TombstoneAck
        | FrameKind::SyncBatch
        | FrameKind::NegentropyInit
        | FrameKind::NegentropyResponse
        | FrameKind::NegentropyRequest => {
            metrics.frames_ignored.inc();
            Vec::new()
        }
    }
}

/// A tombstone is identified by its payload, so one from a batch is re-encoded in standalone form.
fn from_batch(tombstone: Tombstone) -> DocumentMessage {
    match tombstone.encode() {
        Ok(payload) => DocumentMessage::Tombstone {
            key: tombstone.document_key(),
            deleted_by: tombstone.deleted_by,
            payload,
        },
        Err(error) => DocumentMessage::Malformed(error.to_string()),
    }
}
