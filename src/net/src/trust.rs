//! Which server certificates this product's TLS clients trust.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, UNIX_EPOCH};

use peat_gateway_cluster::pem;
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::crypto::{CryptoProvider, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme};

/// Returns a client's TLS settings. The client trusts only the `given` certificates and what they
/// have signed; with `None`, this machine's authorities.
pub fn settings(given: Option<Vec<CertificateDer<'static>>>) -> ClientConfig {
    build(given, true)
}

/// Returns the TLS settings of a client that asks the node beside it, and has read the node's own certificate file.
/// The server must show a certificate of that file and prove that it has the key. The certificate's names don't count,
/// because they seldom include loopback.
pub fn pinned(chain: Vec<CertificateDer<'static>>) -> ClientConfig {
    build(Some(chain), false)
}

fn build(given: Option<Vec<CertificateDer<'static>>>, by_name: bool) -> ClientConfig {
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let verifier =
        Verifier { provider: provider.clone(), given, by_name, authorities: OnceLock::new() };
    let mut settings = ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("this provider speaks the default versions")
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(verifier))
        .with_no_client_auth();
    settings.alpn_protocols = vec![b"http/1.1".to_vec()];
    settings
}

/// Judges servers' certificates.
#[derive(Debug)]
struct Verifier {
    provider: Arc<CryptoProvider>,
    given: Option<Vec<CertificateDer<'static>>>,
    /// Whether names and authorities are checked; else only the given certificates themselves are believed.
    by_name: bool,
    /// Read by the first handshake: a client without TLS needs none, and minimal images have none.
    authorities: OnceLock<Result<Arc<WebPkiServerVerifier>, String>>,
}

impl Verifier {
    fn authorities(&self) -> Result<&WebPkiServerVerifier, Error> {
        let authorities = self.authorities.get_or_init(|| self.read_authorities());
        authorities.as_deref().map_err(|reason| Error::General(reason.clone()))
    }

    fn read_authorities(&self) -> Result<Arc<WebPkiServerVerifier>, String> {
        let mut roots = RootCertStore::empty();
        match &self.given {
            Some(given) => roots.add_parsable_certificates(given.iter().cloned()),
            None => roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs),
        };
        if roots.is_empty() {
            let why = match &self.given {
                Some(_) => "none of the given certificates can be read",
                None => {
                    "this machine has no certificates of authorities: install ca-certificates, or name the file of \
                     the authority that signed the server's"
                }
            };
            return Err(why.to_owned());
        }
        let verifier =
            WebPkiServerVerifier::builder_with_provider(Arc::new(roots), self.provider.clone());
        verifier.build().map_err(|error| error.to_string())
    }

    /// Whether the server shows a certificate that was given itself, in its time and under its name. Certificates that
    /// `openssl req -x509` makes are authorities' and a server's at once, which the usual check refuses.
    fn is_given(&self, shown: &CertificateDer<'_>, name: &ServerName<'_>, now: UnixTime) -> bool {
        let given = self.given.iter().flatten().any(|given| given == shown);
        let now = UNIX_EPOCH + Duration::from_secs(now.as_secs());
        let named = ParsedCertificate::try_from(shown)
            .and_then(|certificate| verify_server_name(&certificate, name));
        given && named.is_ok() && pem::validity(shown).is_ok_and(|time| time.contains(&now))
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        shown: &CertificateDer<'_>,
        between: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if !self.by_name {
            let is_pinned = self.given.iter().flatten().any(|given| given == shown);
            let other =
                || Error::General("the node doesn't show the certificate of PEAT_TLS_CERT".into());
            return is_pinned.then(ServerCertVerified::assertion).ok_or_else(other);
        }
        let verified = self.authorities()?.verify_server_cert(shown, between, name, ocsp, now);
        match verified {
            Err(_) if self.is_given(shown, name, now) => Ok(ServerCertVerified::assertion()),
            verified => verified,
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls12_signature(message, shown, signed, algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        shown: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let algorithms = &self.provider.signature_verification_algorithms;
        verify_tls13_signature(message, shown, signed, algorithms)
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
    fn usual(name: &str, until_year: i32) -> CertificateDer<'static> {
        let mut params = CertificateParams::new(vec![name.to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.not_after = rcgen::date_time_ymd(until_year, 1, 1);
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().clone()
    }

    fn believed(
        given: Option<Vec<CertificateDer<'static>>>,
        shown: &CertificateDer<'_>,
    ) -> Result<(), Error> {
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let verifier = Verifier { provider, given, by_name: true, authorities: OnceLock::new() };
        let name = ServerName::try_from("gw.example").unwrap();
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
        let now = UnixTime::since_unix_epoch(Duration::from_secs(now.as_secs()));
        verifier.verify_server_cert(shown, &[], &name, &[], now).map(drop)
    }

    #[test]
    fn the_usual_certificate_that_signed_itself_is_believed_where_it_is_given() {
        let own = usual("gw.example", 2100);
        assert_eq!(believed(Some(vec![own.clone()]), &own), Ok(()));
        let (other, elsewhere) = (usual("gw.example", 2100), usual("else.where", 2100));
        assert!(believed(Some(vec![own.clone()]), &other).is_err());
        assert!(believed(Some(vec![elsewhere.clone()]), &elsewhere).is_err());
        let expired = usual("gw.example", 2001);
        assert!(believed(Some(vec![expired.clone()]), &expired).is_err());
    }
}
