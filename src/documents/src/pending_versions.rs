//! Decides which versions of a replay are worth writing out as JSON.
//!
//! A replay runs forward, but a listing wants the latest versions. So an event waits in a queue until later ones have
//! displaced it from the listing, and is then only applied. One that leaves the queue without being displaced is written
//! out. Either way, each change is applied once.

use std::collections::VecDeque;

use automerge::Change;
use peat_gateway_materialized::Document;
use peat_gateway_state::query;
use peat_gateway_state::record::{Arrival, ClockReading};

use crate::listing::{Listing, Rank};
use crate::observed::Version;
use crate::{Error, LoadedDocument};

/// Memory of the waiting events at which the oldest leaves the queue.
const QUEUE_BYTES_MAX: usize = 8 << 20;
/// Maximum memory of a replayed state, in bytes.
const STATE_BYTES_MAX: usize = 256 << 20;
/// A version is skipped if the later ones are estimated to exceed this multiple of the listing's size limit.
const ESTIMATE_MARGIN: usize = 2;
/// The size of a version is measured again after this many were skipped because of it.
const SKIPS_PER_MEASUREMENT: usize = 1024;

/// The changes that arrived together.
#[derive(Default)]
pub(crate) struct Event {
    pub sequence: u64,
    pub arrival: Option<Arrival>,
    /// Whether all of the document's earlier events are in the history too.
    pub is_connected: bool,
    /// Set if the listing selects the event's version.
    pub rank: Option<Rank>,
    changes: Vec<Change>,
    /// The next event, if this one's version lasted until then.
    successor: Option<Successor>,
}

/// The times of the event that has superseded a version.
#[derive(Clone, Copy)]
pub(crate) struct Successor {
    pub observed_at: u64,
    pub clock_reading: Option<ClockReading>,
}

/// The size of the latest version that was written out.
#[derive(Default)]
struct Measurement {
    json_bytes: usize,
    state_bytes: usize,
    /// The number of versions that were skipped because of it.
    skips: usize,
}

/// The events of one replay that haven't been applied yet, and the versions of those that have.
pub(crate) struct PendingVersions<'p> {
    stored: &'p LoadedDocument<'p>,
    /// The state before the first waiting event.
    state: Document,
    events: VecDeque<Event>,
    bytes: usize,
    /// The greatest ranks so far in ascending order, as many as the listing has room for.
    ranks: VecDeque<Rank>,
    /// The greatest rank whose time isn't after the start of the listing's period.
    floor: Option<Rank>,
    measurement: Measurement,
    /// Separate from the caller's, because a later change may disprove them.
    versions: Listing,
    /// No version in `versions` has a greater document sequence.
    written_through: u64,
}

impl Event {
    pub(crate) fn new(sequence: u64, arrival: Option<Arrival>) -> Self {
        Self { sequence, arrival, ..Self::default() }
    }
}

impl<'p> PendingVersions<'p> {
    pub(crate) fn new(stored: &'p LoadedDocument<'p>, state: Document, listing: &Listing) -> Self {
        Self {
            stored,
            state,
            events: VecDeque::new(),
            bytes: 0,
            ranks: VecDeque::new(),
            floor: None,
            measurement: Measurement::default(),
            versions: Listing::new(listing.range, listing.timing),
            written_through: 0,
        }
    }

    /// Returns the event that was pushed last.
    pub(crate) fn newest(&self) -> Option<&Event> {
        self.events.back()
    }

    /// Records what has superseded the newest event's version.
    pub(crate) fn supersede(&mut self, successor: Option<Successor>) {
        if let Some(newest) = self.events.back_mut() {
            newest.successor = successor;
        }
    }

    /// Adds the next event, after applying the earlier ones that need not or can't wait.
    pub(crate) fn push(&mut self, event: Event) -> Result<(), Error> {
        if let Some(rank) = event.rank {
            let (time, _) = rank;
            self.floor = self.floor.max((time <= self.versions.range.from).then_some(rank));
            self.ranks.insert(self.ranks.partition_point(|other| *other < rank), rank);
            if self.ranks.len() > self.versions.range.limit {
                self.ranks.pop_front();
            }
        }
        while let Some(oldest) = self.events.front()
            && (self.bytes > QUEUE_BYTES_MAX || !oldest.rank.is_some_and(|rank| self.fits(rank)))
        {
            self.apply_oldest()?;
        }
        self.bytes += size_of::<Event>();
        self.events.push_back(event);
        Ok(())
    }

