//! Builds the path from a leaf certificate to a trusted CA, and checks key usage and policy.

use std::time::Duration;

use rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime};
use webpki::{EndEntityCert, KeyUsage};
use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::der::oid::db::rfc5280::ID_KP_CLIENT_AUTH;
use x509_cert::ext::pkix::KeyUsages;

use super::Settings;
use super::x509::{ParsedCertificate, algorithms, read_pem};

/// Maximum number of certificates that a client may present. A longer chain is rejected.
const PRESENTED_MAX: usize = 8;
const ANY_POLICY: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.32.0");

pub(super) struct TrustStore {
    authorities: Vec<ParsedCertificate>,
    /// The CAs as trust anchors for path building, in the same order.
    anchors: Vec<TrustAnchor<'static>>,
    intermediates: Vec<ParsedCertificate>,
    policies: Vec<ObjectIdentifier>,
    purposes: Vec<ObjectIdentifier>,
}

impl TrustStore {
    pub(super) fn new(settings: &Settings) -> Result<Self, String> {
        let authorities = certificates("authorities_pem", &settings.authorities_pem)?;
        if authorities.is_empty() {
            return Err("authorities_pem is empty: provide at least one CA certificate".to_owned());
        }
        let anchors = authorities
            .iter()
            .map(|authority| {
                webpki::anchor_from_trusted_cert(&authority.der).map(|anchor| anchor.to_owned())
            })
            .collect::<Result<_, _>>()
            .map_err(|error| format!("authorities_pem contains an invalid certificate: {error}"))?;
        let mut purposes = identifiers("purposes", &settings.purposes)?;
        purposes.push(ID_KP_CLIENT_AUTH);
        Ok(Self {
            authorities,
            anchors,
            intermediates: certificates("intermediates_pem", &settings.intermediates_pem)?,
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
    ) -> Result<Vec<ParsedCertificate>, String> {
        let (holder, sent) =
            presented
                .split_first()
                .filter(|_| presented.len() <= PRESENTED_MAX)
                .ok_or_else(|| format!("a chain must have 1 to {PRESENTED_MAX} certificates"))?;
        let mut path = vec![ParsedCertificate::new(holder)?];
        let known = self.intermediates.iter().map(|intermediate| &intermediate.der);
        let candidates: Vec<_> = known.chain(sent).cloned().collect();
        let now = UnixTime::since_unix_epoch(Duration::from_millis(now_ms));
        let holder = EndEntityCert::try_from(holder).map_err(describe)?;
        let verified = holder
            .verify_for_usage(
                algorithms().all,
                &self.anchors,
                &candidates,
                now,
                KeyUsage::client_auth(),
                None,
                None,
            )
            .map_err(describe)?;
        for intermediate in verified.intermediate_certificates() {
            path.push(ParsedCertificate::new(&intermediate.der())?);
        }
        self.check_use(&path[0], &path[1..])?;
        let (_, authority) = (self.anchors.iter().zip(&self.authorities))
            .find(|(anchor, authority)| {
                *anchor == verified.anchor() && authority.validity_ms().contains(&now_ms)
            })
            .ok_or("its CA certificate has expired or isn't valid yet")?;
        path.push(authority.clone());
        Ok(path)
    }

    fn check_use(
        &self,
        holder: &ParsedCertificate,
        intermediates: &[ParsedCertificate],
    ) -> Result<(), String> {
        if !holder.permits(KeyUsages::DigitalSignature) {
            return Err(
                "its key usage doesn't allow signatures: use the authentication certificate"
                    .to_owned(),
            );
        }
        if !intermediates.iter().all(|issuer| issuer.permits(KeyUsages::KeyCertSign)) {
            return Err("an issuer's key usage doesn't allow certificate signing".to_owned());
        }
        let purposes = holder.purposes();
        if let Some(missing) = self.purposes.iter().find(|purpose| !purposes.contains(purpose)) {
            return Err(format!("it lacks the purpose (extended key usage) {missing}"));
        }
        let holds = |policy: &ObjectIdentifier| {
            let permits_policy = |issuer: &ParsedCertificate| {
                issuer.policies().iter().any(|own| own == policy || *own == ANY_POLICY)
            };
            holder.policies().contains(policy) && intermediates.iter().all(permits_policy)
        };
        if !self.policies.is_empty() && !self.policies.iter().any(holds) {
            return Err(
                "it wasn't issued under a policy listed in the provider's settings".to_owned()
            );
        }
        Ok(())
    }
}

fn certificates(setting: &str, pem: &str) -> Result<Vec<ParsedCertificate>, String> {
    // Settings are stored in plaintext and returned to callers with read access.
    if pem.contains("PRIVATE KEY") {
        return Err(format!("{setting} contains a private key: provide only certificates"));
    }
    read_pem::<CertificateDer<'static>>(pem, "CERTIFICATE")
        .and_then(|all| all.iter().map(|der| ParsedCertificate::new(der)).collect())
        .map_err(|why| format!("{setting} can't be parsed: {why}"))
}

fn identifiers(setting: &str, texts: &[String]) -> Result<Vec<ObjectIdentifier>, String> {
    let read = |text: &String| {
        // The parser overflows on a number that doesn't fit in 32 bits.
        let fits = text.trim().split('.').all(|arc| arc.parse::<u32>().is_ok());
        let identifier = fits.then(|| ObjectIdentifier::new(text.trim()).ok()).flatten();
        identifier.ok_or_else(|| {
            format!("{setting} contains {text:?}: expected an OID such as 1.3.6.1.5.5.7.3.2")
        })
    };
    texts.iter().map(read).collect()
}

fn describe(error: webpki::Error) -> String {
    use webpki::Error::{
        CaUsedAsEndEntity, CertExpired, CertNotValidYet, InvalidSignatureForPublicKey,
        RequiredEkuNotFoundContext, UnknownIssuer,
    };
    match error {
        CertExpired { .. } => "it or an issuer's certificate has expired",
        CertNotValidYet { .. } => "it isn't valid yet: check the clocks",
        UnknownIssuer | InvalidSignatureForPublicKey => {
            "no trusted CA issued it; if an intermediate CA did, send that certificate too or add it to intermediates_pem"
        }
        RequiredEkuNotFoundContext(_) => "it lacks the client authentication purpose (extended key usage)",
        CaUsedAsEndEntity => "it is a CA certificate: put the leaf certificate first",
        other => return format!("its chain can't be verified ({other})"),
    }
    .to_owned()
}
