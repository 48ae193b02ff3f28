//! Reports the missing members while a node waits for a quorum at startup.
//!
//! A supervisor that starts each node only when the previous one is ready waits indefinitely, because
//! the first node can't become ready alone. This message is the operator's only hint.

use std::time::Duration;

use futures_util::future::join_all;
use openraft::async_runtime::WatchReceiver;
use tokio_util::sync::CancellationToken;

use super::core::Core;
use super::readiness::Readiness;
use crate::raft::Member;

/// Delay before each check for missing members. If all nodes start together, they have elected a
/// leader before the first check.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);

/// Probes the other members until this node has recovered.
pub(super) async fn run(core: &Core, readiness: &Readiness, shutdown: CancellationToken) {
    let probing = async {
        loop {
            tokio::time::sleep(PROBE_INTERVAL).await;
            if readiness.check().is_ok() {
                return;
            }
            let missing = match core.leader_age() {
                Some(_) => None,
                None => missing(core).await,
            };
            readiness.set_waiting_for(missing);
        }
    };
    // Missing members don't matter to a node that is stopping.
    shutdown.run_until_cancelled(probing).await;
}

/// Probes the other voters. Lists the unreachable ones if the rest don't form a quorum.
async fn missing(core: &Core) -> Option<String> {
    let others: Vec<(u64, Member)> = {
        let metrics = core.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let voters = metrics.membership_config.voter_ids();
        voters
            .filter(|voter| *voter != core.node_id().0)
            .filter_map(|voter| Some((voter, metrics.membership_config.get_node(&voter)?.clone())))
            .collect()
    };
    let probes = others.iter().map(|(node_id, member)| async move {
        let probe = core.peers.peer(*node_id, &member.peer_address).check_reachable().await;
        probe.is_err().then_some(member)
    });
    let unreachable: Vec<&Member> = join_all(probes).await.into_iter().flatten().collect();
    describe(&unreachable, others.len() + 1)
}

fn describe(unreachable: &[&Member], voters: usize) -> Option<String> {
    if 2 * (voters - unreachable.len()) > voters {
        return None;
    }
    let named =
        unreachable.iter().map(|member| format!("{} at {}", member.name, member.peer_address));
    Some(format!(
        "this node is waiting for a quorum, and these members are not responding: {}. Start them without \
         waiting for this node to be ready. If their addresses have changed, list the new ones in \
         PEAT_INITIAL_PEERS, PEAT_JOIN or PEAT_DISCOVER",
        named.collect::<Vec<_>>().join(", ")
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_members_are_reported_only_if_there_is_no_quorum_without_them() {
        let member = |name: &str| Member {
            peer_address: format!("{name}.test:7400"),
            http_address: String::new(),
            name: name.to_owned(),
            learner_only: false,
        };
        let two = member("gw-2");
        let three = member("gw-3");
        assert_eq!(describe(&[], 1), None);
        assert_eq!(describe(&[&three], 3), None);
        let missing = describe(&[&two, &three], 3).unwrap();
        assert!(missing.contains("gw-2 at gw-2.test:7400, gw-3 at gw-3.test:7400"), "{missing}");
        assert!(describe(&[&two], 2).is_some());
    }
}
