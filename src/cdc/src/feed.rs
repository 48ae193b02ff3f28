//! The feed: reads the journal ahead of a worker, and encodes the events that pass the sink's
//! filter.
//!
//! The feed buffers one batch and reads one more, then waits for the worker. At the end of the journal it
//! waits for the next row to be applied. A sink that is catching up from current content receives its
//! document snapshots first. A sink that reaches an event without the images that it needs has them rebuilt or, if
//! that isn't possible, catches up in the same way. A `backfill` inserts snapshots between the journal's events.

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_host::delivery_memory::{Charged, DeliveryMemory, Turn};
use peat_gateway_state::command::SinkUpdate;
use peat_gateway_state::query::JournaledEvent;
use peat_gateway_state::record::Sink;
use tokio::sync::mpsc;

use super::backfill::Backfills;
use super::batch::{Batch, Source};
use super::committer::COMMIT_INTERVAL;
use super::content::Contents;
use super::journal::{BlockingReadError, Journal, READ_BYTES_MAX, WorkError, read_blocking};
use super::replay::Replay;
use super::withheld;

/// Number of batches to read ahead of the worker before reading pauses.
pub(crate) const BATCHES_AHEAD: usize = 1;
/// An event of this size makes its feed wait for memory before it reads the next batch.
const LARGE_EVENT_BYTES_MIN: usize = 1 << 20;
/// The journal is read again after this long without a notification, or after a failed read.
const RECHECK_INTERVAL: Duration = Duration::from_secs(2);

/// A batch, and its charge to the memory budget.
pub(crate) struct ChargedBatch {
    pub(crate) batch: Batch,
    pub(crate) charge: Option<Box<dyn Charged>>,
}

/// Charges a feed's batches, and makes it wait for memory while its events are large.
struct Meter<'m> {
    memory: Option<&'m dyn DeliveryMemory>,
    /// Whether the latest batch had a large event; `None` before the first.
    has_large_events: Option<bool>,
}

impl Meter<'_> {
    async fn admit(&self) -> Turn {
        self.memory.filter(|_| self.has_large_events == Some(true))?.admit().await
    }

    /// Like [`Meter::admit`] for a read of the journal. A feed with nothing to read doesn't queue ahead of the others.
    async fn admit_read<J: Journal>(&self, journal: &Arc<J>, sink: &Sink, after: u64) -> Turn {
        let memory = self.memory.filter(|_| self.has_large_events != Some(false))?;
        has_events(&**journal, sink, after).then_some(())?;
        let org = sink.org_id.clone();
        let mean = read_blocking(journal, move |journal| journal.mean_event_bytes(&org, after));
        // If this read fails, so does that of the events, which is logged.
        let is_large = mean.await.ok()?? >= LARGE_EVENT_BYTES_MIN as u64;
        self.has_large_events.unwrap_or(is_large).then_some(memory)?.admit().await
    }

    fn charge(&mut self, batch: Batch) -> ChargedBatch {
        let sizes = || batch.deliveries.iter().map(|delivery| delivery.body.len());
        self.has_large_events = Some(sizes().any(|bytes| bytes >= LARGE_EVENT_BYTES_MIN));
        let charge = self.memory.map(|memory| memory.charge(sizes().sum()));
        ChargedBatch { batch, charge }
    }
}

/// Reads the journal, starting after sequence `after`, until the receiver is dropped.
pub(crate) async fn run<J: Journal>(
    journal: Arc<J>,
    source: Arc<Source>,
    mut contents: Option<Contents>,
    mut after: u64,
    batches: mpsc::Sender<ChargedBatch>,
) {
    let mut changes = journal.changes();
    let mut replay = None;
    let mut backfills = Backfills::default();
    let mut meter = Meter { memory: journal.memory(), has_large_events: None };
    loop {
        if let Some(contents) = contents.take() {
            let Some(through) =
                catch_up(&*journal, &source, contents, after, &batches, &mut meter).await
            else {
                return;
            };
            after = through;
            replay = None;
            // A chunk that was read earlier would now follow newer snapshots.
            if backfills.due_at().is_some() {
                backfills = Backfills::Idle;
            }
        }
        // Reserve a slot first, so that a batch can be sent as soon as it is read.
        let Ok(slot) = batches.reserve().await else { return };
        let turn = meter.admit_read(&journal, &source.sink, after).await;
        // Sample the counter before reading, so that a row written during the read wakes the wait below.
        let seen = changes.borrow_and_update().journal;
        backfills.advance(&journal, &source).await;
        let end = backfills.due_at().unwrap_or(u64::MAX);
        let result = read(&journal, &source, after, end, &mut replay).await;
        record_withheld(&*journal, &source).await;
        match result {
            Ok(Some(batch)) if batch.through == after && !batch.lacks_images => {}
            Ok(Some(batch)) => {
                after = batch.through;
                let lacks_images = batch.lacks_images;
                slot.send(meter.charge(batch));
                drop(turn);
                if lacks_images {
                    contents =
                        Some(switch_to_contents(journal.as_ref(), &source.sink, after).await);
                }
                continue;
            }
            Ok(None) => {
                if let Some(batch) = backfills.take_batch(after) {
                    slot.send(meter.charge(batch));
                    continue;
                }
            }
            Err(reason) => {
                tracing::error!(org = %source.sink.org_id, after, %reason, "failed to read the journal");
            }
        }
        drop((slot, turn));
        tokio::select! {
            () = batches.closed() => return,
            () = backfills.settled() => {}
            _ = tokio::time::timeout(
                RECHECK_INTERVAL,
                changes.wait_for(|newest| newest.journal != seen),
            ) => {}
        }
    }
}

