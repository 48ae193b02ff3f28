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

mod deferred_snapshots;
mod divergence;
mod exchange;
mod exchanges;
mod held;
mod holdings;
mod items;
mod link_exchanges;
mod nesting;
mod orphan_budget;
mod pending_replies;
mod recall;
mod recheck;
mod rejections;
mod replicas;
mod search;
mod snapshots;
mod unchanged;
pub(super) mod versions;

use std::collections::{HashMap, VecDeque};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant, SystemTime};

use peat_gateway_control::completeness::GapReason;
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32, OrgId, PublicKey};
use peat_gateway_state::record::{EventKind, event_id};
use peat_gateway_state::space::ReadError;

use crate::document::chunks;
use crate::document::event;
use crate::document::replica::{Aging, Replica};
use crate::document::rule::Position;
use crate::document_message::DocumentMessage;
use crate::journal::Journal;
use crate::journal::item::Item;
use crate::memory::{Charge, Usage};
use crate::metrics::Metrics;
use crate::reply::{LinkId, SyncReply};
use deferred_snapshots::DeferredSnapshots;
#[cfg(test)]
pub(crate) use exchange::UNKNOWN_CHANGE;
use held::HeldDocuments;
use holdings::Holdings;
use link_exchanges::LinkExchanges;
use orphan_budget::OrphanBudget;
use pending_replies::PendingReplies;
use recheck::Rechecks;
use rejections::classify;
use replicas::Replicas;
use versions::{Origin, Transport, VersionError};

/// Maximum number of items waiting for the pipeline. At the limit, no frames are read from the links.
const QUEUED_ITEMS_MAX: usize = 256;
/// Maximum total size of the items waiting for the pipeline. The last message may exceed the limit by its
/// own size.
const QUEUED_BYTES_MAX: usize = 64 << 20;
/// Maximum number of uncommitted items while the node's memory budget is exhausted. Each pins a replica.
const UNCOMMITTED_ITEMS_MAX_IF_EXHAUSTED: u64 = 16;
/// How long after connecting a device still pushes its backlog, in frames that look like live writes.
const BACKLOG_PERIOD: Duration = Duration::from_secs(10);
/// Collections whose documents expire on the devices. Probing an expired document would recreate it as an
/// empty document.
const EXPIRING: [&str; 6] =
    ["beacons", "capabilities", "cells", "node_positions", "platforms", "tracks"];

/// One formation's replicas, exchanges and pending replies.
pub(crate) struct Observation<J> {
    org: OrgId,
    app: AppId,
    journal: J,
    metrics: Metrics,
    replicas: Replicas,
    links: HashMap<LinkId, LinkState>,
    orphan_budget: OrphanBudget,
    waiting: PendingReplies,
    held: HeldDocuments,
    newest_ticket: u64,
    committed: u64,
    /// Input pauses until this ticket is committed, because a dropped replica held uncommitted
    /// changes and can't be rebuilt earlier.
    paused_until_ticket: u64,
    items: VecDeque<Item>,
    items_charge: Charge,
    replies: Vec<SyncReply>,
    closing: Vec<LinkId>,
    deferred: DeferredSnapshots,
    holdings: Holdings,
    /// The number of new changes from each link.
    change_counts: HashMap<LinkId, u64>,
    /// The latest result of [`Journal::needs_images`].
    needs_images: Option<(u64, bool)>,
    /// When [`Observation::trim_exchanges`] last searched the links.
    trimmed_at: Instant,
    /// When processing of the latest message began, if tracing is on.
    received_at: Option<SystemTime>,
    pub(crate) aging: Aging,
}

struct LinkState {
    /// The device's public key.
    peer: PublicKey,
    connected_at: Instant,
    exchanges: LinkExchanges,
    /// A document that the device is known to have, for probes.
    known: Option<DocumentKey>,
    rechecks: Rechecks,
    malformed: u32,
    /// Documents for which the device sent input that was rejected.
    rejected: HeldDocuments,
    orphan_budget: OrphanBudget,
}

