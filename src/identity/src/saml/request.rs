//! Creates authentication requests for the HTTP-Redirect and HTTP-POST bindings (SAML bindings §3.4 and §3.5).
//!
//! A request is written in exclusive canonical form, so that signing it needs no XML library: attributes are
//! sorted, and no tag is self-closing. Only one namespace declaration differs (see [`canonical`]).

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_crypto::sha256;
use reqwest::Url;
use saml_rs::binding::deflate_raw_encode;

use super::keys::Key;
use super::signature::{ENVELOPED, EXCLUSIVE, RSA_SHA256, SHA256};
use super::xml::{ASSERTION, POST_BINDING, PROTOCOL, SIGNATURE, timestamp};
use super::{Binding, Checker, RequestForm};
use crate::Error;

impl Checker {
    /// Returns the binding that requests use.
    ///
    /// # Errors
    /// [`Error::Unavailable`] if the metadata must be fetched first.
    pub fn binding(&self, now_ms: u64) -> Result<Binding, Error> {
        let provider = self.provider(now_ms)?;
        let only_post = provider.redirect_url.is_none() && provider.post_url.is_some();
        let default = if only_post { Binding::Post } else { Binding::Redirect };
        Ok(self.settings.request_binding.unwrap_or(default))
    }

    /// Returns the sign-in URL to redirect a browser to. The provider returns `relay_state` with its response.
    /// CPU-bound if requests are signed.
    ///
    /// `request_id` must be unpredictable and bound to the browser, and must start with a letter or `_`.
    ///
    /// # Errors
    /// [`Error::Misconfigured`] if the provider doesn't support the HTTP-Redirect binding.
    pub fn begin(&self, request_id: &str, relay_state: &str, now_ms: u64) -> Result<String, Error> {
        let destination = self.sign_in_url(Binding::Redirect, now_ms)?;
        let request = self.request_start(request_id, destination, now_ms) + &self.request_end();
        let deflated = deflate_raw_encode(request.as_bytes()).map_err(request_error)?;
        let mut url = Url::parse(destination).map_err(request_error)?;
        // The signature covers these parameters as they are encoded, but not the provider's own.
        let own_query = url.query().filter(|query| !query.is_empty()).map(str::to_owned);
        url.set_query(None);
        url.query_pairs_mut().append_pair("SAMLRequest", &STANDARD.encode(deflated));
        if !relay_state.is_empty() {
            url.query_pairs_mut().append_pair("RelayState", relay_state);
        }
        if let Some(key) = self.signing_key()? {
            url.query_pairs_mut().append_pair("SigAlg", RSA_SHA256);
            let signature = key.sign(url.query().unwrap_or_default())?;
            url.query_pairs_mut().append_pair("Signature", &signature);
        }
        if let Some(own_query) = own_query {
            let query = format!("{own_query}&{}", url.query().unwrap_or_default());
            url.set_query(Some(&query));
        }
        Ok(url.into())
    }

    /// Like [`Checker::begin`], but for the HTTP-POST binding.
    ///
    /// # Errors
    /// [`Error::Misconfigured`] if the provider doesn't support that binding.
    pub fn request_form(&self, request_id: &str, now_ms: u64) -> Result<RequestForm, Error> {
        let destination = self.sign_in_url(Binding::Post, now_ms)?;
        let start = self.request_start(request_id, destination, now_ms);
        let end = self.request_end();
        let signature = match self.signing_key()? {
            Some(key) => enveloped_signature(key, request_id, &format!("{start}{end}"))?,
            None => String::new(),
        };
        let request = STANDARD.encode(format!("{start}{signature}{end}"));
        Ok(RequestForm { action: destination.to_owned(), request })
    }

    pub(super) fn sign_in_url(&self, binding: Binding, now_ms: u64) -> Result<&str, Error> {
        let provider = self.provider(now_ms)?;
        let (url, name) = match binding {
            Binding::Redirect => (&provider.redirect_url, "HTTP-Redirect"),
            Binding::Post => (&provider.post_url, "HTTP-POST"),
        };
        url.as_deref().ok_or_else(|| {
            Error::Misconfigured(format!(
                "users can't sign in: the metadata has no SingleSignOnService with the {name} binding"
            ))
        })
    }

