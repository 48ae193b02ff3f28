//! Keeps documents quick to load. Runs in the background, one document at a time.
//!
//! A document whose state is materialized gets a checkpoint, and keeps its changes as rows (ADR 0029). Any other
//! document's changes are compacted into one saved form. Both wait until the new changes are large in proportion
//! to what has to be rewritten, so the amortized cost per change is constant.

use std::collections::HashMap;
use std::hash::BuildHasher as _;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use automerge::Automerge;
use peat_gateway_materialized::{self as materialized, LONG_HISTORY_CHANGES, SavedDocument, State};
use peat_gateway_state::command::{CheckpointDocument, CompactDocument};
use peat_gateway_state::ids::{AppId, DocumentKey, Hash32};
use peat_gateway_state::query::{self, DocumentContent};
use peat_gateway_state::record::Document;
use peat_gateway_state::{Command, Reader};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep_until};
use tokio_util::sync::CancellationToken;

use super::Journal;
use super::maintenance::{MaintenanceError, Target, propose, read, saved_form};
use super::proposer::Proposer;

/// A document is checked once it has more new changes than this.
const CHANGES_MAX: usize = LONG_HISTORY_CHANGES;
/// A document is checked once it has more bytes of new changes than this.
const CHANGE_BYTES_MAX: usize = 1 << 20;
/// A compaction waits until the old saved form is at most this many times the size of the new changes.
const REWRITE_RATIO_MAX: usize = 4;
/// A lower bound on the size of a change chunk, for estimating a count without decoding.
const CHANGE_BYTES_MIN: usize = 64;
/// Maximum number of documents queued for compaction. At the limit, a document is skipped until it grows
/// again or the retention task finds it.
pub(crate) const QUEUE_MAX: usize = 4096;
/// Minimum time between two checkpoints on a node. The documents of a fleet that writes at one rate are all due at
/// once, and would otherwise take the CPU from live changes for seconds.
const CHECKPOINT_INTERVAL: Duration = Duration::from_millis(100);
/// Maximum number of documents whose growth or last check is tracked. At the limit, all are reset.
const COUNTED_MAX: usize = 10_000;

/// Spaces out the checkpoints of all organizations.
static CHECKPOINTS: Pacer = Pacer(Mutex::new(None));

/// Hands out times that are [`CHECKPOINT_INTERVAL`] apart. Holds the latest one.
struct Pacer(Mutex<Option<Instant>>);

impl Pacer {
    /// Returns when a task that has just made a checkpoint may make its next one.
    fn reserve(&self, now: Instant) -> Instant {
        let mut latest = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let next = latest.map_or(now, |latest| latest.max(now)) + CHECKPOINT_INTERVAL;
        *latest.insert(next)
    }
}

/// What was journaled for a document since it was last checked.
#[derive(Default)]
struct Journaled {
    events: u32,
    bytes: u32,
}

/// Tracks document growth, so that only likely candidates for compaction are loaded.
///
/// The counts start over with each leader. The retention task finds the documents that they miss.
#[derive(Default)]
pub(crate) struct Growth {
    /// By the hash of the key, to save memory. A collision only causes an early check.
    counts: HashMap<u64, Journaled>,
}

impl Growth {
    /// Records journaled events. Returns whether the document should be checked for compaction.
    pub(crate) fn note(&mut self, document: &DocumentKey, events: usize, bytes: usize) -> bool {
        if self.counts.len() >= COUNTED_MAX {
            self.counts.clear();
        }
        let hash = self.counts.hasher().hash_one(document);
        let count = self.counts.entry(hash).or_default();
        let events = count.events as usize + events;
        let bytes = count.bytes as usize + bytes;
        let due = events > CHANGES_MAX || bytes > CHANGE_BYTES_MAX;
        if due {
            self.counts.remove(&hash);
        } else {
            *count = Journaled { events: events as u32, bytes: bytes as u32 };
        }
        due
    }
}

/// Compacts or checkpoints queued documents that are due, until the queue closes or `shutdown` is canceled.
pub(crate) async fn run<J: Journal>(
    proposer: Proposer<J>,
    mut queue: mpsc::Receiver<(AppId, DocumentKey)>,
    shutdown: CancellationToken,
) {
    let mut compactor = Compactor::default();
    while let Some(Some((app, document))) = shutdown.run_until_cancelled(queue.recv()).await {
        let target = Target { org: proposer.org.clone(), app, document };
        let checked = shutdown.run_until_cancelled(compactor.check(&proposer, &target)).await;
        if let Some(Err(error)) = checked {
            // Nothing is lost: the document stays as it is, and is due again after further growth.
            error.log(&target, "compact document");
        }
    }
}

