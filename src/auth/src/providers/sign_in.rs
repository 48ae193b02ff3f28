//! Sign-in flows through an identity provider, and provider-initiated logout.
//!
//! These operations require no authentication. `provider` is `ORG:ID`, or `ID` for a platform provider. Each
//! step fails with `not_found` if no such provider is enabled for people. Other failures are `proof_refused`,
//! `provider_unavailable` and `provider_misconfigured`.

use std::sync::Arc;

use peat_gateway_host::clock::unix_ms;
use peat_gateway_identity::saml::RequestForm;
use peat_gateway_identity::{DeviceCode, PollResult};
use peat_gateway_state::command::EndProviderSessions;
use peat_gateway_state::ids::{Hash32, OrgId};
use peat_gateway_state::record::TimedHash;
use rustls::pki_types::CertificateDer;

use super::cache::CachedProvider;
use super::session_secret::SessionSecret;
use super::ticket::Ticket;
use super::{
    Destination, Proof, ProviderKind, ProviderResponse, Providers, StoredProvider, UsedFor,
    VerifiedIdentity, no_provider,
};
use crate::access::Secret;
use crate::access::sessions::Sessions;
use crate::store::Store;
use crate::{Call, Error, Kind, Reply};

/// A sign-in in progress, which the person continues at the provider.
pub struct PendingSignIn {
    /// The URL of the provider's sign-in page.
    pub url: String,
    /// The value that the provider echoes in its response.
    pub state: String,
    /// A secret held by the client. Opening a session requires both this and the provider's response.
    pub ticket: String,
}

/// A new session.
pub struct NewSession {
    /// The cookie value or bearer token.
    pub secret: Secret,
    /// The person's name.
    pub name: String,
    /// Unix time in ms at which the session expires, regardless of activity.
    pub expires_at: u64,
}

/// Signs people in through identity providers.
#[derive(Clone)]
pub struct SignIn {
    pub(super) store: Store,
    pub(super) providers: Providers,
    pub(super) sessions: Sessions,
}

impl SignIn {
    pub(crate) fn new(store: Store, providers: Providers, sessions: Sessions) -> Self {
        Self { store, providers, sessions }
    }

    /// Returns the sign-in providers of the platform and of `org`. An unknown organization has none.
    ///
    /// Reads the local state, because the sign-in page must load even without a quorum.
    pub async fn list_methods(
        &self,
        call: &Call,
        org: Option<&str>,
    ) -> Result<Reply<Vec<StoredProvider>>, Error> {
        let snapshot = self.store.read_since(call.consistency.min_index).await?;
        let mut all = self.providers.cache.serving(&snapshot, None, UsedFor::People)?;
        if let Some(org) = org.and_then(|org| OrgId::parse(org.trim()).ok()) {
            all.extend(self.providers.cache.serving(&snapshot, Some(&org), UsedFor::People)?);
        }
        let value = all.iter().map(|provider| provider.described.clone()).collect();
        Ok(Reply { value, index: snapshot.index() })
    }

    /// Returns a provider's kind, which determines the sign-in flow.
    pub async fn provider_kind(&self, provider: &str) -> Result<ProviderKind, Error> {
        Ok(self.people_provider(provider).await?.kind())
    }

    /// Starts a sign-in on the provider's own page. Nothing is stored.
    pub async fn begin(
        &self,
        provider: &str,
        destination: Destination,
    ) -> Result<PendingSignIn, Error> {
        let provider = self.people_provider(provider).await?;
        let ticket = Ticket::new(destination, unix_ms())?;
        let attempt = ticket.attempt(self.providers.url("callback", provider.name()));
        let url = self.providers.verifier(&provider).await?.begin(&attempt).await?;
        Ok(PendingSignIn { url, state: attempt.state, ticket: ticket.text })
    }

    /// Opens a session, given the provider's response and the ticket from the same sign-in.
    pub async fn finish(
        &self,
        call: &Call,
        provider: &str,
        ticket: &str,
        response: &ProviderResponse,
    ) -> Result<(Reply<NewSession>, Destination), Error> {
        let provider = self.people_provider(provider).await?;
        let foreign = || {
            Error::credential_rejected(
                "this sign-in was started in another browser, at another address, or more than ten minutes ago; sign in again",
            )
        };
        let ticket = Ticket::read(ticket, unix_ms()).ok_or_else(foreign)?;
        let attempt = ticket.attempt(self.providers.url("callback", provider.name()));
        if attempt.state != response.state() {
            return Err(foreign());
        }
        let (identity, tokens) =
            self.providers.verifier(&provider).await?.finish(attempt, response).await?;
        let proof = TimedHash { hash: Hash32(identity.proof_hash), until: identity.valid_until_ms };
        let verified = VerifiedIdentity::by(&provider, identity);
        let secret = SessionSecret::default().with(tokens);
        let opened =
            Box::pin(self.create_session(call, &provider, verified, Some(proof), secret)).await?;
        Ok((opened, ticket.destination))
    }

