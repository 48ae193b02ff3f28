//! The options that say what a device's certificate grants, shared by every command that leads to a certificate.

use clap::{Args, ValueEnum};
use serde_json::{Map, Value};

use super::amount;

#[derive(Args, Debug)]
pub(super) struct Grant {
    /// The tier to certify: the device's level in the hierarchy
    #[arg(long, value_enum, default_value = "endpoint")]
    pub(super) tier: Tier,
    /// What a certified device may do; may be given several times
    #[arg(long = "permit", value_enum, value_name = "PERMISSION", value_delimiter = ',')]
    permissions: Vec<Permission>,
    /// How long a certificate is valid, as 30d or 12h; 0 is for ever [default: as the formation says]
    #[arg(long, value_name = "TIME", value_parser = amount::days)]
    pub(super) valid_for: Option<u64>,
}

impl Grant {
    /// Returns the grant as fields of a request's body.
    pub(super) fn fields(&self) -> Map<String, Value> {
        let mut fields = Map::new();
        fields.insert("tier".into(), self.tier.wire().into());
        fields.insert("permissions".into(), self.permission_bits().into());
        if let Some(valid_for) = self.valid_for {
            fields.insert("certificate_validity_ms".into(), valid_for.into());
        }
        fields
    }

    /// Returns the API's number for the set of permissions.
    pub(super) fn permission_bits(&self) -> u32 {
        self.permissions.iter().fold(0, |bits, permission| bits | *permission as u32)
    }
}

/// Where in the hierarchy a mesh node stands.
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

/// A right of a mesh node, with its bit in the API.
#[derive(Clone, Copy, Debug, ValueEnum)]
enum Permission {
    /// Relay for others
    Relay = 1,
    /// Send emergency messages
    Emergency = 2,
    /// Sign certificates of others
    Enroll = 4,
    /// Administer the mesh
    Admin = 8,
}
