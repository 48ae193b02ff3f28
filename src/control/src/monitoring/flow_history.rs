//! Throughput, lag and errors over the last 24 hours.
//!
//! Each node derives its own history from the replicated counters, so it doesn't depend on which node is the
//! leader, and adds nothing to the replicated state. Only values other than zero are stored, together with the
//! time that the node observed. This tells an idle interval from one in which the node was down or had no quorum.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use std::{fs, io};

use peat_gateway_api_types::{FlowHistoryView, FlowInterval, SinkState};
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::query;
use serde::{Deserialize, Serialize};
use tokio_util::sync::CancellationToken;

use crate::access::{Operation, Resource};
use crate::cluster::status::Status;
use crate::monitoring::flow::{EventFlow, Flows, Reading, STEP_MS};
use crate::requests::scope::Scope;
use crate::store::Store;
use crate::{Call, Error, Reply};

/// How long the history is retained.
pub const RANGE_MS_MAX: u64 = 24 * 3_600_000;
/// The resolutions of the history, finest first.
const RESOLUTIONS: [Resolution; 2] = [
    Resolution { step_ms: STEP_MS, range_ms: 15 * 60_000 },
    Resolution { step_ms: 5 * 60_000, range_ms: RANGE_MS_MAX },
];
/// Maximum time between two samples. A longer time, such as after a suspend, is left as a gap.
const SAMPLE_GAP_MS_MAX: u64 = 3 * STEP_MS;
/// Interval between saves while the flow changes. A crash loses at most this much history.
const SAVE_INTERVAL: Duration = Duration::from_secs(60);
/// Interval between saves while nothing changes.
const IDLE_SAVE_INTERVAL: Duration = Duration::from_secs(3600);
/// The file in the data directory.
const FILE: &str = "flow-history.json";

/// The length of an interval, and how long intervals are retained.
struct Resolution {
    step_ms: u64,
    range_ms: u64,
}

/// Values by the start of their interval.
type Series<T> = BTreeMap<u64, T>;
type Tiers = [Tier; RESOLUTIONS.len()];

/// The history at one resolution.
#[derive(Default, Serialize, Deserialize)]
struct Tier {
    observed_ms: Series<u64>,
    organizations: BTreeMap<String, OrganizationSeries>,
}

#[derive(Default, Serialize, Deserialize)]
struct OrganizationSeries {
    /// Keeps a reused ID from inheriting the history.
    created_at: u64,
    changes: Series<u64>,
    /// Deliveries, peak lag, peak dead letters, and whether the sink failed. A tuple keeps the file small.
    sinks: BTreeMap<String, Series<(u64, u64, u64, bool)>>,
}

impl Tier {
    /// Adds what happened between two samples to the interval that starts at `at`.
    fn add(&mut self, at: u64, elapsed_ms: u64, then: u64, before: &Flows, now: &Flows) {
        *self.observed_ms.entry(at).or_default() += elapsed_ms;
        for (org, Reading { created_at, flow }) in now {
            let earlier = before.get(org).filter(|earlier| earlier.created_at == *created_at);
            let earlier = earlier.map(|earlier| &earlier.flow);
            let series = self.organizations.entry(org.to_string()).or_default();
            if series.created_at != *created_at {
                *series = OrganizationSeries { created_at: *created_at, ..Default::default() };
            }
            // An organization that was absent from the last sample may still have an older journal.
            let first = if *created_at >= then { 0 } else { flow.head };
            let changes = flow.head.saturating_sub(earlier.map_or(first, |earlier| earlier.head));
            if changes > 0 {
                *series.changes.entry(at).or_default() += changes;
            }
            for (id, sink) in &flow.sinks {
                let counted = earlier.and_then(|earlier| earlier.sinks.get(id)?.delivered);
                let delivered = sink.delivered.unwrap_or(0).saturating_sub(counted.unwrap_or(0));
                let failed = !matches!(sink.state, SinkState::Running | SinkState::Paused);
                if delivered > 0 || sink.behind > 0 || sink.dead_letters > 0 || failed {
                    let (deliveries, peak_lag, peak_dead_letters, has_failed) =
                        series.sinks.entry(id.clone()).or_default().entry(at).or_default();
                    *deliveries += delivered;
                    *peak_lag = sink.behind.max(*peak_lag);
                    *peak_dead_letters = sink.dead_letters.max(*peak_dead_letters);
                    *has_failed |= failed;
                }
            }
        }
    }

    /// Drops the intervals outside a range. Later ones exist only after the clock has jumped backward.
    fn retain(&mut self, first: u64, last: u64) {
        let is_kept = |at: &u64| (first..=last).contains(at);
        self.observed_ms.retain(|at, _| is_kept(at));
        self.organizations.retain(|_, series| {
            series.changes.retain(|at, _| is_kept(at));
            series.sinks.retain(|_, sink| {
                sink.retain(|at, _| is_kept(at));
                !sink.is_empty()
            });
            !series.changes.is_empty() || !series.sinks.is_empty()
        });
    }

