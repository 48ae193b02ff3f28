//! Leader task that forwards audit chains to their destinations, in order and at least once.
//!
//! A chain is never trimmed, so a destination can be down indefinitely without needing a queue or dead letters.

use std::collections::BTreeMap;
use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant};

use peat_gateway_api_types::audit::entry::AuditEntryView;
use peat_gateway_cdc::retry_delay;
use peat_gateway_cdc::sinks::{
    AUDIT_KIND, Delivery, Destination, NodeSettings, OpenContext, Settings,
};
use peat_gateway_host::problems::ProblemRegistry;
use peat_gateway_leader::LeaderWork;
use peat_gateway_state::audit::chain_name;
use peat_gateway_state::command::ReportForwarding;
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use peat_gateway_state::record::{AuditAction, AuditEntry, AuditMark, Forwarding};
use peat_gateway_state::{Command, Outcome, ReadError, Reader, query};
use serde_json::json;
use tokio_util::task::AbortOnDropHandle;

use super::forwarding::AuditForwarding;
use crate::organizations::moves::is_moving;

/// Minimum interval between polls for new entries, and between retries.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// An idle forwarder sleeps for this multiple of its poll's duration, which limits CPU usage with many chains.
const IDLE_FACTOR: u32 = 20;
/// Maximum number of entries delivered between two progress reports, and therefore redelivered after a leader
/// change.
const STEP_ENTRIES_MAX: usize = 256;
/// Maximum number of entries that one step scans for checkpoints.
const STEP_SCANNED_MAX: u64 = 50_000;
/// Used in place of an event's formation ID, and as the directory name for files. No formation or organization
/// has this ID.
const AUDIT_APP_ID: &str = "_audit";

type ForwardResult<T> = Result<T, Box<dyn Error + Send + Sync>>;

impl AuditForwarding {
    /// Runs one task per forwarding configuration until this node loses leadership. Failures are stored, and every node
    /// reports them from there, so the registry is unused.
    pub async fn run(self, work: LeaderWork, mut node: NodeSettings, _problems: ProblemRegistry) {
        node.file_sink_root.push(AUDIT_APP_ID);
        let mut tasks = BTreeMap::new();
        let mut previous_policy = node.outbound.get();
        while work.shutdown.run_until_cancelled(tokio::time::sleep(POLL_INTERVAL)).await.is_some() {
            let forwardings = match work.read(query::forwardings).await {
                Ok(forwardings) => forwardings,
                Err(error) => {
                    tracing::error!(%error, "failed to read the audit forwarding configuration");
                    continue;
                }
            };
            let policy = node.outbound.get();
            let mut previous = std::mem::take(&mut tasks);
            for forwarding in forwardings {
                let revision = forwarding.revision;
                let chain = chain_name(forwarding.org_id.as_ref());
                let is_current = policy.is_same_for(&previous_policy, chain);
                let task = previous.remove(&revision).filter(|_| is_current).unwrap_or_else(|| {
                    let forwarder = Forwarder {
                        work: work.clone(),
                        resource: self.clone(),
                        node: node.with_policy(&policy),
                        forwarding,
                    };
                    AbortOnDropHandle::new(tokio::spawn(forwarder.run()))
                });
                tasks.insert(revision, task);
            }
            previous_policy = policy;
        }
    }
}

struct Forwarder {
    work: LeaderWork,
    resource: AuditForwarding,
    node: NodeSettings,
    forwarding: Forwarding,
}

impl Forwarder {
    async fn run(mut self) {
        let mut destination = None;
        let mut failures = 0_u32;
        loop {
            let Err(error) = self.round(&mut destination).await else {
                failures = 0;
                continue;
            };
            let failure = Some(error.to_string());
            if failure != self.forwarding.failure {
                let chain = chain_name(self.forwarding.org_id.as_ref());
                tracing::warn!(chain, %error, "failed to forward audit entries; retrying");
                // If the report fails, it is retried after the next attempt.
                self.report(None, failure).await.ok();
            }
            failures = failures.saturating_add(1);
            let delay = retry_delay(failures, error.downcast_ref());
            tokio::time::sleep(delay.max(POLL_INTERVAL)).await;
        }
    }

    /// Runs one step for each chain that has new entries, then sleeps unless a backlog remains.
    async fn round(&mut self, destination: &mut Option<Arc<dyn Destination>>) -> ForwardResult<()> {
        let destination = match destination {
            Some(open) => open,
            None => destination.insert(self.open().await?),
        };
        let forwarding = self.forwarding.clone();
        let began = Instant::now();
        let backlogs = self.work.read(move |view| backlogs(view, &forwarding)).await?;
        let mut idle = POLL_INTERVAL.max(began.elapsed() * IDLE_FACTOR);
        if backlogs.is_empty() && self.forwarding.failure.is_some() {
            self.report(None, None).await?;
        }
        for backlog in backlogs {
            if self.step(destination.as_ref(), &backlog).await? < backlog.last {
                idle = Duration::ZERO;
            }
        }
        tokio::time::sleep(idle).await;
        Ok(())
    }

