//! Comparisons whose duration depends on the lengths of their inputs, but not on their contents.

use subtle::{Choice, ConstantTimeEq};

/// Whether both have the same length and bytes.
pub fn equal(left: &[u8], right: &[u8]) -> bool {
    left.ct_eq(right).into()
}

/// Whether a digest is in the set. The duration doesn't reveal which one matched.
pub fn contains(set: &[[u8; 32]], digest: &[u8; 32]) -> bool {
    set.iter().fold(Choice::from(0), |found, member| found | member.ct_eq(digest)).into()
}
