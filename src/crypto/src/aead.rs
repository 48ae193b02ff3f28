//! AES-256-GCM (NIST SP 800-38D). `context` is the additional authenticated data, and a ciphertext ends with its tag.

use zeroize::Zeroizing;

use crate::library::aead as library;
pub use crate::parameters::aead::{Encrypted, KEY_BYTES, NONCE_BYTES, TAG_BYTES};
use crate::random;

/// Encrypts with a random nonce. A key may encrypt at most 2³² messages this way.
///
/// # Errors
/// The random number generator failed.
///
/// # Panics
/// If the plaintext exceeds GCM's limit of 64 GiB.
pub fn encrypt(
    key: &[u8; KEY_BYTES],
    plaintext: &[u8],
    context: &[u8],
) -> Result<Encrypted, random::Error> {
    library::encrypt(key, plaintext, context)
}

/// Encrypts with a given nonce, for known-answer tests and those of older streams. The product uses [`encrypt`], because
/// FIPS 140-3 doesn't approve this.
///
/// The caller must never use a nonce twice with one key: that reveals plaintext, and allows forgeries.
///
/// # Panics
/// If the plaintext exceeds GCM's limit of 64 GiB.
pub fn encrypt_with_counter_nonce(
    key: &[u8; KEY_BYTES],
    nonce: &[u8; NONCE_BYTES],
    plaintext: &[u8],
    context: &[u8],
) -> Vec<u8> {
    library::encrypt_with_nonce(key, nonce, plaintext, context)
}

/// Decrypts a secret. Returns `None` if authentication fails.
pub fn decrypt(
    key: &[u8; KEY_BYTES],
    nonce: &[u8; NONCE_BYTES],
    ciphertext: &[u8],
    context: &[u8],
) -> Option<Zeroizing<Vec<u8>>> {
    // Decrypt in place, so that no plaintext is left in a buffer that isn't zeroized.
    let mut buffer = Zeroizing::new(ciphertext.to_vec());
    library::Key::new(key).decrypt_in_place(nonce, &mut buffer, context)?;
    Some(buffer)
}

/// A key that is expanded once, to decrypt many values that applications encrypted.
pub struct DecryptionKey(library::Key);

impl DecryptionKey {
    /// Returns `None` unless the key has [`KEY_BYTES`] bytes.
    pub fn new(key: &[u8]) -> Option<Self> {
        Some(Self(library::Key::new(key.try_into().ok()?)))
    }

    /// Decrypts a value that has no context. Returns `None` if authentication fails.
    pub fn decrypt(&self, nonce: &[u8; NONCE_BYTES], ciphertext: &[u8]) -> Option<Vec<u8>> {
        let mut buffer = ciphertext.to_vec();
        self.0.decrypt_in_place(nonce, &mut buffer, &[])?;
        Some(buffer)
    }
}
