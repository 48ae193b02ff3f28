//! Applies the rule for unrelated histories to the versions that devices report (ADR 0040, INV-12).
//!
//! ```text
//!  heads ──► process_heads ──► settled: at most the holders change
//!                 └───────► content needed ──► process_version ──► rule::decide ──► events
//!  tombstone ──► process_tombstone ──────────────────────────────────┘   └──► undecided: decided again later
//! ```
//!
//! Snapshots and sync messages follow the same path. They differ only in how the content arrives.

mod deletions;
mod device_versions;
mod divergence;
mod erased;
mod identities;
mod stale;
mod undecided;
mod unrelated;

use automerge::{Change, ChangeHash};
use peat_gateway_state::ids::{DocumentKey, Hash32, PublicKey};
use peat_gateway_state::record::{ALTERNATIVES_MAX, Alternative, DeletionReason, Divergence};
use peat_gateway_state::space::ReadError;

use super::Observation;
use crate::document::event;
use crate::document::limits::ApplyError;
use crate::document::replica::Replica;
use crate::document::rule::{Gap, Position};
use crate::document::version::Version;
use crate::journal::Journal;
use crate::reply::LinkId;
pub(super) use deletions::{TOMBSTONE_CONTENT, UnconfirmedDeletions};
pub(super) use device_versions::{DeviceVersions, MentionSource, Novelty};
pub(super) use stale::StaleDocuments;
#[cfg(test)]
pub(crate) use undecided::DECISION_DELAY;
pub(super) use undecided::UndecidedVersions;

/// A device's report about a document.
#[derive(Clone, Copy)]
pub(super) struct Origin<'d> {
    pub link: LinkId,
    pub device: PublicKey,
    pub document: &'d DocumentKey,
    pub transport: Transport,
    /// Set if the report has waited for more evidence.
    pub waited: Option<Waited>,
}

/// What is known about a report that has waited.
#[derive(Clone, Copy)]
pub(super) struct Waited {
    pub is_live: bool,
    pub is_outdated: bool,
}

/// How a device usually sends a document. It responds to a probe with sync messages either way.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Transport {
    /// As a whole, so consumers expect only snapshots.
    Snapshot,
    /// Change by change, on request.
    Sync,
}

