//! Throttles large snapshots of latest-only documents, keeping only the newest of each document.
//!
//! Published nodes up to 0.9.0-rc.49 send such a document with its whole history whenever it changes, and the history
//! only grows. After a day, reading one takes milliseconds for a few bytes of news. So large ones have a share of the
//! time: after one was read, the others wait three times as long as that took, and what a newer state replaces in the
//! meantime is never read.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use bytes::Bytes;
use peat_gateway_state::ids::DocumentKey;

use crate::answer::LinkId;

/// Bytes of a saved document from which on it may have to wait; smaller ones are read at once. A published node's
/// document has this size after some 200 changes.
pub(super) const LARGE_BYTES: usize = 8 << 10;
/// The pause after reading a large state, as a multiple of the time that the reading took.
const REST_FACTOR: u32 = 3;
/// Bytes of all states that wait; a further one is read at once, and its link waits meanwhile.
const WAITING_BYTES_MAX: usize = 64 << 20;

/// The deferred snapshots, with the links that sent them.
pub(super) struct Latest {
    waiting: HashMap<(DocumentKey, LinkId), Bytes>,
    order: VecDeque<(DocumentKey, LinkId)>,
    bytes: usize,
    rests_until: Instant,
}

impl Default for Latest {
    fn default() -> Self {
        let (waiting, order) = (HashMap::new(), VecDeque::new());
        Self { waiting, order, bytes: 0, rests_until: Instant::now() }
    }
}

impl Latest {
    /// Returns the snapshot if it should be read now; otherwise defers it, replacing an older one.
    pub(super) fn offer(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        payload: Bytes,
        now: Instant,
    ) -> Option<Bytes> {
        let place = (document.clone(), link);
        if let Some(older) = self.waiting.remove(&place) {
            self.bytes -= older.len();
        } else if payload.len() < LARGE_BYTES || now >= self.rests_until && self.order.is_empty() {
            return Some(payload);
        } else {
            self.order.push_back(place.clone());
        }
        if self.bytes + payload.len() > WAITING_BYTES_MAX {
            self.order.retain(|waiting| *waiting != place);
            return Some(payload);
        }
        self.bytes += payload.len();
        self.waiting.insert(place, payload);
        None
    }

    /// Notes how long reading a large state took.
    pub(super) fn has_read(&mut self, took: Duration, now: Instant) {
        self.rests_until = now + took * REST_FACTOR;
    }

    /// Returns when the next state may be read; `None` where none waits.
    pub(super) fn due(&self) -> Option<Instant> {
        (!self.order.is_empty()).then_some(self.rests_until)
    }

    /// Takes the state that has waited longest.
    pub(super) fn take(&mut self) -> Option<(LinkId, DocumentKey, Bytes)> {
        let place = self.order.pop_front()?;
        let payload = self.waiting.remove(&place)?;
        self.bytes -= payload.len();
        let (document, link) = place;
        Some((link, document, payload))
    }

    /// Drops a link's deferred snapshots.
    pub(super) fn forget_link(&mut self, link: LinkId) {
        self.order.retain(|(_, other)| *other != link);
        let Self { waiting, bytes, .. } = self;
        waiting.retain(|(_, other), payload| {
            let stays = *other != link;
            *bytes -= if stays { 0 } else { payload.len() };
            stays
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state(fill: u8) -> Bytes {
        vec![fill; LARGE_BYTES].into()
    }

    #[test]
    fn of_large_states_that_wait_only_the_newest_is_read() {
        let (mut latest, now) = (Latest::default(), Instant::now() + Duration::from_secs(1));
        let key = |name: &str| DocumentKey::from_trusted(format!("platforms:{name}"));
        assert!(latest.offer(1, &key("a"), state(1), now).is_some(), "nothing was read before");
        latest.has_read(Duration::from_millis(10), now);
        assert_eq!(latest.due(), None);
        for fill in 2..5 {
            assert!(latest.offer(1, &key("a"), state(fill), now).is_none());
            assert!(latest.offer(1, &key("b"), state(fill), now).is_none());
        }
        assert!(latest.offer(1, &key("c"), Bytes::from_static(b"small"), now).is_some());
        assert_eq!(latest.due(), Some(now + Duration::from_millis(30)));
        assert_eq!(latest.take(), Some((1, key("a"), state(4))));
        latest.forget_link(1);
        assert_eq!((latest.take(), latest.bytes), (None, 0));
    }

    #[test]
    fn what_doesn_t_fit_is_read_at_once() {
        let (mut latest, now) = (Latest::default(), Instant::now());
        latest.has_read(Duration::from_secs(9), now);
        let large = Bytes::from(vec![0; WAITING_BYTES_MAX]);
        let key = DocumentKey::from_trusted("platforms:a".to_owned());
        assert!(latest.offer(1, &key, large.clone(), now).is_none());
        let other = DocumentKey::from_trusted("platforms:b".to_owned());
        assert!(latest.offer(1, &other, state(1), now).is_some());
        assert_eq!(latest.take(), Some((1, key, large)));
        assert_eq!(latest.due(), None);
    }
}
