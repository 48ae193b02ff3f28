//! Sign-in and sign-out. Sessions are stored in the replicated state, so every node knows whether a session
//! is still valid.

use crate::service::{DryRun, expiry_time};
use peat_gateway_api_types::{Effect, Impact};
use peat_gateway_cluster::Consistency;
use peat_gateway_state::command::{
    ChangeAccess, ChangeLifecycle, EndProviderSessions, OpenSession,
};
use peat_gateway_state::ids::{OrgId, ScopedId};
use peat_gateway_state::outcome::code;
use peat_gateway_state::query::IdleTimeouts;
use peat_gateway_state::record::{
    Account, ApiToken, EnrollmentToken, GrantError, Grantee, Holder, Identity, Offboarded, Person,
    PersonId, SESSION_IDLE_MS, SUBJECT_PREFIX, Session, TimedHash, is_plain_name,
};
use peat_gateway_state::{Actor, Command, Envelope, Outcome, Reader, Space, keys, query};
use zeroize::Zeroizing;

use super::listing::authorize_change;
use super::scim::authorize_provider;
use super::{
    Authenticator, Caller, Credential, Listing, Operation, Purpose, Secret, SignedIn, Tokens,
};
use crate::store::Store;
use crate::{Call, Error, Kind, Page, Reply, unexpected};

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
        let (call, secret, command) = self.prepare(call, person, proof, provider_session).await?;
        Ok(self.open(&call, command).await?.map(|()| secret))
    }

    /// Returns the request on behalf of a person who may sign in, with the new session's secret and command.
    pub(crate) async fn prepare(
        &self,
        call: &Call,
        person: Person,
        proof: Option<TimedHash>,
        provider_session: Option<String>,
    ) -> Result<(Call, Secret, OpenSession), Error> {
        let credential = Credential::Person { person: person.clone(), until: u64::MAX };
        let caller = self.authenticator.identify(&credential, Consistency::default()).await?;
        let call = Call { caller, ..call.clone() };
        let (secret, command) =
            new_session(&call, proof, |_| Holder::Person { person, provider_session })?;
        Ok((call, secret, command))
    }

    /// Exchanges the caller's token for a session, which is valid only as long as the token is.
    ///
    /// # Errors
    /// `token_needed` if the caller presented neither an admin token nor an API token.
    pub async fn exchange_token(&self, call: &Call, token: &str) -> Result<Reply<Secret>, Error> {
        match (&call.caller, call.caller.named().and_then(|named| Credential::of(named).ok())) {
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
                let snapshot = self.store.read_local().await?;
                let now = expiry_time(snapshot.reader())?;
                // Its use can't be recorded, so it lasts no longer than an idle session would.
                let life_ms = IdleTimeouts::read(snapshot.reader())?.admin_ms.min(SESSION_IDLE_MS);
                let id = ScopedId { org: None, id: (now + life_ms).to_string() };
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
        let (secret, command) = new_session(call, proof, holder)?;
        Ok(self.open(call, command).await?.map(|()| secret))
    }

    pub(crate) async fn open(&self, call: &Call, command: OpenSession) -> Result<Reply<()>, Error> {
        // No idempotency key: a retry needs a new session, because the first session's secret is lost.
        let command = ChangeAccess::OpenSession(command).into();
        let envelope = self.store.envelope(call, command, call.caller.origin());
        Ok(self.store.propose_envelope(&envelope).await?.map(drop))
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
    /// Revoking another person's session also suspends their API tokens until the provider confirms them again.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn revoke(&self, call: &Call, session: &str) -> Result<Reply<()>, Error> {
        let (_, command) = self.revocation(call, session).await?;
        Ok(self.store.propose(call, command).await?.map(drop))
    }

    /// Returns what [`Sessions::revoke`] would do.
    ///
    /// # Errors
    /// As for the revocation.
    pub async fn preview_revocation(
        &self,
        call: &Call,
        session: &str,
    ) -> Result<Reply<Vec<Effect>>, Error> {
        let (id, command) = self.revocation(call, session).await?;
        self.store.dry_run(call, command, move |run| revocation_effects(&run, &id)).await
    }

    async fn revocation(&self, call: &Call, session: &str) -> Result<(ScopedId, Command), Error> {
        let sessions = own_sessions(self.store.read(call).await?.reader(), &call.caller)?;
        let own =
            ScopedId::parse(session).ok().filter(|id| sessions.iter().any(|own| own.id == *id));
        if let Some(id) = own {
            return Ok((id.clone(), ChangeAccess::EndSession(id).into()));
        }
        let id = authorize_change::<Session>(call, session)?;
        Ok((id.clone(), ChangeLifecycle::Suspend(id).into()))
    }

    /// Revokes a person's sessions, tokens, approvals and own roles. `name` may be `sub:` followed by the subject.
    ///
    /// # Errors
    /// `invalid_name`; `not_found` for an unknown provider, or a name that nobody has signed in with.
    pub async fn offboard(
        &self,
        call: &Call,
        provider: &str,
        name: &str,
    ) -> Result<Reply<Offboarded>, Error> {
        let provider = authorize_provider(call, Operation::ChangeAccess, provider.trim())?;
        let name = name.trim();
        if !is_plain_name(name.strip_prefix(SUBJECT_PREFIX).unwrap_or(name)) {
            return Err(Error::field("invalid_name", "/name", GrantError::InvalidName.to_string()));
        }
        let change = ChangeLifecycle::Offboard { provider, name: name.to_owned() };
        let Reply { value, index } = self.store.propose(call, change.into()).await?;
        match value {
            Outcome::Offboarded(value) => Ok(Reply { value, index }),
            other => Err(unexpected(&other)),
        }
    }

    /// Lists the usable enrollment tokens that a person, or one of the person's API tokens, has created.
    ///
    /// # Errors
    /// `not_found` for a malformed provider ID.
    pub async fn enrollment_tokens(
        &self,
        call: &Call,
        provider: &str,
        name: &str,
    ) -> Result<Reply<Vec<EnrollmentToken>>, Error> {
        let provider = authorize_provider(call, Operation::ReadAccess, provider.trim())?;
        let name = name.trim().to_owned();
        self.store
            .read_blocking(call, move |state, _| created_tokens(state, &provider, &name))
            .await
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
        listing.page(&self.store, call, is_live).await
    }

    /// Returns all of the caller's own active sessions.
    ///
    /// # Errors
    /// The errors common to all reads.
    pub async fn list_own(&self, call: &Call) -> Result<Reply<Page<Session>>, Error> {
        let snapshot = self.store.read(call).await?;
        let now = expiry_time(snapshot.reader())?;
        let mut items = Vec::new();
        for session in own_sessions(snapshot.reader(), &call.caller)? {
            if is_live(snapshot.reader(), &session, now) {
                items.push(session);
            }
        }
        Ok(Reply { value: Page { items, more: false }, index: snapshot.index() })
    }
}

