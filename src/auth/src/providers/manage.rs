//! Creates, reads, updates, checks and deletes providers. An `org` of `None` means the platform.

use peat_gateway_config::Secret;
use peat_gateway_identity::Finding;
use peat_gateway_state::command::{ChangeAccess, PutProvider};
use peat_gateway_state::ids::{OrgId, ScopedId};
use peat_gateway_state::record::SealedSecret;
use peat_gateway_state::{Outcome, query};

use super::cache::secret_binding;
use super::definition::{changed, invalid, read_protocol};
use super::verifier::CredentialVerifier;
use super::{
    Changes, Definition, ProviderKind, Providers, StoredProvider, UsedFor, groups, no_provider,
};
use crate::access::{Operation, Resource, authorize};
use crate::{Call, Error, Kind, Reply, existing_organization, org_id, unexpected};

impl Providers {
    /// Creates a provider without contacting its servers. Generates an `id` if none is given.
    ///
    /// # Errors
    /// `invalid_provider`, `already_exists`, `quota_exceeded`.
    pub async fn create(
        &self,
        call: &Call,
        org: Option<&str>,
        id: Option<String>,
        kind: ProviderKind,
        given: Changes,
    ) -> Result<Reply<StoredProvider>, Error> {
        // The outbound list may have just been changed through another node.
        owner(call, Operation::ChangeProvider, org)?;
        self.store.read_linearizable(call.consistency.min_index).await?;
        let (name, mut definition) = self.define(call, org, id, kind, &given)?;
        let staged = self.stage_large_crls(&name, &mut definition).await?;
        let mut put =
            self.prepare_put(name, None, &definition, given.client_secret.as_ref()).await?;
        put.enabled = given.enabled.unwrap_or(true);
        let created = self.put(call, put).await?;
        self.keep_staged(staged, &created.value).await.map(|()| created)
    }

    /// Returns the command that creates an OpenID provider of the single-node gateway.
    pub async fn import_command(
        &self,
        call: &Call,
        org: &OrgId,
        id: String,
        given: Changes,
    ) -> Result<PutProvider, Error> {
        let (name, definition) =
            self.define(call, Some(org.as_str()), Some(id), ProviderKind::Oidc, &given)?;
        let put = self.prepare_put(name, None, &definition, given.client_secret.as_ref()).await?;
        Ok(PutProvider { enabled: given.enabled.unwrap_or(true), ..put })
    }

    /// Validates a provider as [`Providers::create`] does, without storing it. The organization need not exist.
    ///
    /// # Errors
    /// `invalid_provider`.
    pub fn validate(
        &self,
        call: &Call,
        org: Option<&str>,
        id: Option<String>,
        kind: ProviderKind,
        given: &Changes,
    ) -> Result<Reply<()>, Error> {
        self.define(call, org, id, kind, given)?;
        Ok(Reply { value: (), index: self.store.applied_index() })
    }

    /// Authorizes and validates a new provider.
    fn define(
        &self,
        call: &Call,
        org: Option<&str>,
        id: Option<String>,
        kind: ProviderKind,
        given: &Changes,
    ) -> Result<(ScopedId, Definition), Error> {
        let owner = owner(call, Operation::ChangeProvider, org)?;
        let id = id.unwrap_or_else(|| ulid::Ulid::generate().to_string().to_lowercase());
        let name = ScopedId::new(owner, &id)
            .map_err(|why| invalid("idp_id", &format!("is invalid: {why}")))?;
        let protocol = read_protocol(kind, given.settings.clone())?;
        let defaults = Definition {
            display_name: id,
            // A token that is left on a device would also carry its owner's roles in the API.
            used_for: vec![UsedFor::People],
            has_secret: false,
            from_configuration: false,
            imported_crls: Vec::new(),
            protocol: protocol.clone(),
        };
        let definition = changed(&defaults, protocol, given)?;
        CredentialVerifier::new(self, &name, &definition.protocol, None)?;
        Ok((name, definition))
    }

