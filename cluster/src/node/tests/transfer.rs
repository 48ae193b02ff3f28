use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use super::other_leads;
use crate::membership::MembershipCommand;
use crate::support::{Cluster, has, wait, write};

const CHANGES: usize = 10;
/// Interval between readiness checks of a node. A proxy checks less often.
const POLL_INTERVAL: Duration = Duration::from_micros(200);

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn every_node_stays_ready_and_accepts_writes_during_leadership_transfer() {
    let cluster = Cluster::of_three().await;
    let mut leader = cluster.leader().await;
    write(&cluster.handle(leader), "before").await.unwrap();
    let ended = Arc::new(AtomicBool::new(false));
    let watchers: Vec<_> = (0..3)
        .map(|node| {
            let handle = cluster.handle(node);
            let ended = ended.clone();
            tokio::spawn(async move {
                while !ended.load(Ordering::Relaxed) {
                    assert_eq!(handle.check_readiness(), Ok(()), "node {node}");
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
            })
        })
        .collect();
    for change in 0..CHANGES {
        let request = MembershipCommand::Transfer { to: None };
        cluster.change_members(leader, request).await.unwrap();
        for node in 0..3 {
            write(&cluster.handle(node), &format!("change-{change}-{node}")).await.unwrap();
        }
        leader = other_leads(&cluster, leader).await;
    }
    ended.store(true, Ordering::Relaxed);
    for watcher in watchers {
        watcher.await.unwrap();
    }
}

/// Longer than a former leader may be silent, and than followers wait for a heartbeat.
const SLOW: Duration = Duration::from_millis(2_500);

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn slow_former_leader_still_responds_to_forwarded_proposals() {
    for slow_disk in [false, true] {
        let cluster = Cluster::of_three().await;
        let slow = cluster.leader().await;
        let other = cluster.handle((slow + 1) % 3);
        write(&other, "before").await.unwrap();
        let store = cluster.handle(slow).parts.core.store.clone();
        let hold = store.hold_apply();
        let hold_syncs = slow_disk.then(|| store.syncs().hold());
        let forwarded = tokio::spawn({
            let other = other.clone();
            async move { write(&other, "forwarded").await }
        });
        let arrived = || has(&other.local_view(), "forwarded").then_some(()).ok_or("no");
        wait("a quorum has it", arrived).await;
        cluster.nodes[slow].as_ref().unwrap().transfer_leadership().await;
        other_leads(&cluster, slow).await;
        tokio::time::sleep(SLOW).await;
        drop((hold, hold_syncs));
        forwarded.await.unwrap().unwrap();
    }
}
