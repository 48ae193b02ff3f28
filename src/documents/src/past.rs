//! A document's superseded versions: those that a policy has kept, and else those that its stored history has. (ADR 0069)

use peat_gateway_api_types::query::Clock;
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use peat_gateway_state::query::restore_state;
use peat_gateway_state::record::{Document, PastVersion};
use peat_gateway_state::{ReadError, Reader, query};

use crate::listing::{Listing, VersionCursor, VersionRange};
use crate::observed::{NOT_SUPERSEDED, Version};
use crate::pace::Pace;
use crate::replay::Window;
use crate::timing::Timing;
use crate::{Error, LoadedDocument};

/// The number of versions in the first replay of a listing. Most listings need no more.
const FIRST_REPLAY_VERSIONS: usize = 64;
/// The number of versions in each later replay.
const LATER_REPLAY_VERSIONS: usize = 1024;

/// The past of one formation's documents.
pub(crate) struct Past<'p> {
    reader: &'p dyn Reader,
    formation: (&'p OrgId, &'p AppId),
    /// The documents whose past is being erased.
    erasing: Vec<DocumentKey>,
    /// The periods of which restores have lost all versions.
    lost: Vec<(u64, u64)>,
}

/// Which version a document had at some time.
pub(crate) enum Then {
    /// The one that it still has.
    Current,
    /// An earlier one. Before the document's creation, it is the default.
    Superseded(Version),
    /// One that wasn't kept.
    Unknown,
}

impl<'p> Past<'p> {
    pub(crate) fn new(
        reader: &'p dyn Reader,
        formation: (&'p OrgId, &'p AppId),
    ) -> Result<Self, ReadError> {
        let erasures = query::erasures(reader, formation.0)?.into_iter();
        let erasing =
            erasures.filter(|one| one.app_id == *formation.1).map(|one| one.document).collect();
        Ok(Self { reader, formation, erasing, lost: restore_state(reader)?.lost })
    }

    /// Returns the version with the greatest time that isn't after `at`, in Unix ms.
    pub(crate) fn version_at(
        &self,
        key: &DocumentKey,
        record: &Document,
        at: u64,
        timing: Timing,
        pace: Pace<'_>,
    ) -> Result<Then, Error> {
        if self.lost.iter().any(|(from, to)| *from < at && at < *to) {
            return Ok(Then::Unknown);
        }
        if at >= timing.latest(record) {
            return Ok(Then::Current);
        }
        if self.erasing.contains(key) {
            return Ok(Then::Unknown);
        }
        let stored = self.stored(key, record, pace);
        let window = Window { timing, until: at, end: u64::MAX, count: 1 };
        if timing.is_ordered() {
            return Ok(self.last_in(&stored, window)?.map_or(Then::Unknown, Then::Superseded));
        }
        let clock = Clock::Device;
        let range = VersionRange {
            from: at,
            until: at,
            clock,
            cursor: None,
            limit: 1,
            bytes_max: usize::MAX,
        };
        let (mut versions, _) = self.list(key, record, range, timing, pace)?;
        Ok(match versions.pop() {
            Some(version) if version.document_sequence == record.document_sequence => Then::Current,
            Some(version) => Then::Superseded(version),
            None => {
                let absence = self.last_in(&stored, window)?.filter(|one| one.modified == 0);
                absence.map_or(Then::Unknown, Then::Superseded)
            }
        })
    }

    /// Returns the superseded version whose period includes the end of a window.
    fn last_in(
        &self,
        stored: &LoadedDocument<'_>,
        window: Window,
    ) -> Result<Option<Version>, Error> {
        let Window { timing, until: at, .. } = window;
        let kept = self.kept_after(stored, at, timing)?;
        if let Some(kept) = kept.filter(|kept| timing.of(kept.from, kept.clock_reading) <= at) {
            return Ok(Some(kept.into()));
        }
        let mut replayed = stored.replay(window)?;
        Ok(match replayed.versions.pop() {
            Some(((superseded_at, _), version)) => {
                (at < timing.choose(superseded_at, version.until_device_time)).then_some(version)
            }
            None => replayed
                .created_at
                .filter(|created_at| at < *created_at)
                .map(|_| Version::default()),
        })
    }

