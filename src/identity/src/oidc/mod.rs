//! OpenID Connect: signing people in, and checking the tokens that a provider issues.
//!
//! ```text
//!   issuer ──► discovery: endpoints and keys, cached ─────────┐
//!   flows: code + PKCE, device code ──► ID token ──┐          ▼
//!   access token, logout token ────────────────────┴──► signature ──► claims ──► Identity
//! ```
//!
//! Every signed token takes the same way through `token` and `claims`, so no flow can leave a check out. Only
//! [`Settings`] exists without the feature `oidc`: every build can show a stored provider.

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
pub use settings::{Settings, check_url};
pub use token::{Logout, Token};

/// What ties a provider's answer to the browser that began the sign-in. All but `redirect_uri` must be unguessable.
pub struct Attempt {
    /// Where the provider sends the browser back to.
    pub redirect_uri: String,
    /// Comes back with the code.
    pub state: String,
    /// Comes back in the ID token.
    pub nonce: String,
    /// The PKCE verifier, which the browser's address bar never shows. (RFC 7636)
    pub verifier: [u8; 32],
}
