//! Mesh node enrollment: tokens, requests awaiting approval, and the counters used to enforce limits.

use std::borrow::Cow;
use std::net::Ipv6Addr;

use minicbor::{Decode, Encode};

use super::certificate::Tier;
use crate::ids::{AppId, Hash32, MeshNodeId, OrgId, PublicKey, TokenId};

/// A token that lets holders of its secret enroll. The secret is shown once and never stored.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EnrollmentToken {
    /// The token's public ID, which may be shown and logged.
    #[n(0)]
    pub token_id: TokenId,
    /// The organization that owns the token.
    #[n(1)]
    pub org_id: OrgId,
    /// The formation that the token admits devices to, and is deleted with.
    #[n(2)]
    pub app_id: AppId,
    /// SHA-256 of the secret.
    #[n(3)]
    pub secret_hash: Hash32,
    /// Human-readable label, 1–256 bytes.
    #[n(4)]
    pub label: String,
    /// Maximum number of keys that the token can enroll; `None` is unlimited.
    #[n(5)]
    pub max_uses: Option<u32>,
    /// How many keys the token has certified.
    #[n(6)]
    pub uses: u32,
    /// When the token expires, in Unix ms.
    #[n(7)]
    pub expires_at: Option<u64>,
    /// The tier of certificates issued with this token.
    #[n(8)]
    pub tier: Tier,
    /// The permissions of certificates issued with this token, as bits of [`super::permission`].
    #[n(9)]
    pub permissions: u8,
    /// The validity period of those certificates, in ms; `None` uses the formation's setting.
    #[n(10)]
    pub certificate_validity_ms: Option<u64>,
    /// Unix time in ms.
    #[n(11)]
    pub created_at: u64,
    /// The principal that created the token.
    #[n(12)]
    pub created_by: String,
    /// Whether an operator has revoked the token.
    #[n(13)]
    pub revoked: bool,
    /// The only node ID that the token enrolls; `None` for any. Since version 12.
    #[n(14)]
    pub node_id: Option<MeshNodeId>,
}

impl EnrollmentToken {
    /// Whether the token still admits a device at a time (Unix ms).
    pub fn is_usable_at(&self, now: u64) -> bool {
        !self.revoked
            && self.expires_at.is_none_or(|end| now < end)
            && self.max_uses.is_none_or(|max| self.uses < max)
    }

    /// Whether a device may enroll under this node ID with the token.
    pub fn is_for(&self, node: &MeshNodeId) -> bool {
        self.node_id.as_ref().is_none_or(|only| only == node)
    }
}

/// Maximum number of tokens per formation: one for each listed device, and a thousand others. More are rejected with
/// `quota_exceeded`.
pub const TOKENS_PER_FORMATION_MAX: u32 = super::LISTED_DEVICES_MAX + 1000;
/// Maximum size in bytes of a token's label.
pub const TOKEN_LABEL_BYTES_MAX: usize = 256;

/// A mesh node's pending or denied enrollment request. The node can't modify a pending request.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EnrollmentRequest {
    /// The device's public key, which identifies the request.
    #[n(0)]
    pub subject: PublicKey,
    /// The requested node ID.
    #[n(1)]
    pub node_id: MeshNodeId,
    /// The requested tier.
    #[n(2)]
    pub tier: Tier,
    /// The source address of the request.
    #[n(3)]
    pub source: String,
    /// Unix time of the request, in ms.
    #[n(4)]
    pub requested_at: u64,
    /// When the request is purged, in Unix ms.
    #[n(5)]
    pub forgotten_at: u64,
    /// Why an operator denied the request; `None` while it is pending.
    #[n(6)]
    pub denied: Option<String>,
    /// Log index of the command that wrote this version.
    #[n(7)]
    pub revision: u64,
}

/// Returns the placeholder under which a request that names no key is stored. Since version 8.
///
/// Its first 16 bytes are zero, so nobody has a matching private key.
pub fn keyless_subject(node: &MeshNodeId) -> PublicKey {
    let mut placeholder = crate::hash::sha256([node.as_str().as_bytes()]).0;
    placeholder[..16].fill(0);
    PublicKey(placeholder)
}

/// Maximum number of pending requests per formation; more are rejected with `too_many_requests`.
pub const REQUESTS_PER_FORMATION_MAX: u32 = 1000;
/// Maximum number of pending requests per [`source_network`]; more are rejected with `too_many_requests`.
///
/// This lets a depot enroll its devices from one address, while it takes twenty sources to exhaust the
/// formation's limit and lock others out.
pub const REQUESTS_PER_SOURCE_MAX: u32 = 50;
/// Maximum number of denied requests retained per formation. An additional one evicts the oldest.
pub const DENIED_PER_FORMATION_MAX: u32 = 1000;
/// How long an unapproved request is retained, in ms: 7 days. After that the device can submit a new one.
pub const REQUEST_RETENTION_MS: u64 = 7 * 24 * 3600 * 1000;

