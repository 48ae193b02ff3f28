//! Reports the state of a provider's revocation sources on this node.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use x509_cert::der::DateTime;

use super::crl::Crl;
use super::revocation::Sources;
use super::store::SourceState;
use super::{CrlStatus, Revocation, ocsp};
use crate::Finding;

/// How long `idp check` waits for downloads.
const CHECK_WAIT: Duration = Duration::from_secs(12);
/// How long after a sign-in needed it a URL from a certificate counts as in use, if it has never worked.
const IN_USE_MS: u64 = 3_600_000;

impl Sources {
    /// Returns the state of each CRL, with the finding for it. Contacts no server.
    pub(super) fn statuses(&self, now_ms: u64) -> Vec<(CrlStatus, Finding)> {
        let store = &self.downloader.store;
        let mut sources = store.sources();
        let unfetched =
            self.list_urls.iter().filter(|url| sources.iter().all(|one| one.0 != **url));
        sources
            .extend(unfetched.map(|url| (url.clone(), SourceState::default())).collect::<Vec<_>>());
        sources.retain(|_| self.mode != Revocation::Off);
        sources.sort_by(|one, other| one.0.cmp(&other.0));

        let imported = self.imported.iter().map(|one| (one, store.imported(&one.id)));
        let mut current: Vec<Arc<Crl>> = self.inline_lists.clone();
        current.extend(imported.clone().filter_map(|(_, list)| list));
        current.extend(sources.iter().filter_map(|(_, source)| source.list.clone()));
        current.retain(|list| list.dated(()).is_valid_at(now_ms, 0));
        let is_superseded = |list: &Crl| {
            current.iter().any(|other| {
                other.issuer.is_same_ca(&list.issuer)
                    && (other.header.scope.is_none() || other.header.scope == list.header.scope)
            })
        };
        let stored = |source: &str, list: &Crl| {
            let mut status = self.status_of(source, list, now_ms);
            let is_current = status.ok;
            status.ok |= is_superseded(list) || self.mode == Revocation::Off;
            (status, is_current)
        };

        let mut all: Vec<_> =
            self.inline_lists.iter().map(|list| stored("crls_pem", list)).collect();
        for (reference, list) in imported {
            let (mut status, is_current) = match list {
                Some(list) => stored("import", &list),
                None => (missing("import", Some(reference.issuer.clone()), NOT_COPIED), false),
            };
            status.crl_id = Some(reference.id.clone());
            all.push((status, is_current));
        }
        for (url, source) in sources {
            let (mut status, is_current) = match &source.list {
                Some(list) => stored(&url, list),
                None => {
                    let issuer = source.issuer.as_ref();
                    let mut status = missing(&url, issuer.map(ToString::to_string), "is missing");
                    let is_in_use = self.list_urls.contains(&url)
                        || source.needed_at_ms.is_some_and(|at| now_ms < at + IN_USE_MS);
                    let is_complete = |list: &Arc<Crl>| {
                        Some(&list.issuer.fields.subject) == issuer && list.header.scope.is_none()
                    };
                    status.ok = !is_in_use || current.iter().any(is_complete);
                    (status, false)
                }
            };
            if let Some(error) = &source.error {
                status.detail += &format!("; the last download failed: {error}");
            }
            if source.download.is_some() {
                status.detail += &format!("; downloading, {} bytes so far", source.received_bytes);
            }
            all.push((status, is_current && source.error.is_none()));
        }
        let with_finding = |(status, is_flawless): (CrlStatus, bool)| {
            let finding = match (status.ok, is_flawless) {
                (true, true) => Finding::passed(status.text()),
                (true, false) => Finding::warning(status.text()),
                (false, _) => Finding::failed(status.text()),
            };
            (status, finding)
        };
        all.into_iter().map(with_finding).collect()
    }

    fn status_of(&self, source: &str, list: &Crl, now_ms: u64) -> CrlStatus {
        let dated = list.dated(());
        let ok = dated.is_valid_at(now_ms, 0);
        let until = date(dated.next_update_ms);
        let detail = if ok {
            format!("is up to date until {until}")
        } else if dated.is_valid_at(now_ms, self.grace_ms) {
            format!("is out of date since {until}, but within offline_grace_ms: get a newer one")
        } else {
            format!("is out of date since {until}: get a newer one")
        };
        let mut status = missing(source, Some(list.issuer.fields.subject.to_string()), &detail);
        status.entries = Some(list.header.entries);
        status.next_update_at = Some(dated.next_update_ms);
        status.ok = ok;
        status
    }

    /// Queries each known source again, and reports the results.
    pub(super) async fn check(&self, now_ms: u64) -> Vec<Finding> {
        if self.mode == Revocation::Off {
            return vec![Finding::warning(
                "revocation checking is off: a lost card works until it expires",
            )];
        }
        self.downloader.store.expire_sources();
        let deadline = Instant::now() + CHECK_WAIT;
        for source in self.refresh(now_ms) {
            source.wait(None, deadline).await;
        }
        let mut findings: Vec<_> =
            self.statuses(now_ms).into_iter().map(|(_, finding)| finding).collect();
        if let Some(url) = &self.ocsp_url
            && let Some(authority) = self.downloader.issuers.first()
        {
            let fetcher = &self.downloader.fetcher;
            findings.push(match ocsp::send_request(fetcher, url, authority, authority).await {
                Err(error) => Finding::failed(format!("failed to query {url}: {error}")),
                Ok((_, response)) => {
                    ocsp::assess(url, &response, &self.downloader.issuers, &self.responders, now_ms)
                }
            });
        }
        if findings.is_empty() {
            findings.push(Finding::passed("revocation is checked at the URLs in each certificate"));
        }
        findings
    }

    /// Starts the downloads that are due, and returns the state of each URL.
    pub(super) fn refresh(&self, now_ms: u64) -> Vec<SourceState> {
        let urls = self.downloader.store.retain_sources(&self.list_urls);
        let urls = urls.iter().filter(|_| self.mode != Revocation::Off);
        urls.map(|url| self.downloader.refresh(url, None, now_ms)).collect()
    }
}

const NOT_COPIED: &str =
    "is missing: it is copied from a node that has it; if none does, import the file again";

fn missing(source: &str, issuer: Option<String>, detail: &str) -> CrlStatus {
    let mut status = CrlStatus::default();
    status.source = source.to_owned();
    status.issuer = issuer;
    status.detail = detail.to_owned();
    status
}

fn date(unix_ms: u64) -> String {
    let date = DateTime::from_unix_duration(Duration::from_millis(unix_ms));
    date.map_or_else(|_| unix_ms.to_string(), |date| date.to_string())
}
