//! Discovery of a provider's endpoints and keys. The last good copy is used for as long as the provider is down.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::keys::Key;
use super::quote::quoted;
use super::token::text;
use super::{Settings, parse_secure_url};
use crate::failure::Failure;
use crate::{Claims, Error, Fetcher};

/// Maximum size of a provider's response in bytes. A larger response is rejected.
pub(super) const RESPONSE_BYTES_MAX: usize = 512 << 10;
/// The age at which the copy is refreshed, so that a key that the provider has removed is no longer accepted.
const REFRESH_AGE: Duration = Duration::from_secs(300);
/// How long a request waits for that refresh before it uses the old copy.
const REFRESH_WAIT: Duration = Duration::from_secs(1);
/// Minimum interval between fetches, so that forged tokens can't make the gateway flood the provider.
const FETCH_INTERVAL_MIN: Duration = Duration::from_secs(1);

/// The discovery document. Issuers of machine tokens, such as Kubernetes, publish keys but no endpoints.
#[derive(Deserialize)]
pub(super) struct Metadata {
    pub(super) issuer: String,
    jwks_uri: String,
    pub(super) authorization_endpoint: Option<String>,
    pub(super) token_endpoint: Option<String>,
    pub(super) userinfo_endpoint: Option<String>,
    pub(super) introspection_endpoint: Option<String>,
    pub(super) device_authorization_endpoint: Option<String>,
    pub(super) backchannel_logout_supported: Option<bool>,
    /// The remaining members. They are untyped, so that a malformed one doesn't make the provider unusable.
    #[serde(flatten)]
    other: Claims,
}

impl Metadata {
    /// Whether a list such as `scopes_supported` contains the value. `None` if the provider has no such list.
    pub(super) fn lists(&self, list: &str, value: &str) -> Option<bool> {
        Some(self.other.get(list)?.as_array()?.iter().any(|one| one == value))
    }

    pub(super) fn supports_client_auth(&self, method: &str) -> Option<bool> {
        self.lists("token_endpoint_auth_methods_supported", method)
    }

    pub(super) fn end_session_endpoint(&self) -> Option<&str> {
        text(&self.other, "end_session_endpoint")
    }

    /// Returns the issuer of AD FS's access tokens (MS-OIDCE §2.2.3.2).
    pub(super) fn access_token_issuer(&self) -> Option<&str> {
        text(&self.other, "access_token_issuer")
    }

    pub(super) fn is_ad_fs(&self) -> bool {
        self.access_token_issuer().is_some()
    }

    /// Whether the provider is AD FS or Entra ID.
    pub(super) fn is_microsoft(&self, settings: &Settings) -> bool {
        self.is_ad_fs() || settings.entra_tenant().is_some()
    }
}

/// A cached copy of the provider's published metadata and keys.
pub(super) struct DiscoveryData {
    pub(super) metadata: Metadata,
    pub(super) keys: Vec<Key>,
}

/// The discovery cache for one provider.
pub(super) struct Discovery {
    settings: Settings,
    fetcher: Fetcher,
    good: Mutex<Option<GoodCopy>>,
    /// Locked for the duration of a fetch, so that all waiting requests share that fetch.
    last: Arc<tokio::sync::Mutex<Option<Fetch>>>,
}

struct Fetch {
    began: Instant,
    ended: Instant,
    result: Result<Arc<DiscoveryData>, Error>,
}

/// The result of the last fetch that succeeded.
#[derive(Clone)]
struct GoodCopy {
    data: Arc<DiscoveryData>,
    refresh_at: Instant,
}

impl Discovery {
    pub(super) fn new(settings: Settings, fetcher: Fetcher) -> Arc<Self> {
        Arc::new(Self { settings, fetcher, good: Mutex::default(), last: Arc::default() })
    }

    /// Returns the cached copy. Fails only if no fetch from the provider has ever succeeded.
    pub(super) async fn current(self: &Arc<Self>) -> Result<Arc<DiscoveryData>, Error> {
        let now = Instant::now();
        let good = self.good().clone();
        match good {
            None => self.fetched_since(now, None).await,
            Some(GoodCopy { data, refresh_at }) if now < refresh_at => Ok(data),
            Some(GoodCopy { data: old, .. }) => {
                let new =
                    tokio::time::timeout(REFRESH_WAIT, self.fetched_since(now, Some(&old))).await;
                Ok(new.ok().and_then(Result::ok).unwrap_or(old))
            }
        }
    }

