//! Certificate revocation checks.
//!
//! ```text
//!   remembered revocations ──► all CRLs on this node ──► OCSP ──► CRL downloads
//! ```
//!
//! A "revoked" response stops the search regardless of its age, and is remembered. A "good" response counts while it
//! is valid. Without either, `best_effort` accepts a certificate only if all of its sources are down.

use std::fmt::Display;
use std::num::NonZeroUsize;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::CertificateRevocationListDer;
use tokio::time::Instant;

use super::cache::{Cache, DatedResponse, Status};
use super::crl::{self, Blob, Crl, CrlBudget, Parser};
use super::crl_error::CrlError;
use super::source_error::SourceError;
use super::store::{CrlStore, Downloader, ImportedCrl, Ledger, PERMANENT, SourceState};
use super::x509::{ParsedCertificate, read_certificates, read_pem};
use super::{Revocation, Settings, fetch, ocsp, rejected};
use crate::error::InvalidSetting;
use crate::{Error, Fetcher};

/// How long an OCSP response is cached before the responder is queried again.
const OCSP_REFRESH_MS: u64 = 5 * 60_000;
const OCSP_RESPONSES_MAX: NonZeroUsize = NonZeroUsize::new(10_000).expect("not zero");
/// Maximum number of CRL URLs in the settings. More are rejected.
const CONFIGURED_URLS_MAX: usize = 64;
/// Maximum number of CRL URLs in a certificate. Further ones are ignored.
const NAMED_URLS_MAX: usize = 8;
/// How long a check waits for downloads that it depends on. They continue afterward.
const DOWNLOAD_WAIT: Duration = Duration::from_secs(20);
/// A check that can do without a download waits only until the download has run for this long.
const OPTIONAL_DOWNLOAD_WAIT: Duration = Duration::from_secs(3);

/// One revision of a provider's revocation sources.
pub(super) struct Sources {
    pub(super) mode: Revocation,
    pub(super) grace_ms: u64,
    pub(super) ocsp_url: Option<String>,
    /// The certificates of locally trusted OCSP responders.
    pub(super) responders: Vec<ParsedCertificate>,
    pub(super) list_urls: Vec<String>,
    /// The CRLs in `crls_pem`.
    pub(super) inline_lists: Vec<Arc<Crl>>,
    pub(super) imported: Vec<ImportedCrl>,
    pub(super) downloader: Downloader,
    ocsp_responses: Cache<Status>,
}

/// The results collected so far for one certificate.
struct Search<'a> {
    certificate: &'a ParsedCertificate,
    issuer: &'a ParsedCertificate,
    now_ms: u64,
    grace_ms: u64,
    /// Whether the certificate may be accepted only with a known status.
    needs_status: bool,
    /// The date of the newest valid response that reports the certificate as good.
    good_as_of_ms: Option<u64>,
    /// [`PERMANENT`], or the date of the newest response that reports the certificate as on hold.
    revoked_as_of_ms: Option<u64>,
    failed: Vec<FailedSource>,
}

/// A source that provided no current status.
struct FailedSource {
    /// Its URL, or where it is stored.
    name: String,
    error: SourceError,
}

impl Search<'_> {
    /// Records a response, and returns whether it is current.
    fn record(&mut self, response: &DatedResponse<Status>) -> bool {
        let dated = Some(response.this_update_ms);
        match response.value {
            Status::Revoked => self.revoked_as_of_ms = Some(PERMANENT),
            Status::OnHold => self.revoked_as_of_ms = self.revoked_as_of_ms.max(dated),
            Status::Good if response.is_valid_at(self.now_ms, self.grace_ms) => {
                self.good_as_of_ms = self.good_as_of_ms.max(dated);
            }
            Status::Good | Status::Unknown => return false,
        }
        response.is_valid_at(self.now_ms, 0)
    }

    /// Records what a CRL reports. Returns whether it is current, or `None` if it doesn't cover the certificate.
    fn consult(&mut self, list: &Crl) -> Result<Option<bool>, Error> {
        let status = list.status(self.certificate, self.issuer);
        let status =
            status.map_err(|error| self.unknown(format!("failed to read a CRL: {error}")))?;
        Ok(status.map(|status| self.record(&status)))
    }

    fn fail(&mut self, source: &str, error: SourceError) {
        self.failed.push(FailedSource { name: source.to_owned(), error });
    }

    fn is_permanently_revoked(&self) -> bool {
        self.revoked_as_of_ms == Some(PERMANENT)
    }

    fn unknown(&self, why: impl Display) -> Error {
        let subject = &self.certificate.fields.subject;
        Error::Unavailable(format!("failed to determine whether {subject} is revoked: {why}"))
    }
}

