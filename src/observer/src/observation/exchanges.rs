//! Handles sync messages, and keeps an exchange for each link and document.

use std::time::{Duration, Instant};

use automerge::sync::Message;
use automerge::{Change, ChangeHash};
use peat_gateway_control::completeness::GapReason;
use peat_gateway_materialized::LONG_HISTORY_CHANGES;
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::space::ReadError;

use super::exchange::{Announcement, Exchange};
use super::rejections::classify;
use super::versions::{Origin, REORDER_WINDOW, Transport, VersionError};
use super::{LinkId, Observation, SyncReply};
use crate::document::chunks;
use crate::document::graph::{self, Node, causal_order};
use crate::document::replica::{ApplyError, Branch, Replica};
use crate::journal::Journal;
use crate::reply::Urgency;

/// Maximum number of documents per round of reminders.
const REMINDERS_MAX: usize = 256;
/// Minimum time between two searches for exchanges to drop.
const TRIM_INTERVAL: Duration = Duration::from_secs(2);
/// Describes a device that ignores requests for a deleted document, as the peat-mesh library does.
const WITHHELD: &str = "the device wrote the document after its deletion, but won't send it while it has the \
                        tombstone; it arrives when the tombstone expires, or write it under another key";

impl<J: Journal> Observation<J> {
    /// Probes a device with a sync message about one document. Returns `false` if no document is suitable.
    ///
    /// # Errors
    /// The committed state can't be read. The formation must restart.
    pub(crate) fn probe_device(&mut self, link: LinkId) -> Result<bool, ReadError> {
        let known = self.links.get(&link).and_then(|state| {
            let known = state.known.as_ref().filter(|key| !state.rechecks.has_tombstone(key));
            state.rechecks.permanent_anchor().or(known).cloned()
        });
        match known {
            Some(document) => self.probe_document(link, document),
            None => Ok(false),
        }
    }

    /// Requests changes again that a device has announced but not sent.
    ///
    /// # Errors
    /// As [`Observation::probe_device`].
    pub(crate) fn remind(&mut self, link: LinkId) -> Result<(), ReadError> {
        let Some(state) = self.links.get(&link) else { return Ok(()) };
        let outstanding: Vec<DocumentKey> =
            state.exchanges.incomplete_documents().take(REMINDERS_MAX).cloned().collect();
        for document in outstanding {
            self.probe_document(link, document)?;
        }
        Ok(())
    }

    fn probe_document(&mut self, link: LinkId, document: DocumentKey) -> Result<bool, ReadError> {
        let Some(mut replica) = self.replica(&document, Instant::now())? else { return Ok(false) };
        if replica.is_deleted() {
            let exchanges = self.links.get(&link).map(|state| &state.exchanges);
            if !exchanges.and_then(|all| all.get(&document)).is_some_and(Exchange::is_incomplete) {
                self.replicas.put(document, replica, self.committed);
                return Ok(false);
            }
            self.record_gap(GapReason::DocumentRejected, link, Some(document.as_str()), WITHHELD);
        }
        self.load_replaced_hashes(&document, &mut replica)?;
        let mut exchange = self.take_exchange(link, &document);
        let payload = exchange.document_probe(&replica).encode().into();
        self.put_exchange(link, &document, exchange);
        let urgency = Urgency::Urgent;
        let reply = SyncReply { link, document: document.clone(), payload, urgency };
        self.reply_when_committed(replica.newest_ticket, reply);
        let expects_response = !replica.is_deleted();
        self.replicas.put(document, replica, self.committed);
        Ok(expects_response)
    }

    /// Returns the number of documents with requested changes still outstanding from the device.
    pub(crate) fn incomplete(&self, link: LinkId) -> u64 {
        self.links.get(&link).map_or(0, |state| state.exchanges.incomplete())
    }

