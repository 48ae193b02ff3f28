//! HMAC-SHA256 (RFC 2104). Compare a received tag with `constant_time::equal`.

use crate::library;

/// Returns the tag of the concatenated parts. The key may have any length.
pub fn sign(key: &[u8], parts: &[&[u8]]) -> [u8; 32] {
    Key::new(key).sign(parts)
}

/// A key that is prepared once, to authenticate many messages.
pub struct Key(library::hmac::Key);

impl Key {
    /// Prepares a key of any length.
    pub fn new(key: &[u8]) -> Self {
        Self(library::hmac::Key::new(key))
    }

    /// Returns the tag of the concatenated parts.
    pub fn sign(&self, parts: &[&[u8]]) -> [u8; 32] {
        self.0.sign(parts)
    }
}
