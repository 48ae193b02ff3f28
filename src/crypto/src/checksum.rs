//! Hashes that detect corruption or name public data, with the algorithm that a stored format or a protocol fixes.
//!
//! Nothing here may protect a secret or authenticate a party. If in doubt, use `sha256`.

use sha2::{Digest, Sha256};

use crate::library::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};

/// Length of a BLAKE3 hash, in bytes.
pub const BLAKE3_BYTES: usize = 32;

/// Returns the BLAKE3 hash. For a short input, this is faster than [`Blake3`], whose state is large.
#[inline]
pub fn blake3(bytes: &[u8]) -> [u8; BLAKE3_BYTES] {
    blake3::hash(bytes).into()
}

/// Computes a BLAKE3 hash incrementally, for the state hash and for snapshots.
#[derive(Default)]
pub struct Blake3(blake3::Hasher);

impl Blake3 {
    /// Starts with an empty input.
    #[inline]
    pub fn new() -> Self {
        Self::default()
    }

    /// Appends to the input.
    #[inline]
    pub fn update(&mut self, bytes: &[u8]) -> &mut Self {
        self.0.update(bytes);
        self
    }

    /// Returns the hash of the input so far.
    #[inline]
    pub fn finish(&self) -> [u8; BLAKE3_BYTES] {
        self.0.finalize().into()
    }
}

/// Returns the SHA-256 hash by which Automerge names a change, and set reconciliation a document or a range.
pub fn content_id(bytes: &[u8]) -> [u8; 32] {
    Sha256::digest(bytes).into()
}

/// Returns the SHA-1 hash by which OCSP and a JWK's `x5t` refer to a certificate.
pub fn sha1_thumbprint(bytes: &[u8]) -> [u8; 20] {
    digest(&SHA1_FOR_LEGACY_USE_ONLY, bytes).as_ref().try_into().expect("SHA-1 has 20 bytes")
}
