//! The gateway's service provider role for one SAML identity provider.

use std::time::Duration;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use reqwest::Url;
use saml_rs::binding::{deflate_raw_encode, xml_escape};
use x509_cert::der::DateTime;

use super::assertion::{self, Expected};
use super::metadata::Metadata;
use super::xml::{ASSERTION, Element, METADATA, PROTOCOL};
use super::{Settings, signature};
use crate::{Error, Finding, Identity};

const POST_BINDING: &str = "urn:oasis:names:tc:SAML:2.0:bindings:HTTP-POST";
const STATUS: &str = "urn:oasis:names:tc:SAML:2.0:status:";
/// Longer status codes are truncated in messages, because the status is unauthenticated input.
const STATUS_CHARACTERS_MAX: usize = 40;

/// Creates authentication requests for one provider, and verifies the provider's responses.
pub struct Checker {
    settings: Settings,
    provider: Metadata,
    entity_id: String,
    acs_url: String,
}

impl Checker {
    /// Creates a checker from the settings. `entity_id` identifies the gateway unless the settings override it.
    /// The provider posts responses to `acs_url`.
    ///
    /// # Errors
    /// [`Error::Misconfigured`] if the metadata is invalid.
    pub fn new(settings: &Settings, entity_id: &str, acs_url: &str) -> Result<Self, Error> {
        let provider = Metadata::parse(&settings.metadata_xml).map_err(|why| {
            Error::Misconfigured(format!(
                "metadata_xml isn't the metadata of a SAML identity provider: {why}"
            ))
        })?;
        let entity_id = settings.entity_id.as_deref().unwrap_or(entity_id).trim().to_owned();
        Ok(Self { settings: settings.clone(), provider, entity_id, acs_url: acs_url.to_owned() })
    }

    /// Returns the gateway's metadata, which the provider's administrator imports.
    pub fn metadata(&self) -> String {
        let (entity_id, acs_url) = (xml_escape(&self.entity_id), xml_escape(&self.acs_url));
        format!(
            r#"<?xml version="1.0" encoding="UTF-8"?>
<EntityDescriptor xmlns="{METADATA}" entityID="{entity_id}">
  <SPSSODescriptor protocolSupportEnumeration="{PROTOCOL}" AuthnRequestsSigned="false" WantAssertionsSigned="true">
    <AssertionConsumerService Binding="{POST_BINDING}" Location="{acs_url}" index="0" isDefault="true"/>
  </SPSSODescriptor>
</EntityDescriptor>
"#
        )
    }

    /// Returns the sign-in URL to redirect a browser to. The provider returns `relay_state` with its response.
    ///
    /// `request_id` must be unpredictable and bound to the browser, and must start with a letter or `_`.
    ///
    /// # Errors
    /// [`Error::Misconfigured`] if the provider doesn't support the HTTP-Redirect binding.
    pub fn begin(&self, request_id: &str, relay_state: &str, now_ms: u64) -> Result<String, Error> {
        let mut url = self.sign_in_url()?.clone();
        let id = xml_escape(request_id);
        let now =
            DateTime::from_unix_duration(Duration::from_millis(now_ms)).map_err(request_error)?;
        let [destination, acs_url, issuer] =
            [url.as_str(), &self.acs_url, &self.entity_id].map(xml_escape);
        let request = format!(
            r#"<samlp:AuthnRequest xmlns:samlp="{PROTOCOL}" xmlns:saml="{ASSERTION}" ID="{id}" Version="2.0"
 IssueInstant="{now}" Destination="{destination}" ProtocolBinding="{POST_BINDING}"
 AssertionConsumerServiceURL="{acs_url}"><saml:Issuer>{issuer}</saml:Issuer></samlp:AuthnRequest>"#
        );
        let deflated = deflate_raw_encode(request.as_bytes()).map_err(request_error)?;
        url.query_pairs_mut().append_pair("SAMLRequest", &STANDARD.encode(deflated));
        if !relay_state.is_empty() {
            url.query_pairs_mut().append_pair("RelayState", relay_state);
        }
        Ok(url.into())
    }

    /// Verifies the `SAMLResponse` form field as the response to the given request. CPU-bound.
    ///
    /// # Errors
    /// [`Error::Refused`] with the reason.
    pub fn finish(
        &self,
        saml_response: &str,
        request_id: &str,
        now_ms: u64,
    ) -> Result<Identity, Error> {
        self.read(saml_response, Some(request_id), now_ms).map_err(rejected)
    }

