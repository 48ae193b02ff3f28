//! Deletions as versions: tombstones, the gateway's own deletions, and what brings a document back. (ADR 0062)
//!
//! A relay that was offline during a deletion returns with its copy, and another delivers a tombstone that is older
//! than the last write. Applied in the order of arrival, the first would resurrect the document, and the second would
//! hide a write.

use std::cmp::Ordering;
use std::collections::HashMap;
use std::time::Duration;

use bytes::Bytes;
use peat_gateway_mesh::tombstone::Tombstone;
use peat_gateway_state::command::NewEvent;
use peat_gateway_state::ids::{DocumentKey, Hash32, PublicKey};
use peat_gateway_state::record::{Deletion, DeletionReason};
use peat_gateway_state::space::ReadError;

use super::{Origin, Transport, VersionError, Waited};
use crate::device::Pending;
use crate::device::timing::{REORDER_WINDOW, SPREAD_TIME};
use crate::document::event;
use crate::document::replica::Replica;
use crate::document::rule::{Decision, Gap, Position, Report, decide};
use crate::document::version::Version;
use crate::document_message::DocumentMessage;
use crate::journal::Journal;
use crate::moment::Moment;
use crate::observation::Observation;
use crate::reply::{GATEWAY, LinkId};

/// The content of a version that is a deletion.
pub(crate) const TOMBSTONE_CONTENT: &str = "null";
/// Maximum number of unconfirmed deletions. The documents of further ones stay.
const UNCONFIRMED_DELETIONS_MAX: usize = 10_000;

/// The live documents whose holder has reported an old tombstone for them, by that device's key.
///
/// A device resends its tombstones even after it has written the document again. Only a list shows which it is.
pub(crate) type UnconfirmedDeletions = HashMap<(PublicKey, DocumentKey), UnconfirmedDeletion>;

/// A tombstone that waits for a list.
pub(crate) struct UnconfirmedDeletion {
    payload: Bytes,
    deleted_by: String,
    /// Whether the rule is yet to decide on it. Otherwise it is known or outdated.
    pub(crate) is_postponed: bool,
}

impl<J: Journal> Observation<J> {
    /// Processes a tombstone, even if its document is on hold: deletion fixes that, and a device announces it only once.
    pub(in crate::observation) fn take_tombstone(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        message: DocumentMessage,
    ) -> Result<(), ReadError> {
        let Some(state) = self.links.get_mut(link) else { return Ok(()) };
        let DocumentMessage::Tombstone { payload, deleted_by, .. } = &message else {
            return Ok(());
        };
        let key = state.peer;
        let device = state.device;
        let hash = event::tombstone_hash(payload);
        let is_repeated = !state.probes.record_deleted(document, hash);
        if self.reviews.is_ignored(document) {
            return Ok(());
        }
        // Devices resend all their tombstones. Loading a replica for each would evict the replicas of live documents.
        let is_known = self.store.new_tombstone(document, hash)?.is_none();
        if is_known && is_repeated {
            return Ok(());
        }
        let head = self.store.head(document)?;
        let deleted_at = deleted_at(payload, self.now);
        let is_uncommitted = self.replicas.uncommitted_ticket(document).is_some();
        if head.is_none() && !is_uncommitted && self.store.may_have_forgotten(deleted_at)? {
            return Ok(());
        }
        self.undecided.remove(link, document);
        let holder = |this: &Self| {
            let live =
                |one: &Replica| one.versions.holders.first().copied().filter(|_| !one.is_deleted());
            let stored = || head.as_ref().filter(|head| !head.deleted).and_then(|head| head.holder);
            let holder = this.replicas.peek(document, live).unwrap_or_else(stored);
            holder.map(|key| this.devices.identities.holder(key))
        };
        let payload = payload.clone();
        let deleted_by = deleted_by.clone();
        let mut pending = None;
        if !is_known
            || is_uncommitted
            || head.as_ref().is_some_and(|head| head.divergence.is_some())
        {
            self.process_message((link, None), document, message)?;
            pending = self.replicas.uncommitted_ticket(document).map(Pending::Uncommitted);
        } else if holder(self).is_some_and(|holder| holder != device) {
            // The device may have announced a version of the live document that is yet to arrive.
            return Ok(());
        }
        if holder(self) == Some(device)
            && !is_repeated
            && self.unconfirmed_deletions.len() < UNCONFIRMED_DELETIONS_MAX
        {
            let deletion = UnconfirmedDeletion { payload, deleted_by, is_postponed: false };
            self.unconfirmed_deletions.entry((key, document.clone())).or_insert(deletion);
        }
        if self.unconfirmed_deletions.contains_key(&(key, document.clone())) {
            pending = Some(Pending::Dropped(Some(self.now.instant + REORDER_WINDOW)));
        }
        self.devices.record_pending(key, link, document, pending, self.now.instant);
        Ok(())
    }

