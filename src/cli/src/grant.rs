//! The options that specify what a device's certificate grants, shared by all commands that result in one.

use clap::{Args, ValueEnum};
use serde_json::{Map, Value};

use super::amount;

#[derive(Args, Debug)]
pub(super) struct Grant {
    /// Tier to certify, which is the device's level in the hierarchy
    #[arg(long, value_enum, default_value = "endpoint")]
    pub(super) tier: Tier,
    /// Permission to grant the device; can be repeated
    #[arg(long = "permit", value_enum, value_name = "PERMISSION", value_delimiter = ',')]
    permissions: Vec<Permission>,
    /// Certificate lifetime, such as 30d or 12h; 0 means no expiry [default: the formation's setting]
    #[arg(long, value_name = "TIME", value_parser = amount::days)]
    pub(super) valid_for: Option<u64>,
}

impl Grant {
    /// Returns the grant as request body fields.
    pub(super) fn fields(&self) -> Map<String, Value> {
        let mut fields = Map::new();
        fields.insert("tier".into(), self.tier.wire().into());
        fields.insert("permissions".into(), self.permission_bits().into());
        if let Some(valid_for) = self.valid_for {
            fields.insert("certificate_validity_ms".into(), valid_for.into());
        }
        fields
    }

    /// Returns the permissions as the API's bit mask.
    pub(super) fn permission_bits(&self) -> u32 {
        self.permissions.iter().fold(0, |bits, permission| bits | *permission as u32)
    }
}

/// A device's level in the hierarchy.
#[derive(Clone, Copy, Debug, ValueEnum)]
pub(super) enum Tier {
    Authority,
    Infrastructure,
    Endpoint,
    Edge,
}

impl Tier {
    pub(super) fn wire(self) -> &'static str {
        match self {
            Tier::Authority => "Authority",
            Tier::Infrastructure => "Infrastructure",
            Tier::Endpoint => "Endpoint",
            Tier::Edge => "Edge",
        }
    }
}

/// A device permission, with its bit in the API.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Permission {
    /// Relay for other devices
    Relay = 1,
    /// Send emergency messages
    Emergency = 2,
    /// Sign certificates for other devices
    Enroll = 4,
    /// Administer the mesh
    Admin = 8,
}
