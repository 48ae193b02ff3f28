//! Sends a sink snapshots of the documents that it lacks, between the journal's events. (ADR 0033)
//!
//! ```text
//!   feed     … 41 42 │ a b c │ 43 44 … 57 │ d e │ 58 …
//!                    └ snapshots as of 42 └ as of 57
//! ```
//!
//! A chunk is read from one view, and is queued after that view's last event. Each snapshot therefore follows the
//! events that it contains and precedes all others, and the lanes keep that order. The next chunk is read once this one
//! is settled and its position is committed.

use std::collections::BTreeSet;
use std::sync::Arc;

use peat_gateway_state::ReadError;
use peat_gateway_state::command::CoverageUpdate;
use peat_gateway_state::query;
use tokio::sync::oneshot;

use super::batch::{Batch, Source};
use super::coverage;
use super::journal::{Journal, READ_BYTES_MAX, READ_EVENTS_MAX, read_blocking};
use super::sinks::Delivery;
use super::snapshot::Snapshots;

/// Maximum number of documents that one chunk examines. The next one continues after them.
const EXAMINED_MAX: usize = 100_000;

/// The feed's progress through its sink's backfills.
#[derive(Default)]
pub(crate) enum Backfills {
    /// The next chunk has to be read.
    #[default]
    Idle,
    /// A chunk waits for the feed to reach its view.
    Read(Chunk),
    /// The worker has the chunk.
    Sent(oneshot::Receiver<()>, CoverageUpdate),
    /// The progress has to be committed.
    Settled(CoverageUpdate),
    /// There is nothing to send. A new request restarts the worker.
    Finished,
}

/// The snapshots that were read from one view.
pub(crate) struct Chunk {
    deliveries: Vec<Delivery>,
    /// The view's last sequence.
    head: u64,
    progress: CoverageUpdate,
}

impl Backfills {
    /// Commits a settled chunk's progress, and reads the next chunk. A failed step is repeated by the next call.
    pub(crate) async fn advance<J: Journal>(&mut self, journal: &Arc<J>, source: &Arc<Source>) {
        let sink = &source.sink.sink_id;
        if let Self::Sent(done, progress) = self
            && done.try_recv().is_ok()
        {
            *self = Self::Settled(progress.clone());
        }
        if let Self::Settled(progress) = self {
            match journal.report_coverage(&source.sink, progress.clone()).await {
                Ok(()) => *self = Self::Idle,
                Err(error) => {
                    tracing::warn!(%sink, %error, "failed to commit a backfill's progress")
                }
            }
        }
        if matches!(self, Self::Idle) {
            let owned = Arc::clone(source);
            match read_blocking(journal, move |journal| read(journal, &owned)).await {
                Ok(chunk) => *self = chunk.map_or(Self::Finished, Self::Read),
                Err(error) => {
                    tracing::error!(%sink, %error, "failed to read documents to backfill")
                }
            }
        }
    }

    /// Returns the sequence after which the waiting chunk has to be queued.
    pub(crate) fn due_at(&self) -> Option<u64> {
        if let Self::Read(chunk) = self { Some(chunk.head) } else { None }
    }

    /// Takes the waiting chunk. The feed must have queued every event up to [`Self::due_at`], the last one at `after`.
    pub(crate) fn take_batch(&mut self, after: u64) -> Option<Batch> {
        let Self::Read(Chunk { deliveries, progress, .. }) = self else { return None };
        let deliveries = std::mem::take(deliveries);
        let (sender, done) = oneshot::channel();
        *self = Self::Sent(done, progress.clone());
        Some(Batch { deliveries, through: after, lacks_images: false, backfilled: Some(sender) })
    }

    /// Completes when the worker has settled the chunk that it was sent. Cancel-safe.
    pub(crate) async fn settled(&mut self) {
        if let Self::Sent(done, progress) = self {
            // A worker that stops drops the sender.
            let is_settled = done.await.is_ok();
            *self = if is_settled { Self::Settled(progress.clone()) } else { Self::Finished };
        } else {
            std::future::pending().await
        }
    }
}

/// Reads the next chunk of the sink's oldest backfill. Blocks the calling thread.
fn read<J: Journal>(journal: &J, source: &Source) -> Result<Option<Chunk>, ReadError> {
    let sink = &source.sink;
    let Some(record) = journal.coverage(sink)? else { return Ok(None) };
    let Some(backfill) = record.backfills.first() else { return Ok(None) };
    let view = journal.view();
    if !journal.is_current(sink)? {
        return Ok(None);
    }
    let view = view.as_ref();
    let snapshots = Snapshots::in_key_order(view, &sink.org_id)?;
    let mut deliveries = Vec::new();
    let mut position = None;
    let mut examined = 0;
    let mut bytes = 0;
    coverage::scan(view, sink, backfill, &mut |app, key, head| {
        if coverage::is_sent(view, sink, &record, backfill, app, &key, head)? {
            let snapshot = snapshots.of(app, &key, head)?;
            let delivery = Delivery { is_dead_letter: true, ..source.with_copy(snapshot) };
            bytes += delivery.body.len();
            deliveries.push(delivery);
        }
        examined += 1;
        if deliveries.len() >= READ_EVENTS_MAX
            || bytes >= READ_BYTES_MAX
            || examined >= EXAMINED_MAX
        {
            position = Some((app.clone(), key));
        }
        Ok(position.is_none())
    })?;
    let sent = backfill.sent + deliveries.len() as u64;
    let progress = CoverageUpdate::Backfilled { index: backfill.index, position, sent };
    Ok(Some(Chunk { deliveries, head: query::journal_bounds(view, &sink.org_id)?.last, progress }))
}

/// The snapshots of a chunk that the worker has neither delivered nor dead-lettered.
#[derive(Default)]
pub(crate) struct InFlight {
    sequences: BTreeSet<u64>,
    done: Option<oneshot::Sender<()>>,
}

impl InFlight {
    /// Starts tracking a chunk. `done` is signaled once all of it is settled.
    pub(crate) fn new(deliveries: &[Delivery], done: oneshot::Sender<()>) -> Self {
        let sequences = deliveries.iter().map(|delivery| delivery.sequence).collect();
        let mut chunk = Self { sequences, done: Some(done) };
        chunk.signal_if_settled();
        chunk
    }

    /// Records that the snapshot with this sequence is settled, if there is one.
    pub(crate) fn settle(&mut self, sequence: u64) {
        self.sequences.remove(&sequence);
        self.signal_if_settled();
    }

    fn signal_if_settled(&mut self) {
        if let Some(done) = self.done.take_if(|_| self.sequences.is_empty()) {
            // The feed is gone if the worker is stopping.
            done.send(()).ok();
        }
    }
}
