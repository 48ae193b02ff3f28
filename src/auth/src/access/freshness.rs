//! Has the identity provider confirm a person before the person gets a credential that outlives the session.

use std::time::Duration;

use crate::service::expiry_time;
use peat_gateway_state::command::ChangeLifecycle;
use peat_gateway_state::query;

use super::standing::{REVALIDATION_PENDING, revalidation_pending};
use super::{Authenticator, Caller, Credential, SignedIn};
use crate::{Call, Error, Kind};

/// How long a request waits for the leader to revalidate its session. A provider has 5 s to respond.
const REVALIDATION_TIMEOUT: Duration = Duration::from_secs(8);
/// Interval at which a waiting request checks for the result.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Minimum time for which a sign-in counts as fresh, in ms, however short the revalidation interval is.
const FRESH_MS_MIN: u64 = 60_000;

impl Authenticator {
    /// Returns the request with the caller's current roles, if the provider has just confirmed the caller.
    /// Callers other than people are returned unchanged.
    ///
    /// # Errors
    /// `unauthenticated` if the provider rejects the person; `revalidation_pending` if it doesn't respond;
    /// `reauthentication_required` if it can't be consulted, and the sign-in is not recent.
    pub(super) async fn require_fresh(&self, call: &Call) -> Result<Call, Error> {
        let Some(named) = call.caller.named() else { return Ok(call.clone()) };
        let SignedIn::Person(person) = &named.signed_in else { return Ok(call.clone()) };
        let basis = named.session.as_ref().and_then(|session| session.basis.as_ref());
        let propose = async |change: ChangeLifecycle| {
            self.store.propose_envelope(&self.store.envelope(call, change.into(), None)).await
        };
        if let Some(session) = &named.session
            && basis.is_some_and(|basis| basis.can_revalidate)
        {
            // A session that is gone is reported below, like any other revoked session.
            let index =
                match propose(ChangeLifecycle::RequestRevalidation(session.id.clone())).await {
                    Err(error) if error.kind == Kind::NotFound => {
                        self.store.read_linearizable(0).await?.index()
                    }
                    proposed => proposed?.index,
                };
            let caller = self.await_revalidation(Credential::of(named)?, index, true).await?;
            return Ok(Call { caller, ..call.clone() });
        }
        let at = match (&named.session, Credential::of(named)?) {
            (Some(session), _) => basis.map_or(session.created_at, |basis| basis.validated_at),
            (None, Credential::AccessToken { issued_at, .. }) => issued_at.unwrap_or(0),
            (None, _) => 0,
        };
        let snapshot = self.store.read(call).await?;
        let account = query::account(snapshot.reader(), &person.provider, &person.subject)?;
        let fresh_ms = self.revalidation.interval_ms.max(FRESH_MS_MIN);
        if at.saturating_add(fresh_ms) <= expiry_time(snapshot.reader())?
            || account.is_some_and(|account| at <= account.suspended_at)
        {
            let detail = format!(
                "creating or rotating a token requires a sign-in or access token from the last {} s; sign in again",
                fresh_ms / 1000
            );
            return Err(Error::new(Kind::Forbidden, "reauthentication_required", detail));
        }
        if basis.is_none() {
            propose(ChangeLifecycle::Confirm { person: person.clone(), at }).await?;
        }
        Ok(call.clone())
    }

    /// Resolves a credential in a state that includes `min_index`, once no revalidation is pending for it.
    pub(super) async fn await_revalidation(
        &self,
        credential: &Credential,
        min_index: u64,
        includes_requested: bool,
    ) -> Result<Caller, Error> {
        let deadline = tokio::time::Instant::now() + REVALIDATION_TIMEOUT;
        loop {
            let snapshot = self.store.read_since(min_index).await?;
            let found = self.caller(snapshot.reader(), credential);
            drop(snapshot);
            let is_pending = match &found {
                Ok(caller) => {
                    let basis =
                        caller.named().and_then(|named| named.session.as_ref()?.basis.as_ref());
                    includes_requested && basis.is_some_and(|basis| basis.is_requested)
                }
                Err(error) => error.code == REVALIDATION_PENDING,
            };
            if !is_pending {
                return found;
            }
            if deadline <= tokio::time::Instant::now() {
                return Err(revalidation_pending());
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}
