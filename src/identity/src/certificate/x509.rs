//! Certificate parsing and signature verification.

use std::fmt::Display;
use std::ops::Range;
use std::time::Duration;

use peat_gateway_crypto::{sha256, tls};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer};
use x509_cert::der::asn1::{AnyRef, BitStringRef};
use x509_cert::der::oid::{AssociatedOid, ObjectIdentifier};
use x509_cert::der::{self, Decode, DecodeOwned, Encode, Reader, SliceReader};
use x509_cert::ext::pkix::name::GeneralName;
use x509_cert::ext::pkix::{CertificatePolicies, ExtendedKeyUsage, KeyUsage, KeyUsages};
use x509_cert::{Certificate, TbsCertificate};

use super::error::{CertificateError, PemError};
use crate::error::InvalidSetting;

/// Maximum length of a URL in a certificate. A longer one is ignored.
const URL_BYTES_MAX: usize = 2048;

/// A certificate's original DER encoding and its parsed fields.
#[derive(Clone)]
pub(super) struct ParsedCertificate {
    pub(super) der: CertificateDer<'static>,
    pub(super) fields: TbsCertificate,
}

impl ParsedCertificate {
    pub(super) fn new(der: &[u8]) -> Result<Self, CertificateError> {
        let certificate = Certificate::from_der(der).map_err(CertificateError::NotX509)?;
        Ok(Self { der: der.to_vec().into(), fields: certificate.tbs_certificate })
    }

    /// Returns an extension if it occurs exactly once and is well-formed.
    pub(super) fn extension<T: DecodeOwned + AssociatedOid>(&self) -> Option<T> {
        self.fields.get().ok().flatten().map(|(_, extension)| extension)
    }

    /// Returns an extension, or an error if it is present but can't be read.
    pub(super) fn checked_extension<T: DecodeOwned + AssociatedOid>(
        &self,
    ) -> Result<Option<T>, CertificateError> {
        let found = self.fields.get().map_err(|_| CertificateError::MalformedExtension {
            subject: self.fields.subject.clone(),
            id: T::OID,
        })?;
        Ok(found.map(|(_, extension)| extension))
    }

    pub(super) fn is_self_issued(&self) -> bool {
        self.fields.subject == self.fields.issuer
    }

    /// Whether both certificates have the same key and subject, as a root and its cross-certificate do.
    pub(super) fn is_same_ca(&self, other: &Self) -> bool {
        self.key() == other.key() && self.fields.subject == other.fields.subject
    }

    /// Returns a hash of what [`ParsedCertificate::is_same_ca`] compares, in hex.
    pub(super) fn ca_id(&self) -> String {
        let subject = self.fields.subject.to_der().unwrap_or_default();
        hex::encode(sha256::digest([&subject, self.key()].concat()))
    }

    /// Whether the unsigned copy of the signature algorithm matches the signed one (RFC 5280 §4.1.1.2).
    pub(super) fn has_one_signature_algorithm(&self) -> bool {
        let inner = self.fields.signature.to_der().unwrap_or_default();
        let outer = Signed::parse(&self.der).map(|signed| signed.algorithm);
        outer.is_ok_and(|outer| AnyRef::from_der(&inner).is_ok_and(|inner| inner.value() == outer))
    }

    /// A certificate without the extension `keyUsage` permits every use (RFC 5280 §4.2.1.3).
    pub(super) fn permits(&self, usage: KeyUsages) -> bool {
        let stated = self.fields.get::<KeyUsage>();
        stated.is_ok_and(|stated| stated.is_none_or(|(_, usages)| usages.0.contains(usage)))
    }

    pub(super) fn purposes(&self) -> Vec<ObjectIdentifier> {
        self.extension::<ExtendedKeyUsage>().map(|usage| usage.0).unwrap_or_default()
    }

    pub(super) fn policies(&self) -> Vec<ObjectIdentifier> {
        let policies = self.extension::<CertificatePolicies>().into_iter().flat_map(|all| all.0);
        policies.map(|policy| policy.policy_identifier).collect()
    }

