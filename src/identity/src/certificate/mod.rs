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
mod crl_error;
mod error;
mod fetch;
mod name_constraints;
mod names;
mod ocsp;
mod path;
mod policies;
mod possession;
mod report;
mod revocation;
mod source_error;
mod store;
mod x509;

use std::sync::Arc;

pub use crl::CrlBudget;
pub use names::claimed_subject;
pub use peat_gateway_api_types::identity::certificate::{
    CrlStatus, NameFrom, Revocation, Settings,
};
use peat_gateway_crypto::sha256;
pub use possession::{any_client, check_possession, prove_possession};
use rustls::pki_types::CertificateDer;
pub use store::{CrlStore, ImportedCrl, Ledger};
use tokio::sync::mpsc;

use self::chain::TrustStore;
use self::revocation::Sources;
use crate::error::InvalidSetting;
use crate::{Error, Fetcher, Finding, Identity};

/// A check warns about a certificate in the settings that expires within this time.
const EXPIRY_WARNING_MS: u64 = 30 * 24 * 3_600_000;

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
    /// A setting is invalid.
    pub fn new(settings: &Settings, fetcher: Fetcher) -> Result<Self, InvalidSetting> {
        let trust = TrustStore::new(settings)?;
        let sources = Sources::new(settings, trust.issuers(), fetcher)?;
        Ok(Self { settings: settings.clone(), trust: trust.into(), sources })
    }

    /// Keeps CRLs and revocations in `store` instead of in memory. `imported` lists the CRLs that it must have.
    #[must_use]
    pub fn with_store(mut self, store: Arc<CrlStore>, imported: Vec<ImportedCrl>) -> Self {
        // The settings may have changed in a way that makes a failed download succeed.
        store.expire_sources();
        self.sources.downloader.store = store;
        self.sources.imported = imported;
        self
    }

    /// Returns the store of the CRLs.
    pub fn store(&self) -> Arc<CrlStore> {
        self.sources.downloader.store.clone()
    }

    /// Starts the CRL downloads that are due. Call this every few seconds, so that sign-ins never wait for one.
    pub fn refresh_crls(&self, now_ms: u64) {
        self.sources.refresh(now_ms);
    }

    /// Returns the state of each CRL without contacting any server.
    pub fn crl_statuses(&self, now_ms: u64) -> Vec<CrlStatus> {
        self.sources.statuses(now_ms).into_iter().map(|(status, _)| status).collect()
    }

    /// Verifies the DER or PEM CRLs in a stream and adds them to the store. They take effect in a checker that is
    /// given the returned references.
    ///
    /// # Errors
    /// [`Error::Rejected`] with the reason, or [`Error::Unavailable`] if too many imports are in progress.
    pub async fn import_crls(
        &self,
        chunks: mpsc::Receiver<Vec<u8>>,
        now_ms: u64,
    ) -> Result<Vec<ImportedCrl>, Error> {
        let downloader = &self.sources.downloader;
        downloader.store.clone().import(chunks, downloader.issuers.clone(), now_ms).await
    }

    /// Verifies a certificate and returns its identity. `chain` starts with the leaf certificate.
    ///
    /// # Errors
    /// [`Error::Rejected`] with the reason, or [`Error::Unavailable`] if the revocation status can't be determined.
    pub async fn verify(
        &self,
        chain: &[CertificateDer<'static>],
        now_ms: u64,
    ) -> Result<Identity, Error> {
        let trust = self.trust.clone();
        let presented = chain.to_vec();
        let path = tokio::task::spawn_blocking(move || trust.path(&presented, now_ms))
            .await
            .map_err(|error| {
                Error::Unavailable(format!("failed to verify the certificate: {error}"))
            })?
            .map_err(rejected)?;
        let holder = &path[0];
        let claims = names::claims(holder);
        let names::HolderName { subject, name } =
            names::holder_name(&claims, &self.settings).map_err(rejected)?;
        self.sources.check_path(&path, now_ms).await?;
        // ECDSA signatures are malleable, so the signature is excluded from the hash.
        let signed = x509::Signed::parse(&holder.der).map_err(rejected)?;
        Ok(Identity {
            subject,
            name,
            groups: names::units(holder),
            claims,
            proof_hash: sha256::digest(signed.content),
            valid_until_ms: holder.validity_ms().end,
        })
    }

    /// Returns human-readable findings about the CAs and the revocation sources.
    pub async fn check(&self, now_ms: u64) -> Vec<Finding> {
        let mut findings = Vec::new();
        let authorities = self.trust.issuers();
        let responders = self.sources.responders.iter().map(|one| ("OCSP responder", one));
        for (role, one) in authorities.iter().map(|one| ("CA", one)).chain(responders) {
            let name = &one.fields.subject;
            let validity = one.fields.validity;
            let period = format!("from {} until {}", validity.not_before, validity.not_after);
            findings.push(match one.validity_ms() {
                valid if !valid.contains(&now_ms) => {
                    Finding::failed(format!("the {role} {name} is only valid {period}: replace it"))
                }
                valid if valid.end - now_ms < EXPIRY_WARNING_MS => Finding::warning(format!(
                    "the {role} {name} expires soon: it is valid {period}"
                )),
                _ => Finding::passed(format!("the {role} {name} is valid {period}")),
            });
        }
        findings.extend(self.trust.check());
        findings.extend(self.sources.check(now_ms).await);
        findings
    }
}

/// Parses the certificates in a PEM string, preserving their order.
///
/// # Errors
/// [`Error::Rejected`] if there is no certificate, or a malformed one.
pub fn read_chain(pem: &str) -> Result<Vec<CertificateDer<'static>>, Error> {
    let chain = x509::read_pem(pem, "CERTIFICATE").map_err(rejected)?;
    if chain.is_empty() {
        return Err(rejected("it is empty"));
    }
    Ok(chain)
}

fn rejected(why: impl std::fmt::Display) -> Error {
    Error::Rejected(format!("the certificate was rejected: {why}"))
}
