//! Handles sync messages, and keeps an exchange for each link and document.

use std::time::Instant;

use automerge::Change;
use automerge::sync::Message;
use peat_gateway_control::completeness::GapReason;
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::space::ReadError;

use super::exchange::{Announcement, Exchange};
use super::rejections::classify;
use super::versions::{OVERTAKING_MAX, Origin, Transport, VersionError};
use super::{LinkId, LinkState, Observation, SyncReply};
use crate::document::chunks;
use crate::document::replica::{AbsorbError, Replica, causal_order};
use crate::journal::Journal;
use crate::reply::Urgency;

/// Maximum number of document exchanges per link. At the limit, the link's exchanges are cleared, which makes
/// the filters in the next replies larger.
const EXCHANGES_MAX: usize = 200_000;
/// Maximum number of documents per round of reminders.
const REMINDED_MAX: usize = 256;
/// Describes a device that ignores requests for a deleted document, as the peat-mesh library does.
const WITHHELD: &str = "the device wrote the document after its deletion, but won't send it while it has the \
                        tombstone; it arrives when the tombstone expires, or write it under another key";

impl<J: Journal> Observation<J> {
    /// Probes a device with a sync message about one document. Returns `false` if no document is suitable.
    ///
    /// # Errors
    /// The committed state can't be read. The formation must restart.
    pub(crate) fn question(&mut self, link: LinkId) -> Result<bool, ReadError> {
        let known = self.links.get(&link).and_then(|state| {
            let known = state.known.as_ref().filter(|key| !state.rechecks.has_tombstone(key));
            state.rechecks.lasting_anchor().or(known).cloned()
        });
        match known {
            Some(document) => self.question_about(link, document),
            None => Ok(false),
        }
    }

    /// Requests changes again that a device has announced but not sent.
    ///
    /// # Errors
    /// As [`Observation::question`].
    pub(crate) fn remind(&mut self, link: LinkId) -> Result<(), ReadError> {
        let Some(state) = self.links.get(&link) else { return Ok(()) };
        let owed = state.exchanges.iter().filter(|(_, exchange)| exchange.is_incomplete());
        let owed: Vec<DocumentKey> = owed.map(|(key, _)| key.clone()).take(REMINDED_MAX).collect();
        for document in owed {
            self.question_about(link, document)?;
        }
        Ok(())
    }

    fn question_about(&mut self, link: LinkId, document: DocumentKey) -> Result<bool, ReadError> {
        let Some(mut replica) = self.replica(&document, Instant::now())? else { return Ok(false) };
        if replica.is_deleted() {
            let exchanges = self.links.get(&link).map(|state| &state.exchanges);
            if !exchanges.and_then(|all| all.get(&document)).is_some_and(Exchange::is_incomplete) {
                self.replicas.put(document, replica, self.committed);
                return Ok(false);
            }
            self.record_gap(GapReason::DocumentRejected, link, Some(document.as_str()), WITHHELD);
        }
        self.complete(&document, &mut replica)?;
        let mut exchange = self.take_exchange(link, &document);
        let payload = exchange.question(&replica).encode().into();
        self.put_exchange(link, &document, exchange);
        let urgency = Urgency::Now;
        let answer = SyncReply { link, document: document.clone(), payload, urgency };
        self.answer_when_committed(replica.newest_ticket, answer);
        let expects_response = !replica.is_deleted();
        self.replicas.put(document, replica, self.committed);
        Ok(expects_response)
    }

    /// Returns the number of documents with requested changes still outstanding from the device.
    pub(crate) fn incomplete(&self, link: LinkId) -> u64 {
        self.links.get(&link).map_or(0, |state| state.incomplete)
    }

    /// Loads the hashes of all committed changes into a replica that lacks them.
    pub(super) fn complete(
        &self,
        document: &DocumentKey,
        replica: &mut Replica,
    ) -> Result<(), ReadError> {
        if replica.misses_replaced() {
            let hashes = self.journal.change_hashes(&self.org, &self.app, document)?;
            replica.note_committed(&hashes);
        }
        Ok(())
    }

