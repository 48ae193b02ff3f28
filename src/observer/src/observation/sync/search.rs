//! Searches for the point where a device's history leaves that of a partial replica. (ADR 0029)
//!
//! A filter of an old document's hashes would be large, and retention may have deleted them. So a request guesses a
//! last sync instead: first the replica's heads, then ever earlier changes. A device that has the guess sends what
//! follows it. One that lacks it responds with a reset message. The last resort is the device's whole history.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use automerge::ChangeHash;

use crate::device::timing::{IDLE_TIMEOUT, PUSH_COOLDOWN};

/// How long after a guess any reset message counts as its rejection. Until then, one with new heads may be a write
/// that crossed the request.
const GUESS_TIMEOUT: Duration = PUSH_COOLDOWN;
/// Minimum time between two requests for a whole history, which may take long to arrive.
const HISTORY_RETRY_DELAY: Duration = IDLE_TIMEOUT;
/// After this many requests for single ancestors in a trimmed document, the sync restarts, in case a message was lost.
/// After twice as many, the ancestors are taken to be trimmed ones, and the whole history is requested.
const ANCESTOR_REQUESTS_BEFORE_RESTART: u32 = 4;

/// The progress of the search, until the device has nothing that the gateway lacks.
#[derive(Default)]
pub(super) struct Search {
    guess: Option<Guess>,
    /// The remaining guesses, once the first has failed.
    earlier: Option<VecDeque<Vec<ChangeHash>>>,
    ancestor_requests: u32,
    needs_history: bool,
    history_requested_at: Option<Instant>,
}

struct Guess {
    last_sync: Vec<ChangeHash>,
    /// The device's heads when the guess was last sent.
    announced: Vec<ChangeHash>,
    first_sent_at: Instant,
}

impl Search {
    /// Returns the last sync to claim to a device that has announced these heads. `heads` are the replica's.
    pub(super) fn guess(
        &mut self,
        heads: Vec<ChangeHash>,
        announced: &[ChangeHash],
        now: Instant,
    ) -> Vec<ChangeHash> {
        let first = || Guess { last_sync: heads, announced: Vec::new(), first_sent_at: now };
        let guess = self.guess.get_or_insert_with(first);
        guess.announced = announced.to_vec();
        guess.last_sync.clone()
    }

    /// Handles a reset message with these heads. Returns whether it rejects the guess, in which case the search moves
    /// on. `read_earlier` returns the guesses after the first.
    pub(super) fn process_reset<E>(
        &mut self,
        heads: &[ChangeHash],
        now: Instant,
        read_earlier: impl FnOnce() -> Result<Vec<Vec<ChangeHash>>, E>,
    ) -> Result<bool, E> {
        let is_rejected = |guess: &mut Guess| {
            guess.announced == heads || now >= guess.first_sent_at + GUESS_TIMEOUT
        };
        if self.guess.take_if(is_rejected).is_none() {
            return Ok(false);
        }
        let earlier = match &mut self.earlier {
            Some(earlier) => earlier,
            None => self.earlier.insert(read_earlier()?.into()),
        };
        let next = |last_sync| Guess { last_sync, announced: Vec::new(), first_sent_at: now };
        self.guess = earlier.pop_front().map(next);
        self.needs_history |= self.guess.is_none();
        Ok(true)
    }

    /// Counts a request for ancestors in a trimmed document. Returns whether the sync must restart.
    pub(super) fn count_ancestor_request(&mut self) -> bool {
        self.ancestor_requests += 1;
        self.needs_history |= self.ancestor_requests >= 2 * ANCESTOR_REQUESTS_BEFORE_RESTART;
        self.ancestor_requests == ANCESTOR_REQUESTS_BEFORE_RESTART
    }

    /// Ends the guessing.
    pub(super) fn require_history(&mut self) {
        self.needs_history = true;
    }

    /// Whether only the device's whole history can resolve its version.
    pub(super) fn needs_history(&self) -> bool {
        self.needs_history
    }

    /// Returns whether the whole history may be requested now, and if so, records the request.
    pub(super) fn try_request_history(&mut self, now: Instant) -> bool {
        let is_due = self.history_requested_at.is_none_or(|at| now >= at + HISTORY_RETRY_DELAY);
        if is_due {
            self.history_requested_at = Some(now);
        }
        is_due
    }
}
