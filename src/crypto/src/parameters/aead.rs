//! The sizes of AES-256-GCM, and the result of an encryption.

/// Length of a key, in bytes.
pub const KEY_BYTES: usize = 32;
/// Length of a nonce, in bytes.
pub const NONCE_BYTES: usize = 12;
/// Length of an authentication tag, in bytes.
pub const TAG_BYTES: usize = 16;

/// The result of an encryption. Decryption needs both fields.
pub struct Encrypted {
    /// The nonce that was chosen.
    pub nonce: [u8; NONCE_BYTES],
    /// The ciphertext with its tag.
    pub ciphertext: Vec<u8>,
}
