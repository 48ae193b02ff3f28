//! Certificates of mesh nodes: which key a node ID belongs to, and for how long.
//!
//! ```text
//!   node id ──► newest certificate ──► subject key ──► revocation, for as long as the formation exists
//!                    │ expires                            a revoked key is never certified again
//!                    ▼
//!                 purged 30 days later: only then can another key take the node ID
//! ```

use minicbor::{Decode, Encode};
use serde::Serialize;

use crate::ids::{AppId, Hash32, MeshNodeId, OrgId, PublicKey, TokenId};

/// A mesh node's level in the hierarchy. The numbers match the mesh's wire format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode, Serialize)]
#[cbor(index_only)]
pub enum Tier {
    /// The highest tier of the hierarchy.
    #[n(0)]
    Enterprise,
    /// Relays of a region.
    #[n(1)]
    Regional,
    /// Devices in the field.
    #[n(2)]
    Tactical,
    /// The lowest tier, for sensors.
    #[n(3)]
    Edge,
}

impl Tier {
    /// Whether this tier ranks higher than another.
    pub fn is_above(self, other: Tier) -> bool {
        (self as u8) < other as u8
    }
}

/// Certificate permission bits, as in the mesh's wire format.
pub mod permission {
    /// May relay for others.
    pub const RELAY: u8 = 0x01;
    /// May send emergencies.
    pub const EMERGENCY: u8 = 0x02;
    /// May sign certificates of others.
    pub const ENROLL: u8 = 0x04;
    /// May administer the mesh.
    pub const ADMIN: u8 = 0x80;
    /// All defined permissions.
    pub const ALL: u8 = RELAY | EMERGENCY | ENROLL | ADMIN;
}

/// Why a certificate was issued.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum AdmissionBasis {
    /// The formation is open to anyone.
    #[n(0)]
    Open,
    /// The device presented a token.
    #[n(1)]
    Token(#[n(0)] TokenId),
    /// An operator approved the device's request.
    #[n(2)]
    Request,
    /// An operator issued the certificate without a request.
    #[n(3)]
    Operator,
    /// A mesh node that may enroll others signed the certificate, with this key.
    #[n(4)]
    Delegate(#[n(0)] PublicKey),
    /// The organization's identity provider authenticated the device.
    #[n(5)]
    Provider(#[n(0)] Box<Attestation>),
    /// The mesh's authority signed the certificate elsewhere, such as on a single-node gateway. Since version 8.
    #[n(8)]
    Adopted,
}

impl AdmissionBasis {
    /// Returns the name used in audit entries.
    pub const fn word(&self) -> &'static str {
        match self {
            AdmissionBasis::Open => "open",
            AdmissionBasis::Token(_) => "token",
            AdmissionBasis::Request => "request",
            AdmissionBasis::Operator => "operator",
            AdmissionBasis::Delegate(_) => "delegate",
            AdmissionBasis::Provider(_) => "provider",
            AdmissionBasis::Adopted => "adopted",
        }
    }
}

/// The identity and rule that admitted a device. The credential and its claims aren't stored.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Attestation {
    /// The organization's provider that issued the credential.
    #[n(0)]
    pub idp_id: String,
    /// The user or machine that the credential identifies.
    #[n(1)]
    pub name: String,
    /// The type of credential: `oidc`, `saml` or `certificate`.
    #[n(2)]
    pub method: String,
    /// The hash used to reject a replay of the credential.
    #[n(3)]
    pub proof_hash: Hash32,
    /// The rule that admitted the device.
    #[n(4)]
    pub rule_id: String,
}

