//! Throttles large snapshots of latest-only documents, keeping only the newest of each document.
//!
//! peat-mesh releases up to 0.9.0-rc.49 send such a document with its whole history on every change, and the
//! history only grows. After a day, decoding a snapshot takes milliseconds for a few bytes of new data. Large
//! snapshots therefore get a limited share of the time: after one is decoded, the others wait three times as
//! long as that took. A snapshot that is superseded in the meantime is never decoded.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use bytes::Bytes;
use peat_gateway_state::ids::DocumentKey;

use crate::memory::{Charge, MemoryBudget, Usage};
use crate::reply::LinkId;

/// Minimum size of a snapshot that may be deferred. Smaller ones are decoded immediately. With released
/// peat-mesh versions, a document reaches this size after about 200 changes.
const LARGE_BYTES: usize = 8 << 10;
/// The delay after decoding a large snapshot, as a multiple of the decoding time.
const DELAY_FACTOR: u32 = 3;
/// Maximum total size of deferred snapshots. Any further one is decoded immediately, blocking its link. The same
/// happens while the node's memory budget is exhausted.
const WAITING_BYTES_MAX: usize = 64 << 20;

/// The deferred snapshots, with the links that sent them.
pub(crate) struct DeferredSnapshots {
    waiting: HashMap<(DocumentKey, LinkId), Bytes>,
    order: VecDeque<(DocumentKey, LinkId)>,
    budget: MemoryBudget,
    charge: Charge,
    deferred_until: Instant,
    /// Whether the current event has decoded a large snapshot.
    has_decoded: bool,
}

impl DeferredSnapshots {
    pub(crate) fn new(budget: MemoryBudget, now: Instant) -> Self {
        let waiting = HashMap::new();
        let order = VecDeque::new();
        let charge = budget.charge(Usage::Buffers, 0);
        Self { waiting, order, budget, charge, deferred_until: now, has_decoded: false }
    }

    /// Returns the snapshot if it should be read now; otherwise defers it, replacing an older one.
    pub(crate) fn offer(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        payload: Bytes,
        now: Instant,
    ) -> Option<Bytes> {
        let slot = (document.clone(), link);
        if let Some(older) = self.waiting.remove(&slot) {
            self.charge.subtract(older.len());
        } else if payload.len() < LARGE_BYTES
            || (now >= self.deferred_until && self.order.is_empty())
        {
            return Some(payload);
        } else {
            self.order.push_back(slot.clone());
        }
        if self.charge.bytes() + payload.len() > WAITING_BYTES_MAX || self.budget.is_exhausted() {
            self.order.retain(|waiting| *waiting != slot);
            return Some(payload);
        }
        self.charge.add(payload.len());
        self.waiting.insert(slot, payload);
        None
    }

    /// Records that the current event has decoded a snapshot of this size.
    pub(crate) fn record_decoded(&mut self, bytes: usize) {
        self.has_decoded |= bytes >= LARGE_BYTES;
    }

    /// Delays the next large snapshot if the event that has just finished has decoded one.
    pub(crate) fn finish_event(&mut self, took: Duration, now: Instant) {
        if std::mem::take(&mut self.has_decoded) {
            self.deferred_until = now + took * DELAY_FACTOR;
        }
    }

    /// Returns when the next snapshot may be decoded, or `None` if none is deferred.
    pub(crate) fn due(&self) -> Option<Instant> {
        (!self.order.is_empty()).then_some(self.deferred_until)
    }

    /// Removes and returns the oldest deferred snapshot.
    pub(crate) fn take(&mut self) -> Option<(LinkId, DocumentKey, Bytes)> {
        let slot = self.order.pop_front()?;
        let payload = self.waiting.remove(&slot)?;
        self.charge.subtract(payload.len());
        let (document, link) = slot;
        Some((link, document, payload))
    }

    /// Whether a link's snapshot of a document is deferred.
    pub(crate) fn contains(&self, link: LinkId, document: &DocumentKey) -> bool {
        !self.waiting.is_empty() && self.waiting.contains_key(&(document.clone(), link))
    }

    /// Whether a link has deferred snapshots.
    pub(crate) fn has_link(&self, link: LinkId) -> bool {
        self.order.iter().any(|(_, other)| *other == link)
    }

    /// Drops a link's deferred snapshots.
    pub(crate) fn forget_link(&mut self, link: LinkId) {
        self.order.retain(|(_, other)| *other != link);
        let dropped = self.waiting.extract_if(|(_, other), _| *other == link);
        self.charge.subtract(dropped.map(|(_, payload)| payload.len()).sum());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn empty() -> DeferredSnapshots {
        DeferredSnapshots::new(MemoryBudget::of_bytes(MemoryBudget::DEFAULT_BYTES), Instant::now())
    }

    fn state(fill: u8) -> Bytes {
        vec![fill; LARGE_BYTES].into()
    }

    #[test]
    fn only_the_newest_deferred_snapshot_is_decoded() {
        let mut deferred = empty();
        let now = Instant::now() + Duration::from_secs(1);
        let key = |name: &str| DocumentKey::from_trusted(format!("platforms:{name}"));
        assert!(deferred.offer(1, &key("a"), state(1), now).is_some(), "nothing was read before");
        deferred.record_decoded(LARGE_BYTES);
        deferred.finish_event(Duration::from_millis(10), now);
        // An event without a large snapshot delays nothing, however long it takes.
        deferred.record_decoded(LARGE_BYTES - 1);
        deferred.finish_event(Duration::from_secs(9), now);
        assert_eq!(deferred.due(), None);
        for fill in 2..5 {
            assert!(deferred.offer(1, &key("a"), state(fill), now).is_none());
            assert!(deferred.offer(1, &key("b"), state(fill), now).is_none());
        }
        assert!(deferred.offer(1, &key("c"), Bytes::from_static(b"small"), now).is_some());
        assert_eq!(deferred.due(), Some(now + Duration::from_millis(30)));
        assert_eq!(deferred.take(), Some((1, key("a"), state(4))));
        deferred.forget_link(1);
        assert_eq!((deferred.take(), deferred.charge.bytes()), (None, 0));
    }

    #[test]
    fn snapshot_over_the_buffer_limit_is_decoded_immediately() {
        let mut deferred = empty();
        let now = Instant::now();
        deferred.record_decoded(LARGE_BYTES);
        deferred.finish_event(Duration::from_secs(9), now);
        let large = Bytes::from(vec![0; WAITING_BYTES_MAX]);
        let key = DocumentKey::from_trusted("platforms:a".to_owned());
        assert!(deferred.offer(1, &key, large.clone(), now).is_none());
        let other = DocumentKey::from_trusted("platforms:b".to_owned());
        assert!(deferred.offer(1, &other, state(1), now).is_some());
        assert_eq!(deferred.take(), Some((1, key, large)));
        assert_eq!(deferred.due(), None);
    }
}
