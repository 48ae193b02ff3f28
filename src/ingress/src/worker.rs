//! The state that the tasks of one organization share.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use peat_gateway_cdc::sinks::NatsConnection;
use peat_gateway_state::command::IngressUpdate;
use peat_gateway_state::ids::OrgId;
use tokio::sync::{Notify, watch};

use crate::error::Error;
use crate::stream::Subjects;
use crate::{Ingress, Leader, subject};

/// How long a backlog or a single command may take before it is reported as lag.
const LAG_MAX: Duration = Duration::from_secs(30);
/// How long a worker may fail before that is reported. A shorter error is usually a restart of the server.
const ERROR_GRACE: Duration = Duration::from_secs(3);
/// How long a result waits for the stream to capture a new formation's subject.
const SUBJECTS_TIMEOUT: Duration = Duration::from_secs(5);

/// Everything that an organization's reader, relay and executor need.
pub(crate) struct Worker {
    pub(crate) ingress: Ingress,
    pub(crate) leader: Leader,
    pub(crate) connection: Arc<NatsConnection>,
    pub(crate) subjects: watch::Receiver<Subjects>,
    pub(crate) org: OrgId,
    /// Unix time in ms at which the organization was created.
    pub(crate) created_at: u64,
    /// Notified when the queue may have grown.
    pub(crate) queued: Notify,
    /// Notified when the queue has shrunk.
    pub(crate) finished: Notify,
    pub(crate) status: Mutex<Status>,
}

/// A worker's consecutive failures.
pub(crate) struct Outage {
    pub(crate) since: Instant,
    pub(crate) latest_error: String,
}

/// What the supervisor reports about a worker.
#[derive(Default)]
pub(crate) struct Status {
    pub(crate) outage: Option<Outage>,
    /// Since when commands have been waiting in the stream.
    pub(crate) behind_since: Option<Instant>,
    /// Since when the first command of the queue has been running or backing off.
    pub(crate) busy_since: Option<Instant>,
}

impl Status {
    pub(crate) fn record_failure(&mut self, latest_error: String) {
        let since = self.outage.as_ref().map_or_else(Instant::now, |outage| outage.since);
        self.outage = Some(Outage { since, latest_error });
    }
}

impl Worker {
    pub(crate) fn status(&self) -> MutexGuard<'_, Status> {
        self.status.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records the number of the organization's commands that wait in the stream.
    pub(crate) fn set_pending(&self, pending: u64) {
        let gauge = self.ingress.metrics.pending.with_label_values(&[self.org.as_str()]);
        gauge.set(i64::try_from(pending).unwrap_or(i64::MAX));
        let mut status = self.status();
        status.behind_since =
            (pending > 0).then(|| status.behind_since.unwrap_or_else(Instant::now));
    }

    /// Returns why commands aren't consumed or are late.
    pub(crate) fn problem(&self) -> Option<String> {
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

    pub(crate) async fn report(&self, update: IngressUpdate) -> Result<(), Error> {
        self.leader.report(Some(&self.org), update).await
    }

    pub(crate) fn is_captured(&self, wildcard: &str) -> bool {
        self.subjects.borrow().captured.contains(wildcard)
    }

    /// Waits until the stream's subjects reflect this node's current state, or a timeout.
    pub(crate) async fn wait_for_subjects(&self) {
        let index = self.leader.0.handle.changes().borrow().formations;
        let mut subjects = self.subjects.clone();
        let updated = async { subjects.wait_for(|now| now.index >= index).await.is_ok() };
        if tokio::time::timeout(SUBJECTS_TIMEOUT, updated).await != Ok(true) {
            tracing::debug!(org = %self.org, "timed out waiting for the stream's subjects");
        }
    }

    /// Whether a result may be sent to this reply subject.
    pub(crate) fn may_reply(&self, reply: &str) -> bool {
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
