//! SAML 2.0: the gateway as service provider.
//!
//! ```text
//!   request ──► redirect or form ──► provider ──► POST with a response ──► checker
//!     └── the request ID, in a cookie ───────────────────────────────────────┘
//!
//!   response ──► xml: limits, no DTD ──► encryption ──► signature: structure, key ──► assertion: subject, time
//! ```
//!
//! A checker is stateless, so any node can handle the response. The caller stores the gateway's keys and the
//! fetched metadata, and rejects replays using [`Identity::proof_hash`](crate::Identity::proof_hash).

#[cfg(feature = "saml")]
mod assertion;
#[cfg(feature = "saml")]
mod assertion_error;
#[cfg(feature = "saml")]
mod checker;
#[cfg(feature = "saml")]
mod encryption;
#[cfg(feature = "saml")]
mod findings;
#[cfg(feature = "saml")]
mod keys;
#[cfg(feature = "saml")]
mod metadata;
#[cfg(feature = "saml")]
mod rejection;
#[cfg(feature = "saml")]
mod request;
#[cfg(feature = "saml")]
mod response;
#[cfg(feature = "saml")]
mod signature;
#[cfg(feature = "saml")]
mod xml;

#[cfg(feature = "saml")]
pub use checker::Checker;
#[cfg(feature = "saml")]
pub use keys::update_keys;
#[cfg(feature = "saml")]
pub use metadata::Metadata;
pub use peat_gateway_identity_types::saml::{Binding, Encryption, Settings};
#[cfg(feature = "saml")]
pub use rejection::Rejection;

/// A request for the HTTP-POST binding, which the browser submits as a form.
#[derive(Clone, Debug)]
pub struct RequestForm {
    /// The provider's sign-in URL.
    pub action: String,
    /// The value of the field `SAMLRequest`.
    pub request: String,
}
