//! Functions that earlier releases exported. New code should use their replacements, which return typed errors.
//!
//! Each module of aliases is re-exported by the module that it is named after.

use reqwest::Url;

use crate::Finding;
use crate::oidc::{Settings, parse_secure_url};
use crate::rules::{Condition, RuleCondition};

/// Replaced by [`parse_secure_url`].
pub fn check_url(text: &str) -> Result<Url, String> {
    parse_secure_url(text).map_err(|error| error.to_string())
}

impl Settings {
    /// Replaced by [`Settings::normalize`].
    #[doc(hidden)]
    pub fn tidy(&mut self) -> Result<(), (&'static str, String)> {
        self.normalize().map_err(|error| (error.field(), error.to_string()))
    }
}

impl RuleCondition {
    /// Replaced by [`RuleCondition::compile`].
    #[doc(hidden)]
    pub fn checked(&self) -> Result<Condition, String> {
        self.compile().map_err(|error| error.to_string())
    }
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

pub(crate) mod rules {
    pub use crate::rules::RuleCondition as Written;
}

#[doc(hidden)]
impl Finding {
    pub fn good(text: impl Into<String>) -> Self {
        Self::passed(text)
    }

    pub fn bad(text: impl Into<String>) -> Self {
        Self::failed(text)
    }
}
