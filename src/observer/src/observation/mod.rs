//! The sans-IO core of one formation. Consumes document messages, and produces journal events and replies.
//!
//! ```text
//!  message ───► replica ──► events, each with a ticket ──────────► pipeline ──► journal
//!                  └──────► reply, held until the replica's newest ticket is committed ──► link
//! ```
//!
//! A reply is built when its message is processed. It is held until everything that the replica contained at
//! that time is committed, including changes from other links. No reply, including its filter, therefore
//! acknowledges anything that a quorum doesn't have. (Guarantee 3)
//!
//! Nothing here reads a clock: the caller passes a [`Moment`] with each event.

mod items;
mod light;
mod links;
mod nesting;
mod output;
mod probes;
mod quarantine;
mod quota;
mod rejections;
mod relearning;
mod replicas;
mod review;
mod snapshots;
mod store;
mod sync;
pub(super) mod versions;

use std::panic::{AssertUnwindSafe, catch_unwind};

use peat_gateway_api_types::GapReason;
use peat_gateway_materialized::untrusted as chunks;
use peat_gateway_mesh::negentropy;
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId, PublicKey};
use peat_gateway_state::record::DeletionReason;
use peat_gateway_state::space::ReadError;

use crate::device::timing::SPREAD_TIME;
use crate::device::{Devices, Effect, Handling, Index, Mention, Pending, Sample};
use crate::document::replica::Replica;
use crate::document_message::DocumentMessage;
use crate::journal::Journal;
use crate::metrics::Metrics;
use crate::moment::Moment;
use crate::reply::LinkId;
use links::LinkStates;
pub(crate) use links::probe;
use output::Output;
use quarantine::Quarantine;
use quota::Quota;
use rejections::classify;
use relearning::Relearning;
use replicas::Replicas;
use review::Reviews;
use snapshots::DeferredSnapshots;
use store::Store;
#[cfg(test)]
pub(crate) use sync::{EXISTENCE_GUARD, UNKNOWN_CHANGE};
use versions::{
    DeviceVersions, MentionSource, Novelty, Origin, StaleDocuments, Transport,
    UnconfirmedDeletions, UndecidedVersions, VersionError,
};

/// One formation's documents, and the state of syncing them with its devices.
pub(crate) struct Observation<J> {
    pub(crate) store: Store<J>,
    pub(crate) output: Output,
    pub(crate) links: LinkStates,
    pub(crate) devices: Devices,
    replicas: Replicas,
    device_versions: DeviceVersions,
    deferred: DeferredSnapshots,
    undecided: UndecidedVersions,
    unconfirmed_deletions: UnconfirmedDeletions,
    stale: StaleDocuments,
    reviews: Reviews,
    relearning: Option<Relearning>,
    /// The documents that can't be journaled.
    quarantine: Quarantine,
    quota: Quota,
    metrics: Metrics,
    /// The time of the current event, which every method that handles one sets first.
    now: Moment,
}

impl<J: Journal> Observation<J> {
    /// Creates an empty observation. A document is loaded from the journal when a device first mentions it.
    pub(crate) fn new(org: OrgId, app: AppId, journal: J, metrics: Metrics, now: Moment) -> Self {
        let budget = &metrics.memory;
        Self {
            store: Store::new(org, app, journal),
            output: Output::new(budget.clone()),
            links: LinkStates::new(budget.clone(), now.instant),
            devices: Devices::new(budget.clone(), now),
            replicas: Replicas::new(budget.clone()),
            device_versions: DeviceVersions::new(budget, now.instant),
            deferred: DeferredSnapshots::new(budget.clone(), now.instant),
            undecided: UndecidedVersions::new(budget),
            unconfirmed_deletions: UnconfirmedDeletions::new(),
            stale: StaleDocuments::new(budget),
            reviews: Reviews::new(budget, now.unix_ms),
            relearning: None,
            quarantine: Quarantine::new(budget),
            quota: Quota::default(),
            metrics,
            now,
        }
    }

    /// Registers a new link to the device with the key `peer`.
    pub(crate) fn connect(&mut self, link: LinkId, peer: PublicKey, now: Moment) {
        self.now = now;
        // Its earlier snapshots must not follow newer ones. They stay outstanding, and are fetched again.
        let device = self.devices.identities.holder(peer);
        for closed in self.links.closed_of(device) {
            self.forget_link(closed);
        }
        self.links.insert(link, peer, device, now.instant);
        self.devices.connect(link, peer, now);
    }

