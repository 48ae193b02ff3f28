//! The settings of an OpenID provider, and their validation.

mod vendors;

use std::net::IpAddr;
use std::str::FromStr;

use serde::{Deserialize, Serialize};
use url::Url;
use utoipa::ToSchema;

/// The default clock skew tolerance.
const CLOCK_SKEW_S_DEFAULT: u64 = 60;
/// The maximum clock skew tolerance. Every token is accepted for the tolerance period after it expires.
const CLOCK_SKEW_S_MAX: u64 = 600;

/// The settings of an OpenID provider, without the client secret.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = OidcSettings)]
pub struct Settings {
    /// The issuer, as it appears in the `iss` claim: `https`, or `http` on loopback.
    pub issuer_url: String,
    /// The gateway's client ID at the provider.
    pub client_id: String,
    /// A token presented to the gateway must list one of these in `aud`. Default: the client ID.
    #[serde(default)]
    pub audiences: Vec<String>,
    /// Scopes to request at sign-in, in addition to `openid`. Default: `profile` and `email`.
    #[serde(default)]
    pub scopes: Vec<String>,
    /// The claim that provides a user's name; users must not be able to choose its value. Default: `email`, which
    /// is used only if it is verified. Without the claim, the name is `sub:` followed by the subject.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub name_claim: Option<String>,
    /// The claim that lists groups; write a nested claim as `realm_access.roles`. Default: `groups`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub groups_claim: Option<String>,
    /// The tolerated clock skew with the provider in seconds, at most 600. Default: 60.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clock_skew_s: Option<u64>,
    /// The CA bundle, as PEM, for verifying the provider's TLS certificate. If set, no other CAs are trusted.
    /// Default: the system trust store.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca_pem: Option<String>,
    /// How the gateway authenticates to the provider. Default: `client_secret_basic`, or `client_secret_post` if
    /// the provider doesn't support it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_auth: Option<ClientAuth>,
    /// The claim that permanently identifies a user, in both ID tokens and access tokens. Default: `sub`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject_claim: Option<String>,
    /// Requires one of these authentication context classes in `acr` (Entra ID: `acrs`), and requests them at
    /// sign-in.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub acr_values: Vec<String>,
    /// Requires one of these authentication methods in `amr`, such as `mfa`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub amr_values: Vec<String>,
    /// Maximum time in seconds between the user's authentication at the provider (`auth_time`) and a sign-in or
    /// the use of a token.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_age_s: Option<u64>,
    /// Whether signing out of the gateway also signs the user out of the provider. The client must allow the
    /// gateway's `/_/login` as a post-logout redirect URI.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub provider_logout: bool,
}

/// How the gateway authenticates to an OpenID provider.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = OidcClientAuth)]
pub enum ClientAuth {
    /// The client secret in the `Authorization` header.
    ClientSecretBasic,
    /// The client secret in the request body.
    ClientSecretPost,
    /// A signed JWT. `client_secret` holds the private key as PEM, optionally with its certificate.
    PrivateKeyJwt,
}

impl FromStr for ClientAuth {
    type Err = serde::de::value::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::deserialize(serde::de::value::StrDeserializer::new(text))
    }
}

/// Why the settings are invalid. The message completes a sentence that starts with [`SettingsError::field`].
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SettingsError {
    /// The issuer URL is malformed or insecure.
    #[error(transparent)]
    IssuerUrl(#[from] UrlError),
    /// The issuer URL has a query or a fragment.
    #[error("must have no query and no fragment")]
    IssuerQueryOrFragment,
    /// A value is empty or contains only whitespace.
    #[error("must not be blank")]
    Blank {
        /// The name of the blank field.
        field: &'static str,
    },
    /// The clock skew tolerance exceeds the maximum.
    #[error("must be at most {CLOCK_SKEW_S_MAX}")]
    ClockSkewTooLarge,
}

impl SettingsError {
    /// Returns the name of the invalid field.
    pub fn field(&self) -> &'static str {
        match self {
            Self::IssuerUrl(_) | Self::IssuerQueryOrFragment => "issuer_url",
            Self::Blank { field } => field,
            Self::ClockSkewTooLarge => "clock_skew_s",
        }
    }
}