    fn signing_key(&self) -> Result<Option<&Key>, Error> {
        let key = || self.keys.first().ok_or_else(|| request_error("its key isn't loaded"));
        self.settings.sign_requests.then(key).transpose()
    }

    /// Returns the request up to the position of its signature.
    fn request_start(&self, id: &str, destination: &str, now_ms: u64) -> String {
        let [id, destination, acs_url] = [id, destination, &self.acs_url].map(canonical_attribute);
        let issuer = canonical_text(&self.entity_id);
        let now = timestamp(now_ms);
        format!(
            "<samlp:AuthnRequest xmlns:samlp=\"{PROTOCOL}\" xmlns:saml=\"{ASSERTION}\" \
             AssertionConsumerServiceURL=\"{acs_url}\" Destination=\"{destination}\" ID=\"{id}\" IssueInstant=\"{now}\" \
             ProtocolBinding=\"{POST_BINDING}\" Version=\"2.0\"><saml:Issuer>{issuer}</saml:Issuer>"
        )
    }

    fn request_end(&self) -> String {
        let policy = self.settings.name_id_format.as_deref().map(|format| {
            let format = canonical_attribute(format.trim());
            format!(
                r#"<samlp:NameIDPolicy AllowCreate="true" Format="{format}"></samlp:NameIDPolicy>"#
            )
        });
        policy.unwrap_or_default() + "</samlp:AuthnRequest>"
    }
}

fn enveloped_signature(key: &Key, id: &str, request: &str) -> Result<String, Error> {
    let method = |name: &str, uri: &str| format!("<ds:{name} Algorithm=\"{uri}\"></ds:{name}>");
    let signed_info = format!(
        "<ds:SignedInfo xmlns:ds=\"{SIGNATURE}\">{}{}<ds:Reference URI=\"#{}\"><ds:Transforms>{}{}</ds:Transforms>\
         {}<ds:DigestValue>{}</ds:DigestValue></ds:Reference></ds:SignedInfo>",
        method("CanonicalizationMethod", EXCLUSIVE),
        method("SignatureMethod", RSA_SHA256),
        canonical_attribute(id),
        method("Transform", ENVELOPED),
        method("Transform", EXCLUSIVE),
        method("DigestMethod", SHA256),
        STANDARD.encode(sha256::digest(canonical(request))),
    );
    Ok(format!(
        "<ds:Signature xmlns:ds=\"{SIGNATURE}\">{signed_info}<ds:SignatureValue>{}</ds:SignatureValue>\
         <ds:KeyInfo><ds:X509Data><ds:X509Certificate>{}</ds:X509Certificate></ds:X509Data></ds:KeyInfo>\
         </ds:Signature>",
        key.sign(&signed_info)?,
        key.certificate,
    ))
}

/// Moves the declaration of `saml` from the root, where providers are used to it, to the element that uses it.
fn canonical(request: &str) -> String {
    let declaration = format!(" xmlns:saml=\"{ASSERTION}\"");
    let issuer = format!("<saml:Issuer{declaration}>");
    request.replacen(&declaration, "", 1).replacen("<saml:Issuer>", &issuer, 1)
}

/// Escapes text as Canonical XML §2.3 specifies.
fn canonical_text(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('\r', "&#xD;")
}

/// Escapes an attribute value as Canonical XML §2.3 specifies.
fn canonical_attribute(value: &str) -> String {
    let value = value.replace('&', "&amp;").replace('<', "&lt;").replace('"', "&quot;");
    value.replace('\t', "&#x9;").replace('\n', "&#xA;").replace('\r', "&#xD;")
}

fn request_error(cause: impl std::fmt::Display) -> Error {
    Error::Unavailable(format!("failed to create a SAML request: {cause}"))
}
