//! OpenID Connect: user sign-in, and verification of the tokens that a provider issues.
//!
//! ```text
//!   issuer ──► discovery: endpoints and keys, cached ─────────┐
//!   flows: code + PKCE, device code ──► ID token ──┐          ▼
//!   access token, logout token ────────────────────┴──► signature ──► claims ──► Identity
//! ```
//!
//! The `openidconnect` crate runs the flows (ADR 0043): `client` configures it, `transport` sends its requests, and
//! `responses` normalizes what providers return. Every token takes the same path through `claims`, `id_token` binds
//! ID tokens to the client and the sign-in, and `assurance` enforces required MFA. Without the `oidc` feature there is
//! no checker, but every build can validate and display a stored provider.

#[cfg(feature = "oidc")]
mod access;
#[cfg(feature = "oidc")]
mod assurance;
#[cfg(feature = "oidc")]
mod checker;
#[cfg(feature = "oidc")]
mod claims;
#[cfg(feature = "oidc")]
mod client;
mod client_key;
#[cfg(feature = "oidc")]
mod device;
#[cfg(feature = "oidc")]
mod diagnosis;
#[cfg(feature = "oidc")]
mod discovery;
#[cfg(feature = "oidc")]
mod flows;
#[cfg(feature = "oidc")]
mod id_token;
#[cfg(feature = "oidc")]
mod keys;
#[cfg(feature = "oidc")]
mod pkce;
#[cfg(feature = "oidc")]
mod quote;
#[cfg(feature = "oidc")]
mod refresh;
#[cfg(feature = "oidc")]
mod responses;
mod token;
#[cfg(feature = "oidc")]
mod transport;
mod vendors;

#[cfg(feature = "oidc")]
pub use checker::Checker;
pub use client_key::{ClientKey, ClientKeyError};
#[cfg(feature = "oidc")]
pub(crate) use discovery::fetch_token_endpoint;
pub use peat_gateway_api_types::identity::oidc::{
    ClientAuth, Settings, SettingsError, UrlError, parse_secure_url,
};
#[cfg(feature = "oidc")]
pub use refresh::Refreshed;
pub use token::{Logout, Token};

/// The values that bind a provider's response to the browser that started the sign-in. All except
/// `redirect_uri` must be unguessable.
pub struct Attempt {
    /// The URL to which the provider redirects the browser.
    pub redirect_uri: String,
    /// Returned with the authorization code.
    pub state: String,
    /// Returned in the ID token.
    pub nonce: String,
    /// The PKCE verifier (RFC 7636), which never appears in the browser's address bar.
    pub verifier: [u8; 32],
}

/// The tokens of a sign-in that a session keeps.
#[derive(Default)]
pub struct Tokens {
    /// Confirms later that the user still has access. Not every provider issues one.
    pub refresh_token: Option<zeroize::Zeroizing<String>>,
    /// The lifetime of the refresh token in seconds, which Keycloak reports.
    pub refresh_expires_in_s: Option<u64>,
    /// Identifies the sign-in for logout at the provider.
    pub id_token: Option<zeroize::Zeroizing<String>>,
}
