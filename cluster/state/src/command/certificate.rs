//! Commands for mesh node certificates. Certificates arrive already signed, because `apply` holds no key.

use minicbor::{Decode, Encode};

use crate::ids::{AppId, Hash32, MeshNodeId, OrgId, PublicKey, TokenId};
use crate::record::{Attestation, Tier};

/// A certificate that the proposer has already signed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct SignedCertificate {
    /// The mesh node's ID.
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
    /// When the certificate expires, in Unix ms; 0 means never.
    #[n(5)]
    pub expires_at: u64,
    /// The public key of the signer.
    #[n(6)]
    pub issuer: PublicKey,
    /// The certificate in the mesh's wire format; the other fields repeat its claims.
    #[cbor(n(7), with = "minicbor::bytes")]
    pub encoded: Vec<u8>,
}

/// The basis on which a key is issued a certificate.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub enum Entitlement {
    /// The formation's policy is open.
    #[n(0)]
    Open,
    /// The device presented a token's secret.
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
    /// An operator requested the certificate.
    #[n(3)]
    Operator,
    /// The issuer is a mesh node of the formation that may enroll others.
    #[n(4)]
    Delegate,
    /// A credential from the organization's identity provider was verified, and an admission rule allows it.
    #[n(5)]
    Provider {
        /// The credential's holder and the rule that matched.
        #[n(0)]
        attestation: Box<Attestation>,
        /// When the credential expires, in Unix ms. Its use need not be tracked after that.
        #[n(1)]
        proof_ends_at: u64,
        /// The [`crate::query::rules_revision`] at which the rules were evaluated.
        #[n(2)]
        rules_revision: u64,
    },
    /// The proposer verified that the mesh's authority signed the certificate elsewhere. The certificate already
    /// exists in the mesh, so no quota rejects it. Since version 8.
    #[n(8)]
    Adopted,
    /// The device has the inner entitlement, but didn't prove possession of its key. Such a device can't renew, so
    /// each request consumes the entitlement and extends its certificate. Since version 8.
    #[n(9)]
    Unsigned(#[n(0)] Box<Entitlement>),
}

/// Atomically consumes the entitlement, stores the certificate and updates the counters.
///
/// A key that retries after a lost response gets its existing certificate and consumes nothing. Only an
/// operator's request replaces that certificate. Rejected with: `formation_not_found`,
/// `formation_suspended`, `invalid_node_id`, `invalid_certificate`, `node_id_taken`, `key_taken`,
/// `key_revoked`, `policy_forbids`, `token_refused`, `request_not_found`, `issuer_refused`,
/// `quota_exceeded`, `enrollment_quota_exceeded`, `proof_used`, `rules_changed`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct IssueCertificate {
    /// The organization that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation that the certificate is valid in.
    #[n(1)]
    pub app_id: AppId,
    /// The new certificate, signed by the proposing node.
    #[n(2)]
    pub certificate: SignedCertificate,
    /// The basis for issuing the certificate, which `apply` validates and consumes.
    #[n(3)]
    pub entitlement: Entitlement,
}

/// Replaces a certificate with one for the same key, node ID, tier and permissions, once two thirds of its
/// lifetime have elapsed. Before that, the command is a no-op and returns the existing certificate.
///
/// Rejected with: `not_found`, `precondition_failed` (if the certificate is not the latest),
/// `certificate_revoked`, `certificate_expired`, `invalid_certificate`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RenewCertificate {
    /// The organization that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation that the certificate is valid in.
    #[n(1)]
    pub app_id: AppId,
    /// The new certificate, signed by the proposing node.
    #[n(2)]
    pub certificate: SignedCertificate,
    /// The serial number of the certificate whose key requested the renewal.
    #[n(3)]
    pub current_serial: u64,
}

/// Revokes a mesh node's certificate and permanently revokes its key. A formation that adopts certificates also
/// accepts a node ID that has no certificate yet, and then never adopts one for it.
///
/// Rejected with: `not_found`, `certificate_revoked`, `invalid_reason`, or `node_id_taken` if an ejection
/// specifies no key and the node ID has had several keys.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RevokeCertificate {
    /// The organization that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation that the certificate is valid in.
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
    /// The certificate's key: the node ID's current holder, or a revoked former holder. `None`
    /// means the current holder.
    #[n(5)]
    pub subject: Option<PublicKey>,
    /// Whether the enrollment token that admitted the device is revoked too. Since version 12.
    #[n(6)]
    pub revokes_token: Option<bool>,
}
