//! Holds back the formations whose endpoints don't fit into their share of the open file limit.
//!
//! The oldest formations run. The choice depends only on the replicated state and the limit, so a restarted
//! node or a new leader with the same limit observes the same formations. A formation that is held back has no
//! task, and is considered again whenever the active formations change. Formations on the shared port use
//! no descriptors of their own, and always run.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use peat_gateway_host::open_files::FileBudget;
use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::record::Formation;

use crate::gaps::Gaps;
use crate::node_state::NodeState;

/// Descriptors that an endpoint uses besides its UDP sockets: a netlink socket that monitors the interfaces.
const ENDPOINT_MONITOR_FILES: u64 = 1;

/// Selects the formations that one leader observes, and reports the others.
pub(crate) struct Admission {
    budget: FileBudget,
    files_per_endpoint: u64,
    gaps: Gaps,
    held_back: usize,
}

impl Admission {
    pub(crate) fn new(observer: &NodeState) -> Self {
        let bind = observer.formations.mesh_addresses().bind;
        Self {
            budget: FileBudget::current(),
            files_per_endpoint: files_per_endpoint(bind),
            gaps: observer.metrics.gaps.clone(),
            held_back: 0,
        }
    }

    /// Returns the active formations that fit, in their original order, and reports the others.
    pub(crate) fn admit(&mut self, mut formations: Vec<Formation>) -> Vec<Formation> {
        let capacity = self.budget.formation_files / self.files_per_endpoint;
        let mut by_age: Vec<_> = formations
            .iter()
            .filter(|formation| !formation.uses_shared_port())
            .map(seniority)
            .collect();
        by_age.sort_unstable();
        let needed = limit_for(by_age.len() as u64 * self.files_per_endpoint);
        let youngest = by_age.into_iter().skip(usize::try_from(capacity).unwrap_or(usize::MAX));
        let held_back: BTreeSet<_> =
            youngest.map(|(_, org, app)| (org.clone(), app.clone())).collect();
        let limit = self.budget.limit;
        if self.held_back == 0 && !held_back.is_empty() {
            tracing::warn!(
                limit,
                needed,
                capacity,
                held_back = held_back.len(),
                "open file limit is too low for all formations; holding back the newest until it is raised"
            );
        } else if self.held_back > 0 && held_back.is_empty() {
            tracing::info!(limit, "all formations fit into the open file limit again");
        }
        self.held_back = held_back.len();
        formations.retain(|one| !held_back.contains(&(one.org_id.clone(), one.app_id.clone())));
        let detail = format!(
            "the leader's open file limit of {limit} allows only {capacity} formations with a dedicated port, so \
             the newest are held back; a limit of {needed} is enough for all"
        );
        self.gaps.hold_back(held_back, &detail);
        formations
    }
}

/// Whether a leader with this node's limit and `bind` address would admit one of the `active` formations.
pub(super) fn fits(bind: SocketAddr, formation: &Formation, active: &[Formation]) -> bool {
    let capacity = FileBudget::current().formation_files / files_per_endpoint(bind);
    let dedicated = active.iter().filter(|one| !one.uses_shared_port());
    let older = dedicated.filter(|one| seniority(one) < seniority(formation)).count();
    formation.uses_shared_port() || (older as u64) < capacity
}

/// Returns the key that sorts formations in the order in which they are admitted.
fn seniority(formation: &Formation) -> (u64, &OrgId, &AppId) {
    (formation.created_at, &formation.org_id, &formation.app_id)
}

/// Returns the number of descriptors that an endpoint keeps open. A wildcard address has a socket for IPv4 and
/// one for IPv6. Both count even on a host without IPv6, so that all nodes select the same formations.
fn files_per_endpoint(bind: SocketAddr) -> u64 {
    ENDPOINT_MONITOR_FILES + if bind.ip().is_unspecified() { 2 } else { 1 }
}

/// Returns the lowest power of two that, as the open file limit, leaves `files` descriptors to formations.
fn limit_for(files: u64) -> u64 {
    let mut limits = (0..u64::BITS).map(|exponent| 1 << exponent);
    limits.find(|limit| FileBudget::of(*limit).formation_files >= files).unwrap_or(u64::MAX)
}
