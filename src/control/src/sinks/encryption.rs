//! Validates a sink's settings and encrypts its credentials before a proposal.

use peat_gateway_api_types::{SinkOptions, SinkType, Target};
use peat_gateway_cdc::redaction::generate_hash_key;
use peat_gateway_cdc::sinks::credentials::{SecretText, SinkCredentials};
use peat_gateway_cdc::sinks::{
    Invalid, NodeSettings, Settings, generate_signing_secret, validate_credentials,
};
use peat_gateway_keys::SecretKind;
use peat_gateway_state::ids::{OrgId, SinkId};
use peat_gateway_state::outcome::code;
use peat_gateway_state::query;
use peat_gateway_state::record::{SealedSecret, Sink, SinkKind};

use super::kept_credentials::StoredCredentials;
use super::{Sinks, existing_sink, sink_id};
use crate::access::{Operation, Resource, authorize};
use crate::{Call, Error, Reply, binding, org_id, seal_domain};

/// Minimum size of a hash key, in bytes. A shorter key could be guessed from one known value and its hash.
const HASH_KEY_BYTES_MIN: usize = 16;

impl Sinks {
    /// Returns the names of a sink's credentials and, if known, when they were set (Unix ms).
    ///
    /// # Errors
    /// `not_found`; `key_provider_unavailable`, because the names are encrypted along with the values.
    pub async fn credential_names(
        &self,
        call: &Call,
        ids: (&str, &str),
    ) -> Result<Reply<(Vec<&'static str>, Option<u64>)>, Error> {
        let (org, sink) = ids;
        authorize(&call.caller, Operation::ReadSink, Resource::Organization(org))?;
        let (stored, index) = {
            let snapshot = self.store.read(call).await?;
            let sink = existing_sink(&snapshot, &org_id(org)?, &sink_id(sink)?)?;
            let sealed = query::sink_credentials(snapshot.reader(), &sink.org_id, &sink.sink_id)?;
            (StoredSink { sink, sealed, seal_domain: seal_domain(&snapshot)? }, snapshot.index())
        };
        let names = self.decrypt(&stored).await?.unwrap_or_default().names();
        let set_at = stored.sink.credentials_set_at.filter(|_| !names.is_empty());
        Ok(Reply { value: (names, set_at), index })
    }

    /// Reads a sink and its encrypted credentials.
    pub(super) async fn read_stored(
        &self,
        call: &Call,
        org: &OrgId,
        sink: &SinkId,
    ) -> Result<Option<StoredSink>, Error> {
        let snapshot = self.store.read_linearizable(call.consistency.min_index).await?;
        let Some(sink) = query::sink(snapshot.reader(), org, sink)? else {
            return Ok(None);
        };
        let sealed = query::sink_credentials(snapshot.reader(), org, &sink.sink_id)?;
        Ok(Some(StoredSink { sink, sealed, seal_domain: seal_domain(&snapshot)? }))
    }

    /// Encrypts the credentials that result from an update. Returns `None` if they are unchanged. `hashes` is whether
    /// the sink needs a hash key.
    pub(super) async fn new_credentials(
        &self,
        call: &Call,
        stored: &StoredSink,
        kind: Option<&Settings>,
        given: Option<SinkCredentials>,
        keep: Option<&[String]>,
        hashes: bool,
    ) -> Result<(Option<SealedSecret>, Option<SecretText>), Error> {
        let old = self.decrypt(stored).await?;
        let before = Settings::read(&stored.sink.sink_type).map_err(Error::internal)?;
        let kind = kind.unwrap_or(&before);
        if let Some(names) = keep {
            let old = old.unwrap_or_default();
            let merged = StoredCredentials { credentials: &old, settings: &before }
                .keep(names, given, kind)?;
            // A hash key that is in use stays, because another one would change every hash.
            let fallback = hashes.then(|| old.clone());
            let (new, generated) = complete_with_hash_key(Some(merged), fallback, kind, hashes)?;
            // A command can't delete an encrypted row, so empty credentials stand for none.
            let new = new.unwrap_or_default();
            if new == old {
                return Ok((None, None));
            }
            return Ok((Some(self.encrypt_next(call, stored, &new).await?), generated));
        }
        let Some(given) = given else {
            if !kind.uses_only_servers_of(&before)
                && old.as_ref().is_some_and(SinkCredentials::has_transmitted_secrets)
            {
                // Otherwise someone who can edit the sink but doesn't know its token could have the token
                // sent to their own server.
                return Err(Error::field(
                    "credentials_required",
                    "/credentials",
                    "the update changes the sink's server or how it connects: provide its credentials again",
                ));
            }
            let mut kept = old.unwrap_or_default();
            let hash_key = kept.hash_key.take();
            if kept == SinkCredentials::default() {
                // The new settings may need credentials.
                complete(None, Vec::new(), kind)?;
            }
            if !hashes || hash_key.is_some() {
                return Ok((None, None));
            }
            kept.hash_key = Some(generate_hash_key());
            return Ok((Some(self.encrypt_next(call, stored, &kept).await?), None));
        };
        let had_some = old.as_ref().is_some_and(|old| *old != SinkCredentials::default());
        let (credentials, generated) = complete_with_hash_key(Some(given), old, kind, hashes)?;
        let Some(credentials) = credentials else {
            if had_some {
                return Err(Error::field(
                    "invalid_credentials",
                    "/credentials",
                    "empty credentials are not removed implicitly; to remove them, send `keep_credentials: []`",
                ));
            }
            return Ok((None, None));
        };
        Ok((Some(self.encrypt_next(call, stored, &credentials).await?), generated))
    }

