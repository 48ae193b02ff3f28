//! Pages of a document's change history.

use peat_gateway_api_types::DocumentChange;
use peat_gateway_documents::ChangePage;

use super::Documents;
use crate::{Call, Error, Page, Reply};

impl Documents {
    /// Returns a document's changes with numbers less than `before`, newest first, and whether earlier ones are retained.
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
