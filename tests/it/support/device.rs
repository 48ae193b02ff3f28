//! A device that enrolls over HTTP, with its key and signed requests.

use ed25519_dalek::{Signer, SigningKey};
use serde_json::{Value, json};

use super::now_ms;

/// A device with its own key.
pub struct Device {
    key: SigningKey,
    /// The node ID that the device requests.
    pub node_id: String,
}

impl Device {
    /// Creates a device with a fresh key.
    pub fn new(node_id: impl Into<String>) -> Self {
        let mut secret = [0; 32];
        getrandom::fill(&mut secret).expect("random bytes");
        Self { key: SigningKey::from_bytes(&secret), node_id: node_id.into() }
    }

    /// Returns the device's public key, in the API's format.
    pub fn public_key(&self) -> String {
        hex::encode(self.key.verifying_key().to_bytes())
    }

    /// Returns the body of an enrollment request, signed with the current time.
    pub fn request(&self, formation: &str, token: Option<&str>) -> Value {
        let now = now_ms();
        let mut body = json!({
            "public_key": self.public_key(),
            "node_id": self.node_id,
            "timestamp_ms": now,
            "signature": self.sign("enroll", formation, now),
        });
        if let Some(token) = token {
            body["token"] = token.into();
        }
        body
    }

    /// Returns the body of a certificate renewal request, signed with the current time.
    pub fn renewal(&self, formation: &str, certificate: &str) -> Value {
        let now = now_ms();
        json!({
            "certificate": certificate,
            "timestamp_ms": now,
            "signature": self.sign("renew", formation, now),
        })
    }

    fn sign(&self, purpose: &str, formation: &str, now: u64) -> String {
        let text = format!("peat-gateway {purpose} {formation} {now} {}", self.node_id);
        hex::encode(self.key.sign(text.as_bytes()).to_bytes())
    }
}
