//! Aggregates rejected requests per source and minute, so that clients can't flood the audit log.
//!
//! Every rejection is counted in the cluster's chain. One that concerns an existing organization is also counted in
//! that organization's chain.

mod key;
mod organizations;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use crate::service::{Denial, printable};
use peat_gateway_state::audit_text::{AuditTarget, DeviceTarget};
use peat_gateway_state::command::{REJECTIONS_PER_COMMAND_MAX, RecordRejections, RejectionRecord};
use peat_gateway_state::ids::{AppId, OrgId, ScopedId};
use peat_gateway_state::record::AuditDetail;
use peat_gateway_state::{Command, query};
use tokio_util::sync::CancellationToken;

use self::key::{Counter, RejectionKey};
use self::organizations::OrganizationCounts;
use super::formation_ref::FormationRef;
use super::store::Store;
use super::{Caller, Error, Kind};

/// How long rejections are aggregated before they are written.
pub const WINDOW: Duration = Duration::from_secs(60);
/// Timeout for the final flush when the node drains.
const LAST_WRITE_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of separate counters per source. Further rejections share one counter, so that a single
/// source can't fill the table.
const COUNTERS_PER_SOURCE_MAX: usize = 16;
/// The source, target or code under which rejections beyond the limits are aggregated.
const OTHER: &str = "other";

/// Counters for the cluster's chain that haven't been written yet. Holds at most [`REJECTIONS_PER_COMMAND_MAX`] of
/// them. Rejections from further sources share one counter.
#[derive(Default)]
pub struct RejectionCounts(Mutex<BTreeMap<RejectionKey, Counter>>);

impl RejectionCounts {
    /// Counts one rejection. `target` and `code` come from small fixed sets, except that a target may include an
    /// existing formation.
    pub fn count(&self, source: &str, caller: &Caller, target: String, code: String) {
        self.add(RejectionKey::new(source, caller, target, code), Counter::one(""));
    }

    fn add(&self, mut key: RejectionKey, counter: Counter) {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let source = key.source.clone();
        if !counts.contains_key(&key)
            && counts.keys().filter(|existing| existing.source == source).count()
                >= COUNTERS_PER_SOURCE_MAX - 1
        {
            key = key.without_request(&source);
        }
        if !counts.contains_key(&key) && counts.len() >= REJECTIONS_PER_COMMAND_MAX - 1 {
            key = RejectionKey::overflow(OTHER, Caller::Anonymous.name());
        }
        counts.entry(key).or_default().add(counter);
    }

    /// Returns and resets all counts.
    fn take(&self) -> BTreeMap<RejectionKey, Counter> {
        std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner))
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

/// What identifies a failed request and its target. The IDs are as the client specified them.
#[derive(Clone, Copy, Default)]
pub struct RequestIds<'a> {
    /// The request ID.
    pub request_id: &'a str,
    /// The organization in the path, or the owner of the provider in the path.
    pub org: Option<&'a str>,
    /// The formation in the path.
    pub app: Option<&'a str>,
    /// The sink, device or provider in the path.
    pub resource: Option<&'a str>,
}

/// Records rejected requests in the audit log.
#[derive(Clone)]
pub struct RejectionLog {
    store: Store,
    counts: Arc<RejectionCounts>,
    organizations: Arc<Mutex<OrganizationCounts>>,
}

impl RejectionLog {
    pub(crate) fn new(store: Store) -> Self {
        Self { store, counts: Arc::default(), organizations: Arc::default() }
    }

    /// Like [`RejectionLog::report_with`], for a request without IDs.
    pub async fn report(&self, request: FailedRequest<'_>, error: &Error) {
        self.report_with(request, RequestIds::default(), error).await;
    }

    /// Counts a failure for the audit log if access was denied or a device was rejected. The API reports every
    /// failed request here.
    pub async fn report_with(
        &self,
        request: FailedRequest<'_>,
        ids: RequestIds<'_>,
        error: &Error,
    ) {
        let FailedRequest { source, caller, asked, is_device, formation } = request;
        let denial = error.denial();
        let is_rejection = match error.kind {
            Kind::Internal | Kind::Unavailable | Kind::NoSpace | Kind::UnknownOutcome => false,
            // A rejection by `apply` already has an audit entry.
            _ if is_device => !error.audited,
            kind => denial.is_some() || matches!(kind, Kind::Unauthenticated | Kind::Forbidden),
        };
        if !is_rejection {
            return;
        }
        let target = match formation {
            Some((org, app)) => self.target(asked, org, app).await,
            None => asked,
        };
        let mut key = RejectionKey::new(source, caller, target, error.code.to_string());
        let counter = Counter::one(ids.request_id);
        if !is_device {
            let denial = denial.cloned().unwrap_or_default();
            if let Some(permission) = denial.permission {
                // The caller may have been told `not_found`, to hide the organization.
                key.code = "forbidden".to_owned();
                key.details.push(AuditDetail::new("permission", permission));
            } else if error.code != "unauthenticated" || denial.holder.is_some() {
                key.details.push(AuditDetail::new("cause", printable(&error.detail)));
            }
            let resource = ids.resource.filter(|id| ScopedId::parse(id).is_ok());
            key.details.extend(resource.map(|id| AuditDetail::new("resource", id)));
            key.principal = denial.holder.clone().unwrap_or(key.principal);
            let org = self.count_for_organization(&denial, ids, &key, &counter).await;
            key.details.extend(org.map(|org| AuditDetail::new("org_id", org)));
        }
        self.counts.add(key, counter);
    }

