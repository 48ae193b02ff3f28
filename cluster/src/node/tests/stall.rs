use std::time::{Duration, Instant};

use super::{alarms_are, alarms_seen, leads, other_leads};
use crate::config::ClusterConfig;
use crate::support::{Cluster, at_least, has, wait, write};

fn quick_watchdog(config: &mut ClusterConfig) {
    // Longer than a sync takes on a busy machine, so only the held sync raises the alarm.
    config.timing.storage.stall = Duration::from_millis(1_500);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn leader_with_a_stalled_disk_steps_down_and_serves_again_after_recovery() {
    let cluster = Cluster::of_three_with(quick_watchdog).await;
    let stuck = cluster.leader().await;
    let handle = cluster.handle(stuck);
    write(&handle, "before").await.unwrap();

    let store = handle.parts.core.store.clone();
    let hold = store.syncs().hold();
    // A write is needed to have a sync in flight.
    write(&cluster.handle((stuck + 1) % 3), "meanwhile").await.ok();
    wait("the node reports a stalled disk", || match handle.check_readiness() {
        Err(reason) if reason.to_string().contains("a sync of the data directory") => Ok(()),
        other => Err(other),
    })
    .await;
    let new = other_leads(&cluster, stuck).await;
    assert!(!leads(&handle), "an unhealthy node does no leader work");
    let through_other = write(&cluster.handle(new), "after").await.unwrap();
    alarms_seen(&cluster.handle(new), &handle, &["disk_stalled"]).await;

    drop(hold);
    alarms_are(&handle, &[]).await;
    cluster.wait_ready().await;
    cluster.wait_agreement().await;
    let view =
        handle.read(at_least(through_other.applied_index), super::WAIT_TIMEOUT).await.unwrap();
    assert!(has(&view, "before") && has(&view, "after"));
    write(&handle, "well").await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn follower_with_a_slow_disk_stays_in_contact_with_its_leader() {
    let cluster = Cluster::of_three().await;
    let leader = cluster.leader().await;
    let slow = cluster.handle(cluster.follower().await);
    let store = slow.parts.core.store.clone();
    let hold = store.syncs().hold();
    write(&cluster.handle(leader), "meanwhile").await.unwrap();
    // Longer than a leader may be silent.
    let end = Instant::now() + cluster.configs[0].timing.election_timeout_max * 4;
    while Instant::now() < end {
        assert_eq!(slow.check_readiness(), Ok(()));
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    drop(hold);
    cluster.wait_agreement().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn follower_with_a_stalled_disk_does_not_affect_other_nodes() {
    let cluster = Cluster::of_three_with(quick_watchdog).await;
    let leader = cluster.leader().await;
    let stuck = cluster.follower().await;
    let handle = cluster.handle(stuck);
    let term = handle.local_status().term;
    let store = handle.parts.core.store.clone();
    let hold = store.syncs().hold();
    for number in 0..20 {
        write(&cluster.handle(leader), &format!("org{number}")).await.unwrap();
    }
    alarms_are(&handle, &["disk_stalled"]).await;
    assert!(handle.check_readiness().is_err());
    assert!(leads(&cluster.handle(leader)));
    drop(hold);
    cluster.wait_ready().await;
    cluster.wait_agreement().await;
    assert_eq!(cluster.handle(leader).local_status().term, term, "no election was held");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn leader_whose_database_stops_writes_steps_down_and_serves_again_after_recovery() {
    let cluster = Cluster::of_three_with(quick_watchdog).await;
    let stuck = cluster.leader().await;
    let handle = cluster.handle(stuck);
    write(&handle, "before").await.unwrap();
    let store = handle.parts.core.store.clone();
    store.stop_writes(true);
    alarms_are(&handle, &["storage_stalled"]).await;
    assert!(handle.check_readiness().is_err());
    let new = other_leads(&cluster, stuck).await;
    write(&cluster.handle(new), "after").await.unwrap();

    store.stop_writes(false);
    alarms_are(&handle, &[]).await;
    cluster.wait_ready().await;
    cluster.wait_agreement().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn failed_compaction_raises_an_alarm() {
    let cluster = Cluster::of_three().await;
    let handle = cluster.handle(cluster.follower().await);
    let store = handle.parts.core.store.clone();
    // Files that overlap must be rewritten, and not just moved to another level.
    for name in ["first", "second"] {
        write(&handle, name).await.unwrap();
        cluster.wait_agreement().await;
        store.flush_now();
    }
    store.fail_compaction();
    wait("the alarm", || {
        let codes = super::codes(&handle);
        if codes.iter().any(|code| code == "storage_error") { Ok(()) } else { Err(codes) }
    })
    .await;
}
