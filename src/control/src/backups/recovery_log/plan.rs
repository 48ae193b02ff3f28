//! Selects the files to replay, and describes those that are left to an operator.

use std::collections::BTreeMap;

use peat_gateway_host::problems::Diagnosis;
use peat_gateway_state::Actor;
use peat_gateway_state::record::{AccessDecision, RecoveryRecord};

use super::file;
use super::lineage::{ClusterId, Relation};
use super::missing::Source;
use super::scan::{Folder, Scanner};
use super::survey::{Expectation, Other};

/// Why the log is read.
#[derive(Clone, Copy)]
pub(crate) enum Purpose<'a> {
    /// A node keeps up with it.
    Follow,
    /// An operator asks whether a release would succeed. Nothing is changed.
    Preview { replays_ambiguous: bool },
    /// An operator releases a held cluster, which fixes its lineage.
    Release { replays_ambiguous: bool, actor: &'a Actor },
}

/// What to do with the scanned files.
#[derive(Default)]
pub(super) struct Plan<'s> {
    /// The records to replay, in order.
    pub records: Vec<(&'s RecoveryRecord, Source)>,
    /// The records about roles and people to replay. The latest come first, and outdate the others.
    pub access: Vec<&'s AccessDecision>,
    pub read_to: Option<u64>,
    /// Whether the state must start to require the FIPS build.
    pub lacks_fips_requirement: bool,
    /// The outbound list to set, as JSON.
    pub outbound_allow: Option<&'s str>,
    /// The other clusters whose logs are replayed.
    pub adopted: Vec<ClusterId>,
    /// The other clusters whose logs aren't replayed, and need an operator.
    skipped: Vec<(ClusterId, Relation)>,
    /// Those of them that block a release.
    ambiguous: Vec<ClusterId>,
}

impl<'s> Plan<'s> {
    pub(super) fn new(
        expected: &Expectation,
        scanner: &'s Scanner,
        others: &BTreeMap<ClusterId, Other>,
        purpose: Purpose<'_>,
    ) -> Self {
        let files = scanner.folders.values().flat_map(Folder::contents);
        let mut files = Vec::from_iter(files.filter(|file| !expected.is_irrelevant(file)));
        let mut is_release = expected.state.releases;
        let mut replays_ambiguous = false;
        if let Purpose::Preview { replays_ambiguous: is_chosen }
        | Purpose::Release { replays_ambiguous: is_chosen, .. } = purpose
        {
            is_release = true;
            replays_ambiguous = is_chosen;
        }
        let mut plan = Self::default();
        for (&id, other) in others {
            let is_replayed = match other.relation {
                // A cluster that appears beside a standby may be a rehearsal that the original has yet to notice.
                Relation::Replacement => is_release || other.began_at < expected.began_at,
                Relation::Ambiguous => replays_ambiguous,
                Relation::Rehearsal => false,
            };
            let has_records = files.iter().any(|file| file.cluster_id == id && file.has_records());
            if is_replayed && expected.is_held {
                plan.adopted.push(id);
            } else if has_records || !expected.is_held {
                plan.skipped.push((id, other.relation));
                if expected.is_held && other.relation == Relation::Ambiguous {
                    plan.ambiguous.push(id);
                }
            }
        }
        files.retain(|file| {
            expected.known.iter().chain(&plan.adopted).any(|id| *id == file.cluster_id)
        });
        // The newest copy of a secret is the one that is encrypted with the current key.
        files.sort_by_key(|file| std::cmp::Reverse(file.written_at));
        plan.read_to = files.first().map(|file| file.written_at);
        // Only news counts, so that an operator can remove the requirement again.
        let inherited = files.iter().find(|file| file.cluster_id != expected.cluster_id);
        plan.lacks_fips_requirement = !expected.requires_fips
            && inherited.is_some_and(|file| {
                file.requires_fips == Some(true) && expected.is_news(file.written_at)
            });
        plan.outbound_allow = inherited.and_then(|file| expected.later_outbound_list(file));
        for file in files {
            let source = expected.source(file);
            plan.records.extend(file.records.iter().map(|record| (record, source)));
            plan.access.extend(file.access.iter().flatten());
        }
        plan.access.sort_by_key(|record| std::cmp::Reverse(record.order));
        plan.records.sort_by_key(|(record, _)| record.fact.rank());
        plan
    }

    pub(super) fn describe_ambiguity(&self) -> Option<Diagnosis> {
        let clusters = list(self.ambiguous.iter())?;
        let cause = format!(
            "the recovery log of cluster {clusters} has changes that this cluster lacks, but that cluster was in service \
             beside another, so it may have been a rehearsal or the real one"
        );
        let remedy = "remove the files of each rehearsal from .recovery/ (their names have the cluster's ID), and if a real \
                      one remains, run `peat-gateway cluster release --replay-ambiguous-logs`";
        Some(Diagnosis::new(cause, remedy))
    }

    pub(super) fn describe_others(&self, expected: &Expectation) -> Option<Diagnosis> {
        let clusters = list(self.skipped.iter().map(|(id, _)| id))?;
        let cause = format!(
            "the recovery log of cluster {clusters} is at this cluster's destination, and isn't replayed, because that \
             cluster isn't a predecessor of this one"
        );
        let has_replacement = self.skipped.iter().any(|(_, one)| *one == Relation::Replacement);
        let remedy = if has_replacement {
            "`peat-gateway cluster release` replays it, unless you first remove its files from .recovery/"
        } else if expected.is_held {
            "it ran as a rehearsal, so remove its files from .recovery/ (their names have the cluster's ID)"
        } else {
            "if it replaced this cluster, stop this one. Otherwise, give it its own PEAT_BACKUP_DIR, and remove its files \
             from .recovery/ (their names have the cluster's ID)"
        };
        Some(Diagnosis::new(cause, remedy))
    }
}

fn list<'i>(ids: impl Iterator<Item = &'i ClusterId>) -> Option<String> {
    let ids = Vec::from_iter(ids.map(|id| file::short_id(*id)));
    (!ids.is_empty()).then(|| ids.join(" and "))
}
