//! The provider that doesn't encrypt. Secrets are stored in plaintext, prefixed with a hash of their binding.

use peat_gateway_crypto::{constant_time, sha256};
use zeroize::Zeroizing;

use super::Binding;

/// The magic bytes that start a plaintext secret. No encrypted envelope starts with them.
const MAGIC: &[u8; 5] = b"PRAW\x01";

/// Whether a stored secret is unencrypted.
pub(super) fn is_plaintext(blob: &[u8]) -> bool {
    blob.starts_with(MAGIC)
}

/// Encodes a secret in plaintext.
pub(super) fn write(binding: &Binding<'_>, secret: &[u8]) -> Vec<u8> {
    [MAGIC.as_slice(), sha256::digest(binding.bytes()).as_slice(), secret].concat()
}

/// Returns the secret in a plaintext blob after verifying its binding. The error describes the problem.
pub(super) fn read(binding: &Binding<'_>, blob: &[u8]) -> Result<Zeroizing<Vec<u8>>, &'static str> {
    let rest = blob.strip_prefix(MAGIC).unwrap_or_default();
    let (digest, secret) = rest.split_at_checked(32).ok_or("it is truncated")?;
    if !constant_time::equal(digest, &sha256::digest(binding.bytes())) {
        return Err("it belongs to another record, version or cluster");
    }
    Ok(Zeroizing::new(secret.to_vec()))
}