fn revocation_effects(run: &DryRun<'_>, id: &ScopedId) -> Result<Vec<Effect>, Error> {
    let mut effects = Vec::from_iter(Impact::Removed.on(1, "sessions", "Sessions"));
    let holder = query::scoped::<Session>(run.before, id)?.map(|session| session.holder);
    let Some(Holder::Person { person, .. }) = holder else { return Ok(effects) };
    let now = expiry_time(run.before)?;
    let account = query::account(&run.after, &person.provider, &person.subject)?;
    if account.is_some_and(|account| account.is_suspended()) {
        let creator = Some(Identity::Person(person.id()));
        let mut tokens = query::all_scoped::<ApiToken>(run.before)?;
        tokens.retain(|token| token.creator == creator && now < token.secret.until);
        let what = "API tokens of this person, which are suspended until they sign in again";
        effects.extend(Impact::Changed.on(tokens.len() as u64, "api_tokens_suspended", what));
    }
    let mut others = query::sessions_of_person(&run.after, &person.id())?;
    others.retain(|session| is_live(&run.after, session, now));
    let what = "Other sessions of this person";
    effects.extend(Impact::Kept.on(others.len() as u64, "other_sessions", what));
    Ok(effects)
}

fn created_tokens(
    state: &dyn Reader,
    provider: &ScopedId,
    name: &str,
) -> Result<Vec<EnrollmentToken>, Error> {
    let grantee = Grantee::person(provider.clone(), name);
    let identity = |subject: &str| {
        Identity::Person(PersonId { provider: provider.clone(), subject: subject.to_owned() })
    };
    let subject = name.strip_prefix(SUBJECT_PREFIX);
    let mut identities = Vec::from_iter(subject.map(identity));
    // A token from before cluster version 9 identifies its creator only by name.
    let mut principals = vec![grantee.to_string()];
    for Account { person, .. } in query::accounts(state, provider)? {
        if subject == Some(&person.subject)
            || Grantee::person(provider.clone(), &person.name) == grantee
        {
            identities.push(identity(&person.subject));
            principals.push(person.principal());
        }
    }
    let is_theirs = |creator: &Identity| identities.contains(creator);
    let api_tokens = query::all_scoped::<ApiToken>(state)?.into_iter();
    principals.extend(
        api_tokens
            .filter(|token| token.creator.as_ref().is_some_and(is_theirs))
            .map(|token| token.principal()),
    );
    // The platform's people act in all organizations.
    let range = provider.org.as_ref().map_or_else(keys::full_range, keys::organization_range);
    let mut usable = Vec::new();
    let mut found = Vec::new();
    let now = expiry_time(state)?;
    query::scan_records(
        state,
        Space::EnrollmentToken,
        &range,
        false,
        &mut |_, token: EnrollmentToken| {
            usable.extend(token.is_usable_at(now).then_some(token));
            true
        },
    )?;
    for token in usable {
        let is_match = match query::token_creator(state, &token)? {
            Some(creator) => is_theirs(&creator),
            None => principals.contains(&token.created_by),
        };
        found.extend(is_match.then_some(token));
    }
    Ok(found)
}

