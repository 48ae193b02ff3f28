use std::time::Duration;

use peat_gateway_state::query;
use peat_gateway_state::query::clock_jump;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::Instant;

use super::{WAIT_TIMEOUT, alarms_are, alarms_seen, leads, other_leads};
use crate::error::ProposeError;
use crate::handle::Handle;
use crate::membership::MembershipCommand;
use crate::support::{Cluster, free_addresses, wait, write};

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

/// Waits until every node has compared its clock with the others', steps all clocks by an hour, and returns whether the
/// cluster records that as a jump.
async fn is_step_a_jump(cluster: &Cluster) -> bool {
    cluster.wait_ready().await;
    wait_for_readings(cluster).await;
    cluster.running().iter().for_each(|handle| inject(handle, HOUR));
    let handle = cluster.handle(cluster.leader().await);
    write_with_retries(&handle, "after-the-step").await;
    cluster.wait_agreement().await;
    clock_jump(&handle.local_view()).unwrap().is_some()
}

async fn wait_for_readings(cluster: &Cluster) {
    for handle in cluster.running() {
        wait("a quorum's clocks are read", || handle.health().clock_offset_ms.ok_or("no round"))
            .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn step_after_a_shutdown_of_all_members_is_not_a_jump() {
    let mut cluster = Cluster::of_three().await;
    (0..3).for_each(|node| cluster.kill(node));
    for config in &cluster.configs {
        crate::support::closed(&config.data_dir).await;
    }
    for node in 0..3 {
        cluster.start(node).await;
    }
    assert!(!is_step_a_jump(&cluster).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn step_after_a_rolling_restart_is_a_jump() {
    let mut cluster = Cluster::of_three().await;
    for node in 0..3 {
        wait_for_readings(&cluster).await;
        cluster.stop(node).await;
        cluster.start(node).await;
        cluster.wait_ready().await;
    }
    assert!(is_step_a_jump(&cluster).await);
}

/// Forwards the connections to `address`, and delays the bytes in each direction.
async fn forward_slowly(address: String, target: String, delay: Duration) {
    let listener = TcpListener::bind(address).await.unwrap();
    while let Ok((client, _)) = listener.accept().await {
        let Ok(server) = TcpStream::connect(&target).await else { continue };
        let (from_client, to_client) = client.into_split();
        let (from_server, to_server) = server.into_split();
        tokio::spawn(copy_slowly(from_client, to_server, delay));
        tokio::spawn(copy_slowly(from_server, to_client, delay));
    }
}

async fn copy_slowly(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, delay: Duration) {
    let (sender, mut in_flight) = tokio::sync::mpsc::channel::<(Instant, Vec<u8>)>(1_024);
    tokio::spawn(async move {
        while let Some((due, bytes)) = in_flight.recv().await {
            tokio::time::sleep_until(due).await;
            if to.write_all(&bytes).await.is_err() {
                return;
            }
        }
    });
    let mut buffer = vec![0; 16_384];
    while let Ok(count @ 1..) = from.read(&mut buffer).await {
        if sender.send((Instant::now() + delay, buffer[..count].to_vec())).await.is_err() {
            return;
        }
    }
}

/// The readings used to time out at 500 ms, so each write waited 1.5 s for a round that never completed.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn clocks_are_compared_across_a_round_trip_of_600_ms() {
    let mut cluster = Cluster::configured(3, |config| {
        let bind = free_addresses(1).remove(0);
        let delay = Duration::from_millis(300);
        tokio::spawn(forward_slowly(config.peer_address.clone(), bind.clone(), delay));
        config.peer_bind = Some(bind);
        config.timing.election_timeout_min = Duration::from_millis(1_200);
        config.timing.election_timeout_max = Duration::from_millis(2_400);
    });
    for node in 0..3 {
        cluster.start(node).await;
    }
    wait_for_readings(&cluster).await;
    for handle in cluster.running() {
        let offset_ms = handle.health().clock_offset_ms.unwrap();
        assert!(offset_ms.unsigned_abs() < 2_000, "{offset_ms}");
    }
}
