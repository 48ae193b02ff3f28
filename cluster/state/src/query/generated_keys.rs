//! Lists the keys and tokens that nodes generate, to tell which are older than the requirement of the FIPS build.
//!
//! A key doesn't show which build has made it. So a fingerprint of each one is recorded when the requirement comes into force,
//! and a key is old for as long as it works. `apply` can't decrypt, so callers supply the encrypted keys. Since cluster version 12.

use std::collections::BTreeSet;

use super::restore::all_formations;
use crate::hash::sha256;
use crate::ids::OrgId;
use crate::keys::OwnedRow;
use crate::query;
use crate::record::{ApiToken, Directory, Formation};
use crate::space::{ReadError, Reader, Space};

/// A key or a token that is in use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GeneratedKey {
    /// The owner; `None` for the platform.
    pub org_id: Option<OrgId>,
    /// What it is for.
    pub kind: KeyKind,
    /// The name or ID of the object that has it. Empty for [`KeyKind::DataKeys`].
    pub name: String,
    /// Identifies the key itself, wherever it is stored.
    pub fingerprint: u64,
}

/// What a key is for. The numbers are part of the stored fingerprints.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum KeyKind {
    /// The keys that encrypt the stored secrets.
    DataKeys = 0,
    /// A formation's secret.
    FormationSecret = 1,
    /// A formation's authority.
    FormationAuthority = 2,
    /// An enrollment token.
    EnrollmentToken = 3,
    /// An API token.
    ApiToken = 4,
    /// A provider's SCIM token.
    ScimToken = 5,
    /// A SAML provider's key.
    SamlKey = 6,
    /// A webhook sink's signing secret.
    SinkSecret = 7,
    /// A notifier's signing secret.
    NotifierSecret = 8,
    /// The signing secret of an audit chain's forwarding.
    ForwardingSecret = 9,
}

impl GeneratedKey {
    /// Describes a key. Its fingerprint is stored unencrypted, so `material` must be public or too random to guess.
    pub fn new(org: Option<&OrgId>, kind: KeyKind, name: &str, material: &[u8]) -> Self {
        let [a, b, c, d, e, f, g, h, ..] = sha256([[kind as u8].as_slice(), material]).0;
        let fingerprint = u64::from_be_bytes([a, b, c, d, e, f, g, h]);
        Self { org_id: org.cloned(), kind, name: name.to_owned(), fingerprint }
    }
}

/// Returns the fingerprints of the keys that were in use when the FIPS build became required.
///
/// # Errors
/// The state can't be read.
pub fn keys_before_fips(reader: &dyn Reader) -> Result<BTreeSet<u64>, ReadError> {
    let row = OwnedRow::KeysBeforeFips.key(None);
    Ok(super::record(reader, Space::Cluster, &row)?.unwrap_or_default())
}

/// Returns the keys that work at `now` (Unix ms), as far as they can be told apart without decrypting.
///
/// # Errors
/// The state can't be read.
pub fn visible_keys(reader: &dyn Reader, now: u64) -> Result<Vec<GeneratedKey>, ReadError> {
    let mut keys = Vec::new();
    let mut add = |org: Option<&OrgId>, kind, name: &str, material: &[u8]| {
        keys.push(GeneratedKey::new(org, kind, name, material));
    };
    // The FIPS build never changes an envelope without replacing its data key.
    query::scan_sealed(reader, &[], &mut |row| {
        add(None, KeyKind::DataKeys, "", &row.secret.envelope);
        true
    })?;
    for Formation { org_id: org, app_id: app, .. } in all_formations(reader)? {
        let tokens = query::tokens(reader, &org, &app, None, usize::MAX)?;
        for token in tokens.iter().filter(|token| token.is_usable_at(now)) {
            let id = token.token_id.as_str();
            add(Some(&org), KeyKind::EnrollmentToken, id, id.as_bytes());
        }
    }
    for ApiToken { id, name, secret, previous, .. } in query::all_scoped(reader)? {
        for secret in previous.into_iter().chain([secret]).filter(|one| now < one.until) {
            add(id.org.as_ref(), KeyKind::ApiToken, &name, &secret.hash.0);
        }
    }
    for Directory { provider, secret, .. } in query::all_scoped(reader)? {
        if now < secret.until {
            add(provider.org.as_ref(), KeyKind::ScimToken, &provider.id, &secret.hash.0);
        }
    }
    Ok(keys)
}
