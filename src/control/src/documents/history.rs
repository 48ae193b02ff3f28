//! Pages of a document's change history.

use peat_gateway_api_types::DocumentChange;
use peat_gateway_documents::{ChangePage, LoadedDocument};

use super::Documents;
use super::remainders::items_ahead;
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
        let remainders = self.query_thread.remainders.clone();
        let read = move |loaded: LoadedDocument<'_>| {
            let history = loaded.history_id()?;
            let page_id = |before: usize| format!("{history} {before}");
            let mut page = match before.and_then(|before| remainders.take(&page_id(before))) {
                Some(remainder) => remainder,
                None => loaded.page(before, limit, items_ahead(limit, false))?,
            };
            if let Some(rest) = page.split_off(limit)
                && let Some(oldest) = page.items.last()
            {
                let bytes = rest.memory_bytes();
                remainders.keep(page_id(oldest.number), rest, bytes);
            }
            Ok(page)
        };
        let reply = self.with_document(call, org, app, key, false, read).await?;
        Ok(reply.map(|ChangePage { items, more }| Page { items, more }))
    }
}
