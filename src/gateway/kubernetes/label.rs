//! Keeps a label on only the leader's pod, so that a plain Service routes devices to the leader.
//!
//! Readiness can't be used for this: a pod has one readiness state, and followers must be ready for the API Service.

use futures_util::future::join_all;
use peat_gateway_cluster::Handle;
use serde_json::json;

use super::client::POD;
use super::error::RequestError;
use super::{StatefulSet, leads, pods};

/// The label that the mesh Service selects. Its value is `true`.
const LABEL: &str = "peat-gateway/leader";

impl StatefulSet {
    /// On the leader, labels this pod and removes the label from the other members' pods.
    ///
    /// The leader does both, because a former leader whose machine lost power can't remove its own label. The
    /// labels are reconciled on every pass, which also corrects a delayed patch from a former leader.
    pub(super) async fn reconcile_label(&self, node: &Handle) -> Result<(), RequestError> {
        if !leads(node) {
            return Ok(());
        }
        let mut names = node.member_names();
        names.retain(|name| pods::ordinal(&self.name, name).is_some());
        join_all(names.iter().map(|pod| self.label(node, pod))).await.into_iter().collect()
    }

    async fn label(&self, node: &Handle, pod: &str) -> Result<(), RequestError> {
        let Some(found) = self.client.find(POD, pod).await? else { return Ok(()) };
        let wanted = (pod == self.pod).then_some("true");
        if found["metadata"]["labels"][LABEL].as_str() == wanted || !leads(node) {
            return Ok(());
        }
        self.client.patch(POD, pod, json!({ "metadata": { "labels": { LABEL: wanted } } })).await
    }
}
