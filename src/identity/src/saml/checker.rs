//! The gateway's service provider role for one SAML identity provider: its keys and the provider's metadata.

use std::sync::Arc;

use peat_gateway_crypto::sha256;
use saml_rs::binding::xml_escape;

use super::keys::{self, Key};
use super::xml::{BYTES_MAX, METADATA, POST_BINDING, PROTOCOL, SIGNATURE, timestamp};
use super::{Encryption, Metadata, Settings, encryption};
use crate::error::InvalidSetting;
use crate::oidc::parse_secure_url;
use crate::{Error, Fetcher};

/// Creates authentication requests for one provider, and verifies the provider's responses.
#[derive(Clone)]
pub struct Checker {
    pub(super) settings: Arc<Settings>,
    /// `None` until the first fetch if the settings have only a URL.
    pub(super) provider: Option<Metadata>,
    pub(super) keys: Arc<[Key]>,
    pub(super) entity_id: String,
    pub(super) acs_url: String,
}

impl Checker {
    /// Creates a checker from the settings. `entity_id` identifies the gateway unless the settings override it.
    /// The provider posts responses to `acs_url`.
    ///
    /// # Errors
    /// A setting is invalid.
    pub fn new(
        settings: &Settings,
        entity_id: &str,
        acs_url: &str,
    ) -> Result<Self, InvalidSetting> {
        keys::check_names(&settings.key_names)?;
        // Nothing but TLS authenticates the fetched keys.
        if let Some(Err(why)) = settings.metadata_url.as_deref().map(parse_secure_url) {
            return Err(InvalidSetting::new("metadata_url", why.to_string()));
        }
        if settings.ca_pem.is_some() && settings.metadata_url.is_none() {
            return Err(InvalidSetting::new("ca_pem", "applies only with metadata_url"));
        }
        let format = settings.name_id_format.as_deref();
        if format.is_some_and(|format| reqwest::Url::parse(format).is_err()) {
            let why = "must be a URI, such as urn:oasis:names:tc:SAML:2.0:nameid-format:persistent";
            return Err(InvalidSetting::new("name_id_format", why));
        }
        let provider = match (settings.metadata_xml.trim(), &settings.metadata_url) {
            ("", Some(_)) => None,
            ("", None) => {
                let why = "or metadata_xml is required for a SAML provider";
                return Err(InvalidSetting::new("metadata_url", why));
            }
            (xml, _) => Some(Metadata::parse(xml).map_err(|why| {
                let why = format!("isn't the metadata of a SAML identity provider: {why}");
                InvalidSetting::new("metadata_xml", why)
            })?),
        };
        Ok(Self {
            settings: Arc::new(settings.clone()),
            provider,
            keys: Arc::new([]),
            entity_id: settings.entity_id.as_deref().unwrap_or(entity_id).trim().to_owned(),
            acs_url: acs_url.to_owned(),
        })
    }

    /// Returns a checker that has the keys in a secret from [`update_keys`](super::update_keys).
    ///
    /// # Errors
    /// [`Error::Unavailable`] if the secret lacks a key that the settings need.
    pub fn with_keys(&self, secret: &str) -> Result<Self, Error> {
        Ok(Self { keys: keys::load(secret, self.settings.keys_in_use())?.into(), ..self.clone() })
    }

    /// Returns a checker that uses fetched metadata. Metadata that was fetched with another `metadata_url` or
    /// `metadata_xml` is ignored.
    pub fn with_metadata(&self, fetched: Metadata) -> Self {
        let fetched = Some(fetched).filter(|fetched| fetched.source == self.source());
        Self { provider: fetched.or_else(|| self.provider.clone()), ..self.clone() }
    }

    /// Whether the provider's metadata has a URL.
    pub fn can_fetch(&self) -> bool {
        self.settings.metadata_url.is_some()
    }

    /// Whether the checker can't be used until the metadata is fetched, because it has none or it has expired.
    pub fn must_fetch(&self, now_ms: u64) -> bool {
        self.provider(now_ms).is_err()
    }

    /// Whether fetched metadata differs enough from the checker's to be stored.
    pub fn is_outdated_by(&self, fetched: &Metadata, now_ms: u64) -> bool {
        fetched.source == self.source()
            && self.provider.as_ref().is_none_or(|own| fetched.supersedes(own, now_ms))
    }

