//! Released devices give each update a new actor, and resend the whole history of a latest-only document.

use peat_gateway_mesh::node::profile::{PeatProtocol, PeerProfile};
use peat_gateway_mesh::node::{MeshNode, NodeConfig};
use reqwest::Method;

use super::Fixture;
use crate::support::{self, wait_for};

/// Enough updates for a checkpoint and changes after it, which the next leader then loads.
const BEFORE_TRANSFER: usize = 400;
const UPDATES: usize = 560;

#[test]
fn long_histories_of_released_devices_are_delivered_exactly_across_a_leader_change() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let (fixture, library) = Fixture::start(3).await;
        let config = fixture.config("plugin", PeerProfile::PeatProtocol(PeatProtocol::default()));
        let config = NodeConfig { peers: vec![fixture.gateway.clone()], ..config };
        let plugin = MeshNode::start(config).await.expect("the device starts");
        let full = [(&library, "sensors:library"), (&plugin, "sensors:plugin")];
        let latest_only = [(&library, "tracks:library"), (&plugin, "tracks:plugin")];
        let all = [full, latest_only].concat();

        fixture.update(&all, 0..BEFORE_TRANSFER).await;
        let leader = fixture.cluster.leader().await;
        let api = fixture.cluster.api(leader);
        wait_for("another leader", super::TIMEOUT, || async {
            let response = api.send(Method::POST, "/cluster/transfer", None, &[]).await?;
            if fixture.cluster.leader().await == leader { Err(response.body) } else { Ok(()) }
        })
        .await;
        fixture.update(&all, BEFORE_TRANSFER..UPDATES).await;

        for (device, key) in full {
            fixture.assert_each_change_delivered_once(device, key);
        }
        for (device, key) in all {
            assert_eq!(device.all_change_hashes(key).len(), UPDATES, "{key} keeps its history");
            let events = fixture.events(key);
            let mut previous = None;
            for (sequence, event) in (1..).zip(&events) {
                assert_eq!(event["document_sequence"], sequence, "{event}");
                assert_eq!(event["diverged"], false, "{event}");
                // A resent history is no event, and an older one that arrives late doesn't roll back.
                if event["kind"] == "snapshot" {
                    let reading = event["patches"]["reading"].as_u64();
                    assert!(reading > previous, "after {previous:?}: {event}");
                    previous = reading;
                }
            }
        }
        let completeness = fixture.cluster.any().read("/completeness").await;
        assert_eq!(completeness[0]["gaps"], serde_json::json!([]), "{completeness}");
    });
}
