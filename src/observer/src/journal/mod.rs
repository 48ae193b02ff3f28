//! The observer's interface to the cluster: proposals, and reads of the committed state.

pub(super) mod admission_status;
pub(super) mod compaction;
pub(crate) mod item;
pub(super) mod leader;
mod maintenance;
pub(super) mod pipeline;
pub(super) mod proposer;
pub(super) mod retention;
pub(crate) mod spans;

use std::future::Future;

use peat_gateway_cluster::ProposeError;
use peat_gateway_keys::KeyError;
use peat_gateway_mesh::genesis::Genesis;
use peat_gateway_state::command::Fence;
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId, PublicKey};
use peat_gateway_state::record::{Document, Peer, Revocation};
use peat_gateway_state::space::{ReadError, Reader};
use peat_gateway_state::{Actor, Command, Outcome, query};
use tokio::time::Instant;

use crate::document::stored::StoredDocument;
use admission_status::AdmissionStatus;

/// Reads the committed state and proposes commands. The leader uses [`leader::LeaderJournal`];
/// tests have their own implementation.
///
/// Reads may block on the disk, so all but the point reads of light frames run on blocking threads. Once [`Journal::propose`]
/// returns `Ok`, its outcome is visible to every later read.
pub(crate) trait Journal: Clone + Send + Sync + 'static {
    /// Returns the fence that every command of this leader carries.
    fn fence(&self) -> Fence;

    /// Returns the actor that the audit log records for the observer's commands.
    fn actor(&self) -> Actor;

    /// Returns the Unix time in ms by which documents and their history expire. It stands still after a jump of the clock.
    fn retention_time(&self) -> u64;

    /// Returns when to propose events, so that they share a Raft round with other organizations' events.
    fn join_group_commit(&self) -> Instant;

    /// Proposes a command as a leader task. See [`ProposeError`] for the meaning of each failure.
    fn propose(
        &self,
        command: Command,
    ) -> impl Future<Output = Result<Outcome, ProposeError>> + Send;

    /// Returns a consistent view of the committed state.
    fn view(&self) -> Box<dyn Reader + '_>;

    /// Reads a document's current state. Returns `None` if nothing has been committed for it.
    fn stored_document(
        &self,
        org: &OrgId,
        app: &AppId,
        document: &DocumentKey,
    ) -> Result<Option<StoredDocument>, ReadError> {
        StoredDocument::read(&*self.view(), org, app, document)
    }

    /// Reads a document's head record.
    fn document_head(
        &self,
        org: &OrgId,
        app: &AppId,
        document: &DocumentKey,
    ) -> Result<Option<Document>, ReadError> {
        query::document(&*self.view(), org, app, document)
    }

    /// Visits the head records of a formation's documents, until `visit` returns `false`.
    fn scan_documents(
        &self,
        org: &OrgId,
        app: &AppId,
        visit: &mut dyn FnMut(DocumentKey, Document) -> bool,
    ) -> Result<(), ReadError> {
        query::scan_documents(&*self.view(), (org, app), "", None, visit)
    }

    /// Returns the name of a device, as events show it.
    fn device_name(&self, org: &OrgId, app: &AppId, key: &PublicKey) -> Result<String, ReadError>;

    /// Returns the formation's previously seen devices.
    fn stored_peers(&self, org: &OrgId, app: &AppId) -> Result<Vec<Peer>, ReadError>;

    /// Checks a device's key against the formation's certificates. `own` is the gateway's key.
    fn admission_status(
        &self,
        org: &OrgId,
        app: &AppId,
        own: &PublicKey,
        key: &PublicKey,
        is_connected: bool,
    ) -> Result<AdmissionStatus, ReadError>;

    /// Returns a formation's revoked keys, with a counter that advances on each revocation. Returns `None` if
    /// the counter still equals `known`.
    fn revocations(
        &self,
        org: &OrgId,
        app: &AppId,
        known: Option<u64>,
    ) -> Result<Option<(u64, Vec<Revocation>)>, ReadError>;

    /// Returns a counter that advances when the settings of links or documents change, and on each revocation. Never blocks.
    fn settings_counter(&self) -> u64;

    /// Returns whether any sink of the organization needs document images, with a counter that advances when sinks
    /// change. Returns `None` if the counter still equals `known`.
    fn needs_images(
        &self,
        org: &OrgId,
        known: Option<u64>,
    ) -> Result<Option<(u64, bool)>, ReadError>;

    /// Decrypts a formation's genesis.
    fn genesis(
        &self,
        org: &OrgId,
        app: &AppId,
    ) -> impl Future<Output = Result<Genesis, GenesisError>> + Send;
}

/// Why a formation's genesis is unavailable.
#[derive(Debug, thiserror::Error)]
pub(crate) enum GenesisError {
    #[error("the cluster has no settings yet")]
    NoSettings,
    #[error("the formation was deleted")]
    FormationDeleted,
    #[error("the formation has no genesis")]
    Missing,
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error(transparent)]
    Decrypt(#[from] KeyError),
}
