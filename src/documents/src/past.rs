//! A document's superseded versions: those that a policy has kept, and else those that its stored history has. (ADR 0069)

use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use peat_gateway_state::query::restore_state;
use peat_gateway_state::record::{Document, PastVersion};
use peat_gateway_state::{ReadError, Reader, query};

use crate::observed::{Position, Version};
use crate::pace::Pace;
use crate::replay::Window;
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

    /// Whether a document's current version is the one that it had at a Unix time in ms.
    pub(crate) fn is_current(&self, head: &Document, at: u64) -> bool {
        at >= head.last_modified && !self.is_lost(at)
    }

    fn is_lost(&self, at: u64) -> bool {
        self.lost.iter().any(|(from, to)| *from < at && at < *to)
    }

    /// Returns the superseded version that was current at a time; `None` if it is unknown. Before the document's
    /// creation, it is the default.
    pub(crate) fn version_at(
        &self,
        key: &DocumentKey,
        record: &Document,
        at: u64,
        pace: Pace<'_>,
    ) -> Result<Option<Version>, Error> {
        if self.is_lost(at) || self.erasing.contains(key) {
            return Ok(None);
        }
        if let Some(kept) = query::past_version_at(self.reader, self.formation, key, at)? {
            return Ok(Some(kept.into()));
        }
        let mut replayed =
            self.stored(key, record, pace).replay(Window { until: at, end: u64::MAX, count: 1 })?;
        Ok(match replayed.versions.pop() {
            Some(((superseded_at, _), version)) => (at < superseded_at).then_some(version),
            None => replayed
                .created_at
                .filter(|created_at| at < *created_at)
                .map(|_| Version::default()),
        })
    }

    /// Visits the versions that were observed by `until` and precede `before`, newest first, while `visit` returns `true`.
    pub(crate) fn scan(
        &self,
        key: &DocumentKey,
        record: &Document,
        before: Option<Position>,
        until: u64,
        pace: Pace<'_>,
        visit: &mut dyn FnMut(Position, Version) -> bool,
    ) -> Result<(), Error> {
        if self.erasing.contains(key) {
            return Ok(());
        }
        // The first version that was superseded after `until` is the last that can have been observed by then.
        let last = query::past_version_after(self.reader, self.formation, key, until)?;
        let start = last
            .map(|last| (last.until, last.document_sequence + 1))
            .into_iter()
            .chain(before)
            .min();
        let mut end = start.map_or(record.document_sequence, |(_, sequence)| sequence);
        let stored = self.stored(key, record, pace);
        let mut proceeds = Ok(true);
        query::scan_past_versions(self.reader, self.formation, key, start, &mut |kept| {
            let PastVersion { from, until: superseded_at, document_sequence, .. } = kept;
            proceeds = Self::scan_replayed(&stored, document_sequence + 1, end, until, visit);
            end = document_sequence;
            // The first row only says that the document didn't exist yet.
            if matches!(proceeds, Ok(true)) && from != 0 && from <= until {
                proceeds = Ok(visit((superseded_at, document_sequence), kept.into()));
            }
            matches!(proceeds, Ok(true))
        })?;
        if proceeds? {
            Self::scan_replayed(&stored, 1, end, until, visit)?;
        }
        Ok(())
    }

    /// Visits the replayed versions in a range of document sequences. Returns `false` as soon as `visit` does.
    fn scan_replayed(
        stored: &LoadedDocument<'_>,
        start: u64,
        mut end: u64,
        until: u64,
        visit: &mut dyn FnMut(Position, Version) -> bool,
    ) -> Result<bool, Error> {
        let mut count = FIRST_REPLAY_VERSIONS;
        while start < end {
            let replayed = stored.replay(Window { until, end, count })?;
            for (position, version) in replayed.versions.into_iter().rev() {
                if position.1 >= start && !visit(position, version) {
                    return Ok(false);
                }
            }
            end = replayed.next_end;
            count = LATER_REPLAY_VERSIONS;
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
