//! Builds and validates the path from a leaf certificate to a trusted CA (RFC 5280 §6.1).
//!
//! webpki can't do this for government PKIs: it rejects critical policy extensions, and name constraints on
//! directory names and email addresses, which cross-certificates contain (ADR 0055).

use std::collections::BTreeSet;

use x509_cert::Version;
use x509_cert::der::oid::db::rfc5280::ID_KP_CLIENT_AUTH;
use x509_cert::der::oid::{AssociatedOid, ObjectIdentifier};
use x509_cert::ext::pkix::{
    BasicConstraints, CertificatePolicies, CrlDistributionPoints, ExtendedKeyUsage,
    InhibitAnyPolicy, KeyUsage, KeyUsages, NameConstraints, PolicyConstraints, PolicyMappings,
    SubjectAltName,
};

use super::error::CertificateError;
use super::x509::ParsedCertificate;
use super::{name_constraints, policies};

/// Maximum number of intermediates in a path. Longer paths aren't considered.
const INTERMEDIATES_MAX: usize = 8;
/// Maximum number of signatures that one search verifies, after which it fails.
const SIGNATURES_MAX: usize = 100;
/// The extensions that are enforced. A certificate with any other critical extension is rejected.
const ENFORCED: [ObjectIdentifier; 10] = [
    BasicConstraints::OID,
    CertificatePolicies::OID,
    CrlDistributionPoints::OID,
    ExtendedKeyUsage::OID,
    InhibitAnyPolicy::OID,
    KeyUsage::OID,
    NameConstraints::OID,
    PolicyConstraints::OID,
    PolicyMappings::OID,
    SubjectAltName::OID,
];

/// A depth-first search for a valid path. Cross-certification allows several, and only some may be valid.
pub(super) struct PathSearch<'a> {
    authorities: &'a [ParsedCertificate],
    intermediates: Vec<&'a ParsedCertificate>,
    required_policies: &'a [ObjectIdentifier],
    now_ms: u64,
    signatures: usize,
    /// Why the first path that reached a trusted CA is invalid.
    error: Option<CertificateError>,
}

impl<'a> PathSearch<'a> {
    pub(super) fn new(
        authorities: &'a [ParsedCertificate],
        intermediates: Vec<&'a ParsedCertificate>,
        required_policies: &'a [ObjectIdentifier],
        now_ms: u64,
    ) -> Self {
        Self { authorities, intermediates, required_policies, now_ms, signatures: 0, error: None }
    }

    /// Returns the leaf certificate, the intermediates and the trusted CA, each signed by the next.
    pub(super) fn run(
        mut self,
        leaf: &'a ParsedCertificate,
    ) -> Result<Vec<&'a ParsedCertificate>, CertificateError> {
        if leaf.extension::<BasicConstraints>().is_some_and(|basic| basic.ca) {
            return Err(CertificateError::LeafIsCa);
        }
        let mut path = vec![leaf];
        if self.extend(&mut path) {
            return Ok(path);
        }
        Err(match self.error {
            Some(error) => error,
            None if self.signatures > SIGNATURES_MAX => CertificateError::TooManyPaths,
            None => CertificateError::Untrusted,
        })
    }

    /// Completes `path`, or leaves it unchanged and returns `false`.
    fn extend(&mut self, path: &mut Vec<&'a ParsedCertificate>) -> bool {
        let last = path[path.len() - 1];
        for authority in self.authorities {
            if self.has_issued(authority, last) {
                path.push(authority);
                match self.validate(path) {
                    Ok(()) => return true,
                    Err(error) => drop(self.error.get_or_insert(error)),
                }
                path.pop();
            }
        }
        if path.len() > INTERMEDIATES_MAX {
            return false;
        }
        for position in 0..self.intermediates.len() {
            let issuer = self.intermediates[position];
            if !path.iter().any(|known| known.is_same_ca(issuer)) && self.has_issued(issuer, last) {
                path.push(issuer);
                if self.extend(path) {
                    return true;
                }
                path.pop();
            }
        }
        false
    }

    fn has_issued(&mut self, issuer: &ParsedCertificate, certificate: &ParsedCertificate) -> bool {
        if issuer.fields.subject != certificate.fields.issuer {
            return false;
        }
        self.signatures += 1;
        self.signatures <= SIGNATURES_MAX && issuer.has_signed(&certificate.der)
    }

    /// Validates a path whose signatures are verified.
    fn validate(&self, path: &[&ParsedCertificate]) -> Result<(), CertificateError> {
        let (authority, certificates) = path.split_last().expect("a path ends with a CA");
        if !authority.validity_ms().contains(&self.now_ms) {
            return Err(CertificateError::AuthorityNotCurrent);
        }
        for (depth, certificate) in certificates.iter().enumerate() {
            let subject = &certificate.fields.subject;
            let validity = certificate.validity_ms();
            if self.now_ms >= validity.end {
                return Err(CertificateError::Expired { subject: subject.clone() });
            }
            if self.now_ms < validity.start {
                return Err(CertificateError::NotYetValid { subject: subject.clone() });
            }
            check_extensions(certificate)?;
            if depth > 0 {
                check_issuer(certificate, &certificates[1..depth])?;
            }
        }
        // A self-signed certificate that is itself trusted needn't be a CA.
        if path[0].der != authority.der {
            check_authority(authority, &certificates[1..])?;
        }
        name_constraints::check(path)?;
        policies::check(certificates, self.required_policies)
    }
}

