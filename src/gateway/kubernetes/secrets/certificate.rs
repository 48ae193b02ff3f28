//! Creates a CA with one certificate, and reissues that certificate when its names change or it is about to expire.

use std::collections::BTreeSet;
use std::net::IpAddr;

use peat_gateway_cli::pki;
use peat_gateway_cli::pki::{Ca, Purpose};
use peat_gateway_host::pem;
use serde_json::Value;
use time::{Duration, OffsetDateTime};
use x509_parser::parse_x509_certificate;
use x509_parser::prelude::GeneralName;

use super::super::error::Cause;
use super::field;

/// A CA or certificate that expires within this time is due for renewal.
const RENEW_BEFORE: Duration = Duration::days(365);

/// Keys of a TLS Secret, with their values in PEM form.
type Files = Vec<(&'static str, String)>;
type Result<T> = std::result::Result<T, Cause>;

/// Returns a new CA and a certificate for `names`.
pub(super) fn create(purpose: Purpose, names: &[String]) -> Result<Files> {
    let (ca, own) = Ca::generate(purpose)?;
    let mut files = vec![("ca.crt", own.certificate), ("ca.key", own.key)];
    files.extend(issue(&ca, purpose, names)?);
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
    let certificates = pem::parse_certificates(&bundle)?;
    let mut ca = match Ca::load(&certificates, &key) {
        Err(pki::Error::KeyMismatch) => return Err("ca.key doesn't belong to ca.crt".into()),
        loaded => loaded?,
    };
    let mut files = Files::new();
    if may_renew_ca && is_soon(ca.expires()) {
        // A bundle also has CAs that the operator added.
        let others =
            if certificates.len() > 1 { String::from_utf8(bundle)? } else { String::new() };
        files.push(("ca.crt", ca.renew()? + &others));
    }
    files.extend(issue(&ca, purpose, names)?);
    Ok(files)
}

fn issue(ca: &Ca, purpose: Purpose, names: &[String]) -> Result<Files> {
    let issued = ca.issue(purpose, names, ca.expires())?;
    Ok(vec![("tls.crt", issued.certificate), ("tls.key", issued.key)])
}

/// Returns whether the Secret has a certificate for `names` and no other DNS name, and no renewal is due.
fn is_current(names: &[String], secret: &Value, may_renew_ca: bool) -> Option<bool> {
    field(secret, "tls.key")?;
    let chain = pem::parse_certificates(&field(secret, "tls.crt")?).ok()?;
    let (_, leaf) = parse_x509_certificate(chain.first()?).ok()?;
    let bundle = pem::parse_certificates(&field(secret, "ca.crt")?).ok()?;
    let mut cas = bundle.iter().filter_map(|der| parse_x509_certificate(der).ok());
    let (_, ca) = cas.find(|(_, ca)| ca.subject() == leaf.issuer())?;
    let is_due = if is_soon(ca.validity().not_after.to_datetime()) {
        may_renew_ca
    } else {
        is_soon(leaf.validity().not_after.to_datetime())
    };
    let alternatives = &leaf.subject_alternative_name().ok()??.value.general_names;
    let wanted: BTreeSet<_> = names.iter().map(String::as_str).collect();
    let mut covered = BTreeSet::new();
    for alternative in alternatives {
        match alternative {
            GeneralName::DNSName(name) => covered.extend([*name]),
            GeneralName::IPAddress(bytes) => {
                covered.extend(wanted.iter().copied().filter(|name| is_address(name, bytes)));
            }
            _ => {}
        }
    }
    Some(!is_due && covered == wanted)
}

fn is_address(name: &str, bytes: &[u8]) -> bool {
    match name.parse() {
        Ok(IpAddr::V4(address)) => address.octets() == bytes,
        Ok(IpAddr::V6(address)) => address.octets() == bytes,
        Err(_) => false,
    }
}

fn is_soon(expiry: OffsetDateTime) -> bool {
    expiry < OffsetDateTime::now_utc() + RENEW_BEFORE
}
