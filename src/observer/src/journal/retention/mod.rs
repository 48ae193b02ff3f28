//! The leader's task that measures every organization's documents and applies its history retention (ADR 0029).
//!
//! ```text
//!   schedule ──► pass ──► per document: measure ─► checkpoint ─► trim ─► forget
//!                  └────► report the usage
//! ```
//!
//! The task reads only the committed state, so it also covers formations that aren't running. Every command is
//! atomic and leaves a valid document, and the next pass or the next leader continues from the stored state.

mod forget;
mod kept_versions;
mod measure;
mod pass;
mod size_cap;
#[cfg(test)]
mod testing;
mod trim;
mod worker;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::FuturesUnordered;
use peat_gateway_cluster::Changes;
use peat_gateway_host::causes::chain;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::query;
use peat_gateway_state::record::HistoryRetention;
use tokio::sync::{Semaphore, watch};
use tokio::time::{Instant, MissedTickBehavior};

use self::pass::{Knowledge, Outlook, Pass};
use self::worker::Worker;
use super::Journal;
use super::maintenance::MaintenanceError;
use super::proposer::{Proposer, RestartRequired, blocking};
use crate::metrics::Metrics;

#[cfg(test)]
pub(crate) use self::testing::{pass_at, trim_now};

/// Maximum number of index rows that one step reads.
const SCAN_ROWS_MAX: usize = 32 << 10;
/// Interval between checks of the schedule, and the minimum time between an organization's passes.
const INTERVAL_MIN: Duration = Duration::from_secs(1);
/// Time between the passes of a small organization that changes and has no retention, or generous limits.
const INTERVAL_DEFAULT: Duration = Duration::from_secs(60);
/// Number of passes within the configured age.
const PASSES_PER_AGE: u64 = 16;
/// Each this many bytes of a size limit add a second between passes. At 1 MiB per second, an organization then
/// grows by an eighth of its limit between them.
const LIMIT_BYTES_PER_SECOND: u64 = 8 << 20;
/// If its limits allow it, an organization's passes are this many times as far apart as measuring it takes.
const MEASURING_RATIO: u32 = 30;
/// Maximum number of concurrent passes. They share one thread, but a long one doesn't block the others.
const PASSES_MAX: usize = 4;

/// Runs passes for as long as it is polled.
pub(crate) async fn run<J: Journal>(
    journal: J,
    metrics: Metrics,
    changes: watch::Receiver<Changes>,
) {
    let mut schedule = Schedule::default();
    let mut passes = FuturesUnordered::new();
    let turn = Arc::new(Semaphore::new(1));
    let mut ticks = tokio::time::interval(INTERVAL_MIN);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = ticks.tick() => {
                let changes = *changes.borrow();
                if let Err(error) = schedule.refresh(&journal, changes).await
                {
                    tracing::error!(error = chain(&error), "failed to read organizations; retrying");
                }
            }
            Some((org, knowledge, result)) = passes.next() => schedule.finish(&org, knowledge, result),
        }
        while passes.len() < PASSES_MAX
            && let Some((org, retention, mut knowledge)) = schedule.start_next()
        {
            let proposer =
                Proposer { org: org.clone(), journal: journal.clone(), metrics: metrics.clone() };
            let worker = Worker::new(proposer, turn.clone());
            let now = journal.retention_time();
            let outlook = Outlook::default();
            passes.push(async move {
                let pass = Pass { worker, knowledge: &mut knowledge, retention, now, outlook };
                let result = pass.run().await;
                (org, knowledge, result)
            });
        }
    }
}

/// Decides which organization gets the next pass.
#[derive(Default)]
struct Schedule {
    /// The organizations that have ever journaled an event.
    organizations: BTreeMap<OrgId, Scheduled>,
    /// The counters at the last refresh, and the time before which the next one is skipped.
    refreshed: Option<(Changes, Instant)>,
}

struct Scheduled {
    /// The stored inputs of the next pass.
    inputs: Inputs,
    /// The inputs of the latest pass; `None` if there was none, or it failed.
    handled: Option<Inputs>,
    /// See [`Outlook::due_at`].
    due_at: Option<u64>,
    not_before: Instant,
    /// `None` while a pass has it.
    knowledge: Option<Knowledge>,
}

/// If none of these has changed, a pass finds work only because time has passed.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Inputs {
    retention: HistoryRetention,
    created_at: u64,
    /// The log index of the latest change to the formations of any organization.
    formations: u64,
    journal_last: u64,
}