    /// Returns the Unix times at which the certificate is valid. X.509 includes the whole last second.
    pub(super) fn validity_ms(&self) -> Range<u64> {
        let validity = self.fields.validity;
        millis(validity.not_before.to_unix_duration())
            ..millis(validity.not_after.to_unix_duration()) + 1000
    }

    pub(super) fn key(&self) -> &[u8] {
        self.fields.subject_public_key_info.subject_public_key.raw_bytes()
    }

    /// Whether this certificate's key signed a certificate, a CRL or an OCSP response.
    pub(super) fn has_signed(&self, der: &[u8]) -> bool {
        Signed::parse(der).is_ok_and(|signed| {
            self.verifies(Some(signed.algorithm), signed.content, signed.signature)
        })
    }

    /// Verifies a signature with this certificate's key. Without an `algorithm`, every algorithm that
    /// is compatible with the key is tried.
    pub(super) fn verifies(
        &self,
        algorithm: Option<&[u8]>,
        message: &[u8],
        signature: &[u8],
    ) -> bool {
        let Ok(key) = self.fields.subject_public_key_info.to_der() else { return false };
        let key = SubjectPublicKeyInfoDer::from(key);
        let Ok(key) = webpki::RawPublicKeyEntity::try_from(&key) else { return false };
        tls::signature_algorithms()
            .all
            .iter()
            .filter(|known| {
                algorithm.is_none_or(|named| known.signature_alg_id().as_ref() == named)
            })
            .any(|known| key.verify_signature(*known, message, signature).is_ok())
    }
}

/// The first three fields of a certificate, CRL or OCSP response, as the signer encoded them.
pub(super) struct Signed<'a> {
    pub(super) content: &'a [u8],
    algorithm: &'a [u8],
    signature: &'a [u8],
}

impl<'a> Signed<'a> {
    pub(super) fn parse(der: &'a [u8]) -> der::Result<Self> {
        let mut reader = SliceReader::new(AnyRef::from_der(der)?.value())?;
        Ok(Self {
            content: reader.tlv_bytes()?,
            algorithm: AnyRef::decode(&mut reader)?.value(),
            signature: BitStringRef::decode(&mut reader)?.raw_bytes(),
        })
    }
}

/// Parses the PEM sections of one type, tolerating indentation and a byte order mark added by an editor.
pub(super) fn read_pem<T: PemObject>(text: &str, label: &'static str) -> Result<Vec<T>, PemError> {
    let lines: Vec<_> =
        text.lines().map(|line| line.trim_start_matches('\u{feff}').trim()).collect();
    let sections: Result<Vec<T>, _> = T::pem_slice_iter(lines.join("\n").as_bytes()).collect();
    let sections = sections.ok().filter(|found| !found.is_empty() || text.trim().is_empty());
    sections.ok_or(PemError { label })
}

/// Parses the certificates in a setting.
pub(super) fn read_certificates(
    setting: &'static str,
    pem: &str,
) -> Result<Vec<ParsedCertificate>, InvalidSetting> {
    // Settings are stored in plaintext and returned to callers with read access.
    if pem.contains("PRIVATE KEY") {
        return Err(InvalidSetting::new(
            setting,
            "contains a private key: provide only certificates",
        ));
    }
    let invalid =
        |why: &dyn Display| InvalidSetting::new(setting, format!("can't be parsed: {why}"));
    let all: Vec<CertificateDer<'static>> =
        read_pem(pem, "CERTIFICATE").map_err(|why| invalid(&why))?;
    all.iter().map(|der| ParsedCertificate::new(der).map_err(|why| invalid(&why))).collect()
}

/// Returns the URL if the gateway can fetch it over HTTP. Certificates often contain LDAP URLs too.
pub(super) fn http_url(name: &GeneralName) -> Option<String> {
    let GeneralName::UniformResourceIdentifier(url) = name else { return None };
    let scheme = url.as_str().split_once(':')?.0.to_ascii_lowercase();
    (matches!(scheme.as_str(), "http" | "https") && url.as_str().len() <= URL_BYTES_MAX)
        .then(|| url.to_string())
}

pub(super) fn millis(duration: Duration) -> u64 {
    duration.as_secs() * 1000
}
