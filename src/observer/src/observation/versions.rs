//! Applies the rule for unrelated histories to the versions that devices report (ADR 0040, INV-12).
//!
//! ```text
//!  heads ──► process_heads ──► settled: at most the holders change
//!                 └───────► content needed ──► process_version ──► rule::decide ──► events
//! ```
//!
//! Snapshots and sync messages follow the same path. They differ only in how the content arrives.

use std::time::{Duration, Instant};

use automerge::ChangeHash;
use peat_gateway_cdc::versions::summary;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::command::{DIVERGENCE_FROM, NewEvent};
use peat_gateway_state::ids::{DocumentKey, Hash32, PublicKey};
use peat_gateway_state::record::{
    ALTERNATIVE_BYTES_MAX, ALTERNATIVES_MAX, Alternative, Divergence, HOLDERS_MAX,
};
use peat_gateway_state::space::ReadError;

use super::{LinkId, Observation};
use crate::document::event;
use crate::document::replica::{ApplyError, Replica, check_event_size};
use crate::document::rule::{Decision, Position, Relation, Report, decide};
use crate::journal::Journal;

/// How long a deleted history stays deleted whatever devices send, because they may not have
/// received the tombstone yet.
const REVIVAL_DELAY: Duration = Duration::from_secs(10);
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
        let is_known = self.knows(document, replica, heads)?;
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
            if self.other_holders(document, replica, device).is_empty() {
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
        version: Replica,
    ) -> Result<(), VersionError> {
        let is_same_history =
            replica.is_new() || version.roots().iter().all(|root| replica.holds(root));
        let is_merged = version.heads().len() > 1 || is_same_history && !version.contains(replica);
        let mut branches = Vec::new();
        for head in version.heads().into_iter().filter(|_| is_merged) {
            if branches.len() < ALTERNATIVES_MAX
                && !self.knows(origin.document, replica, &[head])?
            {
                let content = Some(version.branch(&[head], Vec::new())?.content_text());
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
        if branches.is_empty() || replica.is_deleted() || self.journal.version() < DIVERGENCE_FROM {
            return Ok(());
        }
        let content = Some(replica.content_text());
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
        version: Replica,
    ) -> Result<(), VersionError> {
        let heads = version.heads();
        let hash = match self.knows(origin.document, replica, &heads)? {
            true => event::unique_hash(),
            false => event::snapshot_hash(&heads),
        };
        let may_extend = self.journal.version() >= EXTENSIONS_VERSION;
        let event = replica.apply_snapshot(version, hash, may_extend)?;
        self.enqueue(origin.link, origin.document, replica, vec![event]);
        self.move_holder(origin, replica, Position::Current, &heads)
    }

    /// Applies the rule to a version with a history that the current version lacks.
    fn process_other_history(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        version: Replica,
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
            holders.iter().copied().filter(|holder| self.is_connected(holder)).collect();
        let (current, content) = (replica.content_text(), version.content_text());
        let report = Report {
            relation: self.relation(document, replica, &version)?,
            position: self.position(origin, replica),
            is_live: self.holdings.of(document, device).is_live,
            is_recorded_holder: replica.versions.holders.contains(&device),
            is_held_by_connected: !connected.is_empty(),
            is_held_by_any: !holders.is_empty(),
            has_same_content: current == content,
        };
        let can_diverge = self.journal.version() >= DIVERGENCE_FROM;
        let decision = if can_diverge { decide(report) } else { Decision::Replace };
        let mut next = replica.versions.clone();
        remove_holders(&mut next, |holder| *holder == device);
        if decision == Decision::Diverge {
            let heads = event::sorted(&version.heads());
            next.holders = holders;
            next.alternatives.push(Alternative {
                heads,
                holders: vec![device],
                content: Some(content),
            });
            self.holdings.settle(document, device, Position::Alternative);
            let hashes = replica.record_alternative(&version);
            return self.record_versions(origin, replica, next, hashes);
        }
        if report.is_live && report.relation == Relation::Unrelated {
            // A live write is later than anything that an absent device has reported.
            remove_holders(&mut next, |holder| !self.is_connected(holder));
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

    /// Records which known version a device holds now.
    fn move_holder(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        position: Position,
        heads: &[ChangeHash],
    ) -> Result<(), VersionError> {
        let Origin { device, document, .. } = origin;
        self.holdings.settle(document, device, position);
        if !replica.is_diverged() {
            return Ok(());
        }
        let mut next = replica.versions.clone();
        let heads = event::sorted(heads);
        for alternative in &mut next.alternatives {
            set_holder(&mut alternative.holders, device, alternative.heads == heads);
        }
        set_holder(&mut next.holders, device, position == Position::Current);
        if next.holders.is_empty() {
            next.holders = self.other_holders(document, replica, device);
        }
        self.record_versions(origin, replica, next, Vec::new())
    }

    /// Enqueues an event if the document is or was diverged, and its versions or holders have changed.
    fn record_versions(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        mut next: Divergence,
        hashes: Vec<Hash32>,
    ) -> Result<(), VersionError> {
        // An alternative that has been merged into the current version is no longer a divergence.
        let is_held = |head: &Hash32| replica.holds(&ChangeHash(head.0));
        for merged in next.alternatives.extract_if(.., |one| one.heads.iter().all(is_held)) {
            for holder in merged.holders {
                self.holdings.of(origin.document, holder).position = Position::Current;
                set_holder(&mut next.holders, holder, true);
            }
        }
        next.alternatives.retain(|alternative| !alternative.holders.is_empty());
        next.alternatives.drain(..next.alternatives.len().saturating_sub(ALTERNATIVES_MAX));
        if next == replica.versions || next.alternatives.is_empty() && !replica.is_diverged() {
            return Ok(());
        }
        self.enqueue_versions(origin, replica, next.clone(), &next, hashes)
    }

    /// Enqueues an event that records `next` in the state, and shows sinks `published`.
    fn enqueue_versions(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        mut next: Divergence,
        published: &Divergence,
        hashes: Vec<Hash32>,
    ) -> Result<(), VersionError> {
        let (heads, content) = (event::sorted(&replica.heads()), replica.content_text());
        let name = |device: &PublicKey| self.journal.device_name(&self.org, &self.app, device);
        let summary = summary((&heads, &content), published, name)?;
        for alternative in &mut next.alternatives {
            alternative.content.take_if(|content| content.len() > ALTERNATIVE_BYTES_MAX);
        }
        let event =
            event::of_versions((replica.document(), content), hashes, next.clone(), summary);
        let event = check_event_size("diverged document", event)?;
        self.enqueue(origin.link, origin.document, replica, vec![event]);
        next.holders.truncate(if next.alternatives.is_empty() { 1 } else { HOLDERS_MAX });
        replica.versions = next;
        Ok(())
    }

    /// Makes a version the current one.
    fn replace(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        version: Replica,
    ) -> Result<(), VersionError> {
        let is_known = self.knows(origin.document, replica, &version.heads())?;
        let events: Vec<NewEvent> = match origin.transport {
            Transport::Sync if replica.is_all_new(&version) => replica.replay(&version)?,
            _ => vec![replica.replace(version, is_known)?],
        };
        self.enqueue(origin.link, origin.document, replica, events);
        Ok(())
    }

    /// Whether a version of a deleted document restores it immediately. If not, the device is probed again.
    fn may_revive(
        &mut self,
        origin: Origin<'_>,
        replica: &Replica,
        version: &Replica,
    ) -> Result<bool, ReadError> {
        let Origin { link, document, now, .. } = origin;
        if self.journal.version() < EXTENSIONS_VERSION {
            return Ok(false);
        }
        let mut is_recreated = true;
        for root in version.roots() {
            is_recreated &= !self.knows(document, replica, &[root])?;
        }
        // A device that responds to a request for changes has proved that it still has the document.
        if is_recreated && origin.transport == Transport::Sync {
            return Ok(true);
        }
        let delay = if is_recreated { REORDER_WINDOW } else { REVIVAL_DELAY };
        if self.deleted_for(document, replica)? > delay {
            return Ok(true);
        }
        // A device that has the tombstone ignores the probe, but lists the document in a full sync.
        *self.change_counts.entry(link).or_default() += 1;
        self.recheck(link, document, now);
        Ok(false)
    }

    /// Returns how long ago a document was deleted; zero until the deletion is committed.
    pub(super) fn deleted_for(
        &self,
        document: &DocumentKey,
        replica: &Replica,
    ) -> Result<Duration, ReadError> {
        let head = self.journal.document_head(&self.org, &self.app, document)?;
        let head = head.filter(|head| head.deleted && replica.newest_ticket <= self.committed);
        let elapsed_ms = head.map_or(0, |head| unix_ms().saturating_sub(head.last_modified));
        Ok(Duration::from_millis(elapsed_ms))
    }

    /// Whether the device has reported these heads twice. If not, it is probed again.
    fn is_confirmed(&mut self, origin: Origin<'_>, heads: &[ChangeHash]) -> bool {
        let Origin { link, device, document, now, .. } = origin;
        let is_confirmed =
            self.holdings.confirms(document, device, event::snapshot_hash(heads), now);
        if !is_confirmed {
            self.recheck(link, document, now);
        }
        is_confirmed
    }

    fn relation(
        &self,
        document: &DocumentKey,
        replica: &Replica,
        version: &Replica,
    ) -> Result<Relation, ReadError> {
        let heads = version.heads();
        let is_new = !self.knows(document, replica, &heads)?;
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

    /// Returns the recorded and the connected holders of the current version, without `device`.
    fn other_holders(
        &self,
        document: &DocumentKey,
        replica: &Replica,
        device: PublicKey,
    ) -> Vec<PublicKey> {
        let seen = self.holdings.of_current(document).filter(|holder| self.is_connected(holder));
        let mut holders = Vec::new();
        let all = replica.versions.holders.iter().copied().chain(seen);
        for holder in all.filter(|holder| *holder != device).take(2 * HOLDERS_MAX) {
            set_holder(&mut holders, holder, true);
        }
        holders
    }

    fn is_connected(&self, device: &PublicKey) -> bool {
        self.links.values().any(|state| state.peer == *device)
    }

    /// Whether all these changes are committed or pending, in any version of the document.
    fn knows(
        &self,
        document: &DocumentKey,
        replica: &Replica,
        hashes: &[ChangeHash],
    ) -> Result<bool, ReadError> {
        let unknown: Vec<Hash32> =
            hashes.iter().filter(|hash| !replica.knows(hash)).map(|hash| Hash32(hash.0)).collect();
        if unknown.is_empty() || !replica.needs_replaced_hashes() {
            return Ok(unknown.is_empty());
        }
        self.journal.knows_changes(&self.org, &self.app, document, &unknown)
    }
}

/// Adds a device to the holders of a version, as long as there is room, or removes it.
fn set_holder(holders: &mut Vec<PublicKey>, device: PublicKey, holds: bool) {
    if !holds {
        holders.retain(|holder| *holder != device);
    } else if !holders.contains(&device) && holders.len() < HOLDERS_MAX {
        holders.push(device);
    }
}

fn remove_holders(divergence: &mut Divergence, is_removed: impl Fn(&PublicKey) -> bool) {
    divergence.holders.retain(|holder| !is_removed(holder));
    for alternative in &mut divergence.alternatives {
        alternative.holders.retain(|holder| !is_removed(holder));
    }
}
