//! Writes one organization's events to the journal, in order.
//!
//! ```text
//!  formation ─┐
//!  formation ─┼─► bounded queue ──► group ──► stage large events ───► AppendChanges ──► notices
//!  formation ─┘                       ▲             one proposal in flight      │
//!                                     └────────── meanwhile the next fills ◄────┘
//! ```
//!
//! Having only one proposal in flight preserves order without sequence numbers: an event's ancestors are
//! either already committed or earlier in the same command. The items that arrive in the meantime fill the
//! next proposal, so a round trip between the nodes commits as much as a command holds. A proposal that isn't full also waits for the node's next group commit (ADR 0046).

use std::collections::BTreeMap;
use std::convert::Infallible;

use peat_gateway_api_types::GapReason;
use peat_gateway_host::trace::scoped;
use peat_gateway_state::command::{
    AppendChanges, DocumentBatch, NewEvent, RowForm, SequencedEvent,
};
use peat_gateway_state::ids::{DocumentKey, PublicKey};
use peat_gateway_state::outcome::code;
use peat_gateway_state::{Command, Outcome, Rejection, codec};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::Journal;
use super::item::Item;
use super::proposer::{Proposer, RestartRequired};
use super::spans::AppendSpans;
use crate::document::event;
use crate::gaps::FormationGaps;

/// Maximum number of events per item and per command.
pub(crate) const ITEM_EVENTS_MAX: usize = 500;
/// Maximum size of a command, and of an item with more than one event. Half of the envelope size limit.
pub(crate) const ITEM_BYTES_MAX: usize = 512 << 10;
/// Maximum number of items queued for the pipeline. At the limit, formations block, which applies
/// backpressure to their devices.
pub(crate) const QUEUE_ITEMS_MAX: usize = 64;
/// Maximum number of items that are proposed one by one because of one rejected item. Each takes a round trip.
const RETRIED_ITEMS_MAX: usize = 32;
/// The number of items from one device at which a proposal stops waiting for the group commit. A peat-mesh device
/// stops pushing permanently if it polls five documents in a row whose acknowledgment is outstanding.
const DEVICE_ITEMS_DELAYED_MAX: usize = 3;
/// Maximum number of notices queued for a formation: two for each item in the queue and in two commands. A formation
/// reads its notices before it submits more, so one that is busy with an expensive document never blocks the pipeline.
pub(crate) const NOTICES_MAX: usize = 2 * (QUEUE_ITEMS_MAX + 2 * ITEM_EVENTS_MAX);

/// An item, with the channel on which its result is reported.
pub(crate) struct Job {
    /// The events to journal.
    pub item: Item,
    /// The channel to the formation that submitted the item.
    pub notices: mpsc::Sender<Notice>,
}

/// The pipeline's report to a formation about submitted items.
#[derive(Clone, Debug)]
pub(crate) enum Notice {
    /// All of this formation's items up to this ticket are finished: either journaled or reported as failed.
    Settled(u64),
    /// The document can't be journaled, for the given reason.
    Failed(DocumentKey, String),
    /// The formation has no room for the document.
    OverQuota(DocumentKey),
    /// The document's events depend on a change that isn't committed.
    Diverged(DocumentKey),
    /// Events of the document were journaled, so the document may be due for compaction.
    Journaled {
        /// The document that grew.
        document: DocumentKey,
        /// The number of events that were journaled.
        events: usize,
        /// The approximate size of the journaled events.
        bytes: usize,
    },
}

/// Splits one document's events into item-sized pieces, each with its approximate size in bytes.
pub(crate) fn pieces(events: Vec<NewEvent>) -> Vec<(Vec<NewEvent>, usize)> {
    let mut pieces: Vec<(Vec<NewEvent>, usize)> = Vec::new();
    for event in events {
        let bytes = event::encoded_bytes(&event);
        match pieces.last_mut() {
            Some((piece, piece_bytes))
                if *piece_bytes + bytes <= ITEM_BYTES_MAX && piece.len() < ITEM_EVENTS_MAX =>
            {
                piece.push(event);
                *piece_bytes += bytes;
            }
            _ => pieces.push((vec![event], bytes)),
        }
    }
    pieces
}

/// Processes jobs in order until the queue is closed or `shutdown` is canceled.
///
/// # Errors
/// See [`RestartRequired`].
pub(crate) async fn run<J: Journal>(
    proposer: Proposer<J>,
    mut queue: mpsc::Receiver<Job>,
    shutdown: CancellationToken,
) -> Result<(), RestartRequired> {
    let pipeline = Pipeline { proposer };
    let work = async {
        let mut next = Group::default();
        loop {
            if next.jobs.is_empty() {
                let Some(first) = queue.recv().await else { return Ok(()) };
                next.push(first);
            }
            next.gather(&mut queue, pipeline.proposer.journal.join_group_commit()).await;
            let jobs = std::mem::take(&mut next).jobs;
            tokio::select! {
                biased;
                settled = pipeline.settle(jobs) => settled?,
                never = next.fill(&mut queue) => match never {},
            }
        }
    };
    // A batch may be in flight at shutdown; the next observation rebuilds from the committed state.
    shutdown.run_until_cancelled(work).await.unwrap_or(Ok(()))
}

