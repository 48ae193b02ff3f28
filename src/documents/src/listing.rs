//! Selects a page of a document's versions by their times, from a scan in the reverse order of their arrival.

use std::collections::BTreeMap;

use peat_gateway_api_types::query::Clock;
use serde::{Deserialize, Serialize};

use crate::observed::{NOT_SUPERSEDED, Position, Version};
use crate::timing::Timing;

/// A version's time in Unix ms, and its document sequence.
type Rank = (u64, u64);

/// Which versions of a document to list.
#[derive(Clone, Copy, Debug)]
pub struct VersionRange {
    /// The version that was current at this Unix time in ms is the oldest.
    pub from: u64,
    /// The greatest time, in Unix ms.
    pub until: u64,
    /// Whose times these are.
    pub clock: Clock,
    /// Where the previous page has ended.
    pub cursor: Option<VersionCursor>,
    /// Maximum number of versions.
    pub limit: usize,
    /// Size of the content at which the page is cut short.
    pub bytes_max: usize,
}

/// The position before which a scan continues and, unless that alone excludes the listed versions, the last one's rank.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct VersionCursor(
    u64,
    u64,
    #[serde(default, skip_serializing_if = "Option::is_none")] Option<Rank>,
);

/// A page in progress.
pub(crate) struct Listing {
    range: VersionRange,
    timing: Timing,
    found: BTreeMap<Rank, (Position, Version)>,
    bytes: usize,
    /// The greatest rank whose time isn't after `range.from`. No lesser one is listed.
    floor: Option<Rank>,
    /// The greatest rank that is left for a later page.
    deferred: Option<Rank>,
    /// The newest position that is left for a later page.
    resumes_at: Position,
}

impl Listing {
    pub(crate) fn new(range: VersionRange, timing: Timing) -> Self {
        let found = BTreeMap::new();
        Self { range, timing, found, bytes: 0, floor: None, deferred: None, resumes_at: (0, 0) }
    }

    /// Returns the position before which the scan starts.
    pub(crate) fn before(&self) -> Option<Position> {
        self.range.cursor.map(|VersionCursor(superseded_at, sequence, _)| (superseded_at, sequence))
    }

    /// Returns the greatest time on this page.
    pub(crate) fn until(&self) -> u64 {
        self.previous().map_or(self.range.until, |(time, _)| time.min(self.range.until))
    }

    /// Returns the last rank of the previous page.
    fn previous(&self) -> Option<Rank> {
        self.range.cursor.and_then(|VersionCursor(_, _, rank)| rank)
    }

    /// Offers the next version of the scan. Returns whether one that arrived before it may still belong on the page.
    pub(crate) fn offer(&mut self, position: Position, version: Version) -> bool {
        let remaining_max = self.timing.max_before(&version);
        let time = self.timing.of(version.modified, version.clock_reading);
        let rank = (time, version.document_sequence);
        let is_new = self.before().is_none_or(|before| position < before)
            && self.previous().is_none_or(|previous| rank < previous);
        if is_new && time <= self.range.until && Some(rank) > self.floor {
            self.add(rank, position, version);
        }
        self.floor.max(self.deferred).is_none_or(|(time, _)| remaining_max > time)
    }

    fn add(&mut self, rank: Rank, position: Position, version: Version) {
        let (time, _) = rank;
        if time <= self.range.from {
            self.floor = Some(rank);
            self.found = self.found.split_off(&rank);
            self.bytes = self.found.values().map(|(_, version)| version.bytes()).sum();
            // Then the version that was current at that time is one that wasn't kept.
            let (superseded_at, _) = position;
            let successor = self.timing.choose(superseded_at, version.until_device_time);
            if superseded_at != NOT_SUPERSEDED && (time..=self.range.from).contains(&successor) {
                return;
            }
        }
        self.bytes += version.bytes();
        self.found.insert(rank, (position, version));
        while let Some((rank, (position, last))) = self.found.first_key_value() {
            let is_full = self.found.len() > self.range.limit
                || self.bytes - last.bytes() >= self.range.bytes_max;
            if !is_full && Some(*rank) > self.deferred {
                break;
            }
            self.bytes -= last.bytes();
            self.deferred = self.deferred.max(Some(*rank));
            self.resumes_at = self.resumes_at.max(*position);
            self.found.pop_first();
        }
    }

    /// Returns the versions, latest first, and the cursor of the next page if there is one.
    pub(crate) fn finish(self) -> (Vec<Version>, Option<VersionCursor>) {
        let has_more = self.deferred.is_some() && self.deferred >= self.floor;
        let (superseded_at, sequence) = self.resumes_at;
        let last = self.found.keys().next().copied().filter(|_| !self.timing.is_ordered());
        let cursor = has_more.then(|| VersionCursor(superseded_at, sequence + 1, last));
        (self.found.into_values().rev().map(|(_, version)| version).collect(), cursor)
    }
}
