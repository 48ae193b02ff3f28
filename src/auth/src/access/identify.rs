//! Resolves a credential to a caller with grants.

use std::net::IpAddr;

use crate::service::expiry_time;
use peat_gateway_cluster::Consistency;
use peat_gateway_config::Network;
use peat_gateway_state::command::ClockJump;
use peat_gateway_state::ids::{Hash32, ScopedId};
use peat_gateway_state::query::IdleTimeouts;
use peat_gateway_state::record::{
    ApiToken, GROUPS_MAX, Grant, Holder, PERSON_NAME_BYTES_MAX, Person, Provider, Role,
    SESSION_IDLE_MS, Session, is_plain_name,
};
use peat_gateway_state::{Reader, query};

use super::membership::Membership;
use super::standing::{REVALIDATION_PENDING, Revalidation, TokenStanding};
use super::{Authenticator, Caller, Credential, HeldGrant, Purpose, SignedIn, Tokens};
use crate::{Error, Kind};

const REMOVED: &str = "the identity provider has deactivated or deleted this user through SCIM; contact its administrator";
/// The age in ms that is assumed for an access token without an issue time.
const UNDATED_TOKEN_AGE_MS: u64 = 24 * 3_600_000;

impl Authenticator {
    /// Resolves a credential to a caller, reading with the requested consistency.
    ///
    /// # Errors
    /// `unauthenticated` with the reason; `unavailable` if the read can't be served with that consistency.
    pub async fn identify(
        &self,
        credential: &Credential,
        consistency: Consistency,
    ) -> Result<Caller, Error> {
        let mut found = self.caller(self.store.read_with(consistency).await?.reader(), credential);
        // The credential may have just been created through another node.
        if found.is_err()
            && consistency.stale
            && let Ok(newest) = self.store.read_linearizable(0).await
        {
            found = self.caller(newest.reader(), credential);
        }
        self.settled(found, credential).await
    }

    /// Reloads a caller's permissions from this node's current state. Streams call this every few seconds.
    ///
    /// # Errors
    /// `unauthenticated` once the credential has expired or been revoked.
    pub async fn refresh(&self, before: &Caller) -> Result<Caller, Error> {
        match before.named() {
            Some(named) => {
                let credential = Credential::of(named)?;
                let found = self.caller(self.store.read_local().await?.reader(), credential);
                self.settled(found, credential).await
            }
            None => Ok(before.clone()),
        }
    }

    /// Resolves a credential in this state.
    pub(crate) fn caller(
        &self,
        state: &dyn Reader,
        credential: &Credential,
    ) -> Result<Caller, Error> {
        resolve(state, credential, &self.revalidation, expiry_time(state)?)
            .map_err(|error| name_holder(error, state, credential))
    }

    /// Waits for the leader's verdict if the provider's settings changed since the session was confirmed.
    async fn settled(
        &self,
        found: Result<Caller, Error>,
        credential: &Credential,
    ) -> Result<Caller, Error> {
        match found {
            Err(error) if error.code == REVALIDATION_PENDING => {
                Box::pin(self.await_revalidation(credential, 0, false)).await
            }
            found => found,
        }
    }
}

/// Names the holder of a rejected credential for the audit log. An ID alone proves nothing, so a wrong secret is
/// never attributed to the holder.
fn name_holder(error: Error, state: &dyn Reader, credential: &Credential) -> Error {
    let secret = match credential {
        Credential::Person { person, .. } | Credential::AccessToken { person, .. } => {
            return error.presented_by(&person.principal(), person.provider.org.as_ref());
        }
        Credential::Secret { secret, .. } => secret,
    };
    let holder = match secret.purpose {
        Purpose::ApiToken => {
            let token = query::scoped::<ApiToken>(state, &secret.id).ok().flatten();
            let token = token.filter(|token| token.end_of(secret.hash()).is_some());
            Some(token.map_or_else(
                || format!("unknown API token {}", secret.id),
                |token| token.principal(),
            ))
        }
        Purpose::Session => {
            let session = query::scoped::<Session>(state, &secret.id).ok().flatten();
            session
                .filter(|session| session.secret_hash == secret.hash())
                .map(|session| session.principal)
        }
        _ => None,
    };
    match holder {
        Some(holder) => error.presented_by(&holder, secret.id.org.as_ref()),
        None => error,
    }
}

