//! What the gateway must not do to a device or its link. (INV-18)

use std::time::Duration;

use peat_gateway_harness::link::Shape;
use peat_gateway_mesh::node::profile::PeerProfile;
use peat_gateway_mesh::node::{Change, MeshNode};
use reqwest::Method;
use serde_json::json;

use super::{FIELD, Site, TIMEOUT, run};
use crate::support::wait_for;

impl Site {
    fn update(&self, key: &str, value: u64) {
        let fields = [("n".to_owned(), value.into())].into_iter().collect();
        self.device.write(&Change::Put { key: key.to_owned(), fields }).expect("written");
    }

    /// Waits for writes of which the device pushes the first to each document, and suppresses those of the next 100 ms.
    async fn update_in_quick_succession(&self, keys: &[&str]) {
        for value in 1..=3 {
            keys.iter().for_each(|key| self.update(key, value));
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        for key in keys {
            self.until_stored(key).await;
        }
    }

    async fn until_traffic(&self, bytes: u64) {
        wait_for("traffic to the device", TIMEOUT, || async {
            let traffic = self.link.traffic();
            if traffic.received >= bytes { Ok(()) } else { Err(format!("{traffic:?}")) }
        })
        .await;
    }
}

#[test]
fn writes_that_fall_into_a_check_arrive() {
    const DOCUMENTS: u64 = 400;
    run(Shape::UNLIMITED, async |site| {
        let key = |number: u64| format!("tracks:{number:04}");
        (0..DOCUMENTS).for_each(|number| site.update(&key(number), 0));
        site.connect().await;
        site.until_checked().await;
        // A list starts a cooldown of 100 ms for every document, so some of these writes are certain to fall into it.
        let writes = async {
            for number in 0..DOCUMENTS {
                site.update(&key(number), 1);
                tokio::time::sleep(Duration::from_millis(25)).await;
            }
        };
        let check = async {
            site.until(&format!("{FIELD}/documents/{}", key(20)), |one| one["content"]["n"] == 1)
                .await;
            let path = format!("{FIELD}/links/check");
            let response = site.api.send(Method::POST, &path, Some(&json!({})), &[]).await;
            assert!(response.expect("a response").status < 300);
        };
        tokio::join!(writes, check);
        site.until_stored(&key(DOCUMENTS - 1)).await;
        site.until_checked().await;
        for number in 0..DOCUMENTS {
            let stored = site.api.read(&format!("{FIELD}/documents/{}", key(number))).await;
            assert_eq!(
                stored["content"]["n"],
                1,
                "{} is old although the formation is complete",
                key(number)
            );
        }
    });
}

/// Returns a fast link whose round trip is too long for a local network.
fn distant_link() -> Shape {
    let mut shape = Shape::radio(1_000_000, 0.0);
    shape.delay = Duration::from_millis(30);
    shape
}

#[test]
fn write_that_closely_follows_another_right_after_a_connect_arrives() {
    run(distant_link(), async |site| {
        // The gateway probes one document anyway, to test the link.
        let offered = ["tracks:1", "tracks:2", "tracks:3"];
        offered.iter().for_each(|key| site.update(key, 0));
        site.connect().await;
        site.until_checked().await;
        site.update_in_quick_succession(&offered).await;
    });
}

/// Until the device has been checked, new documents look like its backlog.
#[test]
fn write_that_closely_follows_a_creation_before_the_first_check_arrives() {
    run(distant_link(), async |site| {
        let offered = ["tracks:1", "tracks:2", "tracks:3"];
        offered.iter().for_each(|key| site.update(key, 0));
        site.connect().await;
        site.until_stored(offered[0]).await;
        site.update_in_quick_succession(&["tracks:4", "tracks:5", "tracks:6"]).await;
    });
}

#[test]
fn reply_that_crosses_a_deletion_creates_no_document() {
    let mut shape = Shape::UNLIMITED;
    shape.delay = Duration::from_millis(300);
    run(shape, async |site| {
        site.put("reports:first", 10);
        site.connect().await;
        site.until_checked().await;
        // One deletion in each phase of an exchange.
        let deleted = (0..8).map(|number| format!("reports:{number}"));
        deleted.clone().for_each(|key| site.put(&key, 10));
        for key in deleted.clone() {
            tokio::time::sleep(shape.delay * 2 / 3).await;
            site.device.write(&Change::DeleteLocally { key }).expect("deleted");
        }
        site.put("reports:last", 10);
        site.until_stored("reports:last").await;
        deleted.for_each(|key| assert_eq!(site.device.document(&key), None, "{key}"));
    });
}

#[test]
fn retired_device_is_not_dialed() {
    run(Shape::UNLIMITED, async |site| {
        site.put("reports:1", 10);
        site.connect().await;
        site.until_checked().await;
        site.disconnect().await;
        site.restart_device_without_peers().await;
        let path = format!("{FIELD}/devices/unit-7");
        let client = site.api.clone();
        let retire = async |is_retired: bool| {
            let body = json!({"retired": is_retired});
            let response = client.send(Method::PATCH, &path, Some(&body), &[]).await;
            assert_eq!(response.expect("a response").status, 200);
        };
        retire(true).await;
        // A new leader dials every device that it expects, before the formation is complete.
        site.cluster.nodes[0].kill();
        site.connect().await;
        site.restart_gateway().await;
        site.until_status("complete").await;
        assert_eq!(site.link.traffic().received, 0);
        retire(false).await;
        site.until_traffic(1).await;
    });
}

#[test]
fn old_identity_is_dialed_once_at_an_address_that_another_device_has_taken() {
    /// A handshake has up to four full packets, and a busy machine may cause their retransmission.
    const DIAL_BYTES_MAX: u64 = 15_000;
    /// Ordinary redials would have made six attempts by then.
    const WATCH_TIME: Duration = Duration::from_secs(12);
    run(Shape::radio(512_000, 0.0), async |site| {
        site.put("reports:1", 10);
        site.connect().await;
        site.until_checked().await;
        site.device.set_online(false).await.expect("the device goes offline");
        site.until_link(|link| link["connected"] == false).await;
        site.config.node_name = "unit-8".into();
        site.restart_device_without_peers().await;
        site.link.reset_traffic();
        site.until_traffic(1200).await;
        tokio::time::sleep(WATCH_TIME).await;
        let traffic = site.link.traffic();
        assert!(traffic.received < DIAL_BYTES_MAX, "{traffic:?}");
    });
}

#[test]
fn device_that_keeps_resending_its_documents_raises_a_problem() {
    run(Shape::radio(2_000_000, 0.0), async |site| {
        // This profile offers all of its latest-only documents every five seconds.
        site.config.peer_profile = PeerProfile::default();
        site.link.set_up(true);
        site.device =
            wait_for("the device's port", TIMEOUT, || MeshNode::start(site.config.clone())).await;
        (0..50).for_each(|number| site.put(&format!("platforms:{number}"), 4000));
        let is_raised = |all: &serde_json::Value| all.to_string().contains("excess_traffic");
        let problems = site.until("/problems", is_raised).await;
        assert!(problems.to_string().contains("unit-7"), "{problems}");
    });
}
