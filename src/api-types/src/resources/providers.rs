//! API types for identity providers.

use std::collections::BTreeMap;

use peat_gateway_config::Secret;
use peat_gateway_control::providers::{Changes, Described, ProviderKind, UsedFor};
use peat_gateway_control::{Error, Service};
use peat_gateway_identity::Finding;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;
use zeroize::Zeroizing;

/// A new identity provider, or changes to one. The object also accepts the fields of `OidcSettings`,
/// `SamlSettings` or `CertificateSettings`; `null` resets such a field.
#[derive(Deserialize, ToSchema)]
pub(crate) struct ProviderBody {
    /// The ID of a new provider, used at the end of the provider's URLs. Generated if omitted.
    pub(crate) idp_id: Option<String>,
    /// The kind of a new provider. Default: `oidc`.
    pub(crate) kind: Option<ProviderKind>,
    /// The provider's name on the sign-in page. Default: the ID.
    pub(crate) display_name: Option<String>,
    /// Whether the provider's credentials are accepted. Disabling a provider revokes its users' sessions.
    pub(crate) enabled: Option<bool>,
    /// Whom the provider authenticates. Default: people and devices.
    pub(crate) used_for: Option<Vec<UsedFor>>,
    /// The OpenID Connect client secret. It is stored encrypted and never returned.
    pub(crate) client_secret: Option<String>,
    #[serde(flatten)]
    pub(crate) settings: BTreeMap<String, Value>,
}

impl ProviderBody {
    /// Returns the changes. If `idp_id` and `kind` are allowed, the caller must take them out first.
    pub(crate) fn changes(self) -> Result<Changes, Error> {
        let Self { idp_id, kind, display_name, enabled, used_for, client_secret, settings } = self;
        if idp_id.is_some() || kind.is_some() {
            let pointer = if kind.is_some() { "/kind" } else { "/idp_id" };
            return Err(Error::field(
                "invalid_provider",
                pointer,
                "idp_id and kind can't be changed; add another provider",
            ));
        }
        let client_secret =
            client_secret.map(|text| Secret::saved(&Zeroizing::new(text))).transpose();
        let client_secret = client_secret.map_err(|why| {
            Error::field("invalid_provider", "/client_secret", format!("client_secret is {why}"))
        })?;
        Ok(Changes { display_name, enabled, used_for, client_secret, settings })
    }
}

/// An identity provider. The object also contains the settings for the provider's kind.
#[derive(Serialize, ToSchema)]
pub(crate) struct ProviderView {
    /// The provider's ID, unique within its organization or among the platform's providers.
    pub(crate) idp_id: String,
    /// The organization that owns the provider; absent for a platform provider.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) org_id: Option<String>,
    /// The name in role bindings and sign-in routes: `ORG:ID`, or `ID` for a platform provider.
    pub(crate) provider: String,
    pub(crate) kind: ProviderKind,
    /// The provider's name on the sign-in page.
    pub(crate) display_name: String,
    /// Whether the provider's credentials are accepted.
    pub(crate) enabled: bool,
    pub(crate) used_for: Vec<UsedFor>,
    /// Whether a client secret is stored.
    pub(crate) has_secret: bool,
    /// Whether the provider is defined in the node configuration, in which case it can't be changed
    /// through the API.
    pub(crate) from_configuration: bool,
    pub(crate) urls: ProviderUrls,
    /// Unix time of the creation, in ms.
    pub(crate) created_at: u64,
    /// The entity tag, for `If-Match`.
    pub(crate) revision: u64,
    /// The principal that made the last change.
    pub(crate) changed_by: String,
    /// Unix time of the last change, in ms.
    pub(crate) changed_at: u64,
    #[serde(flatten)]
    pub(crate) settings: BTreeMap<String, Value>,
}

/// The gateway's URLs for one provider.
#[derive(Serialize, ToSchema)]
pub(crate) struct ProviderUrls {
    /// The URL at which a user starts signing in.
    pub(crate) login: String,
    /// The URL to register at the provider as redirect URI (OpenID Connect) or assertion consumer
    /// service (SAML); absent for client certificates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) callback: Option<String>,
    /// The URL to register at an OpenID provider as back-channel logout URI; absent for other
    /// kinds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) backchannel_logout: Option<String>,
    /// The URL of the gateway's SAML metadata; absent for other kinds of provider.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) metadata: Option<String>,
}

impl ProviderView {
    pub(crate) fn new(service: &Service, Described { record, definition }: Described) -> Self {
        let kind = definition.protocol.kind();
        let url = |route| service.provider_url(route, &record.name);
        Self {
            urls: ProviderUrls {
                login: url("login"),
                callback: (kind != ProviderKind::Certificate).then(|| url("callback")),
                backchannel_logout: (kind == ProviderKind::Oidc).then(|| url("logout")),
                metadata: (kind == ProviderKind::Saml).then(|| url("metadata")),
            },
            provider: record.name.to_string(),
            idp_id: record.name.id,
            org_id: record.name.org.map(|org| org.to_string()),
            kind,
            display_name: definition.display_name,
            enabled: record.enabled,
            used_for: definition.used_for,
            has_secret: definition.has_secret,
            from_configuration: definition.from_configuration,
            created_at: record.created_at,
            revision: record.stamp.revision,
            changed_by: record.stamp.changed_by,
            changed_at: record.stamp.changed_at,
            settings: definition.protocol.settings(),
        }
    }
}

/// The results of checking a provider.
#[derive(Serialize, ToSchema)]
pub(crate) struct ProviderCheckView {
    /// Whether the provider passed every check.
    pub(crate) ok: bool,
    pub(crate) findings: Vec<Finding>,
}

impl From<Vec<Finding>> for ProviderCheckView {
    fn from(findings: Vec<Finding>) -> Self {
        Self { ok: findings.iter().all(|finding| finding.ok), findings }
    }
}
