//! The settings of identity providers, conditions on claims, and the results that the API returns about both.
//!
//! `peat-gateway-identity` re-exports all of them. They are here so that the API's clients don't compile
//! the code that verifies credentials.

pub mod certificate;
mod device_code;
mod finding;
pub mod oidc;
pub mod rules;
pub mod saml;
pub mod withheld;

pub use device_code::{DeviceCode, PollResult};
pub use finding::Finding;

/// A provider's statements about a subject: a token's claims, an assertion's attributes, or a certificate's fields.
pub type Claims = serde_json::Map<String, serde_json::Value>;
