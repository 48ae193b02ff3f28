//! What an observation keeps for each link: its exchanges, its probes and its rejected documents.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use peat_gateway_mesh::frame::{Frame, FrameKind};
use peat_gateway_state::ids::{DocumentKey, Hash32, PublicKey};

use super::probes::Probes;
use super::quarantine::Quarantine;
use super::sync::{Exchange, ExchangeTable, OrphanBudget};
use crate::device::OPENING_TIME;
use crate::memory::MemoryBudget;
use crate::reply::LinkId;

/// Minimum time between two searches for exchanges to drop.
const TRIM_INTERVAL: Duration = Duration::from_secs(2);

/// The state of one link.
pub(super) struct LinkState {
    /// The device's public key.
    pub(super) peer: PublicKey,
    /// The key that stands for the device as a holder of documents, which may be a later one.
    pub(super) device: PublicKey,
    pub(super) connected_at: Instant,
    /// A closed link stays until its deferred snapshots and its undecided versions are processed.
    pub(super) is_closed: bool,
    pub(super) exchanges: ExchangeTable,
    pub(super) probes: Probes,
    pub(super) malformed: u32,
    /// Documents for which the device sent input that was rejected.
    pub(super) rejected: Quarantine,
    orphan_budget: OrphanBudget,
}

/// The states of a formation's links.
pub(crate) struct LinkStates {
    states: BTreeMap<LinkId, LinkState>,
    /// The links that must be closed.
    closing: Vec<LinkId>,
    budget: MemoryBudget,
    orphan_budget: OrphanBudget,
    trimmed_at: Instant,
}

impl LinkStates {
    pub(super) fn new(budget: MemoryBudget, now: Instant) -> Self {
        Self {
            states: BTreeMap::new(),
            closing: Vec::new(),
            orphan_budget: OrphanBudget::new(budget.clone()),
            budget,
            trimmed_at: now,
        }
    }

    pub(super) fn insert(
        &mut self,
        link: LinkId,
        peer: PublicKey,
        device: PublicKey,
        now: Instant,
    ) {
        let state = LinkState {
            peer,
            device,
            connected_at: now,
            is_closed: false,
            exchanges: ExchangeTable::new(&self.budget),
            probes: Probes::default(),
            malformed: 0,
            rejected: Quarantine::new(&self.budget),
            orphan_budget: self.orphan_budget.of_another_link(),
        };
        self.states.insert(link, state);
    }

    pub(super) fn remove(&mut self, link: LinkId) {
        self.states.remove(&link);
    }

    pub(super) fn get(&self, link: LinkId) -> Option<&LinkState> {
        self.states.get(&link)
    }

    pub(super) fn get_mut(&mut self, link: LinkId) -> Option<&mut LinkState> {
        self.states.get_mut(&link)
    }

    pub(super) fn device_of(&self, link: LinkId) -> Option<PublicKey> {
        self.get(link).map(|state| state.device)
    }

    pub(super) fn key_of(&self, link: LinkId) -> Option<PublicKey> {
        self.get(link).map(|state| state.peer)
    }

    /// Updates the devices that the links' keys stand for.
    pub(super) fn identify(&mut self, holder: impl Fn(PublicKey) -> PublicKey) {
        self.states.values_mut().for_each(|state| state.device = holder(state.peer));
    }

    /// Returns the open links with their devices.
    pub(super) fn open(&self) -> impl Iterator<Item = (LinkId, PublicKey)> {
        let open = self.states.iter().filter(|(_, state)| !state.is_closed);
        open.map(|(link, state)| (*link, state.device))
    }

    pub(super) fn is_connected(&self, device: &PublicKey) -> bool {
        self.link_of(device).is_some()
    }

    /// Returns an open link of a device.
    pub(super) fn link_of(&self, device: &PublicKey) -> Option<LinkId> {
        self.open().find(|(_, other)| other == device).map(|(link, _)| link)
    }

    /// Whether a link is past the time in which its device pushes its backlog.
    pub(super) fn is_live(&self, link: LinkId, now: Instant) -> bool {
        self.get(link).is_some_and(|state| now >= state.connected_at + OPENING_TIME)
    }

    /// Returns the hash of the tombstone that a link's device has sent for a document.
    pub(super) fn tombstone(&self, link: LinkId, document: &DocumentKey) -> Option<Hash32> {
        self.get(link)?.probes.tombstone(document)
    }

    /// Returns a device's closed links.
    pub(super) fn closed_of(&self, device: PublicKey) -> Vec<LinkId> {
        let closed =
            self.states.iter().filter(|(_, state)| state.device == device && state.is_closed);
        closed.map(|(link, _)| *link).collect()
    }

    /// Marks a link as one that must be closed.
    pub(super) fn close(&mut self, link: LinkId) {
        self.closing.push(link);
    }

