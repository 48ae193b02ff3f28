//! Certificate revocation checks.
//!
//! ```text
//!   CRLs in the settings ──► OCSP ──► CRLs by URL ──► cached responses, within the grace period
//! ```
//!
//! A "revoked" response stops the search regardless of its age. A "good" response stops it only if the source is
//! reachable and the response is current.

use std::num::NonZeroUsize;
use std::sync::Arc;

use rustls::pki_types::CertificateRevocationListDer;
use x509_ocsp::CertStatus;

use super::cache::{Cache, CachedResult, DatedResponse};
use super::crl::{self, Crl};
use super::x509::{ParsedCertificate, read_pem};
use super::{Revocation, Settings, fetch, ocsp, rejected};
use crate::{Error, Fetcher, Finding};

/// How long an OCSP response is cached before the responder is queried again.
const OCSP_REFRESH_MS: u64 = 5 * 60_000;
const OCSP_RESPONSES_MAX: NonZeroUsize = NonZeroUsize::new(10_000).expect("not zero");
/// How long a CRL is cached before it is fetched again.
const LIST_REFRESH_MS: u64 = 3_600_000;
const LISTS_MAX: NonZeroUsize = NonZeroUsize::new(32).expect("not zero");
/// Maximum number of CRL URLs. Settings with more are rejected; a certificate's extra URLs are ignored.
const LIST_URLS_MAX: usize = 8;

pub(super) struct Sources {
    mode: Revocation,
    grace_ms: u64,
    ocsp_url: Option<String>,
    list_urls: Vec<String>,
    stored_lists: Vec<DatedResponse<Arc<Crl>>>,
    issuers: Vec<ParsedCertificate>,
    fetcher: Fetcher,
    ocsp_responses: Cache<CertStatus>,
    lists: Cache<Arc<Crl>>,
}

/// The results collected so far for one certificate.
struct Search<'a> {
    certificate: &'a ParsedCertificate,
    issuer: &'a ParsedCertificate,
    now_ms: u64,
    grace_ms: u64,
    /// Whether a response that is still valid reports the certificate as good.
    is_confirmed_good: bool,
    errors: Vec<String>,
}

impl Search<'_> {
    /// Records a source's result, and returns whether it is conclusive.
    fn record<T>(
        &mut self,
        source: &str,
        cached: CachedResult<T>,
        revokes: impl Fn(&T) -> Option<bool>,
    ) -> Result<bool, Error> {
        let mut why = "it doesn't cover this certificate";
        if let Some(response) = &cached.response
            && let Some(is_revoked) = revokes(&response.value)
        {
            if is_revoked {
                return Err(rejected(format!("{} is revoked", self.certificate.fields.subject)));
            }
            self.is_confirmed_good |= response.is_valid_at(self.now_ms, self.grace_ms);
            if cached.error.is_none() && response.is_valid_at(self.now_ms, 0) {
                return Ok(true);
            }
            why = "it is out of date";
        }
        self.errors.push(format!("{source}: {}", cached.error.as_deref().unwrap_or(why)));
        Ok(false)
    }
}

impl Sources {
    pub(super) fn new(
        settings: &Settings,
        issuers: Vec<ParsedCertificate>,
        fetcher: Fetcher,
    ) -> Result<Self, String> {
        if settings.crl_urls.len() > LIST_URLS_MAX {
            return Err(format!("crl_urls may have at most {LIST_URLS_MAX} URLs"));
        }
        for (setting, urls) in
            [("ocsp_url", settings.ocsp_url.as_slice()), ("crl_urls", &settings.crl_urls)]
        {
            if !urls.iter().all(|url| fetch::is_plain_url(url)) {
                return Err(format!(
                    "{setting} is invalid: expected an http(s) URL without a password"
                ));
            }
        }
        let stored_lists =
            read_pem::<CertificateRevocationListDer<'static>>(&settings.crls_pem, "X509 CRL")
                .and_then(|lists| lists.iter().map(|list| Crl::read(list, &issuers)).collect())
                .map_err(|why| format!("crls_pem is invalid: {why}"))?;
        Ok(Self {
            mode: settings.revocation,
            grace_ms: settings.offline_grace_ms,
            ocsp_url: settings.ocsp_url.clone(),
            list_urls: settings.crl_urls.clone(),
            stored_lists,
            issuers,
            fetcher,
            ocsp_responses: Cache::new(OCSP_RESPONSES_MAX, OCSP_REFRESH_MS),
            lists: Cache::new(LISTS_MAX, LIST_REFRESH_MS),
        })
    }

