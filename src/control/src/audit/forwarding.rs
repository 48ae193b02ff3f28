//! Configures audit log forwarding.
//!
//! The destination is separate from the organization's sinks, because an operator who may change sinks must
//! not be able to read the audit log or stop its export.

use std::sync::Arc;

use peat_gateway_api_types::SinkOptions;
use peat_gateway_auth::service::CredentialChanges;
use peat_gateway_cdc::sinks::credentials::{SecretText, SinkCredentials};
use peat_gateway_cdc::sinks::{NodeSettings, Settings};
use peat_gateway_keys::{Binding, Keyring, SecretKind};
use peat_gateway_state::audit::chain_name;
use peat_gateway_state::command::SetForwarding;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{AuditMark, Forwarding, ForwardingSettings, SealedSecret};
use peat_gateway_state::{Command, keys, query};

use super::readable_chain;
use crate::access::{Operation, Resource, authorize};
use crate::sinks::encryption::{checked_settings, complete};
use crate::sinks::ownership::require_own;
use crate::sinks::payload::{needs_state, retains};
use crate::store::Store;
use crate::{Call, Error, Reply, Snapshot, org_id, seal_domain};

/// A chain's forwarding configuration and progress.
#[derive(Debug)]
pub struct ForwardingStatus {
    /// `None` if the chain is not forwarded.
    pub forwarding: Option<Forwarding>,
    /// The number of the last processed entry in the owner's own chain.
    pub through: u64,
    /// The webhook signing secret, if this request generated one.
    pub signing_secret: Option<SecretText>,
}

/// Configures and runs the forwarding of audit chains.
#[derive(Clone)]
pub struct AuditForwarding {
    pub(super) store: Store,
    keyring: Keyring,
    sink_settings: Arc<NodeSettings>,
}

impl AuditForwarding {
    pub(crate) fn new(store: Store, keyring: Keyring, sink_settings: Arc<NodeSettings>) -> Self {
        Self { store, keyring, sink_settings }
    }

    /// Returns a chain's forwarding status.
    pub async fn get(
        &self,
        call: &Call,
        org: Option<&str>,
    ) -> Result<Reply<ForwardingStatus>, Error> {
        let (snapshot, chain) = readable_chain(&self.store, call, org, None).await?;
        status(&snapshot, chain.org.as_ref(), None)
    }

    /// Configures forwarding for a chain. Of the previous credentials, only a webhook's signing secret is kept,
    /// so that a new address never receives the previous destination's token.
    pub async fn set(
        &self,
        call: &Call,
        org: Option<&str>,
        mut settings: ForwardingSettings,
        mut credentials: Option<SinkCredentials>,
        expected_revision: Option<u64>,
    ) -> Result<Reply<ForwardingStatus>, Error> {
        let owner = authorize_change(call, org)?;
        if settings.all_chains && owner.is_some() {
            let detail = "only the cluster's audit forwarding can include all chains";
            return Err(Error::field(code::INVALID_SETTINGS, "/all_chains", detail));
        }
        let snapshot = self.store.read_linearizable(0).await?;
        let stored = query::forwarding(snapshot.reader(), owner.as_ref())?;
        drop(snapshot);
        let destination = checked_settings(
            &self.sink_settings,
            call,
            chain_name(owner.as_ref()),
            Settings::read(&settings.sink_type).map_err(Error::internal)?.sink_type(),
            SinkOptions::default(),
            stored.as_ref().map(|stored| &stored.settings.sink_type),
            &mut credentials,
        )?;
        require_own(&self.store, &self.sink_settings, call, owner.as_ref(), &destination).await?;
        if destination.writes_documents() {
            let detail = "a Postgres sink can only store documents; forward to a file, webhook, NATS, Kafka, Redis or MQTT";
            return Err(Error::field(code::INVALID_SINK_TYPE, "/sink_type", detail));
        }
        if needs_state(&destination) {
            let detail = "the envelope 'debezium' can only carry documents; omit it";
            return Err(Error::field(code::INVALID_SINK_TYPE, "/sink_type/Kafka/envelope", detail));
        }
        if retains(&destination) {
            let detail = "only documents can be retained; omit retain";
            return Err(Error::field(code::INVALID_SINK_TYPE, "/sink_type/Mqtt/retain", detail));
        }
        if credentials.as_ref().is_some_and(|given| given.hash_key.is_some()) {
            let detail = "hash_key applies only to sinks; audit entries are forwarded unredacted";
            return Err(Error::field("invalid_credentials", "/credentials/hash_key", detail));
        }
        settings.sink_type = destination.stored();
        let snapshot = self.store.read_linearizable(0).await?;
        let reviewed_revision = reviewed_revision(&snapshot, owner.as_ref())?;
        let (previous, mut binding) = self.decrypt_credentials_in(snapshot, owner.as_ref()).await?;
        let (credentials, generated) =
            complete(credentials, previous.signing_secrets.clone(), &destination)?;
        let changed = changed_names(&previous, &credentials.clone().unwrap_or_default());
        binding.version += 1;
        let credentials = match credentials {
            Some(credentials) => {
                let envelope = self.keyring.seal(&binding, &credentials.encode()).await?;
                Some(SealedSecret { envelope, record_version: binding.version })
            }
            None => None,
        };
        let command = SetForwarding {
            org_id: owner.clone(),
            expected_revision: expected_revision.or(reviewed_revision),
            settings: Some(settings),
            credentials,
        };
        let command = Command::SetForwarding(command);
        let changed = CredentialChanges::Named(&changed);
        let index = self.store.propose_with_credentials(call, command, changed).await?.index;
        status(&self.store.read_since(index).await?, owner.as_ref(), generated)
    }

