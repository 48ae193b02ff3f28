//! Proof of possession of a certificate's private key.

use std::sync::Arc;

use peat_gateway_crypto::tls;
use rustls::client::danger::HandshakeSignatureValid;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, SignatureScheme};

use super::rejected;
use super::x509::ParsedCertificate;
use crate::Error;

/// Checks that the certificate's key signed `statement`: RSA (PKCS #1 or PSS) or ECDSA (DER) with SHA-2, or Ed25519.
///
/// # Errors
/// [`Error::Rejected`] quotes the statement that must be signed.
pub fn check_possession(
    certificate: &CertificateDer<'_>,
    statement: &str,
    signature: &[u8],
) -> Result<(), Error> {
    if ParsedCertificate::new(certificate).map_err(rejected)?.verifies(
        None,
        statement.as_bytes(),
        signature,
    ) {
        return Ok(());
    }
    Err(rejected(format!("its key didn't sign the text '{statement}' (no trailing newline)")))
}

/// Signs `statement` as [`check_possession`] expects.
///
/// # Errors
/// [`Error::Misconfigured`] if TLS doesn't support the key type.
pub fn prove_possession(key: &PrivateKeyDer<'_>, statement: &str) -> Result<Vec<u8>, Error> {
    let signer = tls::signing_key(key)
        .ok()
        .and_then(|key| key.choose_scheme(&tls::signature_algorithms().supported_schemes()));
    signer.and_then(|signer| signer.sign(statement.as_bytes()).ok()).ok_or_else(|| {
        let why = "the certificate's key can't sign: expected RSA of 2,048 to 4,096 bits, P-256, P-384 or Ed25519";
        Error::Misconfigured(why.to_owned())
    })
}

/// Returns a TLS verifier that requests a client certificate, accepts any or none, and checks only that the
/// client holds the key.
///
/// The provider, and therefore the set of trusted CAs, is known only from the request, so callers must follow up
/// with [`Checker::verify`](super::Checker::verify).
pub fn any_client() -> Arc<dyn ClientCertVerifier> {
    Arc::new(AnyClient(tls::signature_algorithms()))
}

#[derive(Debug)]
struct AnyClient(WebPkiSupportedAlgorithms);

impl ClientCertVerifier for AnyClient {
    fn client_auth_mandatory(&self) -> bool {
        false
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &[]
    }

    fn verify_client_cert(
        &self,
        _: &CertificateDer<'_>,
        _: &[CertificateDer<'_>],
        _: UnixTime,
    ) -> Result<ClientCertVerified, rustls::Error> {
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls12_signature(message, certificate, signature, &self.0)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, rustls::Error> {
        verify_tls13_signature(message, certificate, signature, &self.0)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.0.supported_schemes()
    }
}
