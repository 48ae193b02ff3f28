//! What is known about one device, across its keys.

use peat_gateway_state::ids::{DocumentKey, MeshNodeId, PublicKey};
use peat_gateway_state::record::{
    DevicePresence, Document, Expectation, Formation, FormerKeys, KeyChange, Labels, Peer,
    PresenceState,
};
use peat_gateway_state::{ReadError, Reader, query};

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
    pub(super) fn absorb(&mut self, other: Self) {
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
    pub(super) fn read_heartbeat(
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
