//! What the watchers of a node ask of the store: damage, state hashes and the size of the log.

use std::io;

use peat_gateway_state::ids::Hash32;
use tokio::sync::watch;

use super::Store;
use super::error::StoreError;
use super::flusher::MarkChange;
use super::log_facts::LogWrite;

/// The least distance between two samples of [`Store::measure_log`].
const MARK_BYTES: u64 = 1 << 20;

impl Store {
    /// Watches for damage that a reader met.
    pub(crate) fn damage(&self) -> watch::Receiver<Option<String>> {
        self.core.database.damage.watch()
    }

    /// Takes the data directory out of service for good; durable when it returns. Blocks.
    ///
    /// # Errors
    /// The disk failed: the process should stay out of service all the same.
    pub(crate) fn take_out_of_service(&self, reason: &str) -> io::Result<()> {
        self.core.directory.take_out_of_service(reason)
    }

    /// Appends the repair advice that suits the cluster's size to a description of damage.
    pub(crate) fn with_repair(&self, what: &str) -> String {
        self.core.with_repair(what)
    }

    /// The state's hash at all indexes that are known, in order; the last is the newest view's.
    pub(crate) fn state_hashes(&self) -> Vec<(u64, Hash32)> {
        let mut hashes = self.core.checkpoints.all();
        let now = self.state_hash();
        hashes.retain(|(index, _)| *index < now.0);
        hashes.push(now);
        hashes
    }

    /// Returns the bytes by which the log may exceed its bound during a snapshot transfer: the
    /// snapshot's size. If the log grows faster than the snapshot travels, the receiver can't catch
    /// up anyway.
    pub(crate) fn log_allowance(&self) -> u64 {
        self.snapshots.kept_log.allowance()
    }

    /// Notes whether the log has more bytes than it may.
    pub(crate) fn note_log_is_full(&self, is_full: bool) {
        self.snapshots.kept_log.note_full(is_full);
    }

    /// The first and the last index of the log; the first is above the last where it is empty.
    pub(crate) fn log_bounds(&self) -> (u64, u64) {
        let log = self.core.log();
        let last = log.last_id().map_or(0, |id| id.index);
        (log.first.unwrap_or(last + 1), last)
    }

    /// Returns pairs of an index and the log's bytes up to that index, in ascending order.
    pub(crate) fn measure_log(&self) -> Vec<(u64, u64)> {
        let mut marks = Vec::new();
        let (mut sum, mut marked, mut last) = (0, 0, None);
        for (index, bytes) in self.core.database.log.sizes() {
            sum += bytes;
            last = Some(index);
            if sum - marked >= MARK_BYTES {
                marks.push((index, sum));
                marked = sum;
            }
        }
        if let Some(index) = last.filter(|_| sum > marked) {
            marks.push((index, sum));
        }
        marks
    }

    /// Writes and syncs the committed position, if no append has carried it yet. The last node of a
    /// lost cluster then knows which entries were acknowledged.
    ///
    /// # Errors
    /// The disk failed; the process must end.
    pub(crate) async fn note_committed(&self) -> Result<(), StoreError> {
        {
            let mut log = self.core.log();
            let committed = log.take_committed();
            if committed.is_none() {
                return Ok(());
            }
            let write = LogWrite { committed, ..LogWrite::default() };
            self.core.check(self.core.database.log.write(&write))?;
        }
        self.core.check(self.core.flusher.flush(MarkChange::None).await)
    }
}
