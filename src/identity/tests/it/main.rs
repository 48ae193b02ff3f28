//! Tests the checkers against credentials signed by other tools: OpenSSL for certificates, xmlsec1 for SAML.

mod certificate;
mod rules;
#[cfg(feature = "saml")]
mod saml;
mod support;
