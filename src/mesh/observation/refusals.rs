//! Refuses a document's changes, from one link or from all links.

use std::time::Instant;

use peat_gateway_state::ids::DocumentKey;

use super::{LinkId, Observation};
use crate::mesh::document::chunks::ChunkError;
use crate::mesh::journal::Journal;

/// A link is closed after this many malformed frames.
pub(in crate::mesh) const MALFORMED_MAX: u32 = 100;

impl<J: Journal> Observation<J> {
    /// Refuses a node's message, with an alarm if the message is too large. Other links keep
    /// syncing the document.
    pub(super) fn refuse(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        error: &ChunkError,
        now: Instant,
    ) {
        if matches!(error, ChunkError::TooLarge(_)) {
            self.leave_alone(link, document, &error.to_string(), now);
        } else {
            tracing::debug!(%error, %document, "what a node sent made no sense");
        }
        self.malformed(link);
    }

    /// Puts the document on hold for a link whose changes spoilt the replica. Other links get a
    /// rebuilt replica.
    pub(super) fn spoilt(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        reason: &str,
        now: Instant,
    ) {
        self.leave_alone(link, document, reason, now);
        self.settled_first = self.newest_ticket;
        // The next replica may not have all that the exchanges name as shared. Answers that wait stay true.
        self.links.values_mut().for_each(|state| state.forget(document));
    }

    /// Puts the document on hold for this link only.
    pub(super) fn leave_alone(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        reason: &str,
        now: Instant,
    ) {
        self.metrics.documents_unanswered.inc();
        let Some(state) = self.links.get_mut(&link) else { return };
        if state.refused.hold(document, now) {
            tracing::error!(
                org = %self.org, app = %self.app, %document, link, reason,
                "a node's changes of a document are not taken; the mesh keeps them until this is solved"
            );
        }
    }

    pub(super) fn hold(&mut self, document: &DocumentKey, reason: &str, now: Instant) {
        self.replicas.take(document);
        self.forget_exchanges(document);
        self.metrics.documents_unanswered.inc();
        if self.held.hold(document, now) {
            tracing::error!(
                org = %self.org, app = %self.app, %document, reason,
                "a document is left unanswered; the mesh keeps its changes until this is solved"
            );
        }
    }

    /// Whether documents that were left unanswered can be tried again, for which their nodes must be asked.
    pub(in crate::mesh) fn takes_again(&mut self, now: Instant) -> bool {
        self.held.take_missed(now)
    }

    pub(super) fn forget_exchanges(&mut self, document: &DocumentKey) {
        self.links.values_mut().for_each(|state| state.forget(document));
        self.waiting.forget_document(document);
    }

    pub(super) fn malformed(&mut self, link: LinkId) {
        self.metrics.frames_malformed.inc();
        let Some(state) = self.links.get_mut(&link) else { return };
        state.malformed += 1;
        if state.malformed == MALFORMED_MAX + 1 {
            self.closing.push(link);
        }
    }
}
