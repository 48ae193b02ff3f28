//! The path from a holder's certificate to a trusted authority, with purpose and policy.

use std::time::Duration;

use rustls::pki_types::{CertificateDer, TrustAnchor, UnixTime};
use webpki::{EndEntityCert, KeyUsage};
use x509_cert::der::oid::ObjectIdentifier;
use x509_cert::der::oid::db::rfc5280::ID_KP_CLIENT_AUTH;
use x509_cert::ext::pkix::KeyUsages;

use super::Settings;
use super::x509::{Parsed, algorithms, read_pem};

/// A client that shows more certificates is refused.
const SHOWN_MAX: usize = 8;
const ANY_POLICY: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.29.32.0");

pub(super) struct Trust {
    authorities: Vec<Parsed>,
    /// The authorities in the same order, as path building needs them.
    anchors: Vec<TrustAnchor<'static>>,
    intermediates: Vec<Parsed>,
    policies: Vec<ObjectIdentifier>,
    purposes: Vec<ObjectIdentifier>,
}

impl Trust {
    pub(super) fn new(settings: &Settings) -> Result<Self, String> {
        let authorities = certificates("authorities_pem", &settings.authorities_pem)?;
        if authorities.is_empty() {
            return Err("authorities_pem is empty: give the certificate of at least one authority"
                .to_owned());
        }
        let anchors = authorities
            .iter()
            .map(|authority| {
                webpki::anchor_from_trusted_cert(&authority.der).map(|anchor| anchor.to_owned())
            })
            .collect::<Result<_, _>>()
            .map_err(|error| {
                format!("authorities_pem has a certificate that can't be used: {error}")
            })?;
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

    /// Returns every authority that the settings name.
    pub(super) fn issuers(&self) -> Vec<Parsed> {
        [self.authorities.as_slice(), &self.intermediates].concat()
    }

    /// Returns the holder's certificate, the intermediates and the trusted authority, each signed by the next.
    pub(super) fn path(
        &self,
        shown: &[CertificateDer<'static>],
        now_ms: u64,
    ) -> Result<Vec<Parsed>, String> {
        let (holder, sent) = shown
            .split_first()
            .filter(|_| shown.len() <= SHOWN_MAX)
            .ok_or_else(|| format!("a chain must have 1 to {SHOWN_MAX} certificates"))?;
        let mut path = vec![Parsed::new(holder)?];
        let known = self.intermediates.iter().map(|intermediate| &intermediate.der);
        let candidates: Vec<_> = known.chain(sent).cloned().collect();
        let now = UnixTime::since_unix_epoch(Duration::from_millis(now_ms));
        let holder = EndEntityCert::try_from(holder).map_err(in_words)?;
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
            .map_err(in_words)?;
        for intermediate in verified.intermediate_certificates() {
            path.push(Parsed::new(&intermediate.der())?);
        }
        self.check_use(&path[0], &path[1..])?;
        let (_, authority) = (self.anchors.iter().zip(&self.authorities))
            .find(|(anchor, authority)| {
                *anchor == verified.anchor() && authority.validity_ms().contains(&now_ms)
            })
            .ok_or("its authority's certificate has expired or isn't valid yet")?;
        path.push(authority.clone());
        Ok(path)
    }

    fn check_use(&self, holder: &Parsed, intermediates: &[Parsed]) -> Result<(), String> {
        if !holder.permits(KeyUsages::DigitalSignature) {
            return Err(
                "its key isn't meant for signatures: choose the certificate for authentication"
                    .to_owned(),
            );
        }
        if !intermediates.iter().all(|issuer| issuer.permits(KeyUsages::KeyCertSign)) {
            return Err("an issuer's key isn't meant for signing certificates".to_owned());
        }
        let purposes = holder.purposes();
        if let Some(missing) = self.purposes.iter().find(|purpose| !purposes.contains(purpose)) {
            return Err(format!("it lacks the purpose (extended key usage) {missing}"));
        }
        let holds = |policy: &ObjectIdentifier| {
            let passes_on = |issuer: &Parsed| {
                issuer.policies().iter().any(|own| own == policy || *own == ANY_POLICY)
            };
            holder.policies().contains(policy) && intermediates.iter().all(passes_on)
        };
        if !self.policies.is_empty() && !self.policies.iter().any(holds) {
            return Err(
                "it wasn't issued under a policy that the provider's settings name".to_owned()
            );
        }
        Ok(())
    }
}

fn certificates(setting: &str, pem: &str) -> Result<Vec<Parsed>, String> {
    // Settings are stored unsealed and shown to readers.
    if pem.contains("PRIVATE KEY") {
        return Err(format!("{setting} holds a private key: give certificates only"));
    }
    read_pem::<CertificateDer<'static>>(pem, "CERTIFICATE")
        .and_then(|all| all.iter().map(|der| Parsed::new(der)).collect())
        .map_err(|why| format!("{setting} can't be read: {why}"))
}

fn identifiers(setting: &str, texts: &[String]) -> Result<Vec<ObjectIdentifier>, String> {
    let read = |text: &String| {
        // The parser overflows on a number that doesn't fit 32 bits.
        let fits = text.trim().split('.').all(|arc| arc.parse::<u32>().is_ok());
        let identifier = fits.then(|| ObjectIdentifier::new(text.trim()).ok()).flatten();
        identifier.ok_or_else(|| {
            format!("{setting} has {text:?}: expected dotted numbers such as 1.3.6.1.5.5.7.3.2")
        })
    };
    texts.iter().map(read).collect()
}

fn in_words(error: webpki::Error) -> String {
    use webpki::Error::{
        CaUsedAsEndEntity, CertExpired, CertNotValidYet, InvalidSignatureForPublicKey,
        RequiredEkuNotFoundContext, UnknownIssuer,
    };
    match error {
        CertExpired { .. } => "it has expired, or an issuer's certificate has",
        CertNotValidYet { .. } => "it isn't valid yet: check the clocks",
        UnknownIssuer | InvalidSignatureForPublicKey => {
            "no trusted authority issued it; if an intermediate did, send that too or add it to intermediates_pem"
        }
        RequiredEkuNotFoundContext(_) => "it lacks the purpose of client authentication",
        CaUsedAsEndEntity => "it is an authority's: put the holder's certificate first",
        other => return format!("its chain can't be verified ({other})"),
    }
    .to_owned()
}
