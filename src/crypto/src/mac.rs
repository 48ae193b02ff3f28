//! HMAC-SHA256 (RFC 2104). Compare a received tag with `constant_time::equal`.

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;

/// Returns the tag of the concatenated parts. The key may have any length.
pub fn sign(key: &[u8], parts: &[&[u8]]) -> [u8; 32] {
    tag(Key::new(key).0, parts)
}

/// A key that is prepared once, to authenticate many messages.
pub struct Key(Hmac<Sha256>);

impl Key {
    /// Prepares a key of any length.
    pub fn new(key: &[u8]) -> Self {
        Self(Hmac::new_from_slice(key).expect("HMAC accepts keys of any length"))
    }

    /// Returns the tag of the concatenated parts.
    pub fn sign(&self, parts: &[&[u8]]) -> [u8; 32] {
        tag(self.0.clone(), parts)
    }
}

fn tag(mut mac: Hmac<Sha256>, parts: &[&[u8]]) -> [u8; 32] {
    for part in parts {
        mac.update(part);
    }
    mac.finalize().into_bytes().into()
}
