//! Lists the keys and tokens that nodes generate, to tell which are older than the requirement of the FIPS build.
//!
//! A key doesn't show which build has made it. So `apply` records a fingerprint of each one when the requirement comes into
//! force, and a key is old for as long as it keeps its fingerprint. Since cluster version 12.

use std::collections::BTreeSet;

use super::restore::all_formations;
use crate::hash::sha256;
use crate::ids::OrgId;
use crate::keys::OwnedRow;
use crate::query;
use crate::record::{ApiToken, Directory, Formation, Provider};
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
    /// Changes when the key is replaced, or when another object takes the name.
    version: (u64, u64),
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
    /// A provider's secret. Only that of a SAML provider is generated.
    ProviderSecret = 6,
    /// A webhook sink's signing secret.
    SinkSecret = 7,
    /// A notifier's signing secret.
    NotifierSecret = 8,
}

impl GeneratedKey {
    fn fingerprint(&self) -> u64 {
        let org = self.org_id.as_ref().map_or("", OrgId::as_str);
        let (created, replaced) = self.version;
        let text = format!("{}/{org}/{}/{created}/{replaced}", self.kind as u8, self.name);
        let [a, b, c, d, e, f, g, h, ..] = sha256([text.as_bytes()]).0;
        u64::from_be_bytes([a, b, c, d, e, f, g, h])
    }
}

/// Returns the keys that are still in use at `now` (Unix ms), and that existed before the cluster required the FIPS build.
///
/// # Errors
/// The state can't be read.
pub fn keys_before_fips(reader: &dyn Reader, now: u64) -> Result<Vec<GeneratedKey>, ReadError> {
    let row = OwnedRow::KeysBeforeFips.key(None);
    let Some(old) = super::record::<BTreeSet<u64>>(reader, Space::Cluster, &row)? else {
        return Ok(Vec::new());
    };
    let mut keys = generated_keys(reader, now)?;
    keys.retain(|key| old.contains(&key.fingerprint()));
    Ok(keys)
}

/// Returns the fingerprints of the keys that are in use. A cluster without any of its own is new, and has nothing to convert.
pub(crate) fn fingerprints(reader: &dyn Reader, now: u64) -> Result<BTreeSet<u64>, ReadError> {
    let keys = generated_keys(reader, now)?;
    if keys.iter().all(|key| key.kind == KeyKind::DataKeys) {
        return Ok(BTreeSet::new());
    }
    Ok(keys.iter().map(GeneratedKey::fingerprint).collect())
}

fn generated_keys(reader: &dyn Reader, now: u64) -> Result<Vec<GeneratedKey>, ReadError> {
    let mut keys = Vec::new();
    let mut add = |org: Option<&OrgId>, kind, name: &str, version| {
        keys.push(GeneratedKey { org_id: org.cloned(), kind, name: name.to_owned(), version });
    };
    let rewrapped = query::key_rewrap(reader)?.map_or(0, |rewrap| rewrap.index);
    add(None, KeyKind::DataKeys, "", (0, rewrapped));
    for Formation { org_id: org, app_id: app, created_at, .. } in all_formations(reader)? {
        let rotation = query::rotation(reader, &org, &app)?;
        let name = app.as_str();
        add(Some(&org), KeyKind::FormationSecret, name, (created_at, rotation.secret_generation));
        add(Some(&org), KeyKind::FormationAuthority, name, (created_at, rotation.authority_index));
        let tokens = query::tokens(reader, &org, &app, None, usize::MAX)?;
        for token in tokens.iter().filter(|token| token.is_usable_at(now)) {
            add(Some(&org), KeyKind::EnrollmentToken, token.token_id.as_str(), (0, 0));
        }
    }
    for ApiToken { id, name, secret, stamp, .. } in query::all_scoped(reader)? {
        if now < secret.until {
            add(id.org.as_ref(), KeyKind::ApiToken, &name, (0, stamp.revision));
        }
    }
    for Directory { provider, secret, stamp, .. } in query::all_scoped(reader)? {
        if now < secret.until {
            add(provider.org.as_ref(), KeyKind::ScimToken, &provider.id, (0, stamp.revision));
        }
    }
    for Provider { name, created_at, secret_version, .. } in query::all_scoped(reader)? {
        if secret_version > 0 {
            add(name.org.as_ref(), KeyKind::ProviderSecret, &name.id, (created_at, secret_version));
        }
    }
    for sink in query::all_sinks(reader)?.iter().filter(|sink| sink.sink_type.name() == "Webhook") {
        if let Some(secret) = query::sink_credentials(reader, &sink.org_id, &sink.sink_id)? {
            let version = (0, secret.record_version);
            add(Some(&sink.org_id), KeyKind::SinkSecret, sink.sink_id.as_str(), version);
        }
    }
    for notifier in query::all_notifiers(reader)? {
        let owner = notifier.org_id.as_ref();
        if let Some(secret) = query::notifier_secret(reader, owner, &notifier.name)? {
            add(owner, KeyKind::NotifierSecret, &notifier.name, (0, secret.record_version));
        }
    }
    Ok(keys)
}
