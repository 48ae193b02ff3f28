//! Disk rollback: an old copy of the data directory replaces the current one.

use std::fs;
use std::path::PathBuf;
use std::pin::pin;
use std::time::Duration;

use crate::support::{Cluster, TIMEOUT, closed, copy_directory, has, wait, write};
use futures_util::FutureExt;
use peat_gateway_cluster::{Consistency, MembershipCommand, Role};

/// Longer than the interval at which a starting node queries the members.
const STARTUP_PAUSE: Duration = Duration::from_millis(300);

/// A cluster whose second follower has stopped, and a copy of the first follower's data directory from before
/// the last writes.
struct Prepared {
    cluster: Cluster,
    leader: usize,
    rolled_back: usize,
    away: usize,
    copy: PathBuf,
}

/// Copies a follower's disk, then writes while only the leader and that follower run.
async fn prepared() -> Prepared {
    let mut cluster = Cluster::of_three().await;
    let leader = cluster.leader().await;
    let rolled_back = (leader + 1) % 3;
    let away = (leader + 2) % 3;
    write(&cluster.handle(leader), "early").await.unwrap();
    cluster.stop(rolled_back).await;
    let data_dir = cluster.configs[rolled_back].data_dir.clone();
    closed(&data_dir).await;
    let copy = data_dir.with_extension("copy");
    copy_directory(&data_dir, &copy);
    cluster.start(rolled_back).await;
    cluster.wait_ready().await;
    cluster.stop(away).await;
    for number in 0..20 {
        write(&cluster.handle(leader), &format!("late{number}")).await.unwrap();
    }
    Prepared { cluster, leader, rolled_back, away, copy }
}

impl Prepared {
    /// Replaces the data directory with the old copy.
    async fn restore_copy(&mut self) {
        self.cluster.stop(self.rolled_back).await;
        let data_dir = &self.cluster.configs[self.rolled_back].data_dir;
        closed(data_dir).await;
        fs::remove_dir_all(data_dir).unwrap();
        fs::rename(&self.copy, data_dir).unwrap();
    }

    /// Starts the former leader with a pause at every step, during which the other nodes query it. It must not
    /// respond before it has read what they acknowledged.
    async fn start_leader_slowly(&mut self) {
        let mut start = pin!(self.cluster.start(self.leader));
        while start.as_mut().now_or_never().is_none() {
            tokio::time::sleep(STARTUP_PAUSE).await;
        }
    }

    /// Waits until the node reports that it is out of service, and checks the reason.
    async fn wait_out_of_service(&self) {
        let handle = self.cluster.handle(self.rolled_back);
        let reason = wait("the node is out of service", || {
            let alarms = handle.health().alarms;
            let corrupt = alarms.iter().find(|alarm| alarm.code == "damaged");
            corrupt.map(|alarm| alarm.detail.clone()).ok_or_else(|| handle.check_readiness())
        })
        .await;
        assert!(reason.contains("rolled back"), "{reason}");
        assert!(reason.contains("move its data aside, and let it join again"), "{reason}");
        assert!(handle.check_readiness().unwrap_err().to_string().contains("rolled back"));
    }

    async fn assert_nothing_lost(&self) {
        let handle = self.cluster.handle(self.away);
        let view = handle.read(Consistency::default(), TIMEOUT).await.unwrap();
        for number in 0..20 {
            assert!(has(&view, &format!("late{number}")), "late{number} is lost");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_with_a_rolled_back_disk_goes_out_of_service_without_affecting_others() {
    let mut prepared = prepared().await;
    prepared.restore_copy().await;
    prepared.cluster.start(prepared.rolled_back).await;
    prepared.wait_out_of_service().await;
    // The leader is unchanged, and the third node catches up after its return.
    let leading = prepared.cluster.handle(prepared.leader);
    prepared.cluster.start(prepared.away).await;
    wait("the third node is ready", || prepared.cluster.handle(prepared.away).check_readiness())
        .await;
    prepared.assert_nothing_lost().await;
    assert_eq!(leading.local_status().role, Role::Leader);
    write(&leading, "later").await.unwrap();

    // Restart before the removal, because a node that knows of its removal fails for that reason instead.
    let node = prepared.cluster.handle(prepared.rolled_back).node_id();
    prepared.cluster.stop(prepared.rolled_back).await;
    closed(&prepared.cluster.configs[prepared.rolled_back].data_dir).await;
    let started =
        peat_gateway_cluster::Node::start(prepared.cluster.configs[prepared.rolled_back].clone());
    let error = started.await.err().unwrap().to_string();
    assert!(error.contains("rolled back"), "{error}");

    // Follow the alarm's advice: remove the node, and join with an empty directory.
    let remove = MembershipCommand::Remove { node, forced: None };
    prepared.cluster.change_members(prepared.leader, remove).await.unwrap();
    prepared.cluster.join(&[prepared.leader]).await;
    prepared.cluster.wait_members(3, 0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn node_with_a_copied_disk_does_not_vote_until_all_members_confirm_it() {
    let mut prepared = prepared().await;
    prepared.restore_copy().await;
    // Only the leader knows of the last writes, and is killed before the other nodes return.
    prepared.cluster.kill(prepared.leader);
    closed(&prepared.cluster.configs[prepared.leader].data_dir).await;
    prepared.cluster.start(prepared.rolled_back).await;
    prepared.cluster.start(prepared.away).await;
    let waits = wait("the copy waits for the third node", || {
        let reason = prepared
            .cluster
            .handle(prepared.rolled_back)
            .check_readiness()
            .unwrap_err()
            .to_string();
        if reason.contains("is a copy") { Ok(reason) } else { Err(reason) }
    })
    .await;
    let missing = &prepared.cluster.configs[prepared.leader].peer_address;
    assert!(waits.contains(missing), "{waits}");
    let early = write(&prepared.cluster.handle(prepared.away), "early").await;
    assert!(early.is_err(), "two nodes missing acknowledged writes accepted a write: {early:?}");

    prepared.start_leader_slowly().await;
    prepared.wait_out_of_service().await;
    prepared.assert_nothing_lost().await;
}
