//! The feed: reads the journal ahead of a worker, and encodes the events that pass the sink's
//! filter.
//!
//! The feed buffers one batch and reads one more, then waits for the worker. At the end of the journal it
//! waits for the next row to be applied. A sink that is catching up from current content receives its
//! document snapshots first.

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_state::ids::OrgId;
use peat_gateway_state::query::JournaledEvent;
use peat_gateway_state::record::SinkFilter;
use tokio::sync::mpsc;

use super::content::Contents;
use super::journal::{BlockingReadError, Journal, read_blocking};
use super::sinks::Delivery;
use super::{encoder, unwrap};

/// Number of batches to read ahead of the worker before reading pauses.
pub(crate) const BATCHES_AHEAD: usize = 1;
/// The journal is read again after this long without a notification, or after a failed read.
const RECHECK_INTERVAL: Duration = Duration::from_secs(2);

/// A range of the journal, filtered for one sink.
#[derive(Debug)]
pub(crate) struct Batch {
    /// The matching events, in sequence order.
    pub(crate) deliveries: Vec<Delivery>,
    /// The last sequence in the range, including events that were filtered out.
    pub(crate) through: u64,
}

/// Selects the events that a feed reads.
#[derive(Clone, Debug)]
pub(crate) struct Source {
    /// The organization whose journal is read.
    pub(crate) org_id: OrgId,
    /// The sink's filter, which events must pass.
    pub(crate) filter: SinkFilter,
    /// The sink's `unwrap_value` setting.
    pub(crate) unwrap_value: Option<bool>,
}

/// Reads the journal, starting after sequence `after`, until the receiver is dropped.
pub(crate) async fn run<J: Journal>(
    journal: Arc<J>,
    source: Source,
    contents: Option<Contents>,
    mut after: u64,
    batches: mpsc::Sender<Batch>,
) {
    if let Some(contents) = contents {
        let Some(through) = catch_up(&source.org_id, contents, after, &batches).await else {
            return;
        };
        after = through;
    }
    let source = Arc::new(source);
    let mut changes = journal.changes();
    loop {
        // Reserve a slot first, so that a batch can be sent as soon as it is read.
        let Ok(slot) = batches.reserve().await else { return };
        // Sample the counter before reading, so that a row written during the read wakes the wait below.
        let seen = changes.borrow_and_update().journal;
        match read(&journal, &source, after).await {
            Ok(Some(batch)) => {
                after = batch.through;
                slot.send(batch);
                continue;
            }
            Ok(None) => {}
            Err(reason) => {
                tracing::error!(org = %source.org_id, after, %reason, "failed to read the journal");
            }
        }
        drop(slot);
        tokio::select! {
            () = batches.closed() => return,
            _ = tokio::time::timeout(
                RECHECK_INTERVAL,
                changes.wait_for(|newest| newest.journal != seen),
            ) => {}
        }
    }
}

/// Sends all documents changed after sequence `after`. Returns the sequence after which to resume reading the
/// journal, or `None` if the feed must stop.
async fn catch_up(
    org: &OrgId,
    mut contents: Contents,
    mut after: u64,
    batches: &mpsc::Sender<Batch>,
) -> Option<u64> {
    while after < contents.through {
        let slot = batches.reserve().await.ok()?;
        let read;
        (read, contents) =
            tokio::task::spawn_blocking(move || (contents.read(after), contents)).await.ok()?;
        match read {
            Ok((events, through)) => {
                let with_copy = |snapshot: JournaledEvent| {
                    let delivery = delivery(org, &snapshot, false);
                    Delivery { unjournalled: Some(Arc::new(snapshot.event)), ..delivery }
                };
                slot.send(Batch {
                    deliveries: events.into_iter().map(with_copy).collect(),
                    through,
                });
                after = through;
            }
            Err(error) => {
                tracing::error!(%org, after, %error, "failed to read documents for a sink");
                tokio::time::sleep(RECHECK_INTERVAL).await;
            }
        }
    }
    Some(after)
}

/// Reads and encodes one batch on a blocking thread.
async fn read<J: Journal>(
    journal: &Arc<J>,
    source: &Arc<Source>,
    after: u64,
) -> Result<Option<Batch>, BlockingReadError> {
    let source = Arc::clone(source);
    read_blocking(journal, move |journal| {
        let events = journal.events(&source.org_id, after)?;
        Ok(batch(&source, after, &events))
    })
    .await
}

/// Encodes an event for delivery.
pub(crate) fn delivery(org: &OrgId, stored: &JournaledEvent, is_letter: bool) -> Delivery {
    Delivery {
        sequence: stored.sequence,
        event_id: stored.event.event_id,
        app: stored.event.app_id.clone(),
        document: stored.event.document.clone(),
        observed_at: stored.event.observed_at,
        body: encoder::encode(org, stored),
        is_letter,
        kind: stored.event.kind.word(),
        unjournalled: None,
    }
}

/// Filters and encodes events. Returns `None` if `events` is empty.
pub(crate) fn batch(source: &Source, after: u64, events: &[JournaledEvent]) -> Option<Batch> {
    let (first, last) = (events.first()?.sequence, events.last()?.sequence);
    if first > after + 1 && after > 0 {
        tracing::warn!(
            org = %source.org_id,
            from = after + 1,
            to = first - 1,
            "sequences are missing from the journal: they were trimmed while the sink was disabled, \
             or a restore advanced the sequence"
        );
    }
    let deliveries = events
        .iter()
        .filter(|JournaledEvent { event, .. }| {
            source.filter.matches(&event.app_id, &event.document, event.kind)
        })
        .map(|stored| {
            delivery(&source.org_id, &unwrap::for_sink(source.unwrap_value, stored), false)
        })
        .collect();
    Some(Batch { deliveries, through: last })
}
