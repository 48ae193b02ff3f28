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
use peat_gateway_state::record::Arrival;

use crate::observed::{Position, Version};
use crate::timeline::Timeline;
use crate::{Error, LoadedDocument};

/// Size of the changes that wait to be applied, and of the versions, beyond which a replay returns fewer versions.
const WINDOW_BYTES: usize = 8 << 20;
/// Maximum memory of a replayed state, in bytes.
const STATE_BYTES_MAX: usize = 256 << 20;

/// Selects the last `count` versions that were observed by the Unix time `until` (ms) and precede the sequence `end`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Window {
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
    /// When the document's first event arrived, if that is stored.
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
    /// When the next event arrived, if this one's version lasted until then.
    superseded_at: Option<u64>,
}

impl Window {
    fn includes(&self, event: &Event) -> bool {
        event.sequence < self.end && event.arrival.is_none_or(|arrival| arrival.at <= self.until)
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
        let mut bytes = 0;
        let mut is_past_window = false;
        timeline.for_each(|change| {
            let mut next = self.event_with(change.hash())?;
            if newest == 0 && state.change_count() == 0 && (next.sequence == 1 || base_end == 0) {
                replayed.created_at =
                    replayed.created_at.or_else(|| next.arrival.map(|arrival| arrival.at));
            }
            if next.sequence != newest || events.is_empty() {
                is_connected &= next.sequence == newest + 1;
                next.is_connected = is_connected;
                if let Some(last) = events.back_mut().filter(|_| !is_past_window) {
                    last.superseded_at = next.arrival.map(|arrival| arrival.at);
                }
                if next.sequence < newest || (newest < base_end && !is_connected) {
                    events.iter_mut().for_each(|event| event.superseded_at = None);
                    next.arrival.take_if(|_| next.sequence < newest);
                }
                newest = newest.max(next.sequence);
                is_past_window |= !window.includes(&next);
                if is_past_window {
                    // A gap later in the base still disproves the versions in the window.
                    return Ok(newest < base_end);
                }
                while (events.len() >= window.count || bytes > WINDOW_BYTES)
                    && let Some(oldest) = events.pop_front()
                {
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
            last.superseded_at = is_superseded.then_some(self.record.last_modified);
        }
        replayed.next_end = replayed.next_end.min(window.end.saturating_sub(1));
        self.write_out(state, events, replayed)
    }

    /// Applies each event, and adds its version if the gateway provably had it.
    fn write_out(
        &self,
        state: Document,
        events: VecDeque<Event>,
        mut replayed: Replayed,
    ) -> Result<Replayed, Error> {
        let mut state = State::Materialized(state);
        let mut versions = VecDeque::new();
        let mut bytes = 0;
        let size = |version: &Version| version.json.as_ref().map_or(0, |json| json.len());
        for event in events {
            (self.pace)()?;
            if let State::Materialized(document) = &mut state {
                self.apply(document, &event)?;
            }
            let Some(arrival) = event.arrival else { continue };
            let Some(superseded_at) = event.superseded_at else { continue };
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
            };
            while bytes > WINDOW_BYTES
                && let Some(((_, sequence), oldest)) = versions.pop_front()
            {
                bytes -= size(&oldest);
                replayed.next_end = sequence + 1;
            }
            bytes += size(&version);
            versions.push_back(((superseded_at, event.sequence), version));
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
