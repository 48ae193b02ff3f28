//! A provider's SAML metadata, reduced to the parts that the gateway uses.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_crypto::sha256;
use reqwest::Url;
use serde::{Deserialize, Serialize};
use x509_cert::Certificate;
use x509_cert::der::Decode;

use super::xml::{Element, METADATA, POST_BINDING, REDIRECT_BINDING, XmlError, time_ms};

/// Maximum number of signing certificates in the metadata, because each is tried on every response.
const CERTIFICATES_MAX: usize = 16;

/// Why a document isn't the metadata of an identity provider.
#[derive(Debug, thiserror::Error)]
pub(super) enum MetadataError {
    #[error(transparent)]
    Xml(#[from] XmlError),
    #[error("it must have exactly one EntityDescriptor")]
    NotOneEntity,
    #[error("it has no entityID")]
    NoEntityId,
    #[error("it has no signing certificate")]
    NoCertificate,
    #[error("it may have at most {CERTIFICATES_MAX} signing certificates")]
    TooManyCertificates,
    #[error("a signing certificate can't be parsed")]
    InvalidCertificate,
    #[error("its validUntil isn't a valid timestamp")]
    InvalidExpiry,
    #[error("its sign-in location isn't an http(s) URL")]
    InvalidSignInUrl,
}

/// A provider's metadata. Fetched metadata is stored as this type's JSON, so field names must not change.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Metadata {
    /// A hash of the settings that the metadata was fetched with. Empty for `metadata_xml`.
    pub(super) source: String,
    pub(super) entity_id: String,
    /// The sign-in URL of each binding. A provider that only authenticates devices needs neither.
    pub(super) redirect_url: Option<String>,
    pub(super) post_url: Option<String>,
    /// The signing certificates in base64, sorted.
    pub(super) certificates: Vec<String>,
    /// When the last of the certificates expires.
    pub(super) certificates_expire_at_ms: u64,
    /// The earliest `validUntil`.
    pub(super) valid_until_ms: Option<u64>,
    pub(super) wants_signed_requests: bool,
}

impl Metadata {
    pub(super) fn parse(xml: &str) -> Result<Self, MetadataError> {
        let root = Element::parse(xml.trim_start_matches('\u{feff}').trim())?;
        let [entity] = root.anywhere("EntityDescriptor")[..] else {
            return Err(MetadataError::NotOneEntity);
        };
        let provider = entity.one(METADATA, "IDPSSODescriptor")?;
        let mut certificates: Vec<String> = provider
            .all(METADATA, "KeyDescriptor")
            .filter(|key| key.attribute("use").is_none_or(|purpose| purpose == "signing"))
            .flat_map(|key| key.anywhere("X509Certificate"))
            .map(|certificate| certificate.text.split_whitespace().collect())
            .collect();
        certificates.sort();
        certificates.dedup();
        if certificates.len() > CERTIFICATES_MAX {
            return Err(MetadataError::TooManyCertificates);
        }
        let expirations: Option<Vec<_>> =
            certificates.iter().map(|text| expiration_ms(text)).collect();
        let expirations = expirations.ok_or(MetadataError::InvalidCertificate)?;
        let limited = root.anywhere("EntitiesDescriptor").into_iter().chain([entity, provider]);
        // `xs:dateTime` allows a time without a zone, and SAML core §1.3.3 defines it as UTC.
        let limits = limited.filter_map(|element| element.attribute("validUntil")).map(|text| {
            let parsed = time_ms(text).or_else(|| time_ms(&format!("{text}Z")));
            parsed.ok_or(MetadataError::InvalidExpiry)
        });
        Ok(Self {
            source: String::new(),
            entity_id: entity.attribute("entityID").ok_or(MetadataError::NoEntityId)?.to_owned(),
            redirect_url: sign_in_url(provider, REDIRECT_BINDING)?,
            // Stored metadata may have an invalid one, because earlier releases ignored this binding.
            post_url: sign_in_url(provider, POST_BINDING).unwrap_or_default(),
            certificates,
            certificates_expire_at_ms: expirations
                .into_iter()
                .max()
                .ok_or(MetadataError::NoCertificate)?,
            valid_until_ms: limits.collect::<Result<Vec<_>, _>>()?.into_iter().min(),
            wants_signed_requests: matches!(
                provider.attribute("WantAuthnRequestsSigned"),
                Some("true" | "1")
            ),
        })
    }

    /// Describes the metadata by the SHA-256 fingerprints of its certificates, for the audit log.
    pub fn summary(&self) -> String {
        let fingerprint = |certificate: &String| {
            hex::encode(&sha256::digest(STANDARD.decode(certificate).unwrap_or_default())[..8])
        };
        let all: Vec<_> = self.certificates.iter().map(fingerprint).collect();
        format!("fetched SAML metadata with the signing certificates {}", all.join(", "))
    }

    /// Whether this metadata must be stored in place of `stored`. Some providers extend `validUntil` on every
    /// request, so an extension counts only if it at least doubles the remaining time.
    pub(super) fn supersedes(&self, stored: &Self, now_ms: u64) -> bool {
        let is_minor_extension = match (stored.valid_until_ms, self.valid_until_ms) {
            (Some(old), Some(new)) => {
                old <= new && new.saturating_sub(now_ms) < 2 * old.saturating_sub(now_ms)
            }
            (old, new) => old == new,
        };
        !is_minor_extension
            || *self != Self { valid_until_ms: self.valid_until_ms, ..stored.clone() }
    }

    pub(super) fn is_expired(&self, now_ms: u64) -> bool {
        self.valid_until_ms.is_some_and(|until| until <= now_ms)
    }
}

/// Returns the location as written, because providers compare it with the request's `Destination`.
fn sign_in_url(provider: &Element, binding: &str) -> Result<Option<String>, MetadataError> {
    let mut services = provider.all(METADATA, "SingleSignOnService");
    let Some(service) = services.find(|service| service.attribute("Binding") == Some(binding))
    else {
        return Ok(None);
    };
    let location = service.attribute("Location").unwrap_or_default().trim();
    match Url::parse(location) {
        Ok(url) if matches!(url.scheme(), "http" | "https") => Ok(Some(location.to_owned())),
        _ => Err(MetadataError::InvalidSignInUrl),
    }
}

/// Returns the Unix time in ms at which a base64-encoded certificate expires.
pub(super) fn expiration_ms(base64: &str) -> Option<u64> {
    let certificate = Certificate::from_der(&STANDARD.decode(base64).ok()?).ok()?;
    Some(certificate.tbs_certificate.validity.not_after.to_unix_duration().as_secs() * 1000)
}
