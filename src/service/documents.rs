//! Documents: bytes in the state, made into JSON when they are read.

use peat_gateway_mesh::json;
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::query::{self, DocumentContent};
use peat_gateway_state::record::DocumentSummary;
use serde_json::Value;

use super::access::{Operation, authorize};
use super::{Call, Error, Page, Reply, Service, app_id, org_id};

/// A document with its content.
#[derive(Clone, Debug, PartialEq)]
pub struct DocumentView {
    /// Its key.
    pub doc_id: DocumentKey,
    /// Automerge heads, hexadecimal, sorted.
    pub heads: Vec<String>,
    /// Position of its newest event.
    pub document_sequence: u64,
    /// Unix time in ms of its newest event.
    pub last_modified: u64,
    /// Whether it is deleted; then it has no content.
    pub deleted: bool,
    /// What the document says, as JSON; null where it is deleted.
    pub content: Value,
}

/// In which form a document's content is shown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Form {
    /// What it says: where peat-protocol's document API keeps a JSON text in one field, that JSON.
    #[default]
    Said,
    /// As the mesh stores it.
    Stored,
}

impl Service {
    /// Returns a formation's documents by key, those after `after`; deleted ones too.
    ///
    /// # Errors
    /// `not_found` where there is no such formation.
    pub async fn documents(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Reply<Page<DocumentSummary>>, Error> {
        let asked = (call, Operation::ReadDocument);
        let page = (after.map(DocumentKey::from_trusted), limit);
        self.page_of_formation(asked, (org, app), page, query::documents).await
    }

    /// Returns a document with its content.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn document(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        key: &str,
        form: Form,
    ) -> Result<Reply<DocumentView>, Error> {
        authorize(call.principal, Operation::ReadDocument)?;
        let (org, app) = (org_id(org)?, app_id(app)?);
        let doc_id = DocumentKey::parse(key).map_err(|_| Error::not_found("document", key))?;
        let snapshot = self.read(call).await?;
        // Loading a large document takes long enough to hold up other requests on this thread.
        let made = tokio::task::spawn_blocking(move || {
            let content = query::document_content(snapshot.reader(), &org, &app, &doc_id)?
                .ok_or_else(|| Error::not_found("document", doc_id.as_str()))?;
            let index = snapshot.index();
            drop(snapshot);
            Ok(Reply { value: materialize(doc_id, &content, form)?, index })
        });
        made.await.map_err(Error::internal)?
    }
}

fn materialize(
    doc_id: DocumentKey,
    stored: &DocumentContent,
    form: Form,
) -> Result<DocumentView, Error> {
    let head = &stored.document;
    let content = if head.deleted { Value::Null } else { content(stored, form)? };
    Ok(DocumentView {
        doc_id,
        heads: head.heads.iter().map(ToString::to_string).collect(),
        document_sequence: head.document_sequence,
        last_modified: head.last_modified,
        deleted: head.deleted,
        content,
    })
}

fn content(stored: &DocumentContent, form: Form) -> Result<Value, Error> {
    let document = crate::cdc::content::load(stored)?;
    Ok(match form {
        Form::Said => json::content(&document),
        Form::Stored => json::document(&document),
    })
}