    /// Applies the rule to a tombstone.
    pub(in crate::observation) fn process_tombstone(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        payload: &[u8],
        deleted_by: String,
    ) -> Result<(), VersionError> {
        let Origin { link, device, document, .. } = origin;
        let hash = event::tombstone_hash(payload);
        let deleted_at = deleted_at(payload, self.now);
        // A deletion by the gateway or by a later tombstone keeps out more old copies than this one would.
        let is_covered =
            replica.deletion().filter(|_| replica.is_deleted()).is_some_and(|deletion| {
                match deletion.tombstone {
                    Some((_, at)) => at > deleted_at,
                    None => deletion.reason != DeletionReason::Ignored,
                }
            });
        let Some(id) = self
            .store
            .new_tombstone(document, hash)?
            .filter(|id| !is_covered && !replica.has_event(id))
        else {
            return if replica.is_deleted() {
                self.move_holder(origin, replica, Position::Current, &[])
            } else {
                Ok(())
            };
        };
        let arrived_at = if replica.newest_ticket <= self.output.committed() {
            self.store.head(document)?.map_or(0, |head| head.last_modified)
        } else {
            self.now.unix_ms
        };
        let has_content = !replica.is_deleted() && !replica.is_new();
        if has_content && deleted_at < arrived_at {
            let fields = self.reviews.version_fields(document);
            let order = (!fields.is_empty())
                .then(|| replica.fields().compare_with_time(deleted_at, fields))
                .flatten();
            let report = self.report(origin, replica, true);
            // Only a device that had the current version can have deleted that one.
            let is_write = report.position == Position::Current;
            let order = order.map(Ordering::reverse);
            // Any device passes on tombstones, and this one is late.
            match decide(Report { order, is_write, is_relay: true, gap: Gap::Certain, ..report }) {
                Decision::Ignore => {
                    return self.move_holder(origin, replica, Position::Superseded, &[]);
                }
                Decision::Diverge if self.may_still_dissent(origin, replica) => return Ok(()),
                Decision::Diverge => {
                    return self.add_alternative(
                        origin,
                        replica,
                        vec![hash],
                        Some(TOMBSTONE_CONTENT.to_owned()),
                        Vec::new(),
                    );
                }
                _ if is_write && order.is_none() && self.postpone(origin, payload, &deleted_by) => {
                    return Ok(());
                }
                Decision::Replace | Decision::ReplaceAndDiverge => {}
            }
        }
        replica.record_event(id);
        let is_live = self.links.is_live(link, self.now.instant)
            || self.device_versions.is_live_on(document, device, link);
        self.learn_deleter(origin, replica, is_live);
        self.undecided.record_current(document, &[], is_live);
        self.delete(
            link,
            document,
            replica,
            hash,
            Deletion::by_tombstone(hash, deleted_at),
            Some(deleted_by),
        );
        self.device_versions.settle(document, device, Position::Current);
        Ok(())
    }

