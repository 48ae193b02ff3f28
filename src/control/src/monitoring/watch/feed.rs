//! A node's recent changes, computed once and shared by all of its watchers.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

use peat_gateway_cluster::{Tap, View};

use super::CHANGES_INTERVAL;
use super::paths::{Notice, notices};
use crate::Error;

/// Maximum number of retained notifications. A watcher that needs older ones gets a reset and must reload
/// everything.
const NOTICES_KEPT: usize = 16_384;

/// The notifications for all changes between two views of the state.
pub(super) type Round = Arc<Vec<Notice>>;

/// A node's recent changes. The feed exists only while there are watchers.
pub(super) struct Feed {
    tap: Tap,
    /// The state at the last poll, which the next poll is compared against.
    view: View,
    polled_at: Instant,
    /// Rounds with the index at which each ends, oldest first.
    rounds: VecDeque<(u64, Round)>,
    /// Every change after this index is in `rounds`.
    complete_after: u64,
}

impl Feed {
    /// Starts at the latest state. Blocking.
    pub(super) fn new(tap: Tap) -> Self {
        let (view, _) = tap.poll();
        Self {
            tap,
            complete_after: view.applied_index(),
            view,
            polled_at: Instant::now(),
            rounds: VecDeque::new(),
        }
    }

    /// Returns the current index and the rounds after `after`, or `None` if the feed doesn't cover that index.
    /// It may read the store, so call it on a thread that may block.
    ///
    /// An index that this node hasn't reached isn't covered either. The node may be lagging, but the index may also
    /// come from the cluster that this one was restored from, and then anything can differ.
    pub(super) fn since(&mut self, after: u64) -> Result<(u64, Option<Vec<Round>>), Error> {
        if self.polled_at.elapsed() >= CHANGES_INTERVAL / 2 {
            self.poll()?;
        }
        let first = self.rounds.partition_point(|(index, _)| *index <= after);
        let rounds = self.rounds.range(first..).map(|(_, round)| round.clone());
        let index = self.view.applied_index();
        let is_covered = (self.complete_after..=index).contains(&after);
        Ok((index, is_covered.then(|| rounds.collect())))
    }

    /// Collects the changes since the last call, and returns the current index. Blocking.
    pub(super) fn poll(&mut self) -> Result<u64, Error> {
        let (view, touched) = self.tap.poll();
        let index = view.applied_index();
        let before = std::mem::replace(&mut self.view, view);
        self.polled_at = Instant::now();
        match touched.map(|touched| notices(&touched, &before, &self.view)).transpose() {
            Ok(Some(round)) if round.is_empty() => {}
            Ok(Some(round)) => self.keep(index, round),
            lost => {
                self.rounds.clear();
                self.complete_after = index;
                lost?;
            }
        }
        Ok(index)
    }

    fn keep(&mut self, index: u64, round: Vec<Notice>) {
        self.rounds.push_back((index, Arc::new(round)));
        let mut kept: usize = self.rounds.iter().map(|(_, round)| round.len()).sum();
        while kept > NOTICES_KEPT
            && let Some((index, round)) = self.rounds.pop_front()
        {
            kept -= round.len();
            self.complete_after = index;
        }
    }
}
