//! Checks that nodes at the same index have the same state hash (INV-10).
//!
//! Each node fetches the other nodes' state hashes and compares at equal indexes. No leader is
//! needed, and a node evaluates only itself: if a majority of voters disagrees with it, the node goes out of
//! service. Without a majority, every node reports the divergence and scrubs its own data, which
//! exposes a faulty disk.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures_util::future::join_all;
use openraft::async_runtime::WatchReceiver;
use peat_gateway_host::problems::Diagnosis;
use peat_gateway_proto::cluster as proto;
use peat_gateway_state::ids::Hash32;
use tokio_util::sync::CancellationToken;
use tonic::{Response, Status};

use super::checks::Checks;
use super::corruption::take_out_of_service;
use super::scrub::ScrubTrigger;
use crate::alarm_kinds::AlarmKind;
use crate::node::core::SharedCore;
use crate::transport::peers::Peer;

/// Timeout for the other nodes' responses.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// A node's state hashes, by index.
type Hashes = BTreeMap<u64, Hash32>;

/// The result of a comparison for this node.
#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    /// The hashes are equal at all common indexes. Contains the highest such index.
    Equal(Option<u64>),
    /// The majority has a different hash at this index.
    Wrong { index: u64, own: Hash32, majority: Hash32 },
    /// Hashes differ at this index, and no hash has a majority.
    Undecided { index: u64 },
}

/// Compares every `interval` until `shutdown`, or until the node is out of service.
pub(crate) async fn run(
    core: &SharedCore,
    checks: &Checks,
    interval: Duration,
    scrub: ScrubTrigger,
    shutdown: CancellationToken,
) {
    if interval.is_zero() {
        return;
    }
    loop {
        tokio::select! {
            () = shutdown.cancelled() => return,
            () = tokio::time::sleep(interval) => {}
        }
        compare(core, checks, &scrub).await;
        if core.health.has(AlarmKind::Damaged) {
            // The faulty node is known now, so the advice to stop writing no longer applies.
            core.health.clear(AlarmKind::StateDiffers);
            return;
        }
    }
}

async fn compare(core: &SharedCore, checks: &Checks, scrub: &ScrubTrigger) {
    let membership = core.raft.server_metrics().borrow_watched().membership_config.clone();
    let voters: Vec<u64> = membership.voter_ids().collect();
    let own_id = core.node_id().0;
    let queries = membership.nodes().filter(|(node, _)| **node != own_id).map(|(node, member)| {
        let peer = core.peers.peer(*node, &member.peer_address);
        async move {
            let response = tokio::time::timeout(RESPONSE_TIMEOUT, query_hashes(&peer)).await;
            Some((*node, response.ok()?.ok()?))
        }
    });
    let mut known: BTreeMap<u64, Hashes> = join_all(queries).await.into_iter().flatten().collect();
    // The local hashes are read last, so that they extend as far as the other nodes' responses.
    known.insert(own_id, core.store.state_hashes().into_iter().collect());
    match evaluate(own_id, &known, &voters) {
        Verdict::Equal(index) => {
            if let Some(index) = index {
                checks.comparisons.fetch_add(1, Ordering::Relaxed);
                checks.compared_index.fetch_max(index, Ordering::Relaxed);
                core.health.clear(AlarmKind::StateDiffers);
            }
        }
        Verdict::Wrong { index, own, majority } => {
            let reason = format!(
                "its state at index {index} has the hash {own}, but the majority of the voters has {majority}"
            );
            take_out_of_service(core, reason).await;
        }
        Verdict::Undecided { index } => {
            let cause = format!(
                "the nodes' states differ at index {index}, and no majority of voters agrees on one"
            );
            let remedy = "stop writing, preserve all data directories, and ask for help";
            core.health.raise(AlarmKind::StateDiffers, Diagnosis::new(cause, remedy));
            scrub.now();
        }
    }
}

