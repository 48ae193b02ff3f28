//! Finds the keys that are older than the requirement of the FIPS build.
//!
//! A record's version can't tell: it changes with any other credential, and when a rotation begins. So the keys are decrypted.

use std::collections::BTreeMap;

use peat_gateway_cdc::sinks::credentials::SinkCredentials;
use peat_gateway_keys::{Binding, KeyError, SecretKind};
use peat_gateway_mesh::genesis::Genesis;
use peat_gateway_state::Command;
use peat_gateway_state::audit::chain_name;
use peat_gateway_state::command::ChangeSecuritySettings;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::query::{GeneratedKey, KeyKind, REQUIRE_FIPS};
use peat_gateway_state::record::{Formation, Provider, SealedSecret};
use peat_gateway_state::version_gates::SAFE_DEFAULTS_FROM;
use peat_gateway_state::{ReadError, Reader, keys, query};
use serde::Deserialize;
use zeroize::Zeroizing;

use super::Keys;
use crate::monitoring::notifiers::Endpoint;
use crate::providers::{Definition, ProviderKind};
use crate::{Error, Snapshot, expiry_time, seal_domain};

/// An encrypted record that may hold keys of one kind.
struct Holder {
    org: Option<OrgId>,
    kind: KeyKind,
    name: String,
    /// What the envelope is bound to.
    record: (SecretKind, String),
    sealed: SealedSecret,
}

/// The public part of a SAML provider's stored key.
#[derive(Deserialize)]
struct SamlKey {
    certificate: String,
}

impl Keys {
    /// Returns the keys that still work, and that existed before the cluster required the FIPS build. Needs no quorum.
    ///
    /// # Errors
    /// The state can't be read, or a key provider is unavailable.
    pub async fn before_fips(&self) -> Result<Vec<GeneratedKey>, Error> {
        let snapshot = self.store.read_local().await?;
        let old = query::keys_before_fips(snapshot.reader())?;
        if old.is_empty() {
            return Ok(Vec::new());
        }
        let mut keys = query::visible_keys(snapshot.reader(), expiry_time(snapshot.reader())?)?;
        keys.extend(self.encrypted_keys(snapshot).await?);
        keys.retain(|key| old.contains(&key.fingerprint));
        Ok(keys)
    }

    /// Returns the command that changes security settings. One that requires the FIPS build lists the encrypted keys.
    pub(crate) async fn security_command(
        &self,
        changes: Vec<(String, Option<String>)>,
    ) -> Result<Command, Error> {
        let mut encrypted_keys = None;
        if changes.contains(&(REQUIRE_FIPS.to_owned(), Some(true.to_string())))
            && self.store.cluster_version() >= SAFE_DEFAULTS_FROM
        {
            let keys = self.encrypted_keys(self.store.read_linearizable(0).await?).await?;
            encrypted_keys = Some(keys.iter().map(|key| key.fingerprint).collect());
        }
        let command = ChangeSecuritySettings { changes, encrypted_keys };
        Ok(Command::ChangeSecuritySettings(command))
    }

    async fn encrypted_keys(&self, snapshot: Snapshot) -> Result<Vec<GeneratedKey>, Error> {
        let holders = holders(snapshot.reader())?;
        let mut keys = previous_authorities(snapshot.reader())?;
        let seal_domain = seal_domain(&snapshot)?;
        // The key provider may be slow, and a snapshot keeps old rows from being deleted.
        drop(snapshot);
        for Holder { org, kind, name, record, sealed } in holders {
            let binding = Binding {
                seal_domain,
                org: org.as_ref().map_or("", OrgId::as_str),
                kind: record.0,
                record: &record.1,
                version: sealed.record_version,
            };
            let opened = match self.keyring.open(&binding, &sealed.envelope).await {
                // Nothing can use the keys of a damaged record.
                Err(KeyError::Rejected { .. }) => continue,
                opened => opened?,
            };
            for material in materials(kind, &opened).unwrap_or_default() {
                keys.push(GeneratedKey::new(org.as_ref(), kind, &name, &material));
            }
        }
        Ok(keys)
    }
}

/// Returns the authorities that a rotation in progress has yet to end.
fn previous_authorities(reader: &dyn Reader) -> Result<Vec<GeneratedKey>, ReadError> {
    let mut keys = Vec::new();
    for Formation { org_id: org, app_id: app, .. } in query::all_formations(reader)? {
        let rotation = query::rotation(reader, &org, &app)?;
        if let Some(key) = rotation.previous_authority.filter(|_| rotation.is_in_progress()) {
            let kind = KeyKind::FormationAuthority;
            keys.push(GeneratedKey::new(Some(&org), kind, app.as_str(), &key.0));
        }
    }
    Ok(keys)
}