    /// Updates the given fields of a provider. Revokes its sessions if it no longer authenticates people, or if
    /// its issuer, subject claim or required authentication changes.
    ///
    /// # Errors
    /// `not_found`, `invalid_provider`, `precondition_failed`, `from_configuration`.
    pub async fn update(
        &self,
        call: &Call,
        org: Option<&str>,
        id: &str,
        changes: Changes,
        expected_revision: Option<u64>,
    ) -> Result<Reply<StoredProvider>, Error> {
        let name = provider_name(call, Operation::ChangeProvider, org, id)?;
        let before = self.read_for_update(call, &name).await?.ok_or_else(|| no_provider(id))?;
        // `apply` rejects an older revision, unless the request is a retry. A newer one must be rejected here,
        // because it might exist by the time the command is applied.
        if expected_revision > Some(before.record.stamp.revision) {
            let detail = "the provider has no such revision; read it again";
            return Err(Error::new(Kind::PreconditionFailed, "precondition_failed", detail));
        }
        let removes_secret = changes.removes_client_secret && before.definition.has_secret;
        let mut kept = before.definition.clone();
        kept.has_secret &= !removes_secret;
        let old = &before.definition.protocol;
        let settings = old.settings().into_iter().chain(changes.settings.clone()).collect();
        let mut definition = changed(&kept, read_protocol(old.kind(), settings)?, &changes)?;
        let staged = self.stage_large_crls(&name, &mut definition).await?;
        // Validate only changed settings, so that a provider whose settings no longer work can be disabled.
        if definition.protocol != *old {
            CredentialVerifier::new(self, &name, &definition.protocol, None)?;
        }
        // A command can't delete an encrypted row, so a removed secret is overwritten.
        let secret = changes.client_secret.or_else(|| removes_secret.then(|| Secret::new("-")));
        let mut put = self.prepare_put(name, Some(&before), &definition, secret.as_ref()).await?;
        put.enabled = changes.enabled.unwrap_or(before.record.enabled);
        put.replaces_revision = expected_revision.or(put.replaces_revision);
        let updated = self.put(call, put).await?;
        self.keep_staged(staged, &updated.value).await.map(|()| updated)
    }

    /// Deletes a provider, along with its users' roles and sessions.
    ///
    /// # Errors
    /// `not_found`, `precondition_failed`, `from_configuration`.
    pub async fn delete(
        &self,
        call: &Call,
        org: Option<&str>,
        id: &str,
        expected_revision: Option<u64>,
    ) -> Result<Reply<()>, Error> {
        let name = provider_name(call, Operation::ChangeProvider, org, id)?;
        self.read_for_update(call, &name).await?;
        let change = ChangeAccess::DeleteProvider { name, expected_revision };
        Ok(self.store.propose(call, change.into()).await?.map(drop))
    }

    /// Lists all of an owner's providers, ordered by ID.
    ///
    /// # Errors
    /// `not_found` for an unknown organization.
    pub async fn list(
        &self,
        call: &Call,
        org: Option<&str>,
    ) -> Result<Reply<Vec<StoredProvider>>, Error> {
        let owner = owner(call, Operation::ReadProvider, org)?;
        let snapshot = self.store.read(call).await?;
        if let Some(org) = &owner {
            existing_organization(&snapshot, org)?;
        }
        let records = query::owned_by(snapshot.reader(), owner.as_ref())?;
        let value = records.into_iter().map(StoredProvider::read).collect::<Result<_, _>>()?;
        Ok(Reply { value, index: snapshot.index() })
    }

