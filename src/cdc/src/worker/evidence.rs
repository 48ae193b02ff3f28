//! Tells a bad event from an outage. (ADR 0032)
//!
//! A status code can't: a proxy returns 404 for every request during a deployment. An event is to blame only if the
//! destination accepted another event after this one first failed, and then kept failing this one.
//!
//! ```text
//!   outage      a ✗   b ✗   a ✗   b ✗   a ✓   b ✓
//!   bad event   a ✗   b ✓   a ✗   a ✗   a ✗           three strikes
//! ```
//!
//! A timeout or a lost connection is weaker evidence, because links come and go. Each of its strikes needs a success
//! of its own.

use std::collections::HashMap;
use std::time::Duration;

use peat_gateway_state::record::Cursor;
use tokio::time::Instant;

/// Number of failures that must follow the evidence. One could be chance, while a deployment is half done.
const STRIKES_MAX: u32 = 3;

/// The same number for failures that look like an outage.
const AMBIGUOUS_STRIKES_MAX: u32 = 5;

/// What was known when an attempt started.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Start {
    /// The attempt's number, from 1.
    number: u64,
    /// The highest number of an attempt that had succeeded.
    newest_success: u64,
    /// How many attempts had succeeded.
    successes: u64,
}

/// The first failed attempt that included an event.
#[derive(Clone, Copy, Debug)]
struct FirstFailure {
    start: Start,
    /// The number of the newest attempt that had started when the failure arrived.
    newest_attempt: u64,
    at: Instant,
    /// The highest sequence in the attempt.
    through: u64,
}

/// The record of a lane whose first event is failing.
#[derive(Clone, Copy, Debug)]
struct Suspect {
    first: FirstFailure,
    failures: u32,
    strikes: u32,
    /// Whether failures count as strikes although no later attempt has succeeded.
    is_presumed_bad: bool,
    /// If the latest failure looked like an outage, the number of the newest attempt that had started by then.
    ambiguous_at: Option<u64>,
}

impl Suspect {
    /// Whether the success of an attempt with this number makes the next failure a strike.
    fn is_implicated_by(&self, success: u64) -> bool {
        match self.ambiguous_at {
            Some(newest_attempt) => success > newest_attempt,
            None => self.is_presumed_bad || success > self.first.newest_attempt,
        }
    }
}

/// The outcomes of one sink's attempts, by lane.
#[derive(Default)]
pub(crate) struct Evidence {
    now: Start,
    suspects: HashMap<usize, Suspect>,
    /// Each lane's rejected batch that is still being split. Its failure was the first one for all of its events.
    batches: HashMap<usize, FirstFailure>,
    /// The highest sequence that an earlier worker settled. Any lower event that is left was overtaken by a success.
    settled_before: u64,
}

impl Evidence {
    /// Starts with what the cursor of an earlier worker shows.
    pub(crate) fn resume(cursor: &Cursor) -> Self {
        Self { settled_before: cursor.ahead.last().map_or(0, |(_, last)| *last), ..Self::default() }
    }

    /// Numbers a new attempt.
    pub(crate) fn start(&mut self) -> Start {
        self.now.number += 1;
        self.now
    }

    /// Records that the destination accepted an attempt.
    pub(crate) fn record_success(&mut self, start: Start) {
        self.now.newest_success = self.now.newest_success.max(start.number);
        self.now.successes += 1;
    }

    /// Records that a batch was rejected and will be split. `through` is its highest sequence.
    pub(crate) fn record_split(&mut self, lane: usize, start: Start, through: u64) {
        // A batch that was repeated as a whole already has a record.
        let repeated = self
            .suspects
            .get(&lane)
            .map(|suspect| suspect.first)
            .filter(|first| through <= first.through);
        let first = repeated.unwrap_or_else(|| self.first_failure(lane, start, through));
        self.batches.insert(lane, first);
    }

    /// Whether a rejected batch of a lane is being split.
    pub(crate) fn is_splitting(&self, lane: usize) -> bool {
        self.batches.contains_key(&lane)
    }

