//! A CA that issues the nodes' certificates: a generated one, or the operator's.

use peat_gateway_crypto::tls;
use peat_gateway_host::pem;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose, PublicKeyData, SanType, SerialNumber,
    SignatureAlgorithm, SigningKey,
};
use rustls::SignatureScheme;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::Signer;
use time::{Duration, OffsetDateTime};
use x509_parser::prelude::{ParsedExtension, X509Certificate, X509Version};

use super::{Error, Pair, Purpose, der, random_bytes};

/// Lifetime of generated CAs, and maximum lifetime of certificates.
const LIFETIME: Duration = Duration::days(3650);
/// Certificates are backdated by this much, for machines whose clocks are behind.
const CLOCK_SKEW_MAX: Duration = Duration::hours(1);
/// The position of the issuer among the signed fields of a certificate (RFC 5280, section 4.1).
const ISSUER_FIELD: usize = 3;
/// The position of the subject among those fields.
const SUBJECT_FIELD: usize = 5;
/// The signatures that a CA can make, as rustls and rcgen name them.
static ALGORITHMS: [(SignatureScheme, &SignatureAlgorithm); 4] = [
    (SignatureScheme::ECDSA_NISTP256_SHA256, &rcgen::PKCS_ECDSA_P256_SHA256),
    (SignatureScheme::ECDSA_NISTP384_SHA384, &rcgen::PKCS_ECDSA_P384_SHA384),
    (SignatureScheme::RSA_PKCS1_SHA256, &rcgen::PKCS_RSA_SHA256),
    (SignatureScheme::ED25519, &rcgen::PKCS_ED25519),
];

/// A CA's certificate and key.
pub struct Ca {
    certificate: CertificateDer<'static>,
    key: CaKey,
    /// The subject as it is encoded in the certificate.
    subject: Vec<u8>,
    key_id: Option<Vec<u8>>,
    expires: OffsetDateTime,
}

impl Ca {
    /// Generates a CA, and returns it with the files from which it can be loaded again.
    ///
    /// # Errors
    /// The system's random number generator fails.
    pub fn generate(purpose: Purpose) -> Result<(Self, Pair), Error> {
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let name = format!("peat-gateway {}-tls CA", purpose.name());
        let certificate = ca_parameters(&name)?.self_signed(&key)?;
        let files = Pair { certificate: certificate.pem(), key: key.serialize_pem() };
        let key = pem::parse_private_key(files.key.as_bytes())?;
        Ok((Self::load(&[certificate.into()], &key)?, files))
    }

    /// Returns the CA in `bundle` that owns `key`. Of several, that is the last to expire. It may have expired.
    ///
    /// # Errors
    /// The key is unsupported, or belongs to no CA in the bundle.
    pub fn load(
        bundle: &[CertificateDer<'static>],
        key: &PrivateKeyDer<'_>,
    ) -> Result<Self, Error> {
        let key = tls::signing_key(key).map_err(|_| Error::UnsupportedKey)?;
        let public_key = key.public_key();
        let (certificate, parsed) = bundle
            .iter()
            .filter_map(|certificate| Some((certificate, der::parse(certificate).ok()?)))
            .filter(|(_, parsed)| Some(parsed.public_key().raw) == public_key.as_deref())
            .max_by_key(|(_, parsed)| parsed.validity().not_after)
            .ok_or(Error::KeyMismatch)?;
        if !may_sign(&parsed) {
            return Err(Error::NotCa(parsed.subject().to_string()));
        }
        let (signer, algorithm) = ALGORITHMS
            .iter()
            .find_map(|(scheme, algorithm)| Some((key.choose_scheme(&[*scheme])?, *algorithm)))
            .ok_or(Error::UnsupportedKey)?;
        let key_id = parsed.extensions().iter().find_map(|one| match one.parsed_extension() {
            ParsedExtension::SubjectKeyIdentifier(id) => Some(id.0.to_vec()),
            _ => None,
        });
        let public = parsed.public_key().subject_public_key.data.to_vec();
        Ok(Self {
            certificate: certificate.clone(),
            key: CaKey { signer, algorithm, public },
            subject: parsed.subject().as_raw().to_vec(),
            key_id,
            expires: parsed.validity().not_after.to_datetime(),
        })
    }

    /// Returns when the CA's certificate expires.
    pub fn expires(&self) -> OffsetDateTime {
        self.expires
    }

    /// Returns whether a certificate names this CA as its issuer.
    pub(crate) fn is_issuer_of(&self, certificate: &[u8]) -> bool {
        der::parse(certificate).is_ok_and(|parsed| parsed.issuer().as_raw() == self.subject)
    }

    pub(crate) fn certificate(&self) -> &CertificateDer<'static> {
        &self.certificate
    }

