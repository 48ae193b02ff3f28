//! Downloads CRLs in the background. A download continues when the sign-in that started it gives up.

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_crypto::sha256;
use tokio::sync::{mpsc, watch};
use tokio::task::AbortHandle;
use tokio::time::Instant;
use x509_cert::name::Name;

use super::{ChunkReader, CrlStore, State};
use crate::Fetcher;
use crate::certificate::cache::RETRY_DELAY_MS;
use crate::certificate::crl::{Crl, Head, Parser};
use crate::certificate::crl_error::CrlError;
use crate::certificate::fetch;
use crate::certificate::source_error::SourceError;
use crate::certificate::x509::ParsedCertificate;

/// A CRL is refreshed after half of its remaining validity, within these bounds.
const REFRESH_MS_MIN: u64 = 5_000;
const REFRESH_MS_MAX: u64 = 3_600_000;
/// A failed download is retried after this multiple of its duration, so that a bad CRL can't saturate a link.
const RETRY_FACTOR: u64 = 4;
/// The download of a CRL of at least this size stops early if its date and size match the stored one.
const COMPARED_BYTES_MIN: u64 = 1 << 20;
/// Maximum number of CAs from clients' chains that are remembered per URL. The oldest is dropped.
const SIGNERS_MAX: usize = 8;
const CHUNKS_QUEUED_MAX: usize = 4;

/// The state of one URL.
#[derive(Clone, Default)]
pub(in crate::certificate) struct SourceState {
    /// The newest CRL ever received.
    pub list: Option<Arc<Crl>>,
    /// The issuer of the CRLs at this URL. Unverified if there is no `list`.
    pub issuer: Option<Name>,
    /// Why the last download failed, if it did.
    pub error: Option<SourceError>,
    /// The start of the download in flight, and a channel that closes when it finishes.
    pub download: Option<(Instant, watch::Receiver<()>)>,
    /// The number of bytes that the download in flight has received.
    pub received_bytes: u64,
    /// When a sign-in on this node last needed the URL.
    pub needed_at_ms: Option<u64>,
}

#[derive(Default)]
pub(super) struct Source {
    state: SourceState,
    /// When the last download started. `None` makes the next one due.
    started_at_ms: Option<u64>,
    /// The delay from that start to the next one.
    delay_ms: u64,
    /// CAs from verified chains, which may sign the CRL although they aren't in the settings.
    signers: Vec<ParsedCertificate>,
    task: Option<AbortHandle>,
}

impl Source {
    pub(super) fn holding(list: Arc<Crl>) -> Self {
        let mut source = Self::default();
        source.signers.push(list.issuer.clone());
        source.state.issuer = Some(list.issuer.fields.subject.clone());
        source.state.list = Some(list);
        source
    }

    /// Stores the result of a download. `None` means that the CRL hasn't changed.
    fn complete(&mut self, url: &str, result: Result<Option<Crl>, SourceError>, took_ms: u64) {
        let state = &mut self.state;
        let stored = result.and_then(|list| {
            let Some(mut list) = list else { return Ok(()) };
            list.blob.keep_as(&file_name(url)).map_err(CrlError::NotStored)?;
            tracing::info!(url, entries = list.header.entries, took_ms, "downloaded a CRL");
            state.issuer = Some(list.issuer.fields.subject.clone());
            state.list = Some(Arc::new(list));
            Ok(())
        });
        let previous = state.error.take();
        if let Err(error) = stored {
            let message = error.to_string();
            let is_logged =
                previous.as_ref().is_some_and(|previous| previous.to_string() == message);
            if !is_logged {
                tracing::warn!(url, error = message, "failed to download a CRL; retrying");
            }
            state.error = Some(match previous {
                Some(previous) => error.after(&previous),
                None => error,
            });
        }
        let next_update_ms = state.list.as_ref().map_or(0, |list| list.dated(()).next_update_ms);
        let remaining_ms = self.started_at_ms.and_then(|at| next_update_ms.checked_sub(at));
        self.delay_ms = match (&state.error, remaining_ms) {
            (None, Some(remaining_ms)) => (remaining_ms / 2).clamp(REFRESH_MS_MIN, REFRESH_MS_MAX),
            _ => (took_ms * RETRY_FACTOR).clamp(RETRY_DELAY_MS, REFRESH_MS_MAX),
        };
        state.download = None;
        self.task = None;
    }
}

impl Drop for Source {
    fn drop(&mut self) {
        self.task.iter().for_each(AbortHandle::abort);
    }
}

/// Downloads CRLs into a store, with the settings of one revision of the provider.
#[derive(Clone)]
pub(in crate::certificate) struct Downloader {
    pub store: Arc<CrlStore>,
    pub fetcher: Fetcher,
    /// The CAs in the settings.
    pub issuers: Arc<[ParsedCertificate]>,
}

