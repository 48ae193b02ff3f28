//! Sign-in and sign-out. Sessions are stored in the replicated state, so every node knows whether a session
//! is still valid.

use peat_gateway_cluster::Consistency;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::command::{ChangeAccess, EndProviderSessions, OpenSession};
use peat_gateway_state::ids::{OrgId, ScopedId};
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{Holder, Person, SESSION_IDLE_MS, Session, TimedHash};
use peat_gateway_state::{Actor, Envelope, query};
use zeroize::Zeroizing;

use super::listing::authorize_change;
use super::{Authenticator, Caller, Credential, Listing, Purpose, Secret, SignedIn, Tokens};
use crate::store::Store;
use crate::{Call, Error, Kind, Page, Reply};

/// Creates, lists and revokes sessions.
#[derive(Clone)]
pub struct Sessions {
    store: Store,
    authenticator: Authenticator,
}

impl Sessions {
    pub(crate) fn new(store: Store, authenticator: Authenticator) -> Self {
        Self { store, authenticator }
    }

    /// Signs in a person whose credential has been verified, and returns the cookie value. Ignores the caller in
    /// the request context.
    ///
    /// `proof` can be used for only one session. `provider_session` is the provider's own session ID.
    ///
    /// # Errors
    /// `proof_used`; `unauthenticated` if the provider is disabled or returned names that can't be stored.
    pub async fn create(
        &self,
        call: &Call,
        person: Person,
        proof: Option<TimedHash>,
        provider_session: Option<String>,
    ) -> Result<Reply<Secret>, Error> {
        let credential = Credential::Person { person: person.clone(), until: u64::MAX };
        let caller = self.authenticator.identify(&credential, Consistency::default()).await?;
        let call = Call { caller, ..call.clone() };
        self.store_session(&call, proof, |_| Holder::Person { person, provider_session }).await
    }

    /// Exchanges the caller's token for a session, which is valid only as long as the token is.
    ///
    /// # Errors
    /// `token_needed` if the caller presented neither an admin token nor an API token.
    pub async fn exchange_token(&self, call: &Call, token: &str) -> Result<Reply<Secret>, Error> {
        match (&call.caller, call.caller.named().map(|named| &named.credential)) {
            (Caller::Admin, _) => self.create_for_admin(call, token).await,
            (_, Some(Credential::Secret { secret, .. })) if secret.purpose == Purpose::ApiToken => {
                self.store_session(call, None, |_| Holder::ApiToken {
                    id: secret.id.clone(),
                    secret_hash: secret.hash(),
                })
                .await
            }
            _ => {
                let detail = "creating a session requires the admin token or an API token: send \
                              `Authorization: Bearer <token>`";
                Err(Error::new(Kind::Invalid, "token_needed", detail))
            }
        }
    }

    /// Opens an admin session. Admin access matters most when nothing can be stored: without a quorum, with full
    /// disks, or before an upgrade is finished. In those cases, returns a short session signed with the token.
    async fn create_for_admin(&self, call: &Call, token: &str) -> Result<Reply<Secret>, Error> {
        match self
            .store_session(call, None, |secret| {
                Holder::AdminToken(Tokens::sign(token, &secret.text()))
            })
            .await
        {
            Err(error)
                if matches!(
                    error.kind,
                    Kind::Unavailable | Kind::UnknownOutcome | Kind::NoSpace
                ) || error.code == code::VERSION_NOT_ENABLED =>
            {
                tracing::warn!(%error, source = call.source, "failed to store the admin session; issued a temporary signed session");
                let id = ScopedId { org: None, id: (unix_ms() + SESSION_IDLE_MS).to_string() };
                let bits = Zeroizing::new(Tokens::sign(token, &id.to_string()).0);
                Ok(Reply {
                    value: Secret { purpose: Purpose::Interim, id, bits },
                    index: self.store.applied_index(),
                })
            }
            opened => opened,
        }
    }

