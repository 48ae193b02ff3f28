//! Keeps the newest answer of each source of revocation, also while the source can't be reached.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::OnceCell;

/// A source isn't asked again sooner, so that a site that is cut off doesn't wait for a timeout at each request.
const RETRY_PAUSE_MS: u64 = 30_000;
/// How far a source's clock may be from the gateway's.
const CLOCK_SKEW_MS: u64 = 5 * 60_000;
/// How long an answer counts that names no `nextUpdate`.
const UNDATED_VALIDITY_MS: u64 = 3_600_000;

/// What a source said, and for which time.
#[derive(Clone)]
pub(super) struct Dated<T> {
    pub(super) value: T,
    this_update_ms: u64,
    next_update_ms: u64,
}

impl<T> Dated<T> {
    pub(super) fn new(value: T, this_update_ms: u64, next_update_ms: Option<u64>) -> Self {
        let next_update_ms = next_update_ms.unwrap_or(this_update_ms + UNDATED_VALIDITY_MS);
        Self { value, this_update_ms, next_update_ms }
    }

    pub(super) fn counts_at(&self, now_ms: u64, grace_ms: u64) -> bool {
        !self.is_ahead_of(now_ms)
            && now_ms < self.next_update_ms.saturating_add(grace_ms.max(CLOCK_SKEW_MS))
    }

    fn is_ahead_of(&self, now_ms: u64) -> bool {
        self.this_update_ms > now_ms + CLOCK_SKEW_MS
    }
}

/// What is known of one source.
pub(super) struct Known<T> {
    /// The newest answer that the source ever gave.
    pub(super) answer: Option<Dated<T>>,
    /// Why the last request failed, if it did.
    pub(super) trouble: Option<String>,
}

pub(super) struct Cache<T> {
    slots: Mutex<HashMap<String, Slot<T>>>,
    /// With more sources than this, the least recently asked source is forgotten.
    slots_max: usize,
    refresh_ms: u64,
}

#[derive(Clone)]
struct Slot<T> {
    asked_at_ms: u64,
    /// Callers that come while a request is under way share its result.
    request: Arc<OnceCell<Result<Dated<T>, String>>>,
    earlier: Option<Dated<T>>,
}

impl<T: Clone> Slot<T> {
    /// An old answer that is replayed over plain HTTP must not replace a newer one.
    fn newest(&self) -> Option<Dated<T>> {
        let last = self.request.get().and_then(|result| result.as_ref().ok());
        self.earlier.iter().chain(last).max_by_key(|answer| answer.this_update_ms).cloned()
    }

    fn is_due(&self, now_ms: u64, refresh_ms: u64) -> bool {
        let age_ms = now_ms.abs_diff(self.asked_at_ms);
        match self.request.get() {
            None => false,
            Some(Ok(answer)) if now_ms < answer.next_update_ms => age_ms >= refresh_ms,
            Some(_) => age_ms >= RETRY_PAUSE_MS,
        }
    }
}

impl<T: Clone> Cache<T> {
    pub(super) fn new(slots_max: usize, refresh_ms: u64) -> Self {
        Self { slots: Mutex::default(), slots_max, refresh_ms }
    }

    /// Returns the cached answer under `key`. Runs `ask` first if the last request is too long ago.
    pub(super) async fn get(
        &self,
        key: String,
        now_ms: u64,
        ask: impl Future<Output = Result<Dated<T>, String>>,
    ) -> Known<T> {
        let slot = self.slot(key, now_ms);
        let checked = async {
            let answer = ask.await?;
            if answer.is_ahead_of(now_ms) {
                return Err("the answer is dated in the future: check the clocks".to_owned());
            }
            Ok(answer)
        };
        let trouble = slot.request.get_or_init(|| checked).await.as_ref().err().cloned();
        Known { answer: slot.newest(), trouble }
    }

    fn slot(&self, key: String, now_ms: u64) -> Slot<T> {
        let mut slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        if slots.len() >= self.slots_max && !slots.contains_key(&key) {
            let oldest = slots.iter().min_by_key(|(_, slot)| slot.asked_at_ms);
            if let Some(oldest) = oldest.map(|(key, _)| key.clone()) {
                slots.remove(&oldest);
            }
        }
        let fresh = |earlier| Slot { asked_at_ms: now_ms, request: Arc::default(), earlier };
        let slot = slots.entry(key).or_insert_with(|| fresh(None));
        if slot.is_due(now_ms, self.refresh_ms) {
            *slot = fresh(slot.newest());
        }
        slot.clone()
    }
}