impl Downloader {
    /// Starts downloading `url` if that is due, and returns its state. `needed_by` is the CA of a certificate that is
    /// being checked.
    pub(in crate::certificate) fn refresh(
        &self,
        url: &str,
        needed_by: Option<&ParsedCertificate>,
        now_ms: u64,
    ) -> SourceState {
        let State { sources, ledger, .. } = &mut *self.store.state();
        let source = sources.entry(url.to_owned()).or_insert_with(|| {
            let mut source = Source::default();
            source.signers.extend(ledger.issuer_at(url));
            source.state.issuer = source.signers.first().map(|ca| ca.fields.subject.clone());
            source
        });
        if let Some(issuer) = needed_by {
            source.state.needed_at_ms = Some(now_ms);
            if !self.issuers.iter().chain(&source.signers).any(|ca| ca.is_same_ca(issuer)) {
                source.signers.insert(0, issuer.clone());
                source.signers.truncate(SIGNERS_MAX);
                source.started_at_ms = source.started_at_ms.filter(|_| source.state.list.is_some());
            }
        }
        let is_due = source.started_at_ms.is_none_or(|at| now_ms.abs_diff(at) >= source.delay_ms);
        if is_due && source.task.is_none() {
            let (finished, watching) = watch::channel(());
            let url = url.to_owned();
            let signers = [&self.issuers, &source.signers[..]].concat();
            let downloader = self.clone();
            let started = Instant::now();
            let task = tokio::spawn(async move {
                let result = downloader.download(&url, signers, now_ms, started).await;
                let took_ms = elapsed_ms(started);
                downloader.update(&url, |source| source.complete(&url, result, took_ms));
                drop(finished);
            });
            source.started_at_ms = Some(now_ms);
            source.task = Some(task.abort_handle());
            source.state.download = Some((started, watching));
            source.state.received_bytes = 0;
        }
        source.state.clone()
    }

    async fn download(
        &self,
        url: &str,
        signers: Vec<ParsedCertificate>,
        started_at_ms: u64,
        started: Instant,
    ) -> Result<Option<Crl>, SourceError> {
        let permit = self.store.budget.start_download().await;
        let (sender, chunks) = mpsc::channel(CHUNKS_QUEUED_MAX);
        let downloader = self.clone();
        let own_url = url.to_owned();
        let parsing = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            let mut parser = Parser::new(ChunkReader::new(chunks))?;
            let head = parser.head()?;
            if !downloader.is_new(&own_url, &head) {
                return Ok(None);
            }
            let list =
                parser.finish(&head, &signers, downloader.store.new_blob()?, Some(own_url))?;
            if list.dated(()).is_ahead_of(started_at_ms + elapsed_ms(started)) {
                Err(CrlError::FutureDated)
            } else {
                Ok(Some(list))
            }
        });
        let progress = |bytes| {
            self.update(url, |source| source.state.received_bytes = bytes);
        };
        let fetched = Box::pin(fetch::list(&self.fetcher, url, sender, progress)).await;
        let parsed = parsing.await.map_err(CrlError::Task).flatten();
        // If the transfer failed, the parser only knows that its input is truncated.
        parsed.map_err(|why| fetched.err().unwrap_or_else(|| why.into()))
    }

    /// Whether a CRL is worth reading. An old one that is replayed over plain HTTP must not replace a newer one.
    fn is_new(&self, url: &str, head: &Head) -> bool {
        let is_new = self.update(url, |source| {
            let Some(list) = &source.state.list else {
                source.state.issuer = Some(head.issuer.clone());
                return true;
            };
            let is_same = head.signed_bytes >= COMPARED_BYTES_MIN
                && head.signed_bytes == list.header.signed_bytes;
            head.this_update_ms > list.header.this_update_ms
                || (head.this_update_ms == list.header.this_update_ms && !is_same)
        });
        is_new.unwrap_or(false)
    }

    fn update<T>(&self, url: &str, change: impl FnOnce(&mut Source) -> T) -> Option<T> {
        self.store.state().sources.get_mut(url).map(change)
    }
}

impl CrlStore {
    /// Returns the state of each URL.
    pub(in crate::certificate) fn sources(&self) -> Vec<(String, SourceState)> {
        let state = self.state();
        state.sources.iter().map(|(url, source)| (url.clone(), source.state.clone())).collect()
    }

    pub(in crate::certificate) fn source(&self, url: &str) -> SourceState {
        self.state().sources.get(url).map(|source| source.state.clone()).unwrap_or_default()
    }

    /// Makes the next download of every URL due.
    pub(in crate::certificate) fn expire_sources(&self) {
        self.state().sources.values_mut().for_each(|source| source.started_at_ms = None);
    }

    /// Deletes the CRLs of all URLs that are neither `configured` nor in the ledger, and returns the other URLs.
    pub(in crate::certificate) fn retain_sources(&self, configured: &[String]) -> Vec<String> {
        let State { sources, ledger, .. } = &mut *self.state();
        let learned = ledger.urls().filter(|url| !configured.contains(url));
        let wanted: Vec<_> = configured.iter().chain(learned).cloned().collect();
        for (url, _) in sources.extract_if(|url, _| !wanted.contains(url)) {
            self.delete_file(&file_name(&url));
        }
        wanted
    }
}

impl SourceState {
    /// Waits until the download in flight finishes, but at most until it has run for `patience` or until `deadline`.
    pub(in crate::certificate) async fn wait(self, patience: Option<Duration>, deadline: Instant) {
        if let Some((started, mut finished)) = self.download {
            let deadline = patience.map_or(deadline, |patience| deadline.min(started + patience));
            drop(tokio::time::timeout_at(deadline, finished.changed()).await);
        }
    }
}

fn file_name(url: &str) -> String {
    format!("url-{}.idx", hex::encode(sha256::digest(url)))
}

fn elapsed_ms(since: Instant) -> u64 {
    u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX)
}
