//! A sink's credentials: what is given, checked, sealed, and opened again by delivery.
//!
//! [`SinkCredentials`] is sealed as JSON. Each kind says which of the fields it takes.

use std::collections::BTreeMap;
use std::fmt;

use peat_gateway_cluster::saved_text::trim;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use zeroize::Zeroizing;

use super::tls::Tls;
pub(crate) use super::webhook::fresh_signing_secret;
use super::{Invalid, Kind};
use crate::config::Secret;

/// Most bytes of one credential; a longer one is refused.
const CREDENTIAL_BYTES_MAX: usize = 8 << 10;
/// Most bytes of a PEM text; a longer one is refused.
const PEM_BYTES_MAX: usize = 64 << 10;
/// The fields that hold PEM texts.
const TLS_FIELDS: [&str; 3] = ["ca", "client_certificate", "client_key"];

/// A secret text. Wiped on drop; `Debug` shows nothing.
#[derive(Clone, PartialEq, Eq)]
pub struct SecretText(Zeroizing<String>);

impl SecretText {
    /// Wraps a text.
    pub fn new(text: impl Into<String>) -> Self {
        Self(Zeroizing::new(text.into()))
    }

    /// Returns the secret itself; the caller must not log it.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for SecretText {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("[redacted]")
    }
}

impl<'de> Deserialize<'de> for SecretText {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        String::deserialize(from).map(Self::new)
    }
}

impl Serialize for SecretText {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&self.0)
    }
}

/// A sink's credentials. Which fields may stand depends on the kind of sink.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct SinkCredentials {
    /// Sign webhooks: each `whsec_` and 24–64 bytes in base64.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub signing_secrets: Vec<SecretText>,
    /// Sent with webhooks as `Authorization: Bearer`.
    #[serde(rename = "bearer", skip_serializing_if = "Option::is_none")]
    pub bearer_token: Option<SecretText>,
    /// Sent with webhooks.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub headers: BTreeMap<String, SecretText>,
    /// User at the server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<SecretText>,
    /// The user's password.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub password: Option<SecretText>,
    /// Token at the NATS server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<SecretText>,
    /// Text of a NATS `.creds` file: a JWT and the seed of its key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub creds: Option<SecretText>,
    /// The only authorities that may have signed the server's certificate, PEM. They are no secret, but whoever could change
    /// them alone could have the secrets sent to another server.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca: Option<SecretText>,
    /// The certificate that the gateway shows to the server, with its chain, PEM.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_certificate: Option<SecretText>,
    /// That certificate's private key, PEM.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_key: Option<SecretText>,
}

impl SinkCredentials {
    /// Reads what was sealed.
    ///
    /// # Errors
    /// The bytes are no credentials; the error doesn't show them.
    pub fn decode(sealed: &[u8]) -> Result<Self, &'static str> {
        serde_json::from_slice(sealed)
            .map_err(|_| "the sink's sealed credentials are not the JSON that this build reads")
    }

    /// Returns what is sealed.
    pub fn encode(&self) -> Zeroizing<Vec<u8>> {
        Zeroizing::new(serde_json::to_vec(self).expect("credentials are texts under text keys"))
    }

    /// Whether a stranger who received them could use them elsewhere. A signing secret is never sent.
    pub fn are_sent(&self) -> bool {
        self.fields().any(|(field, _)| !["signing_secret", "ca"].contains(&field))
    }

    /// Whether they hold certificates, which builds before cluster version 6 can't read.
    pub fn have_certificates(&self) -> bool {
        self.fields().any(|(field, _)| TLS_FIELDS.contains(&field))
    }

    /// Returns a server's answer without the secrets in it: some servers repeat what they refuse.
    pub fn hidden_in(&self, answer: &str) -> String {
        let secrets = self.fields().filter(|(field, text)| *field != "user" && !text.is_empty());
        let mut secrets: Vec<&str> = secrets.map(|(_, text)| text).collect();
        // A short secret may be a part of a long one, whose rest would show.
        secrets.sort_by_key(|text| std::cmp::Reverse(text.len()));
        secrets
            .into_iter()
            .fold(answer.to_owned(), |answer, secret| answer.replace(secret, "[hidden]"))
    }

    /// Returns the credentials as they are sealed for a kind of sink: without what editors and shells leave around a secret.
    pub(crate) fn checked(mut self, kind: &dyn Kind) -> Result<Self, Invalid> {
        let texts = [&mut self.bearer_token, &mut self.user, &mut self.password, &mut self.token];
        let texts = texts.into_iter().flatten().chain(self.headers.values_mut());
        for text in texts.chain(&mut self.signing_secrets) {
            *text = SecretText::new(trim(text.expose()));
        }
        for (field, text) in self.fields() {
            let bytes_max = match TLS_FIELDS.contains(&field) {
                true if kind.takes_certificates() => PEM_BYTES_MAX,
                true => {
                    return Err(Invalid::of(
                        field,
                        "is given, but this sink's settings say no TLS",
                    ));
                }
                false if kind.credential_fields().contains(&field) => CREDENTIAL_BYTES_MAX,
                false => return Err(Invalid::of(field, "doesn't belong to this kind of sink")),
            };
            if !(1..=bytes_max).contains(&text.len()) {
                return Err(Invalid::of(field, &format!("must have 1 to {bytes_max} bytes")));
            }
        }
        Tls::read(&self)?;
        kind.check_credentials(&mut self)?;
        Ok(self)
    }

    /// Returns user and password, and refuses one without the other.
    pub(super) fn login(&self) -> Result<Option<(&str, &str)>, Invalid> {
        match (&self.user, &self.password) {
            (Some(user), Some(password)) => Ok(Some((user.expose(), password.expose()))),
            (None, None) => Ok(None),
            _ => Err(Invalid::of("user", "and password must be given together")),
        }
    }

    /// Returns every text that is given, under its field's name in the API.
    fn fields(&self) -> impl Iterator<Item = (&'static str, &str)> {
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
        ];
        single
            .into_iter()
            .filter_map(|(field, text)| Some((field, text.as_ref()?)))
            .chain(headers.values().map(|text| ("headers", text)))
            .chain(signing_secrets.iter().map(|text| ("signing_secret", text)))
            .map(|(field, text)| (field, text.expose()))
    }
}

/// Refuses a token that was copied with its quotes, or with its variable's name.
pub(super) fn check_token(field: &'static str, token: Option<&SecretText>) -> Result<(), Invalid> {
    match token.map(|token| Secret::saved(token.expose())) {
        Some(Err(why)) => Err(Invalid::of(field, &format!("is {why}"))),
        _ => Ok(()),
    }
}
