//! Gives devices without a certificate the node IDs from which their keys are [derived](super::names).

use std::collections::{BTreeMap, BTreeSet};

use peat_gateway_state::ids::{MeshNodeId, PublicKey};
use peat_gateway_state::query::{current_key, former_keys};
use peat_gateway_state::record::{DevicePresence, Formation, ListedDevice, PresenceSettings};
use peat_gateway_state::{ReadError, Reader, query};

use super::device::{Device, Exemption, heartbeat};

/// Gives derived node IDs to a formation's devices.
pub(super) struct Naming<'n> {
    pub(super) reader: &'n dyn Reader,
    pub(super) formation: &'n Formation,
    pub(super) settings: &'n PresenceSettings,
    pub(super) stored: &'n BTreeMap<PublicKey, DevicePresence>,
    pub(super) inventory: &'n BTreeMap<MeshNodeId, ListedDevice>,
    /// The keys that have a successor.
    pub(super) linked: BTreeSet<PublicKey>,
}

impl Naming<'_> {
    /// Names the device that last connected with one of a node ID's keys. If none has, the heartbeat adds a device.
    pub(super) fn assign(
        &self,
        name: &MeshNodeId,
        keys: &[PublicKey],
        devices: &mut BTreeMap<PublicKey, Device>,
    ) -> Result<(), ReadError> {
        // Thousands of listed names may have no trace yet, and none of those needs a lookup.
        let has_trace = |key| {
            devices.contains_key(key) || self.linked.contains(key) || self.stored.contains_key(key)
        };
        if self.settings.heartbeat_collection.is_none() && !keys.iter().any(has_trace) {
            return Ok(());
        }
        let org = &self.formation.org_id;
        let app = &self.formation.app_id;
        let mut owners = Vec::new();
        let mut has_left = false;
        for key in keys {
            let owner = current_key(self.reader, org, app, key)?;
            let is_replaced = owner != *key
                && !former_keys(self.reader, org, app, &owner)?.has_kept_documents(*key);
            if is_replaced || query::revocation(self.reader, org, app, &owner)?.is_some() {
                has_left = true;
            } else if devices.contains_key(&owner) && !owners.contains(&owner) {
                owners.push(owner);
            }
        }
        owners.sort_by_key(|owner| devices.get(owner).map(Device::recency));
        let owner = match (owners.pop(), keys.first()) {
            (Some(owner), _) => owner,
            (None, Some(key)) if !has_left && self.is_known(name, key)? => *key,
            (None, _) => return Ok(()),
        };
        let device = devices.entry(owner).or_insert_with(|| Device::new(owner));
        // The name of the current key takes precedence over that of a former one.
        if device.derived_name.is_none() || keys.contains(&owner) {
            device.derived_name = Some(name.clone());
        }
        for other in owners {
            if let Some(former) = devices.get_mut(&other).filter(|one| one.node_id.is_none()) {
                former.exemption = Some(Exemption::FormerKey);
            }
        }
        Ok(())
    }

    /// Whether a name without the record of a connection is a device. One whose heartbeat expires while it is silent
    /// must stay silent, so a deleted one counts if it was seen.
    fn is_known(&self, name: &MeshNodeId, key: &PublicKey) -> Result<bool, ReadError> {
        // `apply` can't derive keys, so it may evict the connection of a device that is listed by such a name.
        if self.inventory.contains_key(name) && self.stored.contains_key(key) {
            return Ok(true);
        }
        let Some(collection) = &self.settings.heartbeat_collection else { return Ok(false) };
        let head = heartbeat(self.reader, self.formation, collection, name.as_str())?;
        Ok(head.is_some_and(|head| !head.deleted || self.stored.contains_key(key)))
    }
}
