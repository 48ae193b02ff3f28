//! The recent changes of a node, worked out once for all its watchers.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Instant;

use peat_gateway_cluster::{Tap, View};

use super::CHANGES_INTERVAL;
use super::paths::{Notice, notices};
use crate::Error;

/// Most notices that are kept. A watcher that needs older ones is told to read everything anew.
const NOTICES_KEPT: usize = 16_384;

/// The notices of all changes between two views of the state.
pub(super) type Round = Arc<Vec<Notice>>;

/// A node's recent changes. The feed exists only while there are watchers.
pub(super) struct Feed {
    tap: Tap,
    /// The state at the last look, to which the next one is compared.
    view: View,
    looked_at: Instant,
    /// Rounds with the index at which each ends, the oldest first.
    rounds: VecDeque<(u64, Round)>,
    /// Every change above this index is in `rounds`.
    complete_after: u64,
}

impl Feed {
    /// Begins at the newest state. Blocks.
    pub(super) fn new(tap: Tap) -> Self {
        let (view, _) = tap.look();
        Self {
            tap,
            complete_after: view.applied_index(),
            view,
            looked_at: Instant::now(),
            rounds: VecDeque::new(),
        }
    }

    /// Returns the index reached and the rounds above `after`; `None` where some of them aren't known. Blocks.
    pub(super) fn since(&mut self, after: u64) -> Result<(u64, Option<Vec<Round>>), Error> {
        if self.looked_at.elapsed() >= CHANGES_INTERVAL / 2 {
            self.look()?;
        }
        let first = self.rounds.partition_point(|(index, _)| *index <= after);
        let rounds = self.rounds.range(first..).map(|(_, round)| round.clone());
        Ok((
            self.view.applied_index().max(after),
            (after >= self.complete_after).then(|| rounds.collect()),
        ))
    }

    /// Collects the changes since the last call, and returns the index reached. Blocks.
    pub(super) fn look(&mut self) -> Result<u64, Error> {
        let (view, touched) = self.tap.look();
        let (index, before) = (view.applied_index(), std::mem::replace(&mut self.view, view));
        self.looked_at = Instant::now();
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
