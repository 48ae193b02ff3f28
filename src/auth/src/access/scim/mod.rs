//! A provider's SCIM endpoint: its token, and the users and groups that the provider pushes with it.

mod reading;
mod trust;
mod writing;

use crate::service::{expiry_time, has_moved, organization_moved};
use peat_gateway_host::live::Live;
use peat_gateway_scim::{Attributes, Query, ResourceType};
use peat_gateway_state::command::ChangeLifecycle;
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::record::{Directory, EntryKind, Provider};
use peat_gateway_state::{Actor, query};

use super::api_tokens::{DAY_MS, validity};
use super::{Authenticator, Operation, Purpose, Resource, Secret, authorize};
use crate::store::Store;
use crate::{Call, Error, Kind, Reply};

pub use writing::ScimChange;

/// The state of a provider's SCIM endpoint.
#[derive(Debug)]
pub struct ScimEndpoint {
    /// The base URL.
    pub url: String,
    /// The token's expiration and the number of entries; `None` if SCIM is disabled.
    pub directory: Option<Directory>,
    /// The token, if this request issued it.
    pub secret: Option<Secret>,
}

/// Manages SCIM tokens, and authenticates the providers that present them.
#[derive(Clone)]
pub struct Scim {
    store: Store,
    authenticator: Authenticator,
    public_url: Live<String>,
}

/// An authenticated SCIM request, which can reach only its provider's directory.
#[derive(Clone)]
pub struct ScimRequest {
    store: Store,
    provider: ScopedId,
    actor: Actor,
    /// The base URL of the provider's endpoint.
    pub base_url: String,
}

impl Scim {
    pub(crate) fn new(
        store: Store,
        authenticator: Authenticator,
        public_url: Live<String>,
    ) -> Self {
        Self { store, authenticator, public_url }
    }

    /// Returns a provider's endpoint.
    ///
    /// # Errors
    /// `not_found` for an unknown provider.
    pub async fn get(&self, call: &Call, provider: &str) -> Result<Reply<ScimEndpoint>, Error> {
        let provider = authorize_provider(call, Operation::ReadProvider, provider)?;
        let snapshot = self.store.read(call).await?;
        query::scoped::<Provider>(snapshot.reader(), &provider)?
            .ok_or_else(|| Error::not_found("identity provider", &provider.to_string()))?;
        let directory = query::scoped(snapshot.reader(), &provider)?;
        let value = ScimEndpoint { url: self.url(&provider), directory, secret: None };
        Ok(Reply { value, index: snapshot.index() })
    }

    /// Enables SCIM for a provider, or replaces its token. The default lifetime is 365 days.
    ///
    /// # Errors
    /// `not_found`, `invalid_validity`, `approval_required`, `reauthentication_required`.
    pub async fn issue_token(
        &self,
        call: &Call,
        provider: &str,
        valid_for_ms: Option<u64>,
    ) -> Result<Reply<ScimEndpoint>, Error> {
        authorize_provider(call, Operation::ChangeProvider, provider)?;
        let valid_for_ms = validity(valid_for_ms.or(Some(365 * DAY_MS)))?;
        let call = &self.authenticator.require_fresh(call).await?;
        let provider = authorize_provider(call, Operation::ChangeProvider, provider)?;
        let secret = Secret::random(Purpose::Scim, provider.clone())?;
        let secret_hash = secret.hash();
        let change =
            ChangeLifecycle::EnableScim { provider: provider.clone(), secret_hash, valid_for_ms };
        let index = self.store.propose(call, change.into()).await?.index;
        let directory: Option<Directory> =
            query::scoped(self.store.read_since(index).await?.reader(), &provider)?;
        let is_stored = directory.as_ref().is_some_and(|stored| stored.secret.hash == secret_hash);
        let secret = is_stored.then_some(secret);
        Ok(Reply { value: ScimEndpoint { url: self.url(&provider), directory, secret }, index })
    }

    /// Deletes a provider's token, users and groups. Its people must sign in again.
    ///
    /// # Errors
    /// `not_found`, `approval_required`.
    pub async fn disable(&self, call: &Call, provider: &str) -> Result<Reply<()>, Error> {
        let provider = authorize_provider(call, Operation::ChangeProvider, provider)?;
        Ok(self.store.propose(call, ChangeLifecycle::DisableScim(provider).into()).await?.map(drop))
    }

    /// Authenticates a request to a provider's endpoint. Ignores the caller in the request context.
    ///
    /// # Errors
    /// `unauthenticated`, whether or not the provider exists.
    pub async fn authenticate(
        &self,
        call: &Call,
        provider: &str,
        token: &str,
    ) -> Result<ScimRequest, Error> {
        let rejected = || {
            let detail = "send this provider's SCIM token as `Authorization: Bearer <token>`; if it has expired, \
                          issue a new one with `peat-gateway scim enable`";
            Error::new(Kind::Unauthenticated, "unauthenticated", detail)
        };
        let secret = Secret::parse(token)
            .filter(|secret| secret.purpose == Purpose::Scim && secret.id.to_string() == provider)
            .ok_or_else(rejected)?;
        let snapshot = self.store.read_linearizable(0).await?;
        let stored = query::scoped::<Directory>(snapshot.reader(), &secret.id)?
            .filter(|stored| stored.secret.hash == secret.hash())
            .ok_or_else(rejected)?;
        let principal = format!("idp/{provider}");
        if stored.secret.until <= expiry_time(snapshot.reader())? {
            return Err(rejected().presented_by(&principal, secret.id.org.as_ref()));
        }
        if let Some(org) = &secret.id.org
            && has_moved(snapshot.reader(), org)?
        {
            return Err(organization_moved(org));
        }
        let trust = query::directory_trust(snapshot.reader(), &secret.id)?;
        drop(snapshot);
        if let Some(trust) = trust {
            self.record_contact(&secret.id, &trust).await;
        }
        Ok(ScimRequest {
            store: self.store.clone(),
            actor: Actor { principal, method: Some("scim".to_owned()), ..call.actor() },
            base_url: self.url(&secret.id),
            provider: stored.provider,
        })
    }

    fn url(&self, provider: &ScopedId) -> String {
        format!("{}/scim/v2/{provider}", self.public_url.get())
    }
}

/// Parses `ORG:ID` or `ID`, and authorizes an operation on the provider's owner.
pub(super) fn authorize_provider(
    call: &Call,
    operation: Operation,
    provider: &str,
) -> Result<ScopedId, Error> {
    let owner = provider.split_once(':').map(|(org, _)| Resource::Organization(org));
    authorize(&call.caller, operation, owner.unwrap_or(Resource::Platform))?;
    ScopedId::parse(provider).map_err(|_| Error::not_found("identity provider", provider))
}

/// A request to a collection or to one of its resources.
#[derive(Clone)]
pub struct ScimTarget {
    /// The type of the resources.
    pub resource: ResourceType,
    /// The filter, page and attributes that the client requested.
    pub query: Query,
}

impl ScimTarget {
    fn kind(&self) -> EntryKind {
        match self.resource {
            ResourceType::User => EntryKind::User,
            ResourceType::Group => EntryKind::Group,
        }
    }
}

fn stored_attributes(json: &str) -> Result<Attributes, Error> {
    serde_json::from_str(json).map_err(Error::internal)
}
