//! Gathers the evidence about a version with a separate history, and carries out the rule's decision.
//!
//! A latest-only document starts a new history with each write, so Automerge can't order two versions. If the last to
//! arrive won, a lagging relay would roll the document back.

use std::cmp::Ordering;

use peat_gateway_control::documents::version_fields::Content;
use peat_gateway_mesh::value_wrapper;
use peat_gateway_state::command::NewEvent;
use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::record::{Alternative, Divergence};
use peat_gateway_state::space::ReadError;

use super::undecided::{DECISION_DELAY, UndecidedVersion};
use super::{Origin, Transport, VersionError, remove_holders};
use crate::document::event;
use crate::document::replica::Replica;
use crate::document::rule::{Decision, Gap, Position, Report, decide};
use crate::document::version::Version;
use crate::journal::Journal;
use crate::observation::Observation;
use crate::observation::links::LinkState;

impl<J: Journal> Observation<J> {
    /// Applies the rule to a version with a history that the current version lacks.
    pub(super) fn process_other_history(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        version: Version,
    ) -> Result<(), VersionError> {
        let document = origin.document;
        let heads = version.heads();
        if replica.is_deleted() {
            return self.process_after_deletion(origin, replica, version);
        }
        let is_new = self.learn_report(origin, replica, &version)?;
        let compare = |fields: &[String]| {
            (!fields.is_empty())
                .then(|| version.fields().compare(&replica.fields(), fields))
                .flatten()
        };
        let by_policy = compare(self.reviews.version_fields(document));
        let by_field = by_policy
            .or_else(|| compare(self.reviews.default_version_fields(document)))
            .filter(|order| order.is_ne());
        let is_by_default = by_policy.is_none() && by_field.is_some();
        let current = replica.state().content_text();
        let mut report = self.report(origin, replica, is_new);
        let is_outdated = origin.waited.is_some_and(|waited| waited.is_outdated)
            && (report.is_write && report.is_relay && self.has_connected_rival(origin, replica));
        let is_revert = !is_new
            && report.position == Position::Current
            && heads.iter().all(|head| !replica.holds(head))
            && replica.versions.alternatives.iter().all(|one| one.heads != event::sorted(&heads));
        // A write on top of the current version is later than it, even if the writer's clock went back.
        report.order = if replica.is_contained_in(&version) && heads.len() == 1 {
            Some(Ordering::Greater)
        } else {
            by_field.or_else(|| (current == version.content_text()).then_some(Ordering::Greater))
        };
        report.is_reset = self.is_reset(origin, report.order.filter(|_| is_new));
        if (is_outdated && report.is_live)
            || (is_revert && self.is_known_older(origin, replica, report))
        {
            report.order.get_or_insert(Ordering::Less);
        } else if is_outdated {
            // The source may only be catching up with a writer that has returned.
            report.gap = Gap::Certain;
        }
        if is_new && replica.is_contained_in(&version) {
            // Relays that merge each write into their copy report this. An absent holder's changes are all part of it.
            report.position = Position::Current;
            report.is_held = self.has_connected_rival(origin, replica);
        }
        // Nothing shows whether the device was restored, or has got back a version that an old copy had replaced.
        report.is_held |= is_revert && (!report.is_live || self.is_late_copy(origin, report));
        let is_alternative =
            replica.versions.alternatives.iter().any(|one| one.heads == event::sorted(&heads));
        // A write that loses by a field that nobody has chosen may be the later one, from a device with a slow clock.
        let is_contested =
            is_by_default && !is_outdated && (is_alternative || (is_new && report.is_live));
        let decision = match decide(report) {
            Decision::Ignore if is_contested => Decision::Diverge,
            decision => decision,
        };
        if self.waits(origin, replica, &version, report, decision) {
            return Ok(());
        }
        match decision {
            Decision::Diverge => self.diverge(origin, replica, &version),
            Decision::Ignore if (by_field.is_some() && !is_by_default) || !is_new => {
                self.ignore(origin, replica, &version)
            }
            Decision::Ignore => {
                // The gateway had missed it, and may have missed others.
                self.device_versions.record_gap(document, self.now.instant);
                // It may have been another writer's, so sinks get to see it.
                let heads = event::sorted(&heads);
                let content = Some(version.content_text());
                self.ignore(origin, replica, &version)?;
                self.report_losers(
                    origin,
                    replica,
                    vec![Alternative { heads, holders: Vec::new(), content }],
                )
            }
            Decision::Replace => self.supersede(origin, replica, version, report, None),
            Decision::ReplaceAndDiverge => {
                self.supersede(origin, replica, version, report, Some(current))
            }
        }
    }

    /// Records that the rule is about to decide on a version. Returns whether the gateway sees it for the first time.
    pub(super) fn learn_report(
        &mut self,
        origin: Origin<'_>,
        replica: &Replica,
        version: &Version,
    ) -> Result<bool, ReadError> {
        let Origin { device, document, .. } = origin;
        let heads = version.heads();
        let is_new = !self.store.knows(document, replica, &heads)?;
        if is_new {
            self.device_versions.record_lead(document, device, event::snapshot_hash(&heads));
            if !self.is_live(origin) {
                self.device_versions.record_gap(document, self.now.instant);
            }
        }
        Ok(is_new)
    }

