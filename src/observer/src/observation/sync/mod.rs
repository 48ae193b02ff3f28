//! Handles sync messages, with an exchange for each link and document.

mod exchange;
mod orphan_budget;
mod search;
mod table;

use automerge::sync::Message;
use automerge::{Change, ChangeHash};
use peat_gateway_api_types::GapReason;
use peat_gateway_materialized::{LONG_HISTORY_CHANGES, untrusted as chunks};
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::space::ReadError;

use super::Observation;
use super::rejections::classify;
use super::versions::{Origin, Transport, VersionError};
use crate::device::Handling;
use crate::device::timing::REORDER_WINDOW;
use crate::document::graph::{self, CausalOrder, HistorySuffix, Node, causal_order};
use crate::document::limits::ApplyError;
use crate::document::replica::{Branch, Replica};
use crate::journal::Journal;
use crate::moment::Moment;
use crate::reply::{LinkId, SyncReply, Urgency};
use exchange::Announcement;
pub(super) use exchange::Exchange;
#[cfg(test)]
pub(crate) use exchange::{EXISTENCE_GUARD, UNKNOWN_CHANGE};
pub(super) use orphan_budget::OrphanBudget;
pub(super) use table::ExchangeTable;

/// Describes a device that ignores requests for a deleted document, as the peat-mesh library does.
const WITHHELD: &str = "the device wrote the document after its deletion, but won't send it while it has the \
                        tombstone; it arrives when the tombstone expires, or write it under another key";

impl<J: Journal> Observation<J> {
    /// Requests changes again that a device has announced but not sent.
    ///
    /// # Errors
    /// The committed state can't be read. The formation must restart.
    pub(crate) fn remind(
        &mut self,
        link: LinkId,
        document: DocumentKey,
        now: Moment,
    ) -> Result<(), ReadError> {
        self.now = now;
        let Some(mut replica) = self.replica(&document)? else { return Ok(()) };
        if replica.is_deleted() && self.links.tombstone(link, &document).is_some() {
            self.record_gap(GapReason::DocumentRejected, link, Some(document.as_str()), WITHHELD);
        }
        self.store.load_replaced_hashes(&document, &mut replica)?;
        let mut exchange = self.links.take_exchange(link, &document);
        let payload = exchange.document_probe(&replica).encode().into();
        self.put_exchange(link, &document, exchange);
        let reply =
            SyncReply { link, document: document.clone(), payload, urgency: Urgency::Backlog };
        self.output.reply_when_committed(replica.newest_ticket, reply);
        self.replicas.put(document, replica, self.output.committed());
        Ok(())
    }

    /// Handles a sync message that only repeats the current heads. Returns `false` if it needs the replica.
    ///
    /// Devices repeat their heads in every list, when they poll or are probed, and when they relay a change. Loading
    /// a replica for each would evict the replicas of the documents that are being written.
    pub(super) fn process_unchanged(
        &mut self,
        handling: Handling,
        document: &DocumentKey,
        payload: &[u8],
        is_listed: bool,
    ) -> Result<bool, ReadError> {
        let link = handling.source.link;
        let Some(heads) = chunks::announced_heads(payload) else { return Ok(false) };
        // A loaded replica may be ahead of the committed state.
        let is_current = match self.replicas.peek(document, |replica| replica.is_agreed_at(&heads))
        {
            Some(is_current) => is_current,
            None => self.store.is_current(document, &heads)?,
        };
        let message =
            is_current.then(|| chunks::catch_panic(|| Message::decode(payload)).ok()).flatten();
        let Some(message) = message.filter(|message| message.changes.is_empty()) else {
            return Ok(false);
        };
        let exchange = self.links.exchange(link, document);
        // An entry of a list gets no reply, so it needs no exchange either.
        if is_listed && exchange.is_none_or(Exchange::is_settled) {
            return Ok(true);
        }
        let announcement = announcement(message, is_listed, handling);
        if exchange.is_some_and(|exchange| !exchange.can_confirm_unchanged(&announcement)) {
            return Ok(false);
        }
        self.confirm(handling, document, &announcement);
        Ok(true)
    }

    /// Tells a device that the gateway wants no changes of a document. Without any reply, it would count a failure.
    pub(super) fn decline(&mut self, handling: Handling, document: &DocumentKey, payload: &[u8]) {
        if let Ok(message) = chunks::catch_panic(|| Message::decode(payload)) {
            self.confirm(handling, document, &announcement(message, false, handling));
        }
    }

