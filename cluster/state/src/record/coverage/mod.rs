//! What a sink's cursor has passed without delivering it. (ADR 0033)
//!
//! ```text
//!   sequence   1 ······ 40 ·········· 90 ·········· 120     the cursor
//!   skips      [started later]        [seek]
//!              [filter: only units ···]
//! ```
//!
//! A document's record has the sequence of its latest event, so a few ranges answer for every document.

use minicbor::{Decode, Encode};

use super::differences::KnownDifferences;
use super::periods::{DeliveryPeriods, SinkLocation};
use super::withheld::WithheldContent;
use super::{Cursor, Document, EventKind, SinkFilter};
use crate::ids::{AppId, DocumentKey};

/// Maximum number of skips per sink. Beyond it, the two oldest are merged, which only adds to what counts as missing.
const SKIPS_MAX: usize = 16;
/// Maximum number of partial backfills that a skip remembers. The oldest one then counts as missing again.
const FILLED_MAX: usize = 64;
/// Maximum number of unfinished backfills per sink. Further requests are rejected.
pub const BACKFILLS_MAX: usize = 16;

/// The record of what one sink lacks. Since version 9.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Coverage {
    /// The ranges that weren't delivered, oldest first.
    #[n(0)]
    pub skips: Vec<Skip>,
    /// The unfinished backfills, in the order in which they run.
    #[n(1)]
    pub backfills: Vec<Backfill>,
    /// The filter that delivery last ran with.
    #[n(2)]
    pub filter: SinkFilter,
    /// The sequence after which `filter` has applied.
    #[n(3)]
    pub filter_after: u64,
    /// The fingerprint of the destination that delivery last ran with.
    #[n(4)]
    pub destination: Option<u32>,
    /// The fingerprint of the settings that determine an event's bytes.
    #[n(5)]
    pub format: Option<u32>,
    /// Events up to this sequence may have been delivered with other bytes, so they get IDs of their own.
    #[n(6)]
    pub reformatted_through: u64,
    /// A repair that waits for an operator's decision.
    #[n(7)]
    pub repair: Option<PendingRepair>,
    /// Where the sink has delivered, and with which filters. Since version 11.
    #[n(8)]
    pub periods: Option<DeliveryPeriods>,
    /// The events that were delivered without their readable content, oldest first. Since version 11.
    #[n(9)]
    pub withheld: Option<Vec<WithheldContent>>,
    /// What verifications have found and not repaired. Since version 11.
    #[n(10)]
    pub differences: Option<KnownDifferences>,
    /// The newest discarded event that a backfill has made up for. Which events up to it were sent is unknown. Since
    /// version 12.
    #[n(11)]
    pub discarded_through: Option<u64>,
}

/// A range of the journal that a sink's destination lacks.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Skip {
    /// Why it lacks the range.
    #[n(0)]
    pub reason: SkipReason,
    /// The sequence before the range.
    #[n(1)]
    pub after: u64,
    /// The last sequence of the range.
    #[n(2)]
    pub through: u64,
    /// If set, the events that match this filter were delivered.
    #[n(3)]
    pub except: Option<SinkFilter>,
    /// When the skip was recorded, in Unix ms.
    #[n(4)]
    pub at: u64,
    /// Whether an operator chose or accepted the skip, so that it needs no warning.
    #[n(5)]
    pub is_accepted: bool,
    /// The parts that have been backfilled.
    #[n(6)]
    pub filled: Vec<BackfillScope>,
}

/// Why a destination lacks events.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
#[non_exhaustive]
pub enum SkipReason {
    /// The sink started after them.
    #[n(0)]
    StartedLater,
    /// An earlier filter excluded them.
    #[n(1)]
    Filtered,
    /// An operator moved the cursor past them.
    #[n(2)]
    Seek,
    /// They went to an earlier destination.
    #[n(3)]
    Moved,
    /// They were delivered with other settings, such as another redaction.
    #[n(4)]
    Reformatted,
    /// The destination lost them, and an operator declined the repair.
    #[n(5)]
    Lost,
    /// An operator discarded their dead letters.
    #[n(6)]
    Discarded,
    /// They precede the records, or their skips were merged.
    #[n(7)]
    Unrecorded,
    /// The sink withheld their content, or couldn't decrypt it. [`Coverage::withheld`] lists them.
    #[n(8)]
    Withheld,
}

impl SkipReason {
    /// Returns the name in the API.
    pub const fn word(self) -> &'static str {
        match self {
            Self::StartedLater => "started_later",
            Self::Filtered => "filtered",
            Self::Seek => "seek",
            Self::Moved => "moved",
            Self::Reformatted => "reformatted",
            Self::Lost => "lost",
            Self::Discarded => "discarded",
            Self::Unrecorded => "unrecorded",
            Self::Withheld => "withheld",
        }
    }
}

