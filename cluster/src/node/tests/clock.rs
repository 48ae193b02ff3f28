use std::time::Duration;

use peat_gateway_state::query;

use super::{WAIT_TIMEOUT, alarms_are, alarms_seen, leads, other_leads};
use crate::error::ProposeError;
use crate::handle::Handle;
use crate::membership::MembershipCommand;
use crate::support::{Cluster, wait, write};

const HOUR: Duration = Duration::from_secs(3_600);

fn inject(handle: &Handle, offset: Duration) {
    handle.parts.core.clocks.inject(offset);
}

/// Retries a write until a leader accepts it. The rejected attempts had no effect.
async fn write_with_retries(handle: &Handle, name: &str) {
    let end = std::time::Instant::now() + WAIT_TIMEOUT;
    while let Err(error) = write(handle, name).await {
        let nothing = matches!(error, ProposeError::Unavailable(_));
        assert!(nothing && std::time::Instant::now() < end, "{error}");
    }
}

/// Returns a cluster, its leader, a follower whose clock is an hour ahead, and the other follower.
async fn with_a_wrong_follower() -> (Cluster, [usize; 3]) {
    let cluster = Cluster::of_three().await;
    let leader = cluster.leader().await;
    let wrong = (leader + 1) % 3;
    let right = (leader + 2) % 3;
    let handle = cluster.handle(wrong);
    inject(&handle, HOUR);
    alarms_are(&handle, &["clock_wrong"]).await;
    (cluster, [leader, wrong, right])
}

/// Returns the latest timestamp applied on a node.
fn newest_stamp(handle: &Handle) -> u64 {
    query::clock(&handle.local_view()).unwrap().now
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn leader_whose_clock_jumps_timestamps_nothing_and_transfers_leadership() {
    let cluster = Cluster::of_three().await;
    let wrong = cluster.leader().await;
    let handle = cluster.handle(wrong);
    write(&handle, "before").await.unwrap();
    let right = cluster.handle((wrong + 1) % 3);
    inject(&handle, HOUR);
    write_with_retries(&handle, "through-the-wrong-one").await;
    let new = other_leads(&cluster, wrong).await;
    assert!(!leads(&handle));
    let half_an_hour_ms = 1_800_000;
    for running in cluster.running() {
        assert!(newest_stamp(&running) < right.parts.core.clocks.now_ms() + half_an_hour_ms);
    }
    alarms_seen(&cluster.handle(new), &handle, &["clock_wrong"]).await;
    let offset_ms = handle.health().clock_offset_ms.unwrap();
    assert!((half_an_hour_ms..4_000_000).contains(&offset_ms.unsigned_abs()), "{offset_ms}");
    assert_eq!(handle.check_readiness(), Ok(()), "the node still follows and serves");

    inject(&handle, Duration::ZERO);
    alarms_are(&handle, &[]).await;
    // The node may lead again.
    let request = MembershipCommand::Transfer { to: Some(handle.node_id()) };
    cluster.change_members(new, request).await.unwrap();
    wait("it leads", || if leads(&handle) { Ok(()) } else { Err("it doesn't") }).await;
    write_with_retries(&handle, "after").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn follower_with_a_wrong_clock_does_not_become_leader() {
    let (mut cluster, [leader, wrong, right]) = with_a_wrong_follower().await;
    let handle = cluster.handle(wrong);
    cluster.kill(leader);
    assert_eq!(other_leads(&cluster, wrong).await, right);
    write_with_retries(&handle, "after").await;
}

/// It would deny its vote to the only node that may lead.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn follower_with_a_wrong_clock_and_the_longest_log_passes_leadership_on() {
    let (mut cluster, [leader, wrong, right]) = with_a_wrong_follower().await;
    let handle = cluster.handle(wrong);
    cluster.stop(right).await;
    write_with_retries(&cluster.handle(leader), "before").await;
    cluster.kill(leader);
    cluster.start(right).await;
    assert_eq!(other_leads(&cluster, wrong).await, right);
    write_with_retries(&handle, "after").await;
    let right = cluster.handle(right);
    assert!(newest_stamp(&right) < right.parts.core.clocks.now_ms() + 1_800_000);
}
