//! Where a sink has delivered, and with which filters. Since version 11. (ADR 0033)
//!
//! ```text
//!   sequence   1 ········· 40 ·············· 90 ········· 120     the cursor
//!   periods    [A, no filter][A, only units  ][B, only units …
//! ```
//!
//! With the trace of an erasure, a few periods show which destinations may have the document, and which get its deletion.

use minicbor::{Decode, Encode};

use super::{Cursor, Sink, SinkFilter};
use crate::ids::SinkId;

/// Maximum number of former periods per sink. Beyond it, the two oldest are merged, which only makes less certain.
const FORMER_PERIODS_MAX: usize = 16;
/// Maximum number of deleted sinks that a destination remembers. Beyond it, the two oldest are merged.
const DELETED_SINKS_MAX: usize = 8;

/// Identifies where a document's events end up. A deletion reaches only the copies at its own location.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct SinkLocation {
    /// The fingerprint of the servers, the table, topic, stream or folder, and the format of the keys. The default
    /// stands for several locations.
    #[n(0)]
    pub fingerprint: u32,
    /// Whether a deletion removes the earlier content, instead of being appended to it.
    #[n(1)]
    pub removes_content: bool,
}

/// A time in which a sink's location and filter stayed the same, and its cursor only advanced by delivering.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct DeliveryPeriod {
    /// `None` for the time before the records.
    #[n(0)]
    pub location: Option<SinkLocation>,
    /// No event outside this filter was delivered, apart from the deletions of erasures.
    #[n(1)]
    pub filter: SinkFilter,
    /// The sequence before the range of which the destination has certainly acknowledged every wanted event.
    #[n(2)]
    pub after: u64,
    /// The last sequence of that range; `u64::MAX` while the period lasts.
    #[n(3)]
    pub through: u64,
    /// The journal's last sequence when the period began.
    #[n(4)]
    pub first_head: u64,
    /// The journal's last sequence when it ended, so that no later event was even attempted; `u64::MAX` while it lasts.
    #[n(5)]
    pub last_head: u64,
    /// Whether a backfill has also sent every document from before the range.
    #[n(6)]
    pub is_backfilled: bool,
}

/// All periods of a sink.
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct DeliveryPeriods {
    /// The periods that have ended, oldest first.
    #[n(0)]
    pub former: Vec<DeliveryPeriod>,
    /// `None` until delivery starts.
    #[n(1)]
    pub current: Option<DeliveryPeriod>,
    /// Unix time in ms before which erasures need no warning, because an operator has dismissed it.
    #[n(2)]
    pub dismissed_at: u64,
}

/// What remains of the deleted sinks that had one [`super::Coverage::destination`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Encode, Decode)]
pub struct DeletedDestination {
    /// The last one's [`super::Coverage::format`].
    #[n(0)]
    pub format: u32,
    /// The last one's [`super::Coverage::reformatted_through`].
    #[n(1)]
    pub reformatted_through: u64,
    /// The sinks, oldest first. Since version 11.
    #[n(2)]
    pub sinks: Option<Vec<DeletedSink>>,
}

/// A deleted sink, which later erasures can only name.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DeletedSink {
    /// The sink's ID.
    #[n(0)]
    pub sink_id: SinkId,
    /// The sink's name.
    #[n(1)]
    pub name: Option<String>,
    /// Unix time in ms of its creation.
    #[n(2)]
    pub created_at: u64,
    /// Covers all of its periods.
    #[n(3)]
    pub period: DeliveryPeriod,
}

impl DeliveryPeriod {
    /// Returns a period that may have delivered whatever either one may have, and has certainly delivered nothing.
    fn covering(&self, other: &Self) -> Self {
        let location = if self.location == other.location {
            self.location
        } else {
            Some(SinkLocation::default())
        };
        let filter =
            if self.filter == other.filter { self.filter.clone() } else { SinkFilter::default() };
        Self {
            location,
            filter,
            first_head: self.first_head.min(other.first_head),
            last_head: self.last_head.max(other.last_head),
            ..Self::default()
        }
    }

    fn continues(&self, earlier: &Self) -> bool {
        self.location == earlier.location
            && self.filter == earlier.filter
            && self.after == earlier.through
    }
}