/// Decides which documents are due.
#[derive(Default)]
pub(super) struct Compactor {
    /// Documents that were found to stay in Automerge, with the base that they had. Loading such a document is
    /// expensive, so its length alone doesn't cause another check.
    not_materialized: HashMap<Target, u64>,
    /// When the next document may be checked.
    paused_until: Option<Instant>,
}

/// The result of checking a document.
enum Rewrite {
    NotDue,
    /// The document was loaded, stays in Automerge, and isn't due for a compaction.
    NotMaterialized {
        base_sequence: u64,
    },
    Compaction {
        through: u64,
        saved: Vec<u8>,
    },
    Checkpoint(Checkpoint),
}

struct Checkpoint {
    through: u64,
    heads: Vec<Hash32>,
    saved: Vec<u8>,
}

impl Compactor {
    /// Compacts or checkpoints one document if it is due.
    pub(super) async fn check<J: Journal>(
        &mut self,
        proposer: &Proposer<J>,
        target: &Target,
    ) -> Result<(), MaintenanceError> {
        if let Some(until) = self.paused_until.take() {
            sleep_until(until).await;
        }
        let checked_base = self.not_materialized.get(target).copied();
        let rewrite =
            read(proposer, target, move |view, target| prepare(view, target, checked_base));
        let base_sequence = match rewrite.await? {
            Rewrite::NotDue => return Ok(()),
            Rewrite::Checkpoint(checkpoint) => {
                self.paused_until = Some(CHECKPOINTS.reserve(Instant::now()));
                sleep_until(proposer.journal.join_group_commit()).await;
                return store(proposer, target, checkpoint).await;
            }
            Rewrite::NotMaterialized { base_sequence } => base_sequence,
            Rewrite::Compaction { through, saved } => {
                let command = CompactDocument {
                    fence: proposer.journal.fence(),
                    org_id: target.org.clone(),
                    app_id: target.app.clone(),
                    document: target.document.clone(),
                    through,
                    saved: saved_form(proposer, target, saved).await?,
                };
                propose(proposer, Command::CompactDocument(command)).await?;
                through
            }
        };
        if self.not_materialized.len() >= COUNTED_MAX {
            self.not_materialized.clear();
        }
        self.not_materialized.insert(target.clone(), base_sequence);
        Ok(())
    }
}

/// Whether a document that loads from a checkpoint is due for a new one; `None` for other documents, whose
/// bytes have to be read to decide.
pub(super) fn is_checkpoint_due(record: &Document) -> Option<bool> {
    match record.checkpoint {
        Some(old) => {
            let is_long =
                old.later_changes > CHANGES_MAX as u64 || old.later_bytes > CHANGE_BYTES_MAX as u64;
            Some(is_long && old.later_bytes >= old.bytes)
        }
        // Happens at most once per trim, which has the same cost.
        None => record.is_trimmed().then_some(record.changes > CHANGES_MAX as u64),
    }
}

/// Checkpoints a document at its newest event, whether or not it is due or its state is compact.
pub(super) async fn checkpoint<J: Journal>(
    proposer: &Proposer<J>,
    target: &Target,
) -> Result<(), MaintenanceError> {
    let checkpoint = read(proposer, target, |view, target| {
        let content = target.state(view)?;
        checkpoint_of(&content.document, &materialize(&content)?)
    });
    store(proposer, target, checkpoint.await?).await
}

/// Checkpoints a document at its newest event, unless that has been done.
#[cfg(test)]
pub(crate) async fn checkpoint_now<J: Journal>(
    proposer: &Proposer<J>,
    app: &AppId,
    document: &DocumentKey,
) -> Result<(), String> {
    let target = Target { org: proposer.org.clone(), app: app.clone(), document: document.clone() };
    let record = target.record(&*proposer.journal.view()).map_err(|error| error.to_string())?;
    if record.checkpoint.is_some_and(|old| old.through == record.document_sequence) {
        return Ok(());
    }
    checkpoint(proposer, &target).await.map_err(|error| error.to_string())
}

