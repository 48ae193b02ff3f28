//! Handles snapshots, the whole documents that devices send for latest-only collections.

mod deferred;

use std::time::Instant;

use automerge::ChangeHash;
use peat_gateway_materialized::untrusted as chunks;
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::space::ReadError;

use super::Observation;
use super::links::LinkState;
use super::versions::{Origin, Transport, VersionError, Waited};
use crate::document::replica::Replica;
use crate::document::version::Version;
use crate::document_message::DocumentMessage;
use crate::journal::Journal;
use crate::moment::Moment;
use crate::reply::LinkId;
pub(super) use deferred::DeferredSnapshots;

impl<J: Journal> Observation<J> {
    /// Returns when the next deferred snapshot may be read; `None` if there is none.
    pub(crate) fn deferred_until(&self) -> Option<Instant> {
        self.deferred.due()
    }

    /// Records when the current event finished, which limits the share of the time that large snapshots get. Call it
    /// after each message, deferred snapshot and review.
    pub(crate) fn finish_event(&mut self, finished_at: Instant) {
        let took = finished_at.saturating_duration_since(self.now.instant);
        self.deferred.finish_event(took, finished_at);
    }

    /// Processes the next deferred snapshot, if one is due.
    ///
    /// # Errors
    /// As [`Observation::take`].
    pub(crate) fn process_deferred(&mut self, now: Moment) -> Result<(), ReadError> {
        self.now = now;
        if self.deferred.due().is_some_and(|due| due <= self.now.instant)
            && let Some((link, document, payload)) = self.deferred.take()
        {
            let delay = self.devices.probe_delay(link, &document, payload.len());
            let key = document.as_str().to_owned();
            let message = DocumentMessage::Snapshot { key, payload, is_listed: false };
            let ticket = self.output.newest_ticket();
            self.process_message((link, None), &document, message)?;
            let pending = self.pending(link, &document);
            let Some(peer) = self.links.key_of(link) else { return Ok(()) };
            self.devices.record_pending(peer, link, &document, pending, self.now.instant);
            if let Some(delay) = delay.filter(|_| self.output.newest_ticket() > ticket) {
                self.devices.record_push(link, &document, delay, self.now.instant);
            }
            self.release_if_closed(link);
        }
        Ok(())
    }

    /// Decides on the next version that has waited long enough for more evidence. Returns whether there was one.
    pub(super) fn decide_due_version(&mut self) -> Result<bool, ReadError> {
        let Some((link, document, version)) = self.undecided.take_due(self.now.instant) else {
            return Ok(false);
        };
        let Some(&LinkState { peer, device, .. }) = self.links.get(link) else { return Ok(true) };
        let waited = Some(Waited { is_live: version.is_live, is_outdated: version.is_outdated });
        let origin =
            Origin { link, device, document: &document, transport: Transport::Snapshot, waited };
        if !self.reviews.is_ignored(&document) {
            self.with_replica(link, &document, |this, replica| {
                this.process_snapshot(origin, replica, &version.saved).map(|()| true)
            })?;
        }
        let pending = self.pending(link, &document);
        self.devices.record_pending(peer, link, &document, pending, self.now.instant);
        self.release_if_closed(link);
        Ok(true)
    }

    /// Whether these sorted heads repeat the version of a link that is waiting. Any other version ends that wait.
    pub(super) fn repeats_undecided(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        heads: &[ChangeHash],
    ) -> bool {
        let Some(version) = self.undecided.get(link, document) else { return false };
        let is_repeated = heads == version.heads;
        if !is_repeated {
            self.undecided.remove(link, document);
        }
        is_repeated
    }

    /// Whether a snapshot with these heads is the current version of a document that isn't diverged.
    pub(super) fn is_current(
        &self,
        document: &DocumentKey,
        heads: &[ChangeHash],
    ) -> Result<bool, ReadError> {
        if heads.is_empty() {
            return Ok(false);
        }
        let has_heads = |replica: &Replica| {
            !replica.is_diverged() && heads.iter().all(|head| replica.holds(head))
        };
        if let Some(is_current) = self.replicas.peek(document, has_heads) {
            return Ok(is_current);
        }
        self.store.is_current(document, heads)
    }

    pub(super) fn process_snapshot(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        payload: &[u8],
    ) -> Result<(), VersionError> {
        self.deferred.record_decoded(payload.len());
        let Origin { link, document, .. } = origin;
        let announced = chunks::heads(payload);
        if let Some(heads) = &announced {
            if replica.is_partial() {
                self.store.recall(document, replica, &[], heads.clone())?;
            }
            if !self.process_heads(origin, replica, heads)? {
                self.metrics.snapshots_known.inc();
                return Ok(());
            }
            self.store.make_room(document, replica, &[])?;
            if let Some(changes) = replica.continuation(payload) {
                return self.process_continuation(origin, replica, heads, &changes);
            }
        }
        let version = match Version::read(payload, self.store.aging) {
            Ok(version) => version,
            Err(error) => {
                self.reject_message(link, document, &error);
                return Ok(());
            }
        };
        if replica.is_partial() {
            self.store.recall(document, replica, version.nodes(), Vec::new())?;
        }
        if announced.is_some() || self.process_heads(origin, replica, &version.heads())? {
            self.process_version(origin, replica, version)?;
        }
        Ok(())
    }
}