    /// Parks a device's sync state without acknowledging anything, unless it is parked. Without any reply, it would count
    /// a failure each time it offers the document.
    pub(super) fn park(&mut self, handling: Handling, document: &DocumentKey, payload: &[u8]) {
        let message = chunks::catch_panic(|| Message::decode(payload));
        if message.is_ok_and(|message| !announcement(message, false, handling).is_reset()) {
            self.park_on(handling.source.link, document, urgency(handling));
        }
    }

    /// Like [`Observation::park`], whatever the device has sent.
    pub(super) fn park_on(&mut self, link: LinkId, document: &DocumentKey, urgency: Urgency) {
        let payload = Exchange::probe().encode().into();
        let reply = SyncReply { link, document: document.clone(), payload, urgency };
        self.output.reply_when_committed(0, reply);
    }

    /// Replies that the gateway has what a device has announced.
    fn confirm(&mut self, handling: Handling, document: &DocumentKey, announcement: &Announcement) {
        let link = handling.source.link;
        let mut exchange = self.links.take_exchange(link, document);
        let urgency = if exchange.is_rechecked() { urgency(handling) } else { Urgency::Optional };
        if let Some(reply) = exchange.confirm_unchanged(announcement, self.now.instant) {
            let payload = reply.encode().into();
            let reply = SyncReply { link, document: document.clone(), payload, urgency };
            self.output.reply_when_committed(
                self.replicas.uncommitted_ticket(document).unwrap_or(0),
                reply,
            );
        }
        self.put_exchange(link, document, exchange);
    }

    /// Handles a sync message. Returns whether the replica may be kept.
    pub(super) fn process_sync(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        payload: &[u8],
        is_listed: bool,
        handling: Handling,
    ) -> Result<bool, VersionError> {
        let Origin { link, document, .. } = origin;
        let Ok(mut message) = chunks::catch_panic(|| Message::decode(payload)) else {
            self.malformed(link);
            return Ok(true);
        };
        let mut changes = match chunks::changes_of(&message) {
            Ok(changes) => changes,
            Err(error) => {
                self.reject_message(link, document, &error);
                return Ok(true);
            }
        };
        let mut exchange = self.links.take_exchange(link, document);
        let carried_changes = !message.changes.is_empty();
        let unseen: Vec<ChangeHash> =
            changes.iter().map(Change::hash).filter(|hash| !exchange.has_orphan(hash)).collect();
        changes.extend(exchange.take_orphans());
        message.heads.sort_unstable();
        // A long history may not fit in the buffer for orphans, and a materialized replica can't complete one.
        let is_long = changes.len() > LONG_HISTORY_CHANGES || replica.is_materialized();
        let is_compared = !replica.is_new() || origin.transport == Transport::Snapshot;
        let history = (is_long && is_compared)
            .then(|| graph::whole_history(&changes, &message.heads))
            .flatten();
        if !replica.knows_all_replaced() {
            let nodes: Vec<Node> = history.iter().flatten().map(Node::of).collect();
            let deps = changes.iter().flat_map(Change::deps);
            let mentioned = deps.chain(&message.heads).chain(exchange.shared()).copied();
            let mentioned = mentioned.chain(changes.iter().map(Change::hash)).collect();
            self.store.recall(document, replica, &nodes, mentioned)?;
        }
        let new_changes = unseen.iter().filter(|hash| !replica.holds(hash)).count();
        // An unrelated history or a restored device's is buffered until it is complete, because a merge would pick
        // every value arbitrarily. The changes of a latest-only document are buffered too, and become one snapshot.
        let is_fork = !changes.is_empty()
            && replica.heads().iter().all(|head| {
                !message.heads.contains(head)
                    && changes.iter().all(|one| !one.deps().contains(head))
            })
            && self.is_only_holder(origin, replica);
        let is_buffered = |change: &mut Change| {
            let is_other_root = change.deps().is_empty() && !replica.is_new();
            !replica.holds(&change.hash())
                && (is_other_root || is_fork || origin.transport == Transport::Snapshot)
        };
        exchange.keep_orphans(changes.extract_if(.., is_buffered).collect());
        let CausalOrder { ready, orphans } = causal_order(changes, |hash| replica.holds(hash));
        exchange.keep_orphans(orphans);
        if !ready.is_empty() {
            self.prepare_changes(origin, replica)?;
            self.store.make_room(document, replica, &ready)?;
        }
        let (events, failure) = replica.apply_all(ready);
        self.enqueue(link, document, replica, events);
        match failure {
            None => {}
            Some(ApplyError::Invalid(reason)) => {
                tracing::debug!(reason, %document, "failed to apply change");
                self.malformed(link);
                // Automerge may have applied part of the message, so the replica is rebuilt from
                // the committed state.
                self.put_exchange(link, document, exchange);
                return Ok(replica.newest_ticket > self.output.committed());
            }
            Some(error @ (ApplyError::TooLarge(_) | ApplyError::DecodeLimit(_))) => {
                self.hold_for_link(link, document, classify(&error), &error.to_string());
                self.put_exchange(link, document, exchange);
                return Ok(true);
            }
            Some(error @ ApplyError::EventTooLarge { .. }) => return Err(error.into()),
        }
        let heads = &message.heads;
        let is_wanted = self.process_heads(origin, replica, heads)?
            && !self.process_assembled(origin, replica, &mut exchange, heads, history)?;
        // Unless the gateway made the deletion, the device will get the tombstone, and a reply could cross it.
        let has_tombstone =
            replica.is_deleted() && replica.deletion().is_none_or(|one| one.tombstone.is_some());
        if (has_tombstone && !is_wanted) || self.undecided.get(link, document).is_some() {
            return Ok(true);
        }
        let announcement = Announcement {
            heads: std::mem::take(&mut message.heads),
            have: std::mem::take(&mut message.have),
            carried_changes,
            new_changes,
            is_listed,
            is_wanted,
            is_receiving: handling.is_receiving,
            round_trip: handling.round_trip,
        };
        exchange.advance_search(&announcement, self.now.instant, || {
            self.store.earlier_heads(document)
        })?;
        let is_rechecked = exchange.is_rechecked();
        let is_rewrite = exchange.is_rewritten() && carried_changes;
        let reply = exchange.reply(replica, &announcement, self.now.instant);
        let is_urgent = is_rechecked || announcement.carried_changes || exchange.is_incomplete();
        let urgency = match urgency(handling) {
            Urgency::Live if is_rewrite && !exchange.is_incomplete() => Urgency::Deferrable,
            urgency if is_urgent => urgency,
            _ => Urgency::Optional,
        };
        // An announcement that was overtaken by the tombstone refers to changes that will never arrive.
        if !has_tombstone
            || replica.is_diverged()
            || self.deleted_for(document, replica)? > REORDER_WINDOW
        {
            self.put_exchange(link, document, exchange);
        }
        if let Some(message) = reply {
            let payload = message.encode().into();
            let reply = SyncReply { link, document: document.clone(), payload, urgency };
            self.output.reply_when_committed(replica.newest_ticket, reply);
        }
        Ok(true)
    }

