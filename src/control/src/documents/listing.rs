//! Lists and counts documents using their head records.
//!
//! A page in key order reads only its own records. Counting reads every matching record, which is bounded by the
//! formation's quota.

use std::collections::BTreeMap;

use peat_gateway_api_types::{CollectionCount, DocumentCount, DocumentCounts, SummaryView};
use peat_gateway_documents::query::Source;
use peat_gateway_host::blocking::spawn_blocking;
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::{Reader, query};

use super::Documents;
use crate::access::{Operation, Resource, authorize};
use crate::formation_ref::FormationRef;
use crate::{Call, Error, Page, Reply, Snapshot};

/// Maximum number of collections counted separately. Further collections count only toward the total.
const COLLECTIONS_MAX: usize = 1000;

/// Maximum stored bytes that are loaded per page to count keys. Documents that don't fit have no count.
const KEY_COUNT_BYTES_MAX: u64 = 16 << 20;

/// A document filter.
#[derive(Debug, Default)]
pub struct Selection {
    /// The part of the key before the first `:`.
    pub collection: Option<String>,
    /// A prefix of the key or, if a collection is set, of the ID after the `:`.
    pub prefix: String,
    /// Selects only the documents that are diverged, or only those that aren't.
    pub diverged: Option<bool>,
}

/// Which page of a listing to return.
#[derive(Debug)]
pub struct ListingPage {
    /// Maximum number of documents.
    pub limit: usize,
    /// The previous page's cursor. In key order, that is its last key.
    pub cursor: Option<String>,
    /// Whether to set each document's `key_count`, which needs its content.
    pub counts_keys: bool,
}

impl Documents {
    /// Returns a page of a formation's documents in key order, including deleted ones.
    pub async fn list(
        &self,
        call: &Call,
        formation: (&str, &str),
        selection: Selection,
        page: ListingPage,
    ) -> Result<Reply<Page<SummaryView>>, Error> {
        let (org, app) = formation;
        let ListingPage { limit, cursor, counts_keys } = page;
        let (snapshot, scope) = self.read_for_listing(call, org, app).await?;
        let index = snapshot.index();
        let list = move || {
            let after = cursor.map(DocumentKey::from_trusted);
            let mut found = Vec::new();
            selection.scan(snapshot.reader(), &scope, after.as_ref(), |_, document| {
                found.push(document);
                found.len() <= limit
            })?;
            Ok::<_, Error>((Page::cut(found, limit), snapshot, scope))
        };
        let (mut page, snapshot, scope) = spawn_blocking(list).await.map_err(Error::internal)??;
        if counts_keys {
            page.items = self.count_keys(snapshot, scope, page.items).await?;
        }
        Ok(Reply { value: page, index })
    }

    /// Counts a formation's documents, in total and per collection.
    pub async fn count(
        &self,
        call: &Call,
        formation: (&str, &str),
        selection: Selection,
    ) -> Result<Reply<DocumentCounts>, Error> {
        let (org, app) = formation;
        let (snapshot, scope) = self.read_for_listing(call, org, app).await?;
        let count = move |reader: &dyn Reader| {
            let mut total = DocumentCount::default();
            let mut collections = BTreeMap::new();
            selection.scan(reader, &scope, None, |key, document| {
                for count in
                    [&mut total, collections.entry(key.collection().to_owned()).or_default()]
                {
                    count.documents += 1;
                    count.deleted += u64::from(document.deleted);
                    count.diverged += u64::from(document.diverged);
                    count.bytes += document.bytes;
                }
                if collections.len() > COLLECTIONS_MAX {
                    collections.pop_last();
                }
                true
            })?;
            let collections = collections
                .into_iter()
                .map(|(collection, count)| CollectionCount { collection, count });
            Ok(DocumentCounts { total, collections: collections.collect() })
        };
        snapshot.read_long(count).await
    }

    pub(super) async fn read_for_listing(
        &self,
        call: &Call,
        org: &str,
        app: &str,
    ) -> Result<(Snapshot, FormationRef), Error> {
        authorize(&call.caller, Operation::ReadDocument, Resource::Formation(org, app))?;
        let scope = FormationRef::parse(org, app)?;
        let snapshot = self.store.read(call).await?;
        scope.formation(&snapshot)?;
        Ok((snapshot, scope))
    }

    /// Sets the `key_count` of a page's documents, through the cache of queries.
    pub(super) async fn count_keys(
        &self,
        snapshot: Snapshot,
        scope: FormationRef,
        mut page: Vec<SummaryView>,
    ) -> Result<Vec<SummaryView>, Error> {
        let count = move |source: &mut Source<'_>, _| {
            let mut budget = KEY_COUNT_BYTES_MAX;
            for summary in &mut page {
                if summary.deleted {
                    summary.key_count = Some(0);
                } else if let Some(left) = budget.checked_sub(summary.bytes) {
                    budget = left;
                    // A document that can't be decoded must not hide the others. Reading it reports the error.
                    summary.key_count =
                        source.key_count(&DocumentKey::from_trusted(&summary.doc_id))?;
                }
            }
            Ok(page)
        };
        let (_, page) = self.query_thread.begin_uncounted(snapshot, scope).step(count).await?;
        Ok(page)
    }
}

impl Selection {
    pub(super) fn scan(
        &self,
        reader: &dyn Reader,
        scope: &FormationRef,
        after: Option<&DocumentKey>,
        mut visit: impl FnMut(DocumentKey, SummaryView) -> bool,
    ) -> Result<(), Error> {
        let prefix = match &self.collection {
            // A key without a colon is its own collection.
            Some(collection) if self.prefix.is_empty() => collection.clone(),
            Some(collection) => format!("{collection}:{}", self.prefix),
            None => self.prefix.clone(),
        };
        Ok(query::scan_documents(
            reader,
            (&scope.org, &scope.app),
            &prefix,
            after,
            &mut |key, record| {
                let summary = SummaryView {
                    doc_id: key.to_string(),
                    last_modified: record.last_modified,
                    deleted: record.deleted,
                    diverged: record.divergence.is_some(),
                    bytes: record.bytes,
                    document_sequence: record.document_sequence,
                    key_count: None,
                };
                self.collection.as_ref().is_some_and(|name| name != key.collection())
                    || self.diverged.is_some_and(|wanted| wanted != summary.diverged)
                    || visit(key, summary)
            },
        )?)
    }
}
