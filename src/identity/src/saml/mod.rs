//! SAML 2.0: the gateway as service provider.
//!
//! ```text
//!   begin ──► redirect with a request ──► provider ──► POST with an answer ──► finish
//!     └── the request's id, in a cookie ───────────────────────────────────────┘
//!
//!   answer ──► xml: bounds, no DTD ──► signature: shape, then the provider's key ──► assertion: who, for whom, when
//! ```
//!
//! A checker remembers nothing, so any node takes the answer. The caller refuses replays by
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
    /// The provider's metadata: its entity id, its sign-in address and the certificates that it signs with.
    pub metadata_xml: String,
    /// The gateway's entity id at the provider. Left out, it is the address of the gateway's metadata.
    #[serde(default)]
    pub entity_id: Option<String>,
    /// The attribute that names a person. Left out, the `NameID` does.
    #[serde(default)]
    pub name_attribute: Option<String>,
    /// The attribute that lists a person's groups.
    #[serde(default = "default_groups_attribute")]
    pub groups_attribute: String,
}

fn default_groups_attribute() -> String {
    "groups".to_owned()
}
