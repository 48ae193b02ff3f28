//! Dated revocation responses, and a cache that keeps the latest one while its source is unreachable.

use std::num::NonZeroUsize;
use std::sync::{Arc, Mutex, PoisonError};

use lru::LruCache;
use tokio::sync::OnceCell;

use super::source_error::SourceError;

/// Minimum delay before retrying a source, so that a disconnected site doesn't hit a timeout on every request.
pub(super) const RETRY_DELAY_MS: u64 = 30_000;
/// Maximum clock skew between a source and the gateway.
const CLOCK_SKEW_MS: u64 = 5 * 60_000;
/// How long a response without `nextUpdate` is valid.
const UNDATED_VALIDITY_MS: u64 = 3_600_000;

/// What a source reports about a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Status {
    Good,
    Revoked,
    /// Revoked with the reason `certificateHold`, which the CA may reverse.
    OnHold,
    /// The OCSP responder doesn't know the certificate.
    Unknown,
}

/// A source's response and its validity period.
#[derive(Clone)]
pub(super) struct DatedResponse<T> {
    pub(super) value: T,
    pub(super) this_update_ms: u64,
    pub(super) next_update_ms: u64,
}

impl<T> DatedResponse<T> {
    pub(super) fn new(value: T, this_update_ms: u64, next_update_ms: Option<u64>) -> Self {
        let next_update_ms = next_update_ms.unwrap_or(this_update_ms + UNDATED_VALIDITY_MS);
        Self { value, this_update_ms, next_update_ms }
    }

    pub(super) fn is_valid_at(&self, now_ms: u64, grace_ms: u64) -> bool {
        !self.is_ahead_of(now_ms)
            && now_ms < self.next_update_ms.saturating_add(grace_ms.max(CLOCK_SKEW_MS))
    }

    pub(super) fn is_ahead_of(&self, now_ms: u64) -> bool {
        self.this_update_ms > now_ms + CLOCK_SKEW_MS
    }
}

/// The cached state of one source.
pub(super) struct CachedResult<T> {
    /// The newest response ever received from the source.
    pub(super) response: Option<DatedResponse<T>>,
    /// Why the last request failed, if it did.
    pub(super) error: Option<SourceError>,
}

pub(super) struct Cache<T> {
    /// Ordered by the last request to each source, not by cache hits. If the cache is full, the least recently
    /// queried source is evicted.
    slots: Mutex<LruCache<String, Slot<T>>>,
    refresh_ms: u64,
}

#[derive(Clone)]
struct Slot<T> {
    requested_at_ms: u64,
    /// Callers that arrive while a request is in flight share its result.
    request: Arc<OnceCell<Result<DatedResponse<T>, SourceError>>>,
    previous: Option<DatedResponse<T>>,
}

impl<T: Clone> Slot<T> {
    /// An old response that is replayed over plain HTTP must not replace a newer one.
    fn newest(&self) -> Option<DatedResponse<T>> {
        let last = self.request.get().and_then(|result| result.as_ref().ok());
        self.previous.iter().chain(last).max_by_key(|response| response.this_update_ms).cloned()
    }

    fn is_due(&self, now_ms: u64, refresh_ms: u64) -> bool {
        let age_ms = now_ms.abs_diff(self.requested_at_ms);
        match self.request.get() {
            None => false,
            Some(Ok(response)) if now_ms < response.next_update_ms => age_ms >= refresh_ms,
            Some(_) => age_ms >= RETRY_DELAY_MS,
        }
    }
}

impl<T: Clone> Cache<T> {
    pub(super) fn new(slots_max: NonZeroUsize, refresh_ms: u64) -> Self {
        Self { slots: Mutex::new(LruCache::sparse(slots_max)), refresh_ms }
    }

    /// Returns the cached response for `key`. Runs `fetch` first if the entry is due for a refresh.
    pub(super) async fn get(
        &self,
        key: String,
        now_ms: u64,
        fetch: impl Future<Output = Result<DatedResponse<T>, SourceError>>,
    ) -> CachedResult<T> {
        let slot = self.slot(key, now_ms);
        let checked = async {
            let response = fetch.await?;
            if response.is_ahead_of(now_ms) {
                return Err(SourceError::FutureDated);
            }
            Ok(response)
        };
        let error = slot.request.get_or_init(|| checked).await.as_ref().err().cloned();
        CachedResult { response: slot.newest(), error }
    }

    fn slot(&self, key: String, now_ms: u64) -> Slot<T> {
        let mut slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        let previous = match slots.peek(&key) {
            Some(slot) if !slot.is_due(now_ms, self.refresh_ms) => return slot.clone(),
            due => due.and_then(Slot::newest),
        };
        let slot = Slot { requested_at_ms: now_ms, request: Arc::default(), previous };
        slots.put(key, slot.clone());
        slot
    }
}
