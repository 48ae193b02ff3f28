//! The messages of set reconciliation (negentropy version 1), as the mesh uses them.
//!
//! A device stamps every document with its current second, and handles each request as a new session in the
//! initiator's role. If a fingerprint differs, it responds with its own IDs or fingerprints for that range. Otherwise
//! it sends a batch of the documents that the ID lists lack, bypassing its rate limit. So [`EMPTY_INIT`], which means
//! "I have nothing", requests all documents. No message compares versions.
//!
//! ```text
//!   0x61 │ range …      range: varint timestamp bound (0: infinity) │ varint + id prefix │ varint mode │ …
//!                       mode 0: skip │ 1: 16 bytes fingerprint │ 2: varint count, 32-byte ids
//! ```

use bytes::Bytes;
use peat_gateway_crypto::checksum;

use crate::frame::{Frame, FrameKind};
use crate::reader::{Missing, Reader};

/// Key of negentropy frames.
pub const NEGENTROPY_KEY: &str = "_negentropy";
/// Requests all of a device's documents: an empty list of IDs, in a range up to infinity.
pub const EMPTY_INIT: &[u8] = &[PROTOCOL_VERSION, 0, 0, MODE_ID_LIST, 0];
/// Maximum number of IDs in one message. A message with more is rejected.
pub const IDS_MAX: usize = 1 << 20;

/// The number of positions at which a [`Bound`] can divide the IDs of one second.
pub const POSITIONS: u64 = 1 << (8 * POSITION_BYTES);

/// The length of the ID prefix that determines a position.
const POSITION_BYTES: usize = 7;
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
    checksum::content_id(document_key.as_bytes())
}

/// A hash of a set of IDs.
pub type Fingerprint = [u8; FINGERPRINT_BYTES];

/// Returns an ID's position, which is below [`POSITIONS`]. Missing bytes count as zeros.
#[must_use]
pub fn position(id: &[u8]) -> u64 {
    (0..POSITION_BYTES).fold(0, |sum, at| sum << 8 | u64::from(*id.get(at).unwrap_or(&0)))
}

/// Returns the fingerprint of a set: a hash of the sum of its IDs, as little-endian numbers, and of their count.
pub fn fingerprint<'a>(ids: impl IntoIterator<Item = &'a ItemId>) -> Fingerprint {
    let mut sum = [0_u128; 2];
    let mut count = 0;
    for id in ids {
        let (halves, _) = id.as_chunks::<16>();
        let (low, carry) = sum[0].overflowing_add(u128::from_le_bytes(halves[0]));
        sum = [low, sum[1].wrapping_add(u128::from_le_bytes(halves[1])).wrapping_add(carry.into())];
        count += 1;
    }
    let mut input = sum.map(u128::to_le_bytes).concat();
    put_varint(&mut input, count);
    let hash = checksum::content_id(&input);
    std::array::from_fn(|at| hash[at])
}

/// A point in the order of a device's items, which is by timestamp and then by ID.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub struct Bound {
    second: u64,
    position: u64,
}

impl Bound {
    /// The bound before all items.
    pub const ZERO: Self = Self { second: 0, position: 0 };
    /// The bound after all items.
    pub const INFINITY: Self = Self { second: u64::MAX, position: 0 };

    /// Returns the bound before a position. [`POSITIONS`] stands for the start of the next second.
    #[must_use]
    pub fn new(second: u64, position: u64) -> Self {
        Self { second: second.saturating_add(position / POSITIONS), position: position % POSITIONS }
    }

    /// Returns the timestamp, in Unix seconds on the device's clock.
    #[must_use]
    pub fn second(self) -> u64 {
        self.second
    }

    /// Returns the position within the second.
    #[must_use]
    pub fn position(self) -> u64 {
        self.position
    }
}

/// What a message says about the items in a range.
#[derive(Clone, Debug, Eq, PartialEq)]
#[non_exhaustive]
pub enum Mode {
    /// Nothing. In a response, the range is equal on both sides or wasn't compared.
    Skip,
    /// The sender's items have this fingerprint.
    Fingerprint(Fingerprint),
    /// The sender has exactly these items.
    IdList(Vec<ItemId>),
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
    let lists = decode(message)?.into_iter().filter_map(|(_, mode)| match mode {
        Mode::IdList(ids) => Some(ids),
        Mode::Skip | Mode::Fingerprint(_) => None,
    });
    Ok(lists.flatten().collect())
}

