//! Lets the pods of a StatefulSet bootstrap a cluster, but only once.
//!
//! Pods with empty volumes can't distinguish a first installation from the loss of every volume. The leader
//! therefore writes the cluster ID to the ConfigMap `<StatefulSet>-cluster`, and no cluster is bootstrapped
//! while an ID is recorded there.

use peat_gateway_cluster::{Handle, InitialMembers};
use serde_json::json;

use super::client::CONFIG_MAP;
use super::error::{ReconcileError, Remedy as _, RequestError};
use super::{StatefulSet, leads};

/// The ConfigMap key that holds the cluster ID.
pub(super) const KEY: &str = "cluster-id";

impl StatefulSet {
    /// On a new node, determines the initial members. On the leader, records the cluster ID.
    pub(super) async fn reconcile_bootstrap(&self, node: &Handle) -> Result<(), ReconcileError> {
        if leads(node) {
            return Ok(self.record_cluster(node).await?);
        }
        if node.membership().index > 0 || node.leader().is_some() {
            return Ok(());
        }
        let initial_members = self.read_initial_members().await.inspect_err(|error| {
            let awaited = format!("the Kubernetes API: {}", error.describe());
            self.initial_members.send_replace(InitialMembers::Nobody(awaited));
        })?;
        self.initial_members.send_replace(initial_members);
        Ok(())
    }

    async fn read_initial_members(&self) -> Result<InitialMembers, ReconcileError> {
        let names = self.wanted_pods().await?.names();
        Ok(match self.recorded_cluster().await? {
            None => InitialMembers::Named(names),
            Some(cluster) => InitialMembers::Nobody(format!(
                "a member of cluster {cluster}, which this StatefulSet previously created. Bring its volumes back or \
                 restore a backup; to start over with no data, scale to 0, delete all volumes, and remove the key \
                 {KEY} from the ConfigMap {}",
                self.config_map()
            )),
        })
    }

    /// Writes the ID if it is missing or different. Restore and recovery both give the cluster a new ID.
    async fn record_cluster(&self, node: &Handle) -> Result<(), RequestError> {
        let Some(cluster) = node.cluster_id().map(hex::encode) else { return Ok(()) };
        if self.recorded_cluster().await?.as_ref() == Some(&cluster) {
            return Ok(());
        }
        self.client.patch(CONFIG_MAP, &self.config_map(), json!({ "data": { KEY: cluster } })).await
    }

    pub(super) async fn recorded_cluster(&self) -> Result<Option<String>, RequestError> {
        let record = self.client.get(CONFIG_MAP, &self.config_map()).await?;
        Ok(record["data"][KEY].as_str().map(str::to_owned))
    }

    fn config_map(&self) -> String {
        format!("{}-cluster", self.name)
    }
}
