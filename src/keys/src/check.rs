//! The cluster's key check: an encrypted known plaintext that every node decrypts before it encrypts anything.
//!
//! The check detects a wrong key immediately. The key that encrypted it is the cluster's active key.

use peat_gateway_state::{ReadError, Reader, keys, query};

use super::ring::sealed_with;
use super::{Binding, KeyError, Keyring, SecretKind};

/// The known plaintext of the key check.
pub const KEY_CHECK_TEXT: &[u8] = b"peat-gateway key check";

/// Returns the binding that the key check is encrypted with.
pub fn key_check_binding(seal_domain: [u8; 16]) -> Binding<'static> {
    Binding { seal_domain, org: "", kind: SecretKind::KeyCheck, record: "cluster", version: 1 }
}

/// A summary of the secrets that are encrypted with keys that a node doesn't have.
#[derive(Debug)]
pub struct MissingKeys {
    /// The error for the first such secret.
    pub first: KeyError,
    /// The number of secrets that this node can't decrypt.
    pub secrets: u64,
    /// Whether a rewrap to the cluster's active key is still in progress. Until it finishes, every node needs
    /// the old key.
    pub is_moving: bool,
}

/// Scans all encrypted secrets for those whose key isn't in the keyring. Returns `None` if there are none.
///
/// # Errors
/// The state can't be read.
pub fn missing_keys(
    reader: &dyn Reader,
    keyring: &Keyring,
) -> Result<Option<MissingKeys>, ReadError> {
    let have = keyring.key_names();
    let mut first = None;
    let mut secrets = 0;
    query::scan_sealed(reader, &[], &mut |row| {
        if let Some(sealed_with) = sealed_with(&row.secret.envelope)
            && keyring.own_name(&sealed_with).is_none()
        {
            secrets += 1;
            first.get_or_insert_with(|| KeyError::WrongKey {
                kind: SecretKind::of(row.space).map_or("secret", SecretKind::name),
                record: keys::sealed_record(&row.key)
                    .map_or_else(String::new, |(_, record)| record),
                sealed_with,
                have: have.join(", "),
            });
        }
        true
    })?;
    let rewrap = query::key_rewrap(reader)?;
    let is_moving = rewrap.is_some_and(|rewrap| rewrap.finished_at.is_none());
    Ok(first.map(|first| MissingKeys { first, secrets, is_moving }))
}

/// Activates the key that encrypted the key check, and verifies the check.
///
/// # Errors
/// `Unavailable` if the key's provider is unreachable. Any other error means that this node doesn't have the
/// key.
pub async fn pass(
    keyring: &Keyring,
    seal_domain: [u8; 16],
    key_check: &[u8],
) -> Result<(), KeyError> {
    // Activate the key even if its provider is down, so that nothing is encrypted with another key.
    keyring.activate(key_check);
    let binding = key_check_binding(seal_domain);
    if keyring.open(&binding, key_check).await?.as_slice() == KEY_CHECK_TEXT {
        return Ok(());
    }
    Err(KeyError::Rejected {
        kind: SecretKind::KeyCheck.name(),
        record: binding.record.to_owned(),
        reason: "its plaintext is not the expected value".to_owned(),
    })
}
