//! A document's superseded versions: those that a policy has kept, and else those that its stored history has. (ADR 0069)

use peat_gateway_api_types::query::Clock;
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use peat_gateway_state::query::restore_state;
use peat_gateway_state::record::{Document, PastVersion};
use peat_gateway_state::{ReadError, Reader, query};

use crate::listing::{Listing, VersionRange, Versions};
use crate::observed::{NOT_SUPERSEDED, Version};
use crate::pace::Pace;
use crate::timing::Timing;
use crate::{Error, LoadedDocument};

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
        if timing.is_ordered() {
            return Ok(self.last_by(&stored, at, timing)?.map_or(Then::Unknown, Then::Superseded));
        }
        let mut listing = Listing::new(VersionRange::at(at, Clock::Device), timing);
        self.scan(&stored, &mut listing)?;
        Ok(match listing.into_latest() {
            Some(version) if version.document_sequence == record.document_sequence => Then::Current,
            Some(version) => Then::Superseded(version),
            None => {
                let absence = self.last_by(&stored, at, timing)?.filter(|one| one.modified == 0);
                absence.map_or(Then::Unknown, Then::Superseded)
            }
        })
    }

    /// Returns the superseded version whose period includes a time.
    fn last_by(
        &self,
        stored: &LoadedDocument<'_>,
        at: u64,
        timing: Timing,
    ) -> Result<Option<Version>, Error> {
        let kept = self.kept_after(stored, at, timing)?;
        if let Some(kept) = kept.filter(|kept| timing.of(kept.from, kept.clock_reading) <= at) {
            return Ok(Some(kept.into()));
        }
        let mut listing = Listing::new(VersionRange::at(at, Clock::Device), timing);
        let created_at = stored.replay(std::slice::from_ref(&(0..u64::MAX)), &mut listing)?;
        let absence = created_at.filter(|created_at| at < *created_at).map(|_| Version::default());
        Ok(listing.into_latest().or(absence))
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

    /// Returns the latest versions of a range. The current version has no content.
    pub(crate) fn list(
        &self,
        key: &DocumentKey,
        record: &Document,
        range: VersionRange,
        timing: Timing,
        pace: Pace<'_>,
    ) -> Result<Versions, ReadError> {
        let mut listing = Listing::new(range, timing);
        match self.scan(&self.stored(key, record, pace), &mut listing) {
            Err(Error::Read(error)) => Err(error),
            scanned => Ok(listing.finish(scanned.err())),
        }
    }

    /// Offers a listing the current version, then the kept ones in the reverse order of their arrival until it has
    /// enough, and then those that one replay finds between them.
    fn scan(&self, stored: &LoadedDocument<'_>, listing: &mut Listing) -> Result<(), Error> {
        let LoadedDocument { key, record, .. } = stored;
        let current = (NOT_SUPERSEDED, record.document_sequence);
        if !listing.offer(current, Version::of_head(record)) || self.erasing.contains(key) {
            return Ok(());
        }
        listing.unreplayed_end = record.document_sequence;
        let timing = listing.timing;
        let is_continued = listing.before().is_some();
        let start = match listing.before() {
            // No version after this one can have a time within the period.
            None => self
                .kept_after(stored, timing.preceding_max(listing.until()), timing)?
                .map(|last| (last.until, last.document_sequence + 1)),
            before => before,
        };
        // After a clock has gone back, each page may have to scan all kept versions.
        if is_continued && !timing.is_ordered() {
            listing.read_ahead();
        }
        let mut end =
            start.map_or(u64::MAX, |(_, sequence)| sequence).min(record.document_sequence);
        let mut gaps = Vec::new();
        let mut offer = |kept: PastVersion| {
            (stored.pace)()?;
            let PastVersion { from, until: superseded_at, document_sequence, .. } = kept;
            if document_sequence + 1 < end {
                gaps.push(document_sequence + 1..end);
                if is_continued {
                    listing.read_ahead();
                }
            }
            end = end.min(document_sequence);
            // The first row only says that the document didn't exist yet.
            let position = (superseded_at, document_sequence);
            Ok::<_, Error>(from == 0 || listing.offer(position, kept.into()))
        };
        let mut proceeds = Ok(true);
        query::scan_past_versions(self.reader, self.formation, key, start, &mut |kept| {
            proceeds = offer(kept);
            matches!(proceeds, Ok(true))
        })?;
        if proceeds? && end > 1 {
            gaps.push(1..end);
        }
        stored.replay(&gaps, listing).map(drop)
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
