//! Revalidates sessions with their identity providers (ADR 0054).
//!
//! Only the leader does this, and for one session at a time, because a provider that rotates refresh tokens
//! revokes the whole sign-in when a token is redeemed twice.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::service::expiry_time;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use peat_gateway_cluster::Handle;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::command::{ChangeAccess, ChangeLifecycle};
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::query::IdleTimeouts;
use peat_gateway_state::record::{Holder, Person, Provider, SealedSecret, Session, SessionBasis};
use peat_gateway_state::{Command, Envelope, Reader, query};

use super::cache::CachedProvider;
use super::session_secret::SessionSecret;
use super::{Proof, Providers, VerifiedIdentity};
use crate::access::membership::Membership;
use crate::access::standing::{has_current_trust, trust_hash};
use crate::access::{Credential, Revalidation};
use crate::{Error, Kind};

/// Maximum number of concurrent revalidations per provider, so that a slow provider delays only its own sessions.
const IN_FLIGHT_PER_PROVIDER_MAX: usize = 8;
/// Maximum delay in ms before a failed revalidation is retried.
const RETRY_DELAY_MS_MAX: u64 = 30_000;
/// Delay in ms before a retry for which requests are waiting.
const URGENT_RETRY_DELAY_MS: u64 = 2000;
/// Minimum interval between two scans of all sessions.
const SCAN_INTERVAL_MIN: Duration = Duration::from_millis(100);
/// Number of attempts to store a result, which may contain the only valid refresh token.
const PROPOSAL_ATTEMPTS_MAX: usize = 3;

/// A session that needs a revalidation, now or later.
struct Scheduled {
    id: ScopedId,
    provider: ScopedId,
    /// Unix time in ms; 0 if requests can't proceed without the result.
    due_at: u64,
}

impl Providers {
    /// Revalidates each session when it is due. Runs on the leader until it is dropped.
    pub async fn revalidate_sessions(self, handle: Handle) {
        let policy = self.settings.revalidation;
        let mut running = FuturesUnordered::new();
        let mut in_flight = BTreeMap::<ScopedId, ScopedId>::new();
        let mut failed_at = BTreeMap::<ScopedId, u64>::new();
        loop {
            let seen = handle.changes().borrow().configuration;
            let scan = async {
                self.store.read_local().await?.read_long(move |state| schedule(state, policy)).await
            };
            let scanned = scan.await.map(|reply| reply.value);
            let now = unix_ms();
            let mut next = scanned.is_err().then_some(now + URGENT_RETRY_DELAY_MS);
            let scheduled = scanned.unwrap_or_default();
            let live: BTreeSet<_> = scheduled.iter().map(|session| &session.id).collect();
            failed_at.retain(|id, _| live.contains(id));
            for Scheduled { id, provider, due_at } in scheduled {
                let delay = if due_at == 0 { URGENT_RETRY_DELAY_MS } else { RETRY_DELAY_MS_MAX };
                let retry_at = failed_at.get(&id).map(|at| at + delay.min(policy.interval_ms));
                let due_at = due_at.max(retry_at.unwrap_or(0));
                if now < due_at {
                    next = Some(next.map_or(due_at, |next| next.min(due_at)));
                } else if !in_flight.contains_key(&id)
                    && in_flight.values().filter(|other| **other == provider).count()
                        < IN_FLIGHT_PER_PROVIDER_MAX
                {
                    in_flight.insert(id.clone(), provider);
                    // A task finishes even if this node loses leadership, so that a rotated token is stored.
                    let task = tokio::spawn(Box::pin(self.clone().revalidate(id.clone())));
                    running.push(async move { (id, task.await) });
                }
            }
            tokio::time::sleep(SCAN_INTERVAL_MIN).await;
            let wait = Duration::from_millis(next.unwrap_or(0).saturating_sub(unix_ms()));
            let mut done = tokio::select! {
                Some(done) = running.next() => Some(done),
                () = tokio::time::sleep(wait), if next.is_some() => None,
                () = handle.wait_for_changes(|now| now.configuration != seen) => None,
            };
            while let Some((id, result)) = done {
                in_flight.remove(&id);
                match result.map_err(Error::internal).and_then(|result| result) {
                    Ok(()) => drop(failed_at.remove(&id)),
                    Err(error) if failed_at.insert(id.clone(), unix_ms()).is_none() => {
                        tracing::warn!(%error, session = %id, "failed to revalidate a session; retrying");
                    }
                    Err(_) => {}
                }
                done = futures_util::FutureExt::now_or_never(running.next()).flatten();
            }
        }
    }

