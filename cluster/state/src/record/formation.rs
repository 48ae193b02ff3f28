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
    /// Nothing is observed; what is journalled is still delivered.
    #[n(1)]
    Suspended,
}

/// A formation. Its genesis is sealed in a row of its own.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, Serialize)]
pub struct Formation {
    /// The organisation that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// Chosen by the user, never changed; also the mesh's formation id.
    #[n(1)]
    pub app_id: AppId,
    /// 8 upper-case hex characters, derived from the genesis; unique in the cluster.
    #[n(2)]
    pub mesh_id: String,
    /// What a device needs in order to be enrolled.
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
    /// Addresses of mesh nodes that the leader dials: `host:port`, or `name@host:port` where the
    /// node's endpoint id is derived from its name.
    #[n(7)]
    pub static_peers: Vec<String>,
    /// Documents that exist, deleted ones included; checked against the quota.
    #[n(8)]
    pub documents: u32,
    /// How certificates are made; `None` is the default.
    #[n(9)]
    #[serde(skip)]
    pub enrollment: Option<EnrollmentSettings>,
    /// The formation's offset from the configured UDP port; the same on all nodes, for the
    /// formation's whole life.
    ///
    /// `None` below cluster version 5, and where all [`MESH_SLOTS_MAX`] were taken when the
    /// formation was created.
    #[n(10)]
    #[serde(skip)]
    pub mesh_slot: Option<u16>,
    /// The principal that wrote this revision. Since version 7.
    #[n(11)]
    pub changed: Option<LastChange>,
}

impl Formation {
    /// Returns how certificates are made.
    pub fn enrollment_settings(&self) -> EnrollmentSettings {
        self.enrollment.unwrap_or_default()
    }
}

/// Most mesh nodes remembered per formation; a further one replaces the one seen longest ago.
/// Nodes that are connected are never replaced, so a larger mesh has more.
pub const PEERS_PER_FORMATION_MAX: usize = 1024;
/// Most addresses of one mesh node.
pub const PEER_ADDRESSES_MAX: usize = 8;
/// Most bytes of one address of a mesh node, static or remembered.
pub const PEER_ADDRESS_BYTES_MAX: usize = 512;
/// Most static peers of a formation; more are refused with `invalid_static_peers`.
pub const STATIC_PEERS_MAX: usize = 64;

/// How many formations of a cluster have a port of their own, from 0 on. Beyond, a formation has no
/// [`Formation::mesh_slot`].
pub const MESH_SLOTS_MAX: u16 = 4096;

/// Which formation has a mesh id, or a slot.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct MeshIdOwner {
    /// The organisation that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation that holds the mesh id or slot.
    #[n(1)]
    pub app_id: AppId,
}

/// A mesh node that the gateway has met; a new leader dials it at once.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode, Serialize)]
pub struct Peer {
    /// The node's endpoint id: 64 lower-case hex characters.
    #[n(0)]
    pub peer_id: String,
    /// Socket addresses at which the node was last reached, at most 8.
    #[n(1)]
    pub addresses: Vec<String>,
    /// Unix time in ms when the node was last connected.
    #[n(2)]
    pub last_seen: u64,
    /// How the node authenticates, if known. Noted from cluster version 5 on.
    #[n(3)]
    #[serde(skip)]
    pub dialect: Option<PeerDialect>,
    /// How many of the node's documents weren't journalled yet when it was last connected. Noted
    /// from cluster version 5 on.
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

/// How long a link counts without being reported again, ms. The leader reports every minute.
const LINK_AGE_MS_MAX: u64 = 180_000;

impl Peer {
    /// Returns since when the node is connected to the leader of `epoch`, as of `now` (Unix ms).
    pub fn connected_since(&self, epoch: Option<Epoch>, now: u64) -> Option<u64> {
        let is_fresh = now.saturating_sub(self.last_seen) <= LINK_AGE_MS_MAX;
        self.link.filter(|link| is_fresh && Some(link.epoch) == epoch).map(|link| link.since)
    }

    /// Whether the record has fields that clusters below version 5 don't know.
    pub fn has_details(&self) -> bool {
        self.dialect.is_some() || self.documents_behind.is_some()
    }
}

/// How a mesh node authenticates. The side that dials speaks first, and so must know the dialect
/// beforehand.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum PeerDialect {
    /// The connector says its version first.
    #[n(0)]
    Versioned,
    /// The connector says nothing first, but may answer before it is asked.
    #[n(1)]
    Unversioned,
    /// The connector names the formation first.
    #[n(2)]
    Named,
    /// Nobody is asked for anything: the mesh node's endpoint id, derived from the formation's secret, is the proof.
    #[n(3)]
    Keyless,
}
