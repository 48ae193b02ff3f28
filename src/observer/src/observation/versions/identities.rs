//! Carries what is known about a device's documents over to its next key. (ADR 0072)
//!
//! Otherwise, a writer with a new key would look like a stranger, and its next write would mark each of its documents
//! as diverged.

use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::query::all_former_keys;
use peat_gateway_state::space::ReadError;

use crate::device::Identities;
use crate::document::replica::Replica;
use crate::document::rule::Position;
use crate::journal::Journal;
use crate::moment::Moment;
use crate::observation::Observation;

impl<J: Journal> Observation<J> {
    /// Reads which keys belong to one device.
    ///
    /// # Errors
    /// The committed state can't be read.
    pub(crate) fn read_identities(&mut self, now: Moment) -> Result<(), ReadError> {
        self.now = now;
        let view = self.store.journal.view();
        let former = all_former_keys(&*view, &self.store.org, &self.store.app)?;
        let identities = Identities::new(&former);
        if identities == self.devices.identities {
            return Ok(());
        }
        identities.kept().for_each(|(key, holder)| self.device_versions.rename(key, holder));
        self.links.identify(|key| identities.holder(key));
        // A device may have disagreed only with its former self.
        let successors = identities.successors_since(&self.devices.identities);
        for document in self.stale.diverged() {
            for device in self.device_versions.at(document, Position::Alternative) {
                if successors.contains(&device) {
                    self.links.recheck_device(&device, document, self.now.instant);
                }
            }
        }
        self.devices.identities = identities;
        Ok(())
    }

    /// Replaces former keys among a replica's recorded holders.
    pub(in crate::observation) fn identify_holders(&self, replica: &mut Replica) {
        let identities = &self.devices.identities;
        let versions = &mut replica.versions;
        if identities.is_empty() {
            return;
        }
        let alternatives = versions.alternatives.iter_mut().map(|one| &mut one.holders);
        for holders in alternatives.chain([&mut versions.holders]) {
            let keys: Vec<PublicKey> = std::mem::take(holders);
            for holder in keys.into_iter().map(|key| identities.holder(key)) {
                if !holders.contains(&holder) {
                    holders.push(holder);
                }
            }
        }
    }
}