    /// Records how the version field orders a new version. Returns [`Report::is_reset`].
    pub(super) fn is_reset(&mut self, origin: Origin<'_>, order: Option<Ordering>) -> bool {
        order == Some(Ordering::Less)
            && self.device_versions.record_regression(origin.document, origin.device)
            && !origin.waited.is_some_and(|waited| waited.is_outdated)
    }

    /// Whether the writer has gone back to a version that it certainly replaced with a later one.
    fn is_known_older(&mut self, origin: Origin<'_>, replica: &Replica, report: Report) -> bool {
        let evidence = self.evidence(origin, replica);
        // After a gap, the successor may itself have been an old copy.
        let is_ordered = match evidence.gap {
            Gap::None => true,
            Gap::Possible => !report.is_live || evidence.has_streak,
            Gap::Certain => false,
        };
        is_ordered
            && report.is_from_writer()
            && !self.device_versions.may_be_reordered(origin.document, origin.device)
    }

    /// Whether a relay has gone back to a replaced version, and not merely reported two versions out of order.
    fn is_late_copy(&mut self, origin: Origin<'_>, report: Report) -> bool {
        report.is_relay && !self.device_versions.may_be_reordered(origin.document, origin.device)
    }

    /// Returns the inputs to the rule for a version without proof of its order. `is_new` is set if the gateway sees it for
    /// the first time.
    pub(super) fn report(&mut self, origin: Origin<'_>, replica: &Replica, is_new: bool) -> Report {
        let device = origin.device;
        let evidence = self.evidence(origin, replica);
        let succeeds = |source| self.devices.identities.succeeds(device, source);
        let is_replacement = is_new && evidence.source.is_some_and(succeeds);
        let is_live = self.is_live(origin);
        Report {
            order: None,
            is_reset: false,
            is_write: is_new,
            is_live,
            is_source: is_replacement || evidence.source == Some(device),
            is_relay: evidence.is_relay && !is_replacement,
            position: self.position(origin, replica),
            gap: if is_live { evidence.gap } else { evidence.gap_since_report },
            is_held: !self.rivals(origin, replica).is_empty(),
        }
    }

    /// Whether another connected device holds the current version.
    fn has_connected_rival(&self, origin: Origin<'_>, replica: &Replica) -> bool {
        self.rivals(origin, replica).iter().any(|holder| self.links.is_connected(holder))
    }

    /// Postpones a divergence that a relay's snapshot would cause, and probes the source. Returns whether it did.
    pub(super) fn waits(
        &mut self,
        origin: Origin<'_>,
        replica: &Replica,
        version: &Version,
        report: Report,
        decision: Decision,
    ) -> bool {
        let Origin { link, device, document, .. } = origin;
        // A device that syncs change by change would resend a version that isn't acknowledged.
        let may_wait = origin.transport == Transport::Snapshot && origin.waited.is_none();
        // Absent holders bring no evidence, so a version that will become current doesn't wait for them.
        let is_contested = decision == Decision::ReplaceAndDiverge
            && !replica.is_deleted()
            && self.has_connected_rival(origin, replica);
        let is_diverging = decision == Decision::Diverge || is_contested;
        let may_be_lagging = if report.is_reset {
            // A relay that catches up passes on the versions that the gateway missed, which looks the same at first.
            self.device_versions.reset_for(document, device, self.now.instant) < DECISION_DELAY
        } else {
            report.is_relay
        };
        if !may_wait || !is_diverging || !may_be_lagging {
            return false;
        }
        let heads = version.heads();
        let saved = version.save().into();
        if !self.undecided.insert(
            link,
            document,
            UndecidedVersion { heads, saved, is_live: report.is_live, is_outdated: false },
            self.now.instant,
        ) {
            return false;
        }
        // If a backlog is about to win, a write that follows it must not fare worse because of the gap that it revealed.
        self.device_versions.of(document, device).is_live |= !is_contested;
        if !replica.is_deleted()
            && let Some(source) = self.evidence(origin, replica).source
            && self.holds(document, replica, source)
        {
            self.links.recheck_device(&source, document, self.now.instant);
        }
        true
    }

    /// Treats a version as one that has been replaced.
    pub(super) fn ignore(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        version: &Version,
    ) -> Result<(), VersionError> {
        // Only the replica learns the hashes, because a stale copy isn't worth an event.
        replica.record_alternative(version);
        self.move_holder(origin, replica, Position::Superseded, &version.heads())
    }