    /// Marks the links that have an exchange for a document as ones that must be closed.
    pub(super) fn close_all_with(&mut self, document: &DocumentKey) {
        self.closing.extend(self.with_exchange(document));
    }

    /// Returns the links that have an exchange about a document.
    pub(super) fn with_exchange(&self, document: &DocumentKey) -> Vec<LinkId> {
        let involved =
            self.states.iter().filter(|(_, state)| state.exchanges.get(document).is_some());
        involved.map(|(link, _)| *link).collect()
    }

    /// Takes the links that must be closed.
    pub(crate) fn take_closing(&mut self) -> Vec<LinkId> {
        std::mem::take(&mut self.closing)
    }

    pub(super) fn exchange(&self, link: LinkId, document: &DocumentKey) -> Option<&Exchange> {
        self.get(link)?.exchanges.get(document)
    }

    /// Removes and returns an exchange, or starts one.
    pub(super) fn take_exchange(&mut self, link: LinkId, document: &DocumentKey) -> Exchange {
        let Some(state) = self.states.get_mut(&link) else {
            return Exchange::new(self.orphan_budget.clone());
        };
        state.exchanges.take(document).unwrap_or_else(|| Exchange::new(state.orphan_budget.clone()))
    }

    /// Stores an exchange. `ticket` is the formation's newest.
    pub(super) fn put_exchange(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        exchange: Exchange,
        ticket: u64,
        now: Instant,
    ) {
        if let Some(state) = self.states.get_mut(&link) {
            state.exchanges.put(document, exchange, ticket, now);
        }
    }

    /// Drops a document's exchanges on all links.
    pub(super) fn forget_exchanges(&mut self, document: &DocumentKey) {
        self.states.values_mut().for_each(|state| drop(state.exchanges.take(document)));
    }

    /// Drops settled exchanges if the node has too much sync state. Call it regularly while there are links.
    pub(crate) fn trim_exchanges(&mut self, committed: u64, now: Instant) {
        if self.budget.has_excess_sync_state() && now >= self.trimmed_at + TRIM_INTERVAL {
            self.trimmed_at = now;
            self.states.values_mut().for_each(|state| state.exchanges.drop_settled(committed, now));
        }
    }

    /// Makes a device report its version of a document in 2 to 3 s, as a sync message. Another call restarts the delay.
    /// A device that doesn't have the document, or has its tombstone, reports nothing.
    pub(super) fn recheck(&mut self, link: LinkId, document: &DocumentKey, now: Instant) {
        if let Some(state) = self.states.get_mut(&link) {
            state.probes.request(document, now);
        }
    }

    /// Like [`LinkStates::recheck`] for a connected device, but doesn't postpone a probe that is already scheduled.
    pub(super) fn recheck_device(
        &mut self,
        device: &PublicKey,
        document: &DocumentKey,
        now: Instant,
    ) {
        let state = self.link_of(device).and_then(|link| self.states.get_mut(&link));
        if let Some(state) = state.filter(|state| !state.probes.is_requested(document)) {
            state.probes.request(document, now);
        }
    }

    /// Cancels a recheck, because the device has reported its version.
    pub(super) fn cancel_recheck(&mut self, link: LinkId, document: &DocumentKey) {
        if let Some(state) = self.states.get_mut(&link) {
            state.probes.cancel(document);
        }
    }

    /// Takes up to `limit` of a link's rechecks that are due.
    pub(super) fn take_rechecks(
        &mut self,
        link: LinkId,
        limit: usize,
        now: Instant,
    ) -> BTreeSet<DocumentKey> {
        self.get_mut(link).map(|state| state.probes.take_due(limit, now)).unwrap_or_default()
    }

    /// Returns a probe for a document, and prepares its exchange for the response.
    pub(super) fn start_probe(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        now: Instant,
    ) -> Frame {
        let mut exchange = self.take_exchange(link, document);
        exchange.expect_recheck();
        // An exchange that awaits a report is never dropped, and the report gives it a ticket.
        self.put_exchange(link, document, exchange, 0, now);
        probe(document.as_str())
    }

    /// Returns a probe that the device must respond to; `None` if it isn't known to have any document.
    pub(crate) fn liveness_probe(&self, link: LinkId) -> Option<Frame> {
        self.get(link)?.probes.anchor().map(|document| probe(document.as_str()))
    }

    /// Returns the number of documents with requested changes still outstanding on a link.
    #[cfg(test)]
    pub(crate) fn incomplete(&self, link: LinkId) -> usize {
        self.get(link).map_or(0, |state| state.exchanges.incomplete())
    }
}

/// A probe acknowledges nothing, so it needs no replica and doesn't wait for a commit.
pub(crate) fn probe(key: &str) -> Frame {
    let payload = Exchange::probe().encode().into();
    Frame { key: key.to_owned(), kind: FrameKind::DeltaSync, payload }
}