    /// Returns one provider.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn get(
        &self,
        call: &Call,
        org: Option<&str>,
        id: &str,
    ) -> Result<Reply<StoredProvider>, Error> {
        let name = provider_name(call, Operation::ReadProvider, org, id)?;
        let snapshot = self.store.read(call).await?;
        let record = query::scoped(snapshot.reader(), &name)?.ok_or_else(|| no_provider(id))?;
        Ok(Reply { value: StoredProvider::read(record)?, index: snapshot.index() })
    }

    /// Tests a provider from this node, and reports which checks pass and which fail.
    ///
    /// # Errors
    /// `not_found`. Problems with the provider itself are returned as findings.
    pub async fn check(
        &self,
        call: &Call,
        org: Option<&str>,
        id: &str,
    ) -> Result<Reply<Vec<Finding>>, Error> {
        owner(call, Operation::ChangeProvider, org)?;
        let Reply { value: StoredProvider { record, .. }, index } = self.get(call, org, id).await?;
        let provider = self.cache.of(record)?;
        let mut findings = match self.verifier(&provider).await {
            Ok(verifier) => verifier.check(&self.url("callback", provider.name())).await,
            Err(error) if error.kind == Kind::Invalid => vec![Finding::failed(error.detail)],
            Err(error) => return Err(error),
        };
        findings
            .extend(groups::check_paths(self.store.read(call).await?.reader(), provider.name())?);
        if provider.kind() == ProviderKind::Certificate {
            findings.extend(self.check_crls_of_peers(&provider, index).await);
        }
        if provider.kind() == ProviderKind::Certificate
            && provider.described.serves(UsedFor::People)
            && !self.settings.client_certificates
        {
            findings.push(Finding::failed(
                "this node doesn't request client certificates from browsers: set PEAT_TLS_CLIENT_CERTIFICATES, or PEAT_CLIENT_CERTIFICATE_HEADER behind a proxy, or use the provider for devices only",
            ));
        }
        Ok(Reply { value: findings, index })
    }

    /// Builds the command that stores an enabled provider, encrypting the new secret if there is one.
    pub(super) async fn prepare_put(
        &self,
        name: ScopedId,
        before: Option<&StoredProvider>,
        definition: &Definition,
        secret: Option<&Secret>,
    ) -> Result<PutProvider, Error> {
        let secret = secret.map(Secret::expose);
        #[cfg(feature = "saml-protocol")]
        let keys = Box::pin(self.changed_saml_keys(before, definition)).await?;
        #[cfg(feature = "saml-protocol")]
        let secret = keys.as_deref().map(String::as_str).or(secret);
        let mut sealed = None;
        if let Some(secret) = secret {
            let record_version = before.map_or(0, |before| before.record.secret_version) + 1;
            let bound =
                secret_binding(&self.store.read_linearizable(0).await?, &name, record_version)?;
            let envelope = self.keyring.seal(&bound, secret.as_bytes()).await?;
            sealed = Some(SealedSecret { envelope, record_version });
        }
        let has_new_terms = before.is_some_and(|before| {
            let [old, new] =
                [&before.definition, definition].map(|one| one.protocol.oidc_settings());
            match (old, new) {
                (Some(old), Some(new)) => !new.has_sign_in_terms_of(old),
                _ => old.is_some() != new.is_some(),
            }
        });
        Ok(PutProvider {
            name,
            replaces_revision: before.map(|before| before.record.stamp.revision),
            enabled: true,
            settings: serde_json::to_string(definition).map_err(Error::internal)?,
            secret: sealed,
            ends_sessions: !definition.used_for.contains(&UsedFor::People) || has_new_terms,
        })
    }

    pub(super) async fn put(
        &self,
        call: &Call,
        put: PutProvider,
    ) -> Result<Reply<StoredProvider>, Error> {
        let Reply { value, index } =
            self.store.propose(call, ChangeAccess::PutProvider(put).into()).await?;
        match value {
            Outcome::Provider(record) => Ok(Reply { value: StoredProvider::read(*record)?, index }),
            other => Err(unexpected(&other)),
        }
    }

    /// Reads a provider in order to change it. Rejects the provider that is defined in the configuration.
    pub(super) async fn read_for_update(
        &self,
        call: &Call,
        name: &ScopedId,
    ) -> Result<Option<StoredProvider>, Error> {
        let snapshot = self.store.read_linearizable(call.consistency.min_index).await?;
        let found =
            query::scoped(snapshot.reader(), name)?.map(StoredProvider::read).transpose()?;
        if found.as_ref().is_some_and(|found| found.definition.from_configuration) {
            let detail = "this provider is defined in the nodes' configuration: change the PEAT_OIDC_ settings there";
            return Err(Error::new(Kind::Conflict, "from_configuration", detail));
        }
        Ok(found)
    }
}

/// Authorizes an operation on an owner's providers, and returns the owner.
fn owner(call: &Call, operation: Operation, org: Option<&str>) -> Result<Option<OrgId>, Error> {
    authorize(&call.caller, operation, org.map_or(Resource::Platform, Resource::Organization))?;
    org.map(org_id).transpose()
}

pub(super) fn provider_name(
    call: &Call,
    operation: Operation,
    org: Option<&str>,
    id: &str,
) -> Result<ScopedId, Error> {
    ScopedId::new(owner(call, operation, org)?, id).map_err(|_| no_provider(id))
}
