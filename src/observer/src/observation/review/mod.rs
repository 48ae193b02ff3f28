//! What happens to documents without a message from a device: expiry, the absence of holders, and operators' requests.
//! (ADR 0062)
//!
//! ```text
//!  policies, requests ─┐                          ┌─► deletion with its reason
//!  events ─────────────┼─► queue by time ─► review┼─► fewer holders, or the end of a divergence
//!  finished checks ────┘                          └─► back into the queue
//! ```
//!
//! The events take the same path as those of devices, through the replica and the pipeline. They are therefore ordered
//! with concurrent writes, and a write that arrives first prevents the expiry.

mod queue;
mod uptime;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use peat_gateway_state::command::RecordUptime;
use peat_gateway_state::ids::{DocumentKey, Hash32};
use peat_gateway_state::query;
use peat_gateway_state::query::{restore_state, uptime};
use peat_gateway_state::record::{
    Deletion, DeletionReason, Divergence, Document, DocumentAction, Uptime,
};
use peat_gateway_state::space::ReadError;

use super::Observation;
use super::versions::{TOMBSTONE_CONTENT, VersionError};
use crate::document::event;
use crate::document::replica::Replica;
use crate::journal::Journal;
use crate::moment::Moment;
use crate::reply::GATEWAY;
pub(super) use queue::Reviews;

/// Maximum number of documents per call, after which the formation's frames get their turn.
const REVIEWS_MAX: usize = 256;
/// How long a document that is being written waits for its review, in ms.
const BUSY_DELAY_MS: u64 = 500;
/// How often the devices are looked at while documents can expire as unheld, in ms.
const SURVEY_INTERVAL_MS: u64 = 2000;
/// Maximum time between two comparisons of those documents with what the devices hold, in ms.
const COMPARISON_INTERVAL_MS: u64 = 30_000;
/// The longest sleep, after which a change of the wall clock is noticed.
const SLEEP_MAX: Duration = Duration::from_secs(60);

impl<J: Journal> Observation<J> {
    /// Reads the collection policies and the operators' requests.
    ///
    /// # Errors
    /// The committed state can't be read.
    pub(crate) fn read_policies(&mut self, now: Moment) -> Result<(), ReadError> {
        self.now = now;
        let view = self.store.journal.view();
        let requests = query::document_requests(&*view, &self.store.org, &self.store.app)?;
        let policies = query::collection_policies(&*view, &self.store.org, &self.store.app)?;
        drop(view);
        let is_first = !self.reviews.has_read_policies();
        let was_ignoring = self.reviews.any_policy(|policy| policy.ignore);
        let has_changed = self.reviews.set_policies(policies);
        if is_first && self.reviews.has_any_soft_deletes() {
            self.resume_soft_deletion()?;
        }
        self.reviews.set_requests(requests);
        // Before any further message, whose events the state would take for ones from before the erasure.
        for document in self.reviews.erasures() {
            self.erase(&document)?;
        }
        if !has_changed {
            return Ok(());
        }
        let view = self.store.journal.view();
        let org = &self.store.org;
        let app = &self.store.app;
        if was_ignoring {
            self.devices.check_all(now.instant);
        }
        self.devices.track_held(self.reviews.any_policy(|policy| policy.expire_unheld));
        let now_ms = self.now.unix_ms;
        let mut updated_at = 0;
        if self.reviews.any_policy(|_| true)
            || self.reviews.may_have_marks(now_ms)
            || query::document_totals(&*view, org, app)?.diverged > 0
        {
            self.store.scan(|document, head| {
                updated_at =
                    updated_at.max(if head.has_history() { head.last_modified } else { 0 });
                self.reviews.add(&document, &head, now_ms);
            })?;
        }
        // Without a record, the formation is known to have been observed until its latest update.
        let stored = uptime(&*view, org, app)?
            .unwrap_or_else(|| Uptime { until: updated_at, outages: Vec::new() });
        let restored_at = restore_state(&*view)?.lost.last().map_or(0, |(_, end)| *end);
        let shortest_ms = self.reviews.shortest_lifetime_ms();
        self.reviews.uptime.configure(shortest_ms, stored, restored_at, now_ms);
        for document in self.replicas.uncommitted_documents() {
            self.reviews.add(
                document,
                &Document { last_modified: now_ms, ..Document::default() },
                now_ms,
            );
        }
        Ok(())
    }

