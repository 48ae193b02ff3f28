//! The desired pods of a StatefulSet.

use std::ops::Range;

use serde_json::Value;

use super::StatefulSet;
use super::client::STATEFUL_SET;
use super::error::ReconcileError;

/// Maximum supported number of replicas. With more, the reconciliation tasks fail and report the reason.
pub(super) const REPLICAS_MAX: u64 = 9;

/// The pods that a StatefulSet's spec requires, whether or not they are running.
pub(super) struct Pods<'s> {
    set: &'s str,
    ordinals: Range<u64>,
}

impl StatefulSet {
    /// Fetches the currently desired pods from the API server.
    pub(super) async fn wanted_pods(&self) -> Result<Pods<'_>, ReconcileError> {
        self.pods_of(&self.client.get(STATEFUL_SET, &self.name).await?)
    }

    /// Returns the desired pods of the StatefulSet object `set`.
    pub(super) fn pods_of(&self, set: &Value) -> Result<Pods<'_>, ReconcileError> {
        let value = &set["spec"]["replicas"];
        let replicas =
            value.as_u64().filter(|replicas| *replicas <= REPLICAS_MAX).ok_or_else(|| {
                ReconcileError::UnsupportedReplicas { replicas: value.clone(), max: REPLICAS_MAX }
            })?;
        let first = set["spec"]["ordinals"]["start"].as_u64().unwrap_or(0);
        Ok(Pods { set: &self.name, ordinals: first..first.saturating_add(replicas) })
    }
}

impl Pods<'_> {
    /// Returns the pod names in ordinal order.
    pub(super) fn names(&self) -> Vec<String> {
        self.ordinals.clone().map(|ordinal| format!("{}-{ordinal}", self.set)).collect()
    }

    /// Returns whether the named pod is outside the desired ordinals. Scaling to zero stops the cluster without
    /// removing any member, and members from outside the StatefulSet are left to the operator.
    pub(super) fn is_scaled_down(&self, name: &str) -> bool {
        !self.ordinals.is_empty()
            && ordinal(self.set, name).is_some_and(|ordinal| !self.ordinals.contains(&ordinal))
    }
}

/// Returns the ordinal in a pod's name, or `None` if the name doesn't belong to the StatefulSet.
pub(super) fn ordinal(set: &str, pod: &str) -> Option<u64> {
    pod.strip_prefix(set)?.strip_prefix('-')?.parse().ok()
}
