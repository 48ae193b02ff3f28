//! Which pods a StatefulSet is to have.

use std::ops::Range;

use super::StatefulSet;
use super::client::STATEFUL_SET;

/// Most replicas that are followed; with more, the duties fail and say so.
const REPLICAS_MAX: u64 = 9;

/// The pods that a StatefulSet's specification asks for, whether or not they run.
pub(super) struct Pods<'s> {
    set: &'s str,
    ordinals: Range<u64>,
}

impl StatefulSet {
    /// Asks the API server which pods are wanted now.
    pub(super) async fn wanted_pods(&self) -> Result<Pods<'_>, String> {
        let set = self.client.get(STATEFUL_SET, &self.name).await?;
        let said = &set["spec"]["replicas"];
        let replicas =
            said.as_u64().filter(|replicas| *replicas <= REPLICAS_MAX).ok_or_else(|| {
                format!("the StatefulSet has {said} replicas; scale it to {REPLICAS_MAX} at most")
            })?;
        let first = set["spec"]["ordinals"]["start"].as_u64().unwrap_or(0);
        Ok(Pods { set: &self.name, ordinals: first..first.saturating_add(replicas) })
    }
}

impl Pods<'_> {
    /// Returns the pods' names, the lowest ordinal first.
    pub(super) fn names(&self) -> Vec<String> {
        self.ordinals.clone().map(|ordinal| format!("{}-{ordinal}", self.set)).collect()
    }

    /// Whether the name is that of a pod beyond the replicas. Zero replicas stop a cluster and scale nobody away; a
    /// member from outside the StatefulSet is an operator's business.
    pub(super) fn is_scaled_away(&self, name: &str) -> bool {
        !self.ordinals.is_empty()
            && ordinal(self.set, name).is_some_and(|ordinal| !self.ordinals.contains(&ordinal))
    }
}

/// Returns the number at the end of a pod's name; `None` where the StatefulSet has no pod of that name.
pub(super) fn ordinal(set: &str, pod: &str) -> Option<u64> {
    pod.strip_prefix(set)?.strip_prefix('-')?.parse().ok()
}
