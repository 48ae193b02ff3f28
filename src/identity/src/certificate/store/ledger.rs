//! What sign-ins have revealed: revoked certificates, and the CRL URLs in certificates.
//!
//! Nodes exchange their ledgers. Merging keeps the greater value of each entry, so the order doesn't matter.

use std::collections::BTreeMap;

use peat_gateway_crypto::sha256;
use serde::{Deserialize, Serialize};

use crate::certificate::x509::ParsedCertificate;

/// Maximum number of remembered revocations. Those of the certificates that expire first are dropped.
const REVOKED_MAX: usize = 20_000;
/// Maximum number of remembered URLs. The least recently used ones are dropped.
const URLS_MAX: usize = 128;
const DAY_MS: u64 = 24 * 3_600_000;
/// How long a URL from a certificate is refreshed after its last use.
const URL_LIFE_MS: u64 = 30 * DAY_MS;
/// The time of a revocation that no later response can reverse.
pub(in crate::certificate) const PERMANENT: u64 = u64::MAX;

/// The revoked certificates and CRL URLs that sign-ins through one provider have revealed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Ledger {
    /// By certificate: when it expires, and [`PERMANENT`] or the `thisUpdate` of the newest report of a hold.
    revoked: BTreeMap<String, (u64, u64)>,
    /// By URL: when the entry expires, and the CA's certificate as DER in hex.
    urls: BTreeMap<String, (u64, String)>,
}

impl Ledger {
    /// Returns a ledger with one revocation.
    pub(in crate::certificate) fn of_revocation(
        certificate: &ParsedCertificate,
        issuer: &ParsedCertificate,
        as_of_ms: u64,
    ) -> Self {
        let entry = (key(certificate, issuer), (certificate.validity_ms().end, as_of_ms));
        Self { revoked: [entry].into(), ..Self::default() }
    }

    /// Returns a ledger with one URL. Its expiry is rounded, so that the entry changes at most daily.
    pub(in crate::certificate) fn of_url(
        url: &str,
        issuer: &ParsedCertificate,
        now_ms: u64,
    ) -> Self {
        let expires_ms = (now_ms / DAY_MS * DAY_MS + URL_LIFE_MS).min(issuer.validity_ms().end);
        let entry = (url.to_owned(), (expires_ms, hex::encode(&issuer.der)));
        Self { urls: [entry].into(), ..Self::default() }
    }

    pub(super) fn revoked_as_of(
        &self,
        certificate: &ParsedCertificate,
        issuer: &ParsedCertificate,
    ) -> Option<u64> {
        self.revoked.get(&key(certificate, issuer)).map(|(_, as_of_ms)| *as_of_ms)
    }

    pub(super) fn urls(&self) -> impl Iterator<Item = &String> {
        self.urls.keys()
    }

    pub(super) fn issuer_at(&self, url: &str) -> Option<ParsedCertificate> {
        ParsedCertificate::new(&hex::decode(&self.urls.get(url)?.1).ok()?).ok()
    }

    /// Adds the entries of `other` and drops expired entries. Returns whether anything changed.
    pub(super) fn merge(&mut self, other: Self, now_ms: u64) -> bool {
        merge(&mut self.revoked, other.revoked, REVOKED_MAX, now_ms)
            | merge(&mut self.urls, other.urls, URLS_MAX, now_ms)
    }
}

fn key(certificate: &ParsedCertificate, issuer: &ParsedCertificate) -> String {
    let named = [issuer.ca_id().as_bytes(), certificate.fields.serial_number.as_bytes()].concat();
    hex::encode(&sha256::digest(named)[..16])
}

fn merge<T: Ord + Clone>(
    own: &mut BTreeMap<String, (u64, T)>,
    other: BTreeMap<String, (u64, T)>,
    entries_max: usize,
    now_ms: u64,
) -> bool {
    let mut is_changed = own.extract_if(.., |_, (expires_ms, _)| *expires_ms <= now_ms).count() > 0;
    for (key, new) in other.into_iter().filter(|(_, (expires_ms, _))| *expires_ms > now_ms) {
        let old = own.get(&key).cloned();
        let merged = match old.clone() {
            Some(old) => (old.0.max(new.0), old.1.max(new.1)),
            None => new,
        };
        is_changed |= old.as_ref() != Some(&merged);
        own.insert(key, merged);
    }
    if own.len() > entries_max {
        let mut by_expiry: Vec<_> = std::mem::take(own).into_iter().collect();
        by_expiry.sort_by_key(|(_, (expires_ms, _))| std::cmp::Reverse(*expires_ms));
        own.extend(by_expiry.into_iter().take(entries_max));
    }
    is_changed
}
