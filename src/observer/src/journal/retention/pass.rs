//! One pass over an organization's documents: measures them, applies retention, and reports the usage.

use std::collections::HashMap;
use std::hash::BuildHasher as _;
use std::time::Duration;

use peat_gateway_materialized::LONG_HISTORY_CHANGES;
use peat_gateway_state::command::{PurgeReplacedChanges, ReportHistoryUsage};
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::keys::{self, KeyRange};
use peat_gateway_state::query::limits_versions;
use peat_gateway_state::record::{Document, HistoryRetention, HistoryUsage};
use peat_gateway_state::{Command, Reader, Space, query};

use super::forget::forget;
use super::kept_versions::KeptVersions;
use super::measure::{self, EventIndexSize, IndexScan, IndexSummary, Measured};
use super::size_cap::{DocumentSize, Savings};
use super::trim::{Split, trim};
use super::worker::Worker;
use crate::journal::Journal;
use crate::journal::compaction::{Compactor, is_checkpoint_due};
use crate::journal::maintenance::{MaintenanceError, Target};

/// Maximum number of head records that are held at a time.
const PAGE_DOCUMENTS_MAX: usize = 256;
/// A smaller index is scanned in every pass, which costs about as much as reading the head record.
const CACHED_ROWS_MIN: u64 = 16;
/// Maximum number of cached summaries per organization, at about 100 bytes each. Further documents are scanned in
/// every pass, which makes passes less frequent.
const CACHED_MAX: usize = 200_000;
/// History may exceed the age by one part in this many, and a size limit is undershot by as much. A trim scans the
/// document's whole index, so it has to remove a fixed share of it.
const SLACK_DIVISOR: u64 = 8;
/// Fewer expired events are trimmed only once their document is idle.
const TRIM_EVENTS_MIN: u64 = 32;
/// Minimum time without events after which a document counts as idle.
const IDLE_MS_MIN: u64 = 2000;
/// Maximum number of times that a pass trims for size, because savings are estimates.
const SIZE_ROUNDS_MAX: usize = 4;
/// Maximum number of consecutive conflicts with concurrent writes. The next one counts as a failure.
const CONFLICTS_MAX: u8 = 8;
/// How long a document is left alone after its maintenance failed.
const FAILURE_DELAY_MS: u64 = 600_000;

/// What earlier passes found out about an organization. It can be dropped at any time.
#[derive(Default)]
pub(super) struct Knowledge {
    /// By the hash of the document's name, to save memory. A collision only causes a wrong estimate or a scan.
    documents: HashMap<u64, Cached>,
    event_index: EventIndexSize,
    kept: KeptVersions,
    forgotten: u64,
    compactor: Compactor,
}

impl Knowledge {
    /// Records that a formation may have been deleted, with its part of the event index and its kept versions.
    pub(super) fn formations_changed(&mut self) {
        (self.event_index, self.kept) = Default::default();
    }
}

#[derive(Clone, Copy, Default)]
struct Cached {
    index: IndexSummary,
    /// Unix time in ms before which the document isn't trimmed for age again.
    age_hold_until: u64,
    /// Unix time in ms before which nothing is attempted, after a failure.
    retry_at: u64,
    /// The number of consecutive attempts that lost against a concurrent write.
    conflicts: u8,
}

/// When the next pass is needed.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Outlook {
    /// Unix time in ms at which work is due even if nothing is written until then.
    pub due_at: Option<u64>,
    /// The time that measuring took, without trimming.
    pub measuring: Duration,
}

/// The totals of one walk over the documents.
#[derive(Default)]
struct Totals {
    usage: HistoryUsage,
    savings: Savings,
}

/// A pass in progress.
pub(super) struct Pass<'p, J> {
    pub worker: Worker<J>,
    pub knowledge: &'p mut Knowledge,
    pub retention: HistoryRetention,
    /// Unix time in ms at which the pass began.
    pub now: u64,
    pub outlook: Outlook,
}