    /// Returns a copy that is newer than `known`, or else the result of a fetch that started after `requested_at`.
    pub(super) async fn fetched_since(
        self: &Arc<Self>,
        requested_at: Instant,
        known: Option<&Arc<DiscoveryData>>,
    ) -> Result<Arc<DiscoveryData>, Error> {
        let mut last = self.last.clone().lock_owned().await;
        if let Some(fetch) = &*last {
            let is_reusable = match &fetch.result {
                Ok(copy) => {
                    fetch.began >= requested_at
                        || known.is_none_or(|known| !Arc::ptr_eq(known, copy))
                }
                Err(_) => requested_at < fetch.ended + FETCH_INTERVAL_MIN,
            };
            if is_reusable {
                return fetch.result.clone();
            }
            tokio::time::sleep_until(fetch.ended + FETCH_INTERVAL_MIN).await;
        }
        // The fetch runs in its own task, so that it completes and is recorded even if the request is canceled.
        let this = self.clone();
        let fetch = tokio::spawn(async move {
            let began = Instant::now();
            let result = this.fetch().await.map(Arc::new).map_err(|failure| failure.error);
            if let Err(error) = &result {
                tracing::warn!(issuer = this.settings.issuer_url, %error, "failed to fetch provider keys");
            }
            let ended = Instant::now();
            let mut good = this.good();
            let copy = result.clone().ok().or_else(|| good.take().map(|old| old.data));
            *good = copy.map(|data| GoodCopy { data, refresh_at: ended + REFRESH_AGE });
            *last = Some(Fetch { began, ended, result: result.clone() });
            result
        });
        fetch
            .await
            .map_err(|error| Error::Unavailable(format!("the key fetch task failed: {error}")))?
    }

    /// Fetches from the provider, bypassing the cache.
    pub(super) async fn fetch(&self) -> Result<DiscoveryData, Failure> {
        let issuer = self.settings.issuer_url.trim_end_matches('/');
        let url = format!("{issuer}/.well-known/openid-configuration");
        let metadata: Metadata = self.document(&url, "a discovery document").await?;
        if !self.settings.is_issuer(&metadata.issuer) {
            let is_url = reqwest::Url::parse(&metadata.issuer).is_ok_and(|url| url.has_host());
            let reported = if is_url {
                format!("the issuer {}", quoted(&metadata.issuer))
            } else {
                "an invalid issuer".to_owned()
            };
            return Err(Error::Misconfigured(format!(
                "the provider at {issuer} reports {reported}: issuer_url must match the provider's own issuer"
            )).into());
        }
        let url = endpoint(Some(&metadata.jwks_uri), "keys")?;
        let keys = Key::read_set(&self.document(url, "a key set").await?);
        Ok(DiscoveryData { metadata, keys })
    }

    async fn document<T: DeserializeOwned>(&self, url: &str, what: &str) -> Result<T, Failure> {
        let (status, body) = self.fetcher.fetch(self.fetcher.get(url), RESPONSE_BYTES_MAX).await?;
        let document = serde_json::from_slice(&body).ok().filter(|_| status.is_success());
        Ok(document.ok_or_else(|| {
            if status.is_server_error() {
                Error::Unavailable(format!("{url} returned {status}"))
            } else {
                Error::Misconfigured(format!(
                    "{url} returned {status} without {what}: check issuer_url"
                ))
            }
        })?)
    }

    fn good(&self) -> MutexGuard<'_, Option<GoodCopy>> {
        self.good.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Fetches the provider's metadata and keys without a cache, and returns its token endpoint, if it has one.
pub(crate) async fn fetch_token_endpoint(
    settings: &Settings,
    fetcher: Fetcher,
) -> Result<Option<String>, Failure> {
    let DiscoveryData { metadata, .. } = Discovery::new(settings.clone(), fetcher).fetch().await?;
    let url = metadata.token_endpoint.as_deref().map(|url| endpoint(Some(url), "tokens"));
    Ok(url.transpose()?.map(str::to_owned))
}

/// Returns an endpoint URL from the provider, if it is safe to send secrets and users to it.
pub(super) fn endpoint<'u>(url: Option<&'u str>, purpose: &str) -> Result<&'u str, Error> {
    let unusable =
        |why| Error::Misconfigured(format!("the provider's endpoint for {purpose} {why}"));
    let url = url.ok_or_else(|| unusable("is missing from its discovery document".to_owned()))?;
    parse_secure_url(url).map(|_| url).map_err(|error| unusable(error.to_string()))
}