    /// Counts a denial for the organization that it concerns, if that exists, and returns its ID.
    async fn count_for_organization(
        &self,
        denial: &Denial,
        ids: RequestIds<'_>,
        key: &RejectionKey,
        counter: &Counter,
    ) -> Option<OrgId> {
        let named = denial.org.as_deref().or(ids.org).and_then(|org| OrgId::parse(org).ok());
        let org = named.or_else(|| denial.holder_org.clone())?;
        let snapshot = self.store.read_local().await.ok()?;
        let created_at = query::organization(snapshot.reader(), &org).ok()??.created_at;
        let app = denial.app.as_deref().or(ids.app).and_then(|app| AppId::parse(app).ok());
        let app =
            app.filter(|app| matches!(query::formation(snapshot.reader(), &org, app), Ok(Some(_))));
        let path = match app {
            Some(app) => format!("formation/{org}/{app}"),
            None => format!("organization/{org}"),
        };
        let target = AuditTarget::with_note(&path, &key.target);
        // A person can't get a new budget by changing their name, and requests without any credential can't use up
        // the budget of rejected credentials.
        let account = match key.details.iter().find(|detail| detail.name == AuditDetail::ACTOR_ID) {
            Some(person) => &person.value,
            None if denial.holder.is_some() => "rejected credentials",
            None => &key.principal,
        };
        let key = RejectionKey { target, ..key.clone() };
        self.organizations().count(&(org.clone(), created_at), account, key, counter.clone());
        Some(org)
    }

