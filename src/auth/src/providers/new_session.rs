//! Opens the session of a verified sign-in, with what its revalidation needs.

use crate::service::expiry_time;
use peat_gateway_state::Envelope;
use peat_gateway_state::command::ChangeLifecycle;
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{SESSION_LIFE_MS, SessionBasis, TimedHash};

use super::cache::CachedProvider;
use super::session_secret::SessionSecret;
use super::{NewSession, SignIn, VerifiedIdentity};
use crate::access::membership::Membership;
use crate::access::standing::trust_hash;
use crate::{Call, Error, Kind, Reply};

/// The claim in which the SAML verifier reports `SessionNotOnOrAfter`, in Unix ms.
const SAML_SESSION_END: &str = "session_not_on_or_after_ms";

impl SignIn {
    /// Opens a session. Without a refresh token, a certificate or SCIM, nothing would reveal that the person has
    /// left, so such a session is short.
    pub(super) async fn create_session(
        &self,
        call: &Call,
        provider: &CachedProvider,
        verified: VerifiedIdentity,
        proof: Option<TimedHash>,
        secret: SessionSecret,
    ) -> Result<Reply<NewSession>, Error> {
        let claims = &verified.identity.claims;
        let provider_session = claims.get("sid").and_then(|id| id.as_str()).map(str::to_owned);
        let provider_end = claims.get(SAML_SESSION_END).and_then(serde_json::Value::as_u64);
        let snapshot = self.store.read_local().await?;
        let now = expiry_time(snapshot.reader())?;
        let person = verified.into_person(snapshot.reader())?;
        let membership = Membership::of(snapshot.reader(), &person, now)?;
        drop(snapshot);
        if membership == Membership::Unmatched {
            // The sign-in is about to be denied. An account lets administrators see who was.
            let seen = ChangeLifecycle::Confirm { person: person.clone(), at: now };
            self.store
                .propose_envelope(&Envelope::new(self.store.node_actor(), seen.into()))
                .await?;
        }
        let name = person.name.clone();
        let (call, token, mut command) =
            self.sessions.prepare(call, person, proof, provider_session).await?;
        if !secret.is_empty() {
            // People must be able to sign in while the key provider is down, if only to repair it.
            match self.providers.encrypt_session_secret(&command.id, 1, &secret).await {
                Ok(encrypted) => command.secret = Some(encrypted),
                Err(error) => {
                    tracing::warn!(%error, "failed to encrypt a session's secret; the session can't be revalidated")
                }
            }
        }
        let can_revalidate = secret.can_revalidate() && command.secret.is_some();
        let unverified_end = (!can_revalidate && !membership.is_current()).then(|| {
            now.saturating_add(self.providers.settings.revalidation.session_unverified_ms)
        });
        let ends_at = provider_end.into_iter().chain(unverified_end).min();
        let expires_at = (now + SESSION_LIFE_MS).min(ends_at.unwrap_or(u64::MAX));
        let record = &provider.described.record;
        command.basis = Some(SessionBasis {
            validated_at: now,
            provider_revision: record.stamp.revision,
            trust: trust_hash(record)?,
            can_revalidate,
            is_requested: false,
            ends_at,
        });
        match self.sessions.open(&call, command).await {
            Err(error) if error.code == code::PROOF_USED => {
                Err(Error { kind: Kind::Unauthenticated, ..error })
            }
            Err(error) if error.kind == Kind::PreconditionFailed => {
                Err(Error::credential_rejected(
                    "the identity provider's settings changed during the sign-in; sign in again",
                ))
            }
            opened => Ok(opened?.map(|()| NewSession { secret: token, name, expires_at })),
        }
    }
}
