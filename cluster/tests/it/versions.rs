//! The version gate between real nodes: commands that require an upgrade, and completing the upgrade.

use std::time::Duration;

use crate::support::{Cluster, TIMEOUT, actor, at_least, wait, write};
use peat_gateway_cluster::{Handle, ProposeError, RaiseError};
use peat_gateway_state::command::{ChangeSecuritySettings, Command};
use peat_gateway_state::record::AuditAction;
use peat_gateway_state::version_gates::{FIRST_VERSION, FLOOR_VERSION};
use peat_gateway_state::{Envelope, Outcome, VERSION, query};

/// Proposes a command that requires the latest version.
async fn propose_latest(handle: &Handle) -> Result<Outcome, ProposeError> {
    let command = ChangeSecuritySettings { changes: Vec::new(), encrypted_keys: Some(Vec::new()) };
    let envelope = Envelope::new(actor(), Command::ChangeSecuritySettings(command));
    Ok(handle.propose(&envelope, TIMEOUT).await?.outcome)
}

#[tokio::test(flavor = "multi_thread")]
async fn command_of_a_new_version_is_proposed_only_after_an_operator_has_finished_the_upgrade() {
    let mut cluster = Cluster::of_three_at(FLOOR_VERSION, |_| {}).await;
    // A node that hasn't applied the initialization doesn't know of a version to upgrade.
    cluster.wait_agreement().await;
    let members = cluster.handle(0).members(TIMEOUT).await;
    let upgrade = cluster.handle(0).upgrade(&members).expect("an upgrade");
    assert_eq!((upgrade.to, upgrade.held_back_by.len()), (VERSION, 0));
    let wait_s = upgrade.automatic_in.expect("it is automatic").as_secs();
    assert!((80_000..=86_400).contains(&wait_s), "{wait_s}");

    for node_index in 0..3 {
        let handle = cluster.handle(node_index);
        cluster.wait_agreement().await;
        assert_eq!(handle.cluster_version(), FLOOR_VERSION);
        let before = handle.local_status().last_log_index;
        let error = propose_latest(&handle).await.expect_err("the cluster has the earlier version");
        let ProposeError::TooNew { needed: VERSION, version: FLOOR_VERSION, held_back } = error
        else {
            panic!("{error}")
        };
        assert!(held_back.contains("cluster upgrade"), "{held_back}");
        assert_eq!(handle.local_status().last_log_index, before, "it was proposed");
        // Commands of the cluster's current version still work.
        write(&handle, &format!("org{node_index}")).await.unwrap();
    }

    // A member that is down blocks the upgrade, and the error names that member.
    let follower = cluster.follower().await;
    let name = cluster.configs[follower].name.clone();
    let leader = cluster.handle(cluster.leader().await);
    cluster.stop(follower).await;
    let held_back =
        leader.raise_version(actor(), Vec::new(), TIMEOUT).await.expect_err("one is down");
    let RaiseError::HeldBack(reason) = held_back else { panic!("{held_back}") };
    assert!(reason.contains(&name) && reason.contains("down"), "{reason}");
    let error = propose_latest(&leader).await.expect_err("the cluster has the earlier version");
    assert!(error.to_string().contains(&name), "{error}");
    cluster.start(follower).await;
    cluster.wait_ready().await;

    // A follower forwards the request to the leader.
    let follower = cluster.handle(cluster.follower().await);
    let raised = loop {
        match follower.raise_version(actor(), Vec::new(), TIMEOUT).await {
            Ok(raised) => break raised,
            // A member has just restarted, and counts as down until it responds.
            Err(RaiseError::HeldBack(_)) => tokio::time::sleep(Duration::from_millis(50)).await,
            Err(error) => panic!("{error}"),
        }
    };
    assert_eq!((raised.from, raised.to), (FLOOR_VERSION, VERSION));
    for handle in cluster.running() {
        // A node that hasn't applied the upgrade yet first does a linearizable read.
        assert_eq!(propose_latest(&handle).await.unwrap(), Outcome::Done);
        handle.read(at_least(raised.applied_index), TIMEOUT).await.unwrap();
        assert_eq!(handle.cluster_version(), VERSION);
        assert_eq!(handle.upgrade(&handle.members(TIMEOUT).await), None);
    }
    let again = follower.raise_version(actor(), Vec::new(), TIMEOUT).await.unwrap();
    assert_eq!((again.from, again.to), (VERSION, VERSION));
    let entries = query::audit_entries(&follower.local_view(), None, None, usize::MAX).unwrap();
    let raises: Vec<_> =
        entries.iter().filter(|entry| entry.action == AuditAction::RaiseVersion).collect();
    assert_eq!(raises.len(), 1, "{raises:?}");
    assert_eq!(raises[0].actor, actor(), "the operator appears in the audit log");
    cluster.wait_agreement().await;
    for config in &cluster.configs {
        wait("the directory is closed to older builds", || {
            let text = std::fs::read_to_string(config.data_dir.join("FORMAT")).unwrap();
            let marked = text.contains(&format!("format 3\ncluster version {VERSION}\n"));
            if marked { Ok(()) } else { Err(text) }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn upgrade_is_finished_without_an_operator_once_every_member_agrees() {
    let delays = [Duration::ZERO, Duration::ZERO, Duration::from_secs(3600)];
    let mut cluster = Cluster::configured(3, |_| {});
    for (config, delay) in cluster.configs.iter_mut().zip(delays) {
        config.timing.upgrade_delay = delay;
    }
    for node_index in 0..3 {
        cluster.start(node_index).await;
    }
    cluster.wait_ready().await;
    crate::support::initialize_at(&cluster.running(), FLOOR_VERSION).await;
    let leader = cluster.handle(cluster.leader().await);
    let upgrade = leader.upgrade(&leader.members(TIMEOUT).await).expect("an upgrade");
    let automatic_in = upgrade.automatic_in.expect("it is automatic");
    assert!(automatic_in > Duration::from_secs(3000), "the longest delay wins: {automatic_in:?}");
    assert_eq!(leader.cluster_version(), FLOOR_VERSION);
    // A handle keeps its node's data directory open, and the leader may be the node that stops.
    drop(leader);

    cluster.configs[2].timing.upgrade_delay = Duration::ZERO;
    cluster.stop(2).await;
    cluster.start(2).await;
    for handle in cluster.running() {
        wait("the version is raised", || match handle.cluster_version() {
            VERSION => Ok(()),
            other => Err(other),
        })
        .await;
    }
    cluster.wait_agreement().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn upgrade_excludes_a_lost_member_by_id_but_never_one_that_responds() {
    let mut cluster = Cluster::of_three_at(FLOOR_VERSION, |_| {}).await;
    let leader = cluster.handle(cluster.leader().await);
    let lost = cluster.follower().await;
    let lost_id = cluster.handle(lost).node_id();
    cluster.stop(lost).await;
    let others = cluster.running().iter().map(Handle::node_id).collect();
    let held_back = leader.raise_version(actor(), others, TIMEOUT).await.expect_err("one is down");
    let RaiseError::HeldBack(reason) = held_back else { panic!("{held_back}") };
    assert!(reason.contains(&format!("--without {lost_id}")), "{reason}");
    let raised = leader.raise_version(actor(), vec![lost_id], TIMEOUT).await.unwrap();
    assert_eq!((raised.from, raised.to), (FLOOR_VERSION, VERSION));
    // The member wasn't lost after all, and its build supports the version.
    cluster.start(lost).await;
    cluster.wait_ready().await;
    cluster.wait_agreement().await;
    assert_eq!(cluster.handle(lost).cluster_version(), VERSION);
}

#[tokio::test(flavor = "multi_thread")]
async fn new_cluster_starts_at_the_highest_version_that_all_members_support() {
    let mut cluster = Cluster::configured(3, |_| {});
    for node_index in 0..3 {
        cluster.start(node_index).await;
    }
    cluster.wait_ready().await;
    let leader = cluster.handle(cluster.leader().await);
    assert_eq!(leader.max_common_version(TIMEOUT).await, Ok(VERSION));
    let follower = cluster.follower().await;
    cluster.stop(follower).await;
    let missing = leader.max_common_version(TIMEOUT).await.expect_err("one is down").to_string();
    assert!(missing.contains(&cluster.configs[follower].name), "{missing}");
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_below_the_floor_is_raised_to_it_even_while_a_member_is_down() {
    let mut cluster = Cluster::configured(3, |_| {});
    for node_index in 0..3 {
        cluster.start(node_index).await;
    }
    cluster.wait_ready().await;
    let down = cluster.follower().await;
    cluster.stop(down).await;
    crate::support::initialize_at(&cluster.running(), FIRST_VERSION).await;
    for handle in cluster.running() {
        handle.wait_for_migration().await;
    }
    let leader = cluster.handle(cluster.leader().await);
    assert_eq!(leader.cluster_version(), FLOOR_VERSION);
    drop(leader);
    cluster.start(down).await;
    for handle in cluster.running() {
        wait("the version is raised", || match handle.cluster_version() {
            FLOOR_VERSION => Ok(()),
            other => Err(other),
        })
        .await;
    }
    cluster.wait_agreement().await;
}
