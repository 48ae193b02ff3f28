//! How mesh nodes get in: tokens, requests that wait for an operator, and what limits are checked against.

use std::borrow::Cow;
use std::net::Ipv6Addr;

use minicbor::{Decode, Encode};

use super::certificate::Tier;
use crate::ids::{AppId, Hash32, MeshNodeId, OrgId, PublicKey, TokenId};

/// What holders of a secret may enrol as. The secret itself is shown once and never stored.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EnrollmentToken {
    /// The token's public id, which may be shown and logged.
    #[n(0)]
    pub token_id: TokenId,
    /// The organisation that owns the token.
    #[n(1)]
    pub org_id: OrgId,
    /// The formation that the token admits devices to, and is deleted with.
    #[n(2)]
    pub app_id: AppId,
    /// SHA-256 of the secret.
    #[n(3)]
    pub secret_hash: Hash32,
    /// Shown to people; 1–256 bytes.
    #[n(4)]
    pub label: String,
    /// How many keys the token may certify; `None` is any number.
    #[n(5)]
    pub max_uses: Option<u32>,
    /// How many keys the token has certified.
    #[n(6)]
    pub uses: u32,
    /// Unix time in ms from which the token isn't honoured any more.
    #[n(7)]
    pub expires_at: Option<u64>,
    /// The tier of the certificates that the token gives.
    #[n(8)]
    pub tier: Tier,
    /// The permissions of the certificates that the token gives, bits of [`super::permission`].
    #[n(9)]
    pub permissions: u8,
    /// How long their certificates are valid, ms; `None` is the formation's.
    #[n(10)]
    pub certificate_validity_ms: Option<u64>,
    /// Unix time in ms.
    #[n(11)]
    pub created_at: u64,
    /// The principal that made the token.
    #[n(12)]
    pub created_by: String,
    /// Whether an operator has revoked the token.
    #[n(13)]
    pub revoked: bool,
}

impl EnrollmentToken {
    /// Whether the token still admits a device at a time (Unix ms).
    pub fn is_usable_at(&self, now: u64) -> bool {
        !self.revoked
            && self.expires_at.is_none_or(|end| now < end)
            && self.max_uses.is_none_or(|max| self.uses < max)
    }
}

/// Most tokens of a formation; more are refused with `quota_exceeded`.
pub const TOKENS_PER_FORMATION_MAX: u32 = 1000;
/// Most bytes of a token's label.
pub const TOKEN_LABEL_BYTES_MAX: usize = 256;

/// A mesh node's request that awaits an operator's decision, or was denied. The node can't change a
/// waiting request.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EnrollmentRequest {
    /// The device's public key, which identifies the request.
    #[n(0)]
    pub subject: PublicKey,
    /// The node id that the device wants.
    #[n(1)]
    pub node_id: MeshNodeId,
    /// The tier that the device wants.
    #[n(2)]
    pub tier: Tier,
    /// The address from which the device asked.
    #[n(3)]
    pub source: String,
    /// Unix time in ms when the device asked.
    #[n(4)]
    pub requested_at: u64,
    /// When the request is forgotten, Unix time in ms.
    #[n(5)]
    pub forgotten_at: u64,
    /// Why an operator denied the request; `None` while it waits.
    #[n(6)]
    pub denied: Option<String>,
    /// Log index of the command that wrote this version.
    #[n(7)]
    pub revision: u64,
}

/// Most requests of a formation that wait for an operator; more are refused with `too_many_requests`.
pub const REQUESTS_PER_FORMATION_MAX: u32 = 1000;
/// Most waiting requests from one [`source_network`]; more are refused with `too_many_requests`.
///
/// A depot may enrol its devices from one address, and twenty sources must work together before others find no place.
pub const REQUESTS_PER_SOURCE_MAX: u32 = 50;
/// Most denied requests of a formation that are kept; for a further one the oldest is forgotten.
pub const DENIED_PER_FORMATION_MAX: u32 = 1000;
/// How long a request is kept that nobody approves, ms: 7 days. Then the device may ask again.
pub const REQUEST_RETENTION_MS: u64 = 7 * 24 * 3600 * 1000;