    /// Handles the version with these heads, from the device's whole `history` or else from the orphans. Returns
    /// `false` if changes are missing.
    fn process_assembled(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        exchange: &mut Exchange,
        heads: &[ChangeHash],
        history: Option<Vec<Change>>,
    ) -> Result<bool, VersionError> {
        let whole = history.map(|changes| HistorySuffix { base: Vec::new(), changes });
        let Some(suffix) = whole.or_else(|| exchange.assemble(replica, heads)) else {
            return Ok(false);
        };
        let branch = match replica.branch(heads, suffix)? {
            Branch::NeedsHistory(suffix) => {
                self.store.restore_history(origin.document, replica)?;
                replica.branch(heads, suffix)?
            }
            branch => branch,
        };
        match branch {
            Branch::Version(version) => self.process_version(origin, replica, *version)?,
            Branch::Continuation(changes) => {
                self.process_continuation(origin, replica, heads, &changes)?;
            }
            Branch::NeedsHistory(_) => {
                exchange.require_history();
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn put_exchange(&mut self, link: LinkId, document: &DocumentKey, exchange: Exchange) {
        let ticket = self.output.newest_ticket();
        self.links.put_exchange(link, document, exchange, ticket, self.now.instant);
    }
}

/// Describes a message whose changes, if it has any, aren't applied.
fn announcement(mut message: Message, is_listed: bool, handling: Handling) -> Announcement {
    message.heads.sort_unstable();
    Announcement {
        heads: message.heads,
        have: message.have,
        carried_changes: false,
        new_changes: 0,
        is_listed,
        is_wanted: false,
        is_receiving: handling.is_receiving,
        round_trip: handling.round_trip,
    }
}

/// Returns the urgency of a reply that requests or acknowledges changes.
fn urgency(handling: Handling) -> Urgency {
    match (handling.source.is_backlog, handling.is_critical) {
        (false, _) => Urgency::Live,
        (true, true) => Urgency::Critical,
        (true, false) => Urgency::Backlog,
    }
}
