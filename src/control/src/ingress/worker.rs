//! The state that the tasks of one organization share.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use peat_gateway_cdc::sinks::NatsConnection;
use peat_gateway_state::command::IngressUpdate;
use peat_gateway_state::ids::OrgId;
use tokio::sync::{Notify, watch};

use crate::ingress::error::Error;
use crate::ingress::stream::Subjects;
use crate::ingress::{Ingress, Leader, subject};

/// How long a backlog or a single command may take before it is reported as lag.
const LAG_MAX: Duration = Duration::from_secs(30);
/// How long a worker may fail before that is reported. A shorter error is usually a restart of the server.
const ERROR_GRACE: Duration = Duration::from_secs(3);
/// How long a result waits for the stream to capture a new formation's subject.
const SUBJECTS_TIMEOUT: Duration = Duration::from_secs(5);

/// Everything that an organization's reader, relay and executor need.
pub(super) struct Worker {
    pub(super) ingress: Ingress,
    pub(super) leader: Leader,
    pub(super) connection: Arc<NatsConnection>,
    pub(super) subjects: watch::Receiver<Subjects>,
    pub(super) org: OrgId,
    /// Unix time in ms at which the organization was created.
    pub(super) created_at: u64,
    /// Notified when the queue may have grown.
    pub(super) queued: Notify,
    /// Notified when the queue has shrunk.
    pub(super) finished: Notify,
    pub(super) status: Mutex<Status>,
}

/// A worker's consecutive failures.
pub(super) struct Outage {
    pub(super) since: Instant,
    pub(super) latest_error: String,
}

/// What the supervisor reports about a worker.
#[derive(Default)]
pub(super) struct Status {
    pub(super) outage: Option<Outage>,
    /// Since when commands have been waiting in the stream.
    pub(super) behind_since: Option<Instant>,
    /// Since when the first command of the queue has been running or backing off.
    pub(super) busy_since: Option<Instant>,
}

impl Status {
    pub(super) fn record_failure(&mut self, latest_error: String) {
        let since = self.outage.as_ref().map_or_else(Instant::now, |outage| outage.since);
        self.outage = Some(Outage { since, latest_error });
    }
}

impl Worker {
    pub(super) fn status(&self) -> MutexGuard<'_, Status> {
        self.status.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the number of the organization's commands that wait in the stream.
    pub(super) fn set_pending(&self, pending: u64) {
        let gauge = self.ingress.metrics.pending.with_label_values(&[self.org.as_str()]);
        gauge.set(i64::try_from(pending).unwrap_or(i64::MAX));
        let mut status = self.status();
        status.behind_since =
            (pending > 0).then(|| status.behind_since.unwrap_or_else(Instant::now));
    }

    /// Returns why commands aren't consumed or are late.
    pub(super) fn problem(&self) -> Option<String> {
        let status = self.status();
        let is_late = [status.behind_since, status.busy_since]
            .into_iter()
            .any(|since| since.is_some_and(|since| since.elapsed() > LAG_MAX));
        let outage = status.outage.as_ref().filter(|outage| outage.since.elapsed() > ERROR_GRACE);
        outage.map(|outage| outage.latest_error.clone()).or_else(|| {
            is_late.then(|| {
                format!("commands have been waiting for more than {} s", LAG_MAX.as_secs())
            })
        })
    }

    pub(super) async fn report(&self, update: IngressUpdate) -> Result<(), Error> {
        self.leader.report(Some(&self.org), update).await
    }

    pub(super) fn is_captured(&self, wildcard: &str) -> bool {
        self.subjects.borrow().captured.contains(wildcard)
    }

    /// Waits until the stream's subjects reflect this node's current state, or a timeout.
    pub(super) async fn wait_for_subjects(&self) {
        let index = self.leader.0.handle.changes().borrow().formations;
        let mut subjects = self.subjects.clone();
        let updated = async { subjects.wait_for(|now| now.index >= index).await.is_ok() };
        if tokio::time::timeout(SUBJECTS_TIMEOUT, updated).await != Ok(true) {
            tracing::debug!(org = %self.org, "timed out waiting for the stream's subjects");
        }
    }

    /// Whether a result may be sent to this reply subject.
    pub(super) fn may_reply(&self, reply: &str) -> bool {
        let is_allowed = subject::is_allowed_reply(&self.org, reply);
        if !is_allowed {
            tracing::warn!(
                org = %self.org,
                "ignoring a command's reply subject; use an inbox, or a subject below ORG._org.reply"
            );
        }
        is_allowed
    }
}
