//! The subset of set reconciliation (negentropy version 1) that the mesh uses.
//!
//! An observer sends one message, [`EMPTY_INIT`], which means "I have nothing". The device responds with a
//! batch of all its documents, bypassing its rate limit. Real reconciliation doesn't work between released
//! peat-mesh versions, because each side timestamps its items with its own clock. This module therefore
//! supports only ID lists, not fingerprints.
//!
//! ```text
//!   0x61 │ range …      range: varint timestamp bound (0: infinity) │ varint + id prefix │ varint mode │ …
//!                       mode 0: skip │ 1: 16 bytes fingerprint │ 2: varint count, 32-byte ids
//! ```

use bytes::Bytes;
use sha2::{Digest as _, Sha256};

use crate::frame::{Frame, FrameKind};
use crate::reader::{Missing, Reader};

/// Key of negentropy frames.
pub const NEGENTROPY_KEY: &str = "_negentropy";
/// Requests all of a device's documents: an empty list of IDs, in a range up to infinity.
pub const EMPTY_INIT: &[u8] = &[PROTOCOL_VERSION, 0, 0, MODE_ID_LIST, 0];
/// Maximum number of IDs in one message. A message with more is rejected.
pub const IDS_MAX: usize = 1 << 20;

const PROTOCOL_VERSION: u8 = 0x61;
const MODE_SKIP: u8 = 0;
const MODE_FINGERPRINT: u8 = 1;
const MODE_ID_LIST: u8 = 2;
const FINGERPRINT_BYTES: usize = 16;
/// Maximum length of a 64-bit varint, in bytes.
const VARINT_BYTES_MAX: usize = 10;

/// An item's ID: the SHA-256 of its document's key.
pub type ItemId = [u8; 32];

/// Returns the item ID of a document.
#[must_use]
pub fn item_id(document_key: &str) -> ItemId {
    Sha256::digest(document_key.as_bytes()).into()
}

/// A negentropy message could not be decoded.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
pub enum NegentropyError {
    /// The message is truncated.
    #[error("failed to decode negentropy message: truncated {field}")]
    Truncated {
        /// The name of the truncated field.
        field: &'static str,
    },
    /// The version is not 1.
    #[error("failed to decode negentropy message: {byte:#04x} is not version 1")]
    UnknownVersion {
        /// The version byte that the message begins with.
        byte: u8,
    },
    /// A number does not fit in 64 bits.
    #[error("failed to decode negentropy message: the {field} does not fit in 64 bits")]
    Overflow {
        /// The name of the field whose number is too large.
        field: &'static str,
    },
    /// The mode of a range is unknown.
    #[error("failed to decode negentropy message: unknown mode {mode}")]
    UnknownMode {
        /// The unrecognized value.
        mode: u64,
    },
    /// There are too many IDs.
    #[error("failed to decode negentropy message: more than {IDS_MAX} IDs")]
    TooManyIds,
}

impl From<Missing> for NegentropyError {
    fn from(missing: Missing) -> Self {
        Self::Truncated { field: missing.0 }
    }
}

/// Returns every ID that a message lists. Skipped and fingerprinted ranges count as empty.
///
/// # Errors
/// The message is not negentropy version 1.
pub fn listed_ids(message: &[u8]) -> Result<Vec<ItemId>, NegentropyError> {
    let mut reader = Reader::new(message);
    match reader.u8("version")? {
        PROTOCOL_VERSION => {}
        byte => return Err(NegentropyError::UnknownVersion { byte }),
    }
    let mut ids = Vec::new();
    while !reader.is_empty() {
        varint(&mut reader, "timestamp bound")?;
        let prefix_bytes = length(&mut reader, "id prefix length")?;
        reader.take(prefix_bytes, "id prefix")?;
        match varint(&mut reader, "mode")? {
            mode if mode == u64::from(MODE_SKIP) => {}
            mode if mode == u64::from(MODE_FINGERPRINT) => {
                reader.take(FINGERPRINT_BYTES, "fingerprint")?;
            }
            mode if mode == u64::from(MODE_ID_LIST) => {
                let count = length(&mut reader, "id count")?;
                if count > IDS_MAX - ids.len() {
                    return Err(NegentropyError::TooManyIds);
                }
                for _ in 0..count {
                    ids.push(reader.array("id")?);
                }
            }
            mode => return Err(NegentropyError::UnknownMode { mode }),
        }
    }
    Ok(ids)
}