/// Returns what counts as one source: an address, or the 64-bit network of an IPv6 address, for a single host has
/// all addresses of its network.
pub fn source_network(address: &str) -> Cow<'_, str> {
    match address.parse::<Ipv6Addr>() {
        Ok(address) => {
            let [a, b, c, d, ..] = address.segments();
            Cow::Owned(format!("{a:x}:{b:x}:{c:x}:{d:x}::/64"))
        }
        Err(_) => Cow::Borrowed(address),
    }
}

/// What time brings in a formation; the number stands in keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u32)]
pub enum Due {
    /// A certificate expires: it counts no more.
    Expiry = 1,
    /// An expired or revoked certificate is forgotten.
    ForgetCertificate = 2,
    /// A request that waits is forgotten.
    ForgetRequest = 3,
    /// A denied request is forgotten.
    ForgetDenied = 4,
}

/// Running totals of a formation, and how far what time brings is done.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct EnrollmentCounters {
    /// Certificates that are neither revoked nor expired as of `expired_until`.
    #[n(0)]
    pub certificates: u32,
    /// Tokens that exist.
    #[n(1)]
    pub tokens: u32,
    /// Requests that wait for an operator.
    #[n(2)]
    pub requests: u32,
    /// All that expired up to this time counts no more, Unix ms.
    #[n(3)]
    pub expired_until: u64,
    /// All certificates that were due up to this time are forgotten, Unix ms.
    #[n(4)]
    pub certificates_forgotten_until: u64,
    /// All requests that were due up to this time are forgotten, Unix ms.
    #[n(5)]
    pub requests_forgotten_until: u64,
    /// Denied requests that are kept.
    #[cbor(n(6), skip_if = "is_zero")]
    pub denied: u32,
}

/// An organisation's enrolments by minute, for the last hour.
///
/// Whole minutes are counted, so that no hour, however it is laid, has more than the quota.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct EnrollmentWindow {
    /// Minutes since 1970 with their enrolments, oldest first; none is empty.
    #[n(0)]
    pub minutes: Vec<EnrollmentMinute>,
}

/// The enrolments of one minute.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct EnrollmentMinute {
    /// Minutes since 1970.
    #[n(0)]
    pub minute: u64,
    /// The number of enrolments that count against the hourly quota.
    #[n(1)]
    pub enrollments: u32,
    /// How many of these enrolments an open formation's policy alone admitted.
    #[cbor(n(2), skip_if = "is_zero")]
    pub openly: u32,
}

/// Fields that came later are left out where they say nothing.
fn is_zero(number: &u32) -> bool {
    *number == 0
}

/// Which mesh nodes the gateway takes changes from.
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
    /// Any node with the formation secret, but for keys whose certificate was revoked or has
    /// expired.
    #[n(2)]
    Secret,
}

/// How a formation's certificates are made, and where certificates are required. A formation
/// without settings uses the default.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EnrollmentSettings {
    /// How long a certificate is valid, ms; 0 is for ever.
    #[n(0)]
    pub certificate_validity_ms: u64,
    /// Whether an enrolled device gets the formation secret, without which the mesh admits nobody.
    #[n(1)]
    pub shares_secret: bool,
    /// Which mesh nodes the gateway takes changes from; `None` is [`MeshAccess::Automatic`]. Set by version 6 and later;
    /// a cluster below it goes by the secret.
    #[n(2)]
    pub mesh_access: Option<MeshAccess>,
}

impl Default for EnrollmentSettings {
    /// 30 days, and the secret is given.
    fn default() -> Self {
        Self {
            certificate_validity_ms: 30 * 24 * 3600 * 1000,
            shares_secret: true,
            mesh_access: None,
        }
    }
}
