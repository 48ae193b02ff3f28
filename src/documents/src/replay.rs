//! Rebuilds a document's earlier versions from its stored history. The change index says with which event, and when, each
//! change arrived.
//!
//! A history doesn't show the deletions and the unrelated versions that came between its changes, so a version counts
//! only if the gateway provably had it: its event is stored as a row, or it is in a base that lacks none of the
//! document's events.

use std::collections::VecDeque;

use automerge::{Change, ChangeHash};
use peat_gateway_materialized::{Document, State};
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::query;
use peat_gateway_state::record::{Arrival, ClockReading};

use crate::observed::{Position, Version};
use crate::timeline::Timeline;
use crate::timing::Timing;
use crate::{Error, LoadedDocument};

/// Size of the changes that wait to be applied, and of the versions, beyond which a replay returns fewer versions.
const WINDOW_BYTES: usize = 8 << 20;
/// Maximum number of events that wait to be applied, most of which are after the window if a clock has gone back.
const WINDOW_EVENTS_MAX: usize = 16 << 10;
/// Maximum memory of a replayed state, in bytes.
const STATE_BYTES_MAX: usize = 256 << 20;

/// Selects the last `count` versions whose time is at most `until` (Unix ms), and that precede the sequence `end`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Window {
    pub timing: Timing,
    pub until: u64,
    pub end: u64,
    pub count: usize,
}

#[derive(Debug, Default)]
pub(crate) struct Replayed {
    /// The superseded versions in the window, oldest first.
    pub versions: Vec<(Position, Version)>,
    /// The `end` of the window that precedes this one; 0 if none does.
    pub next_end: u64,
    /// The time of the document's first event, if that is stored.
    pub created_at: Option<u64>,
}

/// The changes that arrived together.
#[derive(Default)]
struct Event {
    sequence: u64,
    arrival: Option<Arrival>,
    changes: Vec<Change>,
    /// Whether all of the document's earlier events are in the history too.
    is_connected: bool,
    /// The next event, if this one's version lasted until then.
    successor: Option<Successor>,
}

/// The times of the event that has superseded a version.
#[derive(Clone, Copy)]
struct Successor {
    observed_at: u64,
    clock_reading: Option<ClockReading>,
}

impl Window {
    fn time_of(&self, event: &Event) -> Option<u64> {
        event.arrival.map(|arrival| self.timing.of(arrival.at, arrival.clock_reading))
    }

    /// Whether this event or a later one may be selected.
    fn includes(&self, event: &Event) -> bool {
        let time_max = self.timing.preceding_max(self.until);
        event.sequence < self.end && self.time_of(event).is_none_or(|time| time <= time_max)
    }

    /// Whether an event that the window includes is selected.
    fn selects(&self, event: &Event) -> bool {
        self.time_of(event).is_none_or(|time| time <= self.until)
    }
}