    /// Handles a sync message. Returns whether the replica may be kept.
    pub(super) fn process_sync(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        payload: &[u8],
        is_listed: bool,
    ) -> Result<bool, VersionError> {
        let Origin { link, document, now, .. } = origin;
        let Ok(mut message) = chunks::catch_panic(|| Message::decode(payload)) else {
            self.malformed(link);
            return Ok(true);
        };
        let mut changes = match chunks::changes_of(&message) {
            Ok(changes) => changes,
            Err(error) => {
                self.reject_message(link, document, &error, now);
                return Ok(true);
            }
        };
        let mut exchange = self.take_exchange(link, document);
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
            self.recall(document, replica, &nodes, mentioned)?;
        }
        let new_changes = unseen.iter().filter(|hash| !replica.holds(hash)).count();
        // An unrelated history is buffered until it is complete, because a merge would pick every value
        // arbitrarily. The changes of a latest-only document are buffered too, and become one snapshot.
        let is_buffered = |change: &mut Change| {
            let is_other_root = change.deps().is_empty() && !replica.is_new();
            !replica.holds(&change.hash())
                && (is_other_root || origin.transport == Transport::Snapshot)
        };
        exchange.keep_orphans(changes.extract_if(.., is_buffered).collect());
        let (ready, orphans) = causal_order(changes, |hash| replica.holds(hash));
        exchange.keep_orphans(orphans);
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
                return Ok(replica.newest_ticket > self.committed);
            }
            Some(error @ (ApplyError::TooLarge(_) | ApplyError::DecodeLimit(_))) => {
                self.hold_for_link(link, document, classify(&error), &error.to_string(), now);
                self.put_exchange(link, document, exchange);
                return Ok(true);
            }
            Some(error @ ApplyError::EventTooLarge { .. }) => return Err(error.into()),
        }
        let heads = &message.heads;
        let is_wanted = self.process_heads(origin, replica, heads)?
            && !self.process_assembled(origin, replica, &mut exchange, heads, history)?;
        if replica.is_deleted() && !is_wanted {
            return Ok(true);
        }
        let announcement = Announcement {
            heads: std::mem::take(&mut message.heads),
            have: std::mem::take(&mut message.have),
            carried_changes,
            new_changes,
            is_listed,
            is_wanted,
        };
        exchange.advance_search(&announcement, now, || self.earlier_heads(document))?;
        let is_rechecked = exchange.is_rechecked();
        let reply = exchange.reply(replica, &announcement, now);
        let is_urgent = is_rechecked || announcement.carried_changes || exchange.is_incomplete();
        // An announcement that was overtaken by the tombstone refers to changes that will never arrive.
        if !replica.is_deleted() || self.deleted_for(document, replica)? > REORDER_WINDOW {
            self.put_exchange(link, document, exchange);
        }
        if let Some(message) = reply {
            let urgency = if is_urgent { Urgency::Urgent } else { Urgency::Optional };
            let payload = message.encode().into();
            let reply = SyncReply { link, document: document.clone(), payload, urgency };
            self.reply_when_committed(replica.newest_ticket, reply);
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
        let whole = history.map(|changes| (Vec::new(), changes));
        let Some(parts) = whole.or_else(|| exchange.assemble(replica, heads)) else {
            return Ok(false);
        };
        match replica.branch(heads, parts)? {
            Branch::Version(version) => self.process_version(origin, replica, *version)?,
            Branch::Continuation(changes) => {
                self.process_continuation(origin, replica, heads, &changes)?;
            }
            Branch::NeedsHistory => {
                exchange.require_history();
                return Ok(false);
            }
        }
        Ok(true)
    }

    pub(super) fn take_exchange(&mut self, link: LinkId, document: &DocumentKey) -> Exchange {
        let Some(state) = self.links.get_mut(&link) else {
            return Exchange::new(self.orphan_budget.clone());
        };
        state.exchanges.take(document).unwrap_or_else(|| Exchange::new(state.orphan_budget.clone()))
    }

    pub(super) fn put_exchange(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        exchange: Exchange,
    ) {
        if let Some(state) = self.links.get_mut(&link) {
            state.exchanges.put(document, exchange, self.newest_ticket);
        }
    }

    /// Drops settled exchanges if the node has too much sync state. Call it regularly while there are links.
    pub(crate) fn trim_exchanges(&mut self, now: Instant) {
        if self.metrics.memory.has_excess_sync_state() && now >= self.trimmed_at + TRIM_INTERVAL {
            self.trimmed_at = now;
            for state in self.links.values_mut() {
                state.exchanges.drop_settled(self.committed, now);
            }
        }
    }
}