    async fn store_session(
        &self,
        call: &Call,
        proof: Option<TimedHash>,
        holder: impl FnOnce(&Secret) -> Holder,
    ) -> Result<Reply<Secret>, Error> {
        let id = format!("{}{}", Session::id_prefix(call.caller.name()), ulid::Ulid::generate());
        let id = ScopedId { org: session_owner(&call.caller).cloned(), id };
        let secret = Secret::random(Purpose::Session, id.clone())?;
        let command =
            OpenSession { id, secret_hash: secret.hash(), holder: holder(&secret), proof };
        // No idempotency key: a retry needs a new session, because the first session's secret is lost.
        let envelope = Envelope::new(call.actor(), ChangeAccess::OpenSession(command).into());
        Ok(self.store.propose_envelope(&envelope).await?.map(|_| secret))
    }

    /// Revokes the caller's current session, or all of the caller's sessions.
    ///
    /// # Errors
    /// The errors common to all writes.
    pub async fn sign_out(&self, call: &Call, everywhere: bool) -> Result<Reply<()>, Error> {
        let change = match call.caller.named().and_then(|named| named.session.as_ref()) {
            _ if everywhere => ChangeAccess::EndOwnSessions(session_owner(&call.caller).cloned()),
            Some(session) => ChangeAccess::EndSession(session.id.clone()),
            None => return Ok(Reply { value: (), index: self.store.applied_index() }),
        };
        Ok(self.store.propose(call, change.into()).await?.map(drop))
    }

    /// Revokes one session: the caller's own, or one in an organization for which the caller manages access.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn revoke(&self, call: &Call, session: &str) -> Result<Reply<()>, Error> {
        let own = ScopedId::parse(session).ok().filter(|id| {
            id.org.as_ref() == session_owner(&call.caller)
                && id.id.starts_with(&Session::id_prefix(call.caller.name()))
        });
        let id = own.map_or_else(|| authorize_change::<Session>(call, session), Ok)?;
        Ok(self.store.propose(call, ChangeAccess::EndSession(id).into()).await?.map(drop))
    }

    /// Revokes sessions at their provider's request. The caller must have verified the provider's signature.
    ///
    /// # Errors
    /// The errors common to all writes.
    pub async fn revoke_for_provider(
        &self,
        call: &Call,
        which: EndProviderSessions,
    ) -> Result<Reply<()>, Error> {
        let actor = Actor { principal: format!("idp/{}", which.provider), ..call.actor() };
        let envelope = Envelope::new(actor, ChangeAccess::EndProviderSessions(which).into());
        Ok(self.store.propose_envelope(&envelope).await?.map(drop))
    }

    /// Returns a page of active sessions.
    ///
    /// # Errors
    /// `not_found` for an unknown organization.
    pub async fn list(
        &self,
        call: &Call,
        listing: &Listing,
    ) -> Result<Reply<Page<Session>>, Error> {
        self.store.page_of_scoped(call, listing, is_live).await
    }

    /// Returns all of the caller's own active sessions.
    ///
    /// # Errors
    /// The errors common to all reads.
    pub async fn list_own(&self, call: &Call) -> Result<Reply<Page<Session>>, Error> {
        let snapshot = self.store.read(call).await?;
        let mut items =
            query::sessions_of(snapshot.reader(), session_owner(&call.caller), call.caller.name())?;
        items.retain(is_live);
        Ok(Reply { value: Page { items, more: false }, index: snapshot.index() })
    }
}

fn is_live(session: &Session) -> bool {
    unix_ms() < session.idle_until()
}

/// Returns the organization that owns a caller's sessions. `None` means the platform.
fn session_owner(caller: &Caller) -> Option<&OrgId> {
    match &caller.named()?.signed_in {
        SignedIn::AdminToken => None,
        SignedIn::ApiToken(token) => token.id.org.as_ref(),
        SignedIn::Person(person) => person.provider.org.as_ref(),
    }
}
