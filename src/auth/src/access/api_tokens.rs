//! API tokens, the credentials for programs. A secret is returned once, on creation, and is never stored.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use crate::service::expiry_time;
use peat_gateway_config::Network;
use peat_gateway_state::command::{ChangeAccess, CreateApiToken, RotateApiToken};
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::record::{ApiToken, Grant};
use peat_gateway_state::{Outcome, query};

use super::listing::authorize_change;
use super::roles::authorize_grant;
use super::{Authenticator, Listing, Purpose, Secret, TokenStanding};
use crate::store::Store;
use crate::{Call, Error, Page, Reply, unexpected};

pub(super) const DAY_MS: u64 = 86_400_000;
/// Allowed lifetimes of a secret, in ms.
const VALIDITY_MS: RangeInclusive<u64> = 1000..=365 * DAY_MS;
/// Default lifetime of a secret, in ms.
const VALIDITY_MS_DEFAULT: u64 = 90 * DAY_MS;
/// Default time for which the old secret remains valid after a rotation, in ms.
const OVERLAP_MS_DEFAULT: u64 = 3_600_000;
/// Maximum number of networks in a token's allowlist.
const NETWORKS_MAX: usize = 32;

/// The request to create an API token.
#[derive(Debug)]
pub struct NewApiToken {
    /// The name shown in the audit log.
    pub name: String,
    /// The token's role and its scope.
    pub grant: Grant,
    /// The networks from which the token is accepted. Empty means any network.
    pub networks: Vec<String>,
    /// The token's lifetime. `None` means 90 days.
    pub valid_for_ms: Option<u64>,
}

/// A token and its new secret. The response to a retry has no secret, because only the hash is stored.
pub type CreatedApiToken = (ApiToken, Option<Secret>);

/// Manages API tokens.
#[derive(Clone)]
pub struct ApiTokens {
    store: Store,
    authenticator: Authenticator,
}

impl ApiTokens {
    pub(crate) fn new(store: Store, authenticator: Authenticator) -> Self {
        Self { store, authenticator }
    }

    /// Creates an API token. A person's token is valid only as long as the person has its permissions.
    ///
    /// # Errors
    /// `invalid_grant`, `invalid_networks`, `invalid_validity`, `already_exists`, `quota_exceeded`,
    /// `reauthentication_required`, `revalidation_pending`.
    pub async fn create(
        &self,
        call: &Call,
        new: NewApiToken,
    ) -> Result<Reply<CreatedApiToken>, Error> {
        authorize_grant(call, &new.grant)?;
        let call = &self.authenticator.require_fresh(call).await?;
        // The provider may have reported other groups.
        authorize_grant(call, &new.grant)?;
        let id = ulid::Ulid::generate().to_string();
        let secret = Secret::random(
            Purpose::ApiToken,
            ScopedId { org: new.grant.org_id.clone(), id: id.clone() },
        )?;
        let command = CreateApiToken {
            id,
            name: new.name.trim().to_owned(),
            grant: new.grant,
            networks: networks(&new.networks)?,
            secret_hash: secret.hash(),
            valid_for_ms: validity(new.valid_for_ms)?,
        };
        with_secret(
            self.store.propose(call, ChangeAccess::CreateApiToken(command).into()).await?,
            secret,
        )
    }

