//! Certificate revocation lists (RFC 5280 §5).

use std::collections::HashSet;
use std::sync::Arc;

use rustls::pki_types::CertificateRevocationListDer;
use rustls::pki_types::pem::PemObject;
use x509_cert::crl::CertificateList;
use x509_cert::der::Decode;
use x509_cert::der::oid::db::rfc5280::{
    ID_CE_DELTA_CRL_INDICATOR, ID_CE_ISSUING_DISTRIBUTION_POINT,
};
use x509_cert::ext::Extension;
use x509_cert::ext::pkix::name::{DistributionPointName, GeneralName};
use x509_cert::ext::pkix::{
    BasicConstraints, CrlDistributionPoints, IssuingDistributionPoint, KeyUsages,
};
use x509_cert::time::Time;

use super::cache::DatedResponse;
use super::x509::{ParsedCertificate, http_url, millis};

/// A CRL with a verified signature.
pub(super) struct Crl {
    pub(super) issuer: ParsedCertificate,
    /// The subset of the issuer's certificates that the CRL covers.
    scope: Option<IssuingDistributionPoint>,
    serials: HashSet<Box<[u8]>>,
}

impl Crl {
    /// Parses a DER or PEM CRL and verifies that one of `issuers` signed it.
    pub(super) fn read(
        bytes: &[u8],
        issuers: &[ParsedCertificate],
    ) -> Result<DatedResponse<Arc<Self>>, String> {
        let from_pem = CertificateRevocationListDer::from_pem_slice(bytes);
        let der = from_pem.as_deref().unwrap_or(bytes);
        let list = CertificateList::from_der(der)
            .map_err(|error| format!("it isn't a version 2 CRL ({error})"))?
            .tbs_cert_list;
        let issuer = issuers
            .iter()
            .filter(|issuer| {
                issuer.fields.subject == list.issuer && issuer.permits(KeyUsages::CRLSign)
            })
            .find(|issuer| issuer.has_signed(der))
            .ok_or("the CRL isn't signed by a CA in authorities_pem or intermediates_pem")?;
        let scope = scope(list.crl_extensions.as_deref().unwrap_or_default())?;
        let revoked = list.revoked_certificates.iter().flatten();
        let serials = revoked.map(|entry| entry.serial_number.as_bytes().into()).collect();
        let time_ms = |time: Time| millis(time.to_unix_duration());
        let checked = Arc::new(Self { issuer: issuer.clone(), scope, serials });
        Ok(DatedResponse::new(checked, time_ms(list.this_update), list.next_update.map(time_ms)))
    }

    /// Whether the CRL revokes a certificate. Returns `None` if the CRL doesn't cover the certificate.
    pub(super) fn revokes(
        &self,
        certificate: &ParsedCertificate,
        issuer: &ParsedCertificate,
    ) -> Option<bool> {
        if self.issuer.key() != issuer.key() || self.issuer.fields.subject != issuer.fields.subject
        {
            return None;
        }
        if self.serials.contains(certificate.fields.serial_number.as_bytes()) {
            return Some(true);
        }
        self.scope.as_ref().is_none_or(|scope| covers(scope, certificate)).then_some(false)
    }
}

/// Returns the URLs of a certificate's CRL distribution points.
pub(super) fn urls_of(certificate: &ParsedCertificate) -> Vec<String> {
    points_of(certificate).iter().filter_map(http_url).collect()
}

fn points_of(certificate: &ParsedCertificate) -> Vec<GeneralName> {
    let points = certificate.extension::<CrlDistributionPoints>().into_iter().flat_map(|all| all.0);
    let names = points.flat_map(|point| match point.distribution_point {
        Some(DistributionPointName::FullName(names)) => names,
        _ => Vec::new(),
    });
    names.collect()
}

fn scope(extensions: &[Extension]) -> Result<Option<IssuingDistributionPoint>, String> {
    let mut scope = None;
    for Extension { extn_id, critical, extn_value } in extensions {
        if *extn_id == ID_CE_ISSUING_DISTRIBUTION_POINT {
            let point = IssuingDistributionPoint::from_der(extn_value.as_bytes()).ok();
            let direct = point.filter(|point| !point.indirect_crl);
            scope =
                Some(direct.ok_or("the CRL is indirect or malformed: use the issuer's own CRL")?);
        } else if *critical || *extn_id == ID_CE_DELTA_CRL_INDICATOR {
            return Err(format!(
                "the CRL has the unsupported extension {extn_id}: use a complete CRL"
            ));
        }
    }
    Ok(scope)
}

/// Whether a CRL with this scope would list the certificate if it were revoked.
fn covers(scope: &IssuingDistributionPoint, certificate: &ParsedCertificate) -> bool {
    let is_authority = certificate.extension::<BasicConstraints>().is_some_and(|basic| basic.ca);
    let is_other_kind =
        if is_authority { scope.only_contains_user_certs } else { scope.only_contains_ca_certs };
    let is_named = match &scope.distribution_point {
        None => true,
        Some(DistributionPointName::FullName(names)) => {
            points_of(certificate).iter().any(|point| names.contains(point))
        }
        Some(DistributionPointName::NameRelativeToCRLIssuer(_)) => false,
    };
    is_named
        && !is_other_kind
        && !scope.only_contains_attribute_certs
        && scope.only_some_reasons.is_none()
}