    /// Whether a device holds an alternative, and hasn't reported the document on this link. It resends its tombstone first,
    /// even if it wrote the alternative later, which would then pass for a replaced version.
    fn may_still_dissent(&mut self, origin: Origin<'_>, replica: &Replica) -> bool {
        let Origin { link, device, document, .. } = origin;
        replica.versions.alternatives.iter().any(|one| one.holders.contains(&device))
            && !self.device_versions.is_live_on(document, device, link)
    }

    /// Makes a holder's late tombstone wait for a list if it is older than the connection. Returns whether it did.
    fn postpone(&mut self, origin: Origin<'_>, payload: &[u8], deleted_by: &str) -> bool {
        let Origin { link, document, waited, .. } = origin;
        let Some(state) = self.links.get(link) else { return false };
        let connected_for = self.now.instant.saturating_duration_since(state.connected_at);
        let connected_at = self.now.unix_ms.saturating_sub(connected_for.as_millis() as u64);
        let is_postponed = waited.is_none()
            && deleted_at(payload, self.now) < connected_at
            && self.unconfirmed_deletions.len() < UNCONFIRMED_DELETIONS_MAX;
        if is_postponed {
            let payload = Bytes::copy_from_slice(payload);
            let deleted_by = deleted_by.to_owned();
            let deletion = UnconfirmedDeletion { payload, deleted_by, is_postponed };
            self.unconfirmed_deletions.insert((state.peer, document.clone()), deletion);
        }
        is_postponed
    }

    /// Records that a device's tombstone is about to become current. Tombstones spread faster than anything else, so
    /// who sends one first says nothing about who writes the document.
    fn learn_deleter(&mut self, origin: Origin<'_>, replica: &Replica, is_live: bool) {
        let evidence = self.evidence(origin, replica);
        if !evidence.is_relay || evidence.source.is_none_or(|source| source == origin.device) {
            self.learn_source(origin, replica, is_live);
        } else if let Some(holder) = replica.versions.holders.first() {
            self.device_versions.assume_source(origin.document, *holder, self.now.instant);
        }
    }

    /// Deletes a document whose holder turned out to have only its tombstone.
    pub(crate) fn confirm_suspect(
        &mut self,
        key: PublicKey,
        document: DocumentKey,
        now: Moment,
    ) -> Result<(), ReadError> {
        self.now = now;
        let Some(UnconfirmedDeletion { payload, deleted_by, is_postponed }) =
            self.unconfirmed_deletions.remove(&(key, document.clone()))
        else {
            return Ok(());
        };
        let device = self.devices.identities.holder(key);
        let link = self.links.link_of(&device).unwrap_or(GATEWAY);
        let mut deletion =
            Deletion::by_tombstone(event::tombstone_hash(&payload), deleted_at(&payload, now));
        self.with_replica(link, &document, |this, replica| {
            if is_postponed {
                let transport = Transport::Snapshot;
                let document = &document;
                let waited = Some(Waited { is_live: false, is_outdated: false });
                let origin = Origin { link, device, document, transport, waited };
                return this
                    .process_tombstone(origin, replica, &payload, deleted_by)
                    .map(|()| true);
            }
            let others = this.other_holders(&document, replica, device);
            let is_held = others.iter().any(|holder| this.links.is_connected(holder));
            if !replica.is_deleted()
                && replica.versions.holders.first() == Some(&device)
                && !is_held
            {
                let fields = this.reviews.version_fields(&document);
                let content = replica.fields();
                // An absent device may still have a version that is newer than the tombstone.
                let is_newer =
                    |(_, at)| content.compare_with_time(at, fields) == Some(Ordering::Greater);
                deletion.last_version =
                    content.version(fields).filter(|_| deletion.tombstone.is_some_and(is_newer));
                this.delete(
                    link,
                    &document,
                    replica,
                    event::unique_hash(),
                    deletion,
                    Some(deleted_by),
                );
            }
            Ok(true)
        })
    }

