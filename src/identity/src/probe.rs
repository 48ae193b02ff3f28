//! Health probes, which test whether a provider's servers can be reached and trusted. They send no credentials and
//! bypass all caches.

use crate::fetch::RESPONSE_TIMEOUT;
use crate::{Error, Fetcher, oidc, saml};

pub use crate::failure::{Cause, Failure};

/// Fetches an OpenID provider's discovery document and keys, and connects to its token endpoint.
///
/// # Errors
/// `Unavailable` if a server doesn't respond or isn't trusted, and `Misconfigured` if a document can't be used.
#[cfg(feature = "oidc")]
pub async fn check_oidc(settings: &oidc::Settings, fetcher: Fetcher) -> Result<(), Failure> {
    let fetcher = fetcher.for_probes();
    let Some(endpoint) = oidc::fetch_token_endpoint(settings, fetcher.clone()).await? else {
        return Ok(());
    };
    let origin = |url: &str| reqwest::Url::parse(url).ok().map(|url| url.origin());
    if origin(&endpoint) != origin(&settings.issuer_url) {
        // The endpoint accepts only POST, so any status will do.
        fetcher.open(fetcher.get(&endpoint), RESPONSE_TIMEOUT).await?;
    }
    Ok(())
}

/// Fails, because this build can't use an OpenID provider.
///
/// # Errors
/// Always `Misconfigured`.
#[cfg(not(feature = "oidc"))]
pub async fn check_oidc(_: &oidc::Settings, _: Fetcher) -> Result<(), Failure> {
    Err(Error::Misconfigured("the provider requires a build with the feature `oidc`".to_owned())
        .into())
}

/// Requests a SAML provider's metadata, if it has a URL, without reading the body.
///
/// # Errors
/// `Unavailable` if the server doesn't respond, isn't trusted or returns an error.
pub async fn check_saml(settings: &saml::Settings, fetcher: Fetcher) -> Result<(), Failure> {
    let Some(url) = settings.metadata_url.as_deref().map(str::trim) else { return Ok(()) };
    let fetcher = fetcher.for_probes();
    match fetcher.open(fetcher.get(url), RESPONSE_TIMEOUT).await?.status() {
        status if status.is_success() => Ok(()),
        status => Err(Error::Unavailable(format!("{url} returned the status {status}")).into()),
    }
}
