//! The policies and requests of one formation, and when each document has to be looked at because of them.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::LazyLock;

use memchr::memmem::Finder;
use peat_gateway_control::documents::version_fields::DELETED;
use peat_gateway_state::command::NewEvent;
use peat_gateway_state::ids::{DocumentKey, Hash32};
use peat_gateway_state::record::{
    ABSENCE_MS_DEFAULT, CollectionPolicies, CollectionPolicy, Document, DocumentAction,
    DocumentRequests,
};

use super::uptime::UptimeTracker;
use crate::device::position_of;
use crate::document::replica::Replica;
use crate::memory::{Charge, MemoryBudget, Usage};

/// Maximum time between two looks at the holders of a diverged document, in ms.
const DIVERGED_INTERVAL_MS: u64 = 60_000;
/// How long after a change of the policies a new leader still searches for soft deletions, in ms. Its predecessor may
/// not have finished, and later ones are noticed as they arrive.
const SOFT_SEARCH_MS: u64 = 24 * 3_600_000;
/// Estimated memory of an entry, with a key of typical length.
const ENTRY_BYTES: usize = 192;

static MARK: LazyLock<Finder<'static>> = LazyLock::new(|| Finder::new(DELETED));

/// An operator's request that is pending in the committed state.
struct PendingRequest {
    action: DocumentAction,
    /// The request's log index.
    index: u64,
    /// Whether it has been carried out.
    is_done: bool,
}

/// Only live documents with an expiry and diverged ones have an entry, so the quota bounds the size.
pub(crate) struct Reviews {
    /// `None` until they have been read.
    policies: Option<CollectionPolicies>,
    requests: BTreeMap<DocumentKey, PendingRequest>,
    /// Unix times in ms. An update doesn't move its document, which is rescheduled when it turns out not to be due.
    times: HashMap<DocumentKey, u64>,
    ordered: BTreeSet<(u64, DocumentKey)>,
    /// The documents that expire when no device holds them, with their positions in the order of IDs.
    pub(super) watched: HashMap<DocumentKey, u64>,
    /// The documents whose content may have the mark of a soft deletion.
    pub(super) maybe_marked: BTreeSet<DocumentKey>,
    /// When the watched documents were last compared with what the devices hold, and when the devices are looked at next.
    pub(super) surveyed_at: u64,
    pub(super) next_survey: u64,
    pub(super) uptime: UptimeTracker,
    charge: Charge,
}

impl Reviews {
    pub(crate) fn new(budget: &MemoryBudget, now: u64) -> Self {
        let (policies, requests, times, ordered, watched, maybe_marked, surveyed_at, next_survey) =
            Default::default();
        let charge = budget.charge(Usage::SyncState, 0);
        Self {
            policies,
            requests,
            times,
            ordered,
            watched,
            maybe_marked,
            surveyed_at,
            next_survey,
            uptime: UptimeTracker::new(now),
            charge,
        }
    }

    /// Replaces the policies. Returns whether they have changed, in which case every document must be [added](Self::add).
    pub(super) fn set_policies(&mut self, policies: CollectionPolicies) -> bool {
        if self.policies.as_ref() == Some(&policies) {
            return false;
        }
        self.policies = Some(policies);
        self.watched.clear();
        true
    }

    pub(super) fn has_read_policies(&self) -> bool {
        self.policies.is_some()
    }

    /// Schedules a stored document.
    pub(super) fn add(&mut self, document: &DocumentKey, head: &Document, now: u64) {
        let changed_at = self.policies.as_ref().map_or(0, |policies| policies.changed_at);
        let policy = self.policy(document).filter(|_| head.has_history());
        let is_ignored = policy.is_some_and(|one| one.ignore);
        let expiry = policy.and_then(|one| one.expire_after_ms);
        let may_be_marked = !head.deleted
            && self.has_soft_deletes(document)
            && head.last_modified <= changed_at.saturating_add(DIVERGED_INTERVAL_MS)
            && self.may_have_marks(now);
        if !head.deleted && policy.is_some_and(|one| one.expire_unheld) {
            self.watched.insert(document.clone(), position_of(document));
        }
        if may_be_marked {
            self.maybe_marked.insert(document.clone());
        }
        if is_ignored || may_be_marked {
            self.schedule(document, 0);
        }
        if let Some(after_ms) = expiry {
            self.schedule(document, head.last_modified.saturating_add(after_ms));
        }
        if head.divergence.is_some() {
            self.schedule_diverged(document, now);
        }
    }

