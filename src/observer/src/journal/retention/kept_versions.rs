//! Measures the versions that an organization's policies keep, and deletes the oldest for its size limit. (ADR 0069)

use std::collections::BTreeMap;

use peat_gateway_state::command::{Command, TrimPastVersions};
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use peat_gateway_state::record::PastVersion;
use peat_gateway_state::{Reader, Space, keys, query};

use super::measure::RESCAN_DIVISOR;
use super::worker::Worker;
use super::{INTERVAL_DEFAULT, MEASURING_RATIO, SCAN_ROWS_MAX};
use crate::journal::Journal;
use crate::journal::maintenance::MaintenanceError;

/// Size of a version's stored fields besides its content.
const VERSION_OVERHEAD_BYTES: usize = 64;
/// Maximum number of periods in a [`Timeline`].
const PERIODS_MAX: usize = 4096;
/// Maximum number of documents per command.
const DOCUMENTS_PER_COMMAND_MAX: usize = 256;

/// The size of an organization's kept versions at the latest scan.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct KeptVersions {
    pub bytes: u64,
    rows: u64,
    /// The organization's last sequence. Each event adds at most one version.
    sequence: u64,
    /// Unix time in ms at which enough versions may have expired for another scan.
    stale_at: u64,
}

/// The size of the versions by when they were superseded, in periods of 2 to the power of `shift` ms.
#[derive(Default)]
struct Timeline {
    shift: u32,
    bytes: BTreeMap<u64, u64>,
    rows: u64,
}

impl Timeline {
    fn add(&mut self, until: u64, bytes: u64) {
        *self.bytes.entry(until >> self.shift).or_default() += bytes;
        self.rows += 1;
        while self.bytes.len() > PERIODS_MAX {
            self.shift += 1;
            for (period, bytes) in std::mem::take(&mut self.bytes) {
                *self.bytes.entry(period >> 1).or_default() += bytes;
            }
        }
    }

    /// Returns the time from which the versions fit into `limit`; `None` if all do.
    fn cutoff(&self, limit: u64) -> Option<u64> {
        let mut total = 0;
        let excess = self.bytes.iter().rev().find(|(_, bytes)| {
            total += **bytes;
            total > limit
        });
        excess.map(|(period, _)| (period + 1) << self.shift)
    }
}

impl KeptVersions {
    /// Returns when the size must be measured again, even if nothing is written.
    pub(super) fn stale_at(&self) -> Option<u64> {
        (self.rows > 0).then_some(self.stale_at)
    }

    /// Scans the versions again if their size may have changed noticeably.
    pub(super) async fn refresh<J: Journal>(
        &mut self,
        worker: &mut Worker<J>,
        sequence: u64,
        now: u64,
    ) -> Result<(), MaintenanceError> {
        if now >= self.stale_at || sequence.abs_diff(self.sequence) > self.rows / RESCAN_DIVISOR {
            let spent = worker.spent;
            self.scan(worker).await?;
            let interval = INTERVAL_DEFAULT.max((worker.spent - spent) * MEASURING_RATIO);
            self.sequence = sequence;
            self.stale_at = now + interval.as_millis() as u64;
        }
        Ok(())
    }

    /// Deletes the oldest versions of all documents, until the rest fit into `limit`.
    pub(super) async fn shrink<J: Journal>(
        &mut self,
        worker: &mut Worker<J>,
        limit: u64,
    ) -> Result<(), MaintenanceError> {
        let Some(cutoff) = self.scan(worker).await?.cutoff(limit) else { return Ok(()) };
        for formation in formations(worker).await? {
            let mut after = None;
            let mut previous = Vec::new();
            loop {
                let oldest = worker
                    .read(&formation, move |view, (org, app)| {
                        older_than(view, (org, app), after, cutoff)
                    })
                    .await?;
                // Without progress, the limit has just been removed.
                if oldest.is_empty() || oldest == previous {
                    break;
                }
                let documents = oldest.iter().map(|one| one.document.clone()).collect();
                let mut command = TrimPastVersions::new(
                    worker.proposer.journal.fence(),
                    formation.clone(),
                    documents,
                );
                command.before = Some(cutoff);
                worker.propose(Command::TrimPastVersions(command)).await?;
                // A command deletes a bounded number of versions, so the same documents are examined again.
                after = oldest.first().and_then(|one| one.preceding.clone());
                previous = oldest;
            }
        }
        self.scan(worker).await.map(drop)
    }