/// Why a version could not be applied.
#[derive(Debug, thiserror::Error)]
pub(super) enum VersionError {
    /// The formation must restart.
    #[error(transparent)]
    Read(#[from] ReadError),
    /// The replica must be rebuilt.
    #[error(transparent)]
    Absorb(#[from] ApplyError),
}

impl<J: Journal> Observation<J> {
    /// Handles the heads that a device reports. Returns whether the version's content is needed.
    pub(super) fn process_heads(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        heads: &[ChangeHash],
    ) -> Result<bool, VersionError> {
        let Origin { device, document, .. } = origin;
        if heads.is_empty() {
            return Ok(false);
        }
        if heads.iter().all(|head| replica.holds(head)) {
            self.device_versions.record_held(document, device);
            self.move_holder(origin, replica, Position::Current, heads)?;
            return Ok(false);
        }
        if !self.store.knows(document, replica, heads)? {
            return Ok(true);
        }
        let sorted = event::sorted(heads);
        if self.reviews.is_chosen(document, &sorted) {
            return Ok(true);
        }
        let is_alternative = replica.versions.alternatives.iter().any(|one| one.heads == sorted);
        let position = if is_alternative { Position::Alternative } else { Position::Superseded };
        let is_needed = if !is_alternative && self.store.is_unrefuted(document, replica, &sorted)? {
            true
        } else if replica.is_deleted() {
            self.needs_known_of_deleted(origin, replica, &sorted, is_alternative)?
        } else {
            let Some(is_needed) = self.needs_known(origin, replica, heads, is_alternative) else {
                return Ok(false);
            };
            is_needed
        };
        if !is_needed {
            self.move_holder(origin, replica, position, heads)?;
        }
        Ok(is_needed)
    }

    /// Whether a known version of a deleted document may become current or an alternative again.
    fn needs_known_of_deleted(
        &mut self,
        origin: Origin<'_>,
        replica: &Replica,
        sorted_heads: &[Hash32],
        is_alternative: bool,
    ) -> Result<bool, ReadError> {
        let is_unheld = replica.deletion().is_some_and(|one| one.reason == DeletionReason::Unheld);
        if is_unheld && self.store.is_last(origin.document, sorted_heads)? {
            return Ok(true);
        }
        if is_alternative {
            return Ok(
                replica.versions.holders == [origin.device] || self.may_restore(origin, replica)
            );
        }
        // A merge with an alternative has no new changes, but isn't an old copy either.
        let mut diverging = replica.versions.alternatives.iter().flat_map(|one| &one.heads);
        Ok(diverging.any(|head| sorted_heads.contains(head)) || self.may_restore(origin, replica))
    }

    /// Whether a known version may become current or an alternative again. Returns `None` if that depends on another
    /// report, for which the device is probed.
    fn needs_known(
        &mut self,
        origin: Origin<'_>,
        replica: &Replica,
        heads: &[ChangeHash],
        is_alternative: bool,
    ) -> Option<bool> {
        let Origin { device, document, .. } = origin;
        let evidence = self.evidence(origin, replica);
        let is_source = evidence.source == Some(device);
        let is_copy = evidence.is_relay && !is_source && !is_alternative;
        if is_copy && evidence.source.is_some_and(|source| self.holds(document, replica, source)) {
            return Some(false);
        }
        let is_holder = self.position(origin, replica) == Position::Current;
        let is_merge = heads.iter().any(|head| replica.holds(head));
        // A likely writer returns with a version that a relay replaced, so the relay's may have been an old one.
        let is_relayed = |source| self.device_versions.of(document, source).has_copied;
        let outranks_source = !evidence.is_relay && evidence.source.is_some_and(is_relayed);
        let is_writer = is_source || (outranks_source && !self.is_live(origin));
        let is_displaced = is_writer && evidence.gap > Gap::None && !is_alternative;
        if (is_holder || is_displaced) && !is_merge && !self.is_confirmed(origin, heads) {
            return None;
        }
        Some(if is_alternative {
            let heads = event::sorted(heads);
            let versions = &replica.versions;
            let mut alternatives = versions.alternatives.iter();
            // Repeating a report adds no evidence, unless an operator has linked the holders to the device since.
            let is_repeated = versions.holders.is_empty()
                && alternatives.any(|one| one.heads == heads && one.holders.contains(&device));
            !is_repeated
                && self.rivals(origin, replica).is_empty()
                && !replica.unverifiable.contains(&heads)
        } else {
            is_holder || is_merge || is_displaced
        })
    }

    /// Handles a version whose content [`Observation::process_heads`] requested, and enqueues the events.
    pub(super) fn process_version(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        version: Version,
    ) -> Result<(), VersionError> {
        let heads = event::sorted(&version.heads());
        if self.reviews.is_chosen(origin.document, &heads) {
            return self.adopt_chosen(origin, replica, version);
        }
        if self.withholds(origin, replica, &version)? {
            return Ok(());
        }
        if replica.predates_trim(&version) {
            let alternatives = &replica.versions.alternatives;
            replica.unverifiable.retain(|heads| alternatives.iter().any(|one| one.heads == *heads));
            replica.unverifiable.insert(heads);
            return self.diverge(origin, replica, &version);
        }
        let is_same_history = replica.is_new()
            || (version.roots().all(|root| replica.holds(&root))
                && (replica.is_contained_in(&version) || !self.is_only_holder(origin, replica)));
        // A branch that has lost may precede an erasure.
        let is_merged = !replica.is_erased
            && (version.heads().len() > 1
                || (is_same_history && !replica.is_contained_in(&version)));
        let mut branches = Vec::new();
        for head in version.heads().into_iter().filter(|_| is_merged) {
            if branches.len() < ALTERNATIVES_MAX
                && !self.store.knows(origin.document, replica, &[head])?
            {
                let content = Some(version.content_text_at(head)?);
                branches.push(Alternative {
                    heads: event::sorted(&[head]),
                    holders: Vec::new(),
                    content,
                });
            }
        }
        if is_same_history {
            self.process_same_history(origin, replica, version)?
        } else {
            self.process_other_history(origin, replica, version)?
        }
        match self.undecided.get(origin.link, origin.document) {
            Some(_) => Ok(()),
            None => self.report_losers(origin, replica, branches),
        }
    }

    /// Whether the current version came from the reporting device, and no other is known to have it. If that device
    /// continues from an earlier state, as after a restore, it has lost the rest, and no merge would ever happen on it.
    pub(super) fn is_only_holder(&self, origin: Origin<'_>, replica: &Replica) -> bool {
        let Origin { device, document, .. } = origin;
        let versions = &replica.versions;
        let was_holder = match versions.holders.first() {
            Some(holder) => *holder == device,
            None => versions.alternatives.iter().any(|one| one.holders == [device]),
        };
        was_holder
            && replica.heads().len() == 1
            && self.other_holders(document, replica, device).is_empty()
    }

    /// Sends sinks the branches that lost in a merge: a snapshot alone shows only the winner.
    fn report_losers(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        mut branches: Vec<Alternative>,
    ) -> Result<(), VersionError> {
        if branches.is_empty() || replica.is_deleted() {
            return Ok(());
        }
        let content = Some(replica.state().content_text());
        branches.retain(|branch| branch.content != content);
        if branches.is_empty() {
            return Ok(());
        }
        let mut published = replica.versions.clone();
        published.alternatives.append(&mut branches);
        self.enqueue_versions(
            origin.link,
            origin.document,
            replica,
            replica.versions.clone(),
            &published,
            Vec::new(),
        )
    }

    /// Applies a later or concurrent version of the current history.
    fn process_same_history(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        version: Version,
    ) -> Result<(), VersionError> {
        let heads = version.heads();
        let hash =
            event::version_hash(&heads, self.store.may_repeat(origin.document, replica, &heads)?);
        self.prepare_changes(origin, replica)?;
        if !version.is_materialized() {
            self.store.restore_history(origin.document, replica)?;
        }
        let event = replica.merge(version, hash)?;
        self.enqueue(origin.link, origin.document, replica, vec![event]);
        self.move_holder(origin, replica, Position::Current, &heads)
    }

    /// Applies changes that only add to the current history, as one snapshot with these heads.
    pub(super) fn process_continuation(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        heads: &[ChangeHash],
        changes: &[Change],
    ) -> Result<(), VersionError> {
        let hash =
            event::version_hash(heads, self.store.may_repeat(origin.document, replica, heads)?);
        self.prepare_changes(origin, replica)?;
        let event = replica.extend(changes, hash)?;
        self.enqueue(origin.link, origin.document, replica, vec![event]);
        self.move_holder(origin, replica, Position::Current, heads)
    }

    /// Records that a device is about to add changes to the current history.
    pub(super) fn prepare_changes(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
    ) -> Result<(), VersionError> {
        let Origin { link, device, document, .. } = origin;
        let is_live = self.is_live(origin);
        self.learn_source(origin, replica, is_live);
        if is_live && replica.is_diverged() {
            // A live write is later than anything that an absent device has reported.
            let mut next = replica.versions.clone();
            for alternative in &mut next.alternatives {
                alternative
                    .holders
                    .retain(|holder| *holder == device || self.links.is_connected(holder));
            }
            self.record_versions(link, document, replica, next, Vec::new())?;
        }
        Ok(())
    }

    /// Records that a device's version is about to become current.
    fn learn_source(&mut self, origin: Origin<'_>, replica: &Replica, is_live: bool) {
        let Origin { device, document, .. } = origin;
        if let Some(holder) = replica.versions.holders.first() {
            self.device_versions.assume_source(document, *holder, self.now.instant);
        }
        let gap = if is_live {
            Gap::None
        } else if replica.is_new() {
            Gap::Possible
        } else {
            Gap::Certain
        };
        self.device_versions.record_write(document, device, gap, self.now.instant);
    }

    fn evidence(&mut self, origin: Origin<'_>, replica: &Replica) -> device_versions::Evidence {
        self.device_versions.evidence(
            origin.document,
            origin.device,
            replica.versions.holders.first().copied(),
            self.now.instant,
        )
    }

    /// Whether a device held the current version when it last reported the document.
    fn holds(&self, document: &DocumentKey, replica: &Replica, device: PublicKey) -> bool {
        replica.versions.holders.contains(&device)
            || self.device_versions.at(document, Position::Current).any(|one| one == device)
    }

    /// Whether the reported version appeared while its device was connected.
    fn is_live(&mut self, origin: Origin<'_>) -> bool {
        origin.waited.map_or_else(
            || self.device_versions.of(origin.document, origin.device).is_live,
            |waited| waited.is_live,
        )
    }

    /// Whether the device has reported these heads twice. If not, it is probed again.
    fn is_confirmed(&mut self, origin: Origin<'_>, heads: &[ChangeHash]) -> bool {
        let Origin { link, device, document, .. } = origin;
        let is_confirmed = self.device_versions.confirms(
            document,
            device,
            event::snapshot_hash(heads),
            self.now.instant,
        );
        if !is_confirmed {
            self.links.recheck(link, document, self.now.instant);
        }
        is_confirmed
    }

    /// Returns what the reporting device held before its report.
    fn position(&mut self, origin: Origin<'_>, replica: &Replica) -> Position {
        if replica.versions.holders.contains(&origin.device) {
            Position::Current
        } else {
            self.device_versions.of(origin.document, origin.device).position
        }
    }
}

pub(super) fn remove_holders(divergence: &mut Divergence, is_removed: impl Fn(&PublicKey) -> bool) {
    divergence.holders.retain(|holder| !is_removed(holder));
    for alternative in &mut divergence.alternatives {
        alternative.holders.retain(|holder| !is_removed(holder));
    }
}
