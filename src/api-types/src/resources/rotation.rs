//! API types for rotating a formation's credentials, and for renewing its certificates.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::secrets::redacted_debug;
use super::{CertificateView, MeshGateway, SecretText, is_default};

/// A request to rotate a formation's credentials. If it selects neither the secret nor the authority, the secret is
/// rotated.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct RotationBody {
    /// Replaces the secret that all devices share.
    #[serde(default, skip_serializing_if = "is_default")]
    pub secret: bool,
    /// Replaces the key that signs certificates.
    #[serde(default, skip_serializing_if = "is_default")]
    pub authority: bool,
    /// The new secret: 32 bytes in standard base64. Implies `secret`. Default: a random one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub shared_key: Option<SecretText>,
    /// Ends the old credentials at once, including those of a rotation that is in progress.
    #[serde(default, skip_serializing_if = "is_default")]
    pub emergency: bool,
}

/// A formation's latest rotation, and which devices have moved to its credentials.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RotationView {
    /// 1 for a formation's first credentials, and one more after each rotation.
    pub generation: u64,
    /// Whether the old credentials still work beside the new ones.
    pub in_progress: bool,
    /// Whether the rotation replaces the secret.
    pub secret: bool,
    /// Whether the rotation replaces the authority.
    pub authority: bool,
    /// Unix time in ms; null if the formation was never rotated.
    pub started_at: Option<u64>,
    /// The principal that started the rotation.
    pub started_by: Option<String>,
    /// Unix time in ms at which the old credentials ended.
    pub finished_at: Option<u64>,
    /// The number of devices that have the new credentials.
    pub moved: u64,
    /// The number of devices that don't have them yet.
    pub waiting: u64,
    /// The number of devices that are `unconfirmed`.
    #[serde(default)]
    pub unconfirmed: u64,
    /// At most 5,000 devices, those that are waiting first. Revoked devices aren't included. Empty if the caller lacks
    /// permission to read certificates.
    pub devices: Vec<RotatingDevice>,
}

/// A device's progress in a rotation.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RotatingDevice {
    /// The node ID in the device's certificate; null if it has none.
    pub node_id: Option<String>,
    /// The device's endpoint ID: 64 hexadecimal digits.
    pub endpoint_id: String,
    /// Whether the device has the new credentials.
    pub moved: bool,
    /// Whether the device moves by renewing its certificate. Otherwise, an operator must give it the new settings.
    pub renews: bool,
    /// Unix time in ms at which the device was last connected; null if it never was with this endpoint ID.
    pub last_seen: Option<u64>,
    /// The endpoint ID of the relay through which the device is known to have moved; null if it has connected itself.
    #[serde(default)]
    pub via: Option<String>,
    /// Whether the secret is withheld from the device until an operator confirms it. The cluster was restored, and the
    /// device may have been revoked after the backup.
    #[serde(default)]
    pub unconfirmed: bool,
}

/// The devices that may have a rotated secret after a restore. It has either `node_ids` or `all`.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ConfirmationBody {
    /// The node IDs in the devices' certificates.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub node_ids: Vec<String>,
    /// Confirms every device that is `unconfirmed`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub all: bool,
}

/// How a formation treats devices that return after their certificate has expired.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RenewalGrace {
    /// How long after its expiration a certificate can be renewed, in ms; at most 30 days. After that, the device
    /// needs a credential or an operator's approval.
    pub grace_ms: u64,
}

/// The response to a renewal. After a rotation, it also has the formation's current credentials.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RenewedView {
    /// The device's latest certificate.
    #[serde(flatten)]
    pub certificate: CertificateView,
    /// The public key of the mesh's authority, in hexadecimal.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub authority_public_key: Option<String>,
    /// The formation's secret in hexadecimal, if the formation shares it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub formation_secret: Option<String>,
    /// How to reach the gateway, whose endpoint ID changes with the secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gateway: Option<MeshGateway>,
}

impl From<CertificateView> for RenewedView {
    fn from(certificate: CertificateView) -> Self {
        Self { certificate, authority_public_key: None, formation_secret: None, gateway: None }
    }
}

redacted_debug!(RenewedView { certificate, authority_public_key, gateway });
