//! Lists and counts documents using their head records.
//!
//! Sorting by key reads a single page, whose documents are loaded to count their keys.
//! Sorting by time and counting read every matching head record, which is
//! bounded by the formation's quota. An index by time would cost two more rows per change.

use std::collections::BTreeMap;

use peat_gateway_api_types::{CollectionCount, DocumentCount, DocumentCounts, SummaryView};
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::{Reader, query};
use serde::de::IgnoredAny;

use super::Documents;
use crate::access::{Operation, Resource, authorize};
use crate::formation_ref::FormationRef;
use crate::{Call, Error, Page, Reply, Snapshot};

/// Maximum number of collections counted separately. Further collections count only toward the total.
const COLLECTIONS_MAX: usize = 1000;

/// Maximum size of a page that has key counts. Larger listings are read for sorting and filtering.
const KEY_COUNT_DOCUMENTS_MAX: usize = 1000;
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

/// The sort order of a listing, with the last document of the previous page.
#[derive(Debug)]
pub enum Position {
    /// By key, ascending.
    ByKey(Option<DocumentKey>),
    /// By modification time, then by key, both descending.
    NewestFirst(Option<(u64, DocumentKey)>),
}

impl Documents {
    /// Returns a page of a formation's documents, including deleted ones.
    pub async fn list(
        &self,
        call: &Call,
        formation: (&str, &str),
        selection: Selection,
        position: Position,
        limit: usize,
    ) -> Result<Reply<Page<SummaryView>>, Error> {
        let (org, app) = formation;
        let (snapshot, scope) = self.read_for_listing(call, org, app).await?;
        let list = move |reader: &dyn Reader| {
            let mut found = Vec::new();
            match position {
                Position::ByKey(after) => {
                    selection.scan(reader, &scope, after.as_ref(), |_, document| {
                        found.push(document);
                        found.len() <= limit
                    })?
                }
                Position::NewestFirst(after) => {
                    let mut newest = BTreeMap::new();
                    selection.scan(reader, &scope, None, |key, document| {
                        let rank = (document.last_modified, key);
                        if after.as_ref().is_none_or(|after| rank < *after) {
                            newest.insert(rank, document);
                        }
                        if newest.len() > limit + 1 {
                            newest.pop_first();
                        }
                        true
                    })?;
                    found.extend(newest.into_values().rev());
                }
            }
            let mut page = Page::cut(found, limit);
            if limit <= KEY_COUNT_DOCUMENTS_MAX {
                count_keys(reader, &scope, &mut page.items)?;
            }
            Ok(page)
        };
        snapshot.read_long(list).await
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

    async fn read_for_listing(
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
}

/// Sets the `key_count` of a page's documents, which requires loading them.
fn count_keys(
    reader: &dyn Reader,
    scope: &FormationRef,
    page: &mut [SummaryView],
) -> Result<(), Error> {
    let mut budget = KEY_COUNT_BYTES_MAX;
    for summary in page {
        if summary.deleted {
            summary.key_count = Some(0);
            continue;
        }
        let Some(left) = budget.checked_sub(summary.bytes) else { continue };
        budget = left;
        let key = DocumentKey::from_trusted(&summary.doc_id);
        let Some(stored) = query::document_state(reader, &scope.org, &scope.app, &key)? else {
            continue;
        };
        // A document that can't be decoded must not hide the others. Reading it reports the error.
        let Ok(state) = peat_gateway_cdc::content::state(&stored) else { continue };
        let fields = serde_json::from_str::<BTreeMap<String, IgnoredAny>>(&state.unwrapped_text());
        summary.key_count = Some(fields.map_or(0, |fields| fields.len() as u64));
    }
    Ok(())
}

impl Selection {
    fn scan(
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
