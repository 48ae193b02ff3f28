//! The version gate between real nodes: commands that require an upgrade, and completing the upgrade.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::support::{Cluster, TIMEOUT, actor, at_least, wait, write};
use peat_gateway_cluster::{Handle, Leadership, ProposeError, RaiseError};
use peat_gateway_state::command::{CreateFormation, DeleteFormation, Fence, RecordPeers};
use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{
    AuditAction, EnrollmentPolicy, Formation, Peer, PeerDialect, SealedSecret,
};
use peat_gateway_state::version_gates::FIRST_VERSION;
use peat_gateway_state::{Command, Envelope, Outcome, VERSION, query};

fn acme() -> OrgId {
    OrgId::from_trusted("acme")
}

/// Records how a mesh node authenticates. This is leader work that requires version 5.
async fn record_mesh_auth(handle: &Handle) -> Result<Outcome, ProposeError> {
    let fence = match *handle.leadership().borrow() {
        Leadership::Leader { term, epoch } => Fence { term, epoch: Some(epoch) },
        Leadership::Follower => Fence { term: 0, epoch: None },
    };
    let peer = Peer {
        peer_id: "0a".repeat(32),
        addresses: vec!["192.0.2.1:4433".into()],
        last_seen: 1,
        dialect: Some(PeerDialect::Unversioned),
        documents_behind: None,
        link: None,
        uncertified: None,
    };
    let org_id = acme();
    let app_id = AppId::from_trusted("alpha");
    let command = RecordPeers { fence, org_id, app_id, peers: vec![peer] };
    let envelope = Envelope::new(actor(), Command::RecordPeers(command));
    Ok(handle.propose(&envelope, TIMEOUT).await?.outcome)
}

/// Creates a formation of `acme`.
async fn create_formation(handle: &Handle, app: &str, mesh_id: &str) -> Formation {
    let command = Command::CreateFormation(CreateFormation {
        org_id: acme(),
        app_id: AppId::from_trusted(app),
        mesh_id: mesh_id.into(),
        enrollment_policy: EnrollmentPolicy::Open,
        genesis: SealedSecret { envelope: vec![1], record_version: 1 },
        static_peers: Vec::new(),
        enrollment: None,
        shared_port_key: None,
    });
    let committed = handle.propose(&Envelope::new(actor(), command), TIMEOUT).await.unwrap();
    match committed.outcome {
        Outcome::Formation(formation) => formation,
        other => panic!("{other:?}"),
    }
}

/// Returns the formations of `acme` and their slots, ordered by ID, from a node's local state.
fn slots(handle: &Handle) -> Vec<(String, Option<u16>)> {
    let formations = query::formations(&handle.local_view(), &acme(), None, usize::MAX).unwrap();
    let pairs = formations.into_iter().map(|found| (found.app_id.to_string(), found.mesh_slot));
    pairs.collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn command_of_a_new_version_is_proposed_only_after_an_operator_has_finished_the_upgrade() {
    let mut cluster = Cluster::of_three_at(FIRST_VERSION, |_| {}).await;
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
        assert_eq!(handle.cluster_version(), FIRST_VERSION);
        let before = handle.local_status().last_log_index;
        let error = record_mesh_auth(&handle).await.expect_err("the cluster has the first version");
        let ProposeError::TooNew { needed: 5, version: FIRST_VERSION, held_back } = error else {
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
    let error = record_mesh_auth(&leader).await.expect_err("the cluster has the first version");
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
    assert_eq!((raised.from, raised.to), (FIRST_VERSION, VERSION));
    for handle in cluster.running() {
        // A node that hasn't applied the upgrade yet first does a linearizable read. The command passes the
        // gate, and then fails because the formation is missing or the node isn't the leader.
        match record_mesh_auth(&handle).await {
            Ok(Outcome::Rejected(rejection)) => {
                assert_eq!(rejection.code, code::FORMATION_NOT_FOUND)
            }
            Err(ProposeError::NotLeader) => {}
            other => panic!("{other:?}"),
        }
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
    crate::support::initialize_at(&cluster.running(), FIRST_VERSION).await;
    let leader = cluster.handle(cluster.leader().await);
    let upgrade = leader.upgrade(&leader.members(TIMEOUT).await).expect("an upgrade");
    let automatic_in = upgrade.automatic_in.expect("it is automatic");
    assert!(automatic_in > Duration::from_secs(3000), "the longest delay wins: {automatic_in:?}");
    assert_eq!(leader.cluster_version(), FIRST_VERSION);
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
    let mut cluster = Cluster::of_three_at(FIRST_VERSION, |_| {}).await;
    let leader = cluster.handle(cluster.leader().await);
    let lost = cluster.follower().await;
    let lost_id = cluster.handle(lost).node_id();
    cluster.stop(lost).await;
    let others = cluster.running().iter().map(Handle::node_id).collect();
    let held_back = leader.raise_version(actor(), others, TIMEOUT).await.expect_err("one is down");
    let RaiseError::HeldBack(reason) = held_back else { panic!("{held_back}") };
    assert!(reason.contains(&format!("--without {lost_id}")), "{reason}");
    let raised = leader.raise_version(actor(), vec![lost_id], TIMEOUT).await.unwrap();
    assert_eq!((raised.from, raised.to), (FIRST_VERSION, VERSION));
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
async fn upgrade_assigns_formations_permanent_slots_that_match_on_all_nodes() {
    let mut cluster = Cluster::of_three_at(FIRST_VERSION, |_| {}).await;
    let node = cluster.handle(0);
    write(&node, "acme").await.unwrap();
    // Create them in a different order than their IDs.
    for (app, mesh_id) in [("c", "0000000C"), ("a", "0000000A"), ("b", "0000000B")] {
        let formation = create_formation(&node, app, mesh_id).await;
        assert_eq!(formation.mesh_slot, None);
        wait("the next one's time to be later", || {
            let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis();
            if now > formation.created_at.into() { Ok(()) } else { Err(now) }
        })
        .await;
    }
    node.raise_version(actor(), Vec::new(), TIMEOUT).await.unwrap();
    cluster.wait_agreement().await;
    let named = |slots: &[(&str, u16)]| -> Vec<(String, Option<u16>)> {
        slots.iter().map(|(app, slot)| ((*app).to_owned(), Some(*slot))).collect()
    };
    for handle in cluster.running() {
        assert_eq!(slots(&handle), named(&[("a", 1), ("b", 2), ("c", 0)]));
    }

    let delete = DeleteFormation {
        org_id: acme(),
        app_id: AppId::from_trusted("a"),
        expected_revision: None,
        sends_deletions: None,
    };
    let delete = Envelope::new(actor(), Command::DeleteFormation(delete));
    assert_eq!(node.propose(&delete, TIMEOUT).await.unwrap().outcome, Outcome::Done);
    assert_eq!(create_formation(&node, "d", "0000000D").await.mesh_slot, Some(1));
    drop(node);
    for node_index in 0..3 {
        cluster.stop(node_index).await;
        cluster.start(node_index).await;
        cluster.wait_ready().await;
    }
    cluster.wait_agreement().await;
    for handle in cluster.running() {
        assert_eq!(slots(&handle), named(&[("b", 2), ("c", 0), ("d", 1)]));
    }
}