    /// Handles a sync message. Returns whether the replica may be kept.
    pub(super) fn take_sync(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        payload: &[u8],
        is_listed: bool,
    ) -> Result<bool, VersionError> {
        let Origin { link, document, now, .. } = origin;
        let Ok(mut message) = chunks::guarded(|| Message::decode(payload)) else {
            self.malformed(link);
            return Ok(true);
        };
        let mut changes = match chunks::changes_of(&message) {
            Ok(changes) => changes,
            Err(error) => {
                self.refuse(link, document, &error, now);
                return Ok(true);
            }
        };
        let mut exchange = self.take_exchange(link, document);
        let carried_changes = !message.changes.is_empty();
        let brought = changes
            .iter()
            .filter(|change| {
                let hash = change.hash();
                !replica.holds(&hash) && !exchange.has_orphan(&hash)
            })
            .count();
        changes.extend(exchange.take_orphans());
        // An unrelated history is buffered until it is complete, because a merge would pick every value
        // arbitrarily. The changes of a latest-only document are buffered too, and become one snapshot.
        let waits = |change: &mut Change| {
            let is_other_root = change.deps().is_empty() && !replica.is_new();
            !replica.holds(&change.hash())
                && (is_other_root || origin.transport == Transport::Snapshot)
        };
        exchange.keep_orphans(changes.extract_if(.., waits).collect());
        let (ready, orphans) = causal_order(changes, |hash| replica.holds(hash));
        exchange.keep_orphans(orphans);
        let (events, failure) = replica.absorb(ready);
        self.enqueue(link, document, replica, events);
        match failure {
            None => {}
            Some(AbsorbError::Invalid(reason)) => {
                tracing::debug!(reason, %document, "failed to apply change");
                self.malformed(link);
                // Automerge may have applied part of the message, so the replica is rebuilt from
                // the committed state.
                self.put_exchange(link, document, exchange);
                return Ok(replica.newest_ticket > self.committed);
            }
            Some(error @ (AbsorbError::TooLarge(_) | AbsorbError::Unfolds(_))) => {
                self.leave_alone(link, document, classify(&error), &error.to_string(), now);
                self.put_exchange(link, document, exchange);
                return Ok(true);
            }
            Some(error @ AbsorbError::Outgrown { .. }) => return Err(error.into()),
        }
        message.heads.sort_unstable();
        let mut is_wanted = self.take_heads(origin, replica, &message.heads)?;
        if is_wanted && let Some(version) = exchange.assemble(replica, &message.heads) {
            self.take_version(origin, replica, version?)?;
            is_wanted = false;
        }
        if replica.is_deleted() && !is_wanted {
            return Ok(true);
        }
        let said = Announcement {
            heads: std::mem::take(&mut message.heads),
            have: std::mem::take(&mut message.have),
            carried_changes,
            brought,
            is_listed,
            is_wanted,
        };
        let is_rechecked = exchange.is_rechecked();
        let answer = exchange.answer(replica, &said, now);
        let is_owed = is_rechecked || said.carried_changes || exchange.is_incomplete();
        // An announcement that was overtaken by the tombstone refers to changes that will never arrive.
        if !replica.is_deleted() || self.deleted_for(document, replica)? > OVERTAKING_MAX {
            self.put_exchange(link, document, exchange);
        }
        if let Some(message) = answer {
            let urgency = if is_owed { Urgency::Now } else { Urgency::Courtesy };
            let payload = message.encode().into();
            let answer = SyncReply { link, document: document.clone(), payload, urgency };
            self.answer_when_committed(replica.newest_ticket, answer);
        }
        Ok(true)
    }

    pub(super) fn take_exchange(&mut self, link: LinkId, document: &DocumentKey) -> Exchange {
        let Some(state) = self.links.get_mut(&link) else { return Exchange::default() };
        let Some(exchange) = state.exchanges.remove(document) else {
            return Exchange::new(state.orphan_room.clone());
        };
        state.incomplete -= u64::from(exchange.is_incomplete());
        exchange
    }

    pub(super) fn put_exchange(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        exchange: Exchange,
    ) {
        let Some(state) = self.links.get_mut(&link) else { return };
        if state.exchanges.len() >= EXCHANGES_MAX {
            state.exchanges.clear();
            state.incomplete = 0;
        }
        state.incomplete += u64::from(exchange.is_incomplete());
        state.exchanges.insert(document.clone(), exchange);
    }
}

impl LinkState {
    /// Drops the exchange of a document.
    pub(super) fn forget(&mut self, document: &DocumentKey) {
        let forgotten = self.exchanges.remove(document);
        self.incomplete -= u64::from(forgotten.is_some_and(|exchange| exchange.is_incomplete()));
    }
}
