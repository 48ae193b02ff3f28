//! Certificate revocation lists (RFC 5280 §5), parsed as a stream into an index of serial numbers.
//!
//! ```text
//!   DER or PEM ──► pem ──► parse ──┬─► signature: a running digest, verified at the end
//!                                  └─► index: sorted runs of serial numbers, in a blob on disk
//! ```
//!
//! The CRL itself is never stored or held in memory (ADR 0055).

mod blob;
mod index;
mod parse;
mod pem;
mod signature;

use std::io;

pub(super) use blob::Blob;
pub use blob::CrlBudget;
use index::Header;
pub(super) use parse::{Head, Parser};
use x509_cert::der::Decode;
use x509_cert::ext::pkix::crl::dp::{DistributionPoint, Reasons};
use x509_cert::ext::pkix::name::{DistributionPointName, GeneralName};
use x509_cert::ext::pkix::{BasicConstraints, CrlDistributionPoints, IssuingDistributionPoint};

use super::cache::{DatedResponse, Status};
use super::crl_error::CrlError;
use super::x509::{ParsedCertificate, http_url};

/// The index of a CRL with a verified signature.
pub(super) struct Crl {
    /// The checksum of the index, in hex.
    pub(super) id: String,
    pub(super) header: Header,
    pub(super) issuer: ParsedCertificate,
    /// The subset of the issuer's certificates that the CRL covers.
    scope: Option<IssuingDistributionPoint>,
    pub(super) blob: Blob,
}

impl Crl {
    fn new(id: String, header: Header, blob: Blob) -> Result<Self, CrlError> {
        let bytes = |text: &String| hex::decode(text).map_err(CrlError::IndexHeader);
        let issuer =
            ParsedCertificate::new(&bytes(&header.issuer)?).map_err(CrlError::IndexIssuer)?;
        let scope = header.scope.as_ref().map(|scope| {
            let point = IssuingDistributionPoint::from_der(&bytes(scope)?).ok();
            point.filter(|point| !point.indirect_crl).ok_or(CrlError::UnsupportedScope)
        });
        Ok(Self { scope: scope.transpose()?, id, header, issuer, blob })
    }

    /// Opens an index that this node or another node wrote, and verifies its checksum. Blocks.
    pub(super) fn open(blob: Blob) -> Result<Self, CrlError> {
        let (id, header) = index::verify(&blob).map_err(CrlError::Unreadable)?;
        Self::new(id, header, blob)
    }

    /// Returns `value` with the CRL's validity period.
    pub(super) fn dated<T>(&self, value: T) -> DatedResponse<T> {
        DatedResponse::new(value, self.header.this_update_ms, self.header.next_update_ms)
    }

    /// Returns a certificate's status, or `None` if the CRL doesn't cover it. Reads from the disk.
    pub(super) fn status(
        &self,
        certificate: &ParsedCertificate,
        issuer: &ParsedCertificate,
    ) -> io::Result<Option<DatedResponse<Status>>> {
        if !self.issuer.is_same_ca(issuer) {
            return Ok(None);
        }
        let serial = certificate.fields.serial_number.as_bytes();
        let status = index::find(&self.blob, self.header.entries, serial)?;
        let is_covered = self.scope.as_ref().is_none_or(|scope| covers(scope, certificate));
        Ok((is_covered || status != Status::Good).then(|| self.dated(status)))
    }
}

/// Returns the URLs of a certificate's CRL distribution points.
pub(super) fn urls_of(certificate: &ParsedCertificate) -> Vec<String> {
    points_of(certificate).iter().flat_map(names_of).filter_map(http_url).collect()
}

fn points_of(certificate: &ParsedCertificate) -> Vec<DistributionPoint> {
    certificate.extension::<CrlDistributionPoints>().map(|all| all.0).unwrap_or_default()
}

fn names_of(point: &DistributionPoint) -> &[GeneralName] {
    match &point.distribution_point {
        Some(DistributionPointName::FullName(names)) => names,
        _ => &[],
    }
}

/// Whether the certificate's issuer publishes revocations for all reasons at this point (RFC 5280 §6.3.3).
fn is_complete(point: &DistributionPoint, certificate: &ParsedCertificate) -> bool {
    let issuer = GeneralName::DirectoryName(certificate.fields.issuer.clone());
    point.reasons.is_none_or(|reasons| (reasons | Reasons::Unused).is_full())
        && point.crl_issuer.as_ref().is_none_or(|signers| signers.contains(&issuer))
}

/// Whether a CRL with this scope would list the certificate if it were revoked.
fn covers(scope: &IssuingDistributionPoint, certificate: &ParsedCertificate) -> bool {
    let is_authority = certificate.extension::<BasicConstraints>().is_some_and(|basic| basic.ca);
    let is_other_kind =
        if is_authority { scope.only_contains_user_certs } else { scope.only_contains_ca_certs };
    let is_named = match &scope.distribution_point {
        None => true,
        Some(DistributionPointName::FullName(names)) => points_of(certificate)
            .iter()
            .filter(|point| is_complete(point, certificate))
            .flat_map(names_of)
            .any(|name| names.contains(name)),
        Some(DistributionPointName::NameRelativeToCRLIssuer(_)) => false,
    };
    is_named
        && !is_other_kind
        && !scope.only_contains_attribute_certs
        && scope.only_some_reasons.is_none()
}