/// The documents that a backfill covers. Each field that is set narrows the selection.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct BackfillScope {
    /// Only this formation.
    #[n(0)]
    pub app_id: Option<AppId>,
    /// Only this collection.
    #[n(1)]
    pub collection: Option<String>,
    /// Only this document.
    #[n(2)]
    pub document: Option<DocumentKey>,
}

impl BackfillScope {
    /// Whether the scope includes a document.
    pub fn contains(&self, app: &AppId, key: &DocumentKey) -> bool {
        self.app_id.as_ref().is_none_or(|only| only == app)
            && self.collection.as_ref().is_none_or(|only| only == key.collection())
            && self.document.as_ref().is_none_or(|only| only == key)
    }

    /// Whether the scope certainly includes every document of an entry.
    pub(crate) fn covers(&self, entry: &WithheldContent) -> bool {
        *self == Self::default()
            || (entry.is_exact() && self.contains(&entry.app_id, &entry.document))
    }
}

/// A request to send documents that a sink lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Backfill {
    /// The log index of the request.
    #[n(0)]
    pub index: u64,
    /// The documents to consider.
    #[n(1)]
    pub scope: BackfillScope,
    /// Whether to include the documents that the sink already has.
    #[n(2)]
    pub resends: bool,
    /// The last document that is done. Documents are visited in the order of their formations and keys.
    #[n(3)]
    pub position: Option<(AppId, DocumentKey)>,
    /// The number of documents sent so far.
    #[n(4)]
    pub sent: u64,
}

/// Where delivery resumes in order to repair a destination. If the journal no longer has the events after that
/// position, the sink catches up by content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
pub enum RepairFrom {
    /// After this sequence, up to which the destination is intact.
    #[n(0)]
    After(#[n(0)] u64),
    /// Where the sink started.
    #[n(1)]
    Origin,
    /// With a snapshot of every document.
    #[n(2)]
    Snapshot,
}

/// A loss that a sink has found, with the contents of a [`crate::command::SinkUpdate::Lost`].
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct PendingRepair {
    /// The sink's revision when the loss was found. With any other, the loss has to be found again.
    #[n(0)]
    pub revision: u64,
    /// Where delivery would resume.
    #[n(1)]
    pub from: RepairFrom,
    /// What is wrong with the destination.
    #[n(2)]
    pub reason: String,
    /// Describes what the destination still has.
    #[n(3)]
    pub checkpoint: Option<String>,
}

impl PendingRepair {
    /// Creates the record.
    pub fn new(
        revision: u64,
        from: RepairFrom,
        reason: String,
        checkpoint: Option<String>,
    ) -> Self {
        Self { revision, from, reason, checkpoint }
    }
}

/// The settings that a sink's delivery runs with.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct Opening {
    /// See [`Coverage::destination`].
    #[n(0)]
    pub destination: u32,
    /// Whether a new destination usually is the old one at another address, as with a webhook.
    #[n(1)]
    pub is_move_harmless: bool,
    /// See [`Coverage::format`]; `None` if it isn't known.
    #[n(2)]
    pub format: Option<u32>,
    /// The highest sequence that was acknowledged under earlier settings.
    #[n(3)]
    pub through: u64,
    /// Where the events go. Since version 11.
    #[n(4)]
    pub location: Option<SinkLocation>,
    /// The sequence up to which every event was acknowledged under earlier settings. Set together with `location`.
    #[n(5)]
    pub acknowledged: Option<u64>,
}

impl Skip {
    /// Whether the skip includes any of a document's events.
    fn concerns(&self, app: &AppId, key: &DocumentKey, head: &Document) -> bool {
        let kinds: &[EventKind] = if head.deleted {
            &[EventKind::Tombstone]
        } else {
            &[EventKind::Change, EventKind::Snapshot]
        };
        let passed = |filter: &SinkFilter| kinds.iter().all(|kind| filter.matches(app, key, *kind));
        self.after < head.sequence.unwrap_or(0)
            && !self.except.as_ref().is_some_and(passed)
            && !self.filled.iter().any(|scope| scope.contains(app, key))
    }
}

impl Coverage {
    /// Returns the record for a sink that has none, because it predates cluster version 9.
    pub fn unrecorded(filter: SinkFilter, cursor: &Cursor) -> Self {
        let through = cursor.highest();
        let mut coverage = Self { filter, filter_after: through, ..Self::default() };
        coverage.skip(SkipReason::Unrecorded, 0, through, cursor.updated_at);
        coverage
    }

    /// Returns the skip that includes a document's latest event; of several, one that needs a warning.
    pub fn skip_of(&self, app: &AppId, key: &DocumentKey, head: &Document) -> Option<&Skip> {
        let includes = |skip: &&Skip| {
            head.sequence.unwrap_or(0) <= skip.through && skip.concerns(app, key, head)
        };
        // A skip that says "not delivered" is more useful than one that says "delivered differently".
        let rank = |skip: &&Skip| (!skip.is_accepted, skip.reason != SkipReason::Reformatted);
        self.skips.iter().filter(includes).max_by_key(rank)
    }

