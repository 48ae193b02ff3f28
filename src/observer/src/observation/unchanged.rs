//! Recognizes unchanged documents without loading them.
//!
//! Devices resend or list all of their documents regularly and after every failover, and repeat their heads when they
//! poll or are probed. Loading a replica for each would evict the replicas of the documents that are being written.

use std::time::Instant;

use automerge::ChangeHash;
use automerge::sync::Message;
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::space::ReadError;

use super::exchange::{Announcement, Exchange};
use super::{LinkId, Observation};
use crate::document::replica::Replica;
use crate::document::{chunks, event};
use crate::journal::Journal;
use crate::reply::{SyncReply, Urgency};

impl<J: Journal> Observation<J> {
    /// Whether a snapshot is the current version of a document that isn't diverged. Only its heads are read.
    pub(super) fn is_current(
        &self,
        document: &DocumentKey,
        saved: &[u8],
    ) -> Result<bool, ReadError> {
        let Some(heads) = chunks::heads(saved) else { return Ok(false) };
        let has_heads = |replica: &Replica| {
            !replica.is_diverged() && heads.iter().all(|head| replica.holds(head))
        };
        if let Some(is_current) = self.replicas.peek(document, has_heads) {
            return Ok(is_current);
        }
        self.is_committed_version(document, &heads)
    }

    /// Handles a sync message that only repeats the committed heads. Returns `false` if it needs the replica.
    pub(super) fn process_unchanged(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        payload: &[u8],
        is_listed: bool,
        now: Instant,
    ) -> Result<bool, ReadError> {
        // A loaded replica may be ahead of the committed state.
        if self.replicas.peek(document, |_| ()).is_some() {
            return Ok(false);
        }
        let Ok(mut message) = chunks::catch_panic(|| Message::decode(payload)) else {
            return Ok(false);
        };
        if !message.changes.is_empty() || !self.is_committed_version(document, &message.heads)? {
            return Ok(false);
        }
        let exchange = self.links.get(&link).and_then(|state| state.exchanges.get(document));
        // An entry of a list gets no reply, so it needs no exchange either.
        if is_listed && exchange.is_none_or(Exchange::is_settled) {
            return Ok(true);
        }
        message.heads.sort_unstable();
        let announcement = Announcement {
            heads: message.heads,
            have: message.have,
            carried_changes: false,
            new_changes: 0,
            is_listed,
            is_wanted: false,
        };
        if exchange.is_some_and(|exchange| !exchange.can_confirm_unchanged(&announcement)) {
            return Ok(false);
        }
        let mut exchange = self.take_exchange(link, document);
        let urgency = if exchange.is_rechecked() { Urgency::Urgent } else { Urgency::Optional };
        if let Some(reply) = exchange.confirm_unchanged(&announcement, now) {
            let payload = reply.encode().into();
            self.replies.push(SyncReply { link, document: document.clone(), payload, urgency });
        }
        self.put_exchange(link, document, exchange);
        Ok(true)
    }

    fn is_committed_version(
        &self,
        document: &DocumentKey,
        heads: &[ChangeHash],
    ) -> Result<bool, ReadError> {
        let head = self.journal.document_head(&self.org, &self.app, document)?;
        Ok(head.is_some_and(|head| {
            !head.deleted && head.divergence.is_none() && head.heads == event::sorted(heads)
        }))
    }
}
