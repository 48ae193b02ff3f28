//! Aggregates rejected requests per source and minute, so that clients can't flood the audit log.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use peat_gateway_state::command::{REJECTIONS_PER_COMMAND_MAX, RecordRejections, RejectionRecord};
use peat_gateway_state::{Actor, Command};
use tokio_util::sync::CancellationToken;

use super::formation_ref::FormationRef;
use super::store::Store;
use super::{Caller, Error, Kind};
#[doc(hidden)]
pub use crate::compat::run_rejection_log as record;

#[doc(hidden)]
pub use crate::compat::names::rejections::*;

/// How long rejections are aggregated before they are written.
pub(super) const WINDOW: Duration = Duration::from_secs(60);
/// Timeout for the final flush when the node drains.
const LAST_WRITE_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of separate counters per source. Further rejections share one counter, so that a single
/// source can't fill the table.
const COUNTERS_PER_SOURCE_MAX: usize = 16;
/// The source, target or code under which rejections beyond the limits are aggregated.
const OTHER: &str = "other";

/// Counters that haven't been written yet. Holds at most [`REJECTIONS_PER_COMMAND_MAX`] of them. Rejections from
/// further sources share one counter.
#[derive(Default)]
pub struct RejectionCounts(Mutex<BTreeMap<RejectionKey, u32>>);

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct RejectionKey {
    source: String,
    principal: String,
    target: String,
    code: String,
}

impl RejectionCounts {
    /// Counts one rejection. `target` and `code` come from small fixed sets, except that a target may include an
    /// existing formation.
    pub fn count(&self, source: &str, caller: &Caller, target: String, code: String) {
        let mut counts = self.0.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        let mut key = RejectionKey {
            source: source.to_owned(),
            principal: caller.name().to_owned(),
            target,
            code,
        };
        let of_source = |existing: &RejectionKey| existing.source == key.source;
        if !counts.contains_key(&key)
            && counts.keys().filter(|existing| of_source(existing)).count()
                >= COUNTERS_PER_SOURCE_MAX - 1
        {
            key = RejectionKey { target: OTHER.to_owned(), code: OTHER.to_owned(), ..key };
        }
        if !counts.contains_key(&key) && counts.len() >= REJECTIONS_PER_COMMAND_MAX - 1 {
            key = RejectionKey {
                source: OTHER.to_owned(),
                principal: Caller::Anonymous.name().to_owned(),
                target: OTHER.to_owned(),
                code: OTHER.to_owned(),
            };
        }
        let count = counts.entry(key).or_default();
        *count = count.saturating_add(1);
    }

    /// Returns and resets all counts.
    fn take(&self) -> Vec<RejectionRecord> {
        let mut counts = self.0.lock().unwrap_or_else(|poisoned| poisoned.into_inner());
        std::mem::take(&mut *counts)
            .into_iter()
            .map(|(key, count)| RejectionRecord {
                // Rejections go to the cluster's chain, so that a rejected caller can't fill an
                // organization's chain.
                org_id: None,
                actor: Actor {
                    principal: key.principal,
                    source: key.source,
                    request_id: String::new(),
                    method: None,
                },
                target: key.target,
                code: key.code,
                count,
            })
            .collect()
    }
}

/// The details of a failed request that the audit log needs.
pub struct FailedRequest<'a> {
    /// The client's address, without the port.
    pub source: &'a str,
    /// The caller. Anonymous if authentication failed.
    pub caller: &'a Caller,
    /// The operation, from a small fixed set. Never client-supplied text.
    pub asked: String,
    /// Whether the operation is for devices, which have no account.
    pub is_device: bool,
    /// The organization and formation that a device specified.
    pub formation: Option<(&'a str, &'a str)>,
}

/// Records rejected requests in the audit log.
#[derive(Clone)]
pub struct RejectionLog {
    store: Store,
    counts: Arc<RejectionCounts>,
}

impl RejectionLog {
    pub(crate) fn new(store: Store) -> Self {
        Self { store, counts: Arc::default() }
    }

    /// Counts a failure for the audit log if access was denied or a device was rejected. The API reports every
    /// failed request here.
    pub async fn report(&self, request: FailedRequest<'_>, error: &Error) {
        let FailedRequest { source, caller, asked, is_device, formation } = request;
        let is_rejection = match error.kind {
            Kind::Internal | Kind::Unavailable | Kind::NoSpace | Kind::UnknownOutcome => false,
            // A rejection by `apply` already has an audit entry.
            _ if is_device => !error.audited,
            kind => matches!(kind, Kind::Unauthenticated | Kind::Forbidden),
        };
        if !is_rejection {
            return;
        }
        let target = match formation {
            Some((org, app)) => self.target(asked, org, app).await,
            None => asked,
        };
        self.counts.count(source, caller, target, error.code.to_string());
    }

    /// Returns the audit target for a rejected device request: the operation and the formation. An unknown
    /// formation is omitted, so that a device can't inject text into the audit log.
    async fn target(&self, operation: String, org: &str, app: &str) -> String {
        let Ok(scope) = FormationRef::parse(org, app) else { return operation };
        match self.store.read_local().await {
            Ok(snapshot) if scope.formation(&snapshot).is_ok() => {
                format!("{operation} {org}/{app}")
            }
            _ => operation,
        }
    }