impl<J: Journal> Observation<J> {
    /// Creates an empty observation. A document is loaded from the journal when a device first mentions it.
    pub(crate) fn new(org: OrgId, app: AppId, journal: J, metrics: Metrics) -> Self {
        let budget = metrics.memory.clone();
        Self {
            org,
            app,
            journal,
            metrics,
            replicas: Replicas::new(budget.clone()),
            links: HashMap::new(),
            orphan_budget: OrphanBudget::new(budget.clone()),
            waiting: PendingReplies::default(),
            held: HeldDocuments::default(),
            newest_ticket: 0,
            committed: 0,
            paused_until_ticket: 0,
            items: VecDeque::new(),
            items_charge: budget.charge(Usage::Buffers, 0),
            replies: Vec::new(),
            closing: Vec::new(),
            deferred: DeferredSnapshots::new(budget.clone()),
            needs_images: None,
            holdings: Holdings::new(&budget),
            trimmed_at: Instant::now(),
            received_at: None,
            aging: Aging::default(),
            change_counts: HashMap::new(),
        }
    }

    /// Registers a new link to the device with the key `peer`.
    pub(crate) fn connect(&mut self, link: LinkId, peer: PublicKey) {
        let state = LinkState {
            peer,
            connected_at: Instant::now(),
            exchanges: LinkExchanges::new(&self.metrics.memory),
            known: None,
            rechecks: Rechecks::default(),
            malformed: 0,
            rejected: HeldDocuments::default(),
            orphan_budget: self.orphan_budget.of_another_link(),
        };
        self.links.insert(link, state);
    }

    /// Removes a closed link and its pending replies.
    pub(crate) fn disconnect(&mut self, link: LinkId) {
        self.links.remove(&link);
        self.waiting.forget_link(link);
        self.deferred.forget_link(link);
    }

    /// Returns and resets the number of new changes from each link.
    pub(crate) fn take_change_counts(&mut self) -> HashMap<LinkId, u64> {
        std::mem::take(&mut self.change_counts)
    }

    /// Processes one document message from a link.
    ///
    /// # Errors
    /// The committed state can't be read. The formation must restart.
    pub(crate) fn take(
        &mut self,
        link: LinkId,
        message: DocumentMessage,
        now: Instant,
    ) -> Result<(), ReadError> {
        let document = match message.key().map(DocumentKey::parse) {
            Ok(Ok(document)) => document,
            _ => {
                self.reject_frame(link, &message);
                return Ok(());
            }
        };
        let Some(state) = self.links.get_mut(&link) else { return Ok(()) };
        match message {
            DocumentMessage::Tombstone { .. } => state.rechecks.record_deleted(&document),
            _ => state.rechecks.record_present(&document),
        }
        let is_held = state.rejected.contains(&document, now) || self.held.contains(&document, now);
        // Tombstones are still accepted: deletion fixes a held document, and a device announces it only once.
        if is_held && !matches!(message, DocumentMessage::Tombstone { .. }) {
            return Ok(());
        }
        let device = state.peer;
        if let DocumentMessage::Snapshot { is_listed, .. }
        | DocumentMessage::Sync { is_listed, .. } = message
        {
            let is_live = !is_listed && now >= state.connected_at + BACKLOG_PERIOD;
            let holding = self.holdings.mention(&document, (device, link), is_live);
            if matches!(message, DocumentMessage::Snapshot { .. }) {
                holding.transport = Transport::Snapshot;
            }
        }
        let message = match message {
            DocumentMessage::Snapshot { key, payload, is_listed } => {
                if self.is_current(&document, &payload)? {
                    self.holdings.settle(&document, device, Position::Current);
                    self.metrics.snapshots_known.inc();
                    return Ok(());
                }
                match self.deferred.offer(link, &document, payload, now) {
                    Some(payload) => DocumentMessage::Snapshot { key, payload, is_listed },
                    None => return Ok(()),
                }
            }
            DocumentMessage::Sync { ref payload, is_listed, .. } => {
                if !EXPIRING.contains(&document.collection()) {
                    state.known = Some(document.clone());
                }
                if self.process_unchanged(link, &document, payload, is_listed, now)? {
                    self.holdings.settle(&document, device, Position::Current);
                    return Ok(());
                }
                message
            }
            // Devices resend all their tombstones. Loading a replica for each would evict the replicas of
            // live documents.
            DocumentMessage::Tombstone { ref payload, .. } => {
                let hash = event::tombstone_hash(payload);
                let id = event_id(&self.org, &self.app, &document, EventKind::Tombstone, &hash);
                if self.journal.knows_event(&self.org, &self.app, &id)? {
                    return Ok(());
                }
                message
            }
            DocumentMessage::Malformed(_) => message,
        };
        self.process_message(link, &document, message, now)
    }

