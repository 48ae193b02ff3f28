//! Validates updates to a provider's stored definition.

use std::collections::BTreeMap;

pub use crate::service::{Definition, Protocol};
use peat_gateway_api_types::invisible_chars::has_invisible;
pub use peat_gateway_api_types::{ProviderKind, UsedFor};
use peat_gateway_config::Secret;
use peat_gateway_identity::{InvalidSetting, oidc};
use peat_gateway_state::record::Provider;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::{Error, Kind};

/// Maximum length of the display name on the sign-in page, in characters.
const DISPLAY_NAME_CHARACTERS_MAX: usize = 100;

/// A stored provider with its parsed definition.
#[derive(Clone, Debug)]
pub struct StoredProvider {
    /// The record in the replicated state.
    pub record: Provider,
    /// The definition parsed from the record's JSON.
    pub definition: Definition,
}

/// An administrator's changes to a provider. A field that is `None` keeps its value, or gets its
/// default in a new provider.
#[derive(Debug)]
pub struct Changes {
    /// The provider's name on the sign-in page.
    pub display_name: Option<String>,
    /// Whether the provider's credentials are accepted.
    pub enabled: Option<bool>,
    /// What the provider authenticates.
    pub used_for: Option<Vec<UsedFor>>,
    /// The OpenID client secret.
    pub client_secret: Option<Secret>,
    /// Whether an update removes the stored client secret.
    pub removes_client_secret: bool,
    /// Kind-specific settings by name. `null` resets a setting to its default.
    pub settings: BTreeMap<String, Value>,
}

impl StoredProvider {
    pub(super) fn read(record: Provider) -> Result<Self, Error> {
        let definition = serde_json::from_str(&record.settings).map_err(Error::internal)?;
        Ok(Self { record, definition })
    }

    pub(super) fn serves(&self, used_for: UsedFor) -> bool {
        self.record.enabled && self.definition.used_for.contains(&used_for)
    }
}

/// Returns a definition after changes. `protocol` already contains the changed settings of the provider's kind.
pub(super) fn changed(
    old: &Definition,
    protocol: Protocol,
    changes: &Changes,
) -> Result<Definition, Error> {
    let display_name = changes.display_name.as_ref().unwrap_or(&old.display_name).trim();
    if !(1..=DISPLAY_NAME_CHARACTERS_MAX).contains(&display_name.chars().count())
        || has_invisible(display_name)
    {
        return Err(invalid(
            "display_name",
            &format!("must have 1 to {DISPLAY_NAME_CHARACTERS_MAX} visible characters"),
        ));
    }
    let mut used_for = vec![UsedFor::People, UsedFor::Devices];
    used_for.retain(|one| changes.used_for.as_ref().unwrap_or(&old.used_for).contains(one));
    if used_for.is_empty() {
        return Err(invalid("used_for", "must include people, devices or both"));
    }
    let gives_secret = changes.client_secret.is_some();
    if gives_secret && protocol.oidc_settings().is_none() {
        return Err(invalid("client_secret", "applies only to providers of kind oidc"));
    }
    // Otherwise an administrator who doesn't know the secret could have it sent to their own server.
    let [before, after] = [&old.protocol, &protocol]
        .map(|one| one.oidc_settings().map(|oidc| (&oidc.issuer_url, &oidc.ca_pem)));
    if old.has_secret && !gives_secret && before != after {
        return Err(invalid(
            "client_secret",
            "must be provided again when issuer_url or ca_pem changes",
        ));
    }
    if let Some(settings) = protocol.oidc_settings() {
        let secret = changes.client_secret.as_ref().map(Secret::expose);
        if gives_secret || !old.has_secret {
            oidc::ClientKey::of(settings, secret)
                .map_err(|why| invalid("client_secret", &why.to_string()))?;
        } else if old.protocol.has_client_key() != protocol.has_client_key() {
            return Err(invalid(
                "client_secret",
                "must be provided again when client_auth changes to or from private_key_jwt",
            ));
        }
    }
    let has_secret = old.has_secret || gives_secret;
    Ok(Definition {
        display_name: display_name.to_owned(),
        used_for,
        has_secret,
        from_configuration: false,
        imported_crls: old.imported_crls.clone(),
        protocol,
    })
}

/// Parses the settings for a provider kind. Settings that are `null` take their defaults.
pub(super) fn read_protocol(
    kind: ProviderKind,
    settings: BTreeMap<String, Value>,
) -> Result<Protocol, Error> {
    let given = settings.into_iter().filter(|(_, value)| !value.is_null()).collect();
    Ok(match kind {
        ProviderKind::Oidc => {
            let mut settings: oidc::Settings = typed(given)?;
            settings.normalize().map_err(|error| invalid(error.field(), &error.to_string()))?;
            Protocol::Oidc(settings)
        }
        ProviderKind::Saml => Protocol::Saml(typed(given)?),
        ProviderKind::Certificate => Protocol::Certificate(typed(given)?),
    })
}

fn typed<T: DeserializeOwned>(settings: Value) -> Result<T, Error> {
    serde_path_to_error::deserialize(settings).map_err(|error| Error {
        pointer: error.path().iter().next().map(|field| format!("/{field}")),
        ..Error::new(Kind::Unprocessable, "invalid_body", error.to_string())
    })
}

/// Builds the error for an invalid field. `why` completes a sentence that starts with the field's name.
pub(super) fn invalid(field: &str, why: &str) -> Error {
    Error::field("invalid_provider", &format!("/{field}"), format!("{field} {why}"))
}

pub(super) fn invalid_setting(InvalidSetting { setting, why }: InvalidSetting) -> Error {
    invalid(setting, &why)
}

/// Returns the name of the claim or attribute that lists a user's groups.
pub(super) fn groups_claim(protocol: &Protocol) -> Option<&str> {
    match protocol {
        Protocol::Oidc(settings) => Some(settings.groups_claim()),
        Protocol::Saml(settings) => Some(&settings.groups_attribute),
        Protocol::Certificate(_) => None,
    }
}
