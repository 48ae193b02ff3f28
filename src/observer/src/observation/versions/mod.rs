//! Applies the rule for unrelated histories to the versions that devices report (ADR 0040, INV-12).
//!
//! ```text
//!  heads ──► process_heads ──► settled: at most the holders change
//!                 └───────► content needed ──► process_version ──► rule::decide ──► events
//! ```
//!
//! Snapshots and sync messages follow the same path. They differ only in how the content arrives.

mod divergence;
mod holdings;

use std::time::{Duration, Instant};

use automerge::{Change, ChangeHash};
use peat_gateway_state::command::{DIVERGENCE_FROM, NewEvent};
use peat_gateway_state::ids::{DocumentKey, PublicKey};
use peat_gateway_state::record::{ALTERNATIVES_MAX, Alternative, Divergence};
use peat_gateway_state::space::ReadError;

use super::Observation;
use crate::document::event;
use crate::document::replica::{ApplyError, Replica};
use crate::document::rule::{Decision, Position, Relation, Report, decide};
use crate::document::version::Version;
use crate::journal::Journal;
use crate::reply::LinkId;
pub(super) use holdings::Holdings;

/// How long a deleted history stays deleted whatever devices send, because they may not have
/// received the tombstone yet.
pub(super) const REVIVAL_DELAY: Duration = Duration::from_secs(10);
/// How long after a tombstone a frame that was sent before it may still arrive.
pub(super) const REORDER_WINDOW: Duration = Duration::from_secs(1);
/// The first cluster version that accepts incremental snapshots and revives deleted documents.
const EXTENSIONS_VERSION: u16 = 5;