impl LoadedDocument<'_> {
    pub(crate) fn replay(&self, window: Window) -> Result<Replayed, Error> {
        if !self.record.has_history() {
            return Ok(Replayed::default());
        }
        if let Some(timeline) = self.since_checkpoint()? {
            let state = timeline.start()?;
            let through = timeline.after;
            if let Some(first) =
                self.event_of(&state, through)?.filter(|first| window.includes(first))
            {
                let replayed = self.replay_from(&timeline, state, Some(first), window)?;
                return Ok(Replayed { next_end: replayed.next_end.max(through), ..replayed });
            }
        }
        let timeline = self.since_base()?;
        let state = timeline.start()?;
        let first = self.event_of(&state, self.record.base_sequence)?;
        if first.as_ref().is_some_and(|first| !window.includes(first)) {
            return Ok(Replayed::default());
        }
        self.replay_from(&timeline, state, first, window)
    }

    fn replay_from(
        &self,
        timeline: &Timeline<'_>,
        mut state: Document,
        first: Option<Event>,
        window: Window,
    ) -> Result<Replayed, Error> {
        let mut replayed = Replayed::default();
        let base_end = self.record.base_sequence;
        let mut newest = first.as_ref().map_or(0, |first| first.sequence);
        let mut is_connected = first.is_none();
        // The newest events wait, because only their versions are written out.
        let mut events = VecDeque::from_iter(first);
        let mut selected = events.iter().filter(|event| window.selects(event)).count();
        let mut bytes = 0;
        let mut is_past_window = false;
        timeline.for_each(|change| {
            let mut next = self.event_with(change.hash())?;
            if newest == 0 && state.change_count() == 0 && (next.sequence == 1 || base_end == 0) {
                replayed.created_at = replayed.created_at.or_else(|| window.time_of(&next));
            }
            if next.sequence != newest || events.is_empty() {
                is_connected &= next.sequence == newest + 1;
                next.is_connected = is_connected;
                if let Some(last) = events.back_mut().filter(|_| !is_past_window) {
                    last.successor = next.arrival.map(|Arrival { at, clock_reading, .. }| {
                        Successor { observed_at: at, clock_reading }
                    });
                }
                if next.sequence < newest || (newest < base_end && !is_connected) {
                    events.iter_mut().for_each(|event| event.successor = None);
                    next.arrival.take_if(|_| next.sequence < newest);
                }
                newest = newest.max(next.sequence);
                is_past_window |= !window.includes(&next);
                if is_past_window {
                    // A gap later in the base still disproves the versions in the window.
                    return Ok(newest < base_end);
                }
                selected += usize::from(window.selects(&next));
                while (selected > window.count
                    || events.len() >= WINDOW_EVENTS_MAX
                    || bytes > WINDOW_BYTES)
                    && let Some(oldest) = events.pop_front()
                {
                    selected -= usize::from(window.selects(&oldest));
                    bytes -= oldest.changes.iter().map(|one| one.raw_bytes().len()).sum::<usize>();
                    self.apply(&mut state, &oldest)?;
                    replayed.next_end = oldest.sequence + 1;
                }
                events.push_back(next);
            }
            if let Some(event) = events.back_mut().filter(|_| !is_past_window) {
                bytes += change.raw_bytes().len();
                event.changes.push(change);
            }
            Ok(true)
        })?;
        if newest < base_end {
            // The base is a version that has returned after another.
            return Ok(Replayed { created_at: replayed.created_at, ..Replayed::default() });
        }
        // An event that stores nothing, such as a divergence, may have followed the last change.
        if let Some(last) = events.back_mut().filter(|_| !is_past_window) {
            let is_superseded =
                last.arrival.is_some_and(|arrival| arrival.at < self.record.last_modified);
            last.successor = is_superseded.then(|| Successor {
                observed_at: self.record.last_modified,
                clock_reading: self.record.clock_reading(),
            });
        }
        replayed.next_end = replayed.next_end.min(window.end.saturating_sub(1));
        self.write_out(state, events, window, replayed)
    }

    /// Applies each event, and adds its version if the gateway provably had it.
    fn write_out(
        &self,
        state: Document,
        events: VecDeque<Event>,
        window: Window,
        mut replayed: Replayed,
    ) -> Result<Replayed, Error> {
        let mut state = State::Materialized(state);
        let mut versions = VecDeque::<(Position, Version)>::new();
        let mut bytes = 0;
        for event in events {
            (self.pace)()?;
            if let State::Materialized(document) = &mut state {
                self.apply(document, &event)?;
            }
            let Some(arrival) = event.arrival.filter(|_| window.selects(&event)) else { continue };
            let Some(successor) = event.successor else { continue };
            // In a base, a second head may be a version that was only an alternative at that time.
            let is_proven = match event.sequence.cmp(&self.record.base_sequence) {
                std::cmp::Ordering::Less => event.is_connected && state.heads().len() == 1,
                std::cmp::Ordering::Equal => true,
                std::cmp::Ordering::Greater => {
                    state.heads().len() == 1 || self.has_row(event.sequence)?
                }
            };
            if !is_proven {
                continue;
            }
            let version = Version {
                modified: arrival.at,
                document_sequence: event.sequence,
                sender: Some(arrival.sender),
                json: Some(state.unwrapped_text().into()),
                clock_reading: arrival.clock_reading,
                until_device_time: successor.clock_reading.and_then(ClockReading::plausible),
            };
            while bytes > WINDOW_BYTES
                && let Some(((_, sequence), oldest)) = versions.pop_front()
            {
                bytes -= oldest.bytes();
                replayed.next_end = sequence + 1;
            }
            bytes += version.bytes();
            versions.push_back(((successor.observed_at, event.sequence), version));
        }
        replayed.versions = versions.into();
        Ok(replayed)
    }

    /// Returns the event that brought a change, without its changes.
    fn event_with(&self, hash: ChangeHash) -> Result<Event, Error> {
        let org = &self.org;
        let app = &self.app;
        let hash = Hash32(hash.0);
        let sequence =
            query::change_sequence(self.reader, org, app, &self.key, &hash)?.unwrap_or(0);
        let arrival = query::arrival(self.reader, (org, app), &self.key, &hash)?;
        Ok(Event { sequence, arrival, ..Event::default() })
    }

    /// Returns the event that produced a checkpoint's state, if it is the one with this sequence.
    fn event_of(&self, state: &Document, sequence: u64) -> Result<Option<Event>, Error> {
        for head in state.heads() {
            let event = self.event_with(head.hash)?;
            if event.sequence == sequence {
                return Ok(Some(event));
            }
        }
        Ok(None)
    }

    fn has_row(&self, sequence: u64) -> Result<bool, Error> {
        let mut found = None;
        query::scan_changes(
            self.reader,
            (&self.org, &self.app),
            &self.key,
            sequence,
            &mut |first, _| {
                found = Some(first);
                false
            },
        )?;
        Ok(found == Some(sequence))
    }

    fn apply(&self, state: &mut Document, event: &Event) -> Result<(), Error> {
        for change in &event.changes {
            (self.pace)()?;
            state.apply(change).map_err(Error::internal)?;
        }
        if state.memory_bytes() > STATE_BYTES_MAX { Err(Error::HistoryTooLong) } else { Ok(()) }
    }
}
