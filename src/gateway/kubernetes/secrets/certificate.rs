//! Creates a CA with one certificate, and reissues that certificate when its names change or it is about to expire.

use std::collections::BTreeSet;

use peat_gateway_host::pem;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, DnValue,
    ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, PublicKeyData,
    SanType, SerialNumber, SignatureAlgorithm, SigningKey,
};
use rustls::SignatureScheme;
use rustls::crypto::ring::sign::any_supported_type;
use rustls::sign::Signer;
use serde_json::Value;
use time::{Duration, OffsetDateTime};
use x509_parser::der_parser::asn1_rs::Tag;
use x509_parser::parse_x509_certificate;
use x509_parser::prelude::{GeneralName, ParsedExtension, X509Certificate};

use super::super::error::Cause;
use super::{field, random_bytes};

/// Lifetime of CAs and certificates.
const LIFETIME: Duration = Duration::days(3650);
/// A CA or certificate that expires within this time is due for renewal.
const RENEW_BEFORE: Duration = Duration::days(365);
/// Certificates are backdated by this much, for machines whose clocks are behind.
const CLOCK_SKEW_MAX: Duration = Duration::hours(1);

/// Keys of a TLS Secret, with their values in PEM form.
type Files = Vec<(&'static str, String)>;
type Result<T> = std::result::Result<T, Cause>;

/// What a certificate is for. Each purpose has its own CA, so that the API's certificate can't authenticate a peer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    Peer,
    Api,
}

impl Purpose {
    /// Returns the suffix of the Secret's name.
    pub(super) fn suffix(self) -> &'static str {
        match self {
            Self::Peer => "peer-tls",
            Self::Api => "api-tls",
        }
    }
}

/// Returns a new CA and a certificate for `names`.
pub(super) fn create(purpose: Purpose, names: &[String]) -> Result<Files> {
    let key = KeyPair::generate()?;
    let ca = ca_parameters(format!("peat-gateway {} CA", purpose.suffix()).into())?;
    let mut files = vec![("ca.crt", ca.self_signed(&key)?.pem()), ("ca.key", key.serialize_pem())];
    files.extend(issue(purpose, names, ca.not_after, &Issuer::new(ca, key))?);
    Ok(files)
}

/// Returns the keys of `secret` that have to change, which is usually none. The CA's key never changes.
///
/// Renewing the CA is optional, because it clears the expiry alert while clients still have the old `ca.crt`.
pub(super) fn refresh(
    purpose: Purpose,
    names: &[String],
    secret: &Value,
    may_renew_ca: bool,
) -> Result<Files> {
    if is_current(names, secret, may_renew_ca).unwrap_or(false) {
        return Ok(Files::new());
    }
    let bundle = field(secret, "ca.crt").ok_or("it has no ca.crt")?;
    let key = pem::parse_private_key(&field(secret, "ca.key").ok_or("it has no ca.key")?)?;
    let key = any_supported_type(&key)?;
    let certificates = pem::parse_certificates(&bundle)?;
    let public_key = key.public_key();
    let mut parsed = certificates.iter().filter_map(|der| parse_x509_certificate(der).ok());
    let (_, old) = parsed
        .find(|(_, ca)| Some(ca.public_key().raw) == public_key.as_deref())
        .ok_or("ca.key doesn't belong to ca.crt")?;
    let key = CaKey {
        signer: key
            .choose_scheme(&[SignatureScheme::ECDSA_NISTP256_SHA256])
            .ok_or("ca.key is not an ECDSA P-256 key, so the chart didn't generate it")?,
        public: old.public_key().subject_public_key.data.to_vec(),
    };

    let ca = same_identity(&old)?;
    let renewed = ca.self_signed(&key)?;
    // Verifiers compare issuer names byte by byte.
    if parse_x509_certificate(renewed.der())?.1.subject().as_raw() != old.subject().as_raw() {
        return Err(
            "the CA's subject is more than a common name, so the chart didn't generate it".into()
        );
    }
    let renews_ca = may_renew_ca && expires_soon(&old);
    let not_after = if renews_ca { ca.not_after } else { old.validity().not_after.to_datetime() };
    let mut files = issue(purpose, names, not_after, &Issuer::new(ca, key))?;
    if renews_ca {
        // A bundle also has CAs that the operator added.
        let others =
            if certificates.len() > 1 { String::from_utf8(bundle)? } else { String::new() };
        files.push(("ca.crt", renewed.pem() + &others));
    }
    Ok(files)
}

