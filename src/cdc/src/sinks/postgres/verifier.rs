//! Verifies a Postgres server's certificate as libpq does.
//!
//! The recipes in Postgres's manual produce certificates that the web PKI rejects: X.509 version 1, self-signed
//! with `CA:TRUE`, or with the host only in the common name. They are accepted, but only with the sink's own CA
//! bundle, never with the system's CAs.

use std::sync::OnceLock;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{
    WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature_with_raw_key,
};
use rustls::pki_types::{
    CertificateDer, ServerName, SignatureVerificationAlgorithm, SubjectPublicKeyInfoDer, UnixTime,
};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::GeneralName;
use x509_parser::x509::X509Version;

/// Verifies server certificates. In every mode, the server must prove that it has the certificate's key, which
/// channel binding relies on.
#[derive(Debug)]
pub(super) struct Verifier {
    algorithms: WebPkiSupportedAlgorithms,
    bundle: Option<Vec<CertificateDer<'static>>>,
    verifies_chain: bool,
    verifies_name: bool,
    /// Loaded on the first handshake that needs them, because minimal images have no CAs.
    roots: OnceLock<RootCertStore>,
}

impl Verifier {
    /// Returns a verifier for a mode. As in libpq, a CA bundle turns on chain verification in any mode.
    pub(super) fn new(
        algorithms: WebPkiSupportedAlgorithms,
        bundle: Option<Vec<CertificateDer<'static>>>,
        verifies_name: bool,
    ) -> Self {
        let verifies_chain = verifies_name || bundle.is_some();
        Self { algorithms, bundle, verifies_chain, verifies_name, roots: OnceLock::new() }
    }

    fn roots(&self) -> &RootCertStore {
        self.roots.get_or_init(|| {
            let system = || rustls_native_certs::load_native_certs().certs;
            let mut roots = RootCertStore::empty();
            roots.add_parsable_certificates(self.bundle.clone().unwrap_or_else(system));
            roots
        })
    }

    fn verify_chain(
        &self,
        presented: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        let certificate = parse(presented)?;
        let mut bundle = self.bundle.iter().flatten();
        if bundle.clone().any(|trusted| trusted == presented) {
            return verify_period(&certificate, now);
        }
        // webpki would complain about `CA:TRUE`, when the problem is that the certificate is not trusted.
        if certificate.is_ca() && certificate.issuer().as_raw() == certificate.subject().as_raw() {
            return Err(CertificateError::UnknownIssuer.into());
        }
        if certificate.version() != X509Version::V1 {
            let parsed = ParsedCertificate::try_from(presented)?;
            let roots = self.roots();
            let all = self.algorithms.all;
            return verify_server_cert_signed_by_trust_anchor(
                &parsed,
                roots,
                intermediates,
                now,
                all,
            );
        }
        // webpki builds no paths for version 1, so the issuer itself must be in the bundle.
        let has_signed = |issuer: X509Certificate<'_>| {
            let message = &certificate.tbs_certificate;
            let signature = &certificate.signature_value;
            issuer.subject().as_raw() == certificate.issuer().as_raw()
                && matches!(issuer.name_constraints(), Ok(None))
                && is_signed_by(&issuer, self.algorithms.all, message.as_ref(), &signature.data)
        };
        if bundle.any(|issuer| parse(issuer).is_ok_and(has_signed)) {
            verify_period(&certificate, now)
        } else {
            Err(CertificateError::UnknownIssuer.into())
        }
    }

    fn verify_name(
        &self,
        presented: &CertificateDer<'_>,
        name: &ServerName<'_>,
    ) -> Result<(), Error> {
        if self.bundle.is_some() && has_legacy_name(&parse(presented)?, name) {
            return Ok(());
        }
        let parsed = ParsedCertificate::try_from(presented);
        verify_server_name(&parsed.map_err(|_| CertificateError::NotValidForName)?, name)
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        presented: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.verifies_chain {
            self.verify_chain(presented, intermediates, now)?;
        }
        if self.verifies_name {
            self.verify_name(presented, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        presented: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        if ParsedCertificate::try_from(presented).is_ok() {
            return verify_tls12_signature(message, presented, signed, &self.algorithms);
        }
        let scheme = self.algorithms.mapping.iter().find(|(scheme, _)| *scheme == signed.scheme);
        let algorithms = scheme.map(|(_, algorithms)| *algorithms).unwrap_or_default();
        if is_signed_by(&parse(presented)?, algorithms, message, signed.signature()) {
            Ok(HandshakeSignatureValid::assertion())
        } else {
            Err(CertificateError::BadSignature.into())
        }
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        presented: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let certificate = parse(presented)?;
        let key = SubjectPublicKeyInfoDer::from(certificate.public_key().raw);
        verify_tls13_signature_with_raw_key(message, &key, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

fn parse<'a>(certificate: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, Error> {
    let parsed = x509_parser::parse_x509_certificate(certificate);
    parsed.map(|(_, parsed)| parsed).map_err(|_| CertificateError::BadEncoding.into())
}

fn is_signed_by(
    signer: &X509Certificate<'_>,
    algorithms: &[&dyn SignatureVerificationAlgorithm],
    message: &[u8],
    signature: &[u8],
) -> bool {
    let key = &signer.public_key().subject_public_key.data;
    algorithms.iter().any(|algorithm| algorithm.verify_signature(key, message, signature).is_ok())
}

fn verify_period(certificate: &X509Certificate<'_>, now: UnixTime) -> Result<(), Error> {
    let period = certificate.validity();
    let now = now.as_secs().cast_signed();
    if now < period.not_before.timestamp() {
        Err(CertificateError::NotValidYet.into())
    } else if now > period.not_after.timestamp() {
        Err(CertificateError::Expired.into())
    } else {
        Ok(())
    }
}

/// Whether the common name matches the host. It counts only if no alternative name is of the host's type.
fn has_legacy_name(certificate: &X509Certificate<'_>, name: &ServerName<'_>) -> bool {
    let Ok(alternatives) = certificate.subject_alternative_name() else { return false };
    let is_address = matches!(name, ServerName::IpAddress(_));
    let mut alternatives = alternatives.iter().flat_map(|names| &names.value.general_names);
    let is_superseded = alternatives.any(|alternative| match alternative {
        GeneralName::DNSName(_) => !is_address,
        GeneralName::IPAddress(_) => is_address,
        _ => false,
    });
    let common_name = certificate.subject().iter_common_name().next();
    let Some(pattern) = common_name.and_then(|name| name.as_str().ok()) else { return false };
    let host = name.to_str();
    let is_match = match (pattern.strip_prefix("*."), host.split_once('.')) {
        (Some(domain), Some((_, parent))) if !is_address => domain.eq_ignore_ascii_case(parent),
        _ => pattern.eq_ignore_ascii_case(&host),
    };
    is_match && !is_superseded
}