    /// Revalidates one session, and stores the result. An error means that the person's status is unknown.
    async fn revalidate(self, id: ScopedId) -> Result<(), Error> {
        // Without a quorum, a rotated refresh token couldn't be stored, so none must be redeemed.
        let snapshot = self.store.read_linearizable(0).await?;
        let state = snapshot.reader();
        let Some(Session {
            holder: Holder::Person { person, provider_session },
            basis: Some(basis),
            created_at,
            ..
        }) = query::scoped(state, &id)?
        else {
            return Ok(());
        };
        let provider = self.cache.for_people(&snapshot, &person.provider.to_string())?;
        let stored = query::session_secret(state, &id)?.filter(|_| basis.can_revalidate);
        let now = expiry_time(state)?;
        let is_provisioned = Membership::of(state, &person, now)?.is_current();
        // A provider that has no ID for a sign-in may keep only one refresh token per user, as Dex does.
        let successor = match provider_session {
            None => newest_session(state, &person, created_at)?,
            Some(_) => None,
        };
        drop(snapshot);
        let Some((provider, stored)) = provider.zip(stored) else {
            let why =
                "the identity provider's settings changed, and the session can't be revalidated";
            return self.revoke(id, why, true).await;
        };
        let record = &provider.described.record;
        let policy = self.settings.revalidation;
        let mut new = SessionBasis {
            // The node that opened the session may have a faster clock, and an older result is ignored.
            validated_at: now.max(basis.validated_at),
            provider_revision: record.stamp.revision,
            trust: trust_hash(record)?,
            is_requested: false,
            ..basis
        };
        let mut secret = None;
        let mut has_expired = false;
        let consulted = async {
            let old = self.decrypt_session_secret(&id, &stored).await?;
            has_expired = old.has_expired();
            if old.is_displaced {
                return Ok(Consulted::Displaced);
            }
            let displaced = old.displaced();
            match self.consult(&provider, &id, stored.record_version, old, &mut secret).await {
                Err(error)
                    if error.kind == Kind::Unauthenticated
                        && displaced.is_displaced
                        && successor
                            .as_ref()
                            .is_some_and(|one| one.created_at >= basis.validated_at) =>
                {
                    let version = stored.record_version + 1;
                    secret = Some(self.encrypt_session_secret(&id, version, &displaced).await?);
                    Ok(Consulted::Displaced)
                }
                result => result.map(|verified| Consulted::Provider(verified.map(Box::new))),
            }
        };
        let consulted = consulted.await;
        let confirmed = match consulted {
            Ok(Consulted::Displaced) => {
                // The session ends with its successor, which says nothing about the person.
                has_expired = true;
                follow(successor, &mut new, policy.interval_ms)
            }
            Ok(Consulted::Provider(Some(verified))) => self.same_person(&person, *verified).await,
            Ok(Consulted::Provider(None)) if new.trust != basis.trust => {
                Err(Error::credential_rejected(
                    "the provider returned no ID token to check against its new settings",
                ))
            }
            // The account exists, but its groups are unknown.
            Ok(Consulted::Provider(None)) => {
                let end = created_at.saturating_add(policy.session_unverified_ms);
                new.ends_at = basis.ends_at.or_else(|| (!is_provisioned).then_some(end));
                Ok(person)
            }
            Err(error) => Err(error),
        };
        match confirmed {
            Ok(person) => {
                let confirmed = Some((person, new));
                self.store_result(
                    ChangeLifecycle::RecordRevalidation { id, confirmed, secret }.into(),
                    None,
                )
                .await
            }
            // The provider also rejects the token of a person who merely signed out. SCIM knows the difference.
            Err(error) if error.kind == Kind::Unauthenticated => {
                let is_in_doubt = !(is_provisioned || has_expired) || new.trust != basis.trust;
                self.revoke(id, &error.detail, is_in_doubt).await
            }
            Err(error) if policy.grace_end(&basis) <= unix_ms() => {
                self.revoke(id, &format!("the grace period is over: {error}"), false).await
            }
            Err(error) => {
                if secret.is_some() {
                    let rotated =
                        ChangeLifecycle::RecordRevalidation { id, confirmed: None, secret };
                    self.store_result(rotated.into(), None).await?;
                }
                Err(error)
            }
        }
    }

    /// Presents a session's refresh token or certificate again. Returns `None` if the provider accepted it without
    /// describing the person. Sets `rotated` to the session's new secret, even if it fails afterward.
    async fn consult(
        &self,
        provider: &CachedProvider,
        id: &ScopedId,
        version: u64,
        secret: SessionSecret,
        rotated: &mut Option<SealedSecret>,
    ) -> Result<Option<VerifiedIdentity>, Error> {
        let Some(refresh_token) = &secret.refresh_token else {
            return self
                .verify_with(provider, &Proof::Certificate(secret.chain()?))
                .await
                .map(Some);
        };
        let (tokens, identity) =
            Box::pin(self.verifier(provider).await?.refresh(refresh_token)).await?;
        if tokens.refresh_token.as_ref().is_some_and(|new| **new != *refresh_token) {
            *rotated =
                Some(self.encrypt_session_secret(id, version + 1, &secret.with(tokens)).await?);
        }
        Ok(identity.transpose()?.map(|identity| VerifiedIdentity::by(provider, identity)))
    }

