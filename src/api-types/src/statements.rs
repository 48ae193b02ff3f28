//! The statements that are signed when a device enrolls over HTTP.
//!
//! The device signs one line of text with its Ed25519 key:
//!
//! ```text
//!   peat-gateway enroll acme/alpha 1765951200000 drone-7
//!                │      │          │             └ node ID, to the end of the line
//!                │      │          └ Unix time in ms
//!                │      └ organization and formation
//!                └ or: renew
//! ```

use peat_gateway_state::ids::PublicKey;

/// The action that a device's signature authorizes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The device requests admission to a formation.
    Enroll,
    /// The device requests a renewal of its certificate.
    Renew,
}

/// Returns the text that a device signs.
pub fn statement(purpose: Purpose, org: &str, app: &str, timestamp_ms: u64, node: &str) -> String {
    let purpose = match purpose {
        Purpose::Enroll => "enroll",
        Purpose::Renew => "renew",
    };
    format!("peat-gateway {purpose} {org}/{app} {timestamp_ms} {node}")
}

/// Returns the text that a certificate holder signs to attest to one device. The signature is not valid for any
/// other device key.
pub fn attestation_statement(org: &str, app: &str, device: &PublicKey, node: &str) -> String {
    format!("peat-gateway vouch {org}/{app} {device} {node}")
}
