//! Decides whether the basis of a person's session or API token still holds (ADR 0054). Every request evaluates
//! this against the replicated state, so access expires even if no leader is there to revoke it.

use peat_gateway_crypto::sha256;
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::record::{ApiToken, Identity, Person, Provider, Session, SessionBasis};
use peat_gateway_state::{Reader, query};
use serde_json::{Map, Value};

use super::membership::Membership;
use super::{Operation, Resource};
use crate::{Error, Kind};

/// The code of the error for a session that the leader must revalidate before it can be used.
pub(super) const REVALIDATION_PENDING: &str = "revalidation_pending";

/// The parts of a provider's definition and protocol settings that don't affect whom it admits. Any other
/// setting does, including those added later.
const NOT_TRUST_SETTINGS: &[&str] = &[
    "display_name",
    "used_for",
    "has_secret",
    "from_configuration",
    "client_auth",
    "provider_logout",
    "key_names",
    "sign_requests",
    "request_binding",
];

/// How long access lasts without a new confirmation from the identity provider. All durations are in ms.
#[derive(Clone, Copy, Debug)]
pub struct Revalidation {
    /// Interval at which a session is revalidated.
    pub interval_ms: u64,
    /// How long an overdue session stays valid while the provider is unavailable.
    pub grace_ms: u64,
    /// Lifetime of a session that neither the provider nor SCIM can confirm.
    pub session_unverified_ms: u64,
    /// How long a person's API tokens outlast the last confirmation, without SCIM.
    pub api_token_unverified_ms: u64,
}

impl Default for Revalidation {
    fn default() -> Self {
        Self {
            interval_ms: 5 * 60_000,
            grace_ms: 30 * 60_000,
            session_unverified_ms: 3_600_000,
            api_token_unverified_ms: 7 * 86_400_000,
        }
    }
}

/// Whether an API token's creator still has the access that the token grants.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum TokenStanding {
    /// No person created the token, or SCIM reports when the person leaves.
    #[default]
    Valid,
    /// The token is suspended at this Unix time in ms, unless its creator signs in again before.
    ValidUntil(u64),
    /// The token is rejected for this reason.
    Suspended(String),
}

impl Revalidation {
    /// Returns the Unix time in ms at which a session expires unless it is revalidated.
    pub(crate) fn grace_end(&self, basis: &SessionBasis) -> u64 {
        basis.validated_at.saturating_add(self.interval_ms).saturating_add(self.grace_ms)
    }

    /// Rejects a person's session that is overdue, or was confirmed under other trust settings.
    pub(super) fn check_session(
        &self,
        session: &Session,
        provider: &Provider,
        now: u64,
    ) -> Result<(), Error> {
        let changed = || ended("the identity provider's settings changed after this sign-in");
        let Some(basis) = &session.basis else {
            // A session from cluster version 7 doesn't record which settings admitted it.
            return if provider.stamp.changed_at > session.created_at {
                Err(changed())
            } else {
                Ok(())
            };
        };
        if basis.can_revalidate && self.grace_end(basis) <= now {
            return Err(ended("the identity provider did not confirm this session in time"));
        }
        match (has_current_trust(basis, provider)?, basis.can_revalidate) {
            (true, _) => Ok(()),
            (false, false) => Err(changed()),
            (false, true) => Err(revalidation_pending()),
        }
    }

    /// Returns whether a token's creator still has all of the token's permissions.
    pub(super) fn token_standing(
        &self,
        state: &dyn Reader,
        token: &ApiToken,
        now: u64,
    ) -> Result<TokenStanding, Error> {
        let Some(Identity::Person(creator)) = &token.creator else {
            return Ok(TokenStanding::Valid);
        };
        let suspended = |why: &str| Ok(TokenStanding::Suspended(why.to_owned()));
        let provider = query::scoped::<Provider>(state, &creator.provider)?;
        if !provider.is_some_and(|provider| provider.enabled) {
            return suspended("its creator's identity provider is disabled");
        }
        let account = query::account(state, &creator.provider, &creator.subject)?;
        let Some(account) = account.filter(|account| !account.is_suspended()) else {
            return suspended(
                "a session of its creator was revoked; the creator must sign in again",
            );
        };
        let until = account.confirmed_at.saturating_add(self.api_token_unverified_ms);
        let membership = Membership::of(state, &account.person, now)?;
        if let Some(denial) = membership.denial() {
            return suspended(&format!("its creator {denial}"));
        }
        let scope = Resource::of(token.grant.org_id.as_ref(), token.grant.app_id.as_ref());
        let covers_token = |person: &Person| {
            let held = membership.bindings(state, person)?;
            let is_held =
                |operation| held.iter().any(|one| scope.is_allowed_by(&one.grant, operation));
            Ok::<_, Error>(Operation::of(token.grant.role).all(is_held))
        };
        // The directory keeps only its own groups up to date. Claims are as old as the last confirmation.
        if membership.is_current()
            && covers_token(&Person { groups: Vec::new(), ..account.person.clone() })?
        {
            Ok(TokenStanding::Valid)
        } else if !covers_token(&account.person)? {
            suspended("its creator no longer has all permissions of the token's role")
        } else if now < until {
            Ok(TokenStanding::ValidUntil(until))
        } else {
            suspended("its creator has not signed in recently, and must sign in again")
        }
    }
}

/// Returns a hash of the settings that decide whom a provider admits.
///
/// Hashes the stored JSON, because the parsed settings gain fields from build to build.
pub(crate) fn trust_hash(provider: &Provider) -> Result<Hash32, Error> {
    let mut definition: Map<String, Value> =
        serde_json::from_str(&provider.settings).map_err(Error::internal)?;
    let is_trust = |name: &String, value: &mut Value| {
        !NOT_TRUST_SETTINGS.contains(&name.as_str()) && !value.is_null()
    };
    definition.retain(is_trust);
    if let Some(Value::Object(protocol)) = definition.get_mut("protocol") {
        protocol.retain(is_trust);
    }
    Ok(Hash32(sha256::digest(Value::Object(definition).to_string())))
}

/// Whether a session was confirmed under the provider's current trust settings.
pub(crate) fn has_current_trust(basis: &SessionBasis, provider: &Provider) -> Result<bool, Error> {
    Ok(basis.provider_revision == provider.stamp.revision || basis.trust == trust_hash(provider)?)
}

pub(super) fn revalidation_pending() -> Error {
    let detail = "the identity provider must confirm this session again, and hasn't yet; try again, or test \
                  the provider with `idp check`";
    Error::new(Kind::Unavailable, REVALIDATION_PENDING, detail)
}

fn ended(why: &str) -> Error {
    Error::new(Kind::Unauthenticated, "unauthenticated", format!("{why}; sign in again"))
}
