//! The credentials that identity providers issue.

use rustls::pki_types::CertificateDer;

/// A credential issued by an identity provider.
#[derive(Clone)]
pub enum Proof {
    /// A signed or opaque token from an OpenID provider.
    Token(String),
    /// A SAML response or assertion, in base64.
    Assertion(String),
    /// A certificate chain, leaf first. The caller must verify that the sender holds the private key.
    Certificate(Vec<CertificateDer<'static>>),
}
