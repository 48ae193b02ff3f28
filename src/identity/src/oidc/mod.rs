//! OpenID Connect: user sign-in, and verification of the tokens that a provider issues.
//!
//! ```text
//!   issuer ──► discovery: endpoints and keys, cached ─────────┐
//!   flows: code + PKCE, device code ──► ID token ──┐          ▼
//!   access token, logout token ────────────────────┴──► signature ──► claims ──► Identity
//! ```
//!
//! Every signed token takes the same path through `token` and `claims`, so no flow can skip a check. Without
//! the `oidc` feature only [`Settings`] exists, so that every build can display a stored provider.

#[cfg(feature = "oidc")]
mod checker;
#[cfg(feature = "oidc")]
mod claims;
#[cfg(feature = "oidc")]
mod diagnosis;
#[cfg(feature = "oidc")]
mod discovery;
#[cfg(feature = "oidc")]
mod flows;
#[cfg(feature = "oidc")]
mod keys;
mod settings;
mod token;

#[cfg(feature = "oidc")]
pub use checker::Checker;
pub use settings::{Settings, SettingsError, UrlError, parse_secure_url};
pub use token::{Logout, Token};

#[doc(hidden)]
pub use crate::compat::check_url;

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
