//! The settings of a SAML provider. They are stored as JSON, so a setting that earlier releases lack is omitted
//! while it has its default.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The settings of a SAML 2.0 provider.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = SamlSettings)]
pub struct Settings {
    /// The provider's metadata, which contains its entity ID, sign-in URL and signing certificates. With
    /// `metadata_url`, it is optional, and is used only until the first successful fetch.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub metadata_xml: String,
    /// The URL of the provider's metadata, which the gateway refetches to follow key rollovers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata_url: Option<String>,
    /// The CAs that sign the TLS certificate of `metadata_url`, in PEM. Default: the system's CAs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_pem: Option<String>,
    /// The gateway's entity ID at the provider. Default: the URL of the gateway's metadata.
    #[serde(default)]
    pub entity_id: Option<String>,
    /// The attribute that provides a user's name. Default: the `NameID`.
    #[serde(default)]
    pub name_attribute: Option<String>,
    /// The attribute that provides a user's permanent ID. Default: the `NameID`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subject_attribute: Option<String>,
    /// The attribute that lists a user's groups.
    #[serde(default = "default_groups_attribute")]
    pub groups_attribute: String,
    /// How requests are sent to the provider. Default: `redirect` if the provider supports it, otherwise `post`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_binding: Option<Binding>,
    /// The URI of the `NameID` format to request. Default: the provider chooses.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name_id_format: Option<String>,
    /// Whether the gateway signs its requests.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sign_requests: bool,
    /// Whether assertions may or must be encrypted. Default: `off`.
    #[serde(default, skip_serializing_if = "Encryption::is_off")]
    pub assertion_encryption: Encryption,
    /// The names of the gateway's one or two keys for this provider. The gateway generates a key for each new
    /// name, and deletes the key of a removed name. The first key signs, and both decrypt. Default: `default`.
    #[serde(default = "default_key_names", skip_serializing_if = "are_default_key_names")]
    pub key_names: Vec<String>,
}

/// How a browser carries a request to the provider.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = SamlBinding)]
pub enum Binding {
    /// HTTP-Redirect: in the query string.
    Redirect,
    /// HTTP-POST: in a form.
    Post,
}

/// Whether assertions are encrypted for the gateway.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = SamlEncryption)]
pub enum Encryption {
    /// Encrypted assertions are rejected.
    #[default]
    Off,
    /// Both encrypted and plaintext assertions are accepted.
    Optional,
    /// Plaintext assertions are rejected.
    Required,
}

impl Encryption {
    fn is_off(&self) -> bool {
        *self == Self::Off
    }
}

impl Settings {
    /// Whether `groups_attribute` has its default, which suggests that nobody chose it.
    pub fn has_default_groups_attribute(&self) -> bool {
        self.groups_attribute == default_groups_attribute()
    }

    /// Returns the names of the keys that the gateway needs: none if it neither signs nor decrypts.
    pub fn keys_in_use(&self) -> &[String] {
        if self.sign_requests || !self.assertion_encryption.is_off() {
            &self.key_names
        } else {
            &[]
        }
    }
}

fn default_groups_attribute() -> String {
    "groups".to_owned()
}

fn default_key_names() -> Vec<String> {
    vec!["default".to_owned()]
}

fn are_default_key_names(names: &[String]) -> bool {
    names == default_key_names()
}
