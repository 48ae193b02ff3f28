//! A formation's devices, and what is known about each.

use std::collections::{BTreeMap, BTreeSet};

use peat_gateway_api_types::SelectorView;
use peat_gateway_state::ids::{DocumentKey, MeshNodeId, PublicKey};
use peat_gateway_state::query::{all_former_keys, presence_after_removal};
use peat_gateway_state::record::{
    DevicePresence, Document, Expectation, Formation, FormationStatus, FormerKeys, KeyChange,
    Labels, LinkReport, ListedDevice, MeshAccess, Peer, PresenceSettings, PresenceState,
};
use peat_gateway_state::{ReadError, Reader, query};

use super::labels::Inventory;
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

/// What is known about one device.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Device {
    /// Its current key, which is also its endpoint ID.
    pub key: PublicKey,
    /// The node ID in its certificate.
    pub node_id: Option<MeshNodeId>,
    /// Unix time in ms of its last connection or heartbeat.
    pub last_contact: Option<u64>,
    /// What operators say about it.
    pub labels: Labels,
    /// The names under which it is in the inventory.
    pub(super) listed_as: Vec<MeshNodeId>,
    /// What the stored selectors that match it expect.
    pub(super) selected: Expectation,
    /// The node ID from which its key is derived, if that has no certificate.
    pub(super) derived_name: Option<MeshNodeId>,
    pub(super) exemption: Option<Exemption>,
    /// The documents that an exempt device is known not to have delivered.
    pub(super) left_outstanding: u64,
    pub(super) stored: DevicePresence,
    pub(super) former: FormerKeys,
    /// The latest record among those of its keys. A replaced key that is in use again isn't this device.
    pub(super) peer: Option<Peer>,
    pub(super) connected_since: Option<u64>,
    pub(super) certified_at: Option<u64>,
    pub(super) has_valid_certificate: bool,
    /// Unix time in ms at which its certificate expired, unless the formation admits it anyway.
    pub(super) locked_out_at: Option<u64>,
    /// Unix time in ms of its last contact through another device.
    pub(super) relayed_at: Option<u64>,
    /// Unix time in ms until which its contacts are known, if that isn't now.
    pub(super) known_until: Option<u64>,
    /// Unix time in ms at which its heartbeat document last changed, if it has ever had one.
    pub(super) heartbeat_at: Option<u64>,
}

/// Why no contact is expected of a listed key, unless it has left documents outstanding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Exemption {
    /// See [`super::passing`].
    PassingClient,
    /// Its node ID has connected more recently with the key that another shared key gives it.
    FormerKey,
}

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

impl Device {
    pub(super) fn new(key: PublicKey) -> Self {
        let (node_id, last_contact, peer, connected_since, certified_at) = Default::default();
        Self {
            key,
            node_id,
            last_contact,
            stored: DevicePresence::default(),
            former: FormerKeys::default(),
            peer,
            connected_since,
            certified_at,
            has_valid_certificate: false,
            labels: Labels::new(),
            listed_as: Vec::new(),
            selected: Expectation::default(),
            derived_name: None,
            exemption: None,
            left_outstanding: 0,
            locked_out_at: None,
            relayed_at: None,
            known_until: None,
            heartbeat_at: None,
        }
    }

    /// Takes over the contacts of a former key.
    fn absorb(&mut self, other: Self) {
        let path = self.former.path(other.key);
        let replaced_at =
            path.filter(|one| one.change == KeyChange::Replaced).map(|one| one.changed_at);
        if let Some(replaced_at) = replaced_at.min() {
            self.last_contact = self.last_contact.max(other.last_contact.min(Some(replaced_at)));
            return;
        }
        self.last_contact = self.last_contact.max(other.last_contact);
        if other.recency() > self.recency() {
            self.peer = other.peer;
            self.connected_since = other.connected_since;
        }
    }

    /// Returns a value that is greater for a more recent connection.
    pub(super) fn recency(&self) -> impl Ord + use<> {
        (self.connected_since, self.peer.as_ref().map(|peer| peer.last_seen))
    }

    /// Returns the node ID to display: the certified one, or else the derived one.
    pub(super) fn known_node_id(&self) -> Option<&MeshNodeId> {
        self.node_id.as_ref().or(self.derived_name.as_ref())
    }

    /// Returns the IDs by which the key of a document can name it.
    pub(super) fn ids(&self) -> impl Iterator<Item = String> {
        let node_ids = self.node_id.iter().chain(&self.derived_name);
        node_ids.map(ToString::to_string).chain([self.key.to_string()])
    }

    /// Adds the contact that its latest heartbeat document shows.
    fn read_heartbeat(
        &mut self,
        reader: &dyn Reader,
        formation: &Formation,
        collection: &str,
    ) -> Result<(), ReadError> {
        let is_silent = self.stored.state == Some(PresenceState::Silent);
        for id in Vec::from_iter(self.ids()) {
            let Some(head) = heartbeat(reader, formation, collection, &id)? else { continue };
            // A deletion stands in for the heartbeat before it, whose time is gone, but it doesn't end a silence.
            let at = if head.deleted && is_silent { 0 } else { head.last_modified };
            self.heartbeat_at = self.heartbeat_at.max(Some(at));
            if head.deleted {
                continue;
            }
            self.last_contact = self.last_contact.max(Some(at));
            if head.holder.is_some_and(|sender| self.keys().all(|own| own != sender)) {
                self.relayed_at = self.relayed_at.max(Some(at));
            }
        }
        Ok(())
    }

    /// Returns its keys, the current one last.
    pub(super) fn keys(&self) -> impl Iterator<Item = PublicKey> {
        self.former.0.iter().map(|former| former.key).chain([self.key])
    }

    /// Returns its node ID, or else its endpoint ID.
    pub fn name(&self) -> String {
        self.known_node_id().map_or_else(|| self.key.to_string(), ToString::to_string)
    }

    /// Whether a device has a connection, which a silent one can have too.
    pub fn is_connected(&self) -> bool {
        self.connected_since.is_some()
    }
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

/// Returns the head record of a heartbeat document.
pub(super) fn heartbeat(
    reader: &dyn Reader,
    formation: &Formation,
    collection: &str,
    id: &str,
) -> Result<Option<Document>, ReadError> {
    let key = DocumentKey::from_trusted(format!("{collection}:{id}"));
    query::document(reader, &formation.org_id, &formation.app_id, &key)
}