    /// Makes a version the current one. With `displaced`, the previous content becomes an alternative.
    pub(super) fn supersede(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        version: Version,
        report: Report,
        displaced: Option<String>,
    ) -> Result<(), VersionError> {
        let Origin { link, device, document, .. } = origin;
        let mut next = self.remaining_versions(origin, replica, &version, report);
        let mut holders = self.other_holders(document, replica, device);
        if holders.iter().any(|holder| self.links.is_connected(holder)) {
            holders.retain(|holder| self.links.is_connected(holder));
        }
        self.learn_source(origin, replica, report.is_live);
        if replica.is_deleted() || !replica.is_contained_in(&version) {
            self.device_versions.supersede(document);
            next.holders.clear();
        }
        if displaced.is_some() {
            for holder in &holders {
                let holding = self.device_versions.of(document, *holder);
                holding.position = Position::Alternative;
                holding.has_copied |= report.is_live && !report.is_relay;
            }
            next.alternatives.push(Alternative {
                heads: event::sorted(&replica.heads()),
                holders,
                content: displaced,
            });
        }
        self.replace(origin, replica, version)?;
        self.device_versions.settle(document, device, Position::Current);
        self.confirm_undecided(origin, replica, report.is_live && report.is_source);
        next.holders.insert(0, device);
        self.record_versions(link, document, replica, next, Vec::new())
    }

    /// Returns the holders and alternatives that a new version doesn't make obsolete.
    fn remaining_versions(
        &mut self,
        origin: Origin<'_>,
        replica: &Replica,
        version: &Version,
        report: Report,
    ) -> Divergence {
        let Origin { device, document, .. } = origin;
        let mut next = replica.versions.clone();
        remove_holders(&mut next, |holder| *holder == device);
        if next.alternatives.is_empty() {
            return next;
        }
        if report.is_live && report.is_write {
            // A live write is later than anything that an absent device has reported, or that a relay holds. So is
            // any version of a device that has written nothing during several of them.
            let holders = next.alternatives.iter().flat_map(|one| &one.holders).copied();
            let has_streak = self.evidence(origin, replica).has_streak;
            let is_relay = |holder: &PublicKey| {
                report.is_source
                    && (has_streak || self.device_versions.of(document, *holder).has_copied)
            };
            let relays: Vec<PublicKey> = holders.filter(is_relay).collect();
            relays.iter().for_each(|relay| {
                self.device_versions.of(document, *relay).position = Position::Superseded
            });
            remove_holders(&mut next, |holder| {
                !self.links.is_connected(holder) || relays.contains(holder)
            });
        }
        let fields = self.reviews.version_fields(document);
        if !fields.is_empty() {
            let content = version.fields();
            let unwrapped = |text: &String| value_wrapper::unwrap_content(text.as_bytes());
            let parse = |text| Content::parse(&unwrapped(text).unwrap_or_else(|| text.clone()));
            let is_older = |text| parse(text).compare(&content, fields) == Some(Ordering::Less);
            let older: Vec<bool> = next
                .alternatives
                .iter()
                .map(|one| one.content.as_ref().is_some_and(is_older))
                .collect();
            let mut older = older.into_iter();
            next.alternatives.retain(|_| older.next() == Some(false));
        }
        next
    }

    /// Makes the relays whose waiting version has become current its holders.
    fn confirm_undecided(&mut self, origin: Origin<'_>, replica: &Replica, is_live_write: bool) {
        let Origin { document, .. } = origin;
        self.links.cancel_recheck(origin.link, document);
        for link in self.undecided.record_current(document, &replica.heads(), is_live_write) {
            let Some(&LinkState { peer, device, .. }) = self.links.get(link) else { continue };
            self.device_versions.record_held(document, device);
            self.devices.record_pending(peer, link, document, None, self.now.instant);
            self.release_if_closed(link);
        }
    }

    /// Makes the version that an operator chose the current one, and ends the divergence.
    pub(super) fn adopt_chosen(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        version: Version,
    ) -> Result<(), VersionError> {
        let Origin { link, device, document, .. } = origin;
        self.reviews.finish_request(document);
        self.device_versions.supersede(document);
        self.device_versions.record_write(document, device, Gap::None, self.now.instant);
        let event = replica.replace(version, event::unique_hash())?;
        self.enqueue(link, document, replica, vec![event]);
        self.device_versions.settle(document, device, Position::Current);
        let agreed = Divergence { holders: vec![device], alternatives: Vec::new() };
        self.record_versions(link, document, replica, agreed, Vec::new())
    }

    /// Enqueues the events that replace the replica's content.
    fn replace(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        version: Version,
    ) -> Result<(), VersionError> {
        let heads = version.heads();
        let may_repeat = self.store.may_repeat(origin.document, replica, &heads)?;
        let events: Vec<NewEvent> = match origin.transport {
            // The history of an erased document has the values that were erased.
            Transport::Sync if !replica.is_erased && replica.is_all_new(&version) => {
                replica.replay(&version, may_repeat)?
            }
            _ => vec![replica.replace(version, event::version_hash(&heads, may_repeat))?],
        };
        self.enqueue(origin.link, origin.document, replica, events);
        Ok(())
    }
}
