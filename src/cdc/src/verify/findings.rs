//! Accumulates the verdicts of a job's passes, and turns them into its result.

use std::collections::{BTreeMap, BTreeSet};

use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::record::{
    Comparison, DIFFERENCES_KEPT, Difference, DifferenceKind, JobProgress, JobState,
};

use super::DocumentId;

/// The result of comparing one document once.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Verdict {
    Equal,
    /// The document's latest event is still being delivered.
    Skipped,
    /// The destination isn't expected to reflect this document.
    Ignored,
    /// The document has dead letters. A snapshot would overtake them, so it isn't repaired.
    Blocked(DifferenceKind),
    /// `sequence` is that of the document's latest event, or `None` if the gateway doesn't have the document, or the
    /// filter excludes it.
    Differs {
        kind: DifferenceKind,
        sequence: Option<u64>,
    },
}

/// A document that wasn't equal in the first pass.
struct Finding {
    latest: Verdict,
    /// The first difference that was found.
    difference: Option<DifferenceKind>,
    /// The verdict for which a repair was delivered. Repeating that repair wouldn't help.
    attempted: Option<Verdict>,
    is_final: bool,
}

/// What a job has found so far.
#[derive(Default)]
pub(super) struct Findings {
    equal: u64,
    documents: BTreeMap<DocumentId, Finding>,
    /// The destination's response to the first repair that it rejected.
    pub(super) rejection: Option<String>,
}

/// Whether a job repairs differences.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Mode {
    Compare,
    Repair,
    /// A repair was requested, but the sink is paused.
    Paused,
}

impl Findings {
    /// Records a document's latest verdict.
    pub(super) fn record(&mut self, id: DocumentId, verdict: Verdict) {
        let earlier = self.documents.remove(&id);
        let attempted = earlier.as_ref().and_then(|earlier| earlier.attempted);
        let difference = earlier.and_then(|earlier| earlier.difference).or(match verdict {
            Verdict::Blocked(kind) | Verdict::Differs { kind, .. } => Some(kind),
            _ => None,
        });
        if difference.is_none() && verdict != Verdict::Skipped {
            self.equal += u64::from(verdict == Verdict::Equal);
            return;
        }
        let is_final = match verdict {
            Verdict::Skipped => false,
            Verdict::Differs { .. } => attempted == Some(verdict),
            Verdict::Equal | Verdict::Ignored | Verdict::Blocked(_) => true,
        };
        self.documents.insert(id, Finding { latest: verdict, difference, attempted, is_final });
    }

    /// Records that the destination has responded to a document's repair.
    pub(super) fn record_attempt(&mut self, id: &DocumentId) {
        if let Some(finding) = self.documents.get_mut(id) {
            finding.attempted = Some(finding.latest);
        }
    }

    /// Returns the documents that need another pass.
    pub(super) fn pending(&self, mode: Mode) -> BTreeSet<DocumentId> {
        let is_pending = |finding: &Finding| {
            !finding.is_final && (mode == Mode::Repair || finding.latest == Verdict::Skipped)
        };
        self.documents.iter().filter(|(_, one)| is_pending(one)).map(|(id, _)| id.clone()).collect()
    }

    /// Returns the documents to repair, each with the sequence at which it was compared.
    pub(super) fn repairable(&self) -> Vec<(DocumentId, Option<u64>)> {
        let repairable = self.documents.iter().filter_map(|(id, finding)| match finding.latest {
            Verdict::Differs { sequence, .. } if !finding.is_final => Some((id.clone(), sequence)),
            _ => None,
        });
        repairable.collect()
    }

    /// Returns the job's final progress. `error` is what ended the job early, if anything.
    pub(super) fn result(&self, mode: Mode, error: Option<String>) -> JobProgress {
        let comparison = self.comparison();
        let Comparison { equal, different, repaired, skipped, .. } = comparison;
        let is_inconclusive = skipped > 0 && equal + different == 0;
        let is_done = error.is_none() && different == repaired && !is_inconclusive;
        let has_results = error.is_none() || equal + different + skipped > 0;
        JobProgress {
            state: if is_done { JobState::Done } else { JobState::Failed },
            done: equal + repaired,
            failed: different - repaired,
            message: Some(error.unwrap_or_else(|| self.message(mode, &comparison))),
            comparison: has_results.then_some(comparison),
        }
    }

