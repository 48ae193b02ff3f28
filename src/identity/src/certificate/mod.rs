//! Client certificates, such as those on smart cards.
//!
//! ```text
//!   certificate ──► chain to a CA ──► purpose and policy ──► name ──► not revoked? (each link of the chain)
//! ```
//!
//! A certificate is public, so presenting one proves nothing. Its holder proves possession of the key in a TLS
//! handshake ([`any_client`]) or with a signature ([`check_possession`]).

mod cache;
mod chain;
mod crl;
mod fetch;
mod names;
mod ocsp;
mod possession;
mod revocation;
mod settings;
mod x509;

use std::sync::Arc;

pub use possession::{any_client, check_possession, prove_possession};
use rustls::pki_types::CertificateDer;
pub use settings::{NameFrom, Revocation, Settings};
use sha2::{Digest, Sha256};

use self::chain::TrustStore;
use self::revocation::Sources;
use crate::{Error, Fetcher, Finding, Identity};

/// Verifies certificates against one provider's CAs. Reuse the checker across requests, because it
/// caches revocation responses.
pub struct Checker {
    settings: Settings,
    trust: Arc<TrustStore>,
    sources: Sources,
}

impl Checker {
    /// Creates a checker from the settings. Revocation is checked through `fetcher`, usually over plain HTTP.
    ///
    /// # Errors
    /// [`Error::Misconfigured`], which names the invalid setting.
    pub fn new(settings: &Settings, fetcher: Fetcher) -> Result<Self, Error> {
        let trust = TrustStore::new(settings).map_err(Error::Misconfigured)?;
        let sources =
            Sources::new(settings, trust.issuers(), fetcher).map_err(Error::Misconfigured)?;
        Ok(Self { settings: settings.clone(), trust: trust.into(), sources })
    }

    /// Verifies a certificate and returns its identity. `chain` starts with the leaf certificate.
    ///
    /// # Errors
    /// [`Error::Refused`] with the reason, or [`Error::Unavailable`] if the revocation status can't be determined.
    pub async fn verify(
        &self,
        chain: &[CertificateDer<'static>],
        now_ms: u64,
    ) -> Result<Identity, Error> {
        let (trust, presented) = (self.trust.clone(), chain.to_vec());
        let path = tokio::task::spawn_blocking(move || trust.path(&presented, now_ms))
            .await
            .map_err(|error| {
                Error::Unavailable(format!("failed to verify the certificate: {error}"))
            })?
            .map_err(rejected)?;
        let holder = &path[0];
        let claims = names::claims(holder);
        let (subject, name) = names::holder_name(&claims, &self.settings).map_err(rejected)?;
        self.sources.check_path(&path, now_ms).await?;
        // ECDSA signatures are malleable, so the signature is excluded from the hash.
        let signed = x509::Signed::parse(&holder.der).map_err(rejected)?;
        Ok(Identity {
            subject,
            name,
            groups: names::units(holder),
            claims,
            proof_hash: Sha256::digest(signed.content).into(),
            valid_until_ms: holder.validity_ms().end,
        })
    }

    /// Returns human-readable findings about the CAs and the revocation sources.
    pub async fn check(&self, now_ms: u64) -> Vec<Finding> {
        let mut findings = Vec::new();
        for issuer in self.trust.issuers() {
            let (name, validity) = (&issuer.fields.subject, issuer.fields.validity);
            let period = format!("from {} until {}", validity.not_before, validity.not_after);
            findings.push(if issuer.validity_ms().contains(&now_ms) {
                Finding::passed(format!("the CA {name} is valid {period}"))
            } else {
                Finding::failed(format!("the CA {name} is only valid {period}: replace it"))
            });
        }
        findings.extend(self.sources.check(now_ms).await);
        findings
    }
}

/// Parses the certificates in a PEM string, preserving their order.
///
/// # Errors
/// [`Error::Refused`] if there is no certificate, or a malformed one.
pub fn read_chain(pem: &str) -> Result<Vec<CertificateDer<'static>>, Error> {
    let chain = x509::read_pem(pem, "CERTIFICATE").map_err(rejected)?;
    if chain.is_empty() {
        return Err(rejected("it is empty"));
    }
    Ok(chain)
}

fn rejected(why: impl std::fmt::Display) -> Error {
    Error::Refused(format!("the certificate was rejected: {why}"))
}
