//! Selects the latest of a document's versions by their times, in whatever order they are found.

use std::collections::BTreeMap;

use peat_gateway_api_types::query::Clock;
use peat_gateway_state::ReadError;
use serde::{Deserialize, Serialize};

use crate::Error;
use crate::observed::{NOT_SUPERSEDED, Position, Version};
use crate::timing::Timing;

/// Size of the content at which reading ahead ends.
const AHEAD_BYTES_MAX: usize = 16 << 20;

/// A version's time in Unix ms, and its document sequence.
pub(crate) type Rank = (u64, u64);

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
    /// The number of versions to read instead of `limit` if every page would have to repeat the same work.
    pub ahead: usize,
}

/// The position before which a scan continues and, unless that alone excludes the listed versions, the rank too.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct VersionCursor(
    u64,
    u64,
    #[serde(default, skip_serializing_if = "Option::is_none")] Option<Rank>,
);

/// A selection in progress.
pub(crate) struct Listing {
    pub(crate) range: VersionRange,
    pub(crate) timing: Timing,
    found: BTreeMap<Rank, (Position, Version)>,
    bytes: usize,
    /// The greatest rank whose time isn't after `range.from`. No lesser one is listed.
    floor: Option<Rank>,
    /// The greatest rank that is left for a later read.
    deferred: Option<Rank>,
    /// The newest position that is left for a later read.
    resumes_at: Position,
    /// The document sequence before which a replay has yet to supply versions.
    pub(crate) unreplayed_end: u64,
}

/// Consecutive versions of a document, which fill one or more pages.
pub struct Versions {
    /// The latest is last. Each has the cursor that leads to it.
    found: Vec<(VersionCursor, Version)>,
    /// Leads to the versions that weren't read.
    rest: Option<VersionCursor>,
    /// Why the versions after `found` can't be read.
    failure: Option<Error>,
}

impl VersionRange {
    /// Selects only the version that was current at a Unix time in ms.
    pub(crate) fn at(at: u64, clock: Clock) -> Self {
        Self { from: at, until: at, clock, cursor: None, limit: 1, bytes_max: usize::MAX, ahead: 0 }
    }
}

impl Listing {
    pub(crate) fn new(range: VersionRange, timing: Timing) -> Self {
        Self {
            range,
            timing,
            found: BTreeMap::new(),
            bytes: 0,
            floor: None,
            deferred: None,
            resumes_at: (0, 0),
            unreplayed_end: 0,
        }
    }

    /// Makes room for the versions of later pages.
    pub(crate) fn read_ahead(&mut self) {
        if self.range.ahead > self.range.limit {
            self.range.limit = self.range.ahead;
            self.range.bytes_max = self.range.bytes_max.max(AHEAD_BYTES_MAX);
        }
    }

    /// Returns the position before which the scan starts.
    pub(crate) fn before(&self) -> Option<Position> {
        self.range.cursor.map(|VersionCursor(superseded_at, sequence, _)| (superseded_at, sequence))
    }

    /// Returns the greatest time on this page.
    pub(crate) fn until(&self) -> u64 {
        self.previous().map_or(self.range.until, |(time, _)| time.min(self.range.until))
    }

    /// Returns the rank from which earlier pages have listed all versions.
    fn previous(&self) -> Option<Rank> {
        self.range.cursor.and_then(|VersionCursor(_, _, rank)| rank)
    }

    /// Whether a rank is neither after the period nor on an earlier page.
    pub(crate) fn selects(&self, rank: Rank) -> bool {
        let (time, _) = rank;
        time <= self.range.until && self.previous().is_none_or(|previous| rank < previous)
    }

    /// Offers a version. Returns whether one that arrived before it may still belong on the page.
    pub(crate) fn offer(&mut self, position: Position, version: Version) -> bool {
        let Version { modified, clock_reading, document_sequence, .. } = version;
        let rank = (self.timing.of(modified, clock_reading), document_sequence);
        let is_new = self.before().is_none_or(|before| position < before);
        if is_new && self.selects(rank) && Some(rank) > self.floor {
            self.add(rank, position, version);
        }
        self.needs_before(modified, rank)
    }

    /// Whether a version may belong on the page if it arrived before the one with this time of arrival and rank.
    pub(crate) fn needs_before(&self, observed_at: u64, rank: Rank) -> bool {
        let (time, sequence) = rank;
        let rank_max = (self.timing.max_before(observed_at, time), sequence.saturating_sub(1));
        Some(rank_max) > self.floor.max(self.deferred)
    }

    fn add(&mut self, rank: Rank, position: Position, version: Version) {
        let (time, _) = rank;
        if time <= self.range.from {
            self.raise_floor(rank);
            // Then the version that was current at that time is one that wasn't kept.
            let (superseded_at, _) = position;
            let successor = self.timing.choose(superseded_at, version.until_device_time);
            if superseded_at != NOT_SUPERSEDED && (time..=self.range.from).contains(&successor) {
                return;
            }
        }
        self.bytes += version.bytes();
        self.found.insert(rank, (position, version));
        self.trim();
    }

