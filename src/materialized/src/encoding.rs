//! Numbers, byte strings and scalar values, as Automerge's binary format and checkpoints encode them.

use std::io::Read;

use automerge::ScalarValue;

use crate::error::DecodeError;

const BAD_NUMBER: DecodeError = DecodeError::Malformed("a number is truncated or too long");

/// Splits a number of bytes off the front of `rest`.
pub(crate) fn take<'a>(rest: &mut &'a [u8], bytes: u64) -> Result<&'a [u8], DecodeError> {
    let taken = usize::try_from(bytes).ok().and_then(|bytes| rest.split_off(..bytes));
    taken.ok_or(DecodeError::Malformed("a field is truncated"))
}

/// Reads a fixed number of bytes.
pub(crate) fn array<const N: usize>(rest: &mut &[u8]) -> Result<[u8; N], DecodeError> {
    let mut bytes = [0; N];
    bytes.copy_from_slice(take(rest, N as u64)?);
    Ok(bytes)
}

#[inline]
pub(crate) fn unsigned(rest: &mut &[u8]) -> Result<u64, DecodeError> {
    // A long history is mostly actor indexes of one or two bytes.
    let (number, after) = match **rest {
        [only @ ..0x80, ref after @ ..] => (u64::from(only), after),
        [low, high @ ..0x80, ref after @ ..] => {
            (u64::from(high) << 7 | u64::from(low & 0x7f), after)
        }
        _ => return leb128::read::unsigned(rest).map_err(|_| BAD_NUMBER),
    };
    *rest = after;
    Ok(number)
}

pub(crate) fn signed(rest: &mut &[u8]) -> Result<i64, DecodeError> {
    leb128::read::signed(rest).map_err(|_| BAD_NUMBER)
}

/// Reads a length-prefixed byte string.
pub(crate) fn field<'a>(rest: &mut &'a [u8]) -> Result<&'a [u8], DecodeError> {
    let bytes = unsigned(rest)?;
    take(rest, bytes)
}

pub(crate) fn utf8(bytes: &[u8]) -> Result<&str, DecodeError> {
    str::from_utf8(bytes).map_err(|_| DecodeError::Malformed("a string isn't UTF-8"))
}

/// Decompresses data, and subtracts its size from `bytes_left`.
pub(crate) fn inflate(decoder: impl Read, bytes_left: &mut u64) -> Result<Vec<u8>, DecodeError> {
    let mut inflated = Vec::new();
    let read = decoder.take(*bytes_left + 1).read_to_end(&mut inflated);
    read.map_err(|_| DecodeError::Malformed("compressed data is corrupt"))?;
    *bytes_left = bytes_left
        .checked_sub(inflated.len() as u64)
        .ok_or(DecodeError::TooLarge("too many bytes after decompression"))?;
    Ok(inflated)
}

/// Decodes a value. The low four bits of `meta` are its type, and the others its length.
pub(crate) fn scalar(meta: u64, mut bytes: &[u8]) -> Result<ScalarValue, DecodeError> {
    let rest = &mut bytes;
    Ok(match (meta & 0xf) as u8 {
        0 => ScalarValue::Null,
        1 => ScalarValue::Boolean(false),
        2 => ScalarValue::Boolean(true),
        3 => ScalarValue::Uint(unsigned(rest)?),
        4 => ScalarValue::Int(signed(rest)?),
        5 => ScalarValue::F64(f64::from_le_bytes(array(rest)?)),
        6 => ScalarValue::Str(utf8(rest)?.into()),
        7 => ScalarValue::Bytes(rest.to_vec()),
        8 => ScalarValue::counter(signed(rest)?),
        9 => ScalarValue::Timestamp(signed(rest)?),
        type_code => ScalarValue::Unknown { type_code, bytes: rest.to_vec() },
    })
}

/// Builds encoded bytes.
#[derive(Default)]
pub(crate) struct Writer(pub(crate) Vec<u8>);

impl Writer {
    pub(crate) fn unsigned(&mut self, number: u64) {
        leb128::write::unsigned(&mut self.0, number).expect("writing to a vector can't fail");
    }

    pub(crate) fn signed(&mut self, number: i64) {
        leb128::write::signed(&mut self.0, number).expect("writing to a vector can't fail");
    }

    pub(crate) fn count(&mut self, count: usize) {
        self.unsigned(count as u64);
    }

    pub(crate) fn field(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.0.extend(bytes);
    }

    /// Writes a value's type and length, followed by its bytes.
    pub(crate) fn scalar(&mut self, value: &ScalarValue) {
        let mut payload = Self::default();
        let (type_code, ()) = match value {
            ScalarValue::Null => (0, ()),
            ScalarValue::Boolean(boolean) => (1 + u8::from(*boolean), ()),
            ScalarValue::Uint(number) => (3, payload.unsigned(*number)),
            ScalarValue::Int(number) => (4, payload.signed(*number)),
            ScalarValue::F64(number) => (5, payload.0.extend(number.to_le_bytes())),
            ScalarValue::Str(text) => (6, payload.0.extend(text.as_bytes())),
            ScalarValue::Bytes(bytes) => (7, payload.0.extend(bytes)),
            ScalarValue::Counter(counter) => (8, payload.signed(counter.into())),
            ScalarValue::Timestamp(number) => (9, payload.signed(*number)),
            ScalarValue::Unknown { type_code, bytes } => (*type_code, payload.0.extend(bytes)),
        };
        self.unsigned((payload.0.len() as u64) << 4 | u64::from(type_code));
        self.0.append(&mut payload.0);
    }
}