    /// Opens a session for a TLS connection's certificate chain. The handshake has proved possession of the key.
    pub async fn with_certificate(
        &self,
        call: &Call,
        provider: &str,
        chain: &[CertificateDer<'static>],
    ) -> Result<Reply<NewSession>, Error> {
        let provider = self.people_provider(provider).await?;
        if chain.is_empty() {
            return Err(Error::credential_rejected(
                if self.providers.settings.client_certificates {
                    "the connection has no client certificate: insert your smart card and restart the browser"
                } else {
                    "this node doesn't request client certificates: an administrator must set PEAT_TLS_CLIENT_CERTIFICATES, or PEAT_CLIENT_CERTIFICATE_HEADER behind a proxy"
                },
            ));
        }
        let verified =
            self.providers.verify_with(&provider, &Proof::Certificate(chain.to_vec())).await?;
        Box::pin(self.create_session(
            call,
            &provider,
            verified,
            None,
            SessionSecret::of_chain(chain),
        ))
        .await
    }

    /// Requests a device code from the provider, for the person to approve in a browser elsewhere.
    pub async fn begin_device_code(&self, provider: &str) -> Result<DeviceCode, Error> {
        let provider = self.people_provider(provider).await?;
        self.providers.verifier(&provider).await?.begin_device_code().await
    }

    /// Opens a session if the person has approved the device code.
    pub async fn poll_device_code(
        &self,
        call: &Call,
        provider: &str,
        device_code: &str,
    ) -> Result<PollResult<Reply<NewSession>>, Error> {
        let provider = self.people_provider(provider).await?;
        Ok(match self.providers.verifier(&provider).await?.poll_device_code(device_code).await? {
            PollResult::Pending => PollResult::Pending,
            PollResult::SlowDown => PollResult::SlowDown,
            PollResult::Done((identity, tokens)) => {
                let verified = VerifiedIdentity::by(&provider, identity);
                let secret = SessionSecret::default().with(tokens);
                PollResult::Done(
                    Box::pin(self.create_session(call, &provider, verified, None, secret)).await?,
                )
            }
        })
    }

    /// Revokes the sessions identified by a provider's logout token.
    pub async fn back_channel_logout(
        &self,
        call: &Call,
        provider: &str,
        form: &ProviderResponse,
    ) -> Result<Reply<()>, Error> {
        let provider = self.people_provider(provider).await?;
        let logout = self
            .providers
            .verifier(&provider)
            .await?
            .verify_logout(form.required("logout_token")?)
            .await?;
        let which = EndProviderSessions {
            provider: provider.name().clone(),
            subject: logout.subject,
            provider_session: logout.session,
            proof: Some(TimedHash {
                hash: Hash32(logout.proof_hash),
                until: logout.valid_until_ms,
            }),
        };
        self.sessions.revoke_for_provider(call, which).await
    }

    /// Returns the gateway's SAML metadata. Also works for a disabled provider, so it can be set up before use.
    pub async fn saml_metadata(&self, name: &str) -> Result<String, Error> {
        let provider = self.saml_provider(name).await?;
        self.providers.verifier(&provider).await?.metadata()
    }

    /// Returns the PEM certificate of one of the gateway's SAML keys, by default the last. Also works for a
    /// disabled provider.
    pub async fn saml_certificate(&self, name: &str, key: Option<&str>) -> Result<String, Error> {
        let provider = self.saml_provider(name).await?;
        self.providers.verifier(&provider).await?.saml_certificate(key).ok_or_else(|| {
            let detail = "the gateway has no such key for this provider: set sign_requests or assertion_encryption, and check key_names";
            Error::new(Kind::NotFound, "not_found", detail)
        })
    }

    /// Returns the SAML request of a sign-in that [`SignIn::begin`] started, for the HTTP-POST binding.
    pub async fn saml_request_form(
        &self,
        provider: &str,
        id: &str,
        state: &str,
    ) -> Result<RequestForm, Error> {
        // The ID is signed, so it must not carry text of the sender's choice.
        let is_hash = |text: &str| hex::decode_to_slice(text, &mut [0; 32]).is_ok();
        let is_state = match state.split_once('-') {
            Some((hash, _)) => is_hash(hash) && Destination::in_state(state).is_some(),
            None => is_hash(state),
        };
        if !(id.strip_prefix('_').is_some_and(is_hash) && is_state) {
            let detail = "this URL doesn't belong to a sign-in; sign in again";
            return Err(Error::new(Kind::Invalid, "invalid_query", detail));
        }
        let provider = self.people_provider(provider).await?;
        self.providers.verifier(&provider).await?.saml_request_form(id).await
    }

    async fn saml_provider(&self, name: &str) -> Result<Arc<CachedProvider>, Error> {
        let provider = self.providers.cache.named(&self.store.read_linearizable(0).await?, name)?;
        provider.filter(|found| found.kind() == ProviderKind::Saml).ok_or_else(|| no_provider(name))
    }

    /// Returns the gateway's public key for an OpenID provider as a JWK Set, or `None` if it has no such key. Also
    /// works for a disabled provider.
    pub async fn client_key_set(&self, name: &str) -> Result<Option<serde_json::Value>, Error> {
        let provider = self.providers.cache.named(&self.store.read_linearizable(0).await?, name)?;
        match provider.filter(|found| found.described.definition.protocol.has_client_key()) {
            Some(provider) => Ok(self.providers.verifier(&provider).await?.client_key_set()),
            None => Ok(None),
        }
    }

    async fn people_provider(&self, name: &str) -> Result<Arc<CachedProvider>, Error> {
        self.providers
            .cache
            .for_people(&self.store.read_linearizable(0).await?, name)?
            .ok_or_else(|| no_provider(name))
    }
}