    /// Verifies a `Response` or bare `Assertion`, in base64 or base64url, that a device presents. CPU-bound.
    ///
    /// # Errors
    /// [`Error::Refused`] with the reason.
    pub fn verify(&self, proof: &str, now_ms: u64) -> Result<Identity, Error> {
        self.read(proof, None, now_ms).map_err(rejected)
    }

    /// Returns human-readable findings about the provider's metadata.
    pub fn check(&self, now_ms: u64) -> Vec<Finding> {
        let Metadata { entity_id, certificates_end: end, .. } = &self.provider;
        let mut findings = vec![
            Finding::passed(format!(
                "the provider {entity_id} must have the gateway registered as {} and post responses to {}",
                self.entity_id, self.acs_url
            )),
            self.sign_in_url().map_or_else(
                |error| Finding::failed(error.to_string()),
                |url| Finding::passed(format!("users sign in at {url}")),
            ),
            if end.unix_duration() > Duration::from_millis(now_ms) {
                Finding::passed(format!("the provider's signing certificate is valid until {end}"))
            } else {
                Finding::failed(format!(
                    "the provider's signing certificate expired at {end}: store its new metadata"
                ))
            },
        ];
        // Keycloak advertises this for a whole realm but enforces it per client, so it isn't an error.
        if self.provider.wants_signed_requests {
            findings.push(Finding::passed(
                "the provider prefers signed requests: configure it to accept the gateway's unsigned ones",
            ));
        }
        findings
    }

    fn sign_in_url(&self) -> Result<&Url, Error> {
        self.provider.sign_in_url.as_ref().ok_or_else(|| {
            let why = "users can't sign in: the metadata has no SingleSignOnService with the HTTP-Redirect binding";
            Error::Misconfigured(why.to_owned())
        })
    }

    fn read(
        &self,
        encoded: &str,
        request_id: Option<&str>,
        now_ms: u64,
    ) -> Result<Identity, String> {
        let xml = decode(encoded).ok_or("it isn't base64-encoded UTF-8")?;
        let xml = xml.trim_start_matches('\u{feff}').trim();
        let root =
            Element::parse(xml).map_err(|why| format!("its XML can't be parsed: {why:.200}"))?;
        if root.is(PROTOCOL, "Response") {
            self.check_response(&root)?;
        }
        let signed = signature::signed_assertion(xml, &root, &self.provider.certificates)?;
        let expected = Expected {
            issuer: &self.provider.entity_id,
            audience: &self.entity_id,
            recipient: &self.acs_url,
            request_id,
            now_ms,
        };
        assertion::identity(signed, &expected, &self.settings)
    }

    /// The `Response` may be unsigned, so its content is only ever used as a reason to reject it.
    fn check_response(&self, response: &Element) -> Result<(), String> {
        let code = response.one(PROTOCOL, "Status")?.one(PROTOCOL, "StatusCode")?;
        if status_name(code) != "Success" {
            let name = status_name(code.one(PROTOCOL, "StatusCode").unwrap_or(code));
            return Err(format!(
                "sign-in failed at the provider (status {name}): see the provider's log"
            ));
        }
        if response.attribute("Destination").is_some_and(|named| named != self.acs_url) {
            return Err(format!("its destination must be {:?}", self.acs_url));
        }
        Ok(())
    }
}

fn status_name(code: &Element) -> String {
    let name =
        code.attribute("Value").and_then(|value| value.strip_prefix(STATUS)).unwrap_or("unknown");
    name.chars().take_while(char::is_ascii_alphabetic).take(STATUS_CHARACTERS_MAX).collect()
}

fn decode(encoded: &str) -> Option<String> {
    let compact: String = encoded.split_whitespace().collect();
    let compact = compact.trim_end_matches('=');
    let bytes = STANDARD_NO_PAD.decode(compact).or_else(|_| URL_SAFE_NO_PAD.decode(compact));
    String::from_utf8(bytes.ok()?).ok()
}

fn rejected(why: String) -> Error {
    Error::Refused(format!("the SAML response was rejected: {why}"))
}

fn request_error(cause: impl std::fmt::Display) -> Error {
    Error::Unavailable(format!("failed to create a SAML request: {cause}"))
}