    /// Processes a message about a document that isn't on hold.
    fn process_message(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        message: DocumentMessage,
        now: Instant,
    ) -> Result<(), ReadError> {
        self.received_at = peat_gateway_trace::now();
        let known = self.needs_images.map(|(counter, _)| counter);
        self.needs_images = self.journal.needs_images(&self.org, known)?.or(self.needs_images);
        let Some(replica) = self.replica(document, now)? else { return Ok(()) };
        // Automerge may panic on untrusted input. The closure owns the replica, so a half-changed
        // replica is dropped.
        let taken = catch_unwind(AssertUnwindSafe(|| {
            self.apply_message(link, document, replica, message, now)
        }));
        match taken {
            Ok(Ok(Some(mut replica))) => {
                replica.end_message();
                self.replicas.put(document.clone(), replica, self.committed);
            }
            Ok(Ok(None)) => {}
            Ok(Err(error)) => return Err(error),
            Err(_) => {
                let detail = "Automerge panicked on the input";
                self.discard_replica(link, document, GapReason::DocumentRejected, detail, now);
            }
        }
        Ok(())
    }

    /// Removes a document's replica from the cache, or loads one. Returns `None` if loading fails.
    fn replica(
        &mut self,
        document: &DocumentKey,
        now: Instant,
    ) -> Result<Option<Replica>, ReadError> {
        if let Some(replica) = self.replicas.take(document) {
            return Ok(Some(replica));
        }
        let stored = self.journal.stored_document(&self.org, &self.app, document)?;
        if stored.is_some() {
            self.metrics.memory.record_load();
        }
        match chunks::catch_panic(|| Replica::load(stored, self.aging().is_some())) {
            Ok(replica) => Ok(Some(replica)),
            Err(error) => {
                self.hold(document, &error.to_string(), now);
                Ok(None)
            }
        }
    }

    /// Releases the replies that were waiting for `ticket`. Every item up to that ticket has been journaled or
    /// reported as failed.
    pub(crate) fn committed(&mut self, ticket: u64) {
        self.committed = self.committed.max(ticket);
        self.replicas.committed(self.committed);
        while let Some(reply) = self.waiting.take(self.committed) {
            self.replies.push(reply);
        }
    }

    /// Puts a document that can't be journaled on hold, and raises an alarm.
    pub(crate) fn failed(&mut self, document: &DocumentKey, reason: &str, now: Instant) {
        self.hold(document, reason, now);
    }

    /// Drops a replica that differs from the committed state, and closes the links that use the
    /// document.
    pub(crate) fn diverged(&mut self, document: &DocumentKey) {
        self.replicas.take(document);
        let involved: Vec<LinkId> = self
            .links
            .iter()
            .filter(|(_, state)| state.exchanges.get(document).is_some())
            .map(|(link, _)| *link)
            .collect();
        self.forget_exchanges(document);
        self.paused_until_ticket = self.newest_ticket;
        self.closing.extend(involved);
    }

    /// Takes the next item for the pipeline, in order.
    pub(crate) fn next_item(&mut self) -> Option<Item> {
        let item = self.items.pop_front()?;
        self.items_charge.subtract(item.bytes);
        Some(item)
    }

    /// Whether items are waiting for the pipeline.
    pub(crate) fn has_items(&self) -> bool {
        !self.items.is_empty()
    }