pub(super) fn resolve(
    state: &dyn Reader,
    credential: &Credential,
    policy: &Revalidation,
    now: u64,
) -> Result<Caller, Error> {
    let Validated { signed_in, until, session } = check(state, credential, now)?;
    let idle_until = match &session {
        Some(session) => IdleTimeouts::read(state)?.idle_until(state, session)?,
        None => until,
    };
    if until.min(idle_until) <= now {
        return Err(expired_or_revoked());
    }
    let own = |grant| vec![HeldGrant { grant, binding_id: None }];
    let (principal, grants) = match &signed_in {
        SignedIn::AdminToken => (
            Caller::Admin.name().to_owned(),
            own(Grant { role: Role::PlatformAdmin, org_id: None, app_id: None }),
        ),
        SignedIn::Ingress => return Err(super::unauthenticated()),
        SignedIn::ApiToken(token) => {
            if let TokenStanding::Suspended(why) = policy.token_standing(state, token, now)? {
                return Err(auth_error(format!("this API token is suspended: {why}")));
            }
            (token.principal(), own(token.grant.clone()))
        }
        SignedIn::Person(person) => {
            let provider = check_person(state, person)?;
            let membership = Membership::of(state, person, now)?;
            match membership {
                Membership::Removed => return Err(auth_error(REMOVED)),
                Membership::Unmatched => return Err(unmatched(person)),
                Membership::Claimed | Membership::Provisioned { .. } => {}
            }
            if let Some(session) = &session {
                policy.check_session(session, &provider, now)?;
            }
            let held = membership.bindings(state, person)?;
            (person.principal(), held.into_iter().map(Into::into).collect())
        }
    };
    Caller::authenticated(state, principal, signed_in, grants, session, until, credential.clone())
}

/// A credential that is valid unless it has expired.
struct Validated {
    signed_in: SignedIn,
    /// Unix time in ms at which the credential expires.
    until: u64,
    session: Option<Session>,
}

/// Validates a credential, except for its expiry.
fn check(state: &dyn Reader, credential: &Credential, now: u64) -> Result<Validated, Error> {
    let (secret, address, admin_tokens) = match credential {
        Credential::Person { person, until } => {
            let signed_in = SignedIn::Person(person.clone());
            return Ok(Validated { signed_in, until: *until, session: None });
        }
        Credential::AccessToken { person, until, issued_at } => {
            // A token without an issue time is accepted again once the person has signed in.
            if let Some(account) = query::account(state, &person.provider, &person.subject)?
                && account.offboarded_at > 0
                && issued_at.unwrap_or(account.confirmed_at) <= account.offboarded_at
            {
                return Err(auth_error(
                    "this access token was issued before its user was offboarded",
                ));
            }
            // The directory may have been overriding the token's claims.
            let issued_at = issued_at.unwrap_or(now.saturating_sub(UNDATED_TOKEN_AGE_MS));
            let trust = query::directory_trust(state, &person.provider)?;
            if trust.is_some_and(|trust| trust.disabled_at > 0 && issued_at <= trust.disabled_at) {
                return Err(auth_error(
                    "this access token was issued before SCIM was disabled; get a new one",
                ));
            }
            let signed_in = SignedIn::Person(person.clone());
            return Ok(Validated { signed_in, until: *until, session: None });
        }
        Credential::Secret { secret, address, admin_tokens } => {
            (secret, *address, admin_tokens.as_ref())
        }
    };
    match secret.purpose {
        Purpose::ApiToken => {
            let (signed_in, until) = api_token(state, &secret.id, secret.hash(), address)?;
            Ok(Validated { signed_in, until, session: None })
        }
        Purpose::Scim => Err(auth_error("a SCIM token is valid only at its SCIM endpoint")),
        Purpose::Interim => {
            let admin = admin(admin_tokens, &secret.id.to_string(), secret.bits.as_slice())?;
            let until = secret.id.id.parse().map_err(|_| expired_or_revoked())?;
            // It isn't stored, so a reset of the clock can't end it like the other sessions.
            if until > now + SESSION_IDLE_MS + ClockJump::TOLERANCE_MS {
                return Err(expired_or_revoked());
            }
            Ok(Validated { signed_in: admin, until, session: None })
        }
        Purpose::Session => {
            let session = query::scoped::<Session>(state, &secret.id)?;
            let session = session
                .filter(|session| session.secret_hash == secret.hash())
                .ok_or_else(expired_or_revoked)?;
            let (signed_in, until) = match &session.holder {
                Holder::AdminToken(signed) => {
                    (admin(admin_tokens, &secret.text(), &signed.0)?, u64::MAX)
                }
                Holder::ApiToken { id, secret_hash } => {
                    api_token(state, id, *secret_hash, address)?
                }
                Holder::Person { person, .. } => (SignedIn::Person(person.clone()), u64::MAX),
            };
            let until = until.min(session.expires_at());
            Ok(Validated { signed_in, until, session: Some(session) })
        }
    }
}