/// Why secrets can't be sent to a URL. The message completes the sentence "the URL …".
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum UrlError {
    /// The text is not a URL.
    #[error("must begin with https:// ({0})")]
    Malformed(<Url as FromStr>::Err),
    /// The URL is neither HTTPS nor HTTP to loopback.
    #[error("must begin with https://; plain http is for loopback only")]
    Insecure,
    /// The URL contains a user name or password.
    #[error("must not contain a user name or password")]
    HasCredentials,
}

impl Settings {
    /// Strips stray pasted characters from the values, and validates the settings.
    ///
    /// # Errors
    /// See [`SettingsError`].
    pub fn normalize(&mut self) -> Result<(), SettingsError> {
        let issuer = self.issuer_url.trim().trim_end_matches("/.well-known/openid-configuration");
        self.issuer_url = issuer.to_owned();
        let url = parse_secure_url(&self.issuer_url)?;
        if url.query().is_some() || url.fragment().is_some() {
            return Err(SettingsError::IssuerQueryOrFragment);
        }
        for (field, texts) in [
            ("client_id", std::slice::from_mut(&mut self.client_id)),
            ("audiences", self.audiences.as_mut_slice()),
            ("scopes", self.scopes.as_mut_slice()),
            ("name_claim", self.name_claim.as_mut_slice()),
            ("groups_claim", self.groups_claim.as_mut_slice()),
            ("subject_claim", self.subject_claim.as_mut_slice()),
            ("acr_values", self.acr_values.as_mut_slice()),
            ("amr_values", self.amr_values.as_mut_slice()),
        ] {
            for text in texts {
                *text = text.trim().to_owned();
                if text.is_empty() {
                    return Err(SettingsError::Blank { field });
                }
            }
        }
        // The protocol separates these values with spaces, so providers' documentation writes them that way.
        for values in [&mut self.acr_values, &mut self.amr_values] {
            *values =
                values.iter().flat_map(|text| text.split_whitespace()).map(Into::into).collect();
        }
        if self.clock_skew_s > Some(CLOCK_SKEW_S_MAX) {
            return Err(SettingsError::ClockSkewTooLarge);
        }
        Ok(())
    }

    /// Whether `issuer` is this provider. A trailing slash is ignored, because both forms have the same discovery
    /// document.
    pub fn is_issuer(&self, issuer: &str) -> bool {
        issuer.trim_end_matches('/') == self.issuer_url.trim_end_matches('/')
    }

    /// Returns the accepted audiences. A bearer token must list one of them.
    pub fn accepted_audiences(&self) -> &[String] {
        if self.audiences.is_empty() {
            std::slice::from_ref(&self.client_id)
        } else {
            &self.audiences
        }
    }

    /// Returns the claim that provides a user's name.
    pub fn name_claim(&self) -> &str {
        self.name_claim.as_deref().unwrap_or("email")
    }

    /// Returns the claim that lists a user's groups.
    pub fn groups_claim(&self) -> &str {
        self.groups_claim.as_deref().unwrap_or("groups")
    }

    /// Whether both agree on the settings that only a new sign-in can satisfy. If not, sessions must be revoked.
    pub fn has_sign_in_terms_of(&self, other: &Self) -> bool {
        self.issuer_url == other.issuer_url
            && self.subject_claim == other.subject_claim
            && self.acr_values == other.acr_values
            && self.amr_values == other.amr_values
            && self.max_age_s == other.max_age_s
    }

    /// Returns the clock skew tolerance.
    pub fn clock_skew_ms(&self) -> u64 {
        self.clock_skew_s.unwrap_or(CLOCK_SKEW_S_DEFAULT).saturating_mul(1000)
    }
}

/// Parses a URL and checks that it is safe to send secrets to.
///
/// # Errors
/// See [`UrlError`].
pub fn parse_secure_url(text: &str) -> Result<Url, UrlError> {
    let url = Url::parse(text).map_err(UrlError::Malformed)?;
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let is_loopback =
        host == "localhost" || host.parse::<IpAddr>().is_ok_and(|ip| ip.is_loopback());
    if !(url.scheme() == "https" || (url.scheme() == "http" && is_loopback)) {
        return Err(UrlError::Insecure);
    }
    if !url.username().is_empty() || url.password().is_some() {
        return Err(UrlError::HasCredentials);
    }
    Ok(url)
}