    /// Deletes a document on the gateway's own behalf.
    pub(in crate::observation) fn remove(
        &mut self,
        document: &DocumentKey,
        replica: &mut Replica,
        reason: DeletionReason,
    ) {
        let mut deletion = Deletion::by_gateway(reason);
        let fields =
            [self.reviews.version_fields(document), self.reviews.default_version_fields(document)]
                .concat();
        if matches!(
            reason,
            DeletionReason::Expired | DeletionReason::Unheld | DeletionReason::SoftDeleted
        ) && !fields.is_empty()
        {
            deletion.last_version = match replica.deletion() {
                Some(earlier) => earlier.last_version.clone(),
                None => replica.fields().version(&fields),
            };
        }
        let is_asked_for = self.reviews.policy(document).is_some_and(|policy| policy.soft_delete);
        deletion.keeps_history =
            (reason == DeletionReason::SoftDeleted && !is_asked_for).then_some(true);
        self.delete(GATEWAY, document, replica, event::unique_hash(), deletion, None);
    }

    /// Deletes a document, with an event that has the change hash `hash`.
    pub(in crate::observation) fn delete(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        replica: &mut Replica,
        hash: Hash32,
        deletion: Deletion,
        deleted_by: Option<String>,
    ) {
        let event = NewEvent::of_deletion(hash, &deletion, deleted_by);
        // Without a tombstone, the devices still have the document, and what they have announced is still to come.
        if deletion.reason == DeletionReason::Tombstone
            || deletion.reason == DeletionReason::Ignored
        {
            self.forget_exchanges(document);
            self.devices.record_deleted(document);
        }
        replica.delete(deletion);
        self.device_versions.supersede(document);
        self.enqueue(link, document, replica, vec![event]);
    }

    /// Whether a version that the gateway knew before the deletion may bring the document back.
    pub(super) fn may_restore(&mut self, origin: Origin<'_>, replica: &Replica) -> bool {
        let sent = self.links.tombstone(origin.link, origin.document);
        let has_both = match replica.deletion() {
            Some(deletion) if deletion.reason == DeletionReason::Ignored => return true,
            Some(Deletion { tombstone: Some(_), last_version: Some(_), .. }) => return true,
            Some(deletion) => sent.is_some() && sent == deletion.tombstone.map(|(hash, _)| hash),
            None => sent.is_some(),
        };
        // Any other device is lagging. One with the tombstone rejects sync messages, so only a snapshot counts.
        has_both
            && origin.transport == Transport::Snapshot
            && self.report(origin, replica, false).is_from_writer()
    }