    /// Updates the schedule for a document's new events.
    pub(crate) fn record_events(&mut self, document: &DocumentKey, replica: &Replica, now: u64) {
        let policy = self.policy(document).filter(|_| replica.has_history());
        let expiry = policy.and_then(|one| one.expire_after_ms);
        let is_watched = !replica.is_deleted() && policy.is_some_and(|one| one.expire_unheld);
        if replica.is_deleted() && !self.requests.contains_key(document) {
            self.unschedule(document);
        }
        if !is_watched {
            self.watched.remove(document);
        } else if !self.watched.contains_key(document) {
            self.watched.insert(document.clone(), position_of(document));
        }
        if let Some(after_ms) = expiry {
            self.schedule(document, now.saturating_add(after_ms));
        }
        if replica.is_diverged() {
            self.schedule_diverged(document, now);
        }
    }

    /// Notes events that may set the mark of a soft deletion. Reading every document for it would cost too much.
    pub(crate) fn record_content(&mut self, document: &DocumentKey, events: &[NewEvent]) {
        let mentions = |event: &NewEvent| MARK.find(&event.patches).is_some();
        if self.has_soft_deletes(document) && events.iter().any(mentions) {
            self.maybe_marked.insert(document.clone());
        }
    }

    /// Replaces the requests, and schedules the new ones.
    pub(super) fn set_requests(&mut self, requests: DocumentRequests) {
        let known = std::mem::take(&mut self.requests);
        for (document, (action, index)) in requests.pending {
            let is_done = known
                .get(&document)
                .is_some_and(|earlier| earlier.index == index && earlier.is_done);
            if !is_done {
                self.schedule(&document, 0);
            }
            self.requests.insert(document, PendingRequest { action, index, is_done });
        }
    }

    /// Returns an operator's request about a document, unless it has been carried out.
    pub(super) fn request(&self, document: &DocumentKey) -> Option<&DocumentAction> {
        self.requests
            .get(document)
            .filter(|request| !request.is_done)
            .map(|request| &request.action)
    }

    pub(crate) fn finish_request(&mut self, document: &DocumentKey) {
        self.requests.entry(document.clone()).and_modify(|request| request.is_done = true);
    }

    /// Whether an operator has chosen the version with these heads.
    pub(crate) fn is_chosen(&self, document: &DocumentKey, heads: &[Hash32]) -> bool {
        matches!(self.request(document), Some(DocumentAction::Resolve(Some(chosen))) if chosen == heads)
    }

    /// Makes a document due no later than `time`.
    pub(super) fn schedule(&mut self, document: &DocumentKey, time: u64) {
        if self.times.get(document).is_none_or(|earlier| time < *earlier) {
            self.unschedule(document);
            self.times.insert(document.clone(), time);
            self.ordered.insert((time, document.clone()));
            self.update_charge();
        }
    }

    pub(super) fn schedule_diverged(&mut self, document: &DocumentKey, now: u64) {
        self.schedule(document, now + self.absence_ms(document).min(DIVERGED_INTERVAL_MS));
    }

    fn unschedule(&mut self, document: &DocumentKey) {
        if let Some(time) = self.times.remove(document) {
            self.ordered.remove(&(time, document.clone()));
            self.update_charge();
        }
    }

    fn update_charge(&mut self) {
        self.charge.set((self.times.len() + self.watched.len()) * ENTRY_BYTES);
    }

