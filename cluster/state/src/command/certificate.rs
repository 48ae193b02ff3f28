//! Requests on certificates of mesh nodes. They come signed: `apply` holds no key.

use minicbor::{Decode, Encode};

use crate::ids::{AppId, Hash32, MeshNodeId, OrgId, PublicKey, TokenId};
use crate::record::{Tier, Voucher};

/// A certificate that the proposer has already signed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SignedCertificate {
    /// The mesh node's id.
    #[n(0)]
    pub node_id: MeshNodeId,
    /// The public key that is certified.
    #[n(1)]
    pub subject: PublicKey,
    /// The mesh node's level in the mesh's hierarchy.
    #[n(2)]
    pub tier: Tier,
    /// Bits of [`crate::record::permission`].
    #[n(3)]
    pub permissions: u8,
    /// Unix time in ms from which the certificate is valid.
    #[n(4)]
    pub issued_at: u64,
    /// Unix time in ms from which the certificate isn't valid any more; 0 is never.
    #[n(5)]
    pub expires_at: u64,
    /// The public key of the signer.
    #[n(6)]
    pub issuer: PublicKey,
    /// The certificate in the mesh's wire format; the other fields repeat its claims.
    #[cbor(n(7), with = "minicbor::bytes")]
    pub encoded: Vec<u8>,
}

/// What entitles a key to its certificate.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Entitlement {
    /// The formation's policy is open.
    #[n(0)]
    Open,
    /// A token's secret was shown.
    #[n(1)]
    Token {
        /// The token whose use is counted.
        #[n(0)]
        token_id: TokenId,
        /// SHA-256 of the secret that the device presented.
        #[n(1)]
        secret_hash: Hash32,
    },
    /// An operator approves the key's request.
    #[n(2)]
    Request,
    /// An operator ordered the certificate.
    #[n(3)]
    Operator,
    /// The issuer is a mesh node of the formation that may enrol others.
    #[n(4)]
    Delegate,
    /// A proof of the organisation's identity provider was checked, and an admission rule admits its holder.
    #[n(5)]
    Provider {
        /// Whose proof it was, and which rule matched.
        #[n(0)]
        voucher: Box<Voucher>,
        /// Unix time in ms from which on the proof is refused anyway, so that its use can be forgotten.
        #[n(1)]
        proof_ends_at: u64,
        /// The [`crate::query::rules_revision`] at which the rules were evaluated.
        #[n(2)]
        rules_revision: u64,
    },
}

/// Spends the entitlement, stores a certificate and counts it, in one step.
///
/// A key that asks again, after a lost answer, gets its existing certificate and uses up nothing;
/// only an operator's order replaces that certificate. Refused: `formation_not_found`,
/// `formation_suspended`, `invalid_node_id`, `invalid_certificate`, `node_id_taken`, `key_taken`,
/// `key_revoked`, `policy_forbids`, `token_refused`, `request_not_found`, `issuer_refused`,
/// `quota_exceeded`, `enrollment_quota_exceeded`, `proof_used`, `rules_changed`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct IssueCertificate {
    /// The organisation that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation in whose mesh the certificate counts.
    #[n(1)]
    pub app_id: AppId,
    /// The new certificate, signed by the proposing node.
    #[n(2)]
    pub certificate: SignedCertificate,
    /// The ground on which the key is certified, which `apply` checks and uses up.
    #[n(3)]
    pub entitlement: Entitlement,
}

/// Replaces a certificate by one for the same key, node id, tier and permissions, once two thirds
/// of its time are over; before that the command changes nothing and returns the existing
/// certificate.
///
/// Refused: `not_found`, `precondition_failed` where the newest certificate is another one,
/// `certificate_revoked`, `certificate_expired`, `invalid_certificate`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RenewCertificate {
    /// The organisation that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation in whose mesh the certificate counts.
    #[n(1)]
    pub app_id: AppId,
    /// The new certificate, signed by the proposing node.
    #[n(2)]
    pub certificate: SignedCertificate,
    /// The certificate whose key asked.
    #[n(3)]
    pub current_serial: u64,
}

/// Revokes a mesh node's certificate, and its key for ever.
///
/// Refused: `not_found`, `certificate_revoked`, `invalid_reason`; `node_id_taken` where an ejection
/// names no key although the node id has had several keys.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RevokeCertificate {
    /// The organisation that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation in whose mesh the certificate counts.
    #[n(1)]
    pub app_id: AppId,
    /// The mesh node whose certificate is revoked.
    #[n(2)]
    pub node_id: MeshNodeId,
    /// The operator's reason; at most [`crate::record::REASON_BYTES_MAX`] bytes.
    #[n(3)]
    pub reason: String,
    /// Whether the certificates that the node signed are revoked too, transitively.
    #[n(4)]
    pub eject: bool,
    /// The certificate's key: the node id's current holder, or a revoked former holder. `None`
    /// means the current holder.
    #[n(5)]
    pub subject: Option<PublicKey>,
}
