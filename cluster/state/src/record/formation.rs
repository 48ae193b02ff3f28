//! Formations: one mesh each, with its own root of trust.

use minicbor::{Decode, Encode};
use serde::Serialize;

use super::LastChange;
use super::enrollment::EnrollmentSettings;
use crate::ids::{AppId, Epoch, OrgId};

/// What a device needs in order to be enrolled. The byte is also the mesh's membership policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode, Serialize)]
#[cbor(index_only)]
pub enum EnrollmentPolicy {
    /// Anyone, without a credential.
    #[n(0)]
    Open,
    /// Holders of a token or of an identity that a rule admits.
    #[n(1)]
    Controlled,
    /// Only devices that an operator approves.
    #[n(2)]
    Strict,
}

/// Whether the gateway observes the mesh.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode, Serialize)]
#[cbor(index_only)]
#[serde(rename_all = "snake_case")]
pub enum FormationStatus {
    /// The leader keeps connections to the mesh.
    #[n(0)]
    Active,
    /// The mesh is not observed, but journaled events are still delivered.
    #[n(1)]
    Suspended,
}

/// A formation. Its genesis is encrypted in a row of its own.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, Serialize)]
pub struct Formation {
    /// The organization that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// Chosen by the user, never changed; also the mesh's formation ID.
    #[n(1)]
    pub app_id: AppId,
    /// 8 uppercase hex characters, derived from the genesis; unique in the cluster.
    #[n(2)]
    pub mesh_id: String,
    /// The requirements for enrolling a device.
    #[n(3)]
    pub enrollment_policy: EnrollmentPolicy,
    /// Whether the leader observes the formation's mesh.
    #[n(4)]
    pub status: FormationStatus,
    /// Unix time in ms.
    #[n(5)]
    pub created_at: u64,
    /// Log index of the command that wrote this version; the `ETag`.
    #[n(6)]
    pub revision: u64,
    /// Addresses of mesh nodes that the leader dials: `host:port`, or `name@host:port` if the node's
    /// endpoint ID is derived from its name.
    #[n(7)]
    pub static_peers: Vec<String>,
    /// Documents that exist, including the deleted ones that are remembered. Since version 9, only live ones count
    /// against the quota.
    #[n(8)]
    pub documents: u32,
    /// Certificate issuance settings; `None` uses the defaults.
    #[n(9)]
    #[serde(skip)]
    pub enrollment: Option<EnrollmentSettings>,
    /// The formation's offset from the configured UDP port; the same on all nodes, for the
    /// formation's whole life.
    ///
    /// `None` on the shared port, below cluster version 5, or if all [`MESH_SLOTS_MAX`] slots were
    /// taken when the formation was created.
    #[n(10)]
    #[serde(skip)]
    pub mesh_slot: Option<u16>,
    /// The principal that wrote this revision. Since version 7.
    #[n(11)]
    pub changed: Option<LastChange>,
    /// `Some(true)` if the formation uses the cluster's shared port. Never changes. Since version 8.
    #[n(12)]
    #[serde(skip)]
    pub shared_port: Option<bool>,
}

impl Formation {
    /// Whether the formation uses the cluster's shared port instead of a dedicated one.
    pub fn uses_shared_port(&self) -> bool {
        self.shared_port == Some(true)
    }

    /// Returns the effective certificate issuance settings.
    pub fn enrollment_settings(&self) -> EnrollmentSettings {
        self.enrollment.unwrap_or_default()
    }
}

/// Maximum number of mesh nodes stored per formation. An additional one evicts the least recently seen.
/// Connected nodes are never evicted, so a larger mesh can exceed this limit.
pub const PEERS_PER_FORMATION_MAX: usize = 1024;
/// Maximum number of addresses per mesh node.
pub const PEER_ADDRESSES_MAX: usize = 8;
/// Maximum size in bytes of one address of a mesh node, static or remembered.
pub const PEER_ADDRESS_BYTES_MAX: usize = 512;
/// Maximum number of static peers per formation; more are rejected with `invalid_static_peers`.
pub const STATIC_PEERS_MAX: usize = 64;

/// Number of mesh slots, starting at 0. Each gives one formation a dedicated port. Additional formations
/// have no [`Formation::mesh_slot`].
pub const MESH_SLOTS_MAX: u16 = 4096;

/// The formation that owns a mesh ID or slot.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MeshIdOwner {
    /// The organization that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation that holds the mesh ID or slot.
    #[n(1)]
    pub app_id: AppId,
}

/// A mesh node known to the gateway. A new leader dials it immediately.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, Serialize)]
pub struct Peer {
    /// The node's endpoint ID: 64 lowercase hex characters.
    #[n(0)]
    pub peer_id: String,
    /// Socket addresses at which the node was last reached, at most 8.
    #[n(1)]
    pub addresses: Vec<String>,
    /// Unix time in ms when the node was last connected.
    #[n(2)]
    pub last_seen: u64,
    /// How the node authenticates, if known. Recorded since cluster version 5.
    #[n(3)]
    #[serde(skip)]
    pub dialect: Option<PeerDialect>,
    /// Number of the node's documents that were not yet journaled when it was last connected. Recorded
    /// since cluster version 5.
    #[n(4)]
    #[serde(skip)]
    pub documents_behind: Option<u64>,
    /// The connection that was up at `last_seen`; `None` once it has closed. Since version 7.
    #[n(5)]
    #[serde(skip)]
    pub link: Option<PeerLink>,
    /// `Some(true)` if the device was admitted without a certificate when it was last connected.
    /// Automatic mesh access keeps admitting such a device. Since version 8.
    #[n(6)]
    #[serde(skip)]
    pub uncertified: Option<bool>,
}

/// A mesh node's connection to the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PeerLink {
    /// Unix time in ms at which the node connected.
    #[n(0)]
    pub since: u64,
    /// The leader's epoch. A leader that dies can't report that its connections have closed.
    #[n(1)]
    pub epoch: Epoch,
}

/// How long a link is considered live without a new report, in ms. The leader reports every minute.
const LINK_AGE_MS_MAX: u64 = 180_000;

impl Peer {
    /// Returns when the node connected to the leader of `epoch`, if it is still connected at `now` (Unix ms).
    pub fn connected_since(&self, epoch: Option<Epoch>, now: u64) -> Option<u64> {
        let is_fresh = now.saturating_sub(self.last_seen) <= LINK_AGE_MS_MAX;
        self.link.filter(|link| is_fresh && Some(link.epoch) == epoch).map(|link| link.since)
    }

    /// Whether the record has fields that clusters below version 5 don't know.
    pub fn has_details(&self) -> bool {
        self.dialect.is_some() || self.documents_behind.is_some()
    }
}

/// How a mesh node authenticates. The dialing side sends the first message, so it must know the dialect
/// in advance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum PeerDialect {
    /// The connector sends its version first.
    #[n(0)]
    Versioned,
    /// The connector sends no preamble, but may send its response before it is challenged.
    #[n(1)]
    Unversioned,
    /// The connector sends the formation's name first.
    #[n(2)]
    Named,
    /// There is no challenge: the mesh node's endpoint ID, derived from the formation secret, authenticates it.
    #[n(3)]
    Keyless,
}
