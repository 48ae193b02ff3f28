//! Determines whether a node can be stopped without making the cluster unavailable.

use peat_gateway_api_types::{StopAdvice, StopVerdict};
use peat_gateway_cluster::{NodeStatus, Role};

use crate::cluster::status::ClusterStatus;

/// Maximum lag, in log entries, for a voter to count as healthy. Beyond that, writes would stall until it
/// catches up.
const LAG_ENTRIES_MAX: u64 = 5000;

impl ClusterStatus {
    /// Returns whether a member can be stopped safely now.
    pub fn stop_advice(&self, node: &NodeStatus) -> StopAdvice {
        let voters = self.nodes.iter().filter(|member| member.voter);
        let needed = voters.clone().count() / 2 + 1;
        let others = voters.filter(|voter| voter.node_id != node.node_id);
        let unhealthy: Vec<String> = others.clone().filter_map(unhealthy_reason).collect();
        let left = others.count() - unhealthy.len();
        let count = format!("healthy voters without this node: {left}, needed: {needed}");
        let (verdict, reason) = if !node.reachable {
            (StopVerdict::Stopped, "the node is not responding".to_owned())
        } else if !node.voter {
            (StopVerdict::MayStop, "the node is not a voter".to_owned())
        } else if self.membership.joint {
            (StopVerdict::MustStay, "a membership change is in progress".to_owned())
        } else if left < needed {
            (StopVerdict::MustStay, [unhealthy, vec![count]].concat().join("; "))
        } else if node.role == Role::Leader {
            (
                StopVerdict::HandOnFirst,
                "the node is the leader: transfer leadership, or stop it with SIGTERM, which transfers it"
                    .to_owned(),
            )
        } else {
            (StopVerdict::MayStop, count)
        };
        StopAdvice { verdict, reason }
    }
}

/// Returns the reason that a voter can't be counted toward a quorum, if any.
fn unhealthy_reason(voter: &NodeStatus) -> Option<String> {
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
