//! The cluster's key check: a known text, sealed, that every node opens before it seals anything.
//!
//! The check shows a wrong key at once. The key that sealed the check is the cluster's sealing key.

use peat_gateway_state::{ReadError, Reader, keys, query};

use super::ring::sealed_with;
use super::{Binding, KeyError, Keyring, SecretKind};

/// The known plaintext of the key check.
pub const KEY_CHECK_TEXT: &[u8] = b"peat-gateway key check";

/// Returns the binding under which the key check is sealed.
pub fn key_check_binding(seal_domain: [u8; 16]) -> Binding<'static> {
    Binding { seal_domain, org: "", kind: SecretKind::KeyCheck, record: "cluster", version: 1 }
}

/// Secrets that are sealed with a key that a node doesn't have.
#[derive(Debug)]
pub struct Lacking {
    /// The error that opening the first such secret gave.
    pub first: KeyError,
    /// The number of secrets that this node can't open.
    pub secrets: u64,
    /// Whether a re-wrap has yet to move the secrets to the cluster's key. Until then every node
    /// needs the old key.
    pub is_moving: bool,
}

/// Looks for secrets that no key of the ring has sealed; `None` where there is none. Reads all sealed secrets.
///
/// # Errors
/// The state can't be read.
pub fn lacking(reader: &dyn Reader, keyring: &Keyring) -> Result<Option<Lacking>, ReadError> {
    let have = keyring.key_names();
    let (mut first, mut secrets) = (None, 0);
    query::scan_sealed(reader, &[], &mut |row| {
        if let Some(sealed_with) = sealed_with(&row.secret.envelope)
            && !have.contains(&sealed_with)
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
    Ok(first.map(|first| Lacking { first, secrets, is_moving }))
}

/// Opens a key check, and seals with its key from now on.
///
/// # Errors
/// `Unavailable` where the key's provider doesn't answer; anything else: this node doesn't have the key.
pub async fn pass(
    keyring: &Keyring,
    seal_domain: [u8; 16],
    key_check: &[u8],
) -> Result<(), KeyError> {
    // Activate the key even if its provider is down, so that nothing is sealed with another key.
    keyring.activate(key_check);
    let binding = key_check_binding(seal_domain);
    if keyring.open(&binding, key_check).await?.as_slice() == KEY_CHECK_TEXT {
        return Ok(());
    }
    Err(KeyError::Refused {
        kind: SecretKind::KeyCheck.name(),
        record: binding.record.to_owned(),
        reason: "it holds another text".to_owned(),
    })
}
