//! The options that specify what a device's certificate grants, shared by all commands that result in one.

use clap::builder::TypedValueParser;
use clap::{Args, ValueEnum};
use peat_gateway_api_types::{CertificateBody, TierName};

use super::durations;
use super::input::one_of;

#[derive(Args, Debug)]
pub(super) struct Grant {
    /// Tier to certify, which is the device's level in the hierarchy
    #[arg(long, value_parser = tier(), default_value = "endpoint")]
    pub(super) tier: TierName,
    /// Permission to grant the device; can be repeated
    #[arg(long = "permit", value_enum, value_name = "PERMISSION", value_delimiter = ',')]
    permissions: Vec<Permission>,
    /// Certificate lifetime, such as 30d or 12h; 0 means no expiry [default: the formation's setting]
    #[arg(long, value_name = "TIME", value_parser = durations::DAYS)]
    pub(super) valid_for: Option<u64>,
}

impl Grant {
    /// Returns the request for a certificate with this grant. The caller adds the key.
    pub(super) fn certificate(&self, node_id: String) -> CertificateBody {
        CertificateBody {
            node_id,
            public_key: None,
            derive_key: false,
            tier: self.tier,
            permissions: self.permission_bits(),
            certificate_validity_ms: self.valid_for,
        }
    }

    /// Returns the permissions as the API's bit mask.
    pub(super) fn permission_bits(&self) -> u32 {
        self.permissions.iter().fold(0, |bits, permission| bits | *permission as u32)
    }
}

/// Parses a device's level in the hierarchy.
pub(super) fn tier() -> impl TypedValueParser<Value = TierName> {
    one_of([
        ("authority", TierName::Authority),
        ("infrastructure", TierName::Infrastructure),
        ("endpoint", TierName::Endpoint),
        ("edge", TierName::Edge),
    ])
}

/// A device permission, with its bit in the API.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum Permission {
    /// Relay for other devices
    Relay = 1,
    /// Send emergency messages
    Emergency = 2,
    /// Sign certificates for other devices
    Enroll = 4,
    /// Administer the mesh
    Admin = 8,
}