    /// Checks each certificate below the trusted CA, from the top down, so that URLs chosen by a revoked issuer
    /// are never fetched.
    pub(super) async fn check_path(
        &self,
        path: &[ParsedCertificate],
        now_ms: u64,
    ) -> Result<(), Error> {
        if self.mode == Revocation::Off {
            return Ok(());
        }
        for (depth, link) in path.windows(2).enumerate().rev() {
            let (certificate, issuer, is_holder) = (&link[0], &link[1], depth == 0);
            let responder = self
                .ocsp_url
                .clone()
                .filter(|_| is_holder)
                .or_else(|| ocsp::responder_of(certificate));
            // Offline root CAs often publish no revocation information for their intermediates.
            let needs_status =
                is_holder || responder.is_some() || !crl::urls_of(certificate).is_empty();
            let grace_ms = self.grace_ms;
            let mut search = Search {
                certificate,
                issuer,
                now_ms,
                grace_ms,
                is_confirmed_good: false,
                errors: Vec::new(),
            };
            Box::pin(self.search(&mut search, responder, &path[1..])).await?;
            if needs_status && !search.is_confirmed_good {
                self.handle_unknown_status(&search)?;
            }
        }
        Ok(())
    }

    async fn search(
        &self,
        search: &mut Search<'_>,
        responder: Option<String>,
        chain: &[ParsedCertificate],
    ) -> Result<(), Error> {
        let Search { certificate, issuer, now_ms, .. } = *search;
        let revokes = |list: &Arc<Crl>| list.revokes(certificate, issuer);
        for list in &self.stored_lists {
            search.record(
                "crls_pem",
                CachedResult { response: Some(list.clone()), error: None },
                revokes,
            )?;
        }
        if let Some(url) = responder {
            let key = format!("{} {}", hex::encode(issuer.key()), certificate.fields.serial_number);
            let request = ocsp::status(&self.fetcher, &url, certificate, issuer, now_ms);
            let cached = self.ocsp_responses.get(key, now_ms, request).await;
            if matches!(cached.response, Some(DatedResponse { value: CertStatus::Unknown(_), .. }))
            {
                return Err(rejected(format!(
                    "the OCSP responder {url} doesn't know {}",
                    certificate.fields.subject
                )));
            }
            if search.record(&url, cached, |status| Some(*status != CertStatus::good()))? {
                return Ok(());
            }
        }
        let named = crl::urls_of(certificate);
        for url in self.list_urls.iter().chain(named.iter().take(LIST_URLS_MAX)) {
            let cached = self.lists.get(url.clone(), now_ms, self.fetch_list(url, chain)).await;
            if search.record(url, cached, revokes)? {
                break;
            }
        }
        Ok(())
    }

    fn handle_unknown_status(&self, search: &Search<'_>) -> Result<(), Error> {
        let (subject, errors) = (&search.certificate.fields.subject, search.errors.join("; "));
        if self.mode == Revocation::BestEffort {
            tracing::warn!(%subject, troubles = errors, "accepted a certificate with unknown revocation status");
            return Ok(());
        }
        if errors.is_empty() {
            return Err(rejected(
                "it specifies no revocation source: set the provider's ocsp_url, crl_urls or crls_pem",
            ));
        }
        Err(Error::Unavailable(format!(
            "failed to determine whether {subject} is revoked: {errors}"
        )))
    }

    /// Fetches a CRL signed by a CA in the settings or in the verified `chain`.
    async fn fetch_list(
        &self,
        url: &str,
        chain: &[ParsedCertificate],
    ) -> Result<DatedResponse<Arc<Crl>>, String> {
        let bytes = fetch::list(&self.fetcher, url).await?;
        let issuers = [chain, &self.issuers].concat();
        let read = tokio::task::spawn_blocking(move || Crl::read(&bytes, &issuers));
        read.await.map_err(|error| error.to_string())?
    }

    /// Queries each source in the settings, bypassing the cache.
    pub(super) async fn check(&self, now_ms: u64) -> Vec<Finding> {
        if self.mode == Revocation::Off {
            return vec![Finding::passed(
                "revocation checking is off: a lost card works until it expires",
            )];
        }
        let assess = |source: &str, list: &DatedResponse<Arc<Crl>>| {
            let name =
                format!("the revocation list of {} in {source}", list.value.issuer.fields.subject);
            if list.is_valid_at(now_ms, 0) {
                Finding::passed(format!("{name} is up to date"))
            } else {
                Finding::failed(format!("{name} is out of date: get a newer one"))
            }
        };
        let failed =
            |url: &str, why: String| Finding::failed(format!("failed to query {url}: {why}"));
        let mut findings: Vec<_> =
            self.stored_lists.iter().map(|list| assess("crls_pem", list)).collect();
        for url in &self.list_urls {
            let list = self.fetch_list(url, &[]).await;
            findings.push(list.map_or_else(|why| failed(url, why), |list| assess(url, &list)));
        }
        if let (Some(url), Some(authority)) = (&self.ocsp_url, self.issuers.first()) {
            let response = ocsp::send_request(&self.fetcher, url, authority, authority).await;
            findings.push(response.map_or_else(
                |why| failed(url, why),
                |_| Finding::passed(format!("{url} responds to OCSP requests")),
            ));
        }
        if findings.is_empty() {
            findings.push(Finding::passed("revocation is checked at the URLs in each certificate"));
        }
        findings
    }
}