    /// Encrypts the credentials that replace a sink's stored ones.
    async fn encrypt_next(
        &self,
        call: &Call,
        stored: &StoredSink,
        credentials: &SinkCredentials,
    ) -> Result<SealedSecret, Error> {
        let version = stored.sealed.as_ref().map_or(0, |sealed| sealed.record_version) + 1;
        let Sink { org_id, sink_id, .. } = &stored.sink;
        self.encrypt(call, org_id, sink_id, version, credentials).await
    }

    /// Encrypts credentials for one version of a sink's record.
    pub(super) async fn encrypt(
        &self,
        call: &Call,
        org: &OrgId,
        sink: &SinkId,
        record_version: u64,
        credentials: &SinkCredentials,
    ) -> Result<SealedSecret, Error> {
        let snapshot = self.store.read_linearizable(call.consistency.min_index).await?;
        let seal_domain = seal_domain(&snapshot)?;
        drop(snapshot);
        let kind = SecretKind::SinkCredentials;
        let bound = binding(seal_domain, org, kind, sink.as_str(), record_version);
        let envelope = self.keyring.seal(&bound, &credentials.encode()).await?;
        Ok(SealedSecret { envelope, record_version })
    }

    /// Decrypts a sink's credentials. Returns `None` if it has none.
    pub(super) async fn decrypt(
        &self,
        stored: &StoredSink,
    ) -> Result<Option<SinkCredentials>, Error> {
        let Some(sealed) = &stored.sealed else {
            return Ok(None);
        };
        let Sink { org_id, sink_id, .. } = &stored.sink;
        let kind = SecretKind::SinkCredentials;
        let bound =
            binding(stored.seal_domain, org_id, kind, sink_id.as_str(), sealed.record_version);
        let opened = self.keyring.open(&bound, &sealed.envelope).await?;
        SinkCredentials::from_json(&opened).map(Some).map_err(Error::internal)
    }

    /// Returns the signing secret that a sink was created with, or `None` once it has been changed or deleted.
    pub(super) async fn initial_secret(
        &self,
        sink: &Sink,
        index: u64,
    ) -> Result<Option<SecretText>, Error> {
        let snapshot = self.store.read_linearizable(index).await?;
        let sealed = query::sink_credentials(snapshot.reader(), &sink.org_id, &sink.sink_id)?;
        let Some(sealed) = sealed.filter(|sealed| sealed.record_version == 1) else {
            return Ok(None);
        };
        let seal_domain = seal_domain(&snapshot)?;
        drop(snapshot);
        let stored = StoredSink { sink: sink.clone(), sealed: Some(sealed), seal_domain };
        let opened = self.decrypt(&stored).await?.unwrap_or_default();
        Ok(opened.signing_secrets.into_iter().next())
    }
}

/// Authorizes, normalizes and validates a sink's settings. Any password in them is moved to the credentials.
/// `stored` has the settings that these replace.
pub(crate) fn checked_settings(
    node: &NodeSettings,
    call: &Call,
    org: &str,
    given: SinkType,
    options: SinkOptions,
    stored: Option<&SinkKind>,
    credentials: &mut Option<SinkCredentials>,
) -> Result<Settings, Error> {
    if options.aws_node_identity {
        // The nodes' identity may reach what belongs to other organizations, or the cluster's backups.
        authorize(&call.caller, Operation::ReachInside, Resource::Platform)?;
    }
    let mut settings = normalized(given, options, credentials)?;
    authorize_servers(node, call, org, &settings)?;
    secure_by_default(&mut settings, stored)?;
    check_destination(node, org, &settings)?;
    Ok(settings)
}

/// Calls [`Settings::secure_by_default`].
pub(super) fn secure_by_default(
    settings: &mut Settings,
    stored: Option<&SinkKind>,
) -> Result<(), Error> {
    let stored = stored.map(Settings::read).transpose().map_err(Error::internal)?;
    let secured = settings.secure_by_default(stored.as_ref());
    secured.map_err(|invalid| invalid_type(settings.sink_type().name(), invalid))
}

/// Parses a sink's settings. Any password in them is moved to the credentials.
pub(crate) fn normalized(
    given: SinkType,
    options: SinkOptions,
    credentials: &mut Option<SinkCredentials>,
) -> Result<Settings, Error> {
    let mut settings = parsed(given, options)?;
    settings.kind_mut().normalize(credentials);
    Ok(settings)
}

