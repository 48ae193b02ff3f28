use std::time::Duration;

use peat_gateway_state::command::{ChangeAccess, DeleteOrganization};
use peat_gateway_state::ids::{OrgId, ScopedId};
use peat_gateway_state::{Command, Envelope, Outcome};

use super::{alarms_are, alarms_seen, other_leads};
use crate::error::ProposeError;
use crate::handle::Handle;
use crate::store::space::Space;
use crate::support::{Cluster, TIMEOUT, actor, has, wait, write};

const FULL: Space = Space { free_bytes: 1 << 20, total_bytes: 1 << 30 };
const ROOMY: Space = Space { free_bytes: 1 << 29, total_bytes: 1 << 30 };

fn inject(handle: &Handle, space: Space) {
    handle.parts.checks.inject_space(space);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn leader_low_on_space_transfers_leadership_to_a_node_with_space() {
    let cluster = Cluster::of_three_with(|_| {}).await;
    let short = cluster.leader().await;
    let handle = cluster.handle(short);
    inject(&handle, FULL);
    let new = other_leads(&cluster, short).await;
    write(&cluster.handle(new), "written").await.unwrap();
    // A single follower that is low on space still forwards writes, and the leader sees its alarm.
    write(&handle, "through-the-short-one").await.unwrap();
    alarms_seen(&cluster.handle(new), &handle, &["no_space"]).await;
    assert_eq!(handle.check_readiness(), Ok(()), "it can serve");
    inject(&handle, ROOMY);
    alarms_are(&handle, &[]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn writes_are_rejected_until_a_quorum_has_space() {
    let cluster = Cluster::of_three_with(|_| {}).await;
    write(&cluster.handle(0), "before").await.unwrap();
    for node_index in 0..2 {
        inject(&cluster.handle(node_index), FULL);
    }
    let mut number = 0;
    for node_index in 0..3 {
        // The leader polls the other nodes periodically, so the rejection may take a while.
        let end = std::time::Instant::now() + super::WAIT_TIMEOUT;
        loop {
            number += 1;
            match write(&cluster.handle(node_index), &format!("org{number}")).await {
                Err(ProposeError::NoSpace(reason)) => {
                    assert!(reason.contains("free"), "{reason}");
                    break;
                }
                other => assert!(std::time::Instant::now() < end, "{other:?}"),
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
    let view = cluster.handle(2).read(Default::default(), TIMEOUT).await.unwrap();
    assert!(has(&view, "before"), "reads continue");
    let org_id = OrgId::parse("before").unwrap();
    let delete =
        Command::DeleteOrganization(DeleteOrganization { org_id, expected_revision: None });
    let deleted = cluster.handle(2).propose(&Envelope::new(actor(), delete), TIMEOUT).await;
    assert!(!matches!(deleted.unwrap().outcome, Outcome::Rejected(_)), "deletions are accepted");
    let revoke = Command::ChangeAccess(Box::new(ChangeAccess::DeleteApiToken(
        ScopedId::parse("leaked").unwrap(),
    )));
    let revoked = cluster.handle(2).propose(&Envelope::new(actor(), revoke), TIMEOUT).await;
    assert!(revoked.is_ok(), "revocations are proposed: {revoked:?}");
    for node_index in 0..2 {
        inject(&cluster.handle(node_index), ROOMY);
    }
    wait("no alarm is left", || {
        let left: Vec<_> = cluster.running().iter().flat_map(super::codes).collect();
        if left.is_empty() { Ok(()) } else { Err(left) }
    })
    .await;
    write(&cluster.handle(0), "after").await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn log_is_purged_by_size_before_reaching_the_entry_limit() {
    const BYTES_MAX: u64 = 8 << 10;
    let cluster =
        Cluster::of_three_with(|config| config.timing.storage.log_bytes_max = BYTES_MAX).await;
    let leader = cluster.handle(cluster.leader().await);
    for number in 0..300 {
        write(&leader, &format!("org{number}")).await.unwrap();
    }
    for handle in cluster.running() {
        wait("the log is short", || {
            let bounds = handle.parts.core.store.log_bounds();
            let bytes = handle.health().log_bytes;
            let short = bounds.first > 1 && bytes <= BYTES_MAX;
            if short { Ok(()) } else { Err((bounds, bytes)) }
        })
        .await;
    }
    cluster.wait_agreement().await;
}
