//! Authorizes and audits reads of documents.

pub mod history;
pub mod listing;

pub use peat_gateway_api_types::DocumentView;
use peat_gateway_documents::{self as documents, LoadedDocument};
pub use peat_gateway_documents::{Form, ReadOptions};
use peat_gateway_state::ids::DocumentKey;
use peat_gateway_state::record::AuditAction;
use peat_gateway_state::{Reader, query};

use super::access::{Operation, Resource, authorize};
use super::audit::accesses::AccessLog;
use super::formation_ref::FormationRef;
use super::store::Store;
use super::{Call, Error, Reply};

#[doc(hidden)]
pub mod versions {
    pub use peat_gateway_api_types::DocumentVersion;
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
        render: impl FnOnce(LoadedDocument<'_>) -> Result<T, documents::Error> + Send + 'static,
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
            Ok(render(LoadedDocument::new(reader, (scope.org, scope.app), key, stored)?)?)
        };
        snapshot.read_long(load).await
    }
}