    fn organizations(&self) -> MutexGuard<'_, OrganizationCounts> {
        self.organizations.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the audit target for a rejected device request: the operation and the formation. An unknown
    /// formation is omitted, so that a device can't inject text into the audit log.
    async fn target(&self, operation: String, org: &str, app: &str) -> String {
        let Ok(scope) = FormationRef::parse(org, app) else { return operation };
        match self.store.read_local().await {
            Ok(snapshot) if scope.formation(&snapshot).is_ok() => {
                DeviceTarget { operation: &operation, org, app }.to_string()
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
    pub async fn write(&self, batch: &str, rejections: Vec<RejectionRecord>) -> Result<(), Error> {
        self.store
            .propose_once(batch, Command::RecordRejections(RecordRejections { rejections }))
            .await
    }

    /// Flushes rejections to the audit log once a minute, and once more when the node drains.
    pub async fn run(self, shutdown: CancellationToken) {
        let mut batches = Vec::new();
        while !shutdown.is_cancelled() {
            tokio::select! {
                () = tokio::time::sleep(WINDOW) => self.flush(&mut batches).await,
                () = shutdown.cancelled() => {}
            }
        }
        if tokio::time::timeout(LAST_WRITE_TIMEOUT, self.flush(&mut batches)).await.is_err() {
            tracing::warn!("timed out writing the remaining rejected requests to the audit log");
        }
    }

    /// Writes the pending batches, or new batches of the current counts if none is pending. After a transient
    /// failure, the remaining batches are kept for the next call.
    async fn flush(&self, batches: &mut Vec<Batch>) {
        if batches.is_empty() {
            let batch = |records: &[RejectionRecord]| Batch {
                name: ulid::Ulid::generate().to_string(),
                rejections: records.to_vec(),
            };
            batches.extend(self.take().await.chunks(REJECTIONS_PER_COMMAND_MAX).map(batch));
        }
        while let Some(Batch { name, rejections }) = batches.last() {
            match self.write(name, rejections.clone()).await {
                Ok(()) => {}
                Err(error)
                    if matches!(
                        error.kind,
                        Kind::Unavailable | Kind::UnknownOutcome | Kind::TooMany | Kind::NoSpace
                    ) =>
                {
                    tracing::warn!(%error, "failed to write rejected requests to the audit log; will retry");
                    return;
                }
                Err(error) => {
                    tracing::error!(%error, "failed to write rejected requests to the audit log; dropping them");
                }
            }
            batches.pop();
        }
    }

    /// Returns and resets the counts of all chains.
    async fn take(&self) -> Vec<RejectionRecord> {
        let snapshot = self.store.read_local().await.ok();
        let created_at = |org: &OrgId| {
            Some(query::organization(snapshot.as_ref()?.reader(), org).ok()??.created_at)
        };
        let mut records = Vec::new();
        let mut organizations = self.organizations();
        for (key, counter) in self.counts.take() {
            if let Some(DeviceTarget { operation, org, app }) = DeviceTarget::parse(&key.target)
                && let Ok(org) = OrgId::parse(org)
                && let Some(at) = created_at(&org).filter(|at| *at <= counter.first_at)
            {
                let target = AuditTarget::with_note(&format!("formation/{org}/{app}"), operation);
                organizations.count(
                    &(org, at),
                    "devices",
                    RejectionKey { target, ..key.clone() },
                    counter.clone(),
                );
            }
            records.push(key.record(None, counter));
        }
        records.extend(organizations.take(Instant::now(), |org, at| created_at(org) == Some(at)));
        records
    }
}

/// A pending batch of rejections. Its name makes the write idempotent.
struct Batch {
    name: String,
    rejections: Vec<RejectionRecord>,
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering;

    use peat_gateway_state::record::AuditAction;

    use super::*;
    use crate::memory::Memory;

    fn count(rejections: &RejectionCounts, source: &str) {
        let target = "GET /orgs".to_owned();
        rejections.count(source, &Caller::Anonymous, target, "unauthenticated".to_owned());
    }

    fn records(rejections: &RejectionCounts) -> Vec<RejectionRecord> {
        rejections.take().into_iter().map(|(key, counter)| key.record(None, counter)).collect()
    }

    #[tokio::test]
    async fn batch_is_kept_while_the_disk_is_full_and_written_once_space_is_freed() {
        let cluster = Arc::new(Memory::start());
        let log = RejectionLog::new(Store::new(cluster.clone()));
        let audited = async || -> Vec<(String, u32)> {
            let snapshot = log.store.read_local().await.unwrap();
            let entries = query::audit_entries(snapshot.reader(), None, None, 100).unwrap();
            let rejected =
                entries.into_iter().filter(|entry| entry.action == AuditAction::Rejected);
            rejected.map(|entry| (entry.actor.source, entry.count)).collect()
        };
        count(log.counts(), "10.0.0.1");
        count(log.counts(), "10.0.0.1");

        let mut batch = Vec::new();
        cluster.has_no_space.store(true, Ordering::Relaxed);
        log.flush(&mut batch).await;
        assert!(audited().await.is_empty());

        cluster.has_no_space.store(false, Ordering::Relaxed);
        log.flush(&mut batch).await;
        assert_eq!(audited().await, [("10.0.0.1".to_owned(), 2)]);
        assert!(batch.is_empty());
    }

    #[test]
    fn rejections_are_counted_per_source() {
        let rejections = RejectionCounts::default();
        for source in ["10.0.0.1", "10.0.0.2", "10.0.0.1"] {
            count(&rejections, source);
        }
        let taken = records(&rejections);
        let counts: Vec<_> =
            taken.iter().map(|record| (record.actor.source.as_str(), record.count)).collect();
        assert_eq!(counts, [("10.0.0.1", 2), ("10.0.0.2", 1)]);
        assert!(rejections.take().is_empty());
    }

    #[test]
    fn one_source_with_many_distinct_rejections_does_not_crowd_out_others() {
        let rejections = RejectionCounts::default();
        for number in 0..1000 {
            let target = format!("GET /{number}");
            rejections.count("10.0.0.1", &Caller::Anonymous, target, "forbidden".to_owned());
        }
        count(&rejections, "10.0.0.2");
        let taken = records(&rejections);
        assert_eq!(taken.len(), COUNTERS_PER_SOURCE_MAX + 1);
        assert_eq!(taken.iter().map(|record| record.count).sum::<u32>(), 1001);
        assert!(taken.iter().any(|record| record.actor.source == "10.0.0.2"));
    }

    #[test]
    fn a_flood_from_many_sources_stays_within_one_command() {
        let rejections = RejectionCounts::default();
        for source in 0..1000 {
            count(&rejections, &source.to_string());
        }
        let taken = records(&rejections);
        assert_eq!(taken.len(), REJECTIONS_PER_COMMAND_MAX);
        assert_eq!(taken.iter().map(|record| record.count).sum::<u32>(), 1000);
        assert!(taken.iter().any(|record| record.actor.source == OTHER));
    }
}
