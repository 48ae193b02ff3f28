//! Functions that earlier releases exported. New code should use their replacements, which return typed errors.
//!
//! Each module of aliases is re-exported by the module that it is named after.

use reqwest::Url;

use crate::oidc::parse_secure_url;

/// Replaced by [`parse_secure_url`].
pub fn check_url(text: &str) -> Result<Url, String> {
    parse_secure_url(text).map_err(|error| error.to_string())
}

pub(crate) mod root {
    pub use crate::PollResult as Polled;
}

pub(crate) mod probe {
    use crate::probe::{check_oidc, check_saml};
    use crate::{Error, Fetcher};

    /// Replaced by [`check_oidc`].
    pub async fn oidc(settings: &crate::oidc::Settings, fetcher: Fetcher) -> Result<(), Error> {
        check_oidc(settings, fetcher).await.map_err(|failure| failure.error)
    }

    /// Replaced by [`check_saml`].
    pub async fn saml(settings: &crate::saml::Settings, fetcher: Fetcher) -> Result<(), Error> {
        check_saml(settings, fetcher).await.map_err(|failure| failure.error)
    }
}
