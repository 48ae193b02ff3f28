//! Exports the whole state as one snapshot.

use peat_gateway_state::command::RefusalRecord;

use super::access::{Operation, Resource, authorize};
use super::cluster::SnapshotSource;
use super::{Call, Error, READ_TIMEOUT, Reply, Service};

/// The target that the audit log records for a snapshot.
const ASKED: &str = "GET /cluster/snapshot";
/// The result that the audit log records in place of a refusal's code.
const DONE: &str = "done";

impl Service {
    /// Returns a snapshot of this node's state, as new as the call demands, ready to be written.
    ///
    /// # Errors
    /// The caller may not save snapshots, or the read can't be served.
    pub async fn save_snapshot(&self, call: &Call) -> Result<Reply<SnapshotSource>, Error> {
        authorize(&call.caller, Operation::SaveSnapshot, Resource::Platform)?;
        let source = self.cluster.snapshot(call.consistency, READ_TIMEOUT).await?;
        // A snapshot exposes the whole state, so the read is always logged.
        tracing::info!(
            principal = call.caller.name(),
            source = call.source,
            request_id = call.request_id,
            index = source.index,
            "a snapshot of the whole state is read"
        );
        self.audit_snapshot(call, ASKED).await;
        let index = source.index;
        Ok(Reply { value: source, index })
    }

    /// Records in the cluster's audit log which caller takes the state. Uses the command for
    /// refusals, which nodes of every version know.
    pub(super) async fn audit_snapshot(&self, call: &Call, asked: &str) {
        let taken = RefusalRecord {
            org_id: None,
            actor: call.actor(),
            target: asked.to_owned(),
            code: DONE.to_owned(),
            count: 1,
        };
        let batch = ulid::Ulid::generate().to_string();
        if let Err(error) = self.record_refusals(&batch, vec![taken]).await {
            // A snapshot is needed most without a quorum or with a full disk, so the audit entry is
            // deferred.
            tracing::warn!(%error, "the audit log will say later that a snapshot was read");
            self.refusals.count(&call.source, &call.caller, asked.to_owned(), DONE.to_owned());
        }
    }
}