    /// Applies the rule to a version of a deleted document.
    pub(super) fn process_after_deletion(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        version: Version,
    ) -> Result<(), VersionError> {
        let Origin { link, document, .. } = origin;
        let deletion = replica.deletion().cloned();
        let is_tombstone =
            deletion.as_ref().is_none_or(|deletion| deletion.reason == DeletionReason::Tombstone);
        if is_tombstone
            && !replica.is_diverged()
            && !self.has_outlasted_tombstone(origin, replica, &version)?
        {
            return Ok(());
        }
        let is_new = self.learn_report(origin, replica, &version)?;
        let fields = self.reviews.version_fields(document);
        let defaults = self.reviews.default_version_fields(document);
        let content = (!fields.is_empty() || self.reviews.has_soft_deletes(document))
            .then(|| version.fields());
        if self.reviews.has_soft_deletes(document)
            && content.as_ref().is_some_and(|content| content.is_soft_deleted())
        {
            return self.ignore(origin, replica, &version);
        }
        let mut is_by_default = false;
        let order = content.zip(deletion).and_then(|(content, deletion)| {
            is_by_default = deletion
                .last_version
                .as_ref()
                .is_some_and(|(field, _)| defaults.contains(field) && !fields.contains(field));
            match (&deletion.last_version, deletion.tombstone) {
                (Some(last), None) => content.compare_with_version(last),
                (Some(last), Some(_)) => {
                    content.compare_with_version(last).map(|order| order.then(Ordering::Greater))
                }
                (None, Some((_, deleted_at))) => content.compare_with_time(deleted_at, fields),
                (None, None) => None,
            }
        });
        let is_outdated = origin.waited.is_some_and(|waited| waited.is_outdated);
        let order = order.or_else(|| is_outdated.then_some(Ordering::Less));
        let mut report = Report { order, is_write: true, ..self.report(origin, replica, is_new) };
        let has_tombstone = self.links.tombstone(link, document).is_some();
        if report.is_from_writer() && has_tombstone && is_new {
            // It wrote the document after it deleted it, whatever time the content has.
            report.order = None;
        }
        if is_new && replica.has_history() && self.store.is_continued_by(document, &version)? {
            // The device has undone the deletion, whatever its clock says.
            report.order = Some(Ordering::Greater);
        }
        // A version that revives the document gets no mark, so any doubt keeps it deleted.
        report.is_relay = !self.evidence(origin, replica).has_streak;
        if !report.is_live {
            report.gap = Gap::Certain;
        }
        // Otherwise, no device disagrees with the version.
        report.is_held &= is_tombstone && !has_tombstone;
        report.is_reset = self.is_reset(origin, report.order.filter(|_| is_new));
        let decision = match decide(report) {
            // The event of a deletion has no `versions`, so only the mark can show what has lost.
            Decision::Ignore if is_by_default && is_new && !is_outdated => Decision::Diverge,
            decision => decision,
        };
        if self.waits(origin, replica, &version, report, decision) {
            return Ok(());
        }
        match decision {
            Decision::Ignore => self.ignore(origin, replica, &version),
            Decision::Diverge => self.diverge(origin, replica, &version),
            // Holding a tombstone is no objection to a later write.
            Decision::Replace | Decision::ReplaceAndDiverge => {
                self.supersede(origin, replica, version, report, None)
            }
        }
    }

    /// Whether a device still has a version after the tombstone has had time to reach it. If not, it is probed again.
    fn has_outlasted_tombstone(
        &mut self,
        origin: Origin<'_>,
        replica: &Replica,
        version: &Version,
    ) -> Result<bool, ReadError> {
        let Origin { link, document, .. } = origin;
        let mut is_recreated = true;
        // Not only the roots, which retention may have forgotten.
        for node in version.nodes().iter().rev() {
            is_recreated = is_recreated && !self.store.knows(document, replica, &[node.hash])?;
        }
        // A device that responds to a request for changes has proved that it still has the document.
        if is_recreated && origin.transport == Transport::Sync {
            return Ok(true);
        }
        let delay = if is_recreated { REORDER_WINDOW } else { SPREAD_TIME };
        if self.deleted_for(document, replica)? > delay {
            return Ok(true);
        }
        // A device that has the tombstone ignores the probe, so the document stays outstanding until it is listed.
        self.links.recheck(link, document, self.now.instant);
        Ok(false)
    }

    /// Returns how long ago a document was deleted; zero until the deletion is committed.
    pub(in crate::observation) fn deleted_for(
        &self,
        document: &DocumentKey,
        replica: &Replica,
    ) -> Result<Duration, ReadError> {
        if replica.newest_ticket <= self.output.committed() {
            self.store.deleted_for(document, self.now.unix_ms)
        } else {
            Ok(Duration::ZERO)
        }
    }
}

/// Returns a tombstone's Unix time in ms, by the clock of the deleting device; `now` if it can't be decoded.
fn deleted_at(payload: &[u8], now: Moment) -> u64 {
    Tombstone::decode(payload).map_or(now.unix_ms, |tombstone| tombstone.deleted_at_ms)
}
