//! The stored definition of an identity provider, which the review of a change compares.

use std::collections::BTreeMap;

use peat_gateway_api_types::{ProviderKind, UsedFor};
use peat_gateway_identity::{certificate, oidc, saml};
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The content of a provider's `settings`. This JSON is stored, so field names must not change, and a new field
/// requires a new cluster version.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub struct Definition {
    /// The provider's name on the sign-in page.
    pub display_name: String,
    /// What the provider authenticates. Never empty.
    pub used_for: Vec<UsedFor>,
    /// Whether the encrypted secret is in use.
    pub has_secret: bool,
    /// Whether the provider is defined in the nodes' configuration, so that the API can't change
    /// it.
    pub from_configuration: bool,
    /// The kind and its settings.
    pub protocol: Protocol,
    /// The CRLs that were imported from files. Since cluster version 8.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub imported_crls: Vec<certificate::ImportedCrl>,
}

/// A kind of provider with its settings.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum Protocol {
    /// The settings of an OpenID Connect provider.
    Oidc(oidc::Settings),
    /// The settings of a SAML 2.0 provider.
    Saml(saml::Settings),
    /// The settings for verifying client certificates.
    Certificate(certificate::Settings),
}

impl Protocol {
    /// Returns the kind without its settings.
    pub fn kind(&self) -> ProviderKind {
        match self {
            Self::Oidc(_) => ProviderKind::Oidc,
            Self::Saml(_) => ProviderKind::Saml,
            Self::Certificate(_) => ProviderKind::Certificate,
        }
    }

    /// Returns the settings by name.
    pub fn settings(&self) -> BTreeMap<String, Value> {
        let fields = serde_json::to_value(self).and_then(serde_json::from_value);
        let mut fields: BTreeMap<String, Value> = fields.expect("settings are a JSON object");
        fields.remove("kind");
        fields
    }

    /// Whether the gateway authenticates to the provider with `private_key_jwt`.
    pub fn has_client_key(&self) -> bool {
        self.oidc_settings()
            .is_some_and(|oidc| oidc.client_auth == Some(oidc::ClientAuth::PrivateKeyJwt))
    }

    /// Returns the settings of an OpenID Connect provider.
    pub fn oidc_settings(&self) -> Option<&oidc::Settings> {
        match self {
            Self::Oidc(settings) => Some(settings),
            Self::Saml(_) | Self::Certificate(_) => None,
        }
    }
}