/// Combines the two parts of a request.
pub(super) fn parsed(given: SinkType, options: SinkOptions) -> Result<Settings, Error> {
    Settings::new(given, options).map_err(invalid_options)
}

/// Validates a sink's settings against the node's configuration and the outbound policy.
pub(super) fn check_destination(
    node: &NodeSettings,
    org: &str,
    settings: &Settings,
) -> Result<(), Error> {
    let checked = settings.check(node, org);
    checked.map_err(|invalid| invalid_type(settings.sink_type().name(), invalid))?;
    settings.check_options(node, org).map_err(invalid_options)
}

fn invalid_options(invalid: Invalid) -> Error {
    invalid_field(code::INVALID_SINK_TYPE, "/options", invalid)
}

fn invalid_type(kind: &str, invalid: Invalid) -> Error {
    invalid_field(code::INVALID_SINK_TYPE, &format!("/sink_type/{kind}"), invalid)
}

/// Like [`authorize_destination`], but an organization's administrator may also use the servers that the outbound list
/// names for the organization.
pub(super) fn authorize_servers(
    node: &NodeSettings,
    call: &Call,
    org: &str,
    settings: &Settings,
) -> Result<(), Error> {
    let is_administrator =
        call.caller.may(Operation::UpdateOrganization, Resource::Organization(org));
    if is_administrator && settings.is_named_for(node, org) {
        return Ok(());
    }
    authorize_destination(call, org, settings.sink_type().name()).map_err(|mut error| {
        if is_administrator && !matches!(settings.target, Target::File(_)) {
            error.detail = format!(
                "{error}; or ask a platform administrator to add each of the sink's servers to the outbound list by \
                 name, as {org}=HOST:PORT"
            );
        }
        error
    })
}

/// Authorizes sending data to this kind of destination, beyond the permission to create or update a sink.
pub(super) fn authorize_destination(call: &Call, org: &str, kind: &str) -> Result<(), Error> {
    // Without an outbound policy, only webhooks are blocked from private addresses. Files fill the node's disk.
    if kind == "Webhook" {
        return Ok(());
    }
    authorize(&call.caller, Operation::ReachInside, Resource::Organization(org))
}

/// A stored sink with its encrypted credentials.
pub(super) struct StoredSink {
    pub(super) sink: Sink,
    pub(super) sealed: Option<SealedSecret>,
    pub(super) seal_domain: [u8; 16],
}

/// Validates a sink's credentials. A sink that signs uses the given secret, or else the previous one. If there
/// is neither, a new secret is generated and also returned.
pub(crate) fn complete(
    given: Option<SinkCredentials>,
    old_secrets: Vec<SecretText>,
    settings: &Settings,
) -> Result<(Option<SinkCredentials>, Option<SecretText>), Error> {
    let checked = validate_credentials(given.unwrap_or_default(), settings.kind());
    let mut credentials =
        checked.map_err(|invalid| invalid_field("invalid_credentials", "/credentials", invalid))?;
    let mut generated = None;
    if settings.kind().credential_fields().contains(&"signing_secret")
        && credentials.signing_secrets.is_empty()
    {
        if old_secrets.is_empty() {
            generated = Some(
                generate_signing_secret().map_err(|error| Error::internal(error.to_string()))?,
            );
        }
        credentials.signing_secrets = old_secrets.into_iter().chain(generated.clone()).collect();
    }
    Ok((
        Some(credentials).filter(|credentials| *credentials != SinkCredentials::default()),
        generated,
    ))
}

/// Like [`complete`], and adds the given hash key, or else the previous one. If there is neither and the sink `hashes`
/// fields, a key is generated.
pub(super) fn complete_with_hash_key(
    given: Option<SinkCredentials>,
    old: Option<SinkCredentials>,
    settings: &Settings,
    hashes: bool,
) -> Result<(Option<SinkCredentials>, Option<SecretText>), Error> {
    let old = old.unwrap_or_default();
    let (mut credentials, generated) = complete(given, old.signing_secrets, settings)?;
    match credentials.as_ref().and_then(|credentials| credentials.hash_key.as_ref()) {
        Some(key) if key.expose().len() < HASH_KEY_BYTES_MIN => {
            let detail = format!("hash_key must be at least {HASH_KEY_BYTES_MIN} bytes long");
            return Err(Error::field("invalid_credentials", "/credentials/hash_key", detail));
        }
        Some(_) => {}
        None => {
            if let Some(key) = old.hash_key.or_else(|| hashes.then(generate_hash_key)) {
                credentials.get_or_insert_default().hash_key = Some(key);
            }
        }
    }
    Ok((credentials, generated))
}

/// Converts a validation error for a field of the request's `object`.
pub(super) fn invalid_field(
    code: &'static str,
    object: &str,
    Invalid { field, why }: Invalid,
) -> Error {
    Error::field(code, format!("{object}/{field}").trim_end_matches('/'), why)
}
