//! Builds a certificate's chain, and verifies it as peers and clients will.

use std::sync::Arc;

use peat_gateway_crypto::tls;
use peat_gateway_host::pem;
use rustls::client::danger::ServerCertVerifier as _;
use rustls::client::{WebPkiServerVerifier, verify_server_name};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, ServerName, UnixTime};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, RootCertStore};
use time::OffsetDateTime;
use x509_parser::der_parser::asn1_rs::{FromDer as _, Oid};
use x509_parser::objects::{oid_registry, oid2sn};
use x509_parser::prelude::{ParsedExtension, X509Certificate};
use zeroize::Zeroizing;

use super::{Error, Purpose, der};

pub(crate) type Certificates = Vec<CertificateDer<'static>>;

/// A certificate with its key, and any certificates that came with it.
pub(crate) struct Identity {
    leaf: CertificateDer<'static>,
    others: Certificates,
    key: PrivateKeyDer<'static>,
}

/// The files with which a node presents a verified certificate.
pub(crate) struct Verified {
    /// The certificate and its intermediates, in PEM form.
    pub(crate) chain: String,
    pub(crate) key: Zeroizing<String>,
    /// When the first certificate of the chain, including the root, expires.
    pub(crate) expires: OffsetDateTime,
}

impl Identity {
    /// Finds the certificate that belongs to `key`.
    pub(crate) fn new(all: Certificates, key: PrivateKeyDer<'static>) -> Result<Self, Error> {
        let signer = tls::signing_key(&key).map_err(|_| Error::UnsupportedKey)?;
        let mut others = pem::leaf_first(all, &key);
        let leaf = others.first().ok_or(Error::KeyMismatch)?;
        if Some(der::parse(leaf)?.public_key().raw) != signer.public_key().as_deref() {
            return Err(Error::KeyMismatch);
        }
        Ok(Self { leaf: others.remove(0), others, key })
    }

    /// Parses a certificate file and a key file.
    pub(crate) fn parse(certificates: &[u8], key: &[u8]) -> Result<Self, Error> {
        Self::new(parse_certificates(certificates)?, parse_key(key)?)
    }

    pub(crate) fn leaf(&self) -> &CertificateDer<'static> {
        &self.leaf
    }

    /// Returns whether the certificate covers a DNS name or an IP address.
    pub(crate) fn covers(&self, name: &str) -> bool {
        let Ok(name) = ServerName::try_from(name) else { return false };
        let parsed = ParsedCertificate::try_from(&self.leaf);
        parsed.and_then(|leaf| verify_server_name(&leaf, &name)).is_ok()
    }

    /// Checks that whoever trusts `trusted` accepts the certificate for its purpose and all `names`. Missing
    /// intermediates are taken from `known`.
    pub(crate) fn verify(
        &self,
        purpose: Purpose,
        names: &[String],
        trusted: &[CertificateDer<'static>],
        known: &[CertificateDer<'static>],
    ) -> Result<Verified, Error> {
        if let Some(name) = names.iter().find(|name| !self.covers(name)) {
            return Err(Error::MissingName(name.clone()));
        }
        let usage = der::parse(&self.leaf)?.key_usage().ok().flatten().map(|usage| *usage.value);
        if usage.is_some_and(|usage| !usage.digital_signature()) {
            return Err(Error::MissingUsage("digitalSignature"));
        }
        let mut chain = path(&self.leaf, &[&self.others, known, trusted].concat())?;
        let expires = check_validity(&chain)?;
        // Whoever trusts the root has it.
        chain.retain(|one| *one == self.leaf || !is_root(one));
        handshake(purpose, &chain, &names[0], trusted)?;
        let label = match self.key {
            PrivateKeyDer::Pkcs1(_) => "RSA PRIVATE KEY",
            PrivateKeyDer::Sec1(_) => "EC PRIVATE KEY",
            _ => "PRIVATE KEY",
        };
        let key = der::pem(label, self.key.secret_der()).into();
        Ok(Verified { chain: to_pem(&chain), key, expires })
    }
}

/// Parses certificates in PEM form, or a single one in DER form.
pub(crate) fn parse_certificates(file: &[u8]) -> Result<Certificates, Error> {
    if der::parse(file).is_ok() {
        return Ok(vec![file.to_vec().into()]);
    }
    let certificates = pem::parse_certificates(file)?;
    for certificate in &certificates {
        der::parse(certificate)?;
    }
    Ok(certificates)
}

/// Parses a PKCS #8, PKCS #1 or SEC 1 key, in PEM or DER form.
pub(crate) fn parse_key(file: &[u8]) -> Result<PrivateKeyDer<'static>, Error> {
    match PrivateKeyDer::try_from(file) {
        // rustls looks only at the first bytes, and takes a PKCS #12 file for a key.
        Ok(key) if pem::OtherContent::container(file).is_none() => Ok(key.clone_key()),
        _ => Ok(pem::parse_private_key(file)?),
    }
}

