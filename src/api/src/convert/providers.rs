//! Conversions for identity providers.

use peat_gateway_api_types::{ProviderBody, ProviderKind, ProviderUrls, ProviderView};
use peat_gateway_config::Secret;
use peat_gateway_control::providers::{Changes, StoredProvider};
use peat_gateway_control::{Error, Service};
use zeroize::Zeroizing;

/// Returns the changes. If `idp_id` and `kind` are allowed, the caller must take them out first.
pub(crate) fn provider_changes(body: ProviderBody) -> Result<Changes, Error> {
    let ProviderBody {
        idp_id,
        kind,
        display_name,
        enabled,
        used_for,
        client_secret,
        remove_client_secret,
        settings,
    } = body;
    if idp_id.is_some() || kind.is_some() {
        let pointer = if kind.is_some() { "/kind" } else { "/idp_id" };
        return Err(Error::field(
            "invalid_provider",
            pointer,
            "idp_id and kind can't be changed; add another provider",
        ));
    }
    let client_secret = client_secret.map(|text| Secret::parse(&Zeroizing::new(text))).transpose();
    let client_secret = client_secret.map_err(|error| {
        Error::field("invalid_provider", "/client_secret", format!("client_secret is {error}"))
    })?;
    let removes_client_secret = remove_client_secret == Some(true);
    if removes_client_secret && client_secret.is_some() {
        let detail = "remove_client_secret excludes client_secret";
        return Err(Error::field("invalid_provider", "/remove_client_secret", detail));
    }
    Ok(Changes { display_name, enabled, used_for, client_secret, removes_client_secret, settings })
}

/// Describes a provider with the gateway's URLs for it.
pub(crate) fn provider_view(
    service: &Service,
    StoredProvider { record, definition }: StoredProvider,
) -> ProviderView {
    let kind = definition.protocol.kind();
    let url = |route| service.providers.url(route, &record.name);
    ProviderView {
        urls: ProviderUrls {
            login: url("login"),
            callback: (kind != ProviderKind::Certificate).then(|| url("callback")),
            backchannel_logout: (kind == ProviderKind::Oidc).then(|| url("logout")),
            metadata: (kind == ProviderKind::Saml || definition.protocol.has_client_key())
                .then(|| url("metadata")),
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