/// Returns the message that lists these IDs, in this order, in one range up to infinity.
#[must_use]
pub fn id_list(ids: &[ItemId]) -> Bytes {
    let mut message = vec![PROTOCOL_VERSION, 0, 0, MODE_ID_LIST];
    put_varint(&mut message, ids.len());
    message.extend(ids.iter().flatten());
    message.into()
}

/// Returns the frame that requests all of a device's documents.
#[must_use]
pub fn empty_init() -> Frame {
    Frame {
        key: NEGENTROPY_KEY.to_owned(),
        kind: FrameKind::NegentropyInit,
        payload: Bytes::from_static(EMPTY_INIT),
    }
}

/// Reads a number in base 128, most significant digit first.
fn varint(reader: &mut Reader<'_>, field: &'static str) -> Result<u64, NegentropyError> {
    let mut number: u64 = 0;
    for _ in 0..VARINT_BYTES_MAX {
        let byte = reader.u8(field)?;
        if number > u64::MAX >> 7 {
            break;
        }
        number = number << 7 | u64::from(byte & 0x7f);
        if byte & 0x80 == 0 {
            return Ok(number);
        }
    }
    Err(NegentropyError::Overflow { field })
}

fn length(reader: &mut Reader<'_>, field: &'static str) -> Result<usize, NegentropyError> {
    usize::try_from(varint(reader, field)?).map_err(|_| NegentropyError::Overflow { field })
}

fn put_varint(message: &mut Vec<u8>, number: usize) {
    let digits = (usize::BITS - number.leading_zeros()).div_ceil(7).max(1);
    for position in (0..digits).rev() {
        let digit = u8::try_from(number >> (7 * position) & 0x7f).expect("seven bits fit");
        message.push(if position == 0 { digit } else { digit | 0x80 });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_of_every_length_round_trip() {
        for count in [0_u32, 1, 127, 128, 129, 20_000] {
            let ids: Vec<ItemId> = (0..count).map(|number| item_id(&number.to_string())).collect();
            assert_eq!(listed_ids(&id_list(&ids)), Ok(ids));
        }
        assert_eq!(id_list(&[]).as_ref(), EMPTY_INIT);
    }

    #[test]
    fn every_mode_is_decoded_and_malformed_input_is_rejected() {
        let mut skipped_then_fingerprint = vec![0x61, 5, 1, 0xaa, 0, 0, 0, 1];
        skipped_then_fingerprint.extend([0; FINGERPRINT_BYTES]);
        assert_eq!(listed_ids(&skipped_then_fingerprint), Ok(vec![]));
        let invalid: [(&[u8], NegentropyError); 5] = [
            (&[], NegentropyError::Truncated { field: "version" }),
            (&[0x62], NegentropyError::UnknownVersion { byte: 0x62 }),
            (&[0x61, 0, 0, 3], NegentropyError::UnknownMode { mode: 3 }),
            (&[0x61, 0, 0, 2, 0xc0, 0x80, 0x01], NegentropyError::TooManyIds),
            (&[0x61, 0, 0, 2, 1, 9], NegentropyError::Truncated { field: "id" }),
        ];
        for (message, error) in invalid {
            assert_eq!(listed_ids(message), Err(error), "{message:02x?}");
        }
        let endless = [vec![0x61], vec![0xff; 20]].concat();
        let error = NegentropyError::Overflow { field: "timestamp bound" };
        assert_eq!(listed_ids(&endless), Err(error));
    }
}
