//! A device's enrollment request and the credentials that accompany it.

use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::record::Tier;
use rustls::pki_types::CertificateDer;
use zeroize::Zeroizing;

/// A device's enrollment request.
pub struct Applicant {
    /// The organization's ID.
    pub org: String,
    /// The formation's ID.
    pub app: String,
    /// The public key to certify.
    pub key: PublicKey,
    /// The requested node ID.
    pub node_id: String,
    /// The requested tier. Shown to the operator if the request needs approval.
    pub tier: Option<Tier>,
    /// The enrollment token that the device presented, if any.
    pub token: Option<Zeroizing<String>>,
    /// The device's credentials from an identity provider.
    pub provider_credentials: ProviderCredentials,
    /// The device's address without the port, used to count rejections.
    pub source: String,
    /// The request ID, for logs and the audit log.
    pub request_id: String,
}

/// A credential from an identity provider. Secret, so it doesn't implement `Debug`.
#[derive(Clone)]
pub enum Evidence {
    /// An access token or ID token.
    Token(String),
    /// A SAML response or assertion in base64.
    Assertion(String),
    /// A certificate chain, and the leaf key's signature over [`super::attestation::attestation_statement`].
    Certificate(Vec<CertificateDer<'static>>, Vec<u8>),
    /// A certificate chain for which the TLS handshake proved possession of the leaf key.
    Handshake(Vec<CertificateDer<'static>>),
    /// A code from [`super::Enrollment::begin_device_code`].
    DeviceCode(String),
}

/// The parts of an enrollment request that concern identity providers.
#[derive(Default)]
pub struct ProviderCredentials {
    /// The provider to use, if the organization has several that could apply.
    pub idp_id: Option<String>,
    /// The credential that the request presents explicitly.
    pub shown: Option<Evidence>,
    /// A bearer token or TLS certificate, which may belong to a proxy. Used only if the device would otherwise
    /// be rejected.
    pub incidental: Option<Evidence>,
}
