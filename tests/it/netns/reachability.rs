//! One node can't reach what the others can: the leader, the sinks or the devices (INV-17).

use std::time::{Duration, Instant};

use serde_json::json;

use super::{TIMEOUT, leader_of, scenario, start};
use crate::support::cluster::Cluster;
use crate::support::deliveries::create_file_and_webhook;
use crate::support::device_fleet::DeviceFleet;
use crate::support::net::{CLIENT, Network};
use crate::support::webhook::Receiver;
use crate::support::{POLL_INTERVAL, wait_for};

/// Longer than the leader takes to collect the evidence for a transfer.
const EVIDENCE_TIME: Duration = Duration::from_secs(20);

#[test]
fn a_follower_that_cannot_dial_the_leader_is_unready_and_says_why() {
    let test = "a_follower_that_cannot_dial_the_leader_is_unready_and_says_why";
    scenario(&format!("{}::{test}", module_path!()), 3, |network| async move {
        let cluster = start(&network, |_| {}).await;
        let (leader, _) = leader_of(&cluster, &[1, 2, 3]).await;
        let follower = leader % 3 + 1;
        let api = cluster.api(follower - 1);
        network.block_port(follower, leader, cluster.nodes[leader - 1].peer_port);
        wait_for("the follower to report the cause", TIMEOUT, || async {
            let response = api.get("/readyz").await?;
            let is_reported =
                response.status == 503 && response.body.contains("can't connect to it");
            if is_reported { Ok(()) } else { Err(format!("{response:?}")) }
        })
        .await;
        network.run_in(follower, &["nft", "flush", "ruleset"], "");
        api.create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
        wait_for("the follower to be ready", TIMEOUT, || api.get_json("/readyz")).await;
    });
}

pub(super) async fn wait_for_events(receiver: &Receiver, count: usize) {
    wait_for(&format!("{count} events"), TIMEOUT, || async {
        let events = receiver.events().len();
        if events >= count { Ok(()) } else { Err(events) }
    })
    .await;
}

/// Checks that the leader and its term stay the same for longer than a transfer takes.
pub(super) async fn leadership_stays(cluster: &Cluster, nodes: &[usize]) {
    let first = leader_of(cluster, nodes).await;
    let began = Instant::now();
    while began.elapsed() < EVIDENCE_TIME {
        assert_eq!(leader_of(cluster, nodes).await, first);
        tokio::time::sleep(10 * POLL_INTERVAL).await;
    }
}

#[test]
fn leadership_moves_once_to_a_node_that_reaches_the_sink_and_never_for_what_no_node_reaches() {
    let test =
        "leadership_moves_once_to_a_node_that_reaches_the_sink_and_never_for_what_no_node_reaches";
    scenario(&format!("{}::{test}", module_path!()), 3, |network| async move {
        let cluster = start(&network, Cluster::relax_timeouts).await;
        let any = cluster.any();
        let host = Network::client();
        let receiver = Receiver::start_at(&host).await;
        let dead = Receiver::start_at(&host).await;
        let fleet = DeviceFleet::start_at(&any, &host, 1, 0, 1).await;
        create_file_and_webhook(&any, &receiver).await;
        let sink = json!({ "sink_type": { "Webhook": { "url": dead.url } } });
        any.create("/orgs/acme/sinks", &sink).await;
        drop(dead);
        fleet.put("sensors:one", 1);
        wait_for_events(&receiver, 1).await;
        // The second event waits in the journal, while the only device goes offline.
        receiver.hold_after(1);
        fleet.put("sensors:two", 2);
        wait_for("the second event", TIMEOUT, || async {
            (receiver.waiting() > 0).then_some(()).ok_or("none")
        })
        .await;
        fleet.kill().await;
        leadership_stays(&cluster, &[1, 2, 3]).await;

        let (old, term) = leader_of(&cluster, &[1, 2, 3]).await;
        let others: Vec<_> = (1..=3).filter(|node| *node != old).collect();
        network.partition(&[old], &[CLIENT]);
        assert_eq!(leader_of(&cluster, &others).await.1, term + 1);
        receiver.release();
        wait_for_events(&receiver, 2).await;
        leadership_stays(&cluster, &others).await;
    });
}
