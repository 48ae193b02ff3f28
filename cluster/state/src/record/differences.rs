//! The differences that a verification has found in a sink's destination, and left there. Since version 11. (ADR 0033)

use minicbor::{Decode, Encode};

use super::job::{Comparison, Difference};

/// What the last verification found and didn't repair.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct KnownDifferences {
    /// The number of documents that differ.
    #[n(0)]
    pub count: u64,
    /// The first of them.
    #[n(1)]
    pub listed: Vec<Difference>,
    /// The journal's last sequence when the verification ended.
    #[n(2)]
    pub through: u64,
    /// Whether an operator has dismissed the warning.
    #[n(3)]
    pub is_accepted: bool,
}

impl KnownDifferences {
    /// Returns what is known after a verification. `is_complete` means that it wasn't ended early.
    pub(crate) fn after(
        known: Option<Self>,
        comparison: &Comparison,
        is_complete: bool,
        through: u64,
    ) -> Option<Self> {
        let count = comparison.different.saturating_sub(comparison.repaired);
        if count > 0 {
            // The job lists the documents that still differ first.
            let unrepaired = usize::try_from(count).unwrap_or(usize::MAX);
            let listed = comparison.differences.iter().take(unrepaired).cloned().collect();
            return Some(Self { count, listed, through, is_accepted: false });
        }
        // A document that wasn't compared may still differ.
        let has_compared_all = is_complete && comparison.skipped == 0;
        known.filter(|known| !has_compared_all && comparison.repaired < known.count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn differences_are_forgotten_only_once_they_are_repaired_or_compared_again() {
        let found = Comparison { different: 3, repaired: 1, ..Comparison::default() };
        let known = KnownDifferences::after(None, &found, true, 7);
        assert_eq!(known.as_ref().map(|known| known.count), Some(2));
        let remains = |repaired, skipped, is_complete| {
            let next = Comparison { different: repaired, repaired, skipped, ..found.clone() };
            KnownDifferences::after(known.clone(), &next, is_complete, 8).is_some()
        };
        assert!(!remains(0, 0, true));
        assert!(!remains(2, 1, true));
        assert!(remains(1, 1, true));
        assert!(remains(0, 0, false));
    }
}
