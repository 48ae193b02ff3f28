//! API types for certificates and revocations.

use peat_gateway_state::record::{
    AdmissionBasis, Attestation, Certificate, Revocation, Tier, permission,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::is_default;

/// A device's tier in the mesh hierarchy.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub enum TierName {
    /// The highest tier, called Enterprise in the mesh protocol.
    Authority,
    /// The tier of relays, called Regional in the mesh protocol.
    Infrastructure,
    /// The tier of devices, called Tactical in the mesh protocol.
    #[default]
    Endpoint,
    /// The lowest tier, for sensors.
    Edge,
}

impl From<TierName> for Tier {
    fn from(name: TierName) -> Self {
        match name {
            TierName::Authority => Tier::Enterprise,
            TierName::Infrastructure => Tier::Regional,
            TierName::Endpoint => Tier::Tactical,
            TierName::Edge => Tier::Edge,
        }
    }
}

impl From<Tier> for TierName {
    fn from(tier: Tier) -> Self {
        match tier {
            Tier::Enterprise => TierName::Authority,
            Tier::Regional => TierName::Infrastructure,
            Tier::Tactical => TierName::Endpoint,
            Tier::Edge => TierName::Edge,
        }
    }
}

/// The admin permission bit in the API. The mesh protocol uses a different bit.
const ADMIN: u32 = 0x08;

/// Permissions that use the same bits in the API and the mesh protocol.
const SAME_BITS: u32 = (permission::RELAY | permission::EMERGENCY | permission::ENROLL) as u32;

/// A device's tier and permissions.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Rights {
    /// The device's tier in the mesh hierarchy.
    pub tier: TierName,
    /// The device's permissions, as a sum of 1 (relay), 2 (emergency), 4 (enroll others) and 8
    /// (administer).
    pub permissions: u32,
}

impl Rights {
    /// Converts a tier and permissions from the mesh wire format.
    pub fn from_mesh(tier: Tier, permissions: u8) -> Self {
        Self { tier: tier.into(), permissions: Self::permissions_from_mesh(permissions) }
    }

    /// Converts permissions from the mesh wire format to the API format.
    pub fn permissions_from_mesh(permissions: u8) -> u32 {
        let admin = if permissions & permission::ADMIN == 0 { 0 } else { ADMIN };
        u32::from(permissions) & SAME_BITS | admin
    }

    /// Converts permissions from the API format to the mesh wire format; `None` if an unknown bit is set.
    pub fn permissions_to_mesh(permissions: u32) -> Option<u8> {
        if permissions & !(SAME_BITS | ADMIN) != 0 {
            return None;
        }
        let same = u8::try_from(permissions & SAME_BITS).unwrap_or_default();
        Some(if permissions & ADMIN == 0 { same } else { same | permission::ADMIN })
    }
}

/// A device's latest certificate.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CertificateView {
    /// The device's node ID; unique in the formation.
    pub node_id: String,
    /// Equal to `node_id`. Prefer `node_id`, because `peer_id` is an endpoint ID elsewhere.
    #[schema(deprecated)]
    pub peer_id: String,
    /// The first 8 bytes of `public_key`, in hexadecimal.
    pub fingerprint: String,
    /// The device's Ed25519 public key: 64 hexadecimal digits.
    pub public_key: String,
    /// The certificate's serial number: unique in the cluster, never reused, and equal to the
    /// `index` of its audit entry.
    pub serial: u64,
    /// 1 for the key's first certificate, incremented by each renewal.
    pub generation: u32,
    /// The tier and permissions that the certificate grants.
    #[serde(flatten)]
    pub rights: Rights,
    /// Unix time in ms at which the certificate was issued.
    pub issued_at: u64,
    /// Unix time in ms at which the certificate expires; null if it never does.
    pub valid_until: Option<u64>,
    /// Like `valid_until`, but 0 means never. Prefer `valid_until`.
    #[schema(deprecated)]
    pub expires_at: u64,
    /// Unix time in ms from which the certificate can be renewed. Present only in the response to a
    /// renewal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub renew_after: Option<u64>,
    /// Whether the certificate was revoked.
    pub revoked: bool,
    /// Unix time in ms of the revocation; null unless the certificate is revoked.
    pub revoked_at: Option<u64>,
    /// The signer's key: the mesh's authority, or a device with permission to enroll others.
    pub issuer: String,
    /// How the key was first admitted: `open`, `token/<id>`, `request`, `operator`, `provider/<id>`,
    /// `delegate/<key>`, or `adopted` if the mesh's authority signed the certificate elsewhere.
    pub grounds: String,
    /// The identity whose credential admitted the device; present only if an identity provider attested it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub vouched_for: Option<VoucherView>,
    /// The principal that requested this certificate.
    pub issued_by: String,
    /// The certificate in the mesh's wire format, in hexadecimal.
    pub certificate: String,
}

/// Returns a certificate's expiration time, or `None` if it never expires, which certificates encode as 0.
pub fn certificate_valid_until(expires_at: u64) -> Option<u64> {
    (expires_at != 0).then_some(expires_at)
}