    /// Removes a closed link and its pending replies. Returns as [`Devices::disconnect`].
    pub(crate) fn disconnect(
        &mut self,
        link: LinkId,
        sample: &Sample,
        now: Moment,
    ) -> Option<LinkId> {
        self.now = now;
        self.output.forget_link(link);
        let successor = self.devices.disconnect(link, sample, self.now.instant);
        let Some(state) = self.links.get_mut(link) else { return successor };
        state.is_closed = true;
        let device = state.device;
        if self.links.is_connected(&device) {
            self.forget_link(link)
        } else {
            self.release_if_closed(link)
        }
        successor
    }

    /// Removes a closed link, unless versions that it delivered are still waiting.
    fn release_if_closed(&mut self, link: LinkId) {
        let is_closed = self.links.get(link).is_some_and(|state| state.is_closed);
        if is_closed && !self.deferred.has_link(link) && !self.undecided.has_link(link) {
            self.links.remove(link);
        }
    }

    fn forget_link(&mut self, link: LinkId) {
        self.deferred.forget_link(link);
        self.undecided.forget_link(link);
        self.links.remove(link);
    }

    /// Processes one document message from a link, and records in the device's outstanding documents what became of it.
    ///
    /// # Errors
    /// The committed state can't be read. The formation must restart.
    pub(crate) fn take(
        &mut self,
        link: LinkId,
        message: DocumentMessage,
        now: Moment,
    ) -> Result<(), ReadError> {
        self.now = now;
        let Ok(Ok(document)) = message.key().map(DocumentKey::parse) else {
            self.reject_frame(link, &message);
            return Ok(());
        };
        let Some(mention) = message.mention() else {
            return self.take_tombstone(link, &document, message);
        };
        let Some(handling) = self.devices.classify(link, &document, mention) else { return Ok(()) };
        let ticket = self.output.newest_ticket();
        let lacks_room = self.lacks_room(link, &document, &message)?;
        let Novelty { is_change, is_irregular, is_active } =
            self.take_version(&document, mention, handling, message, lacks_room)?;
        let pending = if lacks_room {
            Some(Pending::OverQuota { is_due: false })
        } else {
            self.pending(link, &document)
        };
        let has_events = self.output.newest_ticket() > ticket;
        let effect = Effect { pending, has_events, is_change, is_irregular, is_active };
        self.devices.record_message(&document, mention, handling, effect, self.now.instant);
        Ok(())
    }

    /// Returns why the version that a link last reported isn't stored; `None` if it is, or isn't needed.
    fn pending(&self, link: LinkId, document: &DocumentKey) -> Option<Pending> {
        let state = self.links.get(link)?;
        let exchange = state.exchanges.get(document).filter(|exchange| exchange.is_incomplete());
        if let Some(until) = self.quarantine.until(document, self.now.instant) {
            Some(Pending::Dropped(Some(until)))
        } else if state.rejected.until(document, self.now.instant).is_some() {
            Some(Pending::Dropped(None))
        } else if let Some(exchange) = exchange {
            Some(Pending::Requested(exchange.requested().to_vec()))
        } else if self.deferred.contains(link, document)
            || self.undecided.get(link, document).is_some()
        {
            Some(Pending::Deferred)
        } else if state.probes.is_requested(document) {
            Some(Pending::Dropped(Some(self.now.instant + SPREAD_TIME)))
        } else {
            self.replicas.uncommitted_ticket(document).map(Pending::Uncommitted)
        }
    }

