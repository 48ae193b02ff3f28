//! A provider's stored definition, and updates to it.

use std::collections::BTreeMap;

use peat_gateway_api_types::invisible_chars::has_invisible;
pub use peat_gateway_api_types::{ProviderKind, UsedFor};
use peat_gateway_config::Secret;
use peat_gateway_identity::{certificate, oidc, saml};
use peat_gateway_state::record::Provider;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{Error, Kind};

/// Maximum length of the display name on the sign-in page, in characters.
const DISPLAY_NAME_CHARACTERS_MAX: usize = 100;

/// The content of [`Provider::settings`]. This JSON is stored, so field names must not change, and a new field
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

impl Definition {
    /// Applies the changes. `protocol` already contains the changed settings of the provider's
    /// kind.
    pub(super) fn changed(&self, protocol: Protocol, changes: &Changes) -> Result<Self, Error> {
        let display_name = changes.display_name.as_ref().unwrap_or(&self.display_name).trim();
        if !(1..=DISPLAY_NAME_CHARACTERS_MAX).contains(&display_name.chars().count())
            || has_invisible(display_name)
        {
            return Err(invalid(
                "display_name",
                &format!("must have 1 to {DISPLAY_NAME_CHARACTERS_MAX} visible characters"),
            ));
        }
        let mut used_for = vec![UsedFor::People, UsedFor::Devices];
        used_for.retain(|one| changes.used_for.as_ref().unwrap_or(&self.used_for).contains(one));
        if used_for.is_empty() {
            return Err(invalid("used_for", "must include people, devices or both"));
        }
        let gives_secret = changes.client_secret.is_some();
        if gives_secret && protocol.oidc().is_none() {
            return Err(invalid("client_secret", "applies only to providers of kind oidc"));
        }
        // Otherwise an administrator who doesn't know the secret could have it sent to their own server.
        let [before, after] = [&self.protocol, &protocol]
            .map(|one| one.oidc().map(|oidc| (&oidc.issuer_url, &oidc.ca_pem)));
        if self.has_secret && !gives_secret && before != after {
            return Err(invalid(
                "client_secret",
                "must be provided again when issuer_url or ca_pem changes",
            ));
        }
        if let Some(settings) = protocol.oidc() {
            let secret = changes.client_secret.as_ref().map(Secret::expose);
            if gives_secret || !self.has_secret {
                oidc::ClientKey::of(settings, secret)
                    .map_err(|why| invalid("client_secret", &why.to_string()))?;
            } else if self.protocol.has_client_key() != protocol.has_client_key() {
                return Err(invalid(
                    "client_secret",
                    "must be provided again when client_auth changes to or from private_key_jwt",
                ));
            }
        }
        let has_secret = self.has_secret || gives_secret;
        Ok(Self {
            display_name: display_name.to_owned(),
            used_for,
            has_secret,
            from_configuration: false,
            imported_crls: self.imported_crls.clone(),
            protocol,
        })
    }
}

impl Protocol {
    /// Parses the settings for a provider kind. Settings that are `null` take their defaults.
    pub(super) fn read(
        kind: ProviderKind,
        settings: BTreeMap<String, Value>,
    ) -> Result<Self, Error> {
        let given = settings.into_iter().filter(|(_, value)| !value.is_null()).collect();
        Ok(match kind {
            ProviderKind::Oidc => {
                let mut settings: oidc::Settings = typed(given)?;
                settings.normalize().map_err(|error| invalid(error.field(), &error.to_string()))?;
                Self::Oidc(settings)
            }
            ProviderKind::Saml => Self::Saml(typed(given)?),
            ProviderKind::Certificate => Self::Certificate(typed(given)?),
        })
    }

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
        self.oidc().is_some_and(|oidc| oidc.client_auth == Some(oidc::ClientAuth::PrivateKeyJwt))
    }

    pub(super) fn oidc(&self) -> Option<&oidc::Settings> {
        match self {
            Self::Oidc(settings) => Some(settings),
            Self::Saml(_) | Self::Certificate(_) => None,
        }
    }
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
