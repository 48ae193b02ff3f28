//! Recognizes unchanged documents without loading them.
//!
//! Devices resend or list all of their documents regularly, and after every failover. Loading a replica for each
//! would evict the replicas of the documents that are being written.

use automerge::ChangeHash;
use automerge::sync::Message;
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::space::ReadError;

use super::exchange::Exchange;
use super::{LinkId, Observation};
use crate::document::replica::Replica;
use crate::document::{chunks, event};
use crate::journal::Journal;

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

    /// Whether a sync message in a list only repeats the committed heads, and so needs neither a replica nor a reply.
    pub(super) fn is_unchanged_entry(
        &self,
        link: LinkId,
        document: &DocumentKey,
        payload: &[u8],
    ) -> Result<bool, ReadError> {
        let exchange = self.links.get(&link).and_then(|state| state.exchanges.get(document));
        // A loaded replica may be ahead of the committed state.
        let is_loaded = self.replicas.peek(document, |_| ()).is_some();
        if is_loaded || !exchange.is_none_or(Exchange::is_settled) {
            return Ok(false);
        }
        let Ok(message) = chunks::catch_panic(|| Message::decode(payload)) else {
            return Ok(false);
        };
        Ok(message.changes.is_empty() && self.is_committed_version(document, &message.heads)?)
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
