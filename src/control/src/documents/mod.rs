//! Authorizes and audits reads of documents, and manages how they end.

pub mod completeness;
mod decoding;
mod erasure;
pub mod expiry;
pub mod history;
pub mod history_retention;
pub mod lifecycle;
pub mod listing;
mod open_listings;
mod policies;
pub mod queries;
mod query_thread;
mod remainders;
pub mod sorted_listing;
mod turns;
mod units;
pub mod version_fields;
mod version_list;

use peat_gateway_api_types::DocumentView;
pub use peat_gateway_documents::query::devices_csv;
use peat_gateway_documents::{self as documents, LoadedDocument};
pub use peat_gateway_documents::{Form, ReadOptions, reported_time};
use peat_gateway_keys::Keyring;
use peat_gateway_state::record::AuditAction;
use peat_gateway_state::{Reader, query};

use self::query_thread::QueryThread;
use crate::access::{Authenticator, Operation, Resource, authorize};
use crate::audit::accesses::AccessLog;
use crate::devices::rosters::Rosters;
use crate::formation_ref::FormationRef;
use crate::store::Store;
use crate::{Call, Error, Reply};

/// Reads documents and their history, and manages how they end.
#[derive(Clone)]
pub struct Documents {
    store: Store,
    access_log: AccessLog,
    keyring: Keyring,
    authenticator: Authenticator,
    query_thread: QueryThread,
    rosters: Rosters,
}

impl Documents {
    pub(crate) fn new(
        store: Store,
        authenticator: Authenticator,
        access_log: AccessLog,
        keyring: Keyring,
        rosters: Rosters,
    ) -> Self {
        Self {
            store,
            access_log,
            keyring,
            authenticator,
            query_thread: QueryThread::new(),
            rosters,
        }
    }

    /// Frees the memory that queries have cached for formations that nobody queries any more.
    pub fn trim_query_cache(&self) {
        self.query_thread.drop_idle();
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
        self.with_document(call, org, app, key, false, move |loaded| loaded.view(&options)).await
    }

    /// Loads a document, records the read for the audit log, and renders the document.
    async fn with_document<T: Send + 'static>(
        &self,
        call: &Call,
        org: &str,
        app: &str,
        key: &str,
        is_decrypted: bool,
        render: impl FnOnce(LoadedDocument<'_>) -> Result<T, documents::Error> + Send + 'static,
    ) -> Result<Reply<T>, Error> {
        authorize(&call.caller, Operation::ReadDocument, Resource::Formation(org, app))?;
        let kind = if is_decrypted { "plaintext" } else { "document" };
        let scope = FormationRef::parse(org, app)?;
        let target = format!("{kind}/{org}/{app}/{key}");
        let key = lifecycle::document_key(key)?;
        let snapshot = self.store.read(call).await?;
        let access_log = self.access_log.clone();
        let call = call.clone();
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
