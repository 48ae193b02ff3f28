//! Name constraints (RFC 5280 §4.2.1.10). A name that can't be compared with a constraint of its form is rejected.

use std::mem::discriminant;

use reqwest::Url;
use x509_cert::attr::AttributeTypeAndValue;
use x509_cert::der::asn1::Ia5String;
use x509_cert::der::oid::db::rfc3280::EMAIL_ADDRESS;
use x509_cert::ext::pkix::constraints::name::GeneralSubtree;
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{NameConstraints, SubjectAltName};
use x509_cert::name::{Name, RelativeDistinguishedName};

use super::error::CertificateError;
use super::names::text;
use super::x509::ParsedCertificate;

/// Maximum number of comparisons between one CA's constraints and one certificate's names. More are rejected.
const COMPARISONS_MAX: usize = 1 << 16;

/// Checks each certificate of a path, leaf first, against the constraints of all CAs above it.
pub(super) fn check(path: &[&ParsedCertificate]) -> Result<(), CertificateError> {
    for (depth, authority) in path.iter().enumerate().skip(1) {
        let Some(constraints) = authority.checked_extension::<NameConstraints>()? else { continue };
        let permitted = constraints.permitted_subtrees.unwrap_or_default();
        let excluded = constraints.excluded_subtrees.unwrap_or_default();
        let intermediates = path[1..depth].iter().filter(|one| !one.is_self_issued());
        for certificate in path[..1].iter().chain(intermediates) {
            let names = names_of(certificate)?;
            if names.len() * (permitted.len() + excluded.len()) > COMPARISONS_MAX
                || !names.iter().all(|name| is_allowed(name, &permitted, &excluded))
            {
                return Err(CertificateError::NameNotPermitted {
                    subject: certificate.fields.subject.clone(),
                    authority: authority.fields.subject.clone(),
                });
            }
        }
    }
    Ok(())
}

fn names_of(certificate: &ParsedCertificate) -> Result<Vec<GeneralName>, CertificateError> {
    let alternative = certificate.checked_extension::<SubjectAltName>()?;
    let mut names = alternative.map(|names| names.0).unwrap_or_default();
    let subject = &certificate.fields.subject;
    if !subject.0.is_empty() {
        names.push(GeneralName::DirectoryName(subject.clone()));
    }
    let attributes = subject.0.iter().flat_map(|part| part.0.iter());
    for address in attributes.filter(|attribute| attribute.oid == EMAIL_ADDRESS) {
        let address = Ia5String::new(address.value.value());
        let address = address
            .map_err(|_| CertificateError::InvalidEmailAddress { subject: subject.clone() })?;
        names.push(GeneralName::Rfc822Name(address));
    }
    Ok(names)
}

fn is_allowed(
    name: &GeneralName,
    permitted: &[GeneralSubtree],
    excluded: &[GeneralSubtree],
) -> bool {
    let compare = |subtrees: &[GeneralSubtree]| -> Option<Vec<bool>> {
        let applicable = subtrees.iter().filter(|subtree| match (name, &subtree.base) {
            (GeneralName::OtherName(name), GeneralName::OtherName(base)) => {
                name.type_id == base.type_id
            }
            (name, base) => discriminant(name) == discriminant(base),
        });
        applicable.map(|subtree| is_within(name, subtree)).collect()
    };
    compare(permitted).is_some_and(|within| within.is_empty() || within.contains(&true))
        && compare(excluded).is_some_and(|within| !within.contains(&true))
}

/// Whether a name is in a subtree of the same form, or `None` if that can't be determined.
fn is_within(name: &GeneralName, subtree: &GeneralSubtree) -> Option<bool> {
    use GeneralName::{DirectoryName, DnsName, IpAddress, Rfc822Name, UniformResourceIdentifier};
    if subtree.minimum != 0 || subtree.maximum.is_some() {
        return None;
    }
    match (name, &subtree.base) {
        (DirectoryName(name), DirectoryName(base)) => starts_with(name, base),
        (DnsName(name), DnsName(base)) => {
            let name = name.as_str();
            let base = base.as_str();
            Some(matches_host(name, base)? || matches_host(name, &format!(".{base}"))?)
        }
        (Rfc822Name(name), Rfc822Name(base)) => {
            let (mailbox, host) = name.as_str().rsplit_once('@')?;
            let (only, base) = base.as_str().rsplit_once('@').unwrap_or(("", base.as_str()));
            Some(
                matches_host(host, base)?
                    && (only.is_empty() || only.eq_ignore_ascii_case(mailbox)),
            )
        }
        (UniformResourceIdentifier(name), UniformResourceIdentifier(base)) => {
            matches_host(Url::parse(name.as_str()).ok()?.domain()?, base.as_str())
        }
        (IpAddress(address), IpAddress(base)) => {
            let address = address.as_bytes();
            let base = base.as_bytes();
            let (network, mask) = base.split_at(base.len() / 2);
            let mut bytes = address.iter().zip(network).zip(mask);
            (matches!(address.len(), 4 | 16) && matches!(base.len(), 8 | 32)).then(|| {
                address.len() == network.len() && bytes.all(|((a, b), mask)| (a ^ b) & mask == 0)
            })
        }
        _ => None,
    }
}

/// Whether a host is `base`, or is below a `base` that starts with a period. An empty `base` matches every host.
fn matches_host(host: &str, base: &str) -> Option<bool> {
    // Another spelling of an excluded host, such as one with a final period, must not escape the comparison.
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_*".contains(&byte);
    let is_valid = host.split('.').all(|label| !label.is_empty() && label.bytes().all(is_plain));
    let host = host.to_ascii_lowercase();
    let base = base.to_ascii_lowercase();
    is_valid.then(|| {
        base.is_empty() || host == base || (base.starts_with('.') && host.ends_with(&base))
    })
}

fn starts_with(name: &Name, base: &Name) -> Option<bool> {
    let normalized = |parts: &[RelativeDistinguishedName]| -> Option<Vec<Vec<_>>> {
        let attribute = |attribute: &AttributeTypeAndValue| {
            // Case, white space and the string type are insignificant (§7.1).
            let value =
                text(&attribute.value).filter(|value| !value.contains('\0'))?.to_lowercase();
            Some((attribute.oid, value.split_whitespace().collect::<Vec<_>>().join(" ")))
        };
        let part = |part: &RelativeDistinguishedName| {
            let mut attributes = part.0.iter().map(attribute).collect::<Option<Vec<_>>>()?;
            attributes.sort();
            Some(attributes)
        };
        parts.iter().map(part).collect()
    };
    let Some(start) = name.0.get(..base.0.len()) else { return Some(false) };
    Some(start == base.0 || normalized(start)? == normalized(&base.0)?)
}