    /// Rotates a token's secret. The old secret remains valid for `overlap_ms`, so that clients can switch
    /// without downtime.
    ///
    /// # Errors
    /// `not_found`, `precondition_failed`, `invalid_validity`.
    pub async fn rotate(
        &self,
        call: &Call,
        token: &str,
        expected_revision: Option<u64>,
        valid_for_ms: Option<u64>,
        overlap_ms: Option<u64>,
    ) -> Result<Reply<CreatedApiToken>, Error> {
        let id = authorize_change::<ApiToken>(call, token)?;
        let call = &self.authenticator.require_fresh(call).await?;
        let snapshot = self.store.read(call).await?;
        let present = query::scoped::<ApiToken>(snapshot.reader(), &id)?
            .ok_or_else(|| Error::not_found("API token", token))?;
        authorize_grant(call, &present.grant)?;
        let standing = self.authenticator.revalidation.token_standing(
            snapshot.reader(),
            &present,
            expiry_time(snapshot.reader())?,
        )?;
        drop(snapshot);
        // The token gets a new creator, which must not revive the secret that the former one knows.
        let overlap_ms =
            if matches!(standing, TokenStanding::Suspended(_)) { Some(0) } else { overlap_ms };
        let secret = Secret::random(Purpose::ApiToken, id.clone())?;
        let command = RotateApiToken {
            id,
            expected_revision,
            secret_hash: secret.hash(),
            valid_for_ms: validity(valid_for_ms)?,
            overlap_ms: overlap_ms.unwrap_or(OVERLAP_MS_DEFAULT),
        };
        with_secret(
            self.store.propose(call, ChangeAccess::RotateApiToken(command).into()).await?,
            secret,
        )
    }

    /// Deletes a token and revokes the sessions that were opened with it.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn delete(&self, call: &Call, token: &str) -> Result<Reply<()>, Error> {
        let id = authorize_change::<ApiToken>(call, token)?;
        Ok(self.store.propose(call, ChangeAccess::DeleteApiToken(id).into()).await?.map(drop))
    }

    /// Returns a page of API tokens, including expired ones.
    ///
    /// # Errors
    /// `not_found` for an unknown organization.
    pub async fn list(
        &self,
        call: &Call,
        listing: &Listing,
    ) -> Result<Reply<Page<ApiToken>>, Error> {
        listing.page(&self.store, call, |_, _, _| true).await
    }

    /// Returns whether the creators of these tokens still have access, in a state that includes `min_index`.
    ///
    /// # Errors
    /// The errors common to all reads.
    pub async fn standings(
        &self,
        tokens: &[ApiToken],
        min_index: u64,
    ) -> Result<BTreeMap<ScopedId, TokenStanding>, Error> {
        let policy = self.authenticator.revalidation;
        let tokens = tokens.to_vec();
        let read = self.store.read_since(min_index).await?.read_long(move |state| {
            let now = expiry_time(state)?;
            let of = |token| policy.token_standing(state, token, now);
            tokens.iter().map(|token| Ok((token.id.clone(), of(token)?))).collect()
        });
        Ok(read.await?.value)
    }
}

fn with_secret(reply: Reply<Outcome>, secret: Secret) -> Result<Reply<CreatedApiToken>, Error> {
    let Outcome::ApiToken(token) = reply.value else {
        return Err(unexpected(&reply.value));
    };
    let secret = (token.secret.hash == secret.hash()).then_some(secret);
    Ok(Reply { value: (*token, secret), index: reply.index })
}

pub(super) fn validity(requested_ms: Option<u64>) -> Result<u64, Error> {
    Some(requested_ms.unwrap_or(VALIDITY_MS_DEFAULT))
        .filter(|ms| VALIDITY_MS.contains(ms))
        .ok_or_else(|| {
            Error::field(
                "invalid_validity",
                "/valid_for_ms",
                "an API token's lifetime must be between 1 second and 365 days, in ms",
            )
        })
}

fn networks(given: &[String]) -> Result<Vec<String>, Error> {
    let invalid = |detail: String| Error::field("invalid_networks", "/networks", detail);
    if given.len() > NETWORKS_MAX {
        return Err(invalid(format!(
            "specify at most {NETWORKS_MAX} networks, not {}",
            given.len()
        )));
    }
    let read = |(index, text): (usize, &String)| match text.trim().parse::<Network>() {
        Ok(_) => Ok(text.trim().to_owned()),
        Err(error) => Err(invalid(format!("network number {} is {error}", index + 1))),
    };
    given.iter().enumerate().map(read).collect()
}