/// Returns the source that an address is counted under: the address itself, or the /64 network for IPv6,
/// because a single host controls its entire /64.
pub fn source_network(address: &str) -> Cow<'_, str> {
    match address.parse::<Ipv6Addr>() {
        Ok(address) => {
            let [a, b, c, d, ..] = address.segments();
            Cow::Owned(format!("{a:x}:{b:x}:{c:x}:{d:x}::/64"))
        }
        Err(_) => Cow::Borrowed(address),
    }
}

/// The kinds of deadline in a formation. The discriminant is stored in keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u32)]
pub enum Due {
    /// A certificate expires and no longer counts as valid.
    Expiry = 1,
    /// An expired or revoked certificate is purged.
    ForgetCertificate = 2,
    /// A pending request is purged.
    ForgetRequest = 3,
    /// A denied request is purged.
    ForgetDenied = 4,
}

/// A formation's running totals, and how far its deadlines have been processed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct EnrollmentCounters {
    /// Certificates that are neither revoked nor expired as of `expired_until`.
    #[n(0)]
    pub certificates: u32,
    /// Tokens that exist.
    #[n(1)]
    pub tokens: u32,
    /// Requests awaiting operator approval.
    #[n(2)]
    pub requests: u32,
    /// Certificates that expired up to this time are no longer counted, in Unix ms.
    #[n(3)]
    pub expired_until: u64,
    /// All certificates due for purging up to this time have been purged, in Unix ms.
    #[n(4)]
    pub certificates_forgotten_until: u64,
    /// All requests due for purging up to this time have been purged, in Unix ms.
    #[n(5)]
    pub requests_forgotten_until: u64,
    /// Denied requests that are kept.
    #[cbor(n(6), skip_if = "is_zero")]
    pub denied: u32,
    /// Devices in the inventory. Since version 12.
    #[cbor(n(7), skip_if = "is_zero")]
    pub listed: u32,
}

/// An organization's enrollments by minute, for the last hour.
///
/// Whole minutes are counted, so that no sliding one-hour window exceeds the quota.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct EnrollmentWindow {
    /// Enrollment counts by minute since the Unix epoch, oldest first. Empty minutes are omitted.
    #[n(0)]
    pub minutes: Vec<EnrollmentMinute>,
}

/// The enrollments of one minute.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct EnrollmentMinute {
    /// Minutes since 1970.
    #[n(0)]
    pub minute: u64,
    /// The number of enrollments that count against the hourly quota.
    #[n(1)]
    pub enrollments: u32,
    /// How many of these enrollments were admitted solely because the formation is open.
    #[cbor(n(2), skip_if = "is_zero")]
    pub openly: u32,
}

/// Fields that were added later are omitted from the encoding when they are zero.
fn is_zero(number: &u32) -> bool {
    *number == 0
}

/// Which mesh nodes the gateway accepts changes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum MeshAccess {
    /// Any node with the formation secret, until the formation has certified a node. After that,
    /// certified nodes and those that were already admitted without a certificate.
    #[n(0)]
    Automatic,
    /// Nodes with a valid certificate.
    #[n(1)]
    Certified,
    /// Any node with the formation secret, except keys whose certificate is revoked or expired.
    #[n(2)]
    Secret,
}

/// A formation's settings for issuing and requiring certificates. A formation without settings uses the
/// defaults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EnrollmentSettings {
    /// Certificate validity period, in ms; 0 means no expiration.
    #[n(0)]
    pub certificate_validity_ms: u64,
    /// Whether an enrolled device gets the formation secret, without which the mesh admits nobody.
    #[n(1)]
    pub shares_secret: bool,
    /// Which mesh nodes the gateway accepts changes from; `None` is [`MeshAccess::Automatic`]. Since
    /// version 6; older clusters check only the formation secret.
    #[n(2)]
    pub mesh_access: Option<MeshAccess>,
    /// `Some(true)` if certificates that the mesh's authority signed elsewhere are adopted. Since version 8.
    #[n(3)]
    pub adopts_certificates: Option<bool>,
    /// Unix time in ms until which devices may enroll without proof of possession. Since version 8.
    #[n(4)]
    pub unsigned_until: Option<u64>,
}

impl EnrollmentSettings {
    /// Whether certificates that the mesh's authority signed elsewhere are adopted.
    pub fn adopts(&self) -> bool {
        self.adopts_certificates == Some(true)
    }

    /// Whether devices may enroll without proof of possession at a time (Unix ms).
    pub fn allows_unsigned_at(&self, now: u64) -> bool {
        self.unsigned_until.is_some_and(|until| now < until)
    }
}

impl Default for EnrollmentSettings {
    /// Certificates are valid for 30 days, and the formation secret is shared.
    fn default() -> Self {
        Self {
            certificate_validity_ms: 30 * 24 * 3600 * 1000,
            shares_secret: true,
            mesh_access: None,
            adopts_certificates: None,
            unsigned_until: None,
        }
    }
}