fn admin(tokens: Option<&Tokens>, text: &str, signed: &[u8]) -> Result<SignedIn, Error> {
    tokens
        .filter(|tokens| tokens.verify_signature(text, signed))
        .map(|_| SignedIn::AdminToken)
        .ok_or_else(expired_or_revoked)
}

fn api_token(
    state: &dyn Reader,
    id: &ScopedId,
    hash: Hash32,
    address: Option<IpAddr>,
) -> Result<(SignedIn, u64), Error> {
    let token = query::scoped::<ApiToken>(state, id)?.ok_or_else(expired_or_revoked)?;
    let until = token.end_of(hash).ok_or_else(expired_or_revoked)?;
    let mut networks = token.networks.iter().filter_map(|text| text.parse::<Network>().ok());
    let is_within =
        address.is_some_and(|address| networks.any(|network| network.contains(address)));
    if !token.networks.is_empty() && !is_within {
        return Err(auth_error("the request came from outside this API token's allowed networks"));
    }
    Ok((SignedIn::ApiToken(Box::new(token)), until))
}

fn check_person(state: &dyn Reader, person: &Person) -> Result<Provider, Error> {
    let provider = query::scoped::<Provider>(state, &person.provider)?;
    let Some(provider) = provider.filter(|provider| provider.enabled) else {
        return Err(auth_error(
            "the identity provider is disabled or deleted; use another sign-in method",
        ));
    };
    if person.groups.len() > GROUPS_MAX {
        return Err(auth_error(format!(
            "the identity provider returned {} groups, but the limit is {GROUPS_MAX}; configure it to send only \
             the groups that have roles here",
            person.groups.len()
        )));
    }
    if ![&person.name, &person.subject]
        .into_iter()
        .chain(&person.groups)
        .all(|name| is_plain_name(name))
    {
        return Err(auth_error(format!(
            "the identity provider returned a name or group that is empty, contains control characters or exceeds \
             {PERSON_NAME_BYTES_MAX} bytes; check the claims selected in the provider's settings"
        )));
    }
    Ok(provider)
}

fn unmatched(Person { provider, subject, name, .. }: &Person) -> Error {
    auth_error(format!(
        "no SCIM user matches {name:?} (subject {subject:?}), so the identity provider couldn't report that this user \
         has left. An administrator must provision the user, or select a name claim that equals the SCIM userName; \
         see `peat-gateway scim unmatched {provider}`"
    ))
}

/// Returns the same error for expired, revoked and unknown credentials, so that guessing reveals nothing.
fn expired_or_revoked() -> Error {
    auth_error(
        "this token or session has expired or was revoked; sign in again, or request a new token",
    )
}

fn auth_error(detail: impl Into<String>) -> Error {
    Error::new(Kind::Unauthenticated, "unauthenticated", detail)
}
