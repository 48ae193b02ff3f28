//! Records which device holds which version of a document, and tells sinks when they differ. (ADR 0040)

use automerge::ChangeHash;
use peat_gateway_cdc::versions::summary;
use peat_gateway_state::ids::{DocumentKey, Hash32, PublicKey};
use peat_gateway_state::record::{
    ALTERNATIVE_BYTES_MAX, ALTERNATIVES_MAX, Alternative, Divergence, HOLDERS_MAX,
};

use super::{Origin, TOMBSTONE_CONTENT, VersionError};
use crate::document::event;
use crate::document::limits::check_event_size;
use crate::document::replica::Replica;
use crate::document::rule::Position;
use crate::document::version::Version;
use crate::journal::Journal;
use crate::observation::Observation;
use crate::reply::LinkId;

impl<J: Journal> Observation<J> {
    /// Records a version as an alternative to the current one.
    pub(super) fn diverge(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        version: &Version,
    ) -> Result<(), VersionError> {
        let hashes = replica.record_alternative(version);
        self.add_alternative(
            origin,
            replica,
            event::sorted(&version.heads()),
            Some(version.content_text()),
            hashes,
        )
    }

    /// Records that a device holds the alternative with these heads and this content, unless an operator has dismissed it.
    pub(super) fn add_alternative(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        heads: Vec<Hash32>,
        content: Option<String>,
        hashes: Vec<Hash32>,
    ) -> Result<(), VersionError> {
        let Origin { link, device, document, .. } = origin;
        let position = self.position(origin, replica);
        // The holder of the current version can't lag behind it.
        if position != Position::Current && self.store.is_dismissed(document, &heads)? {
            return self.move_holder(origin, replica, Position::Superseded, &[]);
        }
        let mut next = replica.versions.clone();
        for alternative in &mut next.alternatives {
            set_holder(&mut alternative.holders, device, alternative.heads == heads);
        }
        next.holders = self.other_holders(document, replica, device);
        if !next.alternatives.iter().any(|one| one.heads == heads) {
            next.alternatives.push(Alternative { heads, holders: vec![device], content });
        }
        self.device_versions.settle(document, device, Position::Alternative);
        self.record_versions(link, document, replica, next, hashes)
    }

    /// Records which known version a device holds now.
    pub(super) fn move_holder(
        &mut self,
        origin: Origin<'_>,
        replica: &mut Replica,
        position: Position,
        heads: &[ChangeHash],
    ) -> Result<(), VersionError> {
        let Origin { link, device, document, .. } = origin;
        self.device_versions.settle(document, device, position);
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
        self.record_versions(link, document, replica, next, Vec::new())
    }

    /// Enqueues an event if the document is or was diverged, and its versions or holders have changed.
    pub(in crate::observation) fn record_versions(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        replica: &mut Replica,
        mut next: Divergence,
        hashes: Vec<Hash32>,
    ) -> Result<(), VersionError> {
        // An alternative that has been merged into the current version is no longer a divergence.
        let is_held = |head: &Hash32| replica.holds(&ChangeHash(head.0));
        for merged in next.alternatives.extract_if(.., |one| one.heads.iter().all(is_held)) {
            for holder in merged.holders {
                self.device_versions.of(document, holder).position = Position::Current;
                set_holder(&mut next.holders, holder, true);
            }
        }
        next.alternatives.retain(|alternative| !alternative.holders.is_empty());
        next.alternatives.drain(..next.alternatives.len().saturating_sub(ALTERNATIVES_MAX));
        if next == replica.versions || (next.alternatives.is_empty() && !replica.is_diverged()) {
            return Ok(());
        }
        self.enqueue_versions(link, document, replica, next.clone(), &next, hashes)
    }

    /// Enqueues an event that records `next` in the state, and shows sinks `published`.
    pub(super) fn enqueue_versions(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        replica: &mut Replica,
        mut next: Divergence,
        published: &Divergence,
        hashes: Vec<Hash32>,
    ) -> Result<(), VersionError> {
        let heads = event::sorted(&replica.heads());
        let content = if replica.is_deleted() {
            TOMBSTONE_CONTENT.to_owned()
        } else {
            replica.state().content_text()
        };
        let name = |device: &PublicKey| {
            self.store.journal.device_name(&self.store.org, &self.store.app, device)
        };
        let summary = summary((&heads, &content), published, name)?;
        for alternative in &mut next.alternatives {
            alternative.content.take_if(|content| content.len() > ALTERNATIVE_BYTES_MAX);
        }
        let event = event::of_versions(replica.state(), content, hashes, next.clone(), summary);
        let event = check_event_size("diverged document", event)?;
        self.enqueue(link, document, replica, vec![event]);
        next.holders.truncate(if next.alternatives.is_empty() { 1 } else { HOLDERS_MAX });
        replica.versions = next;
        self.reviews.record_events(document, replica, self.now.unix_ms);
        Ok(())
    }

    /// Like [`Observation::other_holders`], without the hardware that the reporting device has replaced.
    pub(super) fn rivals(&self, origin: Origin<'_>, replica: &Replica) -> Vec<PublicKey> {
        let mut holders = self.other_holders(origin.document, replica, origin.device);
        holders.retain(|holder| !self.devices.identities.succeeds(origin.device, *holder));
        holders
    }

    /// Returns the recorded and the connected holders of the current version, without `device`.
    pub(super) fn other_holders(
        &self,
        document: &DocumentKey,
        replica: &Replica,
        device: PublicKey,
    ) -> Vec<PublicKey> {
        let seen = self
            .device_versions
            .at(document, Position::Current)
            .filter(|holder| self.links.is_connected(holder));
        let mut holders = Vec::new();
        let all = replica.versions.holders.iter().copied().chain(seen);
        for holder in all.filter(|holder| *holder != device).take(2 * HOLDERS_MAX) {
            set_holder(&mut holders, holder, true);
        }
        holders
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
