//! A device that asks to be enrolled, and the proofs that come with the request.

use peat_gateway_state::ids::PublicKey;
use peat_gateway_state::record::Tier;
use rustls::pki_types::CertificateDer;
use zeroize::Zeroizing;

/// A device's request to be enrolled.
pub struct Applicant {
    /// The organisation's id.
    pub org: String,
    /// The formation's id.
    pub app: String,
    /// The key that is to be certified.
    pub key: PublicKey,
    /// The node id that the device wants.
    pub node_id: String,
    /// The tier that the device wants: shown to the operator, where one decides.
    pub tier: Option<Tier>,
    /// The enrolment token that the device shows, if any.
    pub token: Option<Zeroizing<String>>,
    /// The device's proofs from an identity provider.
    pub vouching: Vouching,
    /// The device's address without port, by which refusals are counted.
    pub source: String,
    /// The request's id, for logs and the audit log.
    pub request_id: String,
}

/// A proof from an identity provider. Secret, so there is no `Debug`.
#[derive(Clone)]
pub enum Evidence {
    /// An access token or ID token.
    Token(String),
    /// A SAML answer or assertion in base64.
    Assertion(String),
    /// A certificate chain, and its first key's signature over [`super::vouching::vouching_statement`].
    Certificate(Vec<CertificateDer<'static>>, Vec<u8>),
    /// A certificate chain whose first key the TLS handshake has proven.
    Handshake(Vec<CertificateDer<'static>>),
    /// A code from [`crate::Service::device_code_for_enrollment`].
    DeviceCode(String),
}

/// The parts of an enrolment that concern identity providers.
#[derive(Default)]
pub struct Vouching {
    /// The provider to ask, where the organisation has several that might fit.
    pub idp_id: Option<String>,
    /// The proof that the request gives explicitly.
    pub shown: Option<Evidence>,
    /// A bearer token or TLS certificate, which may be a proxy's. Counts only where the device would otherwise be refused.
    pub incidental: Option<Evidence>,
}