    /// Stops forwarding a chain.
    pub async fn delete(
        &self,
        call: &Call,
        org: Option<&str>,
        expected_revision: Option<u64>,
    ) -> Result<Reply<()>, Error> {
        let command = SetForwarding {
            org_id: authorize_change(call, org)?,
            expected_revision,
            settings: None,
            credentials: None,
        };
        Ok(self.store.propose(call, Command::SetForwarding(command)).await?.map(drop))
    }

    /// Decrypts the forwarding credentials and returns them with their binding. If `revision` is set, fails
    /// unless the credentials belong to that revision of the settings.
    pub(crate) async fn decrypt_credentials<'o>(
        &self,
        owner: Option<&'o OrgId>,
        revision: Option<u64>,
    ) -> Result<(SinkCredentials, Binding<'o>), Error> {
        let snapshot = self.store.read_linearizable(0).await?;
        if revision.is_some()
            && query::forwarding(snapshot.reader(), owner)?.map(|now| now.revision) != revision
        {
            return Err(Error::not_found("such forwarding of", chain_name(owner)));
        }
        self.decrypt_credentials_in(snapshot, owner).await
    }

    /// Decrypts the forwarding credentials that a snapshot has, and returns them with their binding.
    pub(super) async fn decrypt_credentials_in<'o>(
        &self,
        snapshot: Snapshot,
        owner: Option<&'o OrgId>,
    ) -> Result<(SinkCredentials, Binding<'o>), Error> {
        let sealed = query::forwarding_credentials(snapshot.reader(), owner)?;
        let binding = Binding {
            seal_domain: seal_domain(&snapshot)?,
            org: owner.map_or("", OrgId::as_str),
            kind: SecretKind::ForwardingCredentials,
            record: keys::AUDIT_SECRET,
            version: sealed.as_ref().map_or(0, |sealed| sealed.record_version),
        };
        drop(snapshot);
        let Some(sealed) = sealed else { return Ok((SinkCredentials::default(), binding)) };
        let opened = self.keyring.open(&binding, &sealed.envelope).await?;
        Ok((SinkCredentials::from_json(&opened).map_err(Error::internal)?, binding))
    }
}

/// Authorizes a change and returns the owner of the forwarding configuration.
pub(super) fn authorize_change(call: &Call, org: Option<&str>) -> Result<Option<OrgId>, Error> {
    authorize(
        &call.caller,
        Operation::ForwardAudit,
        org.map_or(Resource::Platform, Resource::Organization),
    )?;
    org.map(org_id).transpose()
}

/// Returns the revision that a change must replace under the two-person rule, so that one that seems to change nothing
/// can't undo a concurrent one.
fn reviewed_revision(snapshot: &Snapshot, owner: Option<&OrgId>) -> Result<Option<u64>, Error> {
    let Some(org) = owner else { return Ok(None) };
    let revision = query::forwarding(snapshot.reader(), owner)?.map_or(0, |stored| stored.revision);
    Ok(query::has_two_person_rule(snapshot.reader(), org)?.then_some(revision))
}

/// Returns the API's names of the credentials that differ.
fn changed_names(old: &SinkCredentials, new: &SinkCredentials) -> Vec<&'static str> {
    let SinkCredentials {
        signing_secrets,
        bearer_token,
        headers,
        user,
        password,
        token,
        creds,
        ca,
        client_certificate,
        client_key,
        hash_key,
    } = new;
    let differences = [
        ("signing_secret", signing_secrets.first() != old.signing_secrets.first()),
        ("previous_signing_secret", signing_secrets.get(1) != old.signing_secrets.get(1)),
        ("bearer_token", *bearer_token != old.bearer_token),
        ("headers", *headers != old.headers),
        ("user", *user != old.user),
        ("password", *password != old.password),
        ("token", *token != old.token),
        ("creds", *creds != old.creds),
        ("ca", *ca != old.ca),
        ("client_certificate", *client_certificate != old.client_certificate),
        ("client_key", *client_key != old.client_key),
        ("hash_key", *hash_key != old.hash_key),
    ];
    differences.into_iter().filter_map(|(name, differs)| differs.then_some(name)).collect()
}

fn status(
    snapshot: &Snapshot,
    owner: Option<&OrgId>,
    signing_secret: Option<SecretText>,
) -> Result<Reply<ForwardingStatus>, Error> {
    let forwarding = query::forwarding(snapshot.reader(), owner)?;
    let through =
        query::audit_mark(snapshot.reader(), owner, AuditMark::Forwarded(owner))?.unwrap_or(0);
    Ok(Reply {
        value: ForwardingStatus { forwarding, through, signing_secret },
        index: snapshot.index(),
    })
}
