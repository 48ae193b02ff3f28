//! Extracts the holder's name and claims from a certificate.

use rustls::pki_types::CertificateDer;
use serde_json::{Value, json};
use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::der::oid::db::rfc4519::{CN, O, OU};
use x509_cert::der::{Any, Tag, Tagged};
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;

use super::error::CertificateError;
use super::x509::ParsedCertificate;
use super::{NameFrom, Settings};
use crate::Claims;

const USER_PRINCIPAL_NAME: ObjectIdentifier =
    ObjectIdentifier::new_unwrap("1.3.6.1.4.1.311.20.2.3");
const EDIPI_DIGITS: usize = 10;

/// Returns the fields as claims. A field that the certificate lacks is omitted, so that rules see it as missing.
pub(super) fn claims(holder: &ParsedCertificate) -> Claims {
    let mut email = Vec::new();
    let mut upn = Vec::new();
    let mut dns = Vec::new();
    let mut uri = Vec::new();
    for name in holder.extension::<SubjectAltName>().into_iter().flat_map(|names| names.0) {
        match name {
            GeneralName::Rfc822Name(name) => email.push(name.to_string()),
            GeneralName::DnsName(name) => dns.push(name.to_string()),
            GeneralName::UniformResourceIdentifier(name) => uri.push(name.to_string()),
            GeneralName::OtherName(name) if name.type_id == USER_PRINCIPAL_NAME => {
                upn.extend(text(&name.value))
            }
            _ => {}
        }
    }
    let common_name = subject_values(holder, CN).pop();
    let dotted =
        |all: Vec<ObjectIdentifier>| all.iter().map(ToString::to_string).collect::<Value>();
    let fields = [
        ("subject", json!(holder.fields.subject.to_string())),
        ("issuer", json!(holder.fields.issuer.to_string())),
        ("serial", json!(hex::encode(holder.fields.serial_number.as_bytes()))),
        ("edipi", json!(common_name.as_deref().and_then(edipi))),
        ("common_name", json!(common_name)),
        ("organization", json!(subject_values(holder, O))),
        ("units", json!(units(holder))),
        ("email", json!(email)),
        ("upn", json!(upn)),
        ("dns", json!(dns)),
        ("uri", json!(uri)),
        ("policies", dotted(holder.policies())),
        ("purposes", dotted(holder.purposes())),
    ];
    let present = fields.into_iter().filter(|(_, value)| !value.is_null() && *value != json!([]));
    present.map(|(name, value)| (name.to_owned(), value)).collect()
}

/// Returns the subject that a chain's first certificate claims, without verifying anything.
pub fn claimed_subject(chain: &[CertificateDer<'_>]) -> Option<String> {
    Some(ParsedCertificate::new(chain.first()?).ok()?.fields.subject.to_string())
}

/// Returns the organizational units, which are used as the holder's groups.
pub(super) fn units(holder: &ParsedCertificate) -> Vec<String> {
    subject_values(holder, OU)
}

/// Who holds a certificate.
pub(super) struct HolderName {
    /// The value of the field that identifies the holder.
    pub(super) subject: String,
    /// The name that the settings map the subject to.
    pub(super) name: String,
}

/// Identifies the holder by the field that `name_from` selects.
pub(super) fn holder_name(
    claims: &Claims,
    settings: &Settings,
) -> Result<HolderName, CertificateError> {
    let field = match settings.name_from {
        NameFrom::Email => "email",
        NameFrom::Upn => "upn",
        NameFrom::CommonName => "common_name",
        NameFrom::Edipi => "edipi",
        NameFrom::Dns => "dns",
        NameFrom::Uri => "uri",
        NameFrom::Subject => "subject",
    };
    let value = claims
        .get(field)
        .and_then(|value| value.get(0).unwrap_or(value).as_str())
        .filter(|value| !value.is_empty() && !value.contains(char::is_control))
        .ok_or(CertificateError::NoHolderName { field })?;
    let mapped = settings.names.iter().find(|(from, _)| from.trim().eq_ignore_ascii_case(value));
    let name = mapped.map_or(value, |(_, name)| name.trim());
    Ok(HolderName { subject: value.to_owned(), name: name.to_owned() })
}

fn edipi(common_name: &str) -> Option<&str> {
    let (_, last) = common_name.rsplit_once('.')?;
    (last.len() == EDIPI_DIGITS && last.bytes().all(|byte| byte.is_ascii_digit())).then_some(last)
}

fn subject_values(holder: &ParsedCertificate, kind: ObjectIdentifier) -> Vec<String> {
    let parts = holder.fields.subject.0.iter().flat_map(|part| part.0.iter());
    parts.filter(|part| part.oid == kind).filter_map(|part| text(&part.value)).collect()
}

pub(super) fn text(value: &Any) -> Option<String> {
    if value.tag() == Tag::BmpString {
        let (pairs, _) = value.value().as_chunks();
        return char::decode_utf16(pairs.iter().map(|pair| u16::from_be_bytes(*pair)))
            .map(Result::ok)
            .collect();
    }
    String::from_utf8(value.value().to_vec()).ok()
}
