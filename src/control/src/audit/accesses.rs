//! Audits reads. A read never waits for a write: the node counts it in memory and writes audit entries in the
//! background.
//!
//! A caller's first access to a target is written within seconds. Repeated accesses are counted and written
//! once a minute. Without a quorum, the counts stay in memory. A node that is killed loses them, so first
//! accesses are also written to the node's log.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::audit::chain_name;
use peat_gateway_state::command::{AccessRecord, RecordAccesses};
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::{AuditAction, AuditDetail, PersonId};
use peat_gateway_state::{Actor, Command, Reader, codec, query};
use tokio_util::sync::CancellationToken;

use crate::store::Store;
use crate::{Call, Error};

/// Interval between flushes.
const WRITE_INTERVAL: Duration = Duration::from_secs(2);
/// Minimum interval between two entries for the same access.
const REPEAT_INTERVAL: Duration = Duration::from_secs(60);
/// Timeout for the final flush when the node shuts down.
const LAST_WRITE_TIMEOUT: Duration = Duration::from_secs(2);
/// Maximum number of distinct accesses that are counted separately. Further accesses are aggregated per caller
/// and organization and, beyond twice this number, per organization.
const COUNTED_MAX: usize = 20_000;
/// Size in bytes at which no more accesses are added to a command.
const COMMAND_BYTES: usize = 128 << 10;

/// The accesses that this node has counted.
#[derive(Default)]
pub(crate) struct Accesses(Mutex<BTreeMap<Access, Count>>);

/// The key by which repeated accesses are aggregated.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Access {
    organization: Option<(OrgId, u64)>,
    principal: String,
    person: Option<PersonId>,
    method: Option<String>,
    source: String,
    action: AuditAction,
    target: String,
}

#[derive(Default)]
struct Count {
    /// Requests since the last entry.
    requests: u32,
    first_request_id: String,
    first_at: u64,
    last_at: u64,
    written: Option<Instant>,
}

/// Records reads in the audit log.
#[derive(Clone)]
pub struct AccessLog {
    store: Store,
    accesses: Arc<Accesses>,
}

impl AccessLog {
    pub(crate) fn new(store: Store) -> Self {
        Self { store, accesses: Arc::default() }
    }

    /// Counts an access for the audit log. `reader` is the view that serves the caller's read.
    pub(crate) fn record(
        &self,
        call: &Call,
        reader: &dyn Reader,
        org: Option<&OrgId>,
        action: AuditAction,
        target: String,
    ) -> Result<(), Error> {
        let organization = org.map(|org| query::organization(reader, org)).transpose()?.flatten();
        let organization = organization.map(|found| (found.org_id, found.created_at));
        let Actor { principal, source, request_id, method } = call.actor();
        let access = Access {
            organization,
            principal: principal.clone(),
            person: call.caller.person_id(),
            method,
            source,
            action,
            target: target.clone(),
        };
        if self.accesses.count(access, &request_id) {
            tracing::info!(
                principal,
                request_id,
                ?action,
                on = target,
                "access queued for the audit log"
            );
        }
        Ok(())
    }

    /// Flushes accesses to the audit log until `drained` signals that no requests remain, then flushes once more.
    pub async fn run(self, drained: CancellationToken) {
        let mut batch = None;
        let periodic = async {
            let mut was_failing = false;
            loop {
                tokio::time::sleep(WRITE_INTERVAL).await;
                let written = self.flush(&mut batch, REPEAT_INTERVAL).await;
                if let Err(error) = &written
                    && !was_failing
                {
                    tracing::warn!(%error, "failed to write reads to the audit log; retrying");
                }
                was_failing = written.is_err();
            }
        };
        drained.run_until_cancelled(periodic).await;
        let last = tokio::time::timeout(LAST_WRITE_TIMEOUT, self.flush(&mut batch, Duration::ZERO));
        if !matches!(last.await, Ok(Ok(()))) {
            tracing::warn!(
                "failed to write the remaining reads to the audit log; they appear in this log"
            );
        }
    }

    /// Writes all accesses that are due. Cancel-safe: a batch is retained until it is committed.
    async fn flush(&self, batch: &mut Batch, min_age: Duration) -> Result<(), Error> {
        loop {
            let (key, accesses) = batch.get_or_insert_with(|| {
                (ulid::Ulid::generate().to_string(), self.accesses.take(min_age))
            });
            let command = RecordAccesses { accesses: accesses.clone() };
            let is_full = codec::encode(&command).len() >= COMMAND_BYTES;
            let is_empty = accesses.is_empty();
            if !is_empty {
                self.store.propose_once(key, Command::RecordAccesses(command)).await?;
            }
            *batch = None;
            // While serving requests, continue immediately only if there is a backlog. Otherwise every read would
            // cause a write.
            if is_empty || (!is_full && !min_age.is_zero()) {
                return Ok(());
            }
        }
    }
}

impl Accesses {
    /// Counts an access. Returns whether it is the first one for its audit entry.
    fn count(&self, mut access: Access, request_id: &str) -> bool {
        let mut counts = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if counts.len() >= COUNTED_MAX && !counts.contains_key(&access) {
            access.target = format!(
                "organization/{}",
                chain_name(access.organization.as_ref().map(|(org, _)| org))
            );
        }
        if counts.len() >= 2 * COUNTED_MAX && !counts.contains_key(&access) {
            access = Access {
                principal: "other".to_owned(),
                person: None,
                method: None,
                source: String::new(),
                ..access
            };
        }
        let count = counts.entry(access).or_default();
        count.requests = count.requests.saturating_add(1);
        count.last_at = unix_ms();
        if count.requests == 1 {
            count.first_request_id = request_id.to_owned();
            count.first_at = count.last_at;
        }
        count.requests == 1
    }

    /// Takes one command's worth of the accesses whose last entry is at least `min_age` old.
    fn take(&self, min_age: Duration) -> Vec<AccessRecord> {
        let mut records = Vec::new();
        let mut bytes = 0;
        let now = Instant::now();
        self.0.lock().unwrap_or_else(PoisonError::into_inner).retain(|access, count| {
            if bytes >= COMMAND_BYTES
                || count.written.is_some_and(|written| now - written < min_age)
            {
                return true;
            }
            if count.requests == 0 {
                return false;
            }
            let record = access
                .record(std::mem::replace(count, Count { written: Some(now), ..Count::default() }));
            bytes += codec::encode(&record).len();
            records.push(record);
            true
        });
        records
    }
}

impl Access {
    fn record(&self, count: Count) -> AccessRecord {
        AccessRecord {
            organization: self.organization.clone(),
            actor: Actor {
                principal: self.principal.clone(),
                source: self.source.clone(),
                request_id: count.first_request_id,
                method: self.method.clone(),
            },
            action: self.action.stored_under(self.organization.as_ref().map(|(org, _)| org)),
            target: self.target.clone(),
            count: count.requests,
            details: [
                AuditDetail::new("first_at", count.first_at),
                AuditDetail::new("last_at", count.last_at),
            ]
            .into_iter()
            .chain(self.action.detail())
            .chain(self.person.as_ref().map(AuditDetail::actor_id))
            .collect(),
        }
    }
}

/// The batch being written, with an idempotency key that makes retries safe.
type Batch = Option<(String, Vec<AccessRecord>)>;