fn prepare(
    view: &dyn Reader,
    target: &Target,
    checked_base: Option<u64>,
) -> Result<Rewrite, MaintenanceError> {
    let record = query::document(view, &target.org, &target.app, &target.document)?;
    let Some(record) = record.filter(|record| record.has_history()) else {
        return Ok(Rewrite::NotDue);
    };
    if let Some(is_due) = is_checkpoint_due(&record) {
        if !is_due {
            return Ok(Rewrite::NotDue);
        }
        let state = materialize(&target.state(view)?)?;
        return checkpoint_of(&record, &state).map(Rewrite::Checkpoint);
    }
    let content = target.state(view)?;
    let new_bytes: usize = rows(&content).map(<[u8]>::len).sum();
    let is_due = (content.changes.len() > CHANGES_MAX || new_bytes > CHANGE_BYTES_MAX)
        && content.base.len() <= new_bytes.saturating_mul(REWRITE_RATIO_MAX);
    let may_materialize =
        checked_base != Some(record.base_sequence) && may_be_long(&content, new_bytes);
    if !is_due && !may_materialize {
        return Ok(Rewrite::NotDue);
    }
    let loaded = match State::load(&content.base, rows(&content))? {
        State::Automerge(document) => Some(*document),
        State::Materialized(state) => match checkpoint_of(&record, &state) {
            Ok(checkpoint) => return Ok(Rewrite::Checkpoint(checkpoint)),
            // A saved form keeps changes that lack a dependency, and a checkpoint can't.
            Err(error) => {
                error.log(target, "checkpoint document");
                None
            }
        },
    };
    if !is_due {
        return Ok(Rewrite::NotMaterialized { base_sequence: record.base_sequence });
    }
    let saved = loaded.map_or_else(|| load_automerge(&content), Ok)?.save();
    Ok(Rewrite::Compaction { through: record.document_sequence, saved })
}

/// Whether the history may be long enough to be materialized. An event can store many changes.
fn may_be_long(content: &DocumentContent, new_bytes: usize) -> bool {
    let in_base = SavedDocument::read(&content.base)
        .map_or(content.base.len() / CHANGE_BYTES_MIN, |saved| saved.change_count());
    in_base + content.changes.len().max(new_bytes / CHANGE_BYTES_MIN) > LONG_HISTORY_CHANGES
}

fn rows(content: &DocumentContent) -> impl Iterator<Item = &[u8]> {
    content.changes.iter().map(|change| &change.bytes[..])
}

fn materialize(content: &DocumentContent) -> Result<materialized::Document, MaintenanceError> {
    Ok(materialized::Document::load(&content.base, rows(content))?)
}

fn load_automerge(content: &DocumentContent) -> Result<Automerge, MaintenanceError> {
    let mut document = if content.base.is_empty() {
        Automerge::new()
    } else {
        Automerge::load(&content.base).map_err(MaintenanceError::failed)?
    };
    let mut changes = Vec::new();
    for row in rows(content) {
        changes.append(&mut materialized::changes_of(row)?);
    }
    document.apply_changes(changes).map_err(MaintenanceError::failed)?;
    Ok(document)
}

/// Encodes a document's newest state. Fails if that would lose a change, because every later checkpoint
/// builds on this one.
fn checkpoint_of(
    record: &Document,
    state: &materialized::Document,
) -> Result<Checkpoint, MaintenanceError> {
    let heads = heads_of(state);
    if heads != record.heads {
        return Err(MaintenanceError::failed(
            "the stored changes don't produce the recorded heads",
        ));
    }
    Ok(Checkpoint { through: record.document_sequence, heads, saved: state.to_checkpoint() })
}

/// Returns the hashes of a state's heads, sorted.
pub(super) fn heads_of(state: &materialized::Document) -> Vec<Hash32> {
    state.heads().iter().map(|head| Hash32(head.hash.0)).collect()
}

async fn store<J: Journal>(
    proposer: &Proposer<J>,
    target: &Target,
    Checkpoint { through, heads, saved }: Checkpoint,
) -> Result<(), MaintenanceError> {
    let command = CheckpointDocument {
        fence: proposer.journal.fence(),
        org_id: target.org.clone(),
        app_id: target.app.clone(),
        document: target.document.clone(),
        through,
        heads,
        saved: saved_form(proposer, target, saved).await?,
    };
    propose(proposer, Command::CheckpointDocument(command)).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checkpoints_that_are_due_together_are_spread_out() {
        let pacer = Pacer(Mutex::new(None));
        let now = Instant::now();
        let delays: Vec<Duration> = (0..3).map(|_| pacer.reserve(now) - now).collect();
        assert_eq!(delays, [1, 2, 3].map(|turn| turn * CHECKPOINT_INTERVAL));
        let later = now + 100 * CHECKPOINT_INTERVAL;
        assert_eq!(
            pacer.reserve(later),
            later + CHECKPOINT_INTERVAL,
            "an idle time isn't saved up for a burst"
        );
    }
}