/// The jobs of one proposal. Their memory is charged to their formations until they are committed.
#[derive(Default)]
struct Group {
    jobs: Vec<Job>,
    bytes: usize,
    events: usize,
    /// The number of jobs from each device, and the largest of those.
    by_device: BTreeMap<Option<PublicKey>, usize>,
    device_jobs_max: usize,
}

impl Group {
    fn push(&mut self, job: Job) {
        self.bytes += job.item.bytes.min(ITEM_BYTES_MAX) + job.item.document.as_str().len();
        self.events += job.item.events.len();
        let device_jobs = self.by_device.entry(job.item.sender).or_default();
        *device_jobs += 1;
        self.device_jobs_max = self.device_jobs_max.max(*device_jobs);
        self.jobs.push(job);
    }

    /// An item that would exceed the limits can't be put back, so the group leaves room for a whole item. It fills at
    /// most half of an envelope, and its last item fits in the other half or is staged.
    fn has_room(&self) -> bool {
        self.bytes < ITEM_BYTES_MAX / 2 && self.events < ITEM_EVENTS_MAX
    }

    /// Adds the jobs that are queued by `starts_at`. Returns earlier if they fill a command, or if one device has too many
    /// of them.
    async fn gather(&mut self, queue: &mut mpsc::Receiver<Job>, starts_at: Instant) {
        while self.has_room() {
            let is_urgent = self.device_jobs_max >= DEVICE_ITEMS_DELAYED_MAX;
            let deadline = if is_urgent { Instant::now() } else { starts_at };
            let Some(job) = receive_until(queue, deadline).await else { break };
            self.push(job);
        }
    }

    /// Adds jobs as they arrive, for as long as there is room and the future isn't dropped. Cancel-safe.
    async fn fill(&mut self, queue: &mut mpsc::Receiver<Job>) -> Infallible {
        while self.has_room()
            && let Some(job) = queue.recv().await
        {
            self.push(job);
        }
        std::future::pending().await
    }
}

/// Returns a job that is queued now, or by `deadline`.
async fn receive_until(queue: &mut mpsc::Receiver<Job>, deadline: Instant) -> Option<Job> {
    // A timer rounds up to the next millisecond, even if its deadline has passed.
    if deadline <= Instant::now() {
        return queue.try_recv().ok();
    }
    tokio::select! {
        job = queue.recv() => job,
        () = sleep_until(deadline) => queue.try_recv().ok(),
    }
}

struct Pipeline<J> {
    proposer: Proposer<J>,
}

impl<J: Journal> Pipeline<J> {
    /// Journals a group and notifies its formations.
    async fn settle(&self, jobs: Vec<Job>) -> Result<(), RestartRequired> {
        let mut parts = vec![jobs.as_slice()];
        while let Some(part) = parts.pop() {
            let items: Vec<&Item> = part.iter().map(|job| &job.item).collect();
            match self.append(&items).await? {
                // The rejection doesn't identify the offending document, so smaller parts are proposed in order.
                Err(_) if part.len() > 1 => {
                    let size = if part.len() > RETRIED_ITEMS_MAX { RETRIED_ITEMS_MAX } else { 1 };
                    parts.extend(part.chunks(size).rev());
                }
                result => self.report(part, &result).await,
            }
        }
        Ok(())
    }

    /// Notifies the formations of the result of a command.
    async fn report(&self, jobs: &[Job], result: &Result<(), Rejection>) {
        for (at, job) in jobs.iter().enumerate() {
            let gaps = self.proposer.metrics.gaps.of(&self.proposer.org, &job.item.app);
            update_gaps(&gaps, &job.item, result.as_ref().err());
            let document = job.item.document.clone();
            let notice = match result {
                Ok(()) => Notice::Journaled {
                    document,
                    events: job.item.events.len(),
                    bytes: job.item.bytes,
                },
                Err(rejection) if rejection.code == code::MISSING_ANCESTOR => {
                    Notice::Diverged(document)
                }
                Err(rejection) if rejection.code == code::DOCUMENT_QUOTA_EXCEEDED => {
                    Notice::OverQuota(document)
                }
                Err(Rejection { code, detail, .. }) => {
                    Notice::Failed(document, format!("{code}: {detail}"))
                }
            };
            notify(job, notice).await;
            // A formation needs only one notice per command, with its newest ticket.
            let later = jobs[at + 1..].iter().any(|later| later.item.app == job.item.app);
            if !later {
                notify(job, Notice::Settled(job.item.ticket)).await;
            }
        }
    }

    /// Journals items within their traces.
    async fn append(&self, items: &[&Item]) -> Result<Result<(), Rejection>, RestartRequired> {
        let spans = AppendSpans::start(&self.proposer.org, items);
        let result = scoped(spans.shared(), self.propose(items)).await;
        spans.end(match &result {
            Ok(appended) => appended.as_ref().err().map(|rejection| &*rejection.code),
            Err(_) => Some("unknown_outcome"),
        });
        result
    }