fn new_session(
    call: &Call,
    proof: Option<TimedHash>,
    holder: impl FnOnce(&Secret) -> Holder,
) -> Result<(Secret, OpenSession), Error> {
    let id = format!("{}{}", Session::id_prefix(call.caller.name()), ulid::Ulid::generate());
    let id = ScopedId { org: session_owner(&call.caller).cloned(), id };
    let secret = Secret::random(Purpose::Session, id.clone())?;
    let secret_hash = secret.hash();
    let holder = holder(&secret);
    Ok((secret, OpenSession { id, secret_hash, holder, proof, basis: None, secret: None }))
}

/// Returns the caller's sessions. A person's name may have changed, or may belong to another person too.
fn own_sessions(state: &dyn Reader, caller: &Caller) -> Result<Vec<Session>, Error> {
    Ok(match caller.person_id() {
        Some(person) => query::sessions_of_person(state, &person)?,
        None => query::sessions_of(state, session_owner(caller), caller.name())?,
    })
}

/// Whether to list a session. If its timeout can't be read, it is listed, so that it can still be revoked.
fn is_live(state: &dyn Reader, session: &Session, now: u64) -> bool {
    let until = IdleTimeouts::read(state).and_then(|timeouts| timeouts.idle_until(state, session));
    now < until.unwrap_or(u64::MAX)
}

/// Returns the organization that owns a caller's sessions. `None` means the platform.
fn session_owner(caller: &Caller) -> Option<&OrgId> {
    match &caller.named()?.signed_in {
        SignedIn::AdminToken | SignedIn::Ingress => None,
        SignedIn::ApiToken(token) => token.id.org.as_ref(),
        SignedIn::Person(person) => person.provider.org.as_ref(),
    }
}