/// Returns whether the Secret has a certificate for exactly `names`, and no renewal is due.
fn is_current(names: &[String], secret: &Value, may_renew_ca: bool) -> Option<bool> {
    field(secret, "tls.key")?;
    let chain = pem::parse_certificates(&field(secret, "tls.crt")?).ok()?;
    let (_, leaf) = parse_x509_certificate(chain.first()?).ok()?;
    let bundle = pem::parse_certificates(&field(secret, "ca.crt")?).ok()?;
    let mut cas = bundle.iter().filter_map(|der| parse_x509_certificate(der).ok());
    let (_, ca) = cas.find(|(_, ca)| ca.subject() == leaf.issuer())?;
    let is_due = if expires_soon(&ca) { may_renew_ca } else { expires_soon(&leaf) };
    let alternatives = &leaf.subject_alternative_name().ok()??.value.general_names;
    let covered: BTreeSet<_> = alternatives
        .iter()
        .filter_map(|name| match name {
            GeneralName::DNSName(name) => Some(*name),
            _ => None,
        })
        .collect();
    let wanted: BTreeSet<_> = names.iter().map(String::as_str).collect();
    Some(!is_due && covered == wanted)
}

fn expires_soon(certificate: &X509Certificate<'_>) -> bool {
    certificate.validity().not_after.to_datetime() < OffsetDateTime::now_utc() + RENEW_BEFORE
}

/// Issues a certificate that expires with its CA, so that the certificate's expiry metric covers both.
fn issue(
    purpose: Purpose,
    names: &[String],
    not_after: OffsetDateTime,
    ca: &Issuer<'_, impl SigningKey>,
) -> Result<Files> {
    let mut leaf = parameters(format!("peat-gateway {}", purpose.suffix()).into())?;
    for name in names {
        let dns_name = name.as_str().try_into();
        let dns_name = dns_name.map_err(|_| format!("{name:?} is not an ASCII DNS name"))?;
        leaf.subject_alt_names.push(SanType::DnsName(dns_name));
    }
    leaf.not_after = not_after;
    leaf.is_ca = IsCa::ExplicitNoCa;
    leaf.use_authority_key_identifier_extension = true;
    leaf.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    leaf.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    if purpose == Purpose::Peer {
        leaf.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth);
    }
    let key = KeyPair::generate()?;
    Ok(vec![("tls.crt", leaf.signed_by(&key, ca)?.pem()), ("tls.key", key.serialize_pem())])
}

/// Returns the parameters of a CA with the name and the key identifier of `old`.
fn same_identity(old: &X509Certificate<'_>) -> Result<CertificateParams> {
    let name = old.subject().iter_common_name().next().ok_or("the CA has no common name")?;
    // Helm encodes the name as a PrintableString.
    let mut ca = ca_parameters(if name.attr_value().tag() == Tag::PrintableString {
        DnValue::PrintableString(name.as_str()?.try_into()?)
    } else {
        name.as_str()?.into()
    })?;
    for extension in old.extensions() {
        if let ParsedExtension::SubjectKeyIdentifier(id) = extension.parsed_extension() {
            ca.key_identifier_method = KeyIdMethod::PreSpecified(id.0.to_vec());
        }
    }
    Ok(ca)
}

fn ca_parameters(name: DnValue) -> Result<CertificateParams> {
    let mut ca = parameters(name)?;
    ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    ca.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(ca)
}

fn parameters(name: DnValue) -> Result<CertificateParams> {
    let now = OffsetDateTime::now_utc();
    let mut parameters = CertificateParams::default();
    parameters.distinguished_name = DistinguishedName::new();
    parameters.distinguished_name.push(DnType::CommonName, name);
    // The default is derived from the key, so a renewed CA would reuse its serial number.
    parameters.serial_number = Some(SerialNumber::from_slice(&random_bytes::<16>()?));
    parameters.not_before = now - CLOCK_SKEW_MAX;
    parameters.not_after = now + LIFETIME;
    Ok(parameters)
}

/// An existing CA's key. `KeyPair` reads only PKCS #8, and Helm writes SEC 1.
struct CaKey {
    signer: Box<dyn Signer>,
    public: Vec<u8>,
}

impl PublicKeyData for CaKey {
    fn der_bytes(&self) -> &[u8] {
        &self.public
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        &rcgen::PKCS_ECDSA_P256_SHA256
    }
}

impl SigningKey for CaKey {
    fn sign(&self, message: &[u8]) -> std::result::Result<Vec<u8>, rcgen::Error> {
        self.signer.sign(message).map_err(|_| rcgen::Error::RemoteKeyError)
    }
}