/// Starts catching up by content, once the sink's cursor is committed up to sequence `after`. Any earlier, the
/// journal could be trimmed past events that are still being delivered.
async fn switch_to_contents<J: Journal>(journal: &J, sink: &Sink, after: u64) -> Contents {
    let org = &sink.org_id;
    let id = &sink.sink_id;
    loop {
        tokio::time::sleep(COMMIT_INTERVAL).await;
        let attempt = async {
            if journal.cursor(org, id)?.acknowledged < after {
                return Ok(None);
            }
            let contents = Contents::new(journal.view(), sink.clone())?;
            journal.report(sink, SinkUpdate::LacksImages(contents.through)).await?;
            Ok::<_, Box<dyn std::error::Error + Send + Sync>>(Some(contents))
        };
        match attempt.await {
            Ok(None) => {}
            Ok(Some(contents)) => {
                tracing::info!(
                    %org, sink = %id, from = after + 1, to = contents.through,
                    "events were journaled without whole documents; sending snapshots instead"
                );
                return contents;
            }
            Err(error) => {
                tracing::warn!(%org, sink = %id, %error, "failed to start catching up; retrying");
                tokio::time::sleep(RECHECK_INTERVAL).await;
            }
        }
    }
}

/// Sends all documents changed after sequence `after`. Returns the sequence after which to resume reading the
/// journal, or `None` if the feed must stop.
async fn catch_up<J: Journal>(
    journal: &J,
    source: &Arc<Source>,
    mut contents: Contents,
    mut after: u64,
    batches: &mpsc::Sender<ChargedBatch>,
    meter: &mut Meter<'_>,
) -> Option<u64> {
    while after < contents.through {
        let slot = batches.reserve().await.ok()?;
        let turn = meter.admit().await;
        let encoding = Arc::clone(source);
        let batch;
        (batch, contents) = tokio::task::spawn_blocking(move || {
            let read = contents.read(after);
            (read.map(|(events, through)| snapshots(&encoding, events, through)), contents)
        })
        .await
        .ok()?;
        match batch {
            Ok(batch) => {
                record_withheld(journal, source).await;
                after = batch.through;
                slot.send(meter.charge(batch));
            }
            Err(error) => {
                drop(turn);
                tracing::error!(org = %source.sink.org_id, after, %error, "failed to read documents for a sink");
                tokio::time::sleep(RECHECK_INTERVAL).await;
            }
        }
    }
    Some(after)
}

/// Returns once the sink's coverage has every event that was rendered without its content.
async fn record_withheld<J: Journal>(journal: &J, source: &Source) {
    while let Err(error) = withheld::record(journal, &source.sink, &source.renderer.decoder).await {
        // Any other error means that the sink or the leader has changed, which stops this feed.
        if matches!(error, WorkError::Retryable(_)) {
            tracing::warn!(sink = %source.sink.sink_id, %error, "failed to record withheld content; retrying");
        }
        tokio::time::sleep(RECHECK_INTERVAL).await;
    }
}

/// Encodes the result of [`Contents::read`].
fn snapshots(source: &Source, events: Vec<JournaledEvent>, through: u64) -> Batch {
    let deliveries = events.into_iter().map(|snapshot| source.with_copy(snapshot)).collect();
    Batch { deliveries, through, lacks_images: false, backfilled: None }
}

