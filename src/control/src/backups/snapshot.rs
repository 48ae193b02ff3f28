//! Exports the whole state as one snapshot.

use std::sync::Arc;

use peat_gateway_state::command::RejectionRecord;
use peat_gateway_state::record::AuditDetail;

use crate::access::{Operation, Resource, authorize};
use crate::rejections::RejectionLog;
use crate::{Call, Cluster, Error, READ_TIMEOUT, Reply, SnapshotSource};

/// The target that the audit log records for a snapshot.
const TARGET: &str = "GET /cluster/snapshot";
/// The result that the audit log records instead of a rejection code.
const DONE: &str = "done";

/// Exports snapshots of the whole state.
#[derive(Clone)]
pub struct Snapshots {
    cluster: Arc<dyn Cluster>,
    rejections: RejectionLog,
}

impl Snapshots {
    pub(crate) fn new(cluster: Arc<dyn Cluster>, rejections: RejectionLog) -> Self {
        Self { cluster, rejections }
    }

    /// Returns a snapshot of this node's state with the requested consistency, for a client that supports cluster versions
    /// up to `version_max`.
    ///
    /// # Errors
    /// The caller isn't allowed to save snapshots, or the read can't be served.
    pub async fn export(
        &self,
        call: &Call,
        version_max: u16,
    ) -> Result<Reply<SnapshotSource>, Error> {
        authorize(&call.caller, Operation::SaveSnapshot, Resource::Platform)?;
        let source = self.cluster.snapshot_for(version_max, call.consistency, READ_TIMEOUT).await?;
        // A snapshot exposes the whole state, so the read is always logged.
        tracing::info!(
            principal = call.caller.name(),
            source = call.source,
            request_id = call.request_id,
            index = source.index,
            "exporting a snapshot of the full state"
        );
        audit_snapshot(&self.rejections, call, TARGET).await;
        let index = source.index;
        Ok(Reply { value: source, index })
    }
}

/// Records in the cluster's audit log who exported the state. Reuses the command for rejected requests,
/// because nodes of every version support it.
pub(crate) async fn audit_snapshot(rejections: &RejectionLog, call: &Call, target: &str) {
    let person = call.caller.person_id();
    let taken = RejectionRecord {
        org_id: None,
        actor: call.actor(),
        target: target.to_owned(),
        code: DONE.to_owned(),
        count: 1,
        details: person.map(|person| vec![AuditDetail::actor_id(&person)]),
    };
    let batch = ulid::Ulid::generate().to_string();
    if let Err(error) = rejections.write(&batch, vec![taken]).await {
        // Snapshots matter most when there is no quorum or the disk is full, so defer the audit entry
        // instead of failing.
        tracing::warn!(%error, "failed to audit the snapshot export; deferring the audit entry");
        rejections.counts().count(&call.source, &call.caller, target.to_owned(), DONE.to_owned());
    }
}
