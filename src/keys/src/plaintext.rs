//! The provider that seals nothing: secrets are stored unencrypted, after a hash of their binding.

use sha2::{Digest, Sha256};
use subtle::ConstantTimeEq;
use zeroize::Zeroizing;

use super::Binding;

/// The first bytes of an unsealed secret, with which no sealed envelope begins.
const MAGIC: &[u8; 5] = b"PRAW\x01";

/// Whether a stored secret is unencrypted.
pub(super) fn is_clear(blob: &[u8]) -> bool {
    blob.starts_with(MAGIC)
}

/// Writes a secret in clear.
pub(super) fn write(binding: &Binding<'_>, secret: &[u8]) -> Vec<u8> {
    [MAGIC.as_slice(), Sha256::digest(binding.bytes()).as_slice(), secret].concat()
}

/// Returns the secret of an unsealed blob after checking its binding; the error says what is wrong.
pub(super) fn read(binding: &Binding<'_>, blob: &[u8]) -> Result<Zeroizing<Vec<u8>>, &'static str> {
    let rest = blob.strip_prefix(MAGIC).unwrap_or_default();
    let (digest, secret) = rest.split_at_checked(32).ok_or("it is truncated")?;
    if !bool::from(digest.ct_eq(Sha256::digest(binding.bytes()).as_slice())) {
        return Err("it belongs to another record, version or cluster");
    }
    Ok(Zeroizing::new(secret.to_vec()))
}
