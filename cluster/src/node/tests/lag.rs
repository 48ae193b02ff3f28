//! A node that lags behind the other members.

use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use openraft::storage::RaftStateMachine;

use crate::config::ClusterConfig;
use crate::error::ReadIndexError;
use crate::handle::Consistency;
use crate::support::{Cluster, TIMEOUT, has, wait, write};
use crate::transport::snapshot;

/// The number of log entries that a node retains, which is also the number applied between snapshots.
const KEPT: u64 = 20;

fn short_log_retention(config: &mut ClusterConfig) {
    config.timing.snapshot_entries = KEPT;
    config.timing.entries_kept = KEPT;
}

async fn write_many(cluster: &Cluster, through: usize, name: &str) {
    for number in 0..4 * KEPT {
        write(&cluster.handle(through), &format!("{name}-{number}")).await.unwrap();
    }
}

/// Returns a cluster in which the node at the returned index is receiving a snapshot. The snapshot's rows are
/// loaded once the returned guard is dropped.
async fn cluster_loading_snapshot() -> (Cluster, usize, impl Sized + Send) {
    let mut cluster = Cluster::of_three_with(short_log_retention).await;
    let behind = cluster.follower().await;
    cluster.kill(behind);
    let leader = cluster.leader().await;
    write_many(&cluster, leader, "before").await;
    // Either of the other nodes may lead after the restart below.
    let others = [(behind + 1) % 3, (behind + 2) % 3];
    for other in others {
        let log = cluster.handle(other).parts.core.store.clone();
        let first = || if log.log_bounds().first > KEPT { Ok(()) } else { Err(log.log_bounds()) };
        wait("the node has purged entries", first).await;
    }
    // The node starts alone, so that no snapshot arrives before loading is paused.
    others.into_iter().for_each(|other| cluster.kill(other));
    cluster.start(behind).await;
    let hold = cluster.handle(behind).parts.core.store.hold_loading().await;
    for other in others {
        cluster.start(other).await;
    }
    super::alarms_are(&cluster.handle(behind), &["receiving_snapshot"]).await;
    (cluster, behind, hold)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn node_that_was_down_past_log_retention_catches_up_from_a_snapshot() {
    let (cluster, behind, hold) = cluster_loading_snapshot().await;
    drop(hold);
    cluster.wait_agreement().await;
    let node = cluster.handle(behind);
    let applied = node.storage_counts().applied_entries;
    assert!(applied < 4 * KEPT, "{applied} entries were applied: no snapshot was received");
    let view = node.local_view();
    assert!((0..4 * KEPT).all(|number| has(&view, &format!("before-{number}"))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn one_snapshot_suffices_despite_concurrent_writes() {
    let (cluster, behind, hold) = cluster_loading_snapshot().await;
    let leader = cluster.leader().await;
    write_many(&cluster, leader, "meanwhile").await;
    drop(hold);
    cluster.wait_agreement().await;
    assert_eq!(cluster.handle(behind).parts.core.store.generation(), 1);
    // Once no follower needs old entries, the log is purged again.
    write_many(&cluster, leader, "after").await;
    let log = cluster.handle(leader).parts.core.store.clone();
    wait("the leader has purged entries", || match log.log_bounds() {
        bounds if bounds.last - bounds.first <= 3 * KEPT => Ok(()),
        bounds => Err(bounds),
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn node_that_loads_a_snapshot_votes() {
    let (mut cluster, behind, hold) = cluster_loading_snapshot().await;
    let leader = cluster.leader().await;
    cluster.kill(leader);
    // Two nodes are left. The node that is loading a snapshot can vote, but can't accept entries.
    let survivor = 3 - leader - behind;
    let parts = cluster.handle(survivor).parts;
    wait("the other node leads", || {
        let metrics = parts.core.raft.server_metrics();
        let state = metrics.borrow_watched().state;
        if state == ServerState::Leader { Ok(()) } else { Err(state) }
    })
    .await;
    drop((parts, hold));
    cluster.wait_agreement().await;
    write(&cluster.handle(behind), "after").await.unwrap();
}

/// How long a snapshot transfer may make no progress in the test below.
const STALL: Duration = Duration::from_secs(1);

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn snapshot_sender_waits_until_loading_completes() {
    let cluster = Cluster::of_three().await;
    let leader = cluster.leader().await;
    let to = cluster.follower().await;
    write(&cluster.handle(leader), "before").await.unwrap();
    cluster.wait_agreement().await;
    let hold = cluster.handle(to).parts.core.store.hold_loading().await;
    let parts = cluster.handle(leader).parts;
    let peer =
        parts.core.peers.peer(cluster.handle(to).node_id().0, &cluster.configs[to].peer_address);
    let vote = parts.core.raft.metrics().borrow_watched().vote;
    let data = parts.core.store.machine().get_current_snapshot().await.unwrap().unwrap();
    let sent = tokio::spawn(async move { snapshot::send(&peer, &vote, data, STALL).await });
    tokio::time::sleep(3 * STALL).await;
    assert!(!sent.is_finished());
    drop(hold);
    sent.await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn node_with_high_apply_lag_is_not_ready_and_rejects_reads_that_require_fresh_state() {
    let cluster = Cluster::of_three_with(|config| config.writes.apply_lag_max = KEPT).await;
    let leader = cluster.leader().await;
    let behind = cluster.handle(cluster.follower().await);
    let store = behind.parts.core.store.clone();
    let hold = store.hold_apply();
    write_many(&cluster, leader, "org").await;
    wait("the node reports its lag", || match behind.check_readiness() {
        Err(reason) if reason.to_string().contains("not applied here yet") => Ok(()),
        other => Err(other),
    })
    .await;
    let mut new = Consistency { stale: true, max_staleness: Some(TIMEOUT), min_index: 0 };
    // Reads become aware of the lag with the next heartbeat.
    let result = tokio::time::timeout(TIMEOUT, async {
        loop {
            match behind.read(new, Duration::from_millis(100)).await {
                Ok(_) | Err(ReadIndexError::Stale { .. }) => tokio::task::yield_now().await,
                Err(error) => return error,
            }
        }
    });
    let result = result.await.unwrap();
    assert!(matches!(result, ReadIndexError::Behind { .. }), "{result:?}");
    drop(hold);
    // The last heartbeat may be older than the last write.
    new.min_index = cluster.handle(leader).parts.core.store.applied_index();
    let view = behind.read(new, TIMEOUT).await.unwrap();
    assert!(has(&view, &format!("org-{}", 4 * KEPT - 1)));
    cluster.wait_ready().await;
}