    /// Returns the first kept version whose successor's time is after `at`.
    fn kept_after(
        &self,
        stored: &LoadedDocument<'_>,
        at: u64,
        timing: Timing,
    ) -> Result<Option<PastVersion>, Error> {
        let arrival = at.saturating_sub(timing.ahead_ms_max());
        let is_wanted = |kept: &PastVersion| {
            timing.choose(kept.until, kept.until_device_time) > at || (stored.pace)().is_err()
        };
        let kept = query::past_version_after(
            self.reader,
            self.formation,
            &stored.key,
            arrival,
            &is_wanted,
        )?;
        // A search that was canceled has ended at the wrong version.
        kept.map(|kept| (stored.pace)().map(|()| kept)).transpose()
    }

    /// Returns a page of versions, latest first, and the cursor of the next. The current version has no content.
    pub(crate) fn list(
        &self,
        key: &DocumentKey,
        record: &Document,
        range: VersionRange,
        timing: Timing,
        pace: Pace<'_>,
    ) -> Result<(Vec<Version>, Option<VersionCursor>), ReadError> {
        let mut listing = Listing::new(range, timing);
        let current = (NOT_SUPERSEDED, record.document_sequence);
        if listing.offer(current, Version::of_head(record)) && !self.erasing.contains(key) {
            let stored = self.stored(key, record, pace);
            // A history that can't be replayed ends the listing, which still has the later versions.
            if let Err(Error::Read(error)) = self.scan(&stored, timing, &mut listing) {
                return Err(error);
            }
        }
        Ok(listing.finish())
    }

    /// Offers a listing the superseded versions in the reverse order of their arrival, until it has enough.
    fn scan(
        &self,
        stored: &LoadedDocument<'_>,
        timing: Timing,
        listing: &mut Listing,
    ) -> Result<(), Error> {
        let until = listing.until();
        // No version after this one can have a time by `until`.
        let last = self.kept_after(stored, timing.preceding_max(until), timing)?;
        let start = last
            .map(|last| (last.until, last.document_sequence + 1))
            .into_iter()
            .chain(listing.before())
            .min();
        let end = start.map_or(u64::MAX, |(_, sequence)| sequence);
        let end = end.min(stored.record.document_sequence);
        let mut window = Window { timing, until, end, count: FIRST_REPLAY_VERSIONS };
        let mut offer_with_later = |kept: PastVersion| {
            (stored.pace)()?;
            let PastVersion { from, until: superseded_at, document_sequence, .. } = kept;
            let proceeds = Self::scan_replayed(stored, document_sequence + 1, window, listing)?;
            window.end = document_sequence;
            // The first row only says that the document didn't exist yet.
            let position = (superseded_at, document_sequence);
            Ok::<_, Error>(proceeds && (from == 0 || listing.offer(position, kept.into())))
        };
        let mut proceeds = Ok(true);
        query::scan_past_versions(self.reader, self.formation, &stored.key, start, &mut |kept| {
            proceeds = offer_with_later(kept);
            matches!(proceeds, Ok(true))
        })?;
        if proceeds? {
            Self::scan_replayed(stored, 1, window, listing)?;
        }
        Ok(())
    }

    /// Offers the replayed versions from the document sequence `start` to the window's end. Returns whether the listing
    /// needs more.
    fn scan_replayed(
        stored: &LoadedDocument<'_>,
        start: u64,
        mut window: Window,
        listing: &mut Listing,
    ) -> Result<bool, Error> {
        while start < window.end {
            let replayed = stored.replay(window)?;
            for (position, version) in replayed.versions.into_iter().rev() {
                if position.1 >= start && !listing.offer(position, version) {
                    return Ok(false);
                }
            }
            window.end = replayed.next_end;
            window.count = LATER_REPLAY_VERSIONS;
        }
        Ok(true)
    }

    /// Returns a document without loading its current state, which a replay doesn't need.
    fn stored<'l>(
        &'l self,
        key: &DocumentKey,
        record: &Document,
        pace: Pace<'l>,
    ) -> LoadedDocument<'l> {
        LoadedDocument {
            reader: self.reader,
            org: self.formation.0.clone(),
            app: self.formation.1.clone(),
            key: key.clone(),
            record: record.clone(),
            state: Default::default(),
            trimmed_changes: 0,
            pace,
        }
    }
}
