//! Documents, which are stored as bytes in the state and converted to JSON on read.

pub(crate) mod fields;
pub mod history;
pub mod listing;
pub mod versions;

use automerge::{Automerge, ChangeHash, ReadDoc};
pub use peat_gateway_api_types::DocumentView;
use peat_gateway_mesh::{json, value_wrapper};
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::record::{AuditAction, Document};
use peat_gateway_state::{Reader, query};
use serde_json::value::RawValue;

use super::access::{Operation, Resource, authorize};
use super::audit::accesses::AccessLog;
use super::formation_ref::FormationRef;
use super::store::Store;
use super::{Call, Error, Reply};

/// The representation of a document's content.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Form {
    /// If peat-protocol or peat-node stores the document as JSON text in one field, that JSON.
    #[default]
    Said,
    /// The document as it is stored in the mesh.
    Stored,
}

/// Options for reading a document.
#[derive(Debug, Default)]
pub struct ReadOptions {
    /// The form of the content and of the fields.
    pub form: Form,
    /// The heads of an earlier version, or empty for the latest.
    pub heads: Vec<ChangeHash>,
    /// Whether to also list the fields.
    pub with_fields: bool,
}

/// A document that was loaded for one request.
struct LoadedDocument<'r> {
    reader: &'r dyn Reader,
    scope: FormationRef,
    key: DocumentKey,
    record: Document,
    /// Empty if the document is deleted.
    document: Automerge,
}

/// Reads documents and their history.
#[derive(Clone)]
pub struct Documents {
    store: Store,
    access_log: AccessLog,
}

impl Documents {
    pub(crate) fn new(store: Store, access_log: AccessLog) -> Self {
        Self { store, access_log }
    }

    /// Returns a document with its content.
    pub async fn get(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        key: &str,
        options: ReadOptions,
    ) -> Result<Reply<DocumentView>, Error> {
        self.with_document(call, (org, app), key, move |loaded| loaded.view(&options)).await
    }

    /// Loads a document, records the read for the audit log, and renders the document.
    async fn with_document<T: Send + 'static>(
        &self,
        call: &Call,
        (org, app): (&str, &str),
        key: &str,
        render: impl FnOnce(LoadedDocument<'_>) -> Result<T, Error> + Send + 'static,
    ) -> Result<Reply<T>, Error> {
        authorize(&call.caller, Operation::ReadDocument, Resource::Formation(org, app))?;
        let (scope, target) =
            (FormationRef::parse(org, app)?, format!("document/{org}/{app}/{key}"));
        let key = DocumentKey::parse(key).map_err(|_| Error::not_found("document", key))?;
        let (snapshot, access_log, call) =
            (self.store.read(call).await?, self.access_log.clone(), call.clone());
        let load = move |reader: &dyn Reader| {
            let stored = query::document_content(reader, &scope.org, &scope.app, &key)?
                .ok_or_else(|| Error::not_found("document", key.as_str()))?;
            access_log.record(
                &call,
                reader,
                Some(&scope.org),
                AuditAction::ReadDocument,
                target,
            )?;
            let document = peat_gateway_cdc::content::load(&stored)?;
            render(LoadedDocument { reader, scope, key, record: stored.document, document })
        };
        snapshot.read_long(load).await
    }
}

impl LoadedDocument<'_> {
    fn view(mut self, options: &ReadOptions) -> Result<DocumentView, Error> {
        let changes = self.document.stats().num_changes;
        let versions = self.versions()?;
        let mut heads = texts(&self.record.heads);
        if !options.heads.is_empty() {
            let unknown = |_| {
                Error::not_found(
                    "version of this document with the heads",
                    &texts(&options.heads).join(","),
                )
            };
            self.document = self.document.fork_at(&options.heads).map_err(unknown)?;
            heads = texts(self.document.get_heads());
        }
        let Document { document_sequence, last_modified, deleted, bytes, .. } = self.record;
        let content = match options.form {
            _ if deleted => "null".to_owned(),
            Form::Said => value_wrapper::content_text(&self.document),
            Form::Stored => json::document(&self.document).to_string(),
        };
        let content = RawValue::from_string(content).map_err(Error::internal)?;
        let (fields, fields_cut) =
            options.with_fields.then(|| fields::list(&self, options.form)).transpose()?.unzip();
        let doc_id = self.key.to_string();
        Ok(DocumentView {
            doc_id,
            heads,
            document_sequence,
            last_modified,
            deleted,
            bytes,
            changes,
            content,
            diverged: versions.is_some(),
            versions,
            fields,
            fields_cut,
        })
    }
}

fn texts(hashes: impl IntoIterator<Item: ToString>) -> Vec<String> {
    hashes.into_iter().map(|hash| hash.to_string()).collect()
}
