//! Compacts a document's changes into one saved form. Runs in the background, one document at a time.

use std::collections::HashMap;
use std::hash::BuildHasher as _;

use peat_gateway_state::command::{CompactDocument, STAGED_BYTES_MAX, SavedForm};
use peat_gateway_state::ids::{AppId, DocumentKey};
use peat_gateway_state::{Command, Outcome};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::Journal;
use super::pipeline::ITEM_BYTES_MAX;
use super::proposer::Proposer;
use crate::document::replica::materialize;

/// A document with more changes after its base is compacted.
const CHANGES_MAX: usize = 256;
/// A document with more bytes of changes after its base is compacted.
const CHANGE_BYTES_MAX: usize = 1 << 20;
/// Maximum number of documents queued for compaction. At the limit, a document is skipped until it grows
/// again.
pub(crate) const QUEUE_MAX: usize = 64;
/// Maximum number of documents per formation whose growth is tracked. At the limit, all counts are reset.
const COUNTED_MAX: usize = 10_000;

/// Tracks document growth, so that only likely candidates for compaction are loaded.
#[derive(Default)]
pub(crate) struct Growth {
    /// Events and bytes by the hash of the key, to save memory. A collision only causes an early check.
    counts: HashMap<u64, (u32, u32)>,
}

impl Growth {
    /// Records journaled events. Returns whether the document should be checked for compaction.
    pub(crate) fn note(&mut self, document: &DocumentKey, events: usize, bytes: usize) -> bool {
        if self.counts.len() >= COUNTED_MAX {
            self.counts.clear();
        }
        let hash = self.counts.hasher().hash_one(document);
        let count = self.counts.entry(hash).or_default();
        let (events, bytes) = (count.0 as usize + events, count.1 as usize + bytes);
        let due = events > CHANGES_MAX || bytes > CHANGE_BYTES_MAX;
        if due {
            self.counts.remove(&hash);
        } else {
            *count = (events as u32, bytes as u32);
        }
        due
    }
}

/// Compacts queued documents that are due, until the queue closes or `shutdown` is canceled.
pub(crate) async fn run<J: Journal>(
    proposer: Proposer<J>,
    mut queue: mpsc::Receiver<(AppId, DocumentKey)>,
    shutdown: CancellationToken,
) {
    while let Some(Some((app, document))) = shutdown.run_until_cancelled(queue.recv()).await {
        let compacted = shutdown.run_until_cancelled(compact(&proposer, &app, &document)).await;
        if let Some(Err(reason)) = compacted {
            // Nothing is lost: the document stays uncompacted, and is due again after further growth.
            tracing::warn!(org = %proposer.org, %app, %document, reason, "failed to compact document");
        }
    }
}

/// Compacts one document if it is due.
async fn compact<J: Journal>(
    proposer: &Proposer<J>,
    app: &AppId,
    document: &DocumentKey,
) -> Result<(), String> {
    let (journal, org) = (proposer.journal.clone(), proposer.org.clone());
    let (app_id, key) = (app.clone(), document.clone());
    let saved = tokio::task::spawn_blocking(move || -> Result<_, String> {
        let stored = journal
            .stored_document(&org, &app_id, &key)
            .map_err(|error| error.to_string())?
            .filter(|stored| {
                let bytes: usize = stored.changes.iter().map(Vec::len).sum();
                stored.changes.len() > CHANGES_MAX || bytes > CHANGE_BYTES_MAX
            });
        let Some(stored) = stored else { return Ok(None) };
        let saved = materialize(&stored).map_err(|error| error.to_string())?.save();
        Ok(Some((stored.document_sequence, saved)))
    })
    .await
    .map_err(|error| error.to_string())??;
    let Some((through, saved)) = saved else { return Ok(()) };
    if saved.len() > STAGED_BYTES_MAX {
        return Err(format!(
            "the compacted document has {} bytes, over the limit of {STAGED_BYTES_MAX}; keeping its changes",
            saved.len()
        ));
    }
    let saved = if saved.len() <= ITEM_BYTES_MAX {
        SavedForm::Inline(saved)
    } else {
        let staged =
            proposer.stage(app, document, &saved).await.map_err(|error| error.to_string())?;
        let (id, parts) = staged.map_err(|rejection| rejection.detail)?;
        SavedForm::Staged { id, parts }
    };
    let command = Command::CompactDocument(CompactDocument {
        fence: proposer.journal.fence(),
        org_id: proposer.org.clone(),
        app_id: app.clone(),
        document: document.clone(),
        through,
        saved,
    });
    match proposer.propose(&command).await.map_err(|error| error.to_string())? {
        Outcome::Refused(rejection) => Err(rejection.detail),
        _ => Ok(()),
    }
}