/// Returns a message's ranges, each with its upper bound. A range starts where the previous one ends.
///
/// # Errors
/// The message is not negentropy version 1, or has more than [`IDS_MAX`] IDs or ranges.
pub fn decode(message: &[u8]) -> Result<Vec<(Bound, Mode)>, NegentropyError> {
    let mut reader = Reader::new(message);
    match reader.u8("version")? {
        PROTOCOL_VERSION => {}
        byte => return Err(NegentropyError::UnknownVersion { byte }),
    }
    let mut ranges = Vec::new();
    let mut second = 0_u64;
    let mut ids_left = IDS_MAX;
    while !reader.is_empty() {
        let elapsed = varint(&mut reader, "timestamp bound")?.checked_sub(1);
        second = second.saturating_add(elapsed.unwrap_or(u64::MAX));
        let prefix_bytes = length(&mut reader, "id prefix length")?;
        let position = position(reader.take(prefix_bytes, "id prefix")?);
        let mode = match varint(&mut reader, "mode")? {
            mode if mode == u64::from(MODE_SKIP) => Mode::Skip,
            mode if mode == u64::from(MODE_FINGERPRINT) => {
                Mode::Fingerprint(reader.array("fingerprint")?)
            }
            mode if mode == u64::from(MODE_ID_LIST) => {
                let count = length(&mut reader, "id count")?;
                ids_left = ids_left.checked_sub(count).ok_or(NegentropyError::TooManyIds)?;
                Mode::IdList((0..count).map(|_| reader.array("id")).collect::<Result<_, _>>()?)
            }
            mode => return Err(NegentropyError::UnknownMode { mode }),
        };
        if ranges.len() == IDS_MAX {
            return Err(NegentropyError::TooManyIds);
        }
        ranges.push((Bound { second, position }, mode));
    }
    Ok(ranges)
}

/// Returns the message with these ranges, whose upper bounds must ascend.
#[must_use]
pub fn encode(ranges: &[(Bound, Mode)]) -> Bytes {
    let mut message = vec![PROTOCOL_VERSION];
    let mut second = 0;
    for (bound, mode) in ranges {
        let is_infinite = bound.second == u64::MAX;
        put_varint(
            &mut message,
            if is_infinite { 0 } else { bound.second.saturating_sub(second) + 1 },
        );
        second = bound.second;
        let prefix = &bound.position.to_be_bytes()[size_of::<u64>() - POSITION_BYTES..];
        let prefix_bytes = prefix.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        put_varint(&mut message, prefix_bytes as u64);
        message.extend(&prefix[..prefix_bytes]);
        match mode {
            Mode::Skip => message.push(MODE_SKIP),
            Mode::Fingerprint(fingerprint) => {
                message.push(MODE_FINGERPRINT);
                message.extend(fingerprint);
            }
            Mode::IdList(ids) => {
                message.push(MODE_ID_LIST);
                put_varint(&mut message, ids.len() as u64);
                message.extend(ids.iter().flatten());
            }
        }
    }
    message.into()
}

/// Returns the message that lists these IDs, in this order, in one range up to infinity.
#[must_use]
pub fn id_list(ids: &[ItemId]) -> Bytes {
    encode(&[(Bound::INFINITY, Mode::IdList(ids.to_vec()))])
}

/// Returns the frame that sends a message as a request.
#[must_use]
pub fn init(payload: Bytes) -> Frame {
    Frame { key: NEGENTROPY_KEY.to_owned(), kind: FrameKind::NegentropyInit, payload }
}

/// Returns the frame that sends a message as a response.
#[must_use]
pub fn response(payload: Bytes) -> Frame {
    Frame { kind: FrameKind::NegentropyResponse, ..init(payload) }
}

/// Returns the frame that requests all of a device's documents.
#[must_use]
pub fn empty_init() -> Frame {
    init(Bytes::from_static(EMPTY_INIT))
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

fn put_varint(message: &mut Vec<u8>, number: u64) {
    let digits = (u64::BITS - number.leading_zeros()).div_ceil(7).max(1);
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
    fn ranges_round_trip_and_fingerprints_match_the_library() {
        let ids: Vec<ItemId> = (0..500).map(|number| item_id(&number.to_string())).collect();
        let mut storage = ::negentropy::NegentropyStorageVector::new();
        for id in &ids {
            storage.insert(1_700_000_000, ::negentropy::Id::from_byte_array(*id)).unwrap();
        }
        storage.seal().unwrap();
        let message = ::negentropy::Negentropy::owned(storage, 0).unwrap().initiate().unwrap();
        let ranges = decode(&message).unwrap();
        assert_eq!(decode(&encode(&ranges)).as_ref(), Ok(&ranges));
        assert_eq!(ranges.len(), 16);
        let mut start = Bound::ZERO;
        for (end, mode) in ranges {
            let at = |id: &ItemId| Bound::new(1_700_000_000, position(id));
            let inside = ids.iter().filter(|id| (start..end).contains(&at(id)));
            assert_eq!(mode, Mode::Fingerprint(fingerprint(inside)));
            start = end;
        }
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
