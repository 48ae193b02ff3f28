//! The differences that a verification has found in a sink's destination, and left there. Since version 11. (ADR 0033)

use minicbor::{Decode, Encode};

use super::job::{Comparison, Difference};

/// What verifications have found, and neither repaired nor found to be equal since.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct KnownDifferences {
    /// The number of documents that differ. An upper bound if the last verification skipped documents.
    #[n(0)]
    pub count: u64,
    /// The first of those that the last verification found.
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
    /// Returns what is known after a verification, which has compared every document that it didn't skip.
    pub(crate) fn after(
        known: Option<Self>,
        comparison: &Comparison,
        through: u64,
    ) -> Option<Self> {
        let found = comparison.different.saturating_sub(comparison.repaired);
        let carried = known.as_ref().map_or(0, |known| known.possibly_skipped(comparison));
        // The job lists the documents that still differ first.
        let unrepaired = usize::try_from(found).unwrap_or(usize::MAX);
        let listed = comparison.differences.iter().take(unrepaired).cloned().collect();
        let is_accepted = found == 0 && known.is_some_and(|known| known.is_accepted);
        let count = found + carried;
        (count > 0).then_some(Self { count, listed, through, is_accepted })
    }

    /// Returns how many of these documents a verification may have skipped. It doesn't name those that it did.
    fn possibly_skipped(&self, comparison: &Comparison) -> u64 {
        let is_compared = |known: &&Difference| {
            let mut compared = comparison.differences.iter();
            compared.any(|one| one.app_id == known.app_id && one.document == known.document)
        };
        let compared = self.listed.iter().filter(is_compared).count() as u64;
        self.count.saturating_sub(compared).min(comparison.skipped)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::collection::vec;
    use proptest::prelude::*;
    use proptest::sample::select;
    use proptest::test_runner::RngSeed;

    use super::*;
    use crate::ids::{AppId, DocumentKey};
    use crate::record::DifferenceKind;

    #[derive(Clone, Copy, Debug, PartialEq)]
    enum Verdict {
        Equal,
        Differs,
        Repaired,
        Skipped,
    }
    use Verdict::*;

    /// Returns the result of a job that lists at most two documents.
    fn comparison(verdicts: &[Verdict]) -> Comparison {
        let with = |verdict| (0..verdicts.len()).filter(move |&number| verdicts[number] == verdict);
        let difference = |number| Difference {
            app_id: AppId::from_trusted("field"),
            document: DocumentKey::from_trusted(format!("orders:{number}")),
            kind: DifferenceKind::Missing,
        };
        let count = |verdict| with(verdict).count() as u64;
        Comparison {
            equal: count(Equal),
            different: count(Differs) + count(Repaired),
            repaired: count(Repaired),
            skipped: count(Skipped),
            differences: with(Differs).chain(with(Repaired)).take(2).map(difference).collect(),
        }
    }

    fn after(known: Option<KnownDifferences>, verdicts: &[Verdict]) -> Option<KnownDifferences> {
        KnownDifferences::after(known, &comparison(verdicts), 7)
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            rng_seed: RngSeed::Fixed(1),
            failure_persistence: None,
            ..ProptestConfig::default()
        })]

        #[test]
        fn a_difference_is_counted_until_its_document_is_compared_again(
            verifications in vec(vec(select(vec![Equal, Differs, Repaired, Skipped]), 4), 1..6),
        ) {
            let mut known = None;
            let mut differing = BTreeSet::new();
            for verdicts in verifications {
                known = after(known, &verdicts);
                for (number, verdict) in verdicts.iter().enumerate() {
                    match verdict {
                        Differs => differing.insert(number),
                        Equal | Repaired => differing.remove(&number),
                        Skipped => continue,
                    };
                }
                let count = known.as_ref().map_or(0, |known| known.count as usize);
                prop_assert!(count >= differing.len(), "{count} < {differing:?}");
                prop_assert!(count == differing.len() || verdicts.contains(&Skipped));
            }
        }
    }

    #[test]
    fn a_repair_ends_the_warning_although_another_document_is_skipped() {
        let known = after(None, &[Differs, Differs, Equal]);
        assert_eq!(after(known, &[Repaired, Repaired, Skipped]), None);
    }

    #[test]
    fn a_dismissal_lasts_until_a_verification_finds_a_difference() {
        let known = after(None, &[Differs, Equal]);
        let dismissed = known.map(|known| KnownDifferences { is_accepted: true, ..known });
        assert!(after(dismissed.clone(), &[Skipped, Equal]).unwrap().is_accepted);
        assert!(!after(dismissed, &[Skipped, Differs]).unwrap().is_accepted);
    }
}
