//! Publishes the summaries of a formation's devices: to the completeness status, the metrics, the log and the state.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use peat_gateway_state::ids::{AppId, OrgId, PublicKey};
use tokio::sync::Notify;

use crate::device::DeviceSummary;
use crate::gaps::FormationGaps;
use crate::link::peers::Peers;
use crate::metrics::Metrics;

/// How often a changing number of outstanding documents is logged and written to the state.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// Minimum number of outstanding documents that is logged.
const LOGGED_LAG_MIN: u64 = 100;

/// The summaries that the state may not have yet. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Summaries {
    by_device: Arc<Mutex<BTreeMap<PublicKey, DeviceSummary>>>,
    changed: Arc<Notify>,
}

impl Summaries {
    pub(crate) fn lock(&self) -> MutexGuard<'_, BTreeMap<PublicKey, DeviceSummary>> {
        self.by_device.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Waits until something has changed that shouldn't wait for the periodic write. Cancel-safe.
    pub(crate) async fn changed(&self) {
        self.changed.notified().await;
    }
}

/// The progress of one formation. Dropping the value subtracts its documents from the gauge.
pub(crate) struct Progress {
    metrics: Metrics,
    peers: Peers,
    org: OrgId,
    app: AppId,
    gaps: FormationGaps,
    summaries: Summaries,
    /// The documents that are outstanding on all devices.
    outstanding: u64,
    /// The number that was last reported, and when.
    reported: Option<(u64, Instant)>,
}

impl Progress {
    pub(crate) fn new(
        metrics: Metrics,
        peers: Peers,
        org: OrgId,
        app: AppId,
        summaries: Summaries,
    ) -> Self {
        let gaps = metrics.gaps.of(&org, &app);
        Self { metrics, peers, org, app, gaps, summaries, outstanding: 0, reported: None }
    }

    /// Has the state written soon, because a device has connected or disconnected.
    pub(super) fn record_link_change(&self) {
        self.summaries.changed.notify_one();
    }

    /// Publishes the summaries of all connected devices, and of all that have outstanding documents.
    pub(crate) fn publish(&mut self, summaries: Vec<(PublicKey, DeviceSummary)>, now: Instant) {
        let outstanding = summaries.iter().map(|(_, summary)| summary.outstanding).sum();
        let is_checking = summaries.iter().any(|(_, summary)| summary.report.is_checking);
        self.gaps.record_outstanding(outstanding, is_checking);
        let before = std::mem::replace(&mut self.outstanding, outstanding);
        self.metrics.documents_behind.add(outstanding as i64 - before as i64);
        let mut is_urgent = false;
        let mut published = self.summaries.lock();
        for (key, summary) in summaries {
            let check = |one: &DeviceSummary| (one.report.is_checking, one.report.checked_at);
            let current = check(&summary);
            is_urgent |=
                published.insert(key, summary).is_some_and(|before| check(&before) != current);
        }
        self.peers.record_lag(&self.org, &self.app, |key| {
            published.get(key).map_or(0, |summary| summary.outstanding)
        });
        drop(published);
        let (reported, is_due) =
            self.reported.map_or((0, true), |(count, at)| (count, now - at >= PROGRESS_INTERVAL));
        // A leader may fail at any time, and its successor must at least know whether anything was outstanding.
        let has_flipped = (outstanding == 0) != (reported == 0);
        if has_flipped || (is_due && (outstanding != reported || is_checking)) {
            self.reported = Some((outstanding, now));
            is_urgent = true;
            if outstanding != reported && reported.max(outstanding) >= LOGGED_LAG_MIN {
                let org = &self.org;
                let app = &self.app;
                tracing::info!(%org, %app, documents = outstanding, "documents left to sync from devices");
            }
        }
        if is_urgent {
            self.record_link_change();
        }
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.metrics.documents_behind.sub(self.outstanding as i64);
    }
}