pub(crate) fn to_pem(certificates: &[CertificateDer<'_>]) -> String {
    certificates.iter().map(|one| der::pem("CERTIFICATE", one)).collect()
}

/// Returns when the first of a CA and its issuers in `known` expires. Fails unless all of them are valid now.
pub(crate) fn ca_expires(
    ca: &CertificateDer<'static>,
    known: &[CertificateDer<'static>],
) -> Result<OffsetDateTime, Error> {
    check_validity(&path(ca, known)?)
}

/// Returns a certificate, followed by its issuers as far as `known` has them.
fn path(
    first: &CertificateDer<'static>,
    known: &[CertificateDer<'static>],
) -> Result<Certificates, Error> {
    let mut path = vec![first.clone()];
    let mut last = first;
    while !is_root(last) {
        let child = der::parse(last)?;
        // A renewed CA can be listed beside its expired certificate.
        let issuer = known
            .iter()
            .filter(|one| !path.contains(one))
            .filter_map(|one| Some((one, der::parse(one).ok()?)))
            .filter(|(_, parsed)| may_have_issued(parsed, &child))
            .max_by_key(|(_, parsed)| (parsed.validity().is_valid(), parsed.validity().not_after));
        let Some((issuer, _)) = issuer else { break };
        path.push(issuer.clone());
        last = issuer;
    }
    Ok(path)
}

fn is_root(certificate: &CertificateDer<'_>) -> bool {
    der::parse(certificate).is_ok_and(|parsed| may_have_issued(&parsed, &parsed))
}

/// Compares names and key identifiers. Only the handshake verifies signatures.
fn may_have_issued(ca: &X509Certificate<'_>, child: &X509Certificate<'_>) -> bool {
    let own = ca.extensions().iter().find_map(|one| match one.parsed_extension() {
        ParsedExtension::SubjectKeyIdentifier(id) => Some(id.0),
        _ => None,
    });
    let named = child.extensions().iter().find_map(|one| match one.parsed_extension() {
        ParsedExtension::AuthorityKeyIdentifier(id) => Some(id.key_identifier.as_ref()?.0),
        _ => None,
    });
    ca.subject().as_raw() == child.issuer().as_raw()
        && own.zip(named).is_none_or(|(own, named)| own == named)
}

/// Returns the earliest expiry. Unlike browsers and curl, rustls ignores the validity of a trusted CA.
fn check_validity(chain: &[CertificateDer<'_>]) -> Result<OffsetDateTime, Error> {
    let now = OffsetDateTime::now_utc();
    let mut expiries = Vec::new();
    for certificate in chain {
        let parsed = der::parse(certificate)?;
        let from = parsed.validity().not_before.to_datetime();
        let until = parsed.validity().not_after.to_datetime();
        if !(from..until).contains(&now) {
            let state = if now < from { "isn't valid yet" } else { "has expired" };
            let subject = parsed.subject().to_string();
            return Err(Error::Validity { subject, state, from: from.date(), until: until.date() });
        }
        expiries.push(until);
    }
    Ok(expiries.into_iter().min().expect("a chain has a certificate"))
}

/// Runs the verifiers of a TLS handshake. A node presents its peer certificate both as a server and as a client.
fn handshake(
    purpose: Purpose,
    chain: &[CertificateDer<'static>],
    name: &str,
    trusted: &[CertificateDer<'static>],
) -> Result<(), Error> {
    let name = ServerName::try_from(name).map_err(|_| Error::InvalidName(name.to_owned()))?;
    let mut roots = RootCertStore::empty();
    for ca in trusted {
        roots.add(ca.clone()).map_err(|error| rejection(error, "keyCertSign"))?;
    }
    let roots = Arc::new(roots);
    let provider = tls::provider();
    let now = UnixTime::now();
    let servers = WebPkiServerVerifier::builder_with_provider(roots.clone(), provider.clone());
    let servers = servers.build().map_err(|_| Error::Untrusted)?;
    let as_server = servers.verify_server_cert(&chain[0], &chain[1..], &name, &[], now);
    as_server.map_err(|error| rejection(error, "serverAuth"))?;
    if purpose == Purpose::Peer {
        let clients = WebPkiClientVerifier::builder_with_provider(roots, provider);
        let clients = clients.build().map_err(|_| Error::Untrusted)?;
        let as_client = clients.verify_client_cert(&chain[0], &chain[1..], now);
        as_client.map_err(|error| rejection(error, "clientAuth"))?;
    }
    Ok(())
}

/// Puts a verifier's error into words. rustls prints many of them as Rust values.
fn rejection(error: rustls::Error, usage: &'static str) -> Error {
    use CertificateError::*;
    let rustls::Error::InvalidCertificate(error) = error else {
        return Error::Rejected(error.to_string());
    };
    match error {
        UnknownIssuer | BadSignature => Error::Untrusted,
        InvalidPurpose | InvalidPurposeContext { .. } => Error::MissingUsage(usage),
        UnsupportedSignatureAlgorithmContext { signature_algorithm_id, .. }
        | UnsupportedSignatureAlgorithmForPublicKeyContext { signature_algorithm_id, .. } => {
            Error::UnsupportedSignature(algorithm_name(&signature_algorithm_id))
        }
        Other(other) => Error::Rejected(in_words(&other.0.to_string())),
        other => Error::Rejected(in_words(&other.to_string())),
    }
}

fn algorithm_name(identifier: &[u8]) -> String {
    let Ok((_, oid)) = Oid::from_der(identifier) else { return "an unknown algorithm".to_owned() };
    oid2sn(&oid, oid_registry()).map_or_else(|_| oid.to_id_string(), str::to_owned)
}

/// Turns the name of a variant, such as `NameConstraintViolation`, into words. A sentence stays as it is.
fn in_words(text: &str) -> String {
    if !text.starts_with(char::is_uppercase) {
        return text.to_owned();
    }
    let mut words = String::new();
    for letter in text.chars().take_while(char::is_ascii_alphanumeric) {
        if letter.is_uppercase() && !words.is_empty() {
            words.push(' ');
        }
        words.push(letter.to_ascii_lowercase());
    }
    words
}
