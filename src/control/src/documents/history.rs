//! Pages of a document's change history.

pub use peat_gateway_api_types::DocumentChange;
use peat_gateway_documents::ChangePage;

use super::Documents;
use crate::{Call, Error, Page, Reply};

impl Documents {
    /// Returns a document's changes with numbers less than `before`, newest first.
    pub async fn list_changes(
        &self,
        call: &Call,
        formation: (&str, &str),
        key: &str,
        before: Option<usize>,
        limit: usize,
    ) -> Result<Reply<Vec<DocumentChange>>, Error> {
        let Reply { value, index } = self.changes_page(call, formation, key, before, limit).await?;
        Ok(Reply { value: value.items, index })
    }

    /// Like [`Documents::list_changes`], and also returns whether earlier changes are retained.
    pub async fn changes_page(
        &self,
        call: &Call,
        formation: (&str, &str),
        key: &str,
        before: Option<usize>,
        limit: usize,
    ) -> Result<Reply<Page<DocumentChange>>, Error> {
        let (org, app) = formation;
        let read =
            self.with_document(call, org, app, key, false, move |one| one.page(before, limit));
        Ok(read.await?.map(|ChangePage { items, more }| Page { items, more }))
    }
}