    async fn scan<J: Journal>(
        &mut self,
        worker: &mut Worker<J>,
    ) -> Result<Timeline, MaintenanceError> {
        let mut timeline = Timeline::default();
        let mut ranges = Vec::from_iter(
            formations(worker)
                .await?
                .iter()
                .map(|(org, app)| keys::past_version_range((org, app), None)),
        );
        while !ranges.is_empty() {
            let step = worker.read(&(), move |view, ()| {
                let mut budget = SCAN_ROWS_MAX;
                while budget > 0
                    && let Some(range) = ranges.pop()
                {
                    query::scan_records(
                        view,
                        Space::DocumentCheckpoint,
                        &range,
                        false,
                        &mut |key, one: PastVersion| {
                            timeline.add(
                                one.until,
                                (key.len() + one.content.len() + VERSION_OVERHEAD_BYTES) as u64,
                            );
                            budget -= 1;
                            ranges.extend((budget == 0).then(|| keys::after(range.clone(), key)));
                            budget > 0
                        },
                    )?;
                }
                Ok((timeline, ranges))
            });
            (timeline, ranges) = step.await?;
        }
        self.bytes = timeline.bytes.values().sum();
        self.rows = timeline.rows;
        Ok(timeline)
    }
}

async fn formations<J: Journal>(
    worker: &mut Worker<J>,
) -> Result<Vec<(OrgId, AppId)>, MaintenanceError> {
    let org = worker.proposer.org.clone();
    let all =
        worker.read(&org, |view, org| Ok(query::formations(view, org, None, usize::MAX)?)).await?;
    Ok(all.into_iter().map(|formation| (formation.org_id, formation.app_id)).collect())
}

/// A document's oldest kept version.
#[derive(PartialEq)]
struct Oldest {
    document: DocumentKey,
    superseded_at: u64,
    /// The document that precedes this one.
    preceding: Option<DocumentKey>,
}

/// Returns the next documents with a version that was superseded before `cutoff`.
fn older_than(
    view: &dyn Reader,
    formation: (&OrgId, &AppId),
    mut after: Option<DocumentKey>,
    cutoff: u64,
) -> Result<Vec<Oldest>, MaintenanceError> {
    let mut found = Vec::new();
    while found.len() < DOCUMENTS_PER_COMMAND_MAX
        && let Some((document, until)) =
            query::next_with_past_versions(view, formation, after.as_ref())?
    {
        let preceding = after.replace(document.clone());
        found.extend((until < cutoff).then_some(Oldest {
            document,
            superseded_at: until,
            preceding,
        }));
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cutoff_keeps_nearly_as_much_as_the_limit_allows() {
        for (count, interval_ms) in [(100, 1), (50_000, 1), (50_000, 977)] {
            let mut timeline = Timeline::default();
            let start = 1_800_000_000_000;
            (0..count).for_each(|number| timeline.add(start + number * interval_ms, 10));
            assert!(timeline.bytes.len() <= PERIODS_MAX && timeline.cutoff(10 * count).is_none());
            let cutoff = timeline.cutoff(5 * count).unwrap();
            let kept =
                (0..count).filter(|number| start + number * interval_ms >= cutoff).count() as u64;
            assert!((count * 49 / 100..=count / 2).contains(&kept), "{kept} of {count}");
        }
    }
}
