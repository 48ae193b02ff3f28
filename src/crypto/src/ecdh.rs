//! ECDH on P-256 (NIST SP 800-56A). A public key is an uncompressed point.

use zeroize::Zeroizing;

use crate::library::ecdh as library;
use crate::random;

/// A private key, which can be stored and used again.
pub struct PrivateKey(library::PrivateKey);

impl PrivateKey {
    /// Generates a key.
    ///
    /// # Errors
    /// The random number generator failed.
    pub fn generate() -> Result<Self, random::Error> {
        library::PrivateKey::generate().map(Self)
    }

    /// Loads a big-endian scalar. Returns `None` if it is zero or beyond the curve's order.
    pub fn from_bytes(scalar: &[u8; 32]) -> Option<Self> {
        library::PrivateKey::from_bytes(scalar).map(Self)
    }

    /// Returns the big-endian scalar.
    pub fn to_bytes(&self) -> Zeroizing<Vec<u8>> {
        self.0.to_bytes()
    }

    /// Returns the public key.
    pub fn public_key(&self) -> Vec<u8> {
        self.0.public_key()
    }

    /// Returns the shared secret, from which the caller must derive its key. Returns `None` if the point isn't on the curve.
    pub fn agree(&self, public_key: &[u8]) -> Option<Zeroizing<Vec<u8>>> {
        self.0.agree(public_key)
    }
}
