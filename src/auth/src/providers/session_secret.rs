//! What a session keeps of its sign-in, encrypted: the provider's tokens, or the certificate chain.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_identity::oidc::Tokens;
use peat_gateway_keys::{Binding, SecretKind};
use peat_gateway_state::ids::{OrgId, ScopedId};
use peat_gateway_state::query;
use peat_gateway_state::record::SealedSecret;
use rustls::pki_types::CertificateDer;
use serde::{Deserialize, Serialize};
use zeroize::{Zeroize, Zeroizing};

use super::Providers;
use crate::{Call, Error, seal_domain};

/// How much earlier a provider may consider a token expired, in ms, because of rounding and network delay.
const EXPIRY_TOLERANCE_MS: u64 = 10_000;

/// The plaintext of a session's secret. This JSON is stored, so field names must not change.
#[derive(Default, Deserialize, Serialize)]
pub(super) struct SessionSecret {
    pub(super) refresh_token: Option<String>,
    /// Unix time in ms at which the refresh token expires, if that is known.
    refresh_expires_at: Option<u64>,
    id_token: Option<String>,
    /// The certificates in base64, leaf first.
    chain: Vec<String>,
    /// Whether a later sign-in of the same person has invalidated the refresh token.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_displaced: bool,
}

impl SessionSecret {
    /// Returns the secret as it is once a later sign-in has replaced its refresh token, if it has one.
    pub(super) fn displaced(&self) -> Self {
        Self {
            refresh_token: self.refresh_token.clone(),
            refresh_expires_at: self.refresh_expires_at,
            id_token: self.id_token.clone(),
            chain: self.chain.clone(),
            is_displaced: self.refresh_token.is_some(),
        }
    }

    pub(super) fn of_chain(chain: &[CertificateDer<'_>]) -> Self {
        let chain = chain.iter().map(|certificate| STANDARD.encode(certificate)).collect();
        Self {
            is_displaced: false,
            refresh_token: None,
            refresh_expires_at: None,
            id_token: None,
            chain,
        }
    }

    /// Takes over the tokens that the provider issued, and keeps the others.
    pub(super) fn with(mut self, tokens: Tokens) -> Self {
        if tokens.refresh_token.is_some() {
            let end = |seconds: u64| unix_ms().saturating_add(seconds.saturating_mul(1000));
            self.refresh_expires_at = tokens.refresh_expires_in_s.map(end);
        }
        let pairs = [
            (&mut self.refresh_token, tokens.refresh_token),
            (&mut self.id_token, tokens.id_token),
        ];
        for (kept, new) in pairs {
            if let Some(new) = new {
                kept.zeroize();
                *kept = Some(new.to_string());
            }
        }
        self
    }

    pub(super) fn chain(&self) -> Result<Vec<CertificateDer<'static>>, Error> {
        let decode = |text: &String| STANDARD.decode(text).map(Into::into).map_err(Error::internal);
        self.chain.iter().map(decode).collect()
    }

    pub(super) fn can_revalidate(&self) -> bool {
        self.refresh_token.is_some() || !self.chain.is_empty()
    }

    /// Whether the refresh token has reached the end of its lifetime, so that a rejection implies nothing about
    /// the person.
    pub(super) fn has_expired(&self) -> bool {
        self.refresh_expires_at.is_some_and(|end| end <= unix_ms() + EXPIRY_TOLERANCE_MS)
    }

    pub(super) fn is_empty(&self) -> bool {
        !self.can_revalidate() && self.id_token.is_none()
    }
}

impl Drop for SessionSecret {
    fn drop(&mut self) {
        self.refresh_token.zeroize();
        self.id_token.zeroize();
    }
}

impl Providers {
    pub(super) async fn encrypt_session_secret(
        &self,
        session: &ScopedId,
        record_version: u64,
        secret: &SessionSecret,
    ) -> Result<SealedSecret, Error> {
        let json = Zeroizing::new(serde_json::to_vec(secret).map_err(Error::internal)?);
        let bound = self.session_binding(session, record_version).await?;
        Ok(SealedSecret { envelope: self.keyring.seal(&bound, &json).await?, record_version })
    }

    pub(super) async fn decrypt_session_secret(
        &self,
        session: &ScopedId,
        stored: &SealedSecret,
    ) -> Result<SessionSecret, Error> {
        let bound = self.session_binding(session, stored.record_version).await?;
        let json = self.keyring.open(&bound, &stored.envelope).await?;
        // The parser's message could quote a token.
        serde_json::from_slice(&json)
            .map_err(|_| Error::internal("a session's secret is malformed"))
    }

    /// Returns the ID token of the caller's session, if it has one that can be decrypted.
    pub(super) async fn session_id_token(&self, call: &Call) -> Option<Zeroizing<String>> {
        let session = &call.caller.named()?.session.as_ref()?.id;
        let stored = query::session_secret(self.store.read_local().await.ok()?.reader(), session);
        let mut secret = self.decrypt_session_secret(session, &stored.ok()??).await.ok()?;
        secret.id_token.take().map(Zeroizing::new)
    }

    async fn session_binding<'s>(
        &self,
        session: &'s ScopedId,
        version: u64,
    ) -> Result<Binding<'s>, Error> {
        Ok(Binding {
            seal_domain: seal_domain(&self.store.read_local().await?)?,
            org: session.org.as_ref().map_or("", OrgId::as_str),
            kind: SecretKind::SessionSecret,
            record: &session.id,
            version,
        })
    }
}