    /// Issues a certificate with a new key for DNS names and IP addresses. It expires at `expires`, but no later than
    /// the CA, so that the certificate's expiry metric covers both.
    ///
    /// # Errors
    /// A name is invalid, or signing fails.
    pub fn issue(
        &self,
        purpose: Purpose,
        names: &[String],
        expires: OffsetDateTime,
    ) -> Result<Pair, Error> {
        let mut leaf = parameters(&format!("peat-gateway {}-tls", purpose.name()))?;
        for name in names {
            leaf.subject_alt_names.push(alternative_name(name)?);
        }
        leaf.not_after = leaf.not_after.min(expires).min(self.expires);
        leaf.is_ca = IsCa::ExplicitNoCa;
        leaf.use_authority_key_identifier_extension = self.key_id.is_some();
        leaf.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        leaf.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        if purpose == Purpose::Peer {
            leaf.extended_key_usages.push(ExtendedKeyUsagePurpose::ClientAuth);
        }
        let key = KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
        let draft = leaf.signed_by(&key, &Issuer::new(self.draft_parameters()?, &self.key))?;
        let certificate = self.sign_with_own_name(draft.der(), &[ISSUER_FIELD])?;
        Ok(Pair { certificate: der::pem("CERTIFICATE", &certificate), key: key.serialize_pem() })
    }

    /// Gives the CA a new certificate with the same name and key, and returns that in PEM form.
    ///
    /// # Errors
    /// The CA was created elsewhere, so a new certificate could lack its issuer or its constraints.
    pub fn renew(&mut self) -> Result<String, Error> {
        let old = der::parse(&self.certificate)?;
        let is_generated =
            old.subject().iter_attributes().count() == 1 && self.is_issuer_of(&self.certificate);
        if !is_generated {
            return Err(Error::ForeignCa(old.subject().to_string()));
        }
        let parameters = self.draft_parameters()?;
        let draft = parameters.self_signed(&self.key)?;
        let renewed = self.sign_with_own_name(draft.der(), &[ISSUER_FIELD, SUBJECT_FIELD])?;
        self.certificate = renewed.into();
        self.expires = parameters.not_after;
        Ok(der::pem("CERTIFICATE", &self.certificate))
    }

    /// Returns the parameters of a CA that has this one's key identifier, but not its name.
    fn draft_parameters(&self) -> Result<CertificateParams, Error> {
        let mut parameters = ca_parameters("draft")?;
        if let Some(id) = &self.key_id {
            parameters.key_identifier_method = KeyIdMethod::PreSpecified(id.clone());
        }
        Ok(parameters)
    }

    /// Puts the CA's subject into these fields of a certificate, and signs it again.
    ///
    /// Verifiers compare names byte by byte, and rcgen can't reproduce every name: it keeps only one attribute of each
    /// type, while Active Directory's CAs have several `DC`.
    fn sign_with_own_name(&self, draft: &[u8], positions: &[usize]) -> Result<Vec<u8>, Error> {
        let [signed, algorithm, _] = der::elements(draft)?[..] else {
            unreachable!("a certificate has three elements");
        };
        let mut fields = der::elements(signed)?;
        for position in positions {
            fields[*position] = &self.subject;
        }
        let signed = der::encode(der::SEQUENCE, &fields);
        // A bit string starts with the number of unused bits.
        let signature = der::encode(der::BIT_STRING, &[&[0], &self.key.sign(&signed)?]);
        Ok(der::encode(der::SEQUENCE, &[&signed, algorithm, &signature]))
    }
}

fn may_sign(certificate: &X509Certificate<'_>) -> bool {
    // Version 1 has no extensions, and verifiers accept it for a root.
    let is_old_root =
        certificate.version() == X509Version::V1 && certificate.subject() == certificate.issuer();
    let usage = certificate.key_usage().ok().flatten();
    (certificate.is_ca() || is_old_root) && usage.is_none_or(|usage| usage.value.key_cert_sign())
}

fn alternative_name(name: &str) -> Result<SanType, Error> {
    if let Ok(address) = name.parse() {
        return Ok(SanType::IpAddress(address));
    }
    name.try_into().map(SanType::DnsName).map_err(|_| Error::InvalidName(name.to_owned()))
}

fn ca_parameters(name: &str) -> Result<CertificateParams, Error> {
    let mut ca = parameters(name)?;
    ca.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    ca.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(ca)
}

fn parameters(name: &str) -> Result<CertificateParams, Error> {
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

/// A CA's key. `KeyPair` reads only PKCS #8, while Helm and OpenSSL also write SEC 1 and PKCS #1.
struct CaKey {
    signer: Box<dyn Signer>,
    algorithm: &'static SignatureAlgorithm,
    public: Vec<u8>,
}

impl PublicKeyData for CaKey {
    fn der_bytes(&self) -> &[u8] {
        &self.public
    }

    fn algorithm(&self) -> &'static SignatureAlgorithm {
        self.algorithm
    }
}

impl SigningKey for CaKey {
    fn sign(&self, message: &[u8]) -> Result<Vec<u8>, rcgen::Error> {
        self.signer.sign(message).map_err(|_| rcgen::Error::RemoteKeyError)
    }
}
