//! Lets the simulation inspect a store.

use peat_gateway_state::hash::StateHash;

use crate::raft::{Entry, LogId, Vote};
use crate::simulation;
use crate::store::Store;
use crate::store::layout::Database;
use crate::store::reader::LogReader;

/// The vote and the positions of a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogObservation {
    pub(crate) vote: Option<Vote>,
    pub(crate) purged: Option<LogId>,
    pub(crate) last: Option<LogId>,
    pub(crate) committed: Option<LogId>,
    pub(crate) applied: Option<LogId>,
}

impl Store {
    pub(crate) fn log_seen(&self) -> LogObservation {
        let log = self.core.log();
        let vote = log.vote;
        let purged = log.purged;
        let last = log.last_id();
        let committed = log.committed;
        drop(log);
        LogObservation { vote, purged, last, committed, applied: self.view().position().applied }
    }

    /// Returns the applied index, and the sums from which the state hash is computed.
    pub(crate) fn state_sums(&self) -> (u64, StateHash) {
        let view = self.view();
        (view.applied_index(), view.position().hash.clone())
    }

    /// Passes the queued writes to the operating system without a sync.
    pub(crate) fn write_unsynced(&self) {
        self.core.database.write_buffered().unwrap();
    }

    /// Returns the entries of a range that the log still holds.
    pub(crate) fn entries(&self, start: u64, end: u64) -> Vec<Entry> {
        LogReader::new(self.core.clone()).everything(start, end).unwrap()
    }
}

impl Database {
    /// Reports a completed sync to the simulated disk, if this thread runs a simulation.
    pub(in crate::store) fn report_simulated_sync(&self) {
        if simulation::active() {
            let last = self.log_bounds().unwrap().last;
            simulation::disk::synced(self.db.path().to_owned(), last);
        }
    }
}