impl From<Certificate> for CertificateView {
    fn from(certificate: Certificate) -> Self {
        let key = certificate.subject.to_string();
        Self {
            node_id: certificate.node_id.as_str().to_owned(),
            peer_id: certificate.node_id.as_str().to_owned(),
            fingerprint: key.chars().take(16).collect(),
            public_key: key,
            serial: certificate.serial,
            generation: certificate.generation,
            rights: Rights::from_mesh(certificate.tier, certificate.permissions),
            issued_at: certificate.issued_at,
            valid_until: certificate_valid_until(certificate.expires_at),
            expires_at: certificate.expires_at,
            renew_after: None,
            revoked: certificate.revoked_at.is_some(),
            revoked_at: certificate.revoked_at,
            issuer: certificate.issuer.to_string(),
            vouched_for: VoucherView::from_grounds(&certificate.grounds),
            grounds: match certificate.grounds {
                AdmissionBasis::Open => "open".to_owned(),
                AdmissionBasis::Token(token) => format!("token/{token}"),
                AdmissionBasis::Request => "request".to_owned(),
                AdmissionBasis::Operator => "operator".to_owned(),
                AdmissionBasis::Adopted => "adopted".to_owned(),
                AdmissionBasis::Provider(attestation) => format!("provider/{}", attestation.idp_id),
                AdmissionBasis::Delegate(issuer) => format!("delegate/{issuer}"),
            },
            issued_by: certificate.issued_by,
            certificate: hex::encode(certificate.encoded),
        }
    }
}

impl CertificateView {
    /// Converts a certificate for the response to a renewal, which includes `renew_after`.
    pub fn renewed(certificate: Certificate) -> Self {
        Self { renew_after: certificate.renew_after(), ..Self::from(certificate) }
    }
}

/// A request to issue a certificate for a key.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CertificateBody {
    /// The device's node ID: 1 to 255 bytes.
    pub node_id: String,
    /// The device's Ed25519 public key: 64 hexadecimal digits. Required unless `derive_key` is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub public_key: Option<String>,
    /// Certifies the key that peat-node derives from `node_id` and the formation's shared key.
    #[serde(default, skip_serializing_if = "is_default")]
    pub derive_key: bool,
    /// The tier that the certificate grants.
    pub tier: TierName,
    /// The device's permissions, as a sum of 1 (relay), 2 (emergency), 4 (enroll others) and 8
    /// (administer).
    #[serde(default, skip_serializing_if = "is_default")]
    pub permissions: u32,
    /// The certificate's lifetime in ms; 0 means no expiry. Default: the formation's setting; with
    /// `derive_key` no expiry, because peat-node can't renew.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate_validity_ms: Option<u64>,
}

/// A certificate to register, signed by a device with permission to enroll others or, if the formation adopts
/// certificates, by the mesh's authority.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RegistrationBody {
    /// The certificate in the mesh's wire format, in hexadecimal.
    pub certificate: String,
}

/// The reason for a revocation, and whether to eject the key.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RevocationBody {
    /// Why the certificate is revoked; at most 1024 bytes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
    /// Whether to also revoke the certificates that the device signed, transitively.
    #[serde(default, skip_serializing_if = "is_default")]
    pub eject: bool,
    /// Selects the certificate by its public key (64 hexadecimal digits), if the node ID has had
    /// several keys. A key that is already revoked can still be ejected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub public_key: Option<String>,
    /// Keeps the enrollment token that admitted the device usable. By default, it is revoked too.
    #[serde(default, skip_serializing_if = "is_default")]
    pub keep_token: bool,
}

/// A revoked certificate.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RevokedView {
    /// The certificate; omitted if the node ID has since been assigned to another key, or if the device was
    /// revoked before its certificate was adopted.
    #[serde(flatten)]
    pub certificate: Option<CertificateView>,
    /// The number of additional certificates revoked by the ejection.
    pub others: u32,
    /// The ID of the enrollment token that admitted the device, if it is now revoked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revoked_token: Option<String>,
    /// The other devices that enrolled with that token. They keep their certificates, but can't enroll with it again.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub token_devices: Vec<String>,
    /// What still admits the device, each with the step that ends it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub next_steps: Vec<String>,
}

/// A key that must no longer be trusted in the formation.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RevocationView {
    /// The revoked public key, in hexadecimal.
    pub public_key: String,
    /// The node ID that the key was certified for.
    pub node_id: String,
    /// The serial of the key's last certificate; 0 if the key was revoked before its certificate was adopted.
    pub serial: u64,
    /// Unix time in ms at which the key was revoked.
    pub revoked_at: u64,
    /// The principal that requested the revocation.
    pub revoked_by: String,
    /// The reason that was given for the revocation.
    pub reason: String,
    /// The node ID of the device whose ejection revoked this key; null for a direct revocation.
    pub ejected_with: Option<String>,
}

impl From<Revocation> for RevocationView {
    fn from(revocation: Revocation) -> Self {
        Self {
            public_key: revocation.subject.to_string(),
            node_id: revocation.node_id.as_str().to_owned(),
            serial: revocation.serial,
            revoked_at: revocation.revoked_at,
            revoked_by: revocation.revoked_by,
            reason: revocation.reason,
            ejected_with: revocation.ejected_with.map(|node| node.as_str().to_owned()),
        }
    }
}

/// The identity whose credential admitted a device, and the admission rule that matched.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct VoucherView {
    /// The user or machine that the credential identifies.
    pub name: String,
    /// The credential type: `oidc`, `saml` or `certificate`.
    pub method: String,
    /// The identity provider that issued the credential.
    pub idp_id: String,
    /// The rule that admitted the device; it may have changed since.
    pub rule_id: String,
    /// A hash that identifies the credential without revealing it: 64 hexadecimal digits.
    pub proof_hash: String,
}

impl VoucherView {
    /// Returns the identity, if an identity provider attested the device.
    pub fn from_grounds(grounds: &AdmissionBasis) -> Option<Self> {
        let AdmissionBasis::Provider(attestation) = grounds else { return None };
        let Attestation { idp_id, name, method, proof_hash, rule_id } =
            Attestation::clone(attestation);
        Some(Self { name, method, idp_id, rule_id, proof_hash: proof_hash.to_string() })
    }
}