    /// Returns when there is work next, in Unix ms.
    pub(super) fn due(&self) -> Option<u64> {
        let survey = (!self.watched.is_empty()).then_some(self.next_survey);
        let due = self.ordered.first().map(|(time, _)| *time).into_iter().chain(survey).min()?;
        Some(self.uptime.due().map_or(due, |look| look.min(due)))
    }

    /// Returns the documents whose erasure hasn't been carried out.
    pub(super) fn erasures(&self) -> Vec<DocumentKey> {
        let requested = self.requests.keys();
        requested
            .filter(|document| self.request(document) == Some(&DocumentAction::Erase))
            .cloned()
            .collect()
    }

    /// Returns the shortest time after which a policy deletes a document, in ms.
    pub(super) fn shortest_lifetime_ms(&self) -> Option<u64> {
        let lifetimes = self.policies.iter().flat_map(|all| &all.policies).flat_map(|policy| {
            [
                policy.expire_after_ms,
                policy.expire_unheld.then(|| policy.absence_ms.unwrap_or(ABSENCE_MS_DEFAULT)),
            ]
        });
        lifetimes.flatten().min()
    }

    /// Returns the time before which a device must have been last heard, so that it no longer holds a document.
    pub(super) fn absent_since(&self, document: &DocumentKey, now: u64) -> u64 {
        self.uptime.absent_since(now, self.absence_ms(document))
    }

    pub(super) fn take_due(&mut self, now: u64) -> Option<DocumentKey> {
        let document = self.ordered.first().filter(|(time, _)| *time <= now)?.1.clone();
        self.unschedule(&document);
        Some(document)
    }

    pub(crate) fn policy(&self, document: &DocumentKey) -> Option<&CollectionPolicy> {
        self.policies.as_ref()?.of(document)
    }

    pub(super) fn any_policy(&self, test: impl Fn(&CollectionPolicy) -> bool) -> bool {
        self.policies.iter().flat_map(|all| &all.policies).any(test)
    }

    fn absence_ms(&self, document: &DocumentKey) -> u64 {
        self.policy(document).and_then(|policy| policy.absence_ms).unwrap_or(ABSENCE_MS_DEFAULT)
    }

    pub(crate) fn is_ignored(&self, document: &DocumentKey) -> bool {
        self.policy(document).is_some_and(|policy| policy.ignore)
    }

    pub(crate) fn expires_unheld(&self, document: &DocumentKey) -> bool {
        self.policy(document).is_some_and(|policy| policy.expire_unheld)
    }

    pub(super) fn has_any_soft_deletes(&self) -> bool {
        self.policies.as_ref().is_some_and(CollectionPolicies::has_peat_defaults)
            || self.any_policy(|policy| policy.soft_delete)
    }

    pub(crate) fn has_soft_deletes(&self, document: &DocumentKey) -> bool {
        self.policies.as_ref().is_some_and(CollectionPolicies::has_peat_defaults)
            || self.policy(document).is_some_and(|policy| policy.soft_delete)
    }

    /// Whether the policies have changed so recently that stored documents may have the mark of a soft deletion.
    pub(super) fn may_have_marks(&self, now: u64) -> bool {
        self.policies
            .as_ref()
            .is_some_and(|all| now < all.changed_at.saturating_add(SOFT_SEARCH_MS))
    }

    pub(crate) fn time_fields(&self, document: &DocumentKey) -> Cow<'static, [String]> {
        self.policies.as_ref().map(|all| all.time_fields(document)).unwrap_or_default()
    }

    pub(crate) fn version_fields(&self, document: &DocumentKey) -> &[String] {
        self.policy(document).map_or(&[], |policy| &policy.version_fields)
    }

    /// Returns the fields that order a document's versions where [`Self::version_fields`] don't. The document may have
    /// several writers with wrong clocks, so a version that loses by them must not vanish.
    pub(crate) fn default_version_fields(&self, document: &DocumentKey) -> &[String] {
        self.policies.as_ref().map_or(&[], |all| all.default_version_fields(document))
    }
}