/// Compares the hashes of node `own` with the other nodes' hashes at each common index.
fn evaluate(own: u64, known: &BTreeMap<u64, Hashes>, voters: &[u64]) -> Verdict {
    let quorum = voters.len() / 2 + 1;
    let Some(own_hashes) = known.get(&own) else { return Verdict::Equal(None) };
    let mut newest_equal = None;
    let mut undecided = None;
    for (index, my_hash) in own_hashes.iter().rev() {
        let reported: Vec<_> =
            known.iter().filter_map(|(node, hashes)| Some((*node, *hashes.get(index)?))).collect();
        if reported.len() < 2 {
            continue;
        }
        if reported.iter().all(|(_, hash)| hash == my_hash) {
            newest_equal = newest_equal.or(Some(*index));
            continue;
        }
        let votes = |hash: &Hash32| {
            reported.iter().filter(|(node, other)| voters.contains(node) && other == hash).count()
        };
        match reported.iter().map(|(_, hash)| hash).find(|hash| votes(hash) >= quorum) {
            // Another node has diverged, and will detect that in its own comparison.
            Some(majority) if majority == my_hash => newest_equal = newest_equal.or(Some(*index)),
            Some(majority) => {
                return Verdict::Wrong { index: *index, own: *my_hash, majority: *majority };
            }
            None => undecided = Some(*index),
        }
    }
    match undecided {
        Some(index) => Verdict::Undecided { index },
        None => Verdict::Equal(newest_equal),
    }
}

async fn query_hashes(peer: &Peer) -> Result<Hashes, Status> {
    let mut client = peer.cluster()?;
    let call = peer.request(proto::StateHashesRequest {})?;
    let response = client.state_hashes(call).await.map(Response::into_inner)?;
    let read = |known: proto::IndexedHash| {
        let hash = <[u8; 32]>::try_from(known.hash.as_ref()).ok()?;
        Some((known.index, Hash32(hash)))
    };
    Ok(response.hashes.into_iter().filter_map(read).collect())
}

/// Encodes this node's state hashes for another node.
pub(crate) fn hashes_to_wire(hashes: Vec<(u64, Hash32)>) -> proto::StateHashesResponse {
    let write =
        |(index, hash): (u64, Hash32)| proto::IndexedHash { index, hash: hash.0.to_vec().into() };
    proto::StateHashesResponse { hashes: hashes.into_iter().map(write).collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reported(rows: &[(u64, &[(u64, u8)])]) -> BTreeMap<u64, Hashes> {
        let hashes = |row: &[(u64, u8)]| {
            row.iter().map(|(index, byte)| (*index, Hash32([*byte; 32]))).collect()
        };
        rows.iter().map(|(node, row)| (*node, hashes(row))).collect()
    }

    #[test]
    fn only_the_node_that_disagrees_with_the_majority_is_flagged() {
        let known =
            reported(&[(1, &[(10, 1), (20, 2)]), (2, &[(20, 9)]), (3, &[(20, 2), (30, 3)])]);
        assert!(matches!(evaluate(2, &known, &[1, 2, 3]), Verdict::Wrong { index: 20, .. }));
        assert_eq!(evaluate(1, &known, &[1, 2, 3]), Verdict::Equal(Some(20)));
        assert_eq!(evaluate(3, &known, &[1, 2, 3]), Verdict::Equal(Some(20)));
    }

    #[test]
    fn without_a_majority_every_node_reports_undecided() {
        let known = reported(&[(1, &[(20, 1)]), (2, &[(20, 9)])]);
        for node in [1, 2] {
            assert_eq!(evaluate(node, &known, &[1, 2, 3]), Verdict::Undecided { index: 20 });
        }
    }

    #[test]
    fn learners_are_checked_but_do_not_count_toward_a_majority() {
        let known = reported(&[(1, &[(20, 1)]), (4, &[(20, 9)]), (5, &[(20, 9)]), (2, &[(20, 1)])]);
        assert!(matches!(evaluate(4, &known, &[1, 2, 3]), Verdict::Wrong { index: 20, .. }));
        assert_eq!(evaluate(1, &known, &[1, 2, 3]), Verdict::Equal(Some(20)));
    }

    #[test]
    fn indexes_reported_by_only_one_node_are_ignored() {
        let known = reported(&[(1, &[(10, 1)]), (2, &[(11, 2)]), (3, &[])]);
        assert_eq!(evaluate(1, &known, &[1, 2, 3]), Verdict::Equal(None));
    }
}
