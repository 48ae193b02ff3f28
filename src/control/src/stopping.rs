//! Whether a node may be stopped now without stopping the cluster.

use peat_gateway_cluster::{NodeStatus, Role};
use serde::Serialize;
use utoipa::ToSchema;

use super::status::ClusterStatus;

/// A voter that lacks more log entries than this doesn't count, because writes would wait for the voter to catch up.
const LAG_ENTRIES_MAX: u64 = 5000;

/// Whether a node may be stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum StopVerdict {
    /// The cluster goes on without the node.
    MayStop,
    /// The cluster can do without the node, but the node leads: transfer leadership first.
    HandOnFirst,
    /// The cluster needs the node.
    MustStay,
    /// The node doesn't answer.
    Stopped,
}

/// Whether a node may be stopped, and why. Holds for one node at a time.
#[derive(Debug, Serialize, ToSchema)]
pub struct StopAdvice {
    /// Whether the node may be stopped now.
    pub verdict: StopVerdict,
    /// The reason for the verdict, in a sentence.
    pub reason: String,
}

impl ClusterStatus {
    /// Says whether one of the members may be stopped now.
    pub fn stop_advice(&self, node: &NodeStatus) -> StopAdvice {
        let voters = self.nodes.iter().filter(|member| member.voter);
        let needed = voters.clone().count() / 2 + 1;
        let others = voters.filter(|voter| voter.node_id != node.node_id);
        let unfit: Vec<String> = others.clone().filter_map(unfitness).collect();
        let left = others.count() - unfit.len();
        let count = format!("healthy voters without this node: {left}, needed: {needed}");
        let (verdict, reason) = if !node.reachable {
            (StopVerdict::Stopped, "the node doesn't answer".to_owned())
        } else if !node.voter {
            (StopVerdict::MayStop, "the node has no vote".to_owned())
        } else if self.membership.joint {
            (StopVerdict::MustStay, "a change of members is under way".to_owned())
        } else if left < needed {
            (StopVerdict::MustStay, [unfit, vec![count]].concat().join("; "))
        } else if node.role == Role::Leader {
            (
                StopVerdict::HandOnFirst,
                "the node leads: hand on leadership, or stop it with SIGTERM, which does so"
                    .to_owned(),
            )
        } else {
            (StopVerdict::MayStop, count)
        };
        StopAdvice { verdict, reason }
    }
}

/// Says why a majority can't count on a voter.
fn unfitness(voter: &NodeStatus) -> Option<String> {
    let name = &voter.name;
    if voter.role == Role::Down {
        return Some(format!("{name} is down"));
    }
    if let Some(alarm) = voter.alarms.first() {
        return Some(format!("{name} has the alarm {}", alarm.code));
    }
    voter
        .lag
        .filter(|lag| *lag > LAG_ENTRIES_MAX)
        .map(|lag| format!("{name} is {lag} entries behind"))
}
