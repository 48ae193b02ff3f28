//! A sink's credentials, and their encoding for encryption.
//!
//! [`SinkCredentials`] is encoded as JSON and then encrypted. Each sink type specifies which fields it accepts.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_config::Secret;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use reqwest::Url;
use serde::{Deserialize, Serialize};
use thiserror::Error;
use zeroize::Zeroizing;

use super::Invalid;

pub use peat_gateway_api_types::SecretText;

/// The fields that contain PEM data.
pub(super) const TLS_FIELDS: [&str; 3] = ["ca", "client_certificate", "client_key"];

/// The characters that a form or a query escapes.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
/// Minimum size in bytes of a path segment or query value that is masked in responses. Masking shorter ones would garble
/// ordinary words.
const URL_SECRET_BYTES_MIN: usize = 8;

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

    /// Whether the credentials include certificates.
    pub fn has_certificates(&self) -> bool {
        self.fields().any(|(field, _)| TLS_FIELDS.contains(&field))
    }

    /// Masks the sink's secrets in a server's response, because some servers echo rejected credentials.
    pub fn redact(&self, response: &str) -> String {
        let mut secrets = self.transmitted_forms();
        // Mask longer secrets first. Masking a short secret inside a longer one would expose the rest.
        secrets.sort_by_key(|text| std::cmp::Reverse(text.len()));
        secrets
            .iter()
            .fold(response.to_owned(), |response, secret| response.replace(secret, "[hidden]"))
    }

    /// Returns a copy for [`SinkCredentials::redact`] that also masks what may be secret in a URL.
    pub(super) fn with_secrets_in(&self, url: Option<&Url>) -> Self {
        let mut secrets = self.clone();
        secrets.signing_secrets.extend(url.into_iter().flat_map(secrets_in));
        secrets
    }

    /// Returns the secrets in each encoding that a request may have them in.
    fn transmitted_forms(&self) -> Zeroizing<Vec<String>> {
        // A user without a password is an API key.
        let is_secret = |field| field != "user" || self.password.is_none();
        let secrets = self.fields().filter(|(field, text)| is_secret(*field) && !text.is_empty());
        let mut forms: Vec<_> =
            secrets.flat_map(|(_, text)| [text.to_owned(), escaped(text)]).collect();
        // OAuth escapes both parts of a login before it encodes them. (RFC 6749, 2.3.1)
        forms.extend(self.basic_token(str::to_owned));
        forms.extend(self.basic_token(escaped));
        Zeroizing::new(forms)
    }

    /// Returns the token for Basic authentication (RFC 7617). Either the user or the password may be missing.
    pub(super) fn basic_token(&self, escape: fn(&str) -> String) -> Option<String> {
        let parts = [&self.user, &self.password];
        let login = parts.map(|part| escape(part.as_ref().map_or("", SecretText::expose)));
        parts.iter().any(|part| part.is_some()).then(|| STANDARD.encode(login.join(":")))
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

/// Escapes a value for a form or a query.
pub(super) fn escaped(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

/// Returns the parts of a URL that may be secrets, as an error page may repeat them: raw and decoded.
fn secrets_in(url: &Url) -> impl Iterator<Item = SecretText> {
    let parts = url.path().split('/').chain(url.query().unwrap_or_default().split(['&', '=']));
    let decoded = |part| percent_decode_str(part).decode_utf8_lossy().into_owned();
    parts
        .filter(|part| part.len() >= URL_SECRET_BYTES_MIN)
        .flat_map(move |part| [part.to_owned(), decoded(part)])
        .chain(
            url.query_pairs()
                .map(|(_, value)| value.into_owned())
                .filter(|value| value.len() >= URL_SECRET_BYTES_MIN),
        )
        .map(SecretText::new)
}

/// Rejects a token that was pasted with surrounding quotes or with its variable name.
pub(super) fn check_token(field: &'static str, token: Option<&SecretText>) -> Result<(), Invalid> {
    match token.map(|token| Secret::parse(token.expose())) {
        Some(Err(why)) => Err(Invalid::of(field, &format!("is {why}"))),
        _ => Ok(()),
    }
}