    /// Leaves out the versions that precede a rank whose time isn't after `range.from`.
    pub(crate) fn raise_floor(&mut self, rank: Rank) {
        self.floor = self.floor.max(Some(rank));
        while let Some(first) = self.found.first_entry().filter(|first| *first.key() < rank) {
            let (_, version) = first.remove();
            self.bytes -= version.bytes();
        }
    }

    /// Leaves a version, and all of a lesser rank, for a later read.
    pub(crate) fn defer(&mut self, rank: Rank, position: Position) {
        self.deferred = self.deferred.max(Some(rank));
        self.resume_from(position);
        self.trim();
    }

    /// Makes a later read include a position.
    pub(crate) fn resume_from(&mut self, position: Position) {
        self.resumes_at = self.resumes_at.max(position);
    }

    fn trim(&mut self) {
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

    /// Removes the versions whose document sequence meets a condition.
    pub(crate) fn retract(&mut self, is_retracted: impl Fn(u64) -> bool) {
        self.found.retain(|(_, sequence), _| !is_retracted(*sequence));
        self.bytes = self.found.values().map(|(_, version)| version.bytes()).sum();
    }

    /// Adds what another listing of the same range has found.
    pub(crate) fn absorb(&mut self, other: Self) {
        for (position, version) in other.found.into_values() {
            self.offer(position, version);
        }
        if let Some(floor) = other.floor {
            self.raise_floor(floor);
        }
        if let Some(rank) = other.deferred {
            self.defer(rank, other.resumes_at);
        }
    }

    /// Returns the latest version.
    pub(crate) fn into_latest(mut self) -> Option<Version> {
        self.found.pop_last().map(|(_, (_, version))| version)
    }

    /// Returns the versions. After a failed replay, those are the ones that follow the unreplayed part.
    pub(crate) fn finish(mut self, failure: Option<Error>) -> Versions {
        if failure.is_some() {
            let end = self.unreplayed_end;
            self.retract(|sequence| sequence < end);
            if let Some((&(time, sequence), (_, oldest))) = self.found.first_key_value() {
                let before = sequence.saturating_sub(1);
                self.defer((time, before), (oldest.modified, before));
            }
        }
        let is_ordered = self.timing.is_ordered();
        let mut resumes_at = self.resumes_at;
        let mut cursor = |rank: Rank, position: Position| {
            resumes_at = resumes_at.max(position);
            let (superseded_at, newest) = resumes_at;
            let (time, sequence) = rank;
            VersionCursor(superseded_at, newest + 1, (!is_ordered).then_some((time, sequence + 1)))
        };
        let deferred = self.deferred.filter(|_| self.deferred >= self.floor || failure.is_some());
        let rest = deferred.map(|rank| cursor(rank, self.resumes_at));
        let found = self.found.into_iter();
        let found = found.map(|(rank, (position, version))| (cursor(rank, position), version));
        Versions { found: found.collect(), rest, failure }
    }
}

impl Versions {
    /// Removes a page, latest first, and returns it with the cursor of the next.
    ///
    /// # Errors
    /// The page would begin with a version that can't be replayed.
    pub fn next_page(
        &mut self,
        limit: usize,
        bytes_max: usize,
    ) -> Result<(Vec<Version>, Option<VersionCursor>), Error> {
        if let Some(failure) = self.failure.take_if(|_| self.found.is_empty()) {
            return Err(failure);
        }
        let mut page = Vec::new();
        let mut bytes = 0;
        while page.len() < limit
            && bytes < bytes_max
            && let Some((_, version)) = self.found.pop()
        {
            bytes += version.bytes();
            page.push(version);
        }
        Ok((page, self.found.last().map(|(cursor, _)| *cursor).or(self.rest)))
    }

    /// Whether the next page, if there is one, needs another read.
    pub fn is_exhausted(&self) -> bool {
        self.found.is_empty() && self.failure.is_none()
    }

    /// Returns the approximate memory, in bytes.
    pub fn memory_bytes(&self) -> usize {
        let slots = self.found.capacity() * size_of::<(VersionCursor, Version)>();
        slots + self.found.iter().map(|(_, version)| version.bytes()).sum::<usize>()
    }

    /// Replaces the version with a document sequence, if it is among these, or removes it if `read` returns none.
    pub(crate) fn replace(
        &mut self,
        sequence: u64,
        read: impl FnOnce() -> Result<Option<Version>, ReadError>,
    ) -> Result<(), ReadError> {
        if let Some(at) = self.found.iter().rposition(|(_, one)| one.document_sequence == sequence)
        {
            let (cursor, _) = self.found[at];
            self.found.splice(at..=at, read()?.map(|version| (cursor, version)));
        }
        Ok(())
    }
}