    async fn open(&self) -> ForwardResult<Arc<dyn Destination>> {
        let owner = self.forwarding.org_id.as_ref();
        let (credentials, _) =
            self.resource.decrypt_credentials(owner, Some(self.forwarding.revision)).await?;
        let org = OrgId::from_trusted(chain_name(owner));
        let opening = OpenContext {
            writer: format!("{AUDIT_APP_ID}/{org}"),
            epoch: self.work.fence.epoch.unwrap_or_default(),
            ..OpenContext::standalone(&org, &credentials, &self.node)
        };
        Ok(Settings::read(&self.forwarding.settings.sink_type)?.open(&opening)?)
    }

    /// Delivers a chain's next entries, and returns the number of the last entry processed.
    async fn step(
        &mut self,
        destination: &dyn Destination,
        backlog: &Backlog,
    ) -> ForwardResult<u64> {
        let unread = backlog.clone();
        let checkpoints_only = self.forwarding.settings.checkpoints_only;
        let (events, reached) =
            self.work.read(move |view| unread.next(view, checkpoints_only)).await?;
        let shape = destination.limits();
        let largest = events.iter().map(|event| event.body.len()).max().unwrap_or(1);
        let mut acknowledged = None;
        for batch in events.chunks(shape.batch_events.min(shape.batch_bytes / largest).max(1)) {
            if let Err(failure) = destination.deliver(batch).await {
                // Without this report, a rate-limited destination would receive the same entries indefinitely.
                if acknowledged.is_some() {
                    self.report(acknowledged, None).await?;
                }
                return Err(failure.into());
            }
            acknowledged = batch.last().map(|last| (backlog.chain.clone(), last.sequence));
        }
        self.report(Some((backlog.chain.clone(), reached)), None).await?;
        Ok(reached)
    }

    async fn report(
        &mut self,
        reached: Option<(Option<OrgId>, u64)>,
        failure: Option<String>,
    ) -> ForwardResult<()> {
        let report = ReportForwarding {
            fence: self.work.fence,
            org_id: self.forwarding.org_id.clone(),
            revision: self.forwarding.revision,
            reached,
            failure: failure.clone(),
        };
        if let Outcome::Rejected(rejection) =
            self.work.propose(Command::ReportForwarding(report)).await?.outcome
        {
            return Err(rejection.detail.into());
        }
        self.forwarding.failure = failure;
        Ok(())
    }
}

/// The entries `first..=last` of a chain, which haven't been delivered to a destination yet.
#[derive(Clone)]
struct Backlog {
    chain: Option<OrgId>,
    first: u64,
    last: u64,
}

impl Backlog {
    /// Returns the events for one step, and the number of the last entry scanned.
    fn next(
        &self,
        view: &dyn Reader,
        checkpoints_only: bool,
    ) -> Result<(Vec<Delivery>, u64), ReadError> {
        let chain = self.chain.as_ref();
        let mut events = Vec::new();
        let mut reached = self.last.min(self.first + STEP_SCANNED_MAX);
        query::scan_audit(view, chain, self.first..reached + 1, false, &mut |entry| {
            reached = entry.number;
            if !checkpoints_only || entry.action == AuditAction::Checkpoint {
                events.push(delivery(chain, entry));
            }
            events.len() < STEP_ENTRIES_MAX
        })?;
        Ok((events, reached))
    }
}

fn backlogs(view: &dyn Reader, forwarding: &Forwarding) -> Result<Vec<Backlog>, ReadError> {
    let owner = forwarding.org_id.as_ref();
    // The task briefly outlives its configuration, and the organization ID may be reused in that time.
    if query::forwarding(view, owner)?.is_none_or(|now| now.revision != forwarding.revision) {
        return Ok(Vec::new());
    }
    if is_moving(view, owner)? {
        return Ok(Vec::new());
    }
    let mut chains = vec![owner.cloned()];
    if owner.is_none() && forwarding.settings.all_chains {
        chains.extend(query::audited_organizations(view)?.into_iter().map(Some));
    }
    let mut backlogs = Vec::new();
    for chain in chains {
        let last = if forwarding.settings.checkpoints_only {
            query::audit_mark(view, chain.as_ref(), AuditMark::Checkpoint)?.unwrap_or(0)
        } else {
            query::audit_head(view, chain.as_ref())?.number
        };
        let first =
            match (query::audit_mark(view, owner, AuditMark::Forwarded(chain.as_ref()))?, owner) {
                (Some(reached), _) => reached + 1,
                (None, Some(org)) => query::first_own_entry(view, org)?.unwrap_or(u64::MAX),
                (None, None) => query::audit_floor(view, chain.as_ref())?.number + 1,
            };
        backlogs.extend((first <= last).then_some(Backlog { chain, first, last }));
    }
    Ok(backlogs)
}

fn delivery(chain: Option<&OrgId>, entry: AuditEntry) -> Delivery {
    Delivery {
        sequence: entry.number,
        event_id: entry.hash,
        app: AppId::from_trusted(AUDIT_APP_ID),
        document: DocumentKey::from_trusted(chain_name(chain)),
        kind: AUDIT_KIND,
        observed_at: entry.time,
        body: json!(AuditEntryView::from_entry(chain, entry)).to_string().into(),
        // Entries are numbered per chain, so a destination must deduplicate by ID rather than by position.
        is_dead_letter: true,
        unjournaled: None,
        location: Default::default(),
    }
}