    fn sum(
        &self,
        since: u64,
        selected: &[&OrganizationSeries],
        sink_id: Option<&str>,
    ) -> Vec<FlowInterval> {
        let observed = self.observed_ms.range(since..);
        let intervals = observed.map(|(&at, &observed_ms)| {
            let mut sum = FlowInterval { at, observed_ms, ..FlowInterval::default() };
            for series in selected {
                sum.changes += series.changes.get(&at).copied().unwrap_or(0);
                let sinks = series.sinks.iter();
                let sinks = sinks.filter(|(id, _)| sink_id.is_none_or(|one| one == id.as_str()));
                for &(delivered, lag, letters, failed) in sinks.filter_map(|(_, s)| s.get(&at)) {
                    sum.delivered += delivered;
                    sum.lag = sum.lag.max(lag);
                    sum.dead_letters += letters;
                    sum.failing_sinks += u64::from(failed);
                }
            }
            sum
        });
        intervals.collect()
    }
}

/// The flows at one time.
struct Sample {
    /// Unix time in ms.
    at: u64,
    flows: Arc<Flows>,
}

/// Adds what happened between two samples to every resolution.
fn record(tiers: &mut Tiers, before: &Sample, now: &Sample) {
    let elapsed_ms = now.at.saturating_sub(before.at);
    if !(1..=SAMPLE_GAP_MS_MAX).contains(&elapsed_ms) {
        return;
    }
    for (tier, Resolution { step_ms, range_ms }) in tiers.iter_mut().zip(RESOLUTIONS) {
        let at = before.at.midpoint(now.at) / step_ms * step_ms;
        if tier.observed_ms.keys().next_back() != Some(&at) {
            tier.retain(at.saturating_sub(range_ms), at);
        }
        tier.add(at, elapsed_ms, before.at, &before.flows, &now.flows);
    }
}

/// Records and reports throughput, lag and errors over time.
#[derive(Clone)]
pub struct FlowHistory {
    store: Store,
    status: Status,
    flow: EventFlow,
    tiers: Arc<Mutex<Tiers>>,
}

impl FlowHistory {
    pub(crate) fn new(store: Store, status: Status, flow: EventFlow) -> Self {
        Self { store, status, flow, tiers: Arc::default() }
    }

    /// Returns the last `range_ms` of the organizations in `scope`, for all of their sinks or only for one.
    ///
    /// # Errors
    /// The caller isn't allowed to read any sink in `scope`, or the organization doesn't exist.
    pub async fn get(
        &self,
        call: &Call,
        scope: Scope,
        sink_id: Option<String>,
        range_ms: u64,
    ) -> Result<Reply<FlowHistoryView>, Error> {
        scope.authorize(&call.caller, Operation::ReadSink)?;
        let tiers = self.tiers.clone();
        self.store
            .read_blocking(call, move |reader, caller| {
                scope.check_exists(reader)?;
                let tiers = tiers.lock().unwrap_or_else(PoisonError::into_inner);
                let resolution = usize::from(range_ms > RESOLUTIONS[0].range_ms);
                let tier = &tiers[resolution];
                let step_ms = RESOLUTIONS[resolution].step_ms;
                let mut selected = Vec::new();
                for (org, series) in &tier.organizations {
                    if scope.is_visible(caller, Operation::ReadSink, Resource::Organization(org))
                        && query::organization(reader, &OrgId::from_trusted(org))?
                            .is_some_and(|found| found.created_at == series.created_at)
                    {
                        selected.push(series);
                    }
                }
                let since = unix_ms().saturating_sub(range_ms) / step_ms * step_ms;
                let intervals = tier.sum(since, &selected, sink_id.as_deref());
                Ok(FlowHistoryView { step_ms, intervals })
            })
            .await
    }

    /// Loads the history from the data directory and extends it. Saves it and returns once `stop` is canceled.
    pub async fn run(self, data_dir: PathBuf, stop: CancellationToken) {
        let path = data_dir.join(FILE);
        self.with_file(&path, "failed to load the flow history; starting a new one", load).await;
        let mut previous: Option<Sample> = None;
        let mut saved_at = Instant::now();
        let mut has_changed = false;
        loop {
            let pause = tokio::time::sleep(Duration::from_millis(STEP_MS - unix_ms() % STEP_MS));
            let is_last = stop.run_until_cancelled(pause).await.is_none();
            let sample = self.sample().await;
            if let Some(before) = &previous
                && let Some(now) = &sample
            {
                has_changed |= before.flows != now.flows;
                let mut tiers = self.tiers.lock().unwrap_or_else(PoisonError::into_inner);
                record(&mut tiers, before, now);
            }
            previous = sample;
            let interval = if has_changed { SAVE_INTERVAL } else { IDLE_SAVE_INTERVAL };
            if is_last || saved_at.elapsed() >= interval {
                self.with_file(&path, "failed to save the flow history", save).await;
                saved_at = Instant::now();
                has_changed = false;
            }
            if is_last {
                return;
            }
        }
    }

