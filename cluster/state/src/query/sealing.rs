//! Reads of encrypted secrets and encryption key metadata.

use super::{record, records};
use crate::codec;
use crate::keys;
use crate::record::{ClusterKey, KeyRewrap, NodeKeys, SealedSecret};
use crate::space::{ReadError, Reader, SEALED, Space};

/// A encrypted secret with its space and key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SealedRow {
    /// One of [`SEALED`].
    pub space: Space,
    /// The row's key within its space.
    pub key: Vec<u8>,
    /// The envelope as stored, still encrypted.
    pub secret: SealedSecret,
}

impl SealedRow {
    /// Returns the space's byte and the row's key, from which a pass over all encrypted rows resumes.
    pub fn position(&self) -> Vec<u8> {
        [&[self.space.byte()], self.key.as_slice()].concat()
    }
}

/// Returns the keys that each node can use, ordered by node ID. Includes removed nodes.
pub fn node_keys(reader: &dyn Reader) -> Result<Vec<NodeKeys>, ReadError> {
    records(reader, Space::NodeKeys, &keys::full_range(), usize::MAX)
}

/// Returns the latest rewrap, or `None` if there has never been one.
pub fn key_rewrap(reader: &dyn Reader) -> Result<Option<KeyRewrap>, ReadError> {
    record(reader, Space::Cluster, &keys::cluster(ClusterKey::Rewrap))
}

/// Visits all encrypted secrets after a [`SealedRow::position`] (empty: all) until `visit` returns `false`.
pub fn scan_sealed(
    reader: &dyn Reader,
    after: &[u8],
    visit: &mut dyn FnMut(SealedRow) -> bool,
) -> Result<(), ReadError> {
    let mut should_continue = true;
    for &space in SEALED {
        let mut range = keys::full_range();
        match after.split_first() {
            Some((&byte, _)) if space.byte() < byte => continue,
            Some((&byte, key)) if space.byte() == byte => range = keys::after(range, key),
            _ => {}
        }
        let mut failed = None;
        reader.scan(space, &range.0, &range.1, false, &mut |key, value| {
            match codec::decode_exact(value) {
                Ok(secret) => {
                    should_continue = visit(SealedRow { space, key: key.to_vec(), secret })
                }
                Err(reason) => failed = Some(super::corrupt(space, reason)),
            }
            should_continue && failed.is_none()
        })?;
        if let Some(error) = failed {
            return Err(error);
        }
        if !should_continue {
            break;
        }
    }
    Ok(())
}