    /// Proposes items as one command, retrying while the cluster can't accept it.
    async fn propose(&self, items: &[&Item]) -> Result<Result<(), Rejection>, RestartRequired> {
        let mut batches: Vec<DocumentBatch> = Vec::new();
        for item in items {
            let mut events = Vec::with_capacity(item.events.len());
            for event in &item.events {
                match self.sequenced(item, event).await? {
                    Ok(event) => events.push(event),
                    Err(rejection) => return Ok(Err(rejection)),
                }
            }
            let sender = item.sender;
            match batches.last_mut() {
                Some(last)
                    if last.app_id == item.app
                        && last.document == item.document
                        && last.sender == sender =>
                {
                    last.events.extend(events);
                }
                _ => batches.push(DocumentBatch {
                    app_id: item.app.clone(),
                    document: item.document.clone(),
                    events,
                    sender,
                }),
            }
        }
        let count: usize = batches.iter().map(|batch| batch.events.len()).sum();
        let command = Command::AppendChanges(AppendChanges {
            fence: self.proposer.journal.fence(),
            org_id: self.proposer.org.clone(),
            batches,
            rows: RowForm::Shared,
        });
        // Combined, the items may be too large to ever fit in a small quota.
        match self.proposer.propose_with_retries(&command, items.len() > 1).await? {
            Outcome::Rejected(rejection) => Ok(Err(rejection)),
            Outcome::Appended { known, .. } => {
                let known = u64::from(known);
                let metrics = &self.proposer.metrics;
                metrics.changes_known.inc_by(known);
                metrics.changes_journaled.inc_by((count as u64).saturating_sub(known));
                Ok(Ok(()))
            }
            other => Err(RestartRequired::UnexpectedOutcome(Box::new(other))),
        }
    }

    /// Returns the event as the command carries it; a large one is staged first.
    async fn sequenced(
        &self,
        item: &Item,
        event: &NewEvent,
    ) -> Result<Result<SequencedEvent, Rejection>, RestartRequired> {
        if event::encoded_bytes(event) <= ITEM_BYTES_MAX {
            return Ok(Ok(SequencedEvent::Inline(event.clone())));
        }
        let bytes = codec::encode(event);
        let staged = self.proposer.stage(&item.app, &item.document, &bytes).await?;
        Ok(staged.map(|(id, parts)| SequencedEvent::Staged { id, parts }))
    }
}

/// Records the gap that a rejected item leaves, or clears the gap that an accepted one fills.
pub(crate) fn update_gaps(gaps: &FormationGaps, item: &Item, rejection: Option<&Rejection>) {
    let document = item.document.as_str();
    let Some(rejection) = rejection else {
        return gaps.clear_document(document, |reason, _| reason == GapReason::DocumentQuota);
    };
    let reason = match &*rejection.code {
        // The links are reopened, and the devices resend the document.
        code::MISSING_ANCESTOR => return,
        code::DOCUMENT_QUOTA_EXCEEDED => GapReason::DocumentQuota,
        _ => GapReason::DocumentRejected,
    };
    // Every device of a mesh offers the same document, which is still only one gap.
    if !gaps.has(reason, document) {
        gaps.record(reason, Some(document), item.sender, &rejection.detail);
    }
}

async fn notify(job: &Job, notice: Notice) {
    // A closed formation has dropped its receiver.
    if job.notices.send(notice).await.is_err() {
        tracing::debug!(app = %job.item.app, "dropped a notice for a closed formation");
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use peat_gateway_state::ids::AppId;

    use super::*;

    const GROUP_DELAY: Duration = Duration::from_millis(50);

    /// Queues an item from each of these devices, and returns the size of the first group and how long it waited.
    async fn first_group(devices: &[u8]) -> (usize, Duration) {
        let (submit, mut queue) = mpsc::channel(QUEUE_ITEMS_MAX);
        for (ticket, device) in (0..).zip(devices) {
            let item = Item {
                app: AppId::from_trusted("field"),
                document: DocumentKey::from_trusted(format!("sensors:{ticket}")),
                ticket,
                events: Vec::new(),
                bytes: 100,
                sender: Some(PublicKey([*device; 32])),
                trace: None,
            };
            assert!(submit.try_send(Job { item, notices: mpsc::channel(1).0 }).is_ok());
        }
        let mut group = Group::default();
        let started = Instant::now();
        group.gather(&mut queue, started + GROUP_DELAY).await;
        (group.jobs.len(), started.elapsed())
    }

    #[tokio::test(start_paused = true)]
    async fn third_item_of_one_device_is_proposed_immediately_with_everything_queued() {
        assert_eq!(first_group(&[1, 1, 1]).await, (3, Duration::ZERO));
        assert_eq!(first_group(&[1, 2, 1, 2, 1, 3]).await, (6, Duration::ZERO));
    }

    #[tokio::test(start_paused = true)]
    async fn two_items_per_device_wait_for_the_group_commit() {
        assert_eq!(first_group(&[1, 2, 3, 1, 2, 3]).await, (6, GROUP_DELAY));
    }
}
