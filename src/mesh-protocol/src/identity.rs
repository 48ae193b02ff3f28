//! Identities in a mesh: device IDs, keys derived from seeds, and endpoint IDs.
//!
//! Any holder of the formation secret can compute every member's endpoint key, so an endpoint ID identifies a
//! claimed *name*, not a device. The formation key proves membership.
//!
//! Certificates are bound to keys. Peers that require a certificate look it up by endpoint ID, so a certified
//! device connects with its own private key.

use std::fmt;
use std::str::FromStr;

pub use iroh::{EndpointId, SecretKey};
use peat_gateway_crypto::ed25519::KeyPair;
use peat_gateway_crypto::sha256;

use crate::derive::derive;

/// A device ID: the first 16 bytes of the SHA-256 of its Ed25519 public key, displayed as 32 hex digits.
#[derive(Clone, Copy, Debug, Eq, Hash, Ord, PartialEq, PartialOrd)]
pub struct DeviceId([u8; 16]);

impl DeviceId {
    /// Returns the ID of the device with this public key.
    #[must_use]
    pub fn of_public_key(public_key: &[u8; 32]) -> Self {
        let digest = sha256::digest(public_key);
        Self(*digest.first_chunk().expect("the digest has 32 bytes"))
    }

    /// Returns the ID's bytes.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8; 16] {
        &self.0
    }
}

impl fmt::Display for DeviceId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&hex::encode(self.0))
    }
}

/// The text is not a valid device ID.
#[derive(Clone, Debug, Eq, PartialEq, thiserror::Error)]
#[error("invalid device ID {0:?}: expected 32 hexadecimal digits")]
pub struct NotADeviceId(pub String);

impl FromStr for DeviceId {
    type Err = NotADeviceId;

    fn from_str(text: &str) -> Result<Self, NotADeviceId> {
        let mut bytes = [0; 16];
        hex::decode_to_slice(text, &mut bytes).map_err(|_| NotADeviceId(text.to_owned()))?;
        Ok(Self(bytes))
    }
}

/// Derives a device's signing key from a seed of any length; `context` separates keys of one seed.
#[must_use]
pub fn signing_key_from_seed(seed: &[u8], context: &str) -> KeyPair {
    KeyPair::from_seed(&derive(&[], seed, context.as_bytes()))
}

/// Derives the endpoint key of the member named `node_name`.
///
/// `formation_secret` is the shared key as decoded from base64, at any length. The formation key, in
/// contrast, hashes secrets that aren't 32 bytes long.
#[must_use]
pub fn endpoint_secret(formation_secret: &[u8], node_name: &str) -> SecretKey {
    let info = format!("iroh:{node_name}");
    SecretKey::from_bytes(&derive(&[], formation_secret, info.as_bytes()))
}

/// Returns the endpoint ID of the member named `node_name`; see [`endpoint_secret`].
#[must_use]
pub fn endpoint_id(formation_secret: &[u8], node_name: &str) -> EndpointId {
    endpoint_secret(formation_secret, node_name).public()
}

/// Derives the endpoint key from a text seed, as peat-protocol does before 0.9.0-rc.18.
#[must_use]
pub fn endpoint_secret_before_rc18(seed: &str) -> SecretKey {
    SecretKey::from_bytes(&sha256::digest_parts(["peat-iroh-key-v1:", seed]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn device_ids_round_trip_and_invalid_text_is_rejected() {
        let id = DeviceId::of_public_key(&[7; 32]);
        assert_eq!(id.to_string().parse(), Ok(id));
        for text in ["", "00", "zz27d11858866c6a4414f9be2e30c420", &"0".repeat(34)] {
            assert!(text.parse::<DeviceId>().is_err(), "{text}");
        }
    }
}