/// The newest certificate of a mesh node.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Certificate {
    /// The organization that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation that the certificate is valid in.
    #[n(1)]
    pub app_id: AppId,
    /// Unique in the formation.
    #[n(2)]
    pub node_id: MeshNodeId,
    /// The mesh node's key.
    #[n(3)]
    pub subject: PublicKey,
    /// Log index of the command that stored it; unique in the cluster and never reused.
    #[n(4)]
    pub serial: u64,
    /// 1 for the key's first certificate, incremented on each renewal.
    #[n(5)]
    pub generation: u32,
    /// The mesh node's level in the mesh's hierarchy.
    #[n(6)]
    pub tier: Tier,
    /// Bits of [`permission`].
    #[n(7)]
    pub permissions: u8,
    /// Unix time in ms from which the certificate is valid.
    #[n(8)]
    pub issued_at: u64,
    /// When the certificate expires, in Unix ms; 0 means never.
    #[n(9)]
    pub expires_at: u64,
    /// The signer's key: the mesh's authority, or a mesh node that may enroll others.
    #[n(10)]
    pub issuer: PublicKey,
    /// The basis on which this key was first certified.
    #[n(11)]
    pub grounds: AdmissionBasis,
    /// The principal that requested this certificate.
    #[n(12)]
    pub issued_by: String,
    /// The signed certificate in the mesh's wire format.
    #[cbor(n(13), with = "minicbor::bytes")]
    pub encoded: Vec<u8>,
    /// Unix time in ms of the revocation; `None` unless revoked.
    #[n(14)]
    pub revoked_at: Option<u64>,
}

impl Certificate {
    /// Whether the certificate is neither revoked nor expired at a time (Unix ms).
    pub fn is_valid_at(&self, now: u64) -> bool {
        self.revoked_at.is_none() && !self.is_expired_at(now)
    }

    /// Whether the certificate has expired at a time (Unix ms).
    pub fn is_expired_at(&self, now: u64) -> bool {
        self.expires_at != 0 && self.expires_at <= now
    }

    /// Returns when the certificate should be renewed; see [`renew_after`].
    pub fn renew_after(&self) -> Option<u64> {
        renew_after(self.issued_at, self.expires_at)
    }

    /// Whether the certificate may be renewed at a time (Unix ms).
    pub fn is_due_at(&self, now: u64) -> bool {
        self.renew_after().is_some_and(|due| due <= now)
    }
}

/// A certificate is due for renewal after this many [`RENEWAL_PARTS`] of its lifetime.
const RENEWAL_AFTER: u64 = 2;
const RENEWAL_PARTS: u64 = 3;

/// Returns when a certificate is due for renewal, in Unix ms: after two thirds of its lifetime.
/// `None` for a certificate that never expires.
pub fn renew_after(issued_at: u64, expires_at: u64) -> Option<u64> {
    let lifetime = expires_at.checked_sub(issued_at).filter(|_| expires_at != 0)?;
    Some(issued_at + lifetime / RENEWAL_PARTS * RENEWAL_AFTER)
}

/// A key that must not be trusted in a formation anymore.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Revocation {
    /// The revoked public key.
    #[n(0)]
    pub subject: PublicKey,
    /// The node ID that the key was certified for.
    #[n(1)]
    pub node_id: MeshNodeId,
    /// The serial of the key's last certificate; 0 if the key was revoked before its certificate was adopted.
    #[n(2)]
    pub serial: u64,
    /// Unix time in ms.
    #[n(3)]
    pub revoked_at: u64,
    /// The principal that requested the revocation.
    #[n(4)]
    pub revoked_by: String,
    /// The operator's reason; may be empty.
    #[n(5)]
    pub reason: String,
    /// The mesh node whose ejection revoked this key's certificate, if any.
    #[n(6)]
    pub ejected_with: Option<MeshNodeId>,
}

impl Revocation {
    /// The key that is stored for a node ID that was revoked before its device made contact.
    pub const UNKNOWN_KEY: PublicKey = PublicKey([0; 32]);
}

/// How long an expired or revoked certificate reserves its node ID, in ms: 30 days.
pub const CERTIFICATE_RETENTION_MS: u64 = 30 * 24 * 3600 * 1000;
/// Maximum size in bytes of a reason.
pub const REASON_BYTES_MAX: usize = 1024;
/// Maximum size in bytes of a certificate in the mesh's wire format.
pub const CERTIFICATE_BYTES_MAX: usize = 1024;