    /// Adds a change to the newest event.
    pub(crate) fn add_change(&mut self, change: Change) {
        if let Some(newest) = self.events.back_mut() {
            self.bytes += change_bytes(&change);
            // Most events have one change, which is large.
            newest.changes.reserve_exact(usize::from(newest.changes.is_empty()));
            newest.changes.push(change);
        }
    }

    /// Leaves out the versions so far, because the gateway may never have had them.
    pub(crate) fn disprove_all(&mut self) {
        self.ranks.clear();
        self.versions = Listing::new(self.versions.range, self.versions.timing);
        self.disprove_from(0);
    }

    /// Like [`PendingVersions::disprove_all`], for the versions from a document sequence on.
    pub(crate) fn disprove_from(&mut self, start: u64) {
        for event in self.events.iter_mut().filter(|event| event.sequence >= start) {
            event.rank = None;
        }
        if self.written_through >= start {
            self.versions.retract(|sequence| sequence >= start);
            self.written_through = start.saturating_sub(1);
        }
    }

    /// Applies the remaining events, and adds the versions to a listing.
    pub(crate) fn finish(mut self, listing: &mut Listing) -> Result<(), Error> {
        while !self.events.is_empty() {
            self.apply_oldest()?;
        }
        listing.absorb(self.versions);
        if let Some(floor) = self.floor {
            listing.raise_floor(floor);
        }
        Ok(())
    }

    /// Whether a version probably belongs in the listing, as far as the events so far show.
    fn fits(&self, rank: Rank) -> bool {
        let later = self.ranks.len() - self.ranks.partition_point(|other| *other <= rank);
        let bytes_max = self.versions.range.bytes_max.saturating_mul(ESTIMATE_MARGIN);
        Some(rank) >= self.floor
            && later < self.versions.range.limit
            && later * self.measurement.json_bytes <= bytes_max
    }

    /// Applies an event, and lists or defers its version.
    fn apply_oldest(&mut self) -> Result<(), Error> {
        let Some(event) = self.events.pop_front() else { return Ok(()) };
        self.bytes -= size_of::<Event>() + event.changes.iter().map(change_bytes).sum::<usize>();
        for change in &event.changes {
            (self.stored.pace)()?;
            self.state.apply(change).map_err(Error::internal)?;
        }
        if self.state.memory_bytes() > STATE_BYTES_MAX {
            return Err(Error::HistoryTooLong);
        }
        let Some(rank) = event.rank.filter(|rank| Some(*rank) >= self.floor) else { return Ok(()) };
        let Some(arrival) = event.arrival else { return Ok(()) };
        let Some(successor) = event.successor else { return Ok(()) };
        let position = (successor.observed_at, event.sequence);
        let Measurement { state_bytes, skips, .. } = self.measurement;
        if skips >= SKIPS_PER_MEASUREMENT || 2 * self.state.memory_bytes() < state_bytes {
            self.measurement = Measurement::default();
        }
        if !self.fits(rank) {
            self.measurement.skips += 1;
            self.versions.defer(rank, position);
        } else if self.is_proven(&event)? {
            let json = self.state.unwrapped_text();
            let state_bytes = self.state.memory_bytes();
            self.measurement = Measurement { json_bytes: json.len(), state_bytes, skips: 0 };
            let version = Version {
                modified: arrival.at,
                document_sequence: event.sequence,
                sender: Some(arrival.sender),
                json: Some(json.into()),
                clock_reading: arrival.clock_reading,
                until_device_time: successor.clock_reading.and_then(ClockReading::plausible),
            };
            self.versions.offer(position, version);
            self.written_through = self.written_through.max(event.sequence);
        }
        Ok(())
    }

    /// Whether the gateway provably had the version that an event has just produced.
    fn is_proven(&self, event: &Event) -> Result<bool, Error> {
        let has_one_head = self.state.heads().len() == 1;
        Ok(match event.sequence.cmp(&self.stored.record.base_sequence) {
            // In a base, a second head may be a version that was only an alternative at that time.
            std::cmp::Ordering::Less => event.is_connected && has_one_head,
            std::cmp::Ordering::Equal => true,
            std::cmp::Ordering::Greater => has_one_head || self.has_row(event.sequence)?,
        })
    }

    fn has_row(&self, sequence: u64) -> Result<bool, Error> {
        let LoadedDocument { reader, org, app, key, .. } = self.stored;
        let mut found = None;
        query::scan_changes(*reader, (org, app), key, sequence, &mut |first, _| {
            found = Some(first);
            false
        })?;
        Ok(found == Some(sequence))
    }
}

fn change_bytes(change: &Change) -> usize {
    size_of::<Change>() + change.raw_bytes().len()
}
