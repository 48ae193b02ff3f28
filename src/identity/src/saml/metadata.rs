//! Parses a provider's SAML metadata.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use reqwest::Url;
use x509_cert::Certificate;
use x509_cert::der::{DateTime, Decode};

use super::xml::{Element, METADATA};

const REDIRECT_BINDING: &str = "urn:oasis:names:tc:SAML:2.0:bindings:HTTP-Redirect";
/// Maximum number of signing certificates in the metadata, because each is tried on every response.
const CERTIFICATES_MAX: usize = 8;

pub(super) struct Metadata {
    pub(super) entity_id: String,
    /// The URL that browsers are redirected to. A provider that only authenticates devices doesn't need one.
    pub(super) sign_in_url: Option<Url>,
    /// The signing certificates in base64.
    pub(super) certificates: Vec<String>,
    /// When the last of the certificates expires.
    pub(super) certificates_end: DateTime,
    pub(super) wants_signed_requests: bool,
}

impl Metadata {
    pub(super) fn parse(xml: &str) -> Result<Self, String> {
        let root = Element::parse(xml.trim_start_matches('\u{feff}').trim())?;
        let [entity] = root.anywhere("EntityDescriptor")[..] else {
            return Err("it must have exactly one EntityDescriptor".to_owned());
        };
        let provider = entity.one(METADATA, "IDPSSODescriptor")?;
        let certificates: Vec<String> = provider
            .all(METADATA, "KeyDescriptor")
            .filter(|key| key.attribute("use").is_none_or(|purpose| purpose == "signing"))
            .flat_map(|key| key.anywhere("X509Certificate"))
            .map(|certificate| certificate.text.split_whitespace().collect())
            .collect();
        if certificates.len() > CERTIFICATES_MAX {
            return Err(format!("it may have at most {CERTIFICATES_MAX} signing certificates"));
        }
        let expirations: Option<Vec<_>> =
            certificates.iter().map(|text| expiration_of(text)).collect();
        let expirations = expirations.ok_or("a signing certificate can't be parsed")?;
        let sign_in_url = provider
            .all(METADATA, "SingleSignOnService")
            .find(|service| service.attribute("Binding") == Some(REDIRECT_BINDING))
            .map(|service| location(service).ok_or("its sign-in location isn't an http(s) URL"));
        Ok(Self {
            entity_id: entity.attribute("entityID").ok_or("it has no entityID")?.to_owned(),
            sign_in_url: sign_in_url.transpose()?,
            certificates,
            certificates_end: expirations
                .into_iter()
                .max()
                .ok_or("it has no signing certificate")?,
            wants_signed_requests: matches!(
                provider.attribute("WantAuthnRequestsSigned"),
                Some("true" | "1")
            ),
        })
    }
}

fn location(service: &Element) -> Option<Url> {
    let url = Url::parse(service.attribute("Location")?).ok()?;
    matches!(url.scheme(), "http" | "https").then_some(url)
}

fn expiration_of(base64: &str) -> Option<DateTime> {
    let certificate = Certificate::from_der(&STANDARD.decode(base64).ok()?).ok()?;
    Some(certificate.tbs_certificate.validity.not_after.to_date_time())
}
