//! Client certificates, such as those on smart cards.
//!
//! ```text
//!   certificate ──► chain to an authority ──► purpose and policy ──► name ──► not revoked? (each link of the chain)
//! ```
//!
//! A certificate is public, so showing one proves nothing. Its holder proves the key in a TLS handshake
//! ([`any_client`]) or by a signature ([`check_possession`]).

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

use self::chain::Trust;
use self::revocation::Sources;
use crate::{Error, Fetcher, Finding, Identity};

/// Checks certificates against one provider's authorities. Keep the checker between requests, for
/// its cache of revocation answers.
pub struct Checker {
    settings: Settings,
    trust: Arc<Trust>,
    sources: Sources,
}

impl Checker {
    /// Reads the settings. Revocation is asked for through `fetcher`, mostly over plain HTTP.
    ///
    /// # Errors
    /// [`Error::Misconfigured`] names the setting that can't be used.
    pub fn new(settings: &Settings, fetcher: Fetcher) -> Result<Self, Error> {
        let trust = Trust::new(settings).map_err(Error::Misconfigured)?;
        let sources =
            Sources::new(settings, trust.issuers(), fetcher).map_err(Error::Misconfigured)?;
        Ok(Self { settings: settings.clone(), trust: trust.into(), sources })
    }

    /// Returns the identity in a certificate. `chain` has the holder's certificate first.
    ///
    /// # Errors
    /// [`Error::Refused`] with the reason, or [`Error::Unavailable`] if nobody can say whether the certificate is revoked.
    pub async fn verify(
        &self,
        chain: &[CertificateDer<'static>],
        now_ms: u64,
    ) -> Result<Identity, Error> {
        let (trust, shown) = (self.trust.clone(), chain.to_vec());
        let path = tokio::task::spawn_blocking(move || trust.path(&shown, now_ms))
            .await
            .map_err(|error| {
                Error::Unavailable(format!("couldn't check the certificate: {error}"))
            })?
            .map_err(refused)?;
        let holder = &path[0];
        let claims = names::claims(holder);
        let (subject, name) = names::person(&claims, &self.settings).map_err(refused)?;
        self.sources.check_path(&path, now_ms).await?;
        // Anybody can turn an ECDSA signature into a second valid one, so the signature stays out of the hash.
        let signed = x509::Signed::parse(&holder.der).map_err(refused)?;
        Ok(Identity {
            subject,
            name,
            groups: names::units(holder),
            claims,
            proof_hash: Sha256::digest(signed.content).into(),
            valid_until_ms: holder.validity_ms().end,
        })
    }

    /// Returns readable findings about the authorities and the sources of revocation.
    pub async fn check(&self, now_ms: u64) -> Vec<Finding> {
        let mut findings = Vec::new();
        for issuer in self.trust.issuers() {
            let (name, validity) = (&issuer.fields.subject, issuer.fields.validity);
            let period = format!("from {} until {}", validity.not_before, validity.not_after);
            findings.push(if issuer.validity_ms().contains(&now_ms) {
                Finding::good(format!("the authority {name} is valid {period}"))
            } else {
                Finding::bad(format!("the authority {name} is only valid {period}: replace it"))
            });
        }
        findings.extend(self.sources.check(now_ms).await);
        findings
    }
}

/// Reads the certificates of a PEM text in their order.
///
/// # Errors
/// [`Error::Refused`] if there is no certificate, or a damaged one.
pub fn read_chain(pem: &str) -> Result<Vec<CertificateDer<'static>>, Error> {
    let chain = x509::read_pem(pem, "CERTIFICATE").map_err(refused)?;
    if chain.is_empty() {
        return Err(refused("it is empty"));
    }
    Ok(chain)
}

fn refused(why: impl std::fmt::Display) -> Error {
    Error::Refused(format!("the certificate is refused: {why}"))
}
