//! Leaves new documents in the mesh while their formation is at its quota.
//!
//! `apply` enforces the quota. The observation counts along, so that a document without room costs no transfer, no decoding
//! and no Raft entry. Such a document stays outstanding, and its device is asked for it again only when there is room.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use peat_gateway_api_types::GapReason;
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::query;
use peat_gateway_state::space::ReadError;

use super::Observation;
use crate::document::replica::Replica;
use crate::document_message::DocumentMessage;
use crate::journal::Journal;
use crate::moment::Moment;
use crate::reply::{LinkId, Urgency};

/// How often the room is counted while documents wait for it.
const COUNT_INTERVAL: Duration = Duration::from_secs(1);

/// What is known about a formation's room.
#[derive(Default)]
pub(super) struct Quota {
    /// The number of documents that fitted at the last count, less those that were added since.
    room: u64,
    /// The documents that may have become live since the last count, each with the ticket that settles it.
    added: VecDeque<(u64, DocumentKey)>,
    /// When to count again; `None` if no document waits.
    pub(super) due: Option<Instant>,
}

impl Quota {
    /// Records a document whose events up to `ticket` make it live.
    pub(super) fn record_added(&mut self, document: &DocumentKey, ticket: u64) {
        self.room = self.room.saturating_sub(1);
        self.added.push_back((ticket, document.clone()));
    }

    /// Forgets the added documents up to `ticket`, unless the next count has to tell waiting devices about them.
    pub(super) fn committed(&mut self, ticket: u64) {
        while self.due.is_none() && self.added.pop_front_if(|(at, _)| *at <= ticket).is_some() {}
    }
}

impl<J: Journal> Observation<J> {
    /// Whether a link's version of a document needs room that the formation doesn't have. Records the gap if so.
    pub(super) fn lacks_room(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        message: &DocumentMessage,
    ) -> Result<bool, ReadError> {
        if self.quota.room > 0
            || self.replicas.peek(document, Replica::is_live) == Some(true)
            || self.reviews.is_ignored(document)
        {
            return Ok(false);
        }
        // Most versions of a deleted document are old copies, which need no room. Only `apply` tells the others apart.
        let needs_room = match self.store.head(document)? {
            Some(head) => head.deleted && self.devices.is_over_quota(link, document),
            None => true,
        };
        if !needs_room || message.heads().is_empty() {
            return Ok(false);
        }
        let max = self.count_room()?;
        if self.quota.room > 0 {
            return Ok(false);
        }
        let gaps = self.gaps();
        // Every device of a mesh offers the same document, which is still only one gap.
        if !gaps.has(GapReason::DocumentQuota, document.as_str()) {
            let detail = format!("the formation has reached its quota of {max} documents");
            let device = self.links.key_of(link);
            gaps.record(GapReason::DocumentQuota, Some(document.as_str()), device, &detail);
        }
        if !self.devices.is_over_quota(link, document) {
            self.metrics.documents_unanswered.inc();
        }
        self.wait_for_room();
        Ok(true)
    }

    /// Drops what the journal has rejected of a document because of the quota.
    pub(crate) fn over_quota(&mut self, document: &DocumentKey, now: Moment) {
        self.now = now;
        self.replicas.take(document);
        let waiting = self.links.with_exchange(document);
        self.forget_exchanges(document);
        waiting.into_iter().for_each(|link| self.park_on(link, document, Urgency::Live));
        // A replica that is loaded before the document's other items have settled might lack them.
        self.output.pause();
        self.quota.room = 0;
        self.quota.record_added(document, self.output.newest_ticket());
        self.devices.record_over_quota(document);
        self.metrics.documents_unanswered.inc();
        self.wait_for_room();
    }

    fn wait_for_room(&mut self) {
        if self.quota.due.is_none() {
            self.quota.due = Some(self.now.instant + COUNT_INTERVAL);
            tracing::error!(
                org = %self.store.org, app = %self.store.app,
                "the formation has reached its document quota; new documents remain in the mesh until there is room"
            );
        }
    }

    /// Has the waiting documents fetched again, if there is room for them.
    pub(super) fn review_quota(&mut self) -> Result<(), ReadError> {
        let now = self.now.instant;
        if self.quota.due.is_some_and(|due| due <= now) {
            self.count_room()?;
            let is_waiting =
                self.quota.room == 0 || self.devices.retry_over_quota(self.quota.room, now);
            self.quota.due = is_waiting.then(|| now + COUNT_INTERVAL);
        }
        Ok(())
    }

    /// Counts the room from the committed state and the documents that are on their way to it. Returns the quota.
    fn count_room(&mut self) -> Result<u32, ReadError> {
        let view = self.store.journal.view();
        let org = &self.store.org;
        let app = &self.store.app;
        // Commits are in order, and the view may have more of them than the observation has been told about.
        while let Some((ticket, document)) = self.quota.added.front() {
            let is_live =
                query::document(&*view, org, app, document)?.is_some_and(|head| !head.deleted);
            if !is_live && *ticket > self.output.committed() {
                break;
            }
            if is_live && self.quota.due.is_some() {
                self.devices.record_room_found(document, self.now.instant);
            }
            self.quota.added.pop_front();
        }
        let max = query::organization(&*view, org)?
            .map_or(u32::MAX, |organization| organization.quotas.max_documents_per_formation);
        let live = match query::formation(&*view, org, app)? {
            Some(formation) => query::live_documents(&*view, &formation)?,
            None => 0,
        };
        self.quota.room =
            u64::from(max.saturating_sub(live)).saturating_sub(self.quota.added.len() as u64);
        Ok(max)
    }
}
