//! The state hash: an order-independent sum per key space.
//!
//! A row adds BLAKE3(key length ‖ key ‖ value) as a 256-bit number modulo 2²⁵⁶, where `key` is the
//! full stored key; removing the row subtracts that number. Equal rows give equal sums whatever the
//! order and batching of the writes, so `apply` keeps the sums up to date and a scrub can recompute
//! them.

use std::collections::BTreeMap;

use minicbor::{Decode, Encode};
use peat_gateway_crypto::{checksum, sha256};

use crate::ids::Hash32;
use crate::space::Space;

/// The key spaces that are included in the digest even when empty. Never add to this list.
///
/// Any other key space is included only if it has rows, so that old and new builds compute the same hash
/// for the same state during an upgrade.
const ALWAYS_COUNTED: [u8; 21] = [
    0x01, 0x10, 0x11, 0x12, 0x13, 0x14, 0x15, 0x20, 0x21, 0x22, 0x30, 0x31, 0x40, 0x41, 0x50, 0x60,
    0x61, 0x62, 0x63, 0x64, 0x65,
];

/// Sums per key space.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct StateHash {
    #[n(0)]
    sums: BTreeMap<u8, Hash32>,
}

impl StateHash {
    /// Adds a row.
    pub fn add(&mut self, space: Space, key: &[u8], value: &[u8]) {
        self.change(space, &RowNumber::of(space, key, value), u64::carrying_add);
    }

    /// Removes a row that was added.
    pub fn remove(&mut self, space: Space, key: &[u8], value: &[u8]) {
        self.remove_number(space, &RowNumber::of(space, key, value));
    }

    /// Removes a row that was added, by its number.
    pub(crate) fn remove_number(&mut self, space: Space, row: &RowNumber) {
        self.change(space, row, u64::borrowing_sub);
    }

    /// Adds a row to or subtracts it from a key space's sum, least significant limb first.
    fn change(
        &mut self,
        space: Space,
        row: &RowNumber,
        step: impl Fn(u64, u64, bool) -> (u64, bool),
    ) {
        let sum = &mut self.sums.entry(space.byte()).or_default().0;
        let mut carry = false;
        for (digit, row) in sum.as_chunks_mut().0.iter_mut().zip(row.0.as_chunks().0) {
            let changed = step(u64::from_le_bytes(*digit), u64::from_le_bytes(*row), carry);
            *digit = changed.0.to_le_bytes();
            carry = changed.1;
        }
    }

    /// Returns the sum of one key space, or zeros if it has no rows.
    pub fn space(&self, space: Space) -> Hash32 {
        self.sums.get(&space.byte()).copied().unwrap_or_default()
    }

    /// Returns a single hash over all key spaces, which nodes compare with each other.
    pub fn digest(&self) -> Hash32 {
        let mut hasher = checksum::Blake3::new();
        for space in Space::ALL {
            let sum = self.space(*space);
            if sum != Hash32::default() || ALWAYS_COUNTED.contains(&space.byte()) {
                hasher.update(&[space.byte()]);
                hasher.update(&sum.0);
            }
        }
        Hash32(hasher.finish())
    }
}

/// Maximum size of a row that is hashed in a single call: one BLAKE3 chunk.
const SHORT_ROW_BYTES_MAX: usize = 1024;

/// A row as a little-endian 256-bit number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RowNumber([u8; 32]);

impl RowNumber {
    pub(crate) fn of(space: Space, key: &[u8], value: &[u8]) -> Self {
        Self(row_number(space, key, value))
    }
}

fn row_number(space: Space, key: &[u8], value: &[u8]) -> [u8; 32] {
    let length = (key.len() as u64 + 1).to_be_bytes();
    let parts = [&length[..], &[space.byte()], key, value];
    // Hashing a short row in one call avoids initializing the large state of an incremental hasher.
    let mut row = [0; SHORT_ROW_BYTES_MAX];
    let mut end = 0;
    if parts.iter().map(|part| part.len()).sum::<usize>() <= row.len() {
        for part in parts {
            row[end..end + part.len()].copy_from_slice(part);
            end += part.len();
        }
        return checksum::blake3(&row[..end]);
    }
    let mut hasher = checksum::Blake3::new();
    for part in parts {
        hasher.update(part);
    }
    hasher.finish()
}

/// SHA-256 of the concatenated parts.
pub(crate) fn sha256<'p>(parts: impl IntoIterator<Item = &'p [u8]>) -> Hash32 {
    Hash32(sha256::digest_parts(parts))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn space_unknown_to_older_builds_is_hashed_only_while_it_has_rows() {
        let later = Space::MeshSlot;
        let mut state = StateHash::default();
        state.add(Space::Organization, b"key", b"value");
        let before = state.digest();
        let mut by_a_former_build = blake3::Hasher::new();
        for byte in ALWAYS_COUNTED {
            by_a_former_build.update(&[byte]);
            by_a_former_build.update(&state.sums.get(&byte).copied().unwrap_or_default().0);
        }
        assert_eq!(before.0, *by_a_former_build.finalize().as_bytes());
        state.add(later, b"key", b"value");
        assert_ne!(state.digest(), before);
        state.remove(later, b"key", b"value");
        assert_eq!(state.digest(), before);
    }
}
