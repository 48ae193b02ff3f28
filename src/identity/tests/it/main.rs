//! The checkers against what other programs sign: OpenSSL for certificates, xmlsec1 for SAML.

mod certificate;
mod rules;
#[cfg(feature = "saml")]
mod saml;
mod support;