    /// Returns a skip that may include earlier events of a document. Its patches are useless without those.
    pub fn earlier_skip_of(
        &self,
        app: &AppId,
        key: &DocumentKey,
        head: &Document,
    ) -> Option<&Skip> {
        let has_earlier = !head.deleted && head.document_sequence > 1;
        self.skips.iter().rfind(|skip| has_earlier && skip.concerns(app, key, head))
    }

    /// Records a range that needs no warning. Returns the new skip, unless the range is empty.
    pub(crate) fn skip(
        &mut self,
        reason: SkipReason,
        after: u64,
        through: u64,
        at: u64,
    ) -> Option<&mut Skip> {
        if after >= through {
            return None;
        }
        if self.skips.len() >= SKIPS_MAX {
            self.merge_oldest();
        }
        self.restart_backfills();
        let except = None;
        let filled = Vec::new();
        self.skips.push(Skip { reason, after, through, except, at, is_accepted: true, filled });
        self.skips.last_mut()
    }

    fn merge_oldest(&mut self) {
        let oldest = self.skips.remove(0);
        let Some(next) = self.skips.first_mut() else { return };
        *next = Skip {
            reason: if oldest.reason == next.reason { next.reason } else { SkipReason::Unrecorded },
            after: oldest.after.min(next.after),
            through: oldest.through.max(next.through),
            except: None,
            at: next.at,
            is_accepted: oldest.is_accepted && next.is_accepted,
            filled: Vec::new(),
        };
    }

    /// Makes the backfills start over, because documents that they have passed may now be missing.
    pub(crate) fn restart_backfills(&mut self) {
        self.backfills.iter_mut().for_each(|backfill| backfill.position = None);
    }

    /// Records that delivery starts again after a sequence, with the current settings.
    pub(crate) fn rewind(&mut self, after: u64) {
        self.filter_after = self.filter_after.min(after);
        self.withheld.iter_mut().for_each(|all| all.retain(|one| one.first <= after));
        self.skips.retain_mut(|skip| {
            skip.through = skip.through.min(after);
            skip.after < skip.through
        });
    }

    /// Records what a change of settings leaves undelivered. `head` is the journal's last sequence.
    pub fn open(&mut self, filter: &SinkFilter, opening: Opening, head: u64, at: u64) {
        let Opening { destination, is_move_harmless, format, through, location, acknowledged } =
            opening;
        if let Some(periods) = &mut self.periods
            && location.is_some_and(|location| !periods.is_open_with(location, filter))
        {
            periods.begin(location, filter.clone(), acknowledged.unwrap_or(0), through, head);
        }
        if *filter != self.filter {
            let old = std::mem::replace(&mut self.filter, filter.clone());
            let after = std::mem::replace(&mut self.filter_after, through);
            if old != SinkFilter::default()
                && let Some(skip) = self.skip(SkipReason::Filtered, after, through, at)
            {
                skip.except = Some(old);
                skip.is_accepted = false;
            }
            self.restart_backfills();
        }
        if let Some(format) = format
            && self.format.replace(format).is_some_and(|old| old != format)
        {
            self.reformatted_through = head;
            // The skip below includes those documents, and the new settings may be able to read them.
            self.withheld = None;
            self.skips.retain(|skip| skip.reason != SkipReason::Reformatted);
            self.skip(SkipReason::Reformatted, 0, through, at);
        }
        if self.destination.replace(destination).is_some_and(|old| old != destination) {
            self.skips.retain(|skip| skip.reason != SkipReason::Moved);
            self.differences = None;
            // The earlier destination never had what precedes the sink's start either.
            let is_start =
                |skip: &&Skip| skip.reason == SkipReason::StartedLater && skip.filled.is_empty();
            let after = self.skips.iter().find(is_start).map_or(0, |skip| skip.through);
            if let Some(skip) = self.skip(SkipReason::Moved, after, through, at) {
                skip.is_accepted = is_move_harmless;
            }
        }
    }

    /// Records that the sink has all documents in a scope that pass its filter.
    pub(crate) fn fill(&mut self, scope: &BackfillScope) {
        // The documents outside the filter were left out, whichever skip had included them.
        if !self.skips.is_empty() {
            self.filter_after = 0;
        }
        if *scope == BackfillScope::default() {
            self.skips.clear();
            let current = self.periods.iter_mut().flat_map(|periods| &mut periods.current);
            current.for_each(|period| period.is_backfilled = true);
        }
        let is_resent = |one: &WithheldContent| one.is_resending && self.backfills.is_empty();
        if let Some(withheld) = self.withheld.as_mut().filter(|all| all.iter().any(is_resent)) {
            withheld.retain(|one| !is_resent(one));
            self.filter_after = 0;
        }
        for Skip { filled, .. } in &mut self.skips {
            filled.retain(|earlier| earlier != scope);
            filled.push(scope.clone());
            filled.drain(..filled.len().saturating_sub(FILLED_MAX));
        }
    }
}

#[cfg(test)]
mod tests;
