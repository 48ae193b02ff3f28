//! SAML 2.0: the gateway as service provider.
//!
//! ```text
//!   begin ──► redirect with a request ──► provider ──► POST with a response ──► finish
//!     └── the request ID, in a cookie ──────────────────────────────────────────┘
//!
//!   response ──► xml: limits, no DTD ──► signature: structure, key ──► assertion: subject, audience, time
//! ```
//!
//! A checker is stateless, so any node can handle the response. The caller rejects replays using
//! [`Identity::proof_hash`](crate::Identity::proof_hash).

#[cfg(feature = "saml")]
mod assertion;
#[cfg(feature = "saml")]
mod checker;
#[cfg(feature = "saml")]
mod metadata;
#[cfg(feature = "saml")]
mod signature;
#[cfg(feature = "saml")]
mod xml;

#[cfg(feature = "saml")]
pub use checker::Checker;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The settings of a SAML 2.0 provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SamlSettings)]
pub struct Settings {
    /// The provider's metadata, which contains its entity ID, sign-in URL and signing certificates.
    pub metadata_xml: String,
    /// The gateway's entity ID at the provider. Default: the URL of the gateway's metadata.
    #[serde(default)]
    pub entity_id: Option<String>,
    /// The attribute that provides a user's name. Default: the `NameID`.
    #[serde(default)]
    pub name_attribute: Option<String>,
    /// The attribute that lists a user's groups.
    #[serde(default = "default_groups_attribute")]
    pub groups_attribute: String,
}

fn default_groups_attribute() -> String {
    "groups".to_owned()
}
