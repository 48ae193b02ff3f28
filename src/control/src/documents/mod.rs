//! Documents, which are stored as bytes in the state and converted to JSON on read.

pub(crate) mod fields;
pub mod history;
pub mod listing;
#[cfg(test)]
mod tests;
mod timeline;
pub mod versions;

use automerge::{ChangeHash, ReadDoc};
pub use peat_gateway_api_types::DocumentView;
use peat_gateway_materialized::State;
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::record::{AuditAction, Document};
use peat_gateway_state::{Reader, query};
use serde_json::value::RawValue;

use super::access::{Operation, Resource, authorize};
use super::audit::accesses::AccessLog;
use super::formation_ref::FormationRef;
use super::store::Store;
use super::{Call, Error, Kind, Reply};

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
    state: State,
    /// The number of changes that retention has removed from the start of the history.
    trimmed_changes: usize,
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
            let stored = query::document_state(reader, &scope.org, &scope.app, &key)?
                .ok_or_else(|| Error::not_found("document", key.as_str()))?;
            access_log.record(
                &call,
                reader,
                Some(&scope.org),
                AuditAction::ReadDocument,
                target,
            )?;
            render(LoadedDocument::new(reader, scope, key, stored)?)
        };
        snapshot.read_long(load).await
    }
}

impl<'r> LoadedDocument<'r> {
    fn new(
        reader: &'r dyn Reader,
        scope: FormationRef,
        key: DocumentKey,
        stored: query::DocumentContent,
    ) -> Result<Self, Error> {
        let (state, record) = (peat_gateway_cdc::content::state(&stored)?, stored.document);
        let mut trimmed_changes = 0;
        if record.is_trimmed() {
            let base = query::document_base(reader, &scope.org, &scope.app, &key)?;
            trimmed_changes = timeline::changes_before(&base)?;
        }
        Ok(Self { reader, scope, key, record, state, trimmed_changes })
    }

    fn view(&self, options: &ReadOptions) -> Result<DocumentView, Error> {
        let versions = self.versions()?;
        let (earlier, trace) = match &self.state {
            _ if options.heads.is_empty() => (None, None),
            State::Automerge(document) => {
                let fork = document.fork_at(&options.heads);
                let fork = fork.map_err(|_| self.unknown_version(&options.heads))?;
                (Some(State::Automerge(Box::new(fork))), None)
            }
            State::Materialized(_) => {
                let trace = self.trace(&options.heads, options.with_fields)?;
                (Some(State::Materialized(trace.end()?)), Some(trace))
            }
        };
        let heads =
            earlier.as_ref().map_or_else(|| texts(&self.record.heads), |old| texts(old.heads()));
        let version = earlier.as_ref().unwrap_or(&self.state);
        let Document { document_sequence, last_modified, deleted, bytes, .. } = self.record;
        let content = match options.form {
            _ if deleted => "null".to_owned(),
            Form::Said => version.unwrapped_text(),
            Form::Stored => version.to_json().to_string(),
        };
        let content = RawValue::from_string(content).map_err(Error::internal)?;
        let list = || fields::list(self, version, trace, options.form);
        let (fields, fields_cut) = options.with_fields.then(list).transpose()?.unzip();
        let doc_id = self.key.to_string();
        Ok(DocumentView {
            doc_id,
            heads,
            document_sequence,
            last_modified,
            deleted,
            bytes,
            changes: self.change_count() as u64,
            history_from: (self.trimmed_changes > 0).then_some(self.trimmed_changes as u64 + 1),
            content,
            diverged: versions.is_some(),
            versions,
            fields,
            fields_cut,
        })
    }

    /// Returns the number of changes in the whole history, including trimmed ones.
    fn change_count(&self) -> usize {
        let count = match &self.state {
            State::Automerge(document) => document.stats().num_changes,
            State::Materialized(document) => document.change_count(),
        };
        usize::try_from(count).unwrap_or(usize::MAX)
    }

    fn unknown_version(&self, heads: &[ChangeHash]) -> Error {
        if self.trimmed_changes == 0 {
            let heads = texts(heads).join(",");
            return Error::not_found("version of this document with the heads", &heads);
        }
        let detail = format!(
            "there is no version of this document with these heads in the retained history: the organization's \
             history retention has removed changes 1 to {}; use the `heads` of a change that is still listed",
            self.trimmed_changes
        );
        Error::new(Kind::NotFound, "not_found", detail)
    }
}

fn texts(hashes: impl IntoIterator<Item: ToString>) -> Vec<String> {
    hashes.into_iter().map(|hash| hash.to_string()).collect()
}