/// Whether the journal may have events after sequence `after`. If it can't be read, reading the events reports that.
fn has_events<J: Journal>(journal: &J, sink: &Sink, after: u64) -> bool {
    !journal.last_sequence(&sink.org_id).is_ok_and(|last| last <= after)
}

/// Reads and encodes one batch of the events after `after` and up to `end`, on a blocking thread. `replay` is kept until it is idle.
async fn read<J: Journal>(
    journal: &Arc<J>,
    source: &Arc<Source>,
    after: u64,
    end: u64,
    replay: &mut Option<Replay>,
) -> Result<Option<Batch>, BlockingReadError> {
    // Every feed wakes when any organization's journal grows.
    if !has_events(&**journal, &source.sink, after) {
        replay.take_if(|replay| replay.is_idle());
        return Ok(None);
    }
    let source = Arc::clone(source);
    let kept = replay.take();
    let reading = read_blocking(journal, move |journal| {
        let mut events = journal.events(&source.sink.org_id, after)?;
        events.retain(|stored| stored.sequence <= end);
        // Events that follow a change of the sink are for its next worker, which has the new filter and redaction.
        if !events.is_empty() && !journal.is_current(&source.sink)? {
            let unchanged = Batch {
                deliveries: Vec::new(),
                through: after,
                lacks_images: false,
                backfilled: None,
            };
            return Ok((Some(unchanged), kept));
        }
        let mut wanted =
            events.iter().filter(|stored| source.wants(stored)).map(|stored| &stored.event);
        let mut replay = match kept {
            Some(kept)
                if !kept.is_idle() || events.iter().any(|stored| stored.event.images.is_none()) =>
            {
                Some(kept)
            }
            _ if wanted.any(|event| source.renderer.wants_images(event)) => {
                Some(Replay::through(journal, &source.sink, after)?)
            }
            _ => None,
        };
        Ok((batch(&source, after, events, replay.as_mut()), replay))
    });
    let batch;
    (batch, *replay) = reading.await?;
    Ok(batch)
}

/// Filters and encodes events. Returns `None` if `events` is empty.
pub(crate) fn batch(
    source: &Source,
    after: u64,
    events: Vec<JournaledEvent>,
    mut replay: Option<&mut Replay>,
) -> Option<Batch> {
    let first = events.first()?.sequence;
    let last = events.last()?.sequence;
    if first > after + 1 && after > 0 {
        tracing::warn!(
            org = %source.sink.org_id,
            from = after + 1,
            to = first - 1,
            "sequences are missing from the journal: they were trimmed while the sink was disabled, \
             or a restore advanced the sequence"
        );
    }
    let mut deliveries = Vec::new();
    let mut rebuilt_bytes = 0;
    for mut stored in events {
        let sequence = stored.sequence;
        let rebuilt = replay.as_mut().and_then(|replay| replay.advance(&stored.event));
        if !source.wants(&stored) {
            continue;
        }
        if let Some(images) = rebuilt {
            rebuilt_bytes += stored.event.images.insert(images).bytes();
            deliveries.push(source.with_copy(stored));
        } else if source.renderer.lacks_images(&stored.event) {
            return Some(Batch {
                deliveries,
                through: sequence - 1,
                lacks_images: true,
                backfilled: None,
            });
        } else {
            deliveries.push(source.renderer.delivery(&stored, false));
        }
        if rebuilt_bytes >= READ_BYTES_MAX {
            return Some(Batch {
                deliveries,
                through: sequence,
                lacks_images: false,
                backfilled: None,
            });
        }
    }
    Some(Batch { deliveries, through: last, lacks_images: false, backfilled: None })
}

#[cfg(test)]
mod tests {
    use peat_gateway_state::record::SinkKind;

    use super::*;
    use crate::tests::{MemoryJournal, source};

    #[tokio::test(start_paused = true)]
    async fn replay_is_kept_after_the_feed_has_caught_up_and_released_once_it_is_idle() {
        let journal = Arc::new(MemoryJournal::new());
        let sink = journal.put_sink(SinkKind::File { name: "events".into() }, true, 1);
        let source = Arc::new(source(&sink));
        journal.append(&["a".to_owned()]);
        let last = journal.last_sequence(&sink.org_id).unwrap();
        let mut replay = Some(Replay::through(&*journal, &sink, last).unwrap());
        for (minutes, is_kept) in [(9, true), (1, false)] {
            tokio::time::advance(Duration::from_mins(minutes)).await;
            assert!(matches!(read(&journal, &source, last, u64::MAX, &mut replay).await, Ok(None)));
            assert_eq!(replay.is_some(), is_kept);
        }
    }
}
