//! The kinds and purposes of identity providers.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What a provider authenticates.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum UsedFor {
    /// Callers of the API: sign-in and access tokens.
    People,
    /// Devices that enroll.
    Devices,
}

/// The kind of an identity provider.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ProviderKind {
    /// An OpenID Connect provider, which issues tokens.
    #[default]
    Oidc,
    /// A SAML 2.0 provider, which issues signed assertions.
    Saml,
    /// Client certificates, such as those of smart cards.
    Certificate,
}

impl ProviderKind {
    /// Returns the name used in the API and the audit log.
    pub fn name(self) -> &'static str {
        match self {
            Self::Oidc => "oidc",
            Self::Saml => "saml",
            Self::Certificate => "certificate",
        }
    }
}
