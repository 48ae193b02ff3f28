//! Finds an event beyond the worker's window with which to probe the destination.
//!
//! If the window is full of rejected events, such as the backlog of a formation whose topic is missing, no event in it
//! can show that the destination works. A probe is the next event of its document, so it keeps that document's order.
//! It is delivered again when the feed reaches it.

use std::collections::HashSet;

use peat_gateway_state::ReadError;
use peat_gateway_state::ids::AppId;

use crate::content::Contents;
use crate::feed::Source;
use crate::journal::Journal;
use crate::lanes::DocumentId;
use crate::sinks::Delivery;

/// Maximum number of reads per probe. The next probe continues after them.
const READS_MAX: usize = 64;
/// Maximum number of documents that are remembered. At the limit, the search ends.
const DOCUMENTS_MAX: usize = 200_000;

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
        let tried = blocked.iter().map(collection).collect();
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
        let (mut contents, mut fallback) = (contents.transpose()?, None);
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
                let is_usable = source.wants(event)
                    && self.seen.insert(document.clone())
                    && (contents.is_some() || !source.renderer.lacks_images(event));
                if is_usable && self.tried.insert(collection(&document)) {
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

fn collection((app, key): &DocumentId) -> (AppId, String) {
    (app.clone(), key.collection().to_owned())
}