    /// Whether there is capacity to process more messages.
    pub(crate) fn has_room(&self) -> bool {
        self.committed >= self.paused_until_ticket
            && self.items.len() < QUEUED_ITEMS_MAX
            && self.items_charge.bytes() < QUEUED_BYTES_MAX
            // Only this formation's commits wake its task, so it never waits unless it has uncommitted items.
            && (self.newest_ticket < self.committed + UNCOMMITTED_ITEMS_MAX_IF_EXHAUSTED
                || !self.metrics.memory.is_exhausted())
    }

    /// Takes the replies that are ready to send.
    pub(crate) fn take_replies(&mut self) -> Vec<SyncReply> {
        std::mem::take(&mut self.replies)
    }

    /// Takes the links that must be closed.
    pub(crate) fn take_closing(&mut self) -> Vec<LinkId> {
        std::mem::take(&mut self.closing)
    }

    /// Whether any reply is waiting for a commit.
    #[cfg(test)]
    pub(crate) fn has_pending_replies(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Returns the memory of a replica, which must be loaded.
    #[cfg(test)]
    pub(crate) fn replica_bytes(&self, document: &DocumentKey) -> usize {
        self.replicas.peek(document, Replica::memory_bytes).unwrap_or(usize::MAX)
    }

    /// Returns the replica's JSON, or `None` if it isn't in memory.
    #[cfg(test)]
    pub(crate) fn replica_json(&mut self, document: &DocumentKey) -> Option<String> {
        let replica = self.replicas.take(document)?;
        let text = replica.state().to_json().to_string();
        self.replicas.put(document.clone(), replica, self.committed);
        Some(text)
    }

    /// Processes a message. Returns the replica, or `None` if it must be discarded.
    fn apply_message(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        mut replica: Replica,
        message: DocumentMessage,
        now: Instant,
    ) -> Result<Option<Replica>, ReadError> {
        let Some(device) = self.links.get(&link).map(|state| state.peer) else {
            return Ok(Some(replica));
        };
        replica.begin_message(self.aging(), self.committed);
        replica.record_images(self.needs_images.is_some_and(|(_, is_needed)| is_needed));
        let origin = |transport| Origin { link, device, document, transport, now };
        let is_kept = match message {
            DocumentMessage::Tombstone { deleted_by, payload, .. } => {
                let hash = event::tombstone_hash(&payload);
                if self.is_new(document, EventKind::Tombstone, hash, &mut replica)? {
                    replica.delete();
                    self.holdings.supersede(document);
                    self.forget_exchanges(document);
                    let event = event::of_tombstone(&payload, deleted_by);
                    self.enqueue(link, document, &mut replica, vec![event]);
                }
                Ok(true)
            }
            DocumentMessage::Snapshot { payload, .. } => self
                .process_snapshot(origin(Transport::Snapshot), &mut replica, &payload)
                .map(|()| true),
            DocumentMessage::Sync { payload, is_listed, .. } => {
                self.load_replaced_hashes(document, &mut replica)?;
                let transport = self.holdings.of(document, device).transport;
                self.process_sync(origin(transport), &mut replica, &payload, is_listed)
            }
            DocumentMessage::Malformed(_) => Ok(true),
        };
        match is_kept {
            Ok(is_kept) => Ok(is_kept.then_some(replica)),
            Err(VersionError::Read(error)) => Err(error),
            Err(VersionError::Absorb(error)) => {
                self.discard_replica(link, document, classify(&error), &error.to_string(), now);
                Ok(None)
            }
        }
    }

    /// Sends a reply immediately, or holds it until `ticket` is committed.
    fn reply_when_committed(&mut self, ticket: u64, reply: SyncReply) {
        if ticket <= self.committed {
            self.replies.push(reply);
        } else {
            self.waiting.keep(ticket, reply);
        }
    }

    fn is_new(
        &self,
        document: &DocumentKey,
        kind: EventKind,
        hash: Hash32,
        replica: &mut Replica,
    ) -> Result<bool, ReadError> {
        let id = event_id(&self.org, &self.app, document, kind, &hash);
        if replica.has_event(&id) || self.journal.knows_event(&self.org, &self.app, &id)? {
            return Ok(false);
        }
        Ok(replica.record_event(id))
    }
}