impl Schedule {
    /// Reads every organization's inputs, if any of them may have changed.
    async fn refresh<J: Journal>(
        &mut self,
        journal: &J,
        changes: Changes,
    ) -> Result<(), RestartRequired> {
        let started = Instant::now();
        if let Some((seen, not_before)) = &self.refreshed
            && (started < *not_before
                || (seen.configuration, seen.journal) == (changes.configuration, changes.journal))
        {
            return Ok(());
        }
        let journal = journal.clone();
        let (all, took) = blocking(move || {
            let view = journal.view();
            let started = std::time::Instant::now();
            let mut all = BTreeMap::new();
            for organization in query::organizations_with_events(&*view)? {
                let counters = query::counters(&*view, &organization.org_id)?;
                let inputs = Inputs {
                    retention: organization.history_retention.unwrap_or_default(),
                    created_at: organization.created_at,
                    formations: changes.formations,
                    journal_last: counters.journal_last,
                };
                all.insert(organization.org_id, inputs);
            }
            Ok((all, started.elapsed()))
        })
        .await?;
        self.refreshed = Some((changes, started + took * MEASURING_RATIO));
        self.organizations.retain(|org, known| all.contains_key(org) || known.knowledge.is_none());
        for (org, inputs) in all {
            // Without retention, measuring can wait until devices have reconnected to a new leader.
            let is_on = inputs.retention != HistoryRetention::default();
            let known = self.organizations.entry(org).or_insert_with(|| Scheduled {
                inputs,
                handled: None,
                due_at: None,
                not_before: if is_on { started } else { started + INTERVAL_DEFAULT },
                knowledge: Some(Knowledge::default()),
            });
            if known.inputs.retention != inputs.retention {
                known.not_before = started;
            }
            known.inputs = inputs;
        }
        Ok(())
    }

    /// Begins the pass that has been due the longest.
    fn start_next(&mut self) -> Option<(OrgId, HistoryRetention, Knowledge)> {
        let now = Instant::now();
        let now_ms = unix_ms();
        let due = self.organizations.iter_mut().filter(|(_, known)| {
            let has_work = known.handled != Some(known.inputs)
                || known.due_at.is_some_and(|due_at| due_at <= now_ms);
            has_work && known.knowledge.is_some() && known.not_before <= now
        });
        let (org, known) = due.min_by_key(|(_, known)| known.not_before)?;
        let mut knowledge = known.knowledge.take()?;
        let Inputs { retention, created_at, formations, .. } = known.inputs;
        let old = known.handled.replace(known.inputs);
        match old.filter(|old| (old.retention, old.created_at) == (retention, created_at)) {
            None => knowledge = Knowledge::default(),
            Some(old) if old.formations != formations => knowledge.formations_changed(),
            Some(_) => {}
        }
        Some((org.clone(), retention, knowledge))
    }

    fn finish(
        &mut self,
        org: &OrgId,
        knowledge: Knowledge,
        result: Result<Outlook, MaintenanceError>,
    ) {
        let Some(known) = self.organizations.get_mut(org) else { return };
        let retention = known.inputs.retention;
        let is_changed = known.handled.is_some_and(|handled| handled.retention != retention);
        let outlook = result.unwrap_or_else(|error| {
            if !matches!(error, MaintenanceError::Stale) {
                tracing::warn!(%org, error = %chain(&error), "failed to measure or trim history; retrying");
            }
            known.handled = None;
            Outlook::default()
        });
        let delay = interval(retention, outlook.measuring);
        known.not_before = Instant::now() + if is_changed { Duration::ZERO } else { delay };
        known.due_at = outlook.due_at;
        known.knowledge = Some(knowledge);
    }
}

/// Returns the time until the next pass, after one that spent `measuring` on measuring.
///
/// The limits take precedence over saving CPU time. A late pass finds more indexes to scan again, so one slow
/// measurement would otherwise delay every later pass too, while the history grows.
fn interval(retention: HistoryRetention, measuring: Duration) -> Duration {
    let for_age = retention.age_ms.map(|age_ms| Duration::from_millis(age_ms / PASSES_PER_AGE));
    let for_size = retention.bytes.map(|bytes| Duration::from_secs(bytes / LIMIT_BYTES_PER_SECOND));
    let for_cpu = INTERVAL_DEFAULT.max(measuring * MEASURING_RATIO);
    for_age.into_iter().chain(for_size).fold(for_cpu, Duration::min).max(INTERVAL_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slow_measurement_delays_the_next_pass_only_as_far_as_the_limits_allow() {
        let delay_s = |age_ms, bytes, measuring_s| {
            interval(HistoryRetention { age_ms, bytes }, Duration::from_secs(measuring_s)).as_secs()
        };
        assert_eq!(delay_s(None, None, 0), 60);
        assert_eq!(delay_s(None, None, 10), 300);
        assert_eq!(delay_s(Some(86_400_000), Some(1 << 40), 10), 300);
        assert_eq!(delay_s(Some(64_000), None, 10), 4);
        assert_eq!(delay_s(Some(86_400_000), Some(64 << 20), 10), 8);
        assert_eq!(delay_s(None, Some(64 << 10), 10), 1);
    }
}
