//! Rebuilds a document's earlier versions from its stored history. The change index says with which event, and when, each
//! change arrived.
//!
//! A history doesn't show the deletions and the unrelated versions that came between its changes, so a version counts
//! only if the gateway provably had it: its event is stored as a row, or it is in a base that lacks none of the
//! document's events.

use std::ops::Range;

use automerge::ChangeHash;
use peat_gateway_materialized::Document;
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::{Reader, query};

use crate::change_index::ChangeIndex;
use crate::listing::{Listing, Rank};
use crate::pending_versions::{Event, PendingVersions, Successor};
use crate::timeline::Timeline;
use crate::{Error, LoadedDocument};

/// One replay of a document for a listing.
struct Replay<'r> {
    stored: &'r LoadedDocument<'r>,
    /// The document sequences whose versions are wanted, in descending order.
    wanted: &'r [Range<u64>],
    listing: &'r mut Listing,
    /// The time of the document's first event, if that is stored.
    created_at: Option<u64>,
    /// Read when the whole history has to be replayed.
    index: Option<ChangeIndex<'r>>,
}

impl LoadedDocument<'_> {
    /// Offers a listing the superseded versions with these document sequences, which are in descending order. No change
    /// is applied twice. Returns the time of the document's first event, if the replay has come across it.
    pub(crate) fn replay(
        &self,
        wanted: &[Range<u64>],
        listing: &mut Listing,
    ) -> Result<Option<u64>, Error> {
        let Some(newest) = wanted.first().filter(|_| self.record.has_history()) else {
            return Ok(None);
        };
        listing.unreplayed_end = newest.end;
        let mut replay = Replay { stored: self, wanted, listing, created_at: None, index: None };
        if replay.since_checkpoint()? {
            replay.since_base()?;
        }
        Ok(replay.created_at)
    }
}

impl Replay<'_> {
    /// Replays the events from the checkpoint on. Returns whether the listing needs earlier ones.
    fn since_checkpoint(&mut self) -> Result<bool, Error> {
        let Some(timeline) = self.stored.since_checkpoint()? else { return Ok(true) };
        let state = timeline.start()?;
        let through = timeline.after;
        let first = self.event_of(&state, through)?;
        let Some(first) = first.filter(|first| self.includes(first)) else { return Ok(true) };
        let boundary = first.arrival.zip(self.rank_of(&first));
        self.run(&timeline, state, Some(first))?;
        self.listing.unreplayed_end = through;
        if self.wanted.last().is_none_or(|oldest| oldest.start >= through) {
            return Ok(false);
        }
        match boundary {
            Some((arrival, rank)) if !self.listing.needs_before(arrival.at, rank) => {
                self.listing.resume_from((arrival.at, through.saturating_sub(1)));
                Ok(false)
            }
            _ => Ok(true),
        }
    }

    /// Replays the events from the start of the retained history.
    fn since_base(&mut self) -> Result<(), Error> {
        let timeline = self.stored.since_base()?;
        let state = timeline.start()?;
        let first = self.event_of(&state, self.stored.record.base_sequence)?;
        if first.as_ref().is_some_and(|first| !self.includes(first)) {
            return Ok(());
        }
        self.listing.read_ahead();
        self.index = Some(ChangeIndex::read(self.stored)?);
        self.run(&timeline, state, first)
    }

    fn run(
        &mut self,
        timeline: &Timeline<'_>,
        state: Document,
        first: Option<Event>,
    ) -> Result<(), Error> {
        let record = &self.stored.record;
        let base_end = record.base_sequence;
        let starts_empty = state.change_count() == 0;
        let mut newest = first.as_ref().map_or(0, |first| first.sequence);
        let mut is_connected = first.is_none();
        let mut is_past_end = false;
        let mut pending = PendingVersions::new(self.stored, state, self.listing);
        if let Some(first) = first {
            pending.push(self.ranked(first))?;
        }
        timeline.for_each(|change| {
            let mut next = self.event_with(change.hash())?;
            if newest == 0 && starts_empty && (next.sequence == 1 || base_end == 0) {
                let time = self.rank_of(&next).map(|(time, _)| time);
                self.created_at = self.created_at.or(time);
            }
            if next.sequence != newest || pending.newest().is_none() {
                is_connected &= next.sequence == newest + 1;
                next.is_connected = is_connected;
                if !is_past_end {
                    pending.supersede(next.arrival.map(|arrival| Successor {
                        observed_at: arrival.at,
                        clock_reading: arrival.clock_reading,
                    }));
                }
                if newest < base_end && !is_connected {
                    pending.disprove_all();
                } else if next.sequence < newest {
                    pending.disprove_from(next.sequence);
                }
                next.arrival.take_if(|_| next.sequence < newest);
                newest = newest.max(next.sequence);
                is_past_end |= !self.includes(&next);
                if is_past_end {
                    // A gap later in the base still disproves the versions so far.
                    return Ok(newest < base_end);
                }
                pending.push(self.ranked(next))?;
            }
            if !is_past_end {
                pending.add_change(change);
            }
            Ok(true)
        })?;
        if newest < base_end {
            // The base is a version that has returned after another.
            return Ok(());
        }
        // An event that stores nothing, such as a divergence, may have followed the last change.
        let last = pending.newest().and_then(|last| last.arrival);
        if !is_past_end && last.is_some_and(|arrival| arrival.at < record.last_modified) {
            let clock_reading = record.clock_reading();
            pending.supersede(Some(Successor { observed_at: record.last_modified, clock_reading }));
        }
        pending.finish(self.listing)
    }

    fn rank_of(&self, event: &Event) -> Option<Rank> {
        let arrival = event.arrival?;
        Some((self.listing.timing.of(arrival.at, arrival.clock_reading), event.sequence))
    }

    /// Whether this event or a later one may be selected.
    fn includes(&self, event: &Event) -> bool {
        let time_max = self.listing.timing.preceding_max(self.listing.until());
        event.sequence < self.listing.unreplayed_end
            && self.rank_of(event).is_none_or(|(time, _)| time <= time_max)
    }

    /// Gives an event its rank if it is selected.
    fn ranked(&self, mut event: Event) -> Event {
        let at = self.wanted.partition_point(|range| range.start > event.sequence);
        let is_wanted = self.wanted.get(at).is_some_and(|range| range.contains(&event.sequence));
        event.rank = self.rank_of(&event).filter(|rank| is_wanted && self.listing.selects(*rank));
        event
    }

    /// Returns the event that brought a change, without its changes.
    fn event_with(&self, hash: ChangeHash) -> Result<Event, Error> {
        let LoadedDocument { reader, org, app, key, .. } = self.stored;
        let reader = self.index.as_ref().map_or(*reader, |index| index as &dyn Reader);
        let hash = Hash32(hash.0);
        let sequence = query::change_sequence(reader, org, app, key, &hash)?.unwrap_or(0);
        Ok(Event::new(sequence, query::arrival(reader, (org, app), key, &hash)?))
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
}
