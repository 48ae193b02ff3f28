//! Node-local status, collected from all members by the node that receives the request.

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_api_types::{Diagnostics, HealthView, Vitals};
use peat_gateway_cluster::MemberResponse;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::access::{Operation, Resource, authorize};
use crate::backups::snapshot::audit_snapshot;
use crate::rejections::RejectionLog;
use crate::store::Store;
use crate::{Call, Cluster, Error, Kind, Reply};
use peat_gateway_backup::BackupStatus;

/// Timeout for a member to respond. A member that times out is listed with that error.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// A query between members, encoded as JSON. Other builds read these queries and their responses, so new
/// fields must be optional.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum MemberQuery {
    /// Returns [`Vitals`].
    Vitals,
    /// Returns a [`BackupStatus`], or null if the node doesn't save backups.
    Backups,
    /// Triggers a snapshot, and returns the same as [`MemberQuery::Backups`].
    BackUpNow,
    /// Returns the completeness of the formations that the node observes; none unless it is the leader.
    Completeness,
    /// Returns the UDP ports that formations have, if the configuration doesn't determine them.
    MeshPorts,
    /// Returns [`Diagnostics`].
    Diagnostics,
    /// Returns a [`HealthView`].
    Health,
    /// Returns the node's [`Overrides`](super::overrides::Overrides).
    Overrides,
}

/// One response per member.
pub type Survey<T> = Reply<Vec<MemberResponse<T>>>;

/// Queries every member for its vitals, backups and diagnostics.
#[derive(Clone)]
pub struct Nodes {
    pub(super) store: Store,
    cluster: Arc<dyn Cluster>,
    rejections: RejectionLog,
}

impl Nodes {
    pub(crate) fn new(store: Store, cluster: Arc<dyn Cluster>, rejections: RejectionLog) -> Self {
        Self { store, cluster, rejections }
    }

    /// Returns each member's vitals.
    ///
    /// # Errors
    /// The caller isn't allowed to read the cluster status.
    pub async fn vitals(&self, call: &Call) -> Result<Survey<Vitals>, Error> {
        self.survey(call, Operation::ReadCluster, MemberQuery::Vitals).await
    }

    /// Returns each member's health.
    ///
    /// # Errors
    /// The caller isn't allowed to read the cluster status.
    pub async fn health(&self, call: &Call) -> Result<Survey<HealthView>, Error> {
        self.survey(call, Operation::ReadCluster, MemberQuery::Health).await
    }

    /// Returns each member's diagnostics.
    ///
    /// # Errors
    /// The caller isn't allowed to read diagnostics.
    pub async fn diagnostics(&self, call: &Call) -> Result<Survey<Diagnostics>, Error> {
        self.survey(call, Operation::ReadDiagnostics, MemberQuery::Diagnostics).await
    }

    /// Returns each member's backup status.
    ///
    /// # Errors
    /// The caller isn't allowed to read the cluster status.
    pub async fn backups(&self, call: &Call) -> Result<Survey<Option<BackupStatus>>, Error> {
        self.survey(call, Operation::ReadCluster, MemberQuery::Backups).await
    }

    /// Starts a backup immediately on every member that is configured to save backups.
    ///
    /// # Errors
    /// `backups_not_configured` if no responding member has a backup directory.
    pub async fn start_backup(&self, call: &Call) -> Result<Survey<Option<BackupStatus>>, Error> {
        let reply = self.survey(call, Operation::SaveSnapshot, MemberQuery::BackUpNow).await?;
        if !reply.value.iter().any(|member| matches!(member.answer, Ok(Some(_)))) {
            let detail = "no responding node is configured to save backups: set PEAT_BACKUP_DIR, or download one with `peat-gateway snapshot save`";
            return Err(Error::new(Kind::Conflict, "backups_not_configured", detail));
        }
        // A new backup evicts the oldest one, so the audit log must record who requested it.
        audit_snapshot(&self.rejections, call, "POST /cluster/backups").await;
        Ok(reply)
    }

    async fn survey<T: DeserializeOwned>(
        &self,
        call: &Call,
        operation: Operation,
        query: MemberQuery,
    ) -> Result<Survey<T>, Error> {
        authorize(&call.caller, operation, Resource::Platform)?;
        self.query_all(query).await
    }

    /// Queries only the leader. Returns `None` if there is no valid response.
    pub(crate) async fn query_leader<T: DeserializeOwned>(&self, query: MemberQuery) -> Option<T> {
        let query = serde_json::to_string(&query).ok()?;
        serde_json::from_str(&self.cluster.query_leader(&query, RESPONSE_TIMEOUT).await?).ok()
    }

    /// Queries all members and returns their responses, sorted by member name.
    pub(crate) async fn query_all<T: DeserializeOwned>(
        &self,
        query: impl Serialize,
    ) -> Result<Survey<T>, Error> {
        let query = serde_json::to_string(&query).map_err(Error::internal)?;
        let read = |text: String| {
            serde_json::from_str(&text)
                .map_err(|error| format!("failed to parse the node's response: {error}"))
        };
        let mut members = self.cluster.query_members(&query, RESPONSE_TIMEOUT).await;
        members.sort_by(|one, other| one.name.cmp(&other.name));
        let value = members.into_iter().map(|MemberResponse { node_id, name, answer }| {
            MemberResponse { node_id, name, answer: answer.and_then(read) }
        });
        Ok(Reply { value: value.collect(), index: self.store.applied_index() })
    }
}