    /// Processes a snapshot or a sync message.
    fn take_version(
        &mut self,
        document: &DocumentKey,
        mention: Mention,
        handling: Handling,
        message: DocumentMessage,
        lacks_room: bool,
    ) -> Result<Novelty, ReadError> {
        let link = handling.source.link;
        // The versions of a document that is ignored or on hold aren't compared, so any may be a change.
        let skipped = Ok(Novelty { is_change: true, ..Novelty::default() });
        let is_live = self.links.is_live(link, self.now.instant) && handling.may_be_live;
        let Some(state) = self.links.get_mut(link) else { return skipped };
        if handling.probe_delay.is_zero() {
            state.probes.record_present(document);
        }
        let key = state.peer;
        let device = state.device;
        let is_on_hold = lacks_room
            || state.rejected.until(document, self.now.instant).is_some()
            || self.quarantine.until(document, self.now.instant).is_some();
        let is_ignored = self.reviews.is_ignored(document);
        if self.relearn(link, document, &message, is_ignored || is_on_hold) {
            return skipped;
        }
        if is_ignored {
            if let DocumentMessage::Sync { payload, is_listed: false, .. } = &message {
                self.decline(handling, document, payload);
            }
            return skipped;
        }
        if self.reviews.expires_unheld(document) {
            self.devices.record_held(link, document);
        }
        if !self.unconfirmed_deletions.is_empty() {
            self.unconfirmed_deletions.remove(&(key, document.clone()));
        }
        if is_on_hold {
            if lacks_room && let DocumentMessage::Sync { payload, is_listed: false, .. } = &message
            {
                self.park(handling, document, payload);
            }
            return skipped;
        }
        let heads = message.heads();
        let source = MentionSource { device, link, is_live, is_snapshot: mention.is_snapshot };
        let novelty = self.device_versions.mention(document, &heads, source, self.now.instant);
        if self.repeats_undecided(link, document, &heads) {
            return Ok(novelty);
        }
        let message = match message {
            DocumentMessage::Snapshot { key, payload, is_listed } => {
                if self.is_current(document, &heads)? {
                    self.device_versions.record_held(document, device);
                    self.metrics.snapshots_known.inc();
                    return Ok(novelty);
                }
                match self.deferred.offer(link, document, payload, self.now.instant) {
                    Some(payload) => DocumentMessage::Snapshot { key, payload, is_listed },
                    None => return Ok(novelty),
                }
            }
            DocumentMessage::Sync { ref payload, is_listed, .. }
                if self.process_unchanged(handling, document, payload, is_listed)? =>
            {
                self.device_versions.record_held(document, device);
                return Ok(novelty);
            }
            message => message,
        };
        self.process_message((link, Some(handling)), document, message).map(|()| novelty)
    }

    /// Processes a device's response to a reconciliation request.
    ///
    /// # Errors
    /// As [`Observation::take`].
    pub(crate) fn take_response(
        &mut self,
        link: LinkId,
        payload: &[u8],
        now: Moment,
    ) -> Result<(), ReadError> {
        self.now = now;
        // A response that can't be read is like none, after which the check does without.
        let Ok(response) = negentropy::decode(payload) else { return Ok(()) };
        let load = |index: &mut Index| {
            let mut watched = Vec::new();
            self.store.scan(|key, head| match (head.deleted, head.holder) {
                (true, Some(_)) => {}
                (true, None) if self.reviews.expires_unheld(&key) => watched.push(key),
                // Devices may still have a document that no device has deleted.
                _ => _ = index.insert(&key),
            })?;
            for key in watched {
                // One that was deleted as unheld is missing if a device has it.
                if self.store.deletion_reason(&key)? != Some(DeletionReason::Unheld) {
                    index.insert(&key);
                }
            }
            self.replicas.uncommitted_documents().for_each(|key| _ = index.insert(key));
            Ok(())
        };
        self.devices.take_response(link, &response, load, now)
    }

    /// Processes a message with its document's replica. Only a sync message needs its `handling`.
    fn process_message(
        &mut self,
        source: (LinkId, Option<Handling>),
        document: &DocumentKey,
        message: DocumentMessage,
    ) -> Result<(), ReadError> {
        let (link, handling) = source;
        let Some(device) = self.links.device_of(link) else { return Ok(()) };
        let origin = |transport| Origin { link, device, document, transport, waited: None };
        self.with_replica(link, document, |this, replica| match (message, handling) {
            (DocumentMessage::Tombstone { deleted_by, payload, .. }, _) => this
                .process_tombstone(origin(Transport::Snapshot), replica, &payload, deleted_by)
                .map(|()| true),
            (DocumentMessage::Snapshot { payload, .. }, _) => {
                this.process_snapshot(origin(Transport::Snapshot), replica, &payload).map(|()| true)
            }
            (DocumentMessage::Sync { payload, is_listed, .. }, Some(handling)) => {
                this.store.load_replaced_hashes(document, replica)?;
                let transport = this.device_versions.of(document, device).transport;
                this.process_sync(origin(transport), replica, &payload, is_listed, handling)
            }
            _ => Ok(true),
        })
    }