fn holders(reader: &dyn Reader) -> Result<Vec<Holder>, ReadError> {
    let mut holders = Vec::new();
    let mut add = |org: Option<&OrgId>, kind, name: &str, record, sealed| {
        if let Some(sealed) = sealed {
            holders.push(Holder { org: org.cloned(), kind, name: name.to_owned(), record, sealed });
        }
    };
    for Formation { org_id: org, app_id: app, .. } in query::all_formations(reader)? {
        let name = app.as_str();
        for kind in [KeyKind::FormationSecret, KeyKind::FormationAuthority] {
            let record = (SecretKind::Genesis, name.to_owned());
            add(Some(&org), kind, name, record, query::genesis(reader, &org, &app)?);
        }
        if query::rotation(reader, &org, &app)?.accepts_previous_secret() {
            let record = (SecretKind::Genesis, keys::previous_genesis_record(&app));
            let sealed = query::previous_genesis(reader, &org, &app)?;
            add(Some(&org), KeyKind::FormationSecret, name, record, sealed);
        }
    }
    for Provider { name, settings, .. } in query::all_scoped(reader)? {
        let definition = serde_json::from_str::<Definition>(&settings);
        if definition.is_ok_and(|definition| definition.protocol.kind() == ProviderKind::Saml) {
            let record = (SecretKind::ProviderSecret, name.id.clone());
            let sealed = query::provider_secret(reader, &name)?;
            add(name.org.as_ref(), KeyKind::SamlKey, &name.id, record, sealed);
        }
    }
    for sink in query::all_sinks(reader)? {
        let name = sink.sink_id.as_str();
        let record = (SecretKind::SinkCredentials, name.to_owned());
        let sealed = query::sink_credentials(reader, &sink.org_id, &sink.sink_id)?;
        add(Some(&sink.org_id), KeyKind::SinkSecret, name, record, sealed);
    }
    for notifier in query::all_notifiers(reader)? {
        let owner = notifier.org_id.as_ref();
        let record = (SecretKind::ForwardingCredentials, keys::notifier_record(&notifier.name));
        let sealed = query::notifier_secret(reader, owner, &notifier.name)?;
        add(owner, KeyKind::NotifierSecret, &notifier.name, record, sealed);
    }
    for forwarding in query::forwardings(reader)? {
        let owner = forwarding.org_id.as_ref();
        let record = (SecretKind::ForwardingCredentials, keys::AUDIT_SECRET.to_owned());
        let sealed = query::forwarding_credentials(reader, owner)?;
        add(owner, KeyKind::ForwardingSecret, chain_name(owner), record, sealed);
    }
    Ok(holders)
}

/// Returns what identifies each key of a kind in a decrypted record; `None` if that is malformed.
fn materials(kind: KeyKind, opened: &[u8]) -> Option<Vec<Zeroizing<Vec<u8>>>> {
    let signing_secrets = |credentials: SinkCredentials| {
        credentials.signing_secrets.iter().map(|one| one.expose().as_bytes().to_vec()).collect()
    };
    let materials: Vec<Vec<u8>> = match kind {
        KeyKind::FormationSecret => {
            let genesis = Genesis::decode(opened).ok()?;
            // An adopted mesh's key may be a passphrase, and the seed keeps the fingerprint from confirming a guess.
            vec![[genesis.mesh_seed().as_slice(), &genesis.shared_key()].concat()]
        }
        KeyKind::FormationAuthority => {
            vec![Genesis::decode(opened).ok()?.authority_public_key().to_vec()]
        }
        KeyKind::SamlKey => {
            let keys: BTreeMap<String, SamlKey> = serde_json::from_slice(opened).ok()?;
            keys.into_values().map(|key| key.certificate.into_bytes()).collect()
        }
        KeyKind::SinkSecret | KeyKind::ForwardingSecret => {
            signing_secrets(SinkCredentials::from_json(opened).ok()?)
        }
        KeyKind::NotifierSecret => {
            signing_secrets(serde_json::from_slice::<Endpoint>(opened).ok()?.credentials)
        }
        KeyKind::DataKeys | KeyKind::EnrollmentToken | KeyKind::ApiToken | KeyKind::ScimToken => {
            Vec::new()
        }
    };
    Some(materials.into_iter().map(Zeroizing::new).collect())
}
