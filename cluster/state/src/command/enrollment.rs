//! Requests on enrolment tokens, and on mesh nodes that wait for an operator.

use minicbor::{Decode, Encode};

use crate::ids::{AppId, Hash32, MeshNodeId, OrgId, PublicKey, TokenId};
use crate::record::Tier;

/// Makes a token. Refused: `organization_not_found`, `formation_not_found`, `already_exists`,
/// `invalid_token`, `quota_exceeded`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct CreateToken {
    /// The organisation that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation that the token admits devices to.
    #[n(1)]
    pub app_id: AppId,
    /// Made by the proposer.
    #[n(2)]
    pub token_id: TokenId,
    /// SHA-256 of the secret, which the proposer shows once.
    #[n(3)]
    pub secret_hash: Hash32,
    /// A text by which operators recognise the token.
    #[n(4)]
    pub label: String,
    /// How many keys the token may certify, at least 1.
    #[n(5)]
    pub max_uses: Option<u32>,
    /// Unix time in ms from which the token isn't honoured any more.
    #[n(6)]
    pub expires_at: Option<u64>,
    /// The tier of the certificates that the token gives.
    #[n(7)]
    pub tier: Tier,
    /// The permission bits of the certificates that the token gives.
    #[n(8)]
    pub permissions: u8,
    /// How long their certificates are valid, ms; `None` is the formation's.
    #[n(9)]
    pub certificate_validity_ms: Option<u64>,
}

/// Revokes a token, which stays listed. Repeating the command changes nothing. Refused:
/// `not_found`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RevokeToken {
    /// The organisation that owns the token.
    #[n(0)]
    pub org_id: OrgId,
    /// The token to revoke.
    #[n(1)]
    pub token_id: TokenId,
}

/// Deletes a token. Refused: `not_found`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeleteToken {
    /// The organisation that owns the token.
    #[n(0)]
    pub org_id: OrgId,
    /// The token to delete.
    #[n(1)]
    pub token_id: TokenId,
}

/// Notes that a mesh node wants to be enrolled. A repeated request changes nothing, even with
/// another tier.
///
/// Refused: `formation_not_found`, `formation_suspended`, `invalid_node_id`, `node_id_taken`, `key_taken` also where
/// the key waits under another node id, `key_revoked`, `policy_forbids`, `too_many_requests`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RequestEnrollment {
    /// The organisation that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation that the device asks to join.
    #[n(1)]
    pub app_id: AppId,
    /// The public key whose private half the device has proved to hold.
    #[n(2)]
    pub subject: PublicKey,
    /// The node id that the device wants.
    #[n(3)]
    pub node_id: MeshNodeId,
    /// The tier that the device wants.
    #[n(4)]
    pub tier: Tier,
}

/// Denies a request; an approval is an [`super::IssueCertificate`]. Refused: `request_not_found`,
/// `invalid_reason`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DenyEnrollment {
    /// The organisation that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation that the device asks to join.
    #[n(1)]
    pub app_id: AppId,
    /// The public key of the device whose request is denied.
    #[n(2)]
    pub subject: PublicKey,
    /// The device is told.
    #[n(3)]
    pub reason: String,
}

/// Takes a denial back, so that the device waits again. Refused: `request_not_found`, `too_many_requests`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReopenEnrollment {
    /// The organisation of the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation that the device asked to join.
    #[n(1)]
    pub app_id: AppId,
    /// The device's key.
    #[n(2)]
    pub subject: PublicKey,
}