/// Checks that the gateway can enforce everything that a certificate requires.
pub(super) fn check_extensions(certificate: &ParsedCertificate) -> Result<(), CertificateError> {
    let subject = &certificate.fields.subject;
    if certificate.fields.version != Version::V3 || !certificate.has_one_signature_algorithm() {
        return Err(CertificateError::NotVersion3 { subject: subject.clone() });
    }
    let mut seen = BTreeSet::new();
    for extension in certificate.fields.extensions.iter().flatten() {
        let id = extension.extn_id;
        if !seen.insert(id) {
            return Err(CertificateError::DuplicateExtension { subject: subject.clone(), id });
        }
        if extension.critical && !ENFORCED.contains(&id) {
            return Err(CertificateError::UnsupportedExtension { subject: subject.clone(), id });
        }
    }
    certificate.checked_extension::<BasicConstraints>()?;
    // Distribution points that can't be read must not pass for a certificate without any.
    certificate.checked_extension::<CrlDistributionPoints>().map(drop)
}

/// Checks the restrictions that a trusted CA states. Old roots have no extensions, so none is required.
fn check_authority(
    authority: &ParsedCertificate,
    below: &[&ParsedCertificate],
) -> Result<(), CertificateError> {
    if let Some(basic) = authority.extension() {
        check_basic_constraints(authority, Some(basic), below)?;
    }
    if authority.extension::<KeyUsage>().is_some_and(|usage| !usage.key_cert_sign()) {
        return Err(CertificateError::AuthorityKeyUsage {
            authority: authority.fields.subject.clone(),
        });
    }
    Ok(())
}

/// Checks that `issuer` may issue client certificates through the intermediates `below` it.
fn check_issuer(
    issuer: &ParsedCertificate,
    below: &[&ParsedCertificate],
) -> Result<(), CertificateError> {
    let subject = &issuer.fields.subject;
    check_basic_constraints(issuer, issuer.checked_extension()?, below)?;
    if !issuer.permits(KeyUsages::KeyCertSign) {
        return Err(CertificateError::IssuerKeyUsage);
    }
    let purposes = issuer.checked_extension::<ExtendedKeyUsage>()?;
    if purposes.is_some_and(|purposes| !purposes.0.contains(&ID_KP_CLIENT_AUTH)) {
        return Err(CertificateError::IssuerLacksClientAuth { issuer: subject.clone() });
    }
    Ok(())
}

fn check_basic_constraints(
    issuer: &ParsedCertificate,
    basic: Option<BasicConstraints>,
    below: &[&ParsedCertificate],
) -> Result<(), CertificateError> {
    let subject = &issuer.fields.subject;
    let basic = basic.filter(|basic| basic.ca);
    let basic = basic.ok_or_else(|| CertificateError::IssuerNotCa { issuer: subject.clone() })?;
    let length = below.iter().filter(|intermediate| !intermediate.is_self_issued()).count();
    if basic.path_len_constraint.is_some_and(|length_max| length > usize::from(length_max)) {
        return Err(CertificateError::PathTooLong { issuer: subject.clone() });
    }
    Ok(())
}
