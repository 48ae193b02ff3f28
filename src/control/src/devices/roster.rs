//! A formation's devices, and what is known about each.

use std::collections::{BTreeMap, BTreeSet};

use peat_gateway_api_types::SelectorView;
use peat_gateway_state::ids::{MeshNodeId, PublicKey};
use peat_gateway_state::query::{all_former_keys, presence_after_removal};
use peat_gateway_state::record::{
    DevicePresence, Formation, FormationStatus, LinkReport, ListedDevice, MeshAccess,
    PresenceSettings, PresenceState,
};
use peat_gateway_state::{ReadError, Reader, query};

use super::device::{Device, Exemption};
use super::names::Names;
use super::naming::Naming;
use super::passing::{is_passing, known_outstanding};

/// The devices that are listed, have been connected, or have a valid certificate or a heartbeat, except for the revoked ones.
#[non_exhaustive]
pub struct Roster {
    /// The formation.
    pub formation: Formation,
    /// Its settings.
    pub settings: PresenceSettings,
    /// Ordered by key.
    pub devices: Vec<Device>,
    /// The listed devices that have no key yet, ordered by name.
    pub not_enrolled: Vec<ListedDevice>,
    /// The stored selectors that are in effect.
    pub(super) selectors: Vec<SelectorView>,
    /// The devices that no longer belong to the formation, until the leader has reported that.
    pub(super) departed: BTreeMap<PublicKey, DevicePresence>,
    /// Whether the keys of all node IDs could be derived.
    pub(super) has_all_names: bool,
    /// Unix time in ms at which the roster was read.
    pub(super) now: u64,
}

/// A formation's listed devices by name.
pub(super) type Inventory = BTreeMap<MeshNodeId, ListedDevice>;

/// For each device, the newest document that names it and that another one delivered.
pub(crate) type Evidence = BTreeMap<PublicKey, Arrival>;

/// The arrival of a relayed document. A later one is greater.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Arrival {
    /// Unix time in ms.
    pub(crate) observed_at: u64,
    /// The key that delivered the document.
    pub(crate) via: PublicKey,
}

impl Roster {
    /// Reads a formation's devices at a Unix time in ms. `gateway` is the node ID of the gateway's own certificate.
    /// Without the shared key, it can't match heartbeats to devices that have no certificate.
    ///
    /// # Errors
    /// The state can't be read.
    pub fn read(
        reader: &dyn Reader,
        formation: Formation,
        gateway: &str,
        now: u64,
    ) -> Result<Self, ReadError> {
        Self::read_named(reader, formation, gateway, &Names::default(), now)
    }

