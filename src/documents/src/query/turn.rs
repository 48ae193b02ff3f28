//! Lets a long read share its thread with the reads that wait for it.

use std::cell::RefCell;

use crate::Error;
use crate::cache::ContentCache;

/// A query's exclusive use of the cache, and of the CPU time that all queries share.
pub trait Turn {
    /// Returns the cache.
    fn cache(&mut self) -> &mut ContentCache;

    /// If this turn is used up, blocks until the next one. Returns `false` if nobody waits for the result any more.
    fn yield_if_due(&mut self, point: YieldPoint) -> bool;
}

/// Where a query offers to wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum YieldPoint {
    /// Between two documents or versions, when it holds little memory.
    BetweenRows,
    /// Between two changes of a replay, which keeps the decoded history in memory while it waits.
    InReplay,
}

/// A cache that isn't shared makes nobody wait.
impl Turn for ContentCache {
    fn cache(&mut self) -> &mut ContentCache {
        self
    }

    fn yield_if_due(&mut self, _: YieldPoint) -> bool {
        true
    }
}

/// Returns the [`Pace`](crate::pace::Pace) of a replay that runs in turns.
pub(super) fn replay_pace(turn: &RefCell<&mut dyn Turn>) -> impl Fn() -> Result<(), Error> {
    move || {
        let is_wanted = turn.borrow_mut().yield_if_due(YieldPoint::InReplay);
        if is_wanted { Ok(()) } else { Err(Error::internal("the query was canceled")) }
    }
}
