//! Finds an event beyond the worker's window with which to probe the destination.
//!
//! If the window is full of rejected events, such as the backlog of a formation whose topic is missing, no event in it
//! can show that the destination works. A probe is the next event of its document, so it keeps that document's order.
//! It is delivered again when the feed reaches it. The same holds for a backfill, whose next chunk is read only once the
//! current one is settled.

use std::collections::HashSet;

use peat_gateway_state::ReadError;
use peat_gateway_state::ids::{AppId, DocumentKey};
use peat_gateway_state::record::{Backfill, Coverage};

use crate::batch::Source;
use crate::content::Contents;
use crate::coverage;
use crate::journal::Journal;
use crate::lanes::DocumentId;
use crate::sinks::Delivery;
use crate::snapshot;

/// Maximum number of reads per probe. The next probe continues after them.
const READS_MAX: usize = 64;
/// Maximum number of documents that are remembered. At the limit, the search ends.
const DOCUMENTS_MAX: usize = 200_000;
/// Maximum number of a backfill's documents that are examined per probe. The next probe continues after them.
const EXAMINED_MAX: usize = 100_000;

/// A search through the events that the worker hasn't taken yet.
pub(super) struct Lookahead {
    /// The sequence after which the search continues.
    after: u64,
    /// Documents with an earlier event that isn't delivered.
    seen: HashSet<DocumentId>,
    /// Collections of which an event has been tried. Rejections tend to affect a whole collection or formation.
    tried: HashSet<(AppId, String)>,
    /// The end of the sink's catch-up, if it was catching up by content when the search started.
    by_content_through: Option<u64>,
}

impl Lookahead {
    /// Starts a search after sequence `after`. `blocked` lists the documents with undelivered events up to there.
    pub(super) fn new(
        after: u64,
        blocked: HashSet<DocumentId>,
        by_content_through: Option<u64>,
    ) -> Self {
        let tried = blocked.iter().map(|(app, key)| collection(app, key)).collect();
        Self { after, seen: blocked, tried, by_content_through }
    }

    /// Returns the next probe, preferably from a collection that hasn't been tried. Blocks the calling thread.
    pub(super) fn next<J: Journal>(
        &mut self,
        journal: &J,
        source: &Source,
    ) -> Result<Option<Delivery>, ReadError> {
        let sink = &source.sink;
        let contents = self.by_content_through.map(|_| Contents::new(journal.view(), sink.clone()));
        let mut contents = contents.transpose()?;
        let mut fallback = None;
        let end = self.by_content_through.unwrap_or(u64::MAX);
        for _ in 0..READS_MAX {
            if self.after >= end || self.seen.len() >= DOCUMENTS_MAX {
                break;
            }
            let (events, through) = match &mut contents {
                Some(contents) => contents.read(self.after)?,
                None => {
                    let events = journal.events(&sink.org_id, self.after)?;
                    if !journal.is_current(sink)? {
                        break;
                    }
                    let Some(through) = events.last().map(|last| last.sequence) else { break };
                    (events, through)
                }
            };
            for stored in events.into_iter().take_while(|stored| stored.sequence <= end) {
                let event = &stored.event;
                let document = (event.app_id.clone(), event.document.clone());
                let is_usable = source.wants(&stored)
                    && self.seen.insert(document.clone())
                    && (contents.is_some() || !source.renderer.lacks_images(event));
                if is_usable && self.tried.insert(collection(&document.0, &document.1)) {
                    self.after = stored.sequence;
                    return Ok(Some(source.renderer.delivery(&stored, true)));
                }
                if is_usable && fallback.is_none() {
                    fallback = Some(stored);
                }
            }
            self.after = through;
        }
        Ok(fallback.map(|stored| source.renderer.delivery(&stored, true)))
    }
}

/// A search through the documents that a sink's backfills have yet to send.
#[derive(Default)]
pub(super) struct BackfillSearch {
    /// Counts the searches that have reached the end of a backfill. Each continues with the next one.
    passes: usize,
    /// The document after which the search continues.
    position: Option<DocumentId>,
    /// See [`Lookahead::tried`].
    tried: HashSet<(AppId, String)>,
}

impl BackfillSearch {
    /// Returns the next probe: from a collection that hasn't been tried, or else a random one, because similar documents
    /// tend to be neighbors. A snapshot must not overtake an event, so its document has none that is `blocked` or follows
    /// the sequence `acknowledged`. Blocks the calling thread.
    pub(super) fn next<J: Journal>(
        &mut self,
        journal: &J,
        source: &Source,
        record: &Coverage,
        blocked: &HashSet<DocumentId>,
        acknowledged: u64,
    ) -> Result<Option<Delivery>, ReadError> {
        let sink = &source.sink;
        let view = journal.view();
        let next = record.backfills.iter().cycle().nth(self.passes % record.backfills.len().max(1));
        let Some(mut backfill): Option<Backfill> = next.cloned() else { return Ok(None) };
        if !journal.is_current(sink)? {
            return Ok(None);
        }
        backfill.position = backfill.position.take().max(self.position.take());
        self.tried.extend(blocked.iter().map(|(app, key)| collection(app, key)));
        let mut chosen = None;
        let mut candidates = 0_usize;
        let mut examined = 0;
        coverage::scan(view.as_ref(), sink, &backfill, &mut |app, key, head| {
            let document = (app.clone(), key);
            examined += 1;
            if head.sequence.unwrap_or(0) <= acknowledged
                && !blocked.contains(&document)
                && coverage::is_sent(
                    view.as_ref(),
                    sink,
                    record,
                    &backfill,
                    app,
                    &document.1,
                    head,
                )?
            {
                candidates += 1;
                if self.tried.insert(collection(&document.0, &document.1)) {
                    chosen = Some(document);
                    return Ok(false);
                }
                if fastrand::usize(..candidates) == 0 {
                    chosen = Some(document.clone());
                }
            }
            self.position = (examined >= EXAMINED_MAX).then_some(document);
            Ok(self.position.is_none())
        })?;
        self.passes += usize::from(self.position.is_none());
        let Some((app, key)) = chosen else { return Ok(None) };
        let snapshot = snapshot::document(view.as_ref(), &sink.org_id, &app, &key)?;
        Ok(snapshot.map(|snapshot| source.renderer.delivery(&snapshot, true)))
    }
}

fn collection(app: &AppId, key: &DocumentKey) -> (AppId, String) {
    (app.clone(), key.collection().to_owned())
}