/// A device's report about a document.
#[derive(Clone, Copy)]
pub(super) struct Origin<'d> {
    pub link: LinkId,
    pub device: PublicKey,
    pub document: &'d DocumentKey,
    pub transport: Transport,
    pub now: Instant,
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
            self.move_holder(origin, replica, Position::Current, heads)?;
            return Ok(false);
        }
        let is_known = self.store.knows(document, replica, heads)?;
        if replica.is_deleted() {
            // Devices with the tombstone reject sync messages, so only a snapshot brings old content back.
            return Ok(!is_known || origin.transport == Transport::Snapshot);
        }
        if !is_known {
            return Ok(true);
        }
        let sorted = event::sorted(heads);
        let is_alternative = replica.versions.alternatives.iter().any(|one| one.heads == sorted);
        let is_holder = self.position(origin, replica) == Position::Current;
        let is_merge = heads.iter().any(|head| replica.holds(head));
        if is_holder && !is_merge && !self.is_confirmed(origin, heads) {
            return Ok(false);
        }
        if is_alternative {
            if self.other_holders(document, replica, device).is_empty()
                && !replica.unverifiable.contains(&sorted)
            {
                return Ok(true);
            }
            self.move_holder(origin, replica, Position::Alternative, heads)?;
        } else if is_holder || is_merge {
            return Ok(true);
        } else {
            self.move_holder(origin, replica, Position::Superseded, heads)?;
        }
        Ok(false)
    }

    /// Handles a version whose content [`Observation::process_heads`] requested, and enqueues the events.
    pub(super) fn process_version(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        version: Version,
    ) -> Result<(), VersionError> {
        if replica.predates_trim(&version) {
            let heads = event::sorted(&version.heads());
            let alternatives = &replica.versions.alternatives;
            replica.unverifiable.retain(|heads| alternatives.iter().any(|one| one.heads == *heads));
            replica.unverifiable.insert(heads);
            return self.diverge(origin, replica, &version);
        }
        let is_same_history = replica.is_new() || version.roots().all(|root| replica.holds(&root));
        let is_merged = version.heads().len() > 1 || is_same_history && !version.contains(replica);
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
        match is_same_history {
            true => self.process_same_history(origin, replica, version)?,
            false => self.process_other_history(origin, replica, version)?,
        }
        self.report_losers(origin, replica, branches)
    }

    /// Sends sinks the branches that lost in a merge: a snapshot alone shows only the winner.
    fn report_losers(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        mut branches: Vec<Alternative>,
    ) -> Result<(), VersionError> {
        if branches.is_empty()
            || replica.is_deleted()
            || self.store.journal.version() < DIVERGENCE_FROM
        {
            return Ok(());
        }
        let content = Some(replica.state().content_text());
        branches.retain(|branch| branch.content != content);
        if branches.is_empty() {
            return Ok(());
        }
        let mut published = replica.versions.clone();
        published.alternatives.append(&mut branches);
        self.enqueue_versions(origin, replica, replica.versions.clone(), &published, Vec::new())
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
        let may_extend = self.store.journal.version() >= EXTENSIONS_VERSION;
        let event = replica.merge(version, hash, may_extend)?;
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
        let event = replica.extend(changes, hash)?;
        self.enqueue(origin.link, origin.document, replica, vec![event]);
        self.move_holder(origin, replica, Position::Current, heads)
    }

    /// Applies the rule to a version with a history that the current version lacks.
    fn process_other_history(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        version: Version,
    ) -> Result<(), VersionError> {
        let Origin { device, document, .. } = origin;
        if replica.is_deleted() {
            if self.may_revive(origin, replica, &version)? {
                self.replace(origin, replica, version)?;
                self.holdings.settle(document, device, Position::Current);
            }
            return Ok(());
        }
        let holders = self.other_holders(document, replica, device);
        let connected: Vec<PublicKey> =
            holders.iter().copied().filter(|holder| self.links.is_connected(holder)).collect();
        let current = replica.state().content_text();
        let report = Report {
            relation: self.relation(document, replica, &version)?,
            position: self.position(origin, replica),
            is_live: self.holdings.of(document, device).is_live,
            is_recorded_holder: replica.versions.holders.contains(&device),
            is_held_by_connected: !connected.is_empty(),
            is_held_by_any: !holders.is_empty(),
            has_same_content: current == version.content_text(),
        };
        let can_diverge = self.store.journal.version() >= DIVERGENCE_FROM;
        let decision = if can_diverge { decide(report) } else { Decision::Replace };
        if decision == Decision::Diverge {
            return self.diverge(origin, replica, &version);
        }
        let mut next = replica.versions.clone();
        remove_holders(&mut next, |holder| *holder == device);
        if report.is_live && report.relation == Relation::Unrelated {
            // A live write is later than anything that an absent device has reported.
            remove_holders(&mut next, |holder| !self.links.is_connected(holder));
        }
        if !version.contains(replica) {
            self.holdings.supersede(document);
            next.holders.clear();
        }
        if decision == Decision::ReplaceAndDiverge {
            for holder in &connected {
                self.holdings.of(document, *holder).position = Position::Alternative;
            }
            let heads = event::sorted(&replica.heads());
            next.alternatives.push(Alternative {
                heads,
                holders: connected,
                content: Some(current),
            });
        }
        self.replace(origin, replica, version)?;
        self.holdings.settle(document, device, Position::Current);
        next.holders.insert(0, device);
        self.record_versions(origin, replica, next, Vec::new())
    }

    /// Makes a version the current one.
    fn replace(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        version: Version,
    ) -> Result<(), VersionError> {
        let heads = version.heads();
        let may_repeat = self.store.may_repeat(origin.document, replica, &heads)?;
        let events: Vec<NewEvent> = match origin.transport {
            Transport::Sync if replica.is_all_new(&version) => {
                replica.replay(&version, may_repeat)?
            }
            _ => vec![replica.replace(version, event::version_hash(&heads, may_repeat))?],
        };
        self.enqueue(origin.link, origin.document, replica, events);
        Ok(())
    }

    /// Whether a version of a deleted document restores it immediately. If not, the device is probed again.
    fn may_revive(
        &mut self,
        origin: Origin<'_>,
        replica: &Replica,
        version: &Version,
    ) -> Result<bool, ReadError> {
        let Origin { link, document, now, .. } = origin;
        if self.store.journal.version() < EXTENSIONS_VERSION {
            return Ok(false);
        }
        let mut is_recreated = true;
        // Not only the roots, which retention may have forgotten.
        for node in version.nodes().iter().rev() {
            is_recreated = is_recreated && !self.store.knows(document, replica, &[node.hash])?;
        }
        // A device that responds to a request for changes has proved that it still has the document.
        if is_recreated && origin.transport == Transport::Sync {
            return Ok(true);
        }
        let delay = if is_recreated { REORDER_WINDOW } else { REVIVAL_DELAY };
        if self.deleted_for(document, replica)? > delay {
            return Ok(true);
        }
        // A device that has the tombstone ignores the probe, so the document stays outstanding until it is listed.
        self.links.recheck(link, document, now);
        Ok(false)
    }

    /// Returns how long ago a document was deleted; zero until the deletion is committed.
    pub(super) fn deleted_for(
        &self,
        document: &DocumentKey,
        replica: &Replica,
    ) -> Result<Duration, ReadError> {
        match replica.newest_ticket <= self.output.committed() {
            true => self.store.deleted_for(document),
            false => Ok(Duration::ZERO),
        }
    }

    /// Whether the device has reported these heads twice. If not, it is probed again.
    fn is_confirmed(&mut self, origin: Origin<'_>, heads: &[ChangeHash]) -> bool {
        let Origin { link, device, document, now, .. } = origin;
        let is_confirmed =
            self.holdings.confirms(document, device, event::snapshot_hash(heads), now);
        if !is_confirmed {
            self.links.recheck(link, document, now);
        }
        is_confirmed
    }

    fn relation(
        &self,
        document: &DocumentKey,
        replica: &Replica,
        version: &Version,
    ) -> Result<Relation, ReadError> {
        let heads = version.heads();
        let is_new = !self.store.knows(document, replica, &heads)?;
        Ok(match version.contains(replica) {
            true if heads.len() == 1 => Relation::Successor,
            true if is_new => Relation::MergeWithNew,
            false if is_new && !version.shares_changes(replica) => Relation::Unrelated,
            _ => Relation::Recombination,
        })
    }

    /// Returns what the reporting device held before its report.
    fn position(&mut self, origin: Origin<'_>, replica: &Replica) -> Position {
        match replica.versions.holders.contains(&origin.device) {
            true => Position::Current,
            false => self.holdings.of(origin.document, origin.device).position,
        }
    }
}

pub(super) fn remove_holders(divergence: &mut Divergence, is_removed: impl Fn(&PublicKey) -> bool) {
    divergence.holders.retain(|holder| !is_removed(holder));
    for alternative in &mut divergence.alternatives {
        alternative.holders.retain(|holder| !is_removed(holder));
    }
}