    /// Returns the counters for rejected requests that have no audit entry of their own.
    pub fn counts(&self) -> &RejectionCounts {
        &self.counts
    }

    /// Writes up to 256 rejection records to the audit log. Idempotent for the same `batch`.
    ///
    /// # Errors
    /// The errors common to all writes.
    pub async fn write(&self, batch: &str, refusals: Vec<RejectionRecord>) -> Result<(), Error> {
        self.store.propose_once(batch, Command::RecordRefusals(RecordRejections { refusals })).await
    }

    /// Flushes rejections to the audit log once a minute, and once more when the node drains.
    pub async fn run(self, shutdown: CancellationToken) {
        let mut batch = None;
        while !shutdown.is_cancelled() {
            tokio::select! {
                () = tokio::time::sleep(WINDOW) => self.flush(&mut batch).await,
                () = shutdown.cancelled() => {}
            }
        }
        if tokio::time::timeout(LAST_WRITE_TIMEOUT, self.flush(&mut batch)).await.is_err() {
            tracing::warn!("timed out writing the remaining rejected requests to the audit log");
        }
    }

    /// Writes the pending batch, or a new batch of the current counts if none is pending. After a transient
    /// failure, the batch is kept for the next call.
    async fn flush(&self, batch: &mut Option<Batch>) {
        if batch.is_none() {
            let refusals = self.counts.take();
            if refusals.is_empty() {
                return;
            }
            *batch = Some(Batch { name: ulid::Ulid::generate().to_string(), refusals });
        }
        let Some(Batch { name, refusals }) = batch else { return };
        match self.write(name, refusals.clone()).await {
            Ok(()) => *batch = None,
            Err(error)
                if matches!(
                    error.kind,
                    Kind::Unavailable | Kind::UnknownOutcome | Kind::TooMany | Kind::NoSpace
                ) =>
            {
                tracing::warn!(%error, "failed to write rejected requests to the audit log; will retry");
            }
            Err(error) => {
                tracing::error!(%error, "failed to write rejected requests to the audit log; dropping them");
                *batch = None;
            }
        }
    }
}

/// A pending batch of rejections. Its name makes the write idempotent.
struct Batch {
    name: String,
    refusals: Vec<RejectionRecord>,
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering;

    use peat_gateway_state::query;
    use peat_gateway_state::record::AuditAction;

    use super::*;
    use crate::memory::Memory;

    fn count(refusals: &RejectionCounts, source: &str) {
        let target = "GET /orgs".to_owned();
        refusals.count(source, &Caller::Anonymous, target, "unauthenticated".to_owned());
    }

    #[tokio::test]
    async fn batch_is_kept_while_the_disk_is_full_and_written_once_space_is_freed() {
        let cluster = Arc::new(Memory::start());
        let log = RejectionLog::new(Store::new(cluster.clone()));
        let audited = async || -> Vec<(String, u32)> {
            let snapshot = log.store.read_local().await.unwrap();
            let entries = query::audit_entries(snapshot.reader(), None, None, 100).unwrap();
            let rejected = entries.into_iter().filter(|entry| entry.action == AuditAction::Refused);
            rejected.map(|entry| (entry.actor.source, entry.count)).collect()
        };
        count(log.counts(), "10.0.0.1");
        count(log.counts(), "10.0.0.1");

        let mut batch = None;
        cluster.has_no_space.store(true, Ordering::Relaxed);
        log.flush(&mut batch).await;
        assert!(audited().await.is_empty());

        cluster.has_no_space.store(false, Ordering::Relaxed);
        log.flush(&mut batch).await;
        assert_eq!(audited().await, [("10.0.0.1".to_owned(), 2)]);
        assert!(batch.is_none());
    }

    #[test]
    fn rejections_are_counted_per_source() {
        let refusals = RejectionCounts::default();
        for source in ["10.0.0.1", "10.0.0.2", "10.0.0.1"] {
            count(&refusals, source);
        }
        let taken = refusals.take();
        let counts: Vec<_> =
            taken.iter().map(|record| (record.actor.source.as_str(), record.count)).collect();
        assert_eq!(counts, [("10.0.0.1", 2), ("10.0.0.2", 1)]);
        assert!(refusals.take().is_empty());
    }

    #[test]
    fn one_source_with_many_distinct_rejections_does_not_crowd_out_others() {
        let refusals = RejectionCounts::default();
        for number in 0..1000 {
            let target = format!("GET /{number}");
            refusals.count("10.0.0.1", &Caller::Anonymous, target, "forbidden".to_owned());
        }
        count(&refusals, "10.0.0.2");
        let taken = refusals.take();
        assert_eq!(taken.len(), COUNTERS_PER_SOURCE_MAX + 1);
        assert_eq!(taken.iter().map(|record| record.count).sum::<u32>(), 1001);
        assert!(taken.iter().any(|record| record.actor.source == "10.0.0.2"));
    }

    #[test]
    fn a_flood_from_many_sources_stays_within_one_command() {
        let refusals = RejectionCounts::default();
        for source in 0..1000 {
            count(&refusals, &source.to_string());
        }
        let taken = refusals.take();
        assert_eq!(taken.len(), REJECTIONS_PER_COMMAND_MAX);
        assert_eq!(taken.iter().map(|record| record.count).sum::<u32>(), 1000);
        assert!(taken.iter().any(|record| record.actor.source == OTHER));
    }
}
