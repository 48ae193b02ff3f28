//! Verifies the tokens of one provider.

use std::sync::Arc;

use peat_gateway_crypto::sha256;
use tokio::sync::Semaphore;
use tokio::time::Instant;
use zeroize::Zeroizing;

use super::claims::{Audience, VerifiedClaims};
use super::discovery::{Discovery, DiscoveryData};
use super::keys::Algorithm;
use super::token::text;
use super::{ClientKey, ClientKeyError, Logout, Settings, Token};
use crate::{Error, Fetcher};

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
    /// The key in `secret`. An error fails every request that authenticates the client.
    pub(super) key: Result<Option<ClientKey>, ClientKeyError>,
    pub(super) fetcher: Fetcher,
    pub(super) discovery: Arc<Discovery>,
}

impl Checker {
    /// Creates a checker without contacting the provider. A public client has no `secret`.
    pub fn new(settings: Settings, secret: Option<Zeroizing<String>>, fetcher: Fetcher) -> Self {
        let discovery = Discovery::new(settings.clone(), fetcher.clone());
        let key = ClientKey::of(&settings, secret.as_deref().map(String::as_str));
        Self { settings, secret, key, fetcher, discovery }
    }

    /// Verifies a logout token that the provider has posted.
    pub async fn verify_logout(&self, token: &str, now_ms: u64) -> Result<Logout, Error> {
        let VerifiedClaims { claims, proof_hash, valid_until_ms, .. } =
            self.verify_for_client(token, None, now_ms).await?;
        let subject_claim = self.settings.subject_claim.as_deref().unwrap_or("sub");
        let [subject, session] =
            [subject_claim, "sid"].map(|name| text(&claims, name).map(str::to_owned));
        let is_logout = claims.get("events").is_some_and(|events| events[LOGOUT_EVENT].is_object());
        if !is_logout || claims.contains_key("nonce") || (subject.is_none() && session.is_none()) {
            return Err(Error::Rejected(format!(
                "a logout token must have the logout event, `{subject_claim}` or `sid`, and no nonce"
            )));
        }
        Ok(Logout { subject, session, proof_hash, valid_until_ms })
    }

    /// Verifies a token's signature, and then its claims with [`VerifiedClaims::new`].
    pub(super) async fn checked(
        &self,
        token: Token,
        audience: Audience,
        now_ms: u64,
    ) -> Result<VerifiedClaims, Error> {
        let algorithm = Algorithm::of(&token)?;
        let token = Arc::new(token);
        let requested_at = Instant::now();
        let cached = self.discovery.current().await?;
        if !is_signed(token.clone(), algorithm, cached.clone()).await {
            // The provider may have rotated its keys.
            let fresh = self.discovery.fetched_since(requested_at, Some(&cached)).await?;
            if !is_signed(token.clone(), algorithm, fresh).await {
                let why = "the token's signature doesn't match any of the provider's keys";
                return Err(Error::Rejected(why.to_owned()));
            }
        }
        let Token { claims, signed, .. } = Arc::unwrap_or_clone(token);
        // ECDSA signatures are malleable, so the signature is excluded from the hash.
        let hash = sha256::digest(signed);
        VerifiedClaims::new(claims, hash, &self.settings, &cached.metadata, audience, now_ms)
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