impl<J: Journal> Pass<'_, J> {
    /// Runs the pass. A failure that concerns only one document is logged, and doesn't stop it.
    pub(super) async fn run(mut self) -> Result<Outlook, MaintenanceError> {
        let mut totals = self.walk(None).await?;
        if let Some(total) = self.retention.bytes {
            let org = self.worker.proposer.org.clone();
            // A limit from before cluster version 10 didn't cover kept versions, and an upgrade deletes nothing.
            let is_shared =
                self.worker.read(&org, |view, org| Ok(limits_versions(view, org)?)).await?;
            let mut limit = total;
            if is_shared {
                limit -= self
                    .limit_kept(total.saturating_sub(totals.usage.bytes).max(total / 2))
                    .await?
                    .min(total);
            }
            for _ in 0..SIZE_ROUNDS_MAX {
                if totals.usage.bytes <= limit || totals.savings.max() == 0 {
                    break;
                }
                let excess = totals.usage.bytes - (limit - limit / SLACK_DIVISOR);
                totals = self.walk(Some(totals.savings.cap_for(excess))).await?;
            }
            let bytes = totals.usage.bytes;
            let savings = totals.savings.max();
            if is_shared {
                self.limit_kept(total.saturating_sub(bytes.saturating_sub(savings))).await?;
            }
            totals.usage.over_limit =
                bytes.saturating_sub(savings) + self.knowledge.kept.bytes > total;
            if bytes > limit && savings > 0 && !totals.usage.over_limit {
                self.schedule(self.now);
            }
        }
        totals.usage.bytes += self.knowledge.kept.bytes;
        if let Some(stale_at) = self.knowledge.kept.stale_at() {
            self.schedule(stale_at);
        }
        self.report(totals.usage).await?;
        Ok(self.outlook)
    }

    /// Deletes the oldest kept versions if they exceed `limit`, and returns the size of the rest.
    async fn limit_kept(&mut self, limit: u64) -> Result<u64, MaintenanceError> {
        if self.knowledge.kept.bytes > limit {
            self.knowledge.kept.shrink(&mut self.worker, limit - limit / SLACK_DIVISOR).await?;
        }
        Ok(self.knowledge.kept.bytes)
    }

    /// Visits every document, and trims it for age, and to `cap` bytes if that is set.
    async fn walk(&mut self, cap: Option<u64>) -> Result<Totals, MaintenanceError> {
        let org = self.worker.proposer.org.clone();
        let mut totals = Totals::default();
        let mut left = Some(keys::organization_range(&org));
        // Documents of deleted formations drop out, because only visited ones are cached again.
        let mut earlier = std::mem::take(&mut self.knowledge.documents);
        self.knowledge.documents = HashMap::with_hasher(earlier.hasher().clone());
        self.outlook.measuring = Duration::ZERO;
        while let Some(range) = left {
            let spent = self.worker.spent;
            let page;
            (page, left) = self.worker.read(&org, |view, org| read_page(view, org, range)).await?;
            let mut known = Vec::new();
            let mut scans = Vec::new();
            for (target, record) in page {
                match earlier.get(&earlier.hasher().hash_one(&target)) {
                    Some(Cached { index, .. }) if index.describes(&record) => {
                        known.push((Measured { target, record, index: *index }, None));
                    }
                    _ => scans.push(IndexScan::new(target, record, 0)),
                }
            }
            let scans = measure::complete(&mut self.worker, scans).await?;
            self.outlook.measuring += self.worker.spent - spent;
            let scanned = scans.into_iter().map(|scan| (scan.measured, Some(scan.has_leftovers)));
            for (measured, leftovers) in known.into_iter().chain(scanned) {
                let key = earlier.hasher().hash_one(&measured.target);
                let cached = earlier.remove(&key).unwrap_or_default();
                let cached = self.visit(measured, leftovers, cached, cap, &mut totals).await?;
                let documents = &mut self.knowledge.documents;
                let is_worthwhile = cached.index.rows >= CACHED_ROWS_MIN || cached.retry_at > 0;
                if is_worthwhile && documents.len() < CACHED_MAX {
                    documents.insert(key, cached);
                }
            }
        }
        let counters = self.worker.read(&org, |view, org| Ok(query::counters(view, org)?)).await?;
        let activity = counters.journal_last + self.knowledge.forgotten;
        let spent = self.worker.spent;
        self.knowledge.event_index.refresh(&mut self.worker, activity).await?;
        self.knowledge.kept.refresh(&mut self.worker, counters.journal_last, self.now).await?;
        self.outlook.measuring += self.worker.spent - spent;
        totals.usage.bytes += self.knowledge.event_index.bytes;
        totals.usage.index_bytes += self.knowledge.event_index.bytes;
        Ok(totals)
    }

    /// Maintains one document and adds it to the totals. `leftovers` is set if its index was just scanned.
    async fn visit(
        &mut self,
        mut measured: Measured,
        leftovers: Option<bool>,
        mut cached: Cached,
        cap: Option<u64>,
        totals: &mut Totals,
    ) -> Result<Cached, MaintenanceError> {
        if self.now >= cached.retry_at {
            // After a failure, the checks that follow a scan are repeated.
            let has_failed = std::mem::take(&mut cached.retry_at) > 0;
            let leftovers = if has_failed { Some(true) } else { leftovers };
            match self.maintain(&mut measured, leftovers, &mut cached, cap).await {
                Ok(()) => cached.conflicts = 0,
                Err(error @ MaintenanceError::Interrupted(_)) => return Err(error),
                Err(MaintenanceError::Stale) if cached.conflicts < CONFLICTS_MAX => {
                    cached.conflicts += 1;
                    cached.retry_at = self.now;
                }
                Err(error) => {
                    MaintenanceError::failed(error)
                        .log(&measured.target, "maintain document history");
                    cached.retry_at = self.now + FAILURE_DELAY_MS;
                }
            }
        }
        if cached.retry_at > 0 {
            self.schedule(cached.retry_at);
        } else if let Some(due_at) = self.age_due_at(&measured, &cached) {
            self.schedule(due_at);
        }
        if cached.retry_at <= self.now {
            totals.savings.add(size_of(&measured));
        }
        let usage = &mut totals.usage;
        usage.bytes += measured.bytes() + measured.queue_bytes();
        usage.index_bytes +=
            measured.index.current_bytes(&measured.record) + measured.queue_bytes();
        usage.oldest_at = usage.oldest_at.into_iter().chain(measured.index.oldest_at).min();
        Ok(Cached { index: measured.index, ..cached })
    }

    /// Does what is due for one document, and keeps `measured` up to date.
    async fn maintain(
        &mut self,
        measured: &mut Measured,
        leftovers: Option<bool>,
        cached: &mut Cached,
        cap: Option<u64>,
    ) -> Result<(), MaintenanceError> {
        let target = measured.target.clone();
        while measured.record.replaced_bytes.is_some() {
            let command = PurgeReplacedChanges {
                fence: self.worker.proposer.journal.fence(),
                org_id: target.org.clone(),
                app_id: target.app.clone(),
                document: target.document.clone(),
            };
            self.worker.propose(Command::PurgeReplacedChanges(command)).await?;
            measured.record = self.worker.read(&target, |view, target| target.record(view)).await?;
        }
        // This finds the documents that grew too slowly for any one leader to notice, and long snapshots.
        let may_be_long = leftovers.is_some()
            && measured.record.has_history()
            && measured.index.rows > LONG_HISTORY_CHANGES as u64;
        if is_checkpoint_due(&measured.record).unwrap_or(may_be_long) {
            let proposer = self.worker.proposer.clone();
            self.worker.step(self.knowledge.compactor.check(&proposer, &target)).await?;
            measured.record = self.worker.read(&target, |view, target| target.record(view)).await?;
        }
        let is_on = self.retention != HistoryRetention::default();
        if is_on && leftovers == Some(true) && measured.record.floor.is_some() {
            self.forget(measured).await?;
        }
        if let Some(age_ms) = self.retention.age_ms
            && self.age_due_at(measured, cached).is_some_and(|due_at| due_at <= self.now)
        {
            cached.age_hold_until = self.now + age_ms / SLACK_DIVISOR;
            let cutoff = self.now.saturating_sub(age_ms);
            let scan = measure::rescan(&mut self.worker, &target, cutoff).await?;
            let floor = scan.expired_through();
            *measured = scan.measured;
            self.raise_floor(measured, floor).await?;
        }
        while let Some(events) = cap.map(|cap| size_of(measured).events_to_trim(cap))
            && events > 0
        {
            self.raise_floor(measured, measured.floor() + events).await?;
        }
        Ok(())
    }

    /// Trims a document to `floor`, or as far toward it as is allowed.
    async fn raise_floor(
        &mut self,
        measured: &mut Measured,
        floor: u64,
    ) -> Result<(), MaintenanceError> {
        let floor = floor.min(measured.floor_max());
        if floor <= measured.floor() {
            return Ok(());
        }
        let split = if floor == measured.floor_max() { Split::Allowed } else { Split::Deferred };
        trim(&mut self.worker, &measured.target, floor, split).await?;
        self.forget(measured).await
    }

    async fn forget(&mut self, measured: &mut Measured) -> Result<(), MaintenanceError> {
        self.knowledge.forgotten += forget(&mut self.worker, &measured.target).await?;
        *measured = measure::rescan(&mut self.worker, &measured.target, 0).await?.measured;
        Ok(())
    }

    /// Returns the Unix time in ms at which a document should be trimmed for age, if it gets no more events.
    fn age_due_at(&self, measured: &Measured, cached: &Cached) -> Option<u64> {
        let age_ms = self.retention.age_ms?;
        let slack_ms = age_ms / SLACK_DIVISOR;
        let batched_at = match measured.trimmable_events() {
            0 => return None,
            1..TRIM_EVENTS_MIN => measured.record.last_modified + slack_ms.max(IDLE_MS_MIN),
            _ => 0,
        };
        let oldest_at = measured.index.oldest_above_floor_at;
        let expired_at = oldest_at.saturating_add(age_ms).saturating_add(slack_ms);
        Some(expired_at.max(batched_at).max(cached.age_hold_until))
    }

    fn schedule(&mut self, due_at: u64) {
        self.outlook.due_at = Some(self.outlook.due_at.map_or(due_at, |other| other.min(due_at)));
    }

    /// Stores the usage if it has changed.
    async fn report(&mut self, usage: HistoryUsage) -> Result<(), MaintenanceError> {
        let org_id = self.worker.proposer.org.clone();
        let stored = self.worker.read(&org_id, |view, org| Ok(query::history_usage(view, org)?));
        let stored = stored.await?.unwrap_or_default();
        if usage == (HistoryUsage { measured_at: 0, ..stored }) {
            return Ok(());
        }
        if usage.over_limit && !stored.over_limit {
            tracing::warn!(
                org = %org_id, bytes = usage.bytes, limit = self.retention.bytes,
                "documents exceed the history size limit, and no more history can be trimmed; raise the limit"
            );
        }
        let usage = HistoryUsage { measured_at: self.now, ..usage };
        let fence = self.worker.proposer.journal.fence();
        let command = ReportHistoryUsage { fence, org_id, usage };
        self.worker.propose(Command::ReportHistoryUsage(command)).await
    }
}

fn size_of(measured: &Measured) -> DocumentSize {
    DocumentSize { bytes: measured.bytes(), trimmable_events: measured.trimmable_events() }
}

/// The head records of a page, and the range of the remaining ones.
type Page = (Vec<(Target, Document)>, Option<KeyRange>);

fn read_page(view: &dyn Reader, org: &OrgId, range: KeyRange) -> Result<Page, MaintenanceError> {
    let mut page = Vec::new();
    let mut left = None;
    query::scan_records(view, Space::Document, &range, false, &mut |key, record| {
        if let Some((_, app)) = keys::formation_of(key)
            && let Some(document) = keys::document_key(key)
        {
            page.push((Target { org: org.clone(), app, document }, record));
        }
        left = (page.len() == PAGE_DOCUMENTS_MAX).then(|| keys::after(range.clone(), key));
        left.is_none()
    })?;
    // The documents of a deleted formation remain for a moment.
    let mut apps: Vec<_> = page.iter().map(|(target, _)| target.app.clone()).collect();
    apps.dedup();
    for app in apps {
        if query::is_being_deleted(view, org, Some(&app))? {
            page.retain(|(target, _)| target.app != app);
        }
    }
    Ok((page, left))
}