    /// Runs `work` on a document's replica, unless it can't be loaded. `work` returns whether the replica may be kept.
    fn with_replica(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        work: impl FnOnce(&mut Self, &mut Replica) -> Result<bool, VersionError>,
    ) -> Result<(), ReadError> {
        let Some(mut replica) = self.replica(document)? else { return Ok(()) };
        let was_live = replica.is_live();
        self.identify_holders(&mut replica);
        replica.time_fields = self.reviews.time_fields(document);
        // `apply` keeps the versions that a policy asks for from the events' `before` images.
        let keeps_versions =
            self.reviews.policy(document).is_some_and(|policy| policy.keep_versions_ms.is_some());
        let needs_images = keeps_versions || self.store.needs_images()?;
        // Automerge may panic on untrusted input, and a half-changed replica must be dropped.
        let result = catch_unwind(AssertUnwindSafe(|| {
            replica.begin_message(self.store.aging, self.output.committed());
            replica.record_images(needs_images);
            let is_kept = work(self, &mut replica)?;
            self.apply_soft_deletion(document, &mut replica);
            Ok(is_kept)
        }));
        match result {
            Ok(Ok(true)) => {
                replica.end_message();
                if replica.is_live() && !was_live {
                    self.quota.record_added(document, replica.newest_ticket);
                }
                self.stale.record(document, &replica, self.now.instant);
                self.replicas.put(document.clone(), replica, self.output.committed());
            }
            Ok(Ok(false)) => {}
            Ok(Err(VersionError::Read(error))) => return Err(error),
            Ok(Err(VersionError::Absorb(error))) => {
                self.discard_replica(link, document, classify(&error), &error.to_string());
            }
            Err(_) => {
                let detail = "Automerge panicked on the input";
                self.discard_replica(link, document, GapReason::DocumentRejected, detail);
            }
        }
        Ok(())
    }

    /// Removes a document's replica from the cache, or loads one. Returns `None` if loading fails.
    fn replica(&mut self, document: &DocumentKey) -> Result<Option<Replica>, ReadError> {
        if let Some(replica) = self.replicas.take(document) {
            return Ok(Some(replica));
        }
        let stored =
            self.store.journal.stored_document(&self.store.org, &self.store.app, document)?;
        if stored.is_some() {
            self.metrics.memory.record_load();
        }
        match chunks::catch_panic(|| Replica::load(stored, self.store.aging)) {
            Ok(replica) => Ok(Some(replica)),
            Err(error) => {
                self.hold(document, &error.to_string());
                Ok(None)
            }
        }
    }

    /// Releases the replies that were waiting for `ticket`. Every item up to that ticket has been journaled or
    /// reported as failed.
    pub(crate) fn committed(&mut self, ticket: u64) {
        self.output.commit(ticket);
        self.replicas.committed(self.output.committed());
        self.quota.committed(self.output.committed());
    }

    /// Puts a document that can't be journaled on hold, and raises an alarm.
    pub(crate) fn failed(&mut self, document: &DocumentKey, reason: &str, now: Moment) {
        self.now = now;
        self.hold(document, reason);
    }

    /// Drops a replica that differs from the committed state, and closes the links that use the
    /// document.
    pub(crate) fn diverged(&mut self, document: &DocumentKey, now: Moment) {
        self.now = now;
        self.replicas.take(document);
        self.links.close_all_with(document);
        self.forget_exchanges(document);
        self.output.pause();
        self.devices.record_dropped(document, self.now.instant);
    }

    /// Returns the memory of a replica, which must be loaded.
    #[cfg(test)]
    pub(crate) fn replica_bytes(&self, document: &DocumentKey) -> usize {
        self.replicas.peek(document, Replica::memory_bytes).unwrap_or(usize::MAX)
    }

    /// Returns the tombstones on which the rule decides once their device has been asked for the document.
    #[cfg(test)]
    pub(crate) fn postponed_deletions(&self) -> Vec<(PublicKey, DocumentKey)> {
        let postponed = self.unconfirmed_deletions.iter().filter(|(_, one)| one.is_postponed);
        let mut all = Vec::from_iter(postponed.map(|(subject, _)| subject.clone()));
        all.sort();
        all
    }

    /// Returns the replica's JSON, or `None` if it isn't in memory.
    #[cfg(test)]
    pub(crate) fn replica_json(&mut self, document: &DocumentKey) -> Option<String> {
        let replica = self.replicas.take(document)?;
        let text = replica.state().to_json().to_string();
        self.replicas.put(document.clone(), replica, self.output.committed());
        Some(text)
    }
}
