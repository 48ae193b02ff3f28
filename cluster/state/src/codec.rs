//! Binary encoding of records and keys.
//!
//! Records are CBOR arrays with fields in a fixed order (`minicbor` derive). The same value always encodes
//! to the same bytes, new fields are only appended, and readers skip unknown fields. ADR 0002 explains why
//! protobuf is not used. Keys are built by [`Key`].

use std::cell::Cell;

use minicbor::{Decode, Encode};
use thiserror::Error;

/// Encoded values up to this size are copied out of the thread-local buffer. Larger values take ownership
/// of the buffer instead.
const COPIED_BYTES_MAX: usize = 4 << 10;

thread_local! {
    /// Scratch buffer for encoding. Growing a new buffer field by field would dominate the cost of a small
    /// record, and preallocating a large one would waste memory in every retained row.
    static BUFFER: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// Encodes a record or command. The bytes are canonical: equal values give equal bytes.
pub fn encode<T: Encode<()>>(value: &T) -> Vec<u8> {
    let mut buffer = BUFFER.take();
    minicbor::encode(value, &mut buffer).expect("encoding to memory has no failure");
    if buffer.len() > COPIED_BYTES_MAX {
        return buffer;
    }
    let bytes = buffer.as_slice().to_vec();
    buffer.clear();
    BUFFER.set(buffer);
    bytes
}

/// The reason why bytes could not be decoded.
#[derive(Debug, Error)]
pub enum DecodeError {
    /// The bytes are not a valid encoding of the type.
    #[error(transparent)]
    Malformed(#[from] minicbor::decode::Error),
    /// This many bytes remain after the value.
    #[error("{0} bytes follow the value")]
    TrailingBytes(usize),
}

/// Decodes a record or command that spans all of `bytes`.
///
/// # Errors
/// See [`DecodeError`].
pub fn decode_exact<'b, T: Decode<'b, ()>>(bytes: &'b [u8]) -> Result<T, DecodeError> {
    let mut decoder = minicbor::Decoder::new(bytes);
    let value = decoder.decode()?;
    match bytes.len() - decoder.position() {
        0 => Ok(value),
        left => Err(DecodeError::TrailingBytes(left)),
    }
}

/// Builds a row's key from components.
///
/// A text component is escaped (`00` becomes `00 FF`) and ends with `00 01`, so keys sort by
/// component and no component is a prefix of another's continuation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Key(Vec<u8>);

/// Spare capacity for a text's terminator, the number that usually follows, and the store's prefix
/// byte.
const SPARE_BYTES_AFTER_TEXT: usize = 11;

impl Key {
    /// Returns an empty key.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns an empty key with enough capacity for these text components.
    pub fn with_capacity_for(texts: &[&str]) -> Self {
        let bytes = texts.iter().map(|text| text.len() + SPARE_BYTES_AFTER_TEXT).sum();
        Self(Vec::with_capacity(bytes))
    }

    /// Appends a text component.
    #[must_use]
    pub fn text(mut self, component: &str) -> Self {
        self.0.reserve(component.len() + SPARE_BYTES_AFTER_TEXT);
        // Splitting a `str` scans a machine word at a time, whereas splitting a byte slice scans byte by byte.
        let mut parts = component.split('\0');
        self.0.extend_from_slice(parts.next().unwrap_or_default().as_bytes());
        for part in parts {
            self.0.extend_from_slice(&[0x00, 0xff]);
            self.0.extend_from_slice(part.as_bytes());
        }
        self.0.extend_from_slice(&[0x00, 0x01]);
        self
    }

    /// Appends a big-endian 64-bit number.
    #[must_use]
    pub fn number(mut self, number: u64) -> Self {
        self.0.extend_from_slice(&number.to_be_bytes());
        self
    }

    /// Appends a big-endian 32-bit number.
    #[must_use]
    pub fn part(mut self, number: u32) -> Self {
        self.0.extend_from_slice(&number.to_be_bytes());
        self
    }

    /// Appends bytes of a fixed length, such as a hash.
    #[must_use]
    pub fn fixed(mut self, bytes: &[u8]) -> Self {
        self.0.extend_from_slice(bytes);
        self
    }

    /// Returns the key's bytes.
    pub fn into_bytes(self) -> Vec<u8> {
        self.0
    }

    /// Returns the range `[start, end)` of all keys that begin with this one.
    pub fn range(self) -> (Vec<u8>, Vec<u8>) {
        let end = after_prefix(&self.0);
        (self.0, end)
    }
}

/// Reads one text component from the front of `key`; returns it and the rest.
///
/// Returns `None` if the bytes are not a valid component.
pub fn take_text(key: &[u8]) -> Option<(String, &[u8])> {
    let mut text = Vec::new();
    let mut at = 0;
    loop {
        match (key.get(at)?, key.get(at + 1)) {
            (0, Some(0xff)) => {
                text.push(0);
                at += 2;
            }
            (0, Some(0x01)) => return Some((String::from_utf8(text).ok()?, key.get(at + 2..)?)),
            (0, _) => return None,
            (byte, _) => {
                text.push(*byte);
                at += 1;
            }
        }
    }
}

/// Returns the first `count` text components of a key, or the whole key if it has fewer.
pub fn leading_texts(key: &[u8], count: usize) -> &[u8] {
    let ends = key.windows(2).enumerate().filter(|(_, pair)| *pair == [0x00, 0x01]);
    let end = std::iter::once(0).chain(ends.map(|(at, _)| at + 2)).nth(count);
    end.and_then(|end| key.get(..end)).unwrap_or(key)
}

/// Returns the smallest key greater than every key that starts with `prefix`. Empty means unbounded.
pub fn after_prefix(prefix: &[u8]) -> Vec<u8> {
    let mut end = prefix.to_vec();
    while let Some(last) = end.pop() {
        if last < 0xff {
            end.push(last + 1);
            break;
        }
    }
    end
}
