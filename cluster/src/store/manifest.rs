//! Detects MANIFEST corruption that looks like a torn write.
//!
//! RocksDB silently drops a truncated last record, which is correct after a power failure. But a flipped
//! bit in the *length* of any record makes the rest of the file look truncated too. RocksDB would then lose
//! track of SST files, and their rows would be lost. So a truncated record is examined before RocksDB opens
//! the database: if a different length makes the checksum match, the record is complete and its length is
//! corrupt.
//!
//! The file consists of 32 KiB blocks. A record is a masked CRC-32C of the type and data (4 bytes), the data
//! length (2 bytes), the type (1 byte) and the data. The last 6 bytes of a block are unused if no header fits.

use std::fs;
use std::io;
use std::path::Path;

const BLOCK_BYTES: usize = 32 << 10;
const HEADER_BYTES: usize = 7;
/// Added to a rotated CRC before it is stored, so that the data can itself contain CRCs.
const CRC_MASK: u32 = 0xa282_ead8;

/// Describes any corruption in the current MANIFEST that RocksDB would not detect.
///
/// # Errors
/// A file can't be read.
pub(super) fn corruption(database: &Path) -> io::Result<Option<String>> {
    let current = fs::read_to_string(database.join("CURRENT"))?;
    let name = current.trim_end();
    // RocksDB reports a malformed CURRENT file itself.
    if !name.starts_with("MANIFEST-") || name.contains('/') {
        return Ok(None);
    }
    let bytes = match fs::read(database.join(name)) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let corrupt = cut_off(&bytes).filter(|begin| is_intact_with_another_length(&bytes[*begin..]));
    Ok(corrupt.map(|begin| {
        format!("{name} is corrupt: the record at byte {begin} has an incorrect length")
    }))
}

/// Returns the offset of the first record that runs past the end of the file or of its block.
fn cut_off(bytes: &[u8]) -> Option<usize> {
    let mut at = 0;
    while at < bytes.len() {
        let left_in_block = BLOCK_BYTES - at % BLOCK_BYTES;
        if left_in_block < HEADER_BYTES {
            at += left_in_block;
            continue;
        }
        let &[_, _, _, _, low, high, _, ..] = &bytes[at..] else { return Some(at) };
        let length = HEADER_BYTES + usize::from(u16::from_le_bytes([low, high]));
        if length > left_in_block || at + length > bytes.len() {
            return Some(at);
        }
        at += length;
    }
    None
}

/// Whether the record's checksum matches some prefix of the bytes after its header.
fn is_intact_with_another_length(record: &[u8]) -> bool {
    let &[a, b, c, d, _, _, kind, ref rest @ ..] = record else { return false };
    let wanted = u32::from_le_bytes([a, b, c, d]);
    let masked = |crc: u32| crc.rotate_right(15).wrapping_add(CRC_MASK);
    let mut crc = crc32c::crc32c(&[kind]);
    let mut prefixes = rest.iter().take(BLOCK_BYTES).map(|byte| {
        crc = crc32c::crc32c_append(crc, &[*byte]);
        crc
    });
    // Length 0 needs no check, because every MANIFEST edit has data.
    prefixes.any(|crc| masked(crc) == wanted)
}

#[cfg(test)]
mod tests {
    use super::{CRC_MASK, cut_off, is_intact_with_another_length};

    fn record(data: &[u8]) -> Vec<u8> {
        let crc = crc32c::crc32c(&[&[1], data].concat()).rotate_right(15).wrapping_add(CRC_MASK);
        let length = u16::try_from(data.len()).unwrap();
        [&crc.to_le_bytes()[..], &length.to_le_bytes(), &[1], data].concat()
    }

    #[test]
    fn a_torn_record_is_distinguished_from_one_with_a_corrupt_length() {
        let bytes = [record(b"one"), record(b"second"), record(b"the third")].concat();
        assert_eq!(cut_off(&bytes), None);
        // A tear anywhere in the third record is a truncation, and no other length matches its checksum.
        let third = bytes.len() - record(b"the third").len();
        for end in third + 1..bytes.len() {
            assert_eq!(cut_off(&bytes[..end]), Some(third));
            assert!(!is_intact_with_another_length(&bytes[third..end]));
        }
        // Increasing the second record's length makes it and the third look torn.
        let second = record(b"one").len();
        for bit in 5..16 {
            let mut flipped = bytes.clone();
            flipped[second + 4 + bit / 8] ^= 1 << (bit % 8);
            assert_eq!(cut_off(&flipped), Some(second), "bit {bit}");
            assert!(is_intact_with_another_length(&flipped[second..]), "bit {bit}");
        }
    }
}
