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

#[cfg(feature = "saml-protocol")]
mod assertion;
#[cfg(feature = "saml-protocol")]
mod assertion_error;
#[cfg(feature = "saml-protocol")]
mod checker;
#[cfg(feature = "saml-protocol")]
mod encryption;
#[cfg(feature = "saml-protocol")]
mod findings;
#[cfg(feature = "saml-protocol")]
mod keys;
#[cfg(feature = "saml-protocol")]
mod metadata;
#[cfg(feature = "saml-protocol")]
mod rejection;
#[cfg(feature = "saml-protocol")]
mod request;
#[cfg(feature = "saml-protocol")]
mod response;
#[cfg(feature = "saml-protocol")]
mod signature;
#[cfg(feature = "saml-protocol")]
mod xml;

#[cfg(feature = "saml-protocol")]
pub use checker::Checker;
#[cfg(feature = "saml-protocol")]
pub use keys::update_keys;
#[cfg(feature = "saml-protocol")]
pub use metadata::Metadata;
pub use peat_gateway_api_types::identity::saml::{Binding, Encryption, Settings};
#[cfg(feature = "saml-protocol")]
pub use rejection::Rejection;

/// A request for the HTTP-POST binding, which the browser submits as a form.
#[derive(Clone, Debug)]
pub struct RequestForm {
    /// The provider's sign-in URL.
    pub action: String,
    /// The value of the field `SAMLRequest`.
    pub request: String,
}
