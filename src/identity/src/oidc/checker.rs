//! Verifies the tokens of one provider.

use std::sync::Arc;

use sha2::{Digest, Sha256};
use tokio::sync::Semaphore;
use tokio::time::Instant;
use zeroize::Zeroizing;

use super::claims::VerifiedClaims;
use super::discovery::{Discovery, DiscoveryData, endpoint};
use super::keys::Algorithm;
use super::token::text;
use super::{Logout, Settings, Token};
use crate::{Error, Fetcher, Identity};

/// The event that makes a token a logout token. (Back-Channel Logout 1.0 §2.4)
const LOGOUT_EVENT: &str = "http://schemas.openid.net/event/backchannel-logout";
/// Maximum number of concurrent signature verifications in this process. Further ones wait.
const SIGNATURE_CHECKS_MAX: usize = 32;

static SIGNATURE_CHECKS: Semaphore = Semaphore::const_new(SIGNATURE_CHECKS_MAX);

/// The gateway's client for one OpenID provider. It caches the provider's keys, so reuse the checker
/// until the settings change.
///
/// Every method returns an [`Error`] that indicates whether the credential, the provider or the settings are
/// at fault.
pub struct Checker {
    pub(super) settings: Settings,
    pub(super) secret: Option<Zeroizing<String>>,
    pub(super) fetcher: Fetcher,
    pub(super) discovery: Arc<Discovery>,
}

impl Checker {
    /// Creates a checker without contacting the provider. A public client has no `secret`.
    pub fn new(settings: Settings, secret: Option<Zeroizing<String>>, fetcher: Fetcher) -> Self {
        let discovery = Discovery::new(settings.clone(), fetcher.clone());
        Self { settings, secret, fetcher, discovery }
    }

    /// Verifies a signed token presented by a user or machine.
    pub async fn verify(&self, token: Token, now_ms: u64) -> Result<Identity, Error> {
        let checked = self.checked(token, self.settings.accepted_audiences(), now_ms).await?;
        checked.into_identity(&self.settings)
    }

    /// Introspects an opaque token at the provider (RFC 7662).
    pub async fn introspect(&self, token: &str, now_ms: u64) -> Result<Identity, Error> {
        // A lenient provider might accept a re-encoded token, which would then count as a different credential.
        if token.matches('.').count() > 1 || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
            let why = "the token is malformed or encrypted: send a signed or opaque one, exactly as it was issued";
            return Err(Error::Refused(why.to_owned()));
        }
        let metadata = &self.discovery.current().await?.metadata;
        let url = endpoint(metadata.introspection_endpoint.as_deref(), "introspection")
            .map_err(|why| Error::Refused(format!("the token is not a signed JWT, and {why}")))?;
        let form = [("token", token), ("token_type_hint", "access_token")];
        let mut claims = self.post(metadata, url, &form).await??;
        let is_bearer = text(&claims, "token_type")
            .is_none_or(|kind| kind.eq_ignore_ascii_case("bearer") || kind == "access_token");
        if !is_bearer || !claims.get("active").is_some_and(|active| active == true) {
            let why = "the provider reports that this is not an active access token: get a new one";
            return Err(Error::Refused(why.to_owned()));
        }
        // These claims are optional. Subject and audience default to the client to which the token
        // was issued.
        let client = claims.get("client_id").cloned().unwrap_or_default();
        claims.entry("iss").or_insert_with(|| self.settings.issuer_url.as_str().into());
        claims.entry("aud").or_insert_with(|| client.clone());
        claims.entry("sub").or_insert(client);
        let proof_hash = match text(&claims, "jti") {
            Some(id) => Sha256::digest(format!("{} {id}", self.settings.issuer_url)),
            None => Sha256::digest(token.trim_end_matches('=')),
        };
        let audiences = self.settings.accepted_audiences();
        VerifiedClaims::new(claims, proof_hash.into(), &self.settings, audiences, now_ms)?
            .into_identity(&self.settings)
    }

    /// Verifies a logout token that the provider has posted.
    pub async fn verify_logout(&self, token: &str, now_ms: u64) -> Result<Logout, Error> {
        let VerifiedClaims { claims, proof_hash, valid_until_ms } =
            self.verify_for_client(token, now_ms).await?;
        let [subject, session] = ["sub", "sid"].map(|name| text(&claims, name).map(str::to_owned));
        let is_logout = claims.get("events").is_some_and(|events| events[LOGOUT_EVENT].is_object());
        if !is_logout || claims.contains_key("nonce") || (subject.is_none() && session.is_none()) {
            let why = "a logout token must have the logout event, `sub` or `sid`, and no nonce";
            return Err(Error::Refused(why.to_owned()));
        }
        Ok(Logout { subject, session, proof_hash, valid_until_ms })
    }

    /// Verifies an ID token or logout token. The audience of both is the client itself.
    pub(super) async fn verify_for_client(
        &self,
        token: &str,
        now_ms: u64,
    ) -> Result<VerifiedClaims, Error> {
        let token = Token::read(token).ok_or_else(|| {
            Error::Refused("the provider's token is missing or is not a signed JWT".to_owned())
        })?;
        let client = &self.settings.client_id;
        let checked = self.checked(token, std::slice::from_ref(client), now_ms).await?;
        if text(&checked.claims, "azp").is_some_and(|party| party != client) {
            return Err(Error::Refused(
                "the token was issued to another client (`azp`)".to_owned(),
            ));
        }
        Ok(checked)
    }

    async fn checked(
        &self,
        token: Token,
        audiences: &[String],
        now_ms: u64,
    ) -> Result<VerifiedClaims, Error> {
        let algorithm = Algorithm::of(&token)?;
        let (token, requested_at) = (Arc::new(token), Instant::now());
        let cached = self.discovery.current().await?;
        if !is_signed(token.clone(), algorithm, cached.clone()).await {
            // The provider may have rotated its keys.
            let fresh = self.discovery.fetched_since(requested_at, Some(&cached)).await?;
            if !is_signed(token.clone(), algorithm, fresh).await {
                let why = "the token's signature doesn't match any of the provider's keys";
                return Err(Error::Refused(why.to_owned()));
            }
        }
        let Token { claims, signed, .. } = Arc::unwrap_or_clone(token);
        // ECDSA signatures are malleable, so the signature is excluded from the hash.
        VerifiedClaims::new(
            claims,
            Sha256::digest(signed).into(),
            &self.settings,
            audiences,
            now_ms,
        )
    }
}

/// Verifies a signature on the blocking pool, off the threads that serve requests.
async fn is_signed(token: Arc<Token>, algorithm: Algorithm, published: Arc<DiscoveryData>) -> bool {
    let permit = SIGNATURE_CHECKS.acquire().await;
    let check = tokio::task::spawn_blocking(move || {
        let _permit = permit;
        published.keys.iter().any(|key| key.has_signed(&token, algorithm))
    });
    check.await.unwrap_or(false)
}
