//! A sink's credentials, and their encoding for encryption.
//!
//! [`SinkCredentials`] is encoded as JSON and then encrypted. Each sink type specifies which fields it accepts.

use std::collections::{BTreeMap, BTreeSet};

use peat_gateway_config::Secret;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use zeroize::Zeroizing;

use super::Invalid;

pub use peat_gateway_api_types::SecretText;

/// The fields that contain PEM data.
pub(super) const TLS_FIELDS: [&str; 3] = ["ca", "client_certificate", "client_key"];

/// Stored credentials could not be decoded. It has no source, because the parser's message may quote a secret.
#[derive(Clone, Copy, Debug, Error)]
#[error("{}", Self::MESSAGE)]
pub struct DecodeError;

impl DecodeError {
    pub(crate) const MESSAGE: &str =
        "the sink's stored credentials are not in a format that this build can read";
}

/// A sink's credentials. The allowed fields depend on the sink type.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SinkCredentials {
    /// Webhook signing secrets. Each is `whsec_` followed by 24–64 bytes in base64.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub signing_secrets: Vec<SecretText>,
    /// Sent with webhooks as `Authorization: Bearer`.
    #[serde(rename = "bearer", skip_serializing_if = "Option::is_none")]
    pub bearer_token: Option<SecretText>,
    /// Custom headers for webhook requests.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, SecretText>,
    /// The username for authenticating to the server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<SecretText>,
    /// The user's password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<SecretText>,
    /// The authentication token for the NATS server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<SecretText>,
    /// The contents of a NATS `.creds` file: a JWT and the seed of its key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub creds: Option<SecretText>,
    /// The PEM bundle of the only CAs trusted to sign the server's certificate. CA certificates aren't secret,
    /// but a caller who could change this field alone could redirect the secrets to another server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca: Option<SecretText>,
    /// The client certificate that the gateway presents to the server, with its chain, in PEM format.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_certificate: Option<SecretText>,
    /// The client certificate's private key, in PEM format.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_key: Option<SecretText>,
    /// The HMAC key for hashed fields, for any sink type. It is never sent to the destination.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hash_key: Option<SecretText>,
}

impl SinkCredentials {
    /// Returns the API's names of the fields that are set, sorted.
    pub fn names(&self) -> Vec<&'static str> {
        let previous = self.signing_secrets.get(1).map(|_| "previous_signing_secret");
        let names: BTreeSet<_> = self.fields().map(|(field, _)| field).chain(previous).collect();
        names.into_iter().collect()
    }

    /// Decodes credentials from the plaintext of their envelope.
    ///
    /// # Errors
    /// The bytes aren't valid credentials. The error doesn't include them.
    pub fn from_json(plaintext: &[u8]) -> Result<Self, DecodeError> {
        serde_json::from_slice(plaintext).map_err(|_| DecodeError)
    }

    /// Encodes the credentials as JSON, ready for encryption.
    pub fn encode(&self) -> Zeroizing<Vec<u8>> {
        Zeroizing::new(
            serde_json::to_vec(self).expect("credentials have only string keys and values"),
        )
    }

    /// Whether a server that received the credentials could use them elsewhere. A signing secret or a
    /// hash key is never sent.
    pub fn has_transmitted_secrets(&self) -> bool {
        self.fields().any(|(field, _)| !["signing_secret", "ca", "hash_key"].contains(&field))
    }

    /// Whether the credentials include certificates, which builds before cluster version 6 can't read.
    pub fn has_certificates(&self) -> bool {
        self.fields().any(|(field, _)| TLS_FIELDS.contains(&field))
    }

    /// Masks the sink's secrets in a server's response, because some servers echo rejected credentials.
    pub fn redact(&self, response: &str) -> String {
        let secrets = self.fields().filter(|(field, text)| *field != "user" && !text.is_empty());
        let mut secrets: Vec<&str> = secrets.map(|(_, text)| text).collect();
        // Mask longer secrets first. Masking a short secret inside a longer one would expose the rest.
        secrets.sort_by_key(|text| std::cmp::Reverse(text.len()));
        secrets
            .into_iter()
            .fold(response.to_owned(), |response, secret| response.replace(secret, "[hidden]"))
    }

    /// Returns the user and password. Fails if only one of them is set.
    pub(super) fn login(&self) -> Result<Option<(&str, &str)>, Invalid> {
        match (&self.user, &self.password) {
            (Some(user), Some(password)) => Ok(Some((user.expose(), password.expose()))),
            (None, None) => Ok(None),
            _ => Err(Invalid::of("user", "and password must be set together")),
        }
    }

    /// Returns every value that is set, with its field name in the API.
    pub(super) fn fields(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let Self {
            signing_secrets,
            bearer_token,
            headers,
            user,
            password,
            token,
            creds,
            ca,
            client_certificate,
            client_key,
            hash_key,
        } = self;
        let single = [
            ("bearer_token", bearer_token),
            ("user", user),
            ("password", password),
            ("token", token),
            ("creds", creds),
            ("ca", ca),
            ("client_certificate", client_certificate),
            ("client_key", client_key),
            ("hash_key", hash_key),
        ];
        single
            .into_iter()
            .filter_map(|(field, text)| Some((field, text.as_ref()?)))
            .chain(headers.values().map(|text| ("headers", text)))
            .chain(signing_secrets.iter().map(|text| ("signing_secret", text)))
            .map(|(field, text)| (field, text.expose()))
    }
}

/// Rejects a token that was pasted with surrounding quotes or with its variable name.
pub(super) fn check_token(field: &'static str, token: Option<&SecretText>) -> Result<(), Invalid> {
    match token.map(|token| Secret::parse(token.expose())) {
        Some(Err(why)) => Err(Invalid::of(field, &format!("is {why}"))),
        _ => Ok(()),
    }
}