impl Sources {
    pub(super) fn new(
        settings: &Settings,
        issuers: Vec<ParsedCertificate>,
        fetcher: Fetcher,
    ) -> Result<Self, InvalidSetting> {
        if settings.crl_urls.len() > CONFIGURED_URLS_MAX {
            let why = format!("may have at most {CONFIGURED_URLS_MAX} URLs");
            return Err(InvalidSetting::new("crl_urls", why));
        }
        for (setting, urls) in
            [("ocsp_url", settings.ocsp_url.as_slice()), ("crl_urls", &settings.crl_urls)]
        {
            if !urls.iter().all(|url| fetch::is_plain_url(url)) {
                let why = "is invalid: expected an http(s) URL without a password";
                return Err(InvalidSetting::new(setting, why));
            }
        }
        // The size of the settings limits the size of these indexes.
        let budget = CrlBudget::new(u64::MAX, None);
        let index = |der: &CertificateRevocationListDer<'_>| {
            let blob = Blob::create(None, budget.clone()).map_err(CrlError::NotStored)?;
            let mut parser = Parser::new(der.as_ref())?;
            let head = parser.head()?;
            parser.finish(&head, &issuers, blob, None).map(Arc::new)
        };
        let invalid =
            |why: &dyn Display| InvalidSetting::new("crls_pem", format!("is invalid: {why}"));
        let lists: Vec<CertificateRevocationListDer<'static>> =
            read_pem(&settings.crls_pem, "X509 CRL").map_err(|why| invalid(&why))?;
        let inline_lists =
            lists.iter().map(index).collect::<Result<_, _>>().map_err(|why| invalid(&why))?;
        let store = Arc::new(CrlStore::in_memory());
        Ok(Self {
            mode: settings.revocation,
            grace_ms: settings.offline_grace_ms,
            ocsp_url: settings.ocsp_url.clone(),
            responders: read_certificates("ocsp_responders_pem", &settings.ocsp_responders_pem)?,
            list_urls: settings.crl_urls.clone(),
            inline_lists,
            imported: Vec::new(),
            downloader: Downloader { store, fetcher, issuers: issuers.into() },
            ocsp_responses: Cache::new(OCSP_RESPONSES_MAX, OCSP_REFRESH_MS),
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
        let store = &self.downloader.store;
        let deadline = Instant::now() + DOWNLOAD_WAIT;
        let mut unknown = None;
        for (depth, link) in path.windows(2).enumerate().rev() {
            let certificate = &link[0];
            let issuer = &link[1];
            let is_holder = depth == 0;
            let named_responder = ocsp::responder_of(certificate);
            // Offline root CAs often publish no revocation information for their intermediates.
            let needs_status =
                is_holder || named_responder.is_some() || !crl::urls_of(certificate).is_empty();
            let is_local = is_holder || (needs_status && !self.responders.is_empty());
            let responder = self.ocsp_url.clone().filter(|_| is_local).or(named_responder);
            let remembered = store.revoked_as_of(certificate, issuer);
            let mut search = Search {
                certificate,
                issuer,
                now_ms,
                grace_ms: self.grace_ms,
                needs_status,
                good_as_of_ms: None,
                revoked_as_of_ms: remembered,
                failed: Vec::new(),
            };
            // Below a certificate with unknown status, only a known revocation can change the result.
            let mut searched = self.search_held(&mut search);
            if searched.is_ok() && unknown.is_none() && !search.is_permanently_revoked() {
                searched = Box::pin(self.search(&mut search, responder, is_holder, deadline)).await;
            }
            if let Some(as_of_ms) = search.revoked_as_of_ms {
                if remembered != Some(as_of_ms) {
                    store.merge(Ledger::of_revocation(certificate, issuer, as_of_ms), now_ms).await;
                }
                // Only a hold can be released, by a later response.
                if Some(as_of_ms) >= search.good_as_of_ms {
                    return Err(rejected(format!("{} is revoked", certificate.fields.subject)));
                }
            }
            if unknown.is_none() {
                match searched.and_then(|()| self.conclude(&search)) {
                    Err(error @ Error::Unavailable(_)) => unknown = Some(error),
                    other => other?,
                }
            }
        }
        unknown.map_or(Ok(()), Err)
    }

    /// Consults every CRL that this node has.
    fn search_held(&self, search: &mut Search<'_>) -> Result<(), Error> {
        let store = &self.downloader.store;
        let inline = self.inline_lists.iter().map(|list| ("crls_pem", list.clone()));
        let imported = self.imported.iter().filter_map(|one| store.imported(&one.id));
        for (source, list) in inline.chain(imported.map(|list| ("the imported CRL", list))) {
            match search.consult(&list)? {
                Some(true) => {}
                Some(false) => search.fail(source, SourceError::StoredOutOfDate),
                None if !list.issuer.is_same_ca(search.issuer) => {}
                None => search.fail(source, SourceError::OtherScope),
            }
        }
        for list in store.sources().into_iter().filter_map(|(_, source)| source.list) {
            search.consult(&list)?;
        }
        Ok(())
    }

    async fn search(
        &self,
        search: &mut Search<'_>,
        responder: Option<String>,
        is_holder: bool,
        deadline: Instant,
    ) -> Result<(), Error> {
        let Search { certificate, issuer, now_ms, .. } = *search;
        if let Some(url) = responder {
            let key = format!("{} {}", issuer.ca_id(), certificate.fields.serial_number);
            let fetcher = &self.downloader.fetcher;
            let trusted = &self.responders;
            let request = ocsp::status(fetcher, &url, certificate, issuer, trusted, now_ms);
            let cached = self.ocsp_responses.get(key, now_ms, request).await;
            let is_unknown = cached.response.as_ref().is_some_and(|it| it.value == Status::Unknown);
            // A local responder often knows only the holders' certificates.
            if is_unknown && (is_holder || self.ocsp_url.as_ref() != Some(&url)) {
                let subject = &certificate.fields.subject;
                return Err(rejected(format!("the OCSP responder {url} doesn't know {subject}")));
            }
            let is_current = cached.response.is_some_and(|response| search.record(&response));
            match cached.error {
                _ if search.is_permanently_revoked() => return Ok(()),
                Some(error) => search.fail(&url, error),
                None if is_current => return Ok(()),
                None if is_unknown => search.fail(&url, SourceError::UnknownCertificate),
                None => search.fail(&url, SourceError::OutOfDate),
            }
        }
        let named: Vec<_> = crl::urls_of(certificate).into_iter().take(NAMED_URLS_MAX).collect();
        let configured = self.list_urls.iter().filter(|url| !named.contains(url));
        let urls = configured.map(|url| (url, false)).chain(named.iter().map(|url| (url, true)));
        for (url, is_named) in urls {
            if self.search_url(search, url, is_named, deadline).await? {
                break;
            }
        }
        Ok(())
    }

    /// Consults the CRL at a URL, and returns whether that is conclusive. `is_named` means that the URL is in the
    /// certificate; a URL that is only in the settings may belong to another CA.
    async fn search_url(
        &self,
        search: &mut Search<'_>,
        url: &str,
        is_named: bool,
        deadline: Instant,
    ) -> Result<bool, Error> {
        let Search { issuer, now_ms, .. } = *search;
        let store = &self.downloader.store;
        let is_of_issuer = |source: &SourceState| {
            source.issuer.as_ref().map(|name| *name == issuer.fields.subject)
        };
        if is_named && !self.list_urls.iter().any(|configured| configured == url) {
            store.merge(Ledger::of_url(url, issuer, now_ms), now_ms).await;
            store.retain_sources(&self.list_urls);
        }
        // A download that was already in flight may lack this issuer as a signer, and is then repeated.
        for _ in 0..2 {
            let source = self.downloader.refresh(url, Some(issuer), now_ms);
            let is_optional = search.good_as_of_ms.is_some()
                || (!search.needs_status && is_of_issuer(&source).is_none());
            if (!is_named && is_of_issuer(&source) == Some(false))
                || (is_optional && source.error.is_some())
            {
                break;
            }
            source.wait(is_optional.then_some(OPTIONAL_DOWNLOAD_WAIT), deadline).await;
        }
        let source = store.source(url);
        let is_current =
            source.list.as_ref().map(|list| search.consult(list)).transpose()?.flatten();
        if search.is_permanently_revoked() || (is_current == Some(true) && source.error.is_none()) {
            return Ok(true);
        }
        if !is_named && !is_of_issuer(&source).unwrap_or(search.needs_status) {
            return Ok(false);
        }
        let error = match (source.download, source.error, is_current) {
            (Some(_), ..) => SourceError::Downloading { bytes: source.received_bytes },
            (None, Some(error), _) => error,
            (None, None, Some(_)) => SourceError::OutOfDate,
            (None, None, None) if !is_named && source.list.is_some() => SourceError::OtherScope,
            (None, None, None) => SourceError::NotCovered,
        };
        search.fail(url, error);
        Ok(false)
    }

    /// Decides about a certificate that no source reports as revoked.
    fn conclude(&self, search: &Search<'_>) -> Result<(), Error> {
        let issuer_id = search.issuer.ca_id();
        let is_missing = |one: &ImportedCrl| {
            one.issuer_id == issuer_id
                && search.good_as_of_ms <= Some(one.this_update_ms)
                && !self.downloader.store.has_imported(&one.id)
        };
        if self.imported.iter().any(is_missing) {
            return Err(search.unknown(
                "this node doesn't have the imported CRL yet; try again, or run `idp check`",
            ));
        }
        let is_outage = search.failed.iter().all(|source| source.error.is_outage());
        if search.good_as_of_ms.is_some() || (!search.needs_status && is_outage) {
            return Ok(());
        }
        let describe = |source: &FailedSource| format!("{}: {}", source.name, source.error);
        let errors: Vec<_> = search.failed.iter().map(describe).collect();
        let subject = &search.certificate.fields.subject;
        let errors = errors.join("; ");
        if self.mode == Revocation::BestEffort && is_outage {
            tracing::warn!(%subject, errors, "accepted a certificate with unknown revocation status");
            return Ok(());
        }
        if search.failed.is_empty() {
            return Err(rejected(
                "it specifies no revocation source: set the provider's ocsp_url or crl_urls, or import its CA's CRL",
            ));
        }
        Err(search.unknown(errors))
    }
}