    /// Returns when [`Observation::review`] has work; `None` if it has none. `retention_ms` is called only if work seems
    /// overdue, because it reads the committed state.
    pub(crate) fn review_due(
        &self,
        now: Moment,
        retention_ms: impl Fn() -> u64,
    ) -> Option<Instant> {
        let delay = self.reviews.due().map(|time| match time.checked_sub(now.unix_ms) {
            Some(ms) => Duration::from_millis(ms).min(SLEEP_MAX),
            // Only a jump of the clock has made it due.
            None if time > retention_ms() => SLEEP_MAX,
            None => Duration::ZERO,
        });
        let delay = if self.devices.has_vanished() { Some(Duration::ZERO) } else { delay };
        delay
            .map(|delay| now.instant + delay)
            .into_iter()
            .chain(self.undecided.due())
            .chain(self.stale.due())
            .chain(self.quota.due)
            .min()
    }

    /// Does a bounded part of the work that is due. `retention_ms` is the current [`Journal::retention_time`].
    ///
    /// # Errors
    /// As [`Observation::take`].
    pub(crate) fn review(&mut self, now: Moment, retention_ms: u64) -> Result<(), ReadError> {
        self.now = now;
        self.reviews.uptime.observe(retention_ms);
        if !self.reviews.watched.is_empty() && retention_ms >= self.reviews.next_survey {
            self.survey(retention_ms);
        }
        for _ in 0..REVIEWS_MAX {
            if !self.output.has_room() {
                break;
            } else if let Some((device, document)) = self.devices.take_vanished() {
                self.confirm_suspect(device, document, now)?;
            } else if !self.decide_due_version()? {
                let Some(document) = self.reviews.take_due(retention_ms) else { break };
                self.review_document(&document, retention_ms)?;
            }
        }
        self.report_stale();
        self.review_quota()
    }

    /// Returns the command that stores the uptime, if that is due. A formation in which nothing can expire stores none.
    pub(crate) fn take_uptime(&mut self) -> Option<RecordUptime> {
        self.reviews.due()?;
        let uptime = self.reviews.uptime.take_record()?;
        let fence = self.store.journal.fence();
        let org_id = self.store.org.clone();
        let app_id = self.store.app.clone();
        Some(RecordUptime { fence, org_id, app_id, uptime })
    }

    /// Has the devices checked regularly, and schedules the documents that none of them holds.
    fn survey(&mut self, now_ms: u64) {
        self.reviews.next_survey = now_ms + SURVEY_INTERVAL_MS;
        let has_news = self.devices.refresh_held(now_ms);
        if !has_news && now_ms < self.reviews.surveyed_at + COMPARISON_INTERVAL_MS {
            return;
        }
        self.reviews.surveyed_at = now_ms;
        let mut held = BTreeMap::new();
        let mut unheld = Vec::new();
        for (document, position) in &self.reviews.watched {
            let since = self.reviews.absent_since(document, now_ms);
            let positions = held.entry(since).or_insert_with(|| self.devices.held_since(since));
            if positions.as_ref().is_some_and(|positions| !positions.contains(position)) {
                unheld.push(document.clone());
            }
        }
        unheld.iter().for_each(|document| self.reviews.schedule(document, 0));
    }

    fn review_document(&mut self, document: &DocumentKey, now_ms: u64) -> Result<(), ReadError> {
        let request = self.reviews.request(document).cloned();
        let is_ignored = self.reviews.is_ignored(document);
        let is_busy = self.replicas.uncommitted_ticket(document).is_some();
        let Some(head) = self.store.head(document)? else {
            if is_busy {
                self.reviews.schedule(document, now_ms + BUSY_DELAY_MS);
            } else {
                self.reviews.watched.remove(document);
            }
            self.reviews.maybe_marked.remove(document);
            return Ok(());
        };
        let expires_at = self.reviews.policy(document).and_then(|policy| policy.expire_after_ms);
        let expires_at = expires_at.filter(|_| is_busy || head.has_history()).map(|after_ms| {
            self.reviews
                .uptime
                .expires_at(if is_busy { now_ms } else { head.last_modified }, after_ms)
        });
        let since = self.reviews.absent_since(document, now_ms);
        // An earlier leader may have stored a device's document, but not the device.
        let is_certain = !is_busy
            && (head.last_modified < since
                || head.holder.is_none_or(|holder| self.devices.was_heard(&holder, 0)));
        let is_unheld =
            |position: &u64| is_certain && self.devices.is_held(*position, since) == Some(false);
        let reason = match () {
            () if is_ignored => Some(DeletionReason::Ignored),
            () if expires_at.is_some_and(|time| time <= now_ms) => Some(DeletionReason::Expired),
            () => self
                .reviews
                .watched
                .get(document)
                .is_some_and(is_unheld)
                .then_some(DeletionReason::Unheld),
        };
        if let Some(time) = expires_at.filter(|_| reason.is_none()) {
            self.reviews.schedule(document, time);
        }
        let is_diverged = head.divergence.is_some()
            || self.replicas.peek(document, Replica::is_diverged) == Some(true);
        if reason.is_none() && !is_diverged && !self.reviews.maybe_marked.contains(document) {
            self.reviews.finish_request(document);
            return Ok(());
        }
        self.with_replica(GATEWAY, document, |this, replica| {
            match (reason, request) {
                (Some(reason), _) if replica.has_history() => {
                    this.remove(document, replica, reason)
                }
                (_, Some(DocumentAction::Resolve(heads))) => {
                    this.resolve(document, replica, heads)?
                }
                _ => this.drop_absent_holders(document, replica, since)?,
            }
            if replica.is_diverged() {
                this.reviews.schedule_diverged(document, now_ms);
            }
            Ok(true)
        })
    }

