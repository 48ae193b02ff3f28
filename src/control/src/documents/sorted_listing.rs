//! Lists documents in any other order than that of their keys.
//!
//! An index would cost more rows in every write. So one scan of the head records sorts the documents of many pages, and
//! the node keeps those for the following requests. The cursor names that scan's log index, which keeps a listing from
//! continuing with the older documents of another.

use std::collections::{BTreeMap, VecDeque};

use peat_gateway_api_types::SummaryView;
use peat_gateway_host::blocking::spawn_blocking;

use super::Documents;
use super::listing::{ListingPage, Selection};
use super::remainders::items_ahead;
use crate::formation_ref::FormationRef;
use crate::{Call, Error, Reply, Snapshot};

/// Size of the keys at which a scan keeps no further documents. A single page never reaches it.
const KEY_BYTES_MAX: usize = 8 << 20;
/// Precedes the log index in a cursor.
const INDEX_MARK: char = '@';

/// The order of a listing, and where its previous page has ended.
pub trait Order: Send + 'static {
    /// A document's place in the order.
    type Rank: Ord;

    /// Returns a text that differs between any two orders, whatever their pages.
    fn description(&self) -> String;

    /// Returns a document's rank; `None` if the listing leaves it out.
    fn rank(&self, document: &SummaryView) -> Option<Self::Rank>;

    /// Returns the rank of the previous page's last document.
    fn previous(&self) -> Option<Self::Rank>;

    /// Returns the position after a document, as [`position_in`] finds it in the next cursor.
    fn position_after(&self, document: &SummaryView) -> String;
}

/// A page of a sorted listing.
pub struct SortedPage {
    /// The documents.
    pub documents: Vec<SummaryView>,
    /// The number of documents on all pages.
    pub total: usize,
    /// The cursor of the next page.
    pub next_cursor: Option<String>,
}

/// The documents that follow a cursor, in order.
struct Sorted {
    documents: VecDeque<SummaryView>,
    /// Whether further documents follow those.
    has_more: bool,
    total: usize,
    /// The log index of the scan.
    index: u64,
}

/// Returns the part of a cursor that an [`Order`] has written.
pub fn position_in(cursor: &str) -> &str {
    let marked = cursor.strip_prefix(INDEX_MARK).and_then(|rest| rest.split_once(' '));
    marked.map_or(cursor, |(_, position)| position)
}

impl Documents {
    /// Like [`Documents::list`], in a given order.
    pub async fn list_sorted(
        &self,
        call: &Call,
        formation: (&str, &str),
        selection: Selection,
        order: impl Order,
        page: ListingPage,
    ) -> Result<Reply<SortedPage>, Error> {
        let (org, app) = formation;
        let (snapshot, scope) = self.read_for_listing(call, org, app).await?;
        let index = snapshot.index();
        let mesh_id = scope.formation(&snapshot)?.mesh_id;
        let listing = format!("{org}/{app} {mesh_id} {selection:?} {}", order.description());
        let remainders = &self.query_thread.remainders;
        let cursor = page.cursor.as_deref();
        let remainder = cursor.and_then(|cursor| remainders.take(&format!("{listing} {cursor}")));
        let ahead = items_ahead(page.limit, cursor.is_some());
        let read = move || {
            let scan = || Sorted::scan(&snapshot, &scope, &selection, &order, ahead);
            Ok::<_, Error>((remainder.map_or_else(scan, Ok)?, snapshot, scope, order))
        };
        let (mut sorted, snapshot, scope, order) =
            spawn_blocking(read).await.map_err(Error::internal)??;
        let count = page.limit.min(sorted.documents.len());
        let mut documents = Vec::from_iter(sorted.documents.drain(..count));
        let total = sorted.total;
        let last = documents.last().filter(|_| sorted.has_more || !sorted.documents.is_empty());
        let next_cursor =
            last.map(|last| format!("{INDEX_MARK}{} {}", sorted.index, order.position_after(last)));
        if let Some(cursor) = next_cursor.as_ref().filter(|_| !sorted.documents.is_empty()) {
            let bytes = sorted.memory_bytes();
            remainders.keep(format!("{listing} {cursor}"), sorted, bytes);
        }
        if page.counts_keys {
            documents = self.count_keys(snapshot, scope, documents).await?;
        }
        Ok(Reply { value: SortedPage { documents, total, next_cursor }, index })
    }
}

impl Sorted {
    /// Finds the first `count` documents after the previous page.
    fn scan(
        snapshot: &Snapshot,
        scope: &FormationRef,
        selection: &Selection,
        order: &impl Order,
        mut count: usize,
    ) -> Result<Self, Error> {
        let previous = order.previous();
        let mut first = BTreeMap::new();
        let mut key_bytes = 0;
        let mut total = 0;
        let mut has_more = false;
        selection.scan(snapshot.reader(), scope, None, |_, document| {
            let Some(rank) = order.rank(&document) else { return true };
            total += 1;
            if previous.as_ref().is_none_or(|previous| rank > *previous) {
                key_bytes += document.doc_id.len();
                first.insert(rank, document);
            }
            if (first.len() > count || key_bytes > KEY_BYTES_MAX)
                && let Some((_, last)) = first.pop_last()
            {
                key_bytes -= last.doc_id.len();
                // A document that sorts after this one must not take its place.
                count = first.len();
                has_more = true;
            }
            true
        })?;
        let documents = first.into_values().collect();
        Ok(Self { documents, has_more, total, index: snapshot.index() })
    }

    fn memory_bytes(&self) -> usize {
        let keys: usize = self.documents.iter().map(|document| document.doc_id.len()).sum();
        keys + self.documents.capacity() * size_of::<SummaryView>()
    }
}
