//! A provider's trusted CAs, and its requirements for a holder's certificate.

use rustls::pki_types::CertificateDer;
use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::der::oid::db::rfc5280::ID_KP_CLIENT_AUTH;
use x509_cert::ext::pkix::KeyUsages;

use super::Settings;
use super::error::CertificateError;
use super::path::{PathSearch, check_extensions};
use super::x509::{ParsedCertificate, read_certificates};
use crate::Finding;
use crate::error::InvalidSetting;

/// Maximum number of certificates that a client may present. A longer chain is rejected.
const PRESENTED_MAX: usize = 8;

pub(super) struct TrustStore {
    authorities: Vec<ParsedCertificate>,
    intermediates: Vec<ParsedCertificate>,
    policies: Vec<ObjectIdentifier>,
    purposes: Vec<ObjectIdentifier>,
}

impl TrustStore {
    pub(super) fn new(settings: &Settings) -> Result<Self, InvalidSetting> {
        let authorities = read_certificates("authorities_pem", &settings.authorities_pem)?;
        if authorities.is_empty() {
            let why = "is empty: provide at least one CA certificate";
            return Err(InvalidSetting::new("authorities_pem", why));
        }
        let mut purposes = identifiers("purposes", &settings.purposes)?;
        purposes.push(ID_KP_CLIENT_AUTH);
        Ok(Self {
            authorities,
            intermediates: read_certificates("intermediates_pem", &settings.intermediates_pem)?,
            policies: identifiers("policies", &settings.policies)?,
            purposes,
        })
    }

    /// Returns all root and intermediate CAs in the settings.
    pub(super) fn issuers(&self) -> Vec<ParsedCertificate> {
        [self.authorities.as_slice(), &self.intermediates].concat()
    }

    /// Returns the leaf certificate, the intermediates and the trusted CA, each signed by the next.
    pub(super) fn path(
        &self,
        presented: &[CertificateDer<'static>],
        now_ms: u64,
    ) -> Result<Vec<ParsedCertificate>, CertificateError> {
        let (holder, sent) = presented
            .split_first()
            .filter(|_| presented.len() <= PRESENTED_MAX)
            .ok_or(CertificateError::ChainLength { length_max: PRESENTED_MAX })?;
        let holder = ParsedCertificate::new(holder)?;
        // Clients also send certificates that aren't part of the path, so an unreadable one isn't an error.
        let sent: Vec<_> = sent.iter().filter_map(|der| ParsedCertificate::new(der).ok()).collect();
        let is_known =
            |one: &ParsedCertificate| self.intermediates.iter().any(|known| known.der == one.der);
        let candidates = self.intermediates.iter().chain(sent.iter().filter(|one| !is_known(one)));
        let search =
            PathSearch::new(&self.authorities, candidates.collect(), &self.policies, now_ms);
        let path = search.run(&holder)?;
        self.check_use(&holder)?;
        Ok(path.into_iter().cloned().collect())
    }

    fn check_use(&self, holder: &ParsedCertificate) -> Result<(), CertificateError> {
        if !holder.permits(KeyUsages::DigitalSignature) {
            return Err(CertificateError::KeyUsage);
        }
        let purposes = holder.purposes();
        match self.purposes.iter().find(|purpose| !purposes.contains(purpose)) {
            Some(missing) if *missing == ID_KP_CLIENT_AUTH => {
                Err(CertificateError::LacksClientAuth)
            }
            Some(missing) => Err(CertificateError::LacksPurpose(*missing)),
            None => Ok(()),
        }
    }

    /// Reports the intermediates that can't be part of any path.
    pub(super) fn check(&self) -> Vec<Finding> {
        let issuers = self.issuers();
        let check = |intermediate: &ParsedCertificate| {
            let subject = &intermediate.fields.subject;
            let name = &intermediate.fields.issuer;
            let mut named = issuers.iter().filter(|issuer| issuer.fields.subject == *name);
            match check_extensions(intermediate) {
                Err(why) => Some(Finding::failed(format!("{why}: remove or replace it"))),
                Ok(()) if named.any(|issuer| issuer.has_signed(&intermediate.der)) => None,
                Ok(()) => Some(Finding::warning(format!(
                    "no CA in the settings signed {subject} with a supported algorithm: add the certificate of {name}"
                ))),
            }
        };
        self.intermediates.iter().filter_map(check).collect()
    }
}

fn identifiers(
    setting: &'static str,
    texts: &[String],
) -> Result<Vec<ObjectIdentifier>, InvalidSetting> {
    let read = |text: &String| {
        // The parser overflows on a number that doesn't fit in 32 bits.
        let fits = text.trim().split('.').all(|arc| arc.parse::<u32>().is_ok());
        let identifier = fits.then(|| ObjectIdentifier::new(text.trim()).ok()).flatten();
        identifier.ok_or_else(|| {
            let why = format!("contains {text:?}: expected an OID such as 1.3.6.1.5.5.7.3.2");
            InvalidSetting::new(setting, why)
        })
    };
    texts.iter().map(read).collect()
}