    /// Deletes a document, even one that can't be loaded or is already deleted.
    fn erase(&mut self, document: &DocumentKey) -> Result<(), ReadError> {
        let mut replica = self.replica(document)?.unwrap_or_default();
        replica.record_images(false);
        self.remove(document, &mut replica, DeletionReason::Erased);
        self.reviews.finish_request(document);
        self.stale.record(document, &replica, self.now.instant);
        self.replicas.put(document.clone(), replica, self.output.committed());
        Ok(())
    }

    /// Ends a divergence in favor of the current version, or starts to fetch the alternative with these heads.
    fn resolve(
        &mut self,
        document: &DocumentKey,
        replica: &mut Replica,
        heads: Option<Vec<Hash32>>,
    ) -> Result<(), VersionError> {
        let chosen = replica
            .versions
            .alternatives
            .iter()
            .find(|one| Some(&one.heads) == heads.as_ref())
            .cloned();
        match chosen {
            Some(chosen) if chosen.content.as_deref() != Some(TOMBSTONE_CONTENT) => {
                // The state has only its content, so its history has to come from a device.
                chosen.holders.iter().for_each(|holder| {
                    self.links.recheck_device(holder, document, self.now.instant)
                });
                return Ok(());
            }
            Some(tombstone) => {
                let hash = tombstone.heads.first().copied().unwrap_or_default();
                let deletion = Deletion::by_tombstone(hash, self.now.unix_ms);
                self.delete(
                    GATEWAY,
                    document,
                    replica,
                    event::unique_hash(),
                    deletion,
                    Some(String::new()),
                );
            }
            // The chosen version is gone, and the others are still for the operator to decide on.
            None if heads.is_some_and(|heads| heads != event::sorted(&replica.heads())) => {}
            None => {
                let agreed = Divergence {
                    holders: replica.versions.holders.clone(),
                    alternatives: Vec::new(),
                };
                self.record_versions(GATEWAY, document, replica, agreed, Vec::new())?;
            }
        }
        self.reviews.finish_request(document);
        Ok(())
    }

    /// Stops counting revoked devices, and those that were last heard before `since`, as holders of alternatives.
    fn drop_absent_holders(
        &mut self,
        document: &DocumentKey,
        replica: &mut Replica,
        since: u64,
    ) -> Result<(), VersionError> {
        let mut next = replica.versions.clone();
        for alternative in &mut next.alternatives {
            for holder in std::mem::take(&mut alternative.holders) {
                if self.links.is_connected(&holder)
                    || (self.devices.was_heard(&holder, since)
                        && !self.store.is_revoked(&holder)?)
                {
                    alternative.holders.push(holder);
                }
            }
        }
        self.record_versions(GATEWAY, document, replica, next, Vec::new())
    }

    /// Deletes a document whose content has the mark of a soft deletion, if its policy or Peat's defaults say so.
    pub(super) fn apply_soft_deletion(&mut self, document: &DocumentKey, replica: &mut Replica) {
        if self.reviews.maybe_marked.remove(document)
            && self.reviews.has_soft_deletes(document)
            && !replica.is_deleted()
            && replica.fields().is_soft_deleted()
        {
            self.remove(document, replica, DeletionReason::SoftDeleted);
        }
    }

    /// Applies the mark of a soft deletion whose event an earlier leader has not committed.
    ///
    /// The write with the mark and the deletion may be in different commands. No device resends a committed write, so the
    /// document would stay live. A formation's items are committed in order, which leaves only the one that was written last.
    /// That holds for the next leader too if this comes before any other item.
    fn resume_soft_deletion(&mut self) -> Result<(), ReadError> {
        let mut newest = None;
        self.store.scan(|document, head| {
            newest = newest.take().max(Some((head.sequence, head.deleted, document)));
        })?;
        match newest {
            Some((_, false, document)) if self.reviews.has_soft_deletes(&document) => {
                self.reviews.maybe_marked.insert(document.clone());
                self.with_replica(GATEWAY, &document, |_, _| Ok(true))
            }
            _ => Ok(()),
        }
    }
}
