//! The trace contexts of recently journaled events, by event ID.
//!
//! The journal stores no contexts. The leader both journals and delivers events, so its memory connects the two.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, PoisonError};

use crate::trace::{TraceContext, is_enabled};

/// Maximum number of remembered events, about 10 MiB. Older events are delivered without spans.
const EVENTS_MAX: usize = 65_536;

/// An event's ID, which is unique across organizations.
pub type EventId = [u8; 32];

static RECENT: Mutex<Recent> = Mutex::new(Recent::new());

/// Remembers the trace that an event belongs to, unless it already belongs to one.
pub fn remember(event: EventId, context: TraceContext) {
    RECENT.lock().unwrap_or_else(PoisonError::into_inner).insert(shared_part(&event), context);
}

/// Returns the context that is remembered for an event.
pub fn context_of(event: &EventId) -> Option<TraceContext> {
    if !is_enabled() {
        return None;
    }
    RECENT.lock().unwrap_or_else(PoisonError::into_inner).contexts.get(&shared_part(event)).copied()
}

/// Returns the part of an ID that is known before the event is journaled. The IDs that sinks see start with it.
fn shared_part(event: &EventId) -> EventId {
    let mut part = *event;
    part[8..].fill(0);
    part
}

struct Recent {
    contexts: BTreeMap<EventId, TraceContext>,
    oldest_first: VecDeque<EventId>,
}

impl Recent {
    const fn new() -> Self {
        Self { contexts: BTreeMap::new(), oldest_first: VecDeque::new() }
    }

    fn insert(&mut self, event: EventId, context: TraceContext) {
        if self.contexts.contains_key(&event) {
            return;
        }
        if self.oldest_first.len() == EVENTS_MAX
            && let Some(oldest) = self.oldest_first.pop_front()
        {
            self.contexts.remove(&oldest);
        }
        self.contexts.insert(event, context);
        self.oldest_first.push_back(event);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn oldest_event_is_forgotten_and_a_duplicate_keeps_its_trace() {
        let [first, second] = [1, 2].map(|id| {
            TraceContext::parse(format!("00-{id:032x}-{id:016x}-01").as_bytes()).unwrap()
        });
        let id = |number: usize| -> EventId {
            let mut id = [0; 32];
            id[..8].copy_from_slice(&(number as u64).to_be_bytes());
            id
        };
        let mut recent = Recent::new();
        (0..=EVENTS_MAX).for_each(|number| recent.insert(id(number), first));
        recent.insert(id(1), second);
        assert_eq!((recent.contexts.len(), recent.oldest_first.len()), (EVENTS_MAX, EVENTS_MAX));
        assert_eq!(recent.contexts.get(&id(0)), None);
        assert_eq!(recent.contexts.get(&id(1)), Some(&first));
    }
}