    /// Returns the current flows, or `None` if this node's state may be outdated.
    async fn sample(&self) -> Option<Sample> {
        if self.status.check_readiness().is_err() {
            return None;
        }
        let flows = self.flow.current(0).await.ok()?;
        Some(Sample { at: unix_ms(), flows })
    }

    /// Runs file I/O on a blocking thread. A failure is only logged, because nothing depends on the history.
    async fn with_file(
        &self,
        path: &Path,
        failure: &'static str,
        work: fn(&Path, &Mutex<Tiers>) -> io::Result<()>,
    ) {
        let file = path.to_owned();
        let tiers = self.tiers.clone();
        let done = tokio::task::spawn_blocking(move || work(&file, &tiers)).await;
        if let Ok(Err(error)) = done {
            tracing::warn!(%error, path = %path.display(), "{failure}");
        }
    }
}

fn load(path: &Path, tiers: &Mutex<Tiers>) -> io::Result<()> {
    let loaded = match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        bytes => serde_json::from_slice(&bytes?)?,
    };
    *tiers.lock().unwrap_or_else(PoisonError::into_inner) = loaded;
    Ok(())
}

/// Replaces the file. It isn't synced, so that it never delays the log's syncs; a torn file fails to load.
fn save(path: &Path, tiers: &Mutex<Tiers>) -> io::Result<()> {
    let bytes = serde_json::to_vec(&*tiers.lock().unwrap_or_else(PoisonError::into_inner))?;
    let partial = path.with_extension("partial");
    fs::write(&partial, bytes)?;
    fs::rename(partial, path)
}

#[cfg(test)]
mod tests {
    use peat_gateway_api_types::{Flow, SinkFlow};

    use super::*;

    fn sample(at: u64, created_at: u64, head: u64, delivered: u64) -> Sample {
        let sink = SinkFlow {
            name: None,
            kind: "File".to_owned(),
            state: if head > delivered { SinkState::Waiting } else { SinkState::Running },
            acknowledged: delivered,
            delivered: Some(delivered),
            behind: head - delivered,
            dead_letters: 0,
            warnings: 0,
        };
        let flow = Flow { head, sinks: [("sink".to_owned(), sink)].into() };
        let flows =
            [(OrgId::from_trusted("acme"), Reading { created_at, flow: Arc::new(flow) })].into();
        Sample { at, flows: Arc::new(flows) }
    }

    /// Returns the start, changes, deliveries, lag and failing sinks of each interval.
    fn summary(tier: &Tier) -> Vec<[u64; 5]> {
        let all: Vec<_> = tier.organizations.values().collect();
        let row = |i: FlowInterval| [i.at, i.changes, i.delivered, i.lag, i.failing_sinks];
        tier.sum(0, &all, None).into_iter().map(row).collect()
    }

    #[test]
    fn counts_add_up_peaks_remain_and_unobserved_time_is_a_gap() {
        let mut tiers = Tiers::default();
        record(&mut tiers, &sample(0, 1, 0, 0), &sample(5000, 1, 10, 3));
        record(&mut tiers, &sample(5000, 1, 10, 3), &sample(10_000, 1, 12, 12));
        record(&mut tiers, &sample(10_000, 1, 12, 12), &sample(600_000, 1, 99, 99));
        record(&mut tiers, &sample(600_000, 1, 99, 99), &sample(605_000, 1, 99, 99));
        let idle = [600_000, 0, 0, 0, 0];
        assert_eq!(summary(&tiers[0]), [[0, 10, 3, 7, 1], [5000, 2, 9, 0, 0], idle]);
        assert_eq!(summary(&tiers[1]), [[0, 12, 12, 7, 1], idle]);

        // The organization was deleted and created again.
        record(&mut tiers, &sample(605_000, 1, 99, 99), &sample(610_000, 2, 0, 0));
        assert_eq!(summary(&tiers[1]), [[0, 0, 0, 0, 0], idle]);
    }

    #[test]
    fn history_is_bounded_and_follows_a_clock_that_jumps_backward() {
        let mut tiers = Tiers::default();
        for step in 0..RANGE_MS_MAX / STEP_MS + 600 {
            let before = sample(step * STEP_MS, 1, step, step);
            let now = sample((step + 1) * STEP_MS, 1, step + 1, step + 1);
            record(&mut tiers, &before, &now);
        }
        let lengths = tiers.each_ref().map(|tier| tier.organizations["acme"].sinks["sink"].len());
        assert_eq!(lengths, [181, 289]);
        record(&mut tiers, &sample(0, 1, 0, 0), &sample(5000, 1, 1, 1));
        assert_eq!(summary(&tiers[1]), [[0, 1, 1, 0, 0]]);
    }
}