    /// Records a failure of a lane's first events, and returns their number of consecutive failures.
    pub(crate) fn record_failure(
        &mut self,
        lane: usize,
        start: Start,
        through: u64,
        is_ambiguous: bool,
    ) -> u32 {
        let first = self.first_failure(lane, start, through);
        let ambiguous_at = is_ambiguous.then_some(self.now.number);
        let new = Suspect { first, failures: 0, strikes: 0, is_presumed_bad: false, ambiguous_at };
        let suspect = self.suspects.entry(lane).or_insert(new);
        // An outage is no reason to give up on an event, whatever the sink's limit on attempts.
        suspect.failures = suspect.failures.saturating_add(u32::from(!is_ambiguous));
        // An event that hangs is almost always in flight, so the successes during its attempt have to count.
        let known = if is_ambiguous { self.now } else { start };
        if suspect.is_implicated_by(known.newest_success) {
            suspect.strikes = suspect.strikes.saturating_add(1);
        }
        suspect.ambiguous_at = ambiguous_at;
        suspect.failures
    }

    /// Whether a lane's first event has failed before.
    pub(crate) fn is_suspect(&self, lane: usize) -> bool {
        self.suspects.contains_key(&lane)
    }

    fn first_failure(&self, lane: usize, start: Start, through: u64) -> FirstFailure {
        let batch = self.batches.get(&lane).filter(|batch| through <= batch.through);
        let newest_attempt = self.now.number;
        batch.copied().unwrap_or_else(|| FirstFailure {
            start,
            newest_attempt,
            at: Instant::now(),
            through,
        })
    }

    /// Whether another failure of a lane's first event would be a strike.
    pub(crate) fn implicates(&self, lane: usize) -> bool {
        self.suspects
            .get(&lane)
            .is_some_and(|suspect| suspect.is_implicated_by(self.now.newest_success))
    }

    /// Returns the number of strikes against a lane's first event.
    pub(crate) fn strikes(&self, lane: usize) -> u32 {
        self.suspects.get(&lane).map_or(0, |suspect| suspect.strikes)
    }

    /// Whether a lane's first event fails while others succeed.
    pub(crate) fn is_bad(&self, lane: usize) -> bool {
        self.suspects.get(&lane).is_some_and(|suspect| {
            suspect.strikes >= suspect.ambiguous_at.map_or(STRIKES_MAX, |_| AMBIGUOUS_STRIKES_MAX)
        })
    }

    /// Presumes the failing events to be bad if each has failed for `wait`, and overlapped a successful attempt.
    /// Returns whether anything changed.
    ///
    /// After a burst, there may be no later event to try. An outage looks the same only if it began during the burst's
    /// last requests, because any later event would fail without overlapping a success.
    pub(crate) fn presume_bad(&mut self, wait: Duration) -> bool {
        let successes = self.now.successes;
        let settled_before = self.settled_before;
        let qualifies = |suspect: &Suspect| {
            let FirstFailure { start, at, through, .. } = suspect.first;
            (successes > start.successes || through < settled_before) && at.elapsed() >= wait
        };
        if !self.suspects.values().all(qualifies) {
            return false;
        }
        let mut has_changed = false;
        for suspect in self.suspects.values_mut().filter(|one| one.ambiguous_at.is_none()) {
            has_changed |= !std::mem::replace(&mut suspect.is_presumed_bad, true);
        }
        has_changed
    }

    /// Moves a lane's record along with its document.
    pub(crate) fn transfer(&mut self, from: usize, to: usize) {
        if let Some(suspect) = self.suspects.remove(&from) {
            self.suspects.insert(to, suspect);
        }
    }

    /// Passes a dead letter's strikes on to the next event of its document, which is in the same lane.
    pub(crate) fn inherit(&mut self, lane: usize) {
        self.suspects.entry(lane).and_modify(|suspect| suspect.failures = 0);
    }

    /// Forgets a lane's failures, because its events up to sequence `through` are settled.
    pub(crate) fn clear(&mut self, lane: usize, through: u64) {
        self.suspects.remove(&lane);
        if self.batches.get(&lane).is_some_and(|batch| through >= batch.through) {
            self.batches.remove(&lane);
        }
    }

    /// Whether any lane's first event is failing.
    pub(crate) fn has_suspects(&self) -> bool {
        !self.suspects.is_empty()
    }
}