    fn comparison(&self) -> Comparison {
        let mut comparison = Comparison { equal: self.equal, ..Comparison::default() };
        let is_repaired = |one: &Finding| matches!(one.latest, Verdict::Equal | Verdict::Ignored);
        // The list is limited, so the documents that still differ come first.
        let (repaired, open): (Vec<_>, Vec<_>) =
            self.documents.iter().partition(|(_, finding)| is_repaired(finding));
        comparison.repaired = repaired.len() as u64;
        for ((app, key), finding) in open.into_iter().chain(repaired) {
            let Some(kind) = finding.difference else {
                comparison.skipped += 1;
                continue;
            };
            comparison.different += 1;
            // A key from the destination may be of any size, and this list is replicated.
            if comparison.differences.len() < DIFFERENCES_KEPT
                && DocumentKey::parse(key.as_str()).is_ok()
            {
                let app_id = app.clone();
                let document = key.clone();
                comparison.differences.push(Difference { app_id, document, kind });
            }
        }
        comparison
    }

    fn message(&self, mode: Mode, comparison: &Comparison) -> String {
        let Comparison { equal, different, repaired, skipped, .. } = *comparison;
        let is_blocked = |finding: &&Finding| matches!(finding.latest, Verdict::Blocked(_));
        let blocked = self.documents.values().filter(is_blocked).count() as u64;
        let unrepaired = different - repaired - blocked;
        let mut parts = vec![match (equal + different, different) {
            (0, _) if skipped > 0 => "no document could be compared".to_owned(),
            (compared, 0) => format!("no differences in {}", documents(compared)),
            (compared, _) => format!("found differences in {different} of {}", documents(compared)),
        }];
        if repaired > 0 {
            parts.push(format!("repaired {repaired}"));
        }
        if blocked > 0 {
            parts.push(format!(
                "dead letters block {}, which a repair doesn't deliver: fix the cause that `sink dead-letters list` shows, \
                 then run `sink dead-letters redrive`",
                documents(blocked)
            ));
        }
        if skipped > 0 {
            parts.push(format!(
                "skipped {} with events that were not delivered yet: verify again when `sink status` shows no lag",
                documents(skipped)
            ));
        }
        if unrepaired > 0 {
            parts.push(self.remedy(mode, unrepaired));
        }
        parts.join("; ")
    }

    fn remedy(&self, mode: Mode, unrepaired: u64) -> String {
        match (mode, &self.rejection) {
            (Mode::Compare, _) => {
                "to repair the destination, run `sink verify --repair`".to_owned()
            }
            (Mode::Paused, _) => {
                "the sink is paused, so nothing was repaired: run `sink resume`, then repair again"
                    .to_owned()
            }
            (Mode::Repair, Some(reason)) => {
                format!(
                    "could not repair {unrepaired}, because the destination rejected them: {reason}"
                )
            }
            (Mode::Repair, None) => format!(
                "could not confirm the repair of {unrepaired}: repair again if they were changing, and otherwise \
                 check whether another writer or a retention limit changes the destination"
            ),
        }
    }
}

fn documents(count: u64) -> String {
    format!("{count} document{}", if count == 1 { "" } else { "s" })
}

#[cfg(test)]
mod tests {
    use peat_gateway_state::ids::AppId;

    use super::*;

    const MISSING: Verdict = Verdict::Differs { kind: DifferenceKind::Missing, sequence: Some(1) };

    fn id(key: &str) -> DocumentId {
        (AppId::from_trusted("field"), DocumentKey::from_trusted(key))
    }

    #[test]
    fn a_job_that_skipped_everything_fails() {
        let mut findings = Findings::default();
        assert_eq!(findings.result(Mode::Compare, None).state, JobState::Done);
        findings.record(id("a:1"), Verdict::Skipped);
        assert_eq!(findings.result(Mode::Compare, None).state, JobState::Failed);
        findings.record(id("a:1"), Verdict::Equal);
        assert_eq!(findings.result(Mode::Compare, None).state, JobState::Done);
    }

    #[test]
    fn only_documents_that_were_read_back_as_equal_count_as_repaired() {
        let mut findings = Findings::default();
        for (key, afterward) in
            [("a:1", Verdict::Equal), ("a:2", MISSING), ("a:3", Verdict::Skipped)]
        {
            findings.record(id(key), MISSING);
            findings.record_attempt(&id(key));
            findings.record(id(key), afterward);
        }
        assert!(findings.repairable().is_empty());
        assert_eq!(findings.pending(Mode::Repair), BTreeSet::from([id("a:3")]));
        let result = findings.result(Mode::Repair, None);
        assert_eq!((result.state, result.done, result.failed), (JobState::Failed, 1, 2));
    }
}
