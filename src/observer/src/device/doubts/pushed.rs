//! The documents that a device has just pushed. It doesn't push a write that follows too soon: within 100 ms in
//! peat-mesh, and within 2 s in peat-protocol. So each is probed once it has been quiet for longer than that.
//!
//! ```text
//!  new version ──► Pushed ──probe──► Probed ──response──► Answered ──► removed
//!                                      │                     │ another offer
//!                                      │ no response         ▼
//!                                      └──────────────────► Offered ──probe──► removed
//! ```
//!
//! Some devices offer a probed document again, which starts another cooldown. That gets one more probe, whose own offer
//! is left to the next check.

use std::collections::{BTreeSet, HashMap};
use std::time::{Duration, Instant};

use peat_gateway_state::ids::DocumentKey;

use crate::device::timing::PUSH_DELAY;
use crate::reply::LinkId;

/// Maximum number of documents that wait for a probe. Further ones are left to a check.
const DOCUMENTS_MAX: usize = 200_000;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Pushed,
    Probed,
    Answered,
    Offered,
}

#[derive(Clone, Copy)]
struct Doubt {
    stage: Stage,
    /// When the stage began. The next step follows after the cooldown.
    since: Instant,
    /// A key that was copied has a link to each of its devices.
    link: LinkId,
}

/// One device's documents that wait for a probe.
#[derive(Default)]
pub(in crate::device) struct Pushed {
    doubts: HashMap<DocumentKey, Doubt>,
    by_time: BTreeSet<(Instant, DocumentKey)>,
}

impl Pushed {
    /// Records a new version. With a `delay`, it gets only one probe, that much later. Returns `false` if there is no room.
    pub(in crate::device) fn add(
        &mut self,
        link: LinkId,
        document: &DocumentKey,
        delay: Duration,
        now: Instant,
    ) -> bool {
        self.remove(document);
        let has_room = self.doubts.len() < DOCUMENTS_MAX;
        if has_room {
            let stage = if delay.is_zero() { Stage::Pushed } else { Stage::Offered };
            self.set(document, Doubt { stage, since: now + delay, link });
        }
        has_room
    }

    /// Records a message about a document that has brought nothing new.
    pub(in crate::device) fn record_repetition(&mut self, document: &DocumentKey, now: Instant) {
        let Some(&doubt) = self.doubts.get(document) else { return };
        let stage = match doubt.stage {
            Stage::Probed => Stage::Answered,
            Stage::Answered => Stage::Offered,
            Stage::Pushed | Stage::Offered => return,
        };
        self.set(document, Doubt { stage, since: now, ..doubt });
    }

    /// Takes up to `limit` documents to probe on a link.
    pub(in crate::device) fn take_due(
        &mut self,
        link: LinkId,
        limit: usize,
        now: Instant,
    ) -> Vec<DocumentKey> {
        let mut pushed = Vec::new();
        let mut last = Vec::new();
        let mut verified = Vec::new();
        for document in self.older_than(PUSH_DELAY, now) {
            let doubt = self.doubts[document];
            match doubt.stage {
                _ if doubt.link != link => {}
                Stage::Pushed => pushed.push(document),
                Stage::Probed | Stage::Offered => last.push(document),
                Stage::Answered => verified.push(document.clone()),
            }
        }
        // Newest first, so that a live write doesn't wait for the tail of a backlog.
        let due = Vec::from_iter(pushed.into_iter().rev().chain(last).take(limit).cloned());
        for document in verified.iter().chain(&due) {
            if self.remove(document) == Some(Stage::Pushed) {
                self.set(document, Doubt { stage: Stage::Probed, since: now, link });
            }
        }
        due
    }

    /// Removes the documents that have waited for `age`. Returns whether any of them has had no probe.
    pub(in crate::device) fn expire(&mut self, age: Duration, now: Instant) -> bool {
        let expired = self.older_than(age, now).cloned().collect();
        self.remove_all(expired)
    }

    /// Removes the documents of a closed link. Returns as [`Pushed::expire`].
    pub(in crate::device) fn close(&mut self, link: LinkId) -> bool {
        let closed = self.doubts.iter().filter(|(_, doubt)| doubt.link == link);
        self.remove_all(closed.map(|(document, _)| document.clone()).collect())
    }

    fn remove_all(&mut self, documents: Vec<DocumentKey>) -> bool {
        let mut has_unprobed = false;
        for document in &documents {
            has_unprobed |= self.remove(document) == Some(Stage::Pushed);
        }
        self.doubts.shrink_to(2 * self.doubts.len());
        has_unprobed
    }

    fn set(&mut self, document: &DocumentKey, doubt: Doubt) {
        self.remove(document);
        self.doubts.insert(document.clone(), doubt);
        self.by_time.insert((doubt.since, document.clone()));
    }

    fn remove(&mut self, document: &DocumentKey) -> Option<Stage> {
        let (document, doubt) = self.doubts.remove_entry(document)?;
        self.by_time.remove(&(doubt.since, document));
        Some(doubt.stage)
    }

    /// Returns the documents whose stage began at least `age` ago, oldest first.
    fn older_than(&self, age: Duration, now: Instant) -> impl Iterator<Item = &DocumentKey> {
        let old = self.by_time.iter().take_while(move |(since, _)| *since + age <= now);
        old.map(|(_, document)| document)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);
    const LINK: LinkId = 1;

    fn key(number: usize) -> DocumentKey {
        DocumentKey::from_trusted(format!("docs:{number}"))
    }

    /// Returns the rounds in which a document is probed, if it changes in rounds 0 and 1, and the device sends
    /// `messages` for each probe.
    fn probed_rounds(messages: usize) -> Vec<u32> {
        let mut pushed = Pushed::default();
        let start = Instant::now();
        pushed.add(LINK, &key(1), Duration::ZERO, start);
        pushed.add(LINK, &key(1), Duration::ZERO, start + SECOND);
        let is_probed = |round: &u32| {
            let now = start + SECOND * *round;
            let is_probed = !pushed.take_due(LINK, 20, now).is_empty();
            if is_probed {
                (0..messages).for_each(|_| pushed.record_repetition(&key(1), now));
            }
            is_probed
        };
        (1..60).filter(is_probed).collect()
    }

    #[test]
    fn document_is_probed_again_only_if_the_device_has_offered_it_again_or_not_responded() {
        assert_eq!(probed_rounds(1), [4]);
        for messages in [0, 2, 3] {
            assert_eq!(probed_rounds(messages), [4, 7], "{messages} messages");
        }
    }

    #[test]
    fn backlog_does_not_delay_a_live_change_and_its_rest_is_reported() {
        let mut pushed = Pushed::default();
        let start = Instant::now();
        (2..5000).for_each(|number| _ = pushed.add(LINK, &key(number), Duration::ZERO, start));
        pushed.add(LINK, &key(1), Duration::ZERO, start + SECOND);
        assert_eq!(pushed.take_due(LINK + 1, 20, start + SECOND * 4), []);
        let due = pushed.take_due(LINK, 20, start + SECOND * 4);
        assert_eq!(due.len(), 20);
        assert_eq!(due[0], key(1));
        assert!(!pushed.expire(SECOND * 10, start + SECOND * 9));
        assert!(pushed.expire(SECOND * 10, start + SECOND * 10));
        assert!(!pushed.close(LINK), "the others have been probed");
    }
}