    /// Returns the person with the new name and groups, if they could sign in now.
    async fn same_person(&self, before: &Person, now: VerifiedIdentity) -> Result<Person, Error> {
        let snapshot = self.store.read_local().await?;
        let person = now.into_person(snapshot.reader())?;
        if person.subject != before.subject {
            return Err(Error::credential_rejected("the provider confirmed another subject"));
        }
        let credential = Credential::Person { person: person.clone(), until: u64::MAX };
        self.authenticator.caller(snapshot.reader(), &credential).map(|_| person)
    }

    async fn revoke(&self, id: ScopedId, why: &str, suspends_tokens: bool) -> Result<(), Error> {
        tracing::info!(session = %id, why, "revoking a session");
        let command = if suspends_tokens {
            ChangeLifecycle::Suspend(id).into()
        } else {
            ChangeAccess::EndSession(id).into()
        };
        self.store_result(command, Some(why.to_owned())).await
    }

    async fn store_result(&self, command: Command, reason: Option<String>) -> Result<(), Error> {
        let envelope = Envelope::new(self.store.node_actor(), command).with_reason(reason);
        let mut attempts = 1;
        loop {
            match self.store.propose_envelope(&envelope).await {
                Err(error) if error.kind != Kind::NotFound && attempts == PROPOSAL_ATTEMPTS_MAX => {
                    return Err(error);
                }
                Err(error) if error.kind != Kind::NotFound => attempts += 1,
                // A session that was revoked in the meantime needs no result.
                _ => return Ok(()),
            }
        }
    }
}

/// Returns the live sessions that need a revalidation, the most urgent first.
fn schedule(state: &dyn Reader, policy: Revalidation) -> Result<Vec<Scheduled>, Error> {
    let now = expiry_time(state)?;
    let mut sessions = Vec::new();
    for (session, idle_until) in IdleTimeouts::all_sessions(state)? {
        if now < idle_until
            && let Holder::Person { person, .. } = session.holder
            && let Some(basis) = session.basis
        {
            sessions.push((session.id, person.provider, basis));
        }
    }
    let mut is_trusted = BTreeMap::new();
    let mut scheduled = Vec::new();
    for (id, provider, basis) in sessions {
        let revision = (provider.clone(), basis.provider_revision);
        if !is_trusted.contains_key(&revision) {
            let record = query::scoped::<Provider>(state, &provider)?;
            let is_current = record.map(|record| has_current_trust(&basis, &record)).transpose()?;
            is_trusted.insert(revision.clone(), is_current == Some(true));
        }
        if basis.is_requested || !is_trusted[&revision] {
            scheduled.push(Scheduled { id, provider, due_at: 0 });
        } else if basis.can_revalidate {
            let due_at = basis.validated_at.saturating_add(policy.interval_ms);
            scheduled.push(Scheduled { id, provider, due_at });
        }
    }
    scheduled.sort_by_key(|session| session.due_at);
    Ok(scheduled)
}

/// Who has confirmed a session's holder.
enum Consulted {
    /// The provider, perhaps without describing the person.
    Provider(Option<Box<VerifiedIdentity>>),
    /// Nobody, because a later sign-in of the same person has replaced the session's refresh token.
    Displaced,
}

/// Returns a person's newest session that began after `after`, if the provider can revalidate it.
fn newest_session(
    state: &dyn Reader,
    person: &Person,
    after: u64,
) -> Result<Option<Session>, Error> {
    let mut sessions = query::sessions_of_person(state, &person.id())?;
    sessions.retain(|one| {
        one.created_at > after && one.basis.as_ref().is_some_and(|basis| basis.can_revalidate)
    });
    Ok(sessions.into_iter().max_by_key(|one| one.created_at))
}

/// Confirms a displaced session with what the provider has recently said about its successor.
fn follow(
    successor: Option<Session>,
    new: &mut SessionBasis,
    interval_ms: u64,
) -> Result<Person, Error> {
    let Some(Session { holder: Holder::Person { person, .. }, basis: Some(basis), .. }) = successor
    else {
        return Err(Error::credential_rejected(
            "the later session that had replaced its refresh token has ended",
        ));
    };
    if basis.trust != new.trust
        || basis.validated_at.saturating_add(2 * interval_ms) < new.validated_at
    {
        let detail =
            "the later session that has replaced its refresh token hasn't been revalidated yet";
        return Err(Error::new(Kind::Unavailable, "unavailable", detail));
    }
    new.ends_at = new.ends_at.into_iter().chain(basis.ends_at).min();
    Ok(person)
}