impl DeliveryPeriods {
    /// Returns the record of a sink that has none, because it predates version 11. Its present settings describe its past
    /// only if it was never changed.
    pub fn unrecorded(sink: &Sink, location: Option<SinkLocation>) -> Self {
        let mut period =
            DeliveryPeriod { through: u64::MAX, last_head: u64::MAX, ..DeliveryPeriod::default() };
        if sink.changed.as_ref().is_some_and(|changed| changed.at == sink.created_at) {
            period.location = location;
            period.filter = sink.filter.clone();
        }
        Self { current: Some(period), ..Self::default() }
    }

    /// Returns the former periods, and then the current one.
    pub fn all(&self) -> impl Iterator<Item = &DeliveryPeriod> + Clone {
        self.former.iter().chain(&self.current)
    }

    /// Whether the current period has these settings.
    pub fn is_open_with(&self, location: SinkLocation, filter: &SinkFilter) -> bool {
        self.current
            .as_ref()
            .is_some_and(|one| one.location == Some(location) && one.filter == *filter)
    }

    /// Ends the current period at the sequence `acknowledged`, and begins one that delivers the events after `after`.
    pub(crate) fn begin(
        &mut self,
        location: Option<SinkLocation>,
        filter: SinkFilter,
        acknowledged: u64,
        after: u64,
        head: u64,
    ) {
        let next = DeliveryPeriod {
            location,
            filter,
            after,
            through: u64::MAX,
            first_head: head,
            last_head: u64::MAX,
            is_backfilled: false,
        };
        let Some(mut ended) = self.current.replace(next) else { return };
        ended.through = acknowledged.max(ended.after);
        ended.last_head = head;
        match self.former.last_mut().filter(|last| ended.continues(last)) {
            Some(last) => {
                last.through = ended.through;
                last.last_head = head;
                last.is_backfilled |= ended.is_backfilled;
            }
            None => self.former.push(ended),
        }
        self.merge_excess();
    }

    /// Records that the cursor moves from one sequence to another without delivering.
    pub(crate) fn jump(&mut self, from: u64, to: u64, head: u64) {
        if let Some(DeliveryPeriod { location, filter, .. }) = self.current.clone() {
            self.begin(location, filter, from, to, head);
        }
    }

    /// Records that the current location may lack the events in a range, although the cursor has passed them.
    pub(crate) fn retract(&mut self, after: u64, through: u64, cursor: &Cursor, head: u64) {
        self.jump(cursor.acknowledged, cursor.highest(), head);
        let location = self.current.as_ref().and_then(|current| current.location);
        for period in std::mem::take(&mut self.former) {
            if period.location != location || through <= period.after || period.through <= after {
                self.former.push(period);
                continue;
            }
            self.former.push(DeliveryPeriod { through: after.max(period.after), ..period.clone() });
            if through < period.through {
                self.former.push(DeliveryPeriod { after: through, is_backfilled: false, ..period });
            }
        }
        self.merge_excess();
    }

    fn merge_excess(&mut self) {
        while self.former.len() > FORMER_PERIODS_MAX {
            let oldest = self.former.remove(0);
            self.former[0] = oldest.covering(&self.former[0]);
        }
    }
}

impl DeletedDestination {
    /// Adds a sink that is being deleted while the journal's last sequence is `head`.
    pub(crate) fn add(&mut self, sink: &Sink, periods: &DeliveryPeriods, head: u64) {
        let covering = periods.all().cloned().reduce(|all, next| all.covering(&next));
        let Some(covering) = covering else { return };
        let sinks = self.sinks.get_or_insert_default();
        sinks.push(DeletedSink {
            sink_id: sink.sink_id.clone(),
            name: sink.name.clone(),
            created_at: sink.created_at,
            period: DeliveryPeriod { last_head: head, ..covering },
        });
        if sinks.len() > DELETED_SINKS_MAX {
            let oldest = sinks.remove(0);
            sinks[0].period = oldest.period.covering(&sinks[0].period);
            sinks[0].created_at = oldest.created_at.min(sinks[0].created_at);
        }
    }
}