    /// Like [`Roster::read`], with the names that were derived from the shared key.
    pub(super) fn read_named(
        reader: &dyn Reader,
        formation: Formation,
        gateway: &str,
        names: &Names,
        now: u64,
    ) -> Result<Self, ReadError> {
        let org = &formation.org_id;
        let app = &formation.app_id;
        let settings = query::presence_settings(reader, org, app)?;
        let mut departed = query::device_presences(reader, org, app)?;
        let epoch = query::epoch(reader)?.filter(|_| formation.status == FormationStatus::Active);
        let inventory = query::listed_devices(reader, org, app)?.into_iter();
        let inventory: Inventory = inventory.map(|one| (one.name.clone(), one)).collect();
        let mut devices = BTreeMap::new();
        for peer in query::peers(reader, org, app)? {
            let Some(key) = PublicKey::from_hex(&peer.peer_id) else { continue };
            let connected_since =
                peer.connected_since(epoch.as_ref().map(|current| current.epoch), now);
            let last_contact = Some(peer.last_seen);
            devices.insert(
                key,
                Device { peer: Some(peer), connected_since, last_contact, ..Device::new(key) },
            );
        }
        let admits_expired =
            formation.enrollment_settings().mesh_access == Some(MeshAccess::Secret);
        for certificate in query::certificates(reader, org, app, None, usize::MAX)? {
            let key = certificate.subject;
            // A device whose certificate expires while it is silent must stay silent.
            let was_seen = departed.get(&key).is_some_and(|stored| stored.last_contact.is_some());
            if certificate.revoked_at.is_some() || certificate.node_id.as_str() == gateway {
                devices.remove(&key);
            } else if certificate.is_valid_at(now)
                || was_seen
                || devices.contains_key(&key)
                || inventory.contains_key(&certificate.node_id)
            {
                let device = devices.entry(key).or_insert_with(|| Device::new(key));
                device.has_valid_certificate = certificate.is_valid_at(now);
                let is_locked_out = certificate.is_expired_at(now) && !admits_expired;
                device.locked_out_at = is_locked_out.then_some(certificate.expires_at);
                device.node_id = Some(certificate.node_id);
                device.certified_at = Some(certificate.issued_at);
            }
        }
        let mut linked = BTreeSet::new();
        for (key, former) in all_former_keys(reader, org, app)? {
            linked.extend(former.0.iter().map(|one| one.key));
            let mut others: Vec<_> =
                former.0.iter().filter_map(|one| devices.remove(&one.key)).collect();
            // Revoking the current key ends the device, but an earlier key that is still valid must stay visible.
            if query::revocation(reader, org, app, &key)?.is_some() {
                others.retain(|other| {
                    other.node_id.is_some() || !former.has_kept_documents(other.key)
                });
                devices.extend(others.into_iter().map(|other| (other.key, other)));
            } else if !others.is_empty() || devices.contains_key(&key) {
                let device = devices.entry(key).or_insert_with(|| Device::new(key));
                if device.node_id.is_none() {
                    device.node_id = query::node_of_key(reader, org, app, &key)?;
                }
                device.former = former;
                others.into_iter().for_each(|other| device.absorb(other));
            }
        }
        let naming = Naming {
            reader,
            formation: &formation,
            settings: &settings,
            stored: &departed,
            inventory: &inventory,
            linked,
        };
        for (name, keys) in names.keys.iter().filter(|(name, _)| name.as_str() != gateway) {
            naming.assign(name, keys, &mut devices)?;
        }
        let mut listed = Vec::with_capacity(devices.len());
        for (key, mut device) in devices {
            if device.node_id.is_none() && query::revocation(reader, org, app, &key)?.is_some() {
                continue;
            }
            device.stored = departed.remove(&key).unwrap_or_default();
            device.last_contact = device.last_contact.max(device.stored.last_contact);
            if let Some(collection) = &settings.heartbeat_collection {
                device.read_heartbeat(reader, &formation, collection)?;
            }
            let is_anonymous = device.known_node_id().is_none() && device.exemption.is_none();
            if is_anonymous && is_passing(reader, &formation, &key, device.peer.as_ref())? {
                device.exemption = Some(Exemption::PassingClient);
            }
            if device.exemption.is_some() {
                device.left_outstanding =
                    known_outstanding(reader, &formation, &key, device.peer.as_ref())?;
            }
            listed.push(device);
        }
        let mut unreported = BTreeMap::new();
        for (key, stored) in departed {
            // The row may belong to a device that only its heartbeat names.
            let may_be_named =
                !names.is_complete && query::revocation(reader, org, app, &key)?.is_none();
            if !may_be_named
                && presence_after_removal(reader, org, app, &key, stored)? != Some(stored)
            {
                unreported.insert(key, stored);
            }
        }
        let has_all_names = names.is_complete;
        let mut roster = Self {
            formation,
            settings,
            devices: listed,
            not_enrolled: Vec::new(),
            selectors: Vec::new(),
            departed: unreported,
            has_all_names,
            now,
        };
        roster.add_inventory(reader, inventory, names)?;
        roster.apply_selectors();
        Ok(roster)
    }

    /// Whether a device's absence can be a problem.
    pub(super) fn expects_contact(&self, device: &Device) -> bool {
        let is_silent = device.stored.state == Some(PresenceState::Silent);
        device.exemption.is_none()
            || device.stored.expectation.interval_ms.is_some()
            || device.left_outstanding > 0
            || (is_silent && !self.has_all_names)
    }

    /// Whether a device may have a heartbeat under a node ID whose key couldn't be derived.
    pub(super) fn may_have_unknown_heartbeat(&self, device: &Device) -> bool {
        !self.has_all_names
            && self.settings.heartbeat_collection.is_some()
            && device.known_node_id().is_none()
    }

    /// Whether a device has never connected, and the formation has no heartbeats.
    pub(super) fn is_known_only_by_relays(&self, device: &Device) -> bool {
        device.peer.is_none() && self.settings.heartbeat_collection.is_none()
    }

    /// Adds the result of [`super::relays::contacts`], which was read at a Unix time in ms.
    pub(super) fn add_relayed_contacts(&mut self, evidence: &Evidence, read_at: u64) {
        for device in self.devices.iter_mut().filter(|device| device.peer.is_none()) {
            if let Some(arrival) = evidence.get(&device.key) {
                device.last_contact = device.last_contact.max(Some(arrival.observed_at));
                device.relayed_at = device.relayed_at.max(Some(arrival.observed_at));
                device.known_until = Some(read_at);
            }
        }
    }

    /// Returns the device that has or had a key.
    pub(super) fn find(&self, key: PublicKey) -> Option<&Device> {
        self.devices.iter().find(|device| device.keys().any(|one| one == key))
    }

    /// Returns the leader's report on a device's latest link.
    ///
    /// # Errors
    /// The state can't be read.
    pub fn link_report(
        &self,
        reader: &dyn Reader,
        device: &Device,
    ) -> Result<LinkReport, ReadError> {
        let key = device.peer.as_ref().and_then(|peer| PublicKey::from_hex(&peer.peer_id));
        let org = &self.formation.org_id;
        let app = &self.formation.app_id;
        query::link_report(reader, org, app, &key.unwrap_or(device.key))
    }
}
