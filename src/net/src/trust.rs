//! Server certificate verification for the gateway's TLS clients.

use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant, UNIX_EPOCH};

use peat_gateway_crypto::tls;
use peat_gateway_host::pem;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

/// The age at which the system trust store is read again, so that a removed CA is no longer trusted.
const SYSTEM_STORE_AGE_MAX: Duration = Duration::from_secs(60);
/// The same after a certificate was rejected. Kubernetes may mount a CA bundle only after the process has started.
const SYSTEM_STORE_AGE_AFTER_REJECTION: Duration = Duration::from_secs(2);

/// A verifier for a set of CAs, or the reason that there is none.
type Authorities = Result<Arc<WebPkiServerVerifier>, Error>;

/// The system trust store, which all clients share, and when it was read.
static SYSTEM_STORE: Mutex<Option<(Instant, Authorities)>> = Mutex::new(None);

/// Returns the certificates of the system trust store, which `SSL_CERT_FILE` and `SSL_CERT_DIR` override.
pub fn system_certificates() -> Vec<CertificateDer<'static>> {
    rustls_native_certs::load_native_certs().certs
}

/// Returns a TLS client configuration that trusts only the `given` certificates and those that they have
/// signed, or the system trust store if `given` is `None`.
pub fn settings(given: Option<Vec<CertificateDer<'static>>>) -> ClientConfig {
    build(given, true)
}

/// Returns a TLS configuration for a client of the local node, pinned to the node's own certificate file. The
/// server must present a certificate from that file and prove possession of its key. Hostnames aren't
/// verified, because certificates rarely include loopback.
pub fn pinned(chain: Vec<CertificateDer<'static>>) -> ClientConfig {
    build(Some(chain), false)
}

/// Returns the verifier that [`settings`] uses, for libraries that build their own TLS configuration.
pub fn verifier(given: Option<Vec<CertificateDer<'static>>>) -> Arc<dyn ServerCertVerifier> {
    let provider = tls::provider();
    Arc::new(Verifier { provider, given, verifies_name: true, authorities: OnceLock::new() })
}

fn build(given: Option<Vec<CertificateDer<'static>>>, verifies_name: bool) -> ClientConfig {
    let provider = tls::provider();
    let verifier =
        Verifier { provider: provider.clone(), given, verifies_name, authorities: OnceLock::new() };
    let mut settings = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("this provider supports the default versions")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth();
    settings.alpn_protocols = vec![b"http/1.1".to_vec()];
    settings
}

/// Verifies server certificates.
#[derive(Debug)]
struct Verifier {
    provider: Arc<CryptoProvider>,
    given: Option<Vec<CertificateDer<'static>>>,
    /// Whether to verify the hostname and CA chain. If `false`, only the given certificates are trusted.
    verifies_name: bool,
    /// Loaded on the first handshake, because a client without TLS needs no CAs and minimal images have none.
    authorities: OnceLock<Authorities>,
}

impl Verifier {
    /// Returns the given CAs, or else a copy of the system trust store that is at most `age_max` old.
    fn authorities(&self, age_max: Duration) -> Authorities {
        if self.given.is_some() {
            self.authorities.get_or_init(|| self.read_authorities()).clone()
        } else {
            let mut store = SYSTEM_STORE.lock().unwrap_or_else(PoisonError::into_inner);
            store.take_if(|(read_at, _)| read_at.elapsed() > age_max);
            store.get_or_insert_with(|| (Instant::now(), self.read_authorities())).1.clone()
        }
    }

    fn read_authorities(&self) -> Authorities {
        let mut roots = RootCertStore::empty();
        match &self.given {
            Some(given) => roots.add_parsable_certificates(given.iter().cloned()),
            None => roots.add_parsable_certificates(system_certificates()),
        };
        if roots.is_empty() {
            let why = match &self.given {
                Some(_) => "none of the provided certificates could be parsed",
                None => {
                    "no CA certificates found on this machine: install ca-certificates, or specify the CA \
                     bundle that signed the server's certificate"
                }
            };
            return Err(Error::General(why.to_owned()));
        }
        let verifier =
            WebPkiServerVerifier::builder_with_provider(Arc::new(roots), self.provider.clone());
        verifier.build().map_err(|error| Error::General(error.to_string()))
    }

    /// Whether the server presented one of the given certificates, and it is within its validity period and
    /// matches the hostname. `openssl req -x509` creates certificates that are both a CA and a server
    /// certificate, which standard verification rejects.
    fn is_given(
        &self,
        presented: &CertificateDer<'_>,
        name: &ServerName<'_>,
        now: UnixTime,
    ) -> bool {
        let given = self.given.iter().flatten().any(|given| given == presented);
        let now = UNIX_EPOCH + Duration::from_secs(now.as_secs());
        let named = ParsedCertificate::try_from(presented)
            .and_then(|certificate| verify_server_name(&certificate, name));
        given
            && named.is_ok()
            && pem::validity_period(presented).is_ok_and(|time| time.contains(&now))
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        presented: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if !self.verifies_name {
            let is_pinned = self.given.iter().flatten().any(|given| given == presented);
            let other =
                || Error::General("the node's certificate does not match PEAT_TLS_CERT".into());
            return is_pinned.then(ServerCertVerified::assertion).ok_or_else(other);
        }
        let verify = |age_max| {
            self.authorities(age_max)?.verify_server_cert(presented, intermediates, name, ocsp, now)
        };
        match verify(SYSTEM_STORE_AGE_MAX) {
            Err(_) if self.given.is_none() => verify(SYSTEM_STORE_AGE_AFTER_REJECTION),
            Err(_) if self.is_given(presented, name, now) => Ok(ServerCertVerified::assertion()),
            verified => verified,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        presented: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls12_signature(message, presented, signed, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        presented: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, presented, signed, algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair};

    use super::*;

    /// Returns a self-signed CA certificate, like the output of `openssl req -x509`.
    fn self_signed(name: &str, until_year: i32) -> CertificateDer<'static> {
        let mut params = CertificateParams::new(vec![name.to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_after = rcgen::date_time_ymd(until_year, 1, 1);
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().clone()
    }

    fn verify(
        given: Option<Vec<CertificateDer<'static>>>,
        presented: &CertificateDer<'_>,
    ) -> Result<(), Error> {
        let provider = tls::provider();
        let verifier =
            Verifier { provider, given, verifies_name: true, authorities: OnceLock::new() };
        let name = ServerName::try_from("gw.example").unwrap();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        let now = UnixTime::since_unix_epoch(Duration::from_secs(now.as_secs()));
        verifier.verify_server_cert(presented, &[], &name, &[], now).map(drop)
    }

    #[test]
    fn self_signed_ca_certificate_is_trusted_if_configured() {
        let own = self_signed("gw.example", 2100);
        assert_eq!(verify(Some(vec![own.clone()]), &own), Ok(()));
        let other = self_signed("gw.example", 2100);
        let elsewhere = self_signed("else.where", 2100);
        assert!(verify(Some(vec![own.clone()]), &other).is_err());
        assert!(verify(Some(vec![elsewhere.clone()]), &elsewhere).is_err());
        let expired = self_signed("gw.example", 2001);
        assert!(verify(Some(vec![expired.clone()]), &expired).is_err());
    }
}
