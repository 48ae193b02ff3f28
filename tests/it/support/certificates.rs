//! CAs and node certificates, like those from an operator's PKI tool.

use std::path::Path;

pub use peat_gateway_harness::certificates::{CA, CERT, KEY};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    SanType,
};

/// A certificate authority that signs node certificates for one test.
pub struct TestCa {
    /// The CA certificate, as PEM.
    pub pem: String,
    issuer: Issuer<'static, KeyPair>,
}

/// A node's certificate and its key.
pub struct Signed {
    /// The node's certificate, as PEM.
    pub cert: String,
    /// The node's private key, as PEM.
    pub key: String,
}

impl TestCa {
    /// Creates a self-signed CA with this common name.
    pub fn new(name: &str) -> Self {
        let key = KeyPair::generate().expect("a key");
        let mut params = CertificateParams::new(Vec::new()).expect("parameters");
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let pem = params.self_signed(&key).expect("a certificate").pem();
        Self { pem, issuer: Issuer::new(params, key) }
    }

    /// Returns a CRL that revokes nothing, as PEM.
    #[cfg(any(feature = "full", feature = "fips"))]
    pub fn empty_crl(&self) -> String {
        let params = rcgen::CertificateRevocationListParams {
            this_update: rcgen::date_time_ymd(2020, 1, 1),
            next_update: rcgen::date_time_ymd(2100, 1, 1),
            crl_number: 1.into(),
            issuing_distribution_point: None,
            revoked_certs: Vec::new(),
            key_identifier_method: rcgen::KeyIdMethod::Sha256,
        };
        params.signed_by(&self.issuer).and_then(|crl| crl.pem()).expect("a CRL")
    }

    /// Signs a loopback certificate that expires at the start of `until_year`.
    pub fn sign(&self, until_year: i32) -> Signed {
        self.sign_for(&["127.0.0.1".to_owned()], until_year)
    }

    /// Signs a certificate for these hosts.
    pub fn sign_for(&self, hosts: &[String], until_year: i32) -> Signed {
        let mut names = vec!["localhost".to_owned()];
        names.extend_from_slice(hosts);
        names.dedup();
        let mut params = CertificateParams::new(names).expect("parameters");
        params.not_after = rcgen::date_time_ymd(until_year, 1, 1);
        self.issue(&params)
    }

    /// Signs a user's client certificate, like one on a smart card.
    pub fn sign_card(&self, email: &str) -> Signed {
        let mut params = CertificateParams::default();
        params.subject_alt_names.push(SanType::Rfc822Name(email.try_into().expect("ASCII")));
        params.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth);
        self.issue(&params)
    }

    fn issue(&self, params: &CertificateParams) -> Signed {
        let key = KeyPair::generate().expect("a key");
        let cert = params.signed_by(&key, &self.issuer).expect("a certificate");
        Signed { cert: cert.pem(), key: key.serialize_pem() }
    }
}

impl Signed {
    /// Writes the certificate and then the key.
    pub fn write(&self, directory: &Path) {
        write(directory, CERT, &self.cert);
        write(directory, KEY, &self.key);
    }
}

/// Writes one file.
pub fn write(directory: &Path, name: &str, text: &str) {
    std::fs::write(directory.join(name), text).expect("the certificate files");
}
