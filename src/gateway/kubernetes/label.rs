//! Keeps a label on the leader's pod and on no other, so that a plain Service leads devices to the leader.
//!
//! Readiness can't do this job: a pod has one readiness, and followers must be ready for the API's Service.

use futures_util::future::join_all;
use peat_gateway_cluster::Handle;
use serde_json::json;

use super::client::POD;
use super::{StatefulSet, leads, pods};

/// The label that the Service of meshes selects; its value is `true`.
const LABEL: &str = "peat-gateway/leader";

impl StatefulSet {
    /// Has the leader label its own pod and take the label off the other members' pods.
    ///
    /// The leader does both, because a former leader whose machine lost power can't take its own label off. The labels
    /// are compared at each turn, which mends a former leader's patch that arrived late.
    pub(super) async fn mind_label(&self, node: &Handle) -> Result<(), String> {
        if !leads(node) {
            return Ok(());
        }
        let mut names = node.member_names();
        names.retain(|name| pods::ordinal(&self.name, name).is_some());
        join_all(names.iter().map(|pod| self.label(node, pod))).await.into_iter().collect()
    }

    async fn label(&self, node: &Handle, pod: &str) -> Result<(), String> {
        let Some(found) = self.client.find(POD, pod).await? else { return Ok(()) };
        let wanted = (pod == self.pod).then_some("true");
        if found["metadata"]["labels"][LABEL].as_str() == wanted || !leads(node) {
            return Ok(());
        }
        self.client.patch(POD, pod, json!({ "metadata": { "labels": { LABEL: wanted } } })).await
    }
}
