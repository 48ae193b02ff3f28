//! A sink's CA bundle and client certificate, in the formats that the client libraries require.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_crypto::tls;
use peat_gateway_host::pem;
use peat_gateway_net::{aws_authorities, trust};
use rustls::ClientConfig;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SingleCertAndKey};
use zeroize::Zeroizing;

use super::Invalid;
use super::credentials::{SecretText, SinkCredentials};

/// Number of bytes encoded per PEM line. (RFC 7468)
const PEM_LINE_BYTES: usize = 48;

/// The certificates in a sink's credentials.
pub(super) struct Tls {
    ca_bundle: Option<Vec<CertificateDer<'static>>>,
    identity: Option<(Arc<CertifiedKey>, PrivateKeyDer<'static>)>,
}

impl Tls {
    /// Parses the certificates, tolerating formatting changes made by editors.
    pub(super) fn read(credentials: &SinkCredentials) -> Result<Self, Invalid> {
        let ca_bundle = credentials.ca.as_ref().map(|ca| certificates("ca", ca)).transpose()?;
        let identity = match (&credentials.client_certificate, &credentials.client_key) {
            (None, None) => None,
            (Some(chain), Some(key)) => {
                let key = pem::parse_private_key(key.expose().as_bytes())
                    .map_err(|error| invalid_pem("client_key", &error))?;
                let chain = pem::leaf_first(certificates("client_certificate", chain)?, &key);
                let provider = tls::provider();
                let certified =
                    CertifiedKey::from_der(chain, key.clone_key(), &provider).map_err(|error| {
                        Invalid::of(
                            "client_key",
                            &format!("cannot be used with client_certificate: {error}"),
                        )
                    })?;
                Some((Arc::new(certified), key))
            }
            _ => {
                return Err(Invalid::of(
                    "client_certificate",
                    "and client_key must be set together",
                ));
            }
        };
        Ok(Self { ca_bundle, identity })
    }

    /// Whether the credentials include any certificate.
    pub(super) fn is_configured(&self) -> bool {
        self.ca_bundle.is_some() || self.identity.is_some()
    }

    /// Returns a rustls configuration that offers no application protocol (ALPN).
    pub(super) fn rustls(&self) -> ClientConfig {
        let mut settings = trust::settings(self.ca_bundle.clone());
        settings.alpn_protocols.clear();
        if let Some((certified, _)) = &self.identity {
            settings.client_auth_cert_resolver =
                Arc::new(SingleCertAndKey::from(Arc::clone(certified)));
        }
        settings
    }

    /// Trusts `AWS_CA_BUNDLE` too, unless the sink has CAs of its own.
    pub(super) fn or_aws_authorities(mut self) -> Result<Self, Invalid> {
        if self.ca_bundle.is_none() {
            self.ca_bundle = aws_authorities().map_err(|why| Invalid::new("", why.to_string()))?;
        }
        Ok(self)
    }

    /// Returns a configuration for a server other than the sink's own, whose CA may be the sink's or a public one.
    pub(super) fn with_system_cas(&self) -> ClientConfig {
        let own = self.ca_bundle.clone();
        trust::settings(own.map(|own| [own, trust::system_certificates()].concat()))
    }

    /// Returns the certificates of the CA bundle.
    pub(super) fn ca_bundle(&self) -> Option<&[CertificateDer<'static>]> {
        self.ca_bundle.as_deref()
    }

    /// Returns the CA bundle as strict PEM.
    pub(super) fn ca_bundle_pem(&self) -> Option<String> {
        self.ca_bundle.as_deref().map(chain_pem)
    }

    /// Returns the client's chain and key as strict PEM.
    pub(super) fn identity_pem(&self) -> Option<(String, Zeroizing<String>)> {
        let (certified, key) = self.identity.as_ref()?;
        let label = match key {
            PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
            PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
            _ => "PRIVATE KEY",
        };
        Some((chain_pem(&certified.cert), Zeroizing::new(section(label, key.secret_der()))))
    }
}

fn certificates(
    field: &'static str,
    text: &SecretText,
) -> Result<Vec<CertificateDer<'static>>, Invalid> {
    pem::parse_certificates(text.expose().as_bytes()).map_err(|error| invalid_pem(field, &error))
}

fn invalid_pem(field: &'static str, error: &pem::ParseError) -> Invalid {
    Invalid::of(field, &format!("must be the contents of a PEM file: {error}"))
}

/// Returns certificates as strict PEM.
pub(super) fn chain_pem(chain: &[CertificateDer<'_>]) -> String {
    chain.iter().map(|certificate| section("CERTIFICATE", certificate)).collect()
}

fn section(label: &str, der: &[u8]) -> String {
    let lines: String =
        der.chunks(PEM_LINE_BYTES).map(|line| STANDARD.encode(line) + "\n").collect();
    format!("-----BEGIN {label}-----\n{lines}-----END {label}-----\n")
}
