//! API types for identity providers.

use std::collections::BTreeMap;

use crate::identity::Finding;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::secrets::redacted_debug;
use crate::{CrlStatus, ProviderKind, UsedFor};

/// A new identity provider, or changes to one. The object also accepts the fields of `OidcSettings`,
/// `SamlSettings` or `CertificateSettings`; `null` resets such a field.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct ProviderBody {
    /// The ID of a new provider, used at the end of the provider's URLs. Generated if omitted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idp_id: Option<String>,
    /// The kind of a new provider. Default: `oidc`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<ProviderKind>,
    /// The provider's name on the sign-in page. Default: the ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub display_name: Option<String>,
    /// Whether the provider's credentials are accepted. Disabling a provider revokes its users' sessions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled: Option<bool>,
    /// Whom the provider authenticates. Default: people.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub used_for: Option<Vec<UsedFor>>,
    /// The OpenID Connect client secret, or with `client_auth` set to `private_key_jwt`, a private key and
    /// optionally its certificate as PEM. It is stored encrypted and never returned.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_secret: Option<String>,
    /// In an update: removes the stored client secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remove_client_secret: Option<bool>,
    #[serde(flatten)]
    pub settings: BTreeMap<String, Value>,
}

redacted_debug!(ProviderBody { idp_id, kind, display_name, enabled, used_for, settings });

/// An identity provider. The object also contains the settings for the provider's kind.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct ProviderView {
    /// The provider's ID, unique within its organization or among the platform's providers.
    pub idp_id: String,
    /// The organization that owns the provider; absent for a platform provider.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub org_id: Option<String>,
    /// The name in role bindings and sign-in routes: `ORG:ID`, or `ID` for a platform provider.
    pub provider: String,
    pub kind: ProviderKind,
    /// The provider's name on the sign-in page.
    pub display_name: String,
    /// Whether the provider's credentials are accepted.
    pub enabled: bool,
    pub used_for: Vec<UsedFor>,
    /// Whether a client secret is stored.
    pub has_secret: bool,
    /// Whether the provider is defined in the node configuration, in which case it can't be changed
    /// through the API.
    pub from_configuration: bool,
    pub urls: ProviderUrls,
    /// Unix time of the creation, in ms.
    pub created_at: u64,
    /// The entity tag, for `If-Match`.
    pub revision: u64,
    /// The principal that made the last change.
    pub changed_by: String,
    /// Unix time of the last change, in ms.
    pub changed_at: u64,
    #[serde(flatten)]
    pub settings: BTreeMap<String, Value>,
}

/// The gateway's URLs for one provider.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ProviderUrls {
    /// The URL at which a user starts signing in.
    pub login: String,
    /// The URL to register at the provider as redirect URI (OpenID Connect) or assertion consumer
    /// service (SAML); absent for client certificates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub callback: Option<String>,
    /// The URL to register at an OpenID provider as back-channel logout URI; absent for other
    /// kinds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backchannel_logout: Option<String>,
    /// The URL of the gateway's SAML metadata, or of its public key (JWKS) if it authenticates to an OpenID
    /// provider with `private_key_jwt`; otherwise absent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub metadata: Option<String>,
}

/// The state of a certificate provider's CRLs on every node.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct CrlReport {
    /// Whether every node responded, and has every CRL that it needs.
    pub ok: bool,
    /// The cluster's members.
    pub nodes: Vec<NodeCrls>,
}

/// The state of a certificate provider's CRLs on one node.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct NodeCrls {
    /// The node's name.
    pub node: String,
    /// Why the state is unknown, if it is.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// The CRLs from the settings, from files and from URLs.
    pub crls: Vec<CrlStatus>,
}

/// The results of checking a provider.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct ProviderCheckView {
    /// Whether the provider passed every check.
    pub ok: bool,
    pub findings: Vec<Finding>,
    /// The texts of the findings that are warnings, without their prefix. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

impl From<Vec<Finding>> for ProviderCheckView {
    fn from(findings: Vec<Finding>) -> Self {
        let warnings = findings.iter().filter_map(Finding::as_warning).map(str::to_owned).collect();
        Self { ok: findings.iter().all(|finding| finding.ok), findings, warnings }
    }
}
