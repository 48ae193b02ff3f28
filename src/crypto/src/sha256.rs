//! SHA-256 (FIPS 180-4), for stored tokens, the audit chain, and every hash for which `checksum` has no function.

use crate::library;
use crate::library::digest::{Context, Digest, SHA256};

/// Length of a digest, in bytes.
pub const DIGEST_BYTES: usize = 32;

/// Returns the digest of the bytes.
pub fn digest(bytes: impl AsRef<[u8]>) -> [u8; DIGEST_BYTES] {
    to_array(&library::digest::digest(&SHA256, bytes.as_ref()))
}

/// Returns the digest of the concatenated parts. The boundaries between them don't affect it.
pub fn digest_parts(parts: impl IntoIterator<Item = impl AsRef<[u8]>>) -> [u8; DIGEST_BYTES] {
    let mut hasher = Hasher::new();
    for part in parts {
        hasher.update(part);
    }
    hasher.finish()
}

/// Computes a digest incrementally.
pub struct Hasher(Context);

impl Hasher {
    /// Starts with an empty input.
    #[inline]
    pub fn new() -> Self {
        Self(Context::new(&SHA256))
    }

    /// Appends to the input.
    pub fn update(&mut self, bytes: impl AsRef<[u8]>) {
        self.0.update(bytes.as_ref());
    }

    /// Returns the digest of the input.
    #[inline]
    pub fn finish(self) -> [u8; DIGEST_BYTES] {
        to_array(&self.0.finish())
    }
}

impl Default for Hasher {
    fn default() -> Self {
        Self::new()
    }
}

fn to_array(digest: &Digest) -> [u8; DIGEST_BYTES] {
    digest.as_ref().try_into().expect("SHA-256 has 32 bytes")
}