    /// Fetches the provider's metadata from `metadata_url`.
    ///
    /// # Errors
    /// [`Error::Unavailable`] if the server doesn't return it, or if it is invalid, has expired or belongs to another
    /// provider. The next fetch may succeed, as after a maintenance page.
    pub async fn fetch(&self, fetcher: &Fetcher, now_ms: u64) -> Result<Metadata, Error> {
        let url = self.settings.metadata_url.as_deref().unwrap_or_default().trim();
        let request = fetcher.get(url).header("accept", "application/samlmetadata+xml, */*");
        let (status, body) = fetcher.send(request, BYTES_MAX).await?;
        if !status.is_success() {
            let hint =
                if status.is_redirection() { ": set metadata_url to its target" } else { "" };
            return Err(Error::Unavailable(format!("{url} returned the status {status}{hint}")));
        }
        let unusable = |why: String| {
            Error::Unavailable(format!("the SAML metadata at {url} can't be used: {why:.400}"))
        };
        let xml = str::from_utf8(&body).map_err(|_| unusable("it isn't UTF-8".to_owned()))?;
        let fetched = Metadata::parse(xml).map_err(|error| unusable(error.to_string()))?;
        if let Some(until) = fetched.valid_until_ms.filter(|_| fetched.is_expired(now_ms)) {
            return Err(unusable(format!("it expired at {}", timestamp(until))));
        }
        // Subjects and role bindings are only meaningful for one issuer.
        if let Some(own) = self.provider.as_ref().filter(|own| own.entity_id != fetched.entity_id) {
            return Err(unusable(format!(
                "its entity ID changed from {:?} to {:?}; if that is intended, store it as metadata_xml",
                own.entity_id, fetched.entity_id
            )));
        }
        Ok(Metadata { source: self.source(), ..fetched })
    }

    /// Returns the gateway's metadata, which the provider's administrator imports.
    pub fn metadata(&self) -> String {
        let entity_id = xml_escape(&self.entity_id);
        let acs_url = xml_escape(&self.acs_url);
        let descriptor = |purpose: &str, key: &Key, methods: &str| {
            format!(
                r#"    <KeyDescriptor use="{purpose}">
      <KeyInfo xmlns="{SIGNATURE}"><X509Data><X509Certificate>{}</X509Certificate></X509Data></KeyInfo>
{methods}    </KeyDescriptor>
"#,
                key.certificate
            )
        };
        let mut keys: String = self.keys.iter().map(|key| descriptor("signing", key, "")).collect();
        // AD FS accepts only one encryption certificate, so a rotation publishes just the new one.
        if let Some(key) = self.keys.last()
            && self.settings.assertion_encryption != Encryption::Off
        {
            let methods = encryption::ALGORITHMS
                .map(|algorithm| format!("      <EncryptionMethod Algorithm=\"{algorithm}\"/>\n"));
            keys += &descriptor("encryption", key, &methods.concat());
        }
        let signs = self.settings.sign_requests;
        format!(
            r#"<?xml version="1.0" encoding="UTF-8"?>
<EntityDescriptor xmlns="{METADATA}" entityID="{entity_id}">
  <SPSSODescriptor protocolSupportEnumeration="{PROTOCOL}" AuthnRequestsSigned="{signs}" WantAssertionsSigned="true">
{keys}    <AssertionConsumerService Binding="{POST_BINDING}" Location="{acs_url}" index="0" isDefault="true"/>
  </SPSSODescriptor>
</EntityDescriptor>
"#
        )
    }

    /// Returns the PEM certificate of the named key, or of the last key, for providers that don't import metadata.
    pub fn certificate_pem(&self, name: Option<&str>) -> Option<String> {
        let key = self.keys.iter().rfind(|key| name.is_none_or(|name| key.name == name));
        key.map(Key::certificate_pem)
    }

    /// Returns the provider's metadata if it may be used. `validUntil` is enforced only with a URL, because
    /// otherwise nothing would replace the metadata when it expires.
    pub(super) fn provider(&self, now_ms: u64) -> Result<&Metadata, Error> {
        let why = match &self.provider {
            Some(provider) if !(self.can_fetch() && provider.is_expired(now_ms)) => {
                return Ok(provider);
            }
            Some(_) => "the provider's SAML metadata has expired",
            None => "the provider's SAML metadata hasn't been fetched",
        };
        Err(Error::Unavailable(why.to_owned()))
    }

    fn source(&self) -> String {
        let url = self.settings.metadata_url.as_deref().unwrap_or_default();
        hex::encode(sha256::digest([url, &self.settings.metadata_xml].join("\0")))
    }
}
