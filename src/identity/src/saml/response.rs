//! Verifies a provider's response, and decrypts its assertion.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::{STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use saml_rs::binding::xml_escape;

use super::assertion::{self, Expected};
use super::encryption::Ciphertext;
use super::xml::{ASSERTION, Element, PROTOCOL, SIGNATURE};
use super::{Checker, Encryption, Rejection, signature};
use crate::{Error, Identity};

const STATUS: &str = "urn:oasis:names:tc:SAML:2.0:status:";
/// Longer status codes are truncated in messages, because the status is unauthenticated input.
const STATUS_CHARACTERS_MAX: usize = 40;
/// The namespace prefix of the element that encloses a decrypted assertion.
const WRAPPER_PREFIX: &str = "decrypted";

impl Checker {
    /// Verifies the `SAMLResponse` form field as the response to the given request. CPU-bound.
    ///
    /// # Errors
    /// [`Error::Rejected`] with the reason.
    pub fn finish(
        &self,
        saml_response: &str,
        request_id: &str,
        now_ms: u64,
    ) -> Result<Identity, Error> {
        Ok(self.read(saml_response, Some(request_id), now_ms)?)
    }

    /// Verifies a `Response` or bare `Assertion`, in base64 or base64url, that a device presents. CPU-bound.
    ///
    /// # Errors
    /// [`Error::Rejected`] with the reason.
    pub fn verify(&self, proof: &str, now_ms: u64) -> Result<Identity, Error> {
        Ok(self.read(proof, None, now_ms)?)
    }

    /// Does what [`Checker::finish`] does if there is a `request_id`, and otherwise what [`Checker::verify`] does.
    ///
    /// # Errors
    /// The kind of rejection, so that the caller can fetch newer metadata.
    pub fn read(
        &self,
        encoded: &str,
        request_id: Option<&str>,
        now_ms: u64,
    ) -> Result<Identity, Rejection> {
        let provider = self.provider(now_ms).map_err(|error| error.to_string())?;
        let xml = decode(encoded).ok_or("it isn't base64-encoded UTF-8")?;
        let xml = xml.trim_start_matches('\u{feff}').trim();
        let root = Element::parse(xml).map_err(|error| {
            // The message can quote unauthenticated input, and only a string can be truncated.
            let why = error.to_string();
            format!("its XML can't be parsed: {why:.200}")
        })?;
        if root.is(PROTOCOL, "Response") {
            self.check_response(&root)?;
        }
        let other_issuer = |rejection| match (rejection, root.one(ASSERTION, "Issuer")) {
            // Newer metadata wouldn't help.
            (Rejection::UnknownKey, Ok(issuer)) if issuer.text != provider.entity_id => {
                Rejection::Invalid(format!("its issuer isn't {:?}", provider.entity_id))
            }
            (rejection, _) => rejection,
        };
        let is_encrypted = !root.anywhere("EncryptedAssertion").is_empty();
        let decrypted;
        let signed = match (is_encrypted, self.settings.assertion_encryption) {
            (true, Encryption::Off) => {
                let why = "its assertion is encrypted: set assertion_encryption, or disable encryption at the provider";
                return Err(why.into());
            }
            (false, Encryption::Required) => {
                let why = "its assertion isn't encrypted, which assertion_encryption requires: enable encryption at the provider";
                return Err(why.into());
            }
            (false, _) => signature::signed_assertion(xml, &root, &provider.certificates)
                .map_err(other_issuer)?,
            (true, _) => {
                decrypted =
                    self.decrypt(xml, &root, &provider.certificates).map_err(other_issuer)?;
                decrypted.one(ASSERTION, "Assertion")?
            }
        };
        let expected = Expected {
            issuer: &provider.entity_id,
            audience: &self.entity_id,
            recipient: &self.acs_url,
            request_id,
            now_ms,
        };
        Ok(assertion::identity(signed, &expected, &self.settings)?)
    }

    /// Returns an element that encloses the decrypted assertion. Anyone can encrypt for the gateway, so the
    /// provider must have signed the response or the assertion.
    fn decrypt(
        &self,
        xml: &str,
        root: &Element,
        certificates: &[String],
    ) -> Result<Element, Rejection> {
        let encrypted = if root.is(PROTOCOL, "Response") {
            root.one(ASSERTION, "EncryptedAssertion")?
        } else if root.is(ASSERTION, "EncryptedAssertion") {
            root
        } else {
            return Err("it is not a SAML 2.0 Response or Assertion".into());
        };
        if root.anywhere("EncryptedAssertion").len() + root.anywhere("Assertion").len() != 1 {
            return Err("it must have exactly one Assertion".into());
        }
        let ciphertext = Ciphertext::read(encrypted)?;
        let is_signed = root.is(PROTOCOL, "Response") && root.one(SIGNATURE, "Signature").is_ok();
        if is_signed {
            signature::verify(xml, root, &[root], certificates)?;
        }
        let opened = ciphertext.decrypt(&self.keys).and_then(|plaintext| {
            let xml = wrap(&plaintext, [root, encrypted]);
            let wrapper = Element::parse(&xml).ok().filter(|found| found.children.len() == 1)?;
            let is_authentic =
                is_signed || signature::signed_assertion(&xml, &wrapper, certificates).is_ok();
            is_authentic.then_some(wrapper)
        });
        opened.ok_or_else(|| if is_signed {
            "its assertion can't be decrypted: give the provider the gateway's current certificate".into()
        } else {
            Rejection::Undecryptable
        })
    }

    /// The `Response` may be unsigned, so its content is only ever used as a reason to reject it.
    fn check_response(&self, response: &Element) -> Result<(), Rejection> {
        let code = response.one(PROTOCOL, "Status")?.one(PROTOCOL, "StatusCode")?;
        if status_name(code) != "Success" {
            let name = status_name(code.one(PROTOCOL, "StatusCode").unwrap_or(code));
            let why =
                format!("sign-in failed at the provider (status {name}): see the provider's log");
            return Err(why.into());
        }
        if response.attribute("Destination").is_some_and(|named| named != self.acs_url) {
            return Err(format!("its destination must be {:?}", self.acs_url).into());
        }
        Ok(())
    }
}

/// Encloses a plaintext in a `Response`, because it may use the namespaces that its ancestors declare.
fn wrap(plaintext: &str, ancestors: [&Element; 2]) -> String {
    let declared = ancestors.into_iter().flat_map(|element| &element.declarations);
    let mut namespaces: BTreeMap<&str, &str> =
        declared.map(|(prefix, uri)| (prefix.as_str(), uri.as_str())).collect();
    namespaces.insert(WRAPPER_PREFIX, PROTOCOL);
    let declarations = namespaces.into_iter().map(|(prefix, uri)| {
        let colon = if prefix.is_empty() { "" } else { ":" };
        format!(" xmlns{colon}{prefix}=\"{}\"", xml_escape(uri))
    });
    let declarations: String = declarations.collect();
    // Some providers encrypt a whole document instead of an element.
    let plaintext = plaintext.trim_start_matches('\u{feff}');
    let after_declaration = plaintext.strip_prefix("<?xml ").and_then(|rest| rest.split_once("?>"));
    let element = after_declaration.map_or(plaintext, |(_, element)| element);
    format!("<{WRAPPER_PREFIX}:Response{declarations}>{element}</{WRAPPER_PREFIX}:Response>")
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
