//! Devices that behave like peat-node, behind slow links that come and go. The tests judge bytes and progress, which
//! don't depend on how busy the machine is.

mod harm;

use std::net::SocketAddr;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_harness::link::{Shape, ShapedLink};
use peat_gateway_mesh::credentials::Credentials;
use peat_gateway_mesh::endpoint::PeerAddress;
use peat_gateway_mesh::node::profile::{PeatMesh, PeerProfile};
use peat_gateway_mesh::node::{Change, MeshNode, NodeConfig};
use reqwest::Method;
use serde_json::{Value, json};

use crate::support::api::Api;
use crate::support::cluster::Cluster;
use crate::support::{self, cli, wait_for};

const TIMEOUT: Duration = Duration::from_secs(300);
const FIELD: &str = "/orgs/acme/formations/field";

/// One gateway node with a formation, and a device behind a link that is still down.
struct Site {
    cluster: Cluster,
    api: Api,
    link: ShapedLink,
    config: NodeConfig,
    device: MeshNode,
}

impl Site {
    async fn start(shape: Shape) -> Self {
        let mut cluster = Cluster::prepare(1);
        cluster.relax_timeouts();
        let gateway: SocketAddr = ([127, 0, 0, 1], support::ports::free()).into();
        cluster.set("PEAT_MESH_BIND", &gateway.to_string());
        cluster.start_all();
        cluster.wait_ready().await;
        let api = cluster.any();
        api.create("/orgs", &json!({"org_id": "acme", "display_name": "Acme"})).await;
        api.create("/orgs/acme/formations", &json!({"app_id": "field"})).await;
        let exported = api.read(&format!("{FIELD}/credentials")).await;
        let text = |name: &str| exported[name].as_str().expect("text");
        let bytes = STANDARD.decode(text("credentials")).expect("base64");
        let secret = Credentials::decode(&bytes).expect("credentials").formation_secret().clone();
        let link = ShapedLink::start(shape).expect("a link");
        link.set_up(false);
        let mut config = NodeConfig::new("unit-7", "field", secret);
        config.peer_profile = PeerProfile::PeatMesh(PeatMesh::peat_node());
        config.bind = link.device_bind();
        let sockets = vec![link.route_to(gateway).expect("a route")];
        config.peers =
            vec![PeerAddress { id: text("gateway_id").parse().expect("an ID"), sockets }];
        let mut device = MeshNode::start(config.clone()).await.expect("the device starts");
        device.set_online(false).await.expect("the device goes offline");
        let certificate =
            json!({"node_id": "unit-7", "public_key": device.id().to_string(), "tier": "Endpoint"});
        api.create(&format!("{FIELD}/certificates"), &certificate).await;
        Self { cluster, api, link, config, device }
    }

    /// Writes a document with text that doesn't compress.
    fn put(&self, key: &str, bytes: usize) {
        let note: String = std::iter::repeat_with(fastrand::alphanumeric).take(bytes).collect();
        let fields = [("note".to_owned(), note.into())].into_iter().collect();
        self.device.write(&Change::Put { key: key.to_owned(), fields }).expect("written");
    }

    fn fill(&self, collection: &str, documents: usize) {
        (0..documents).for_each(|number| self.put(&format!("{collection}:{number:04}"), 100));
    }

    /// Starts a contact that lasts for this much traffic.
    async fn connect_for(&mut self, bytes: u64) {
        self.link.reset_traffic();
        self.link.set_up_for(bytes);
        self.device.set_online(true).await.expect("the device goes online");
    }

    async fn connect(&mut self) {
        self.connect_for(u64::MAX).await;
    }

    /// Ends a contact without the gateway being told, like an outage that outlasts the device's timeout.
    async fn disconnect(&mut self) {
        self.link.set_up(false);
        self.device.set_online(false).await.expect("the device goes offline");
    }

    async fn until(&self, path: &str, condition: impl Fn(&Value) -> bool) -> Value {
        wait_for(path, TIMEOUT, || async {
            let found = self.api.get_json(path).await?;
            if condition(&found) {
                Ok(found)
            } else {
                Err(format!("{found} after {:?}", self.link.traffic()))
            }
        })
        .await
    }

    async fn until_link(&self, condition: impl Fn(&Value) -> bool) -> Value {
        self.until(&format!("{FIELD}/links"), |links| condition(&links[0])).await[0].take()
    }

    async fn until_status(&self, status: &str) -> Value {
        self.until("/completeness", |all| all[0]["status"] == status).await[0].take()
    }

    /// Waits until the gateway has the device's version of a document.
    async fn until_stored(&self, key: &str) {
        let written = self.device.document(key).expect("a document").json;
        self.until(&format!("{FIELD}/documents/{key}"), |stored| stored["content"] == written)
            .await;
    }

    /// Waits until the device has been checked, and the formation is complete.
    async fn until_checked(&self) {
        self.until_link(|link| link["checked_at"].is_u64() && link["checking"] == false).await;
        self.until_status("complete").await;
    }

    async fn documents(&self) -> u64 {
        self.api.read(FIELD).await["documents"].as_u64().expect("a number")
    }

    /// Runs `formation VERB field OPTIONS`, and returns its table.
    fn formation(&self, verb: &str, options: &[&str]) -> String {
        self.command(&[&["formation", verb, "field"], options].concat())
    }

    fn command(&self, words: &[&str]) -> String {
        let url = self.cluster.nodes[0].url();
        let options = ["--org", "acme", "--url", &url, "--output", "table"];
        let printed = tokio::task::block_in_place(|| cli::run(&[words, &options].concat()));
        assert_eq!(printed.code, 0, "{printed:?}");
        printed.stdout
    }

    /// peat-node gives up on a peer that is unreachable when it starts.
    async fn restart_device_without_peers(&mut self) {
        self.config.peers.clear();
        self.device =
            wait_for("the device's port", TIMEOUT, || MeshNode::start(self.config.clone())).await;
    }

    async fn restart_gateway(&mut self) {
        self.cluster.nodes[0].kill();
        self.cluster.nodes[0].start();
        self.cluster.wait_ready().await;
    }
}

fn run(shape: Shape, scenario: impl AsyncFnOnce(&mut Site)) {
    support::runtime().block_on(async { Box::pin(scenario(&mut Site::start(shape).await)).await });
}

#[test]
fn every_short_contact_makes_progress_until_the_backlog_is_complete() {
    let mut shape = Shape::radio(256_000, 0.05);
    shape.delay = Duration::from_millis(30);
    shape.has_nat = true;
    run(shape, async |site| {
        site.fill("tracks", 1000);
        let mut counts = vec![0];
        while counts.last() != Some(&1000) {
            site.connect_for(160_000).await;
            wait_for("the contact to end", TIMEOUT, || async {
                // The status is read first, so that it is never newer than the count.
                let status = site.api.get_json("/completeness").await?[0]["status"].take();
                let count = site.documents().await;
                assert!(
                    status != "complete" || count < 200 || count == 1000,
                    "complete with {count}"
                );
                if site.link.is_up() && count < 1000 {
                    Err(format!("{count} documents"))
                } else {
                    Ok(())
                }
            })
            .await;
            site.disconnect().await;
            site.link.remap().expect("a new port");
            counts.push(site.documents().await);
            assert!(counts.is_sorted_by(|before, after| before < after), "{counts:?}");
        }
        assert!((3..=7).contains(&counts.len()), "{counts:?}");
        site.connect().await;
        site.formation("check", &[]);
        site.until_checked().await;
        let link = site.until_link(|link| link["reconnects"].as_u64() >= Some(2)).await;
        assert!(
            link["loss"].as_f64() > Some(0.0) && link["round_trip_ms"].as_u64() >= Some(60),
            "{link}"
        );
        assert!(
            link["received_bytes"].as_u64() > Some(250_000)
                && link["sent_bytes"].as_u64() > Some(0),
            "{link}"
        );
        let table = site.command(&["device", "list", "field", "--links"]);
        let row = table.lines().nth(1).expect("a row").split_whitespace();
        assert!(row.take(4).eq(["unit-7", "connected", "-", "0"]), "{table}");
    });
}

#[test]
fn documents_on_a_lost_device_stay_outstanding_across_a_failover_until_they_are_dismissed() {
    run(Shape::radio(512_000, 0.0), async |site| {
        site.fill("tracks", 1000);
        site.connect_for(120_000).await;
        site.until_link(|link| link["connected"] == false).await;
        let missing = 1000 - site.documents().await;
        assert!(missing > 500, "{missing}");
        for _ in 0..2 {
            let is_close =
                |count: &Value| count.as_u64().is_some_and(|count| count.abs_diff(missing) < 250);
            site.until("/completeness", |all| {
                all[0]["status"] == "catching_up" && is_close(&all[0]["documents_behind"])
            })
            .await;
            let link = site.until_link(|link| is_close(&link["outstanding"])).await;
            let sentence = format!(
                "acme/field: {} outstanding on unit-7, unreachable since 20",
                link["outstanding"]
            );
            let printed = site.formation("completeness", &[]);
            assert!(printed.contains(&sentence), "{printed}");
            assert_eq!(site.api.read("/health").await["status"], "ok");
            site.restart_gateway().await;
        }
        site.formation("dismiss", &["--device", "unit-7"]);
        site.until_status("complete").await;
        let audit = site.api.read("/orgs/acme/audit").await.to_string();
        assert!(audit.contains("dismiss"), "{audit}");
    });
}

#[test]
fn what_a_lost_device_never_delivered_stays_visible_after_its_replacement_and_its_revocation() {
    run(Shape::radio(512_000, 0.0), async |site| {
        site.fill("tracks", 1000);
        site.connect_for(120_000).await;
        let is_lost =
            |link: &Value| link["connected"] == false && link["outstanding"].as_u64() > Some(500);
        site.until_link(is_lost).await;
        let key = support::device::Device::new("unit-8").public_key();
        let spare = json!({"node_id": "unit-8", "public_key": key, "tier": "Endpoint"});
        site.api.create(&format!("{FIELD}/certificates"), &spare).await;
        site.command(&["device", "replace", "field", "unit-7", "unit-8"]);
        let path = format!("{FIELD}/devices/unit-8");
        let is_visible = |device: &Value| device["keys"][0]["undelivered"].as_u64() > Some(500);
        let device = site.api.read(&path).await;
        assert!(is_visible(&device) && device["outstanding"].as_u64() > Some(500), "{device}");
        site.until_status("catching_up").await;

        site.command(&["certificate", "revoke", "unit-7", "--formation", "field", "--yes"]);
        site.until_status("complete").await;
        site.until(&path, |device| is_visible(device) && device["outstanding"] == 0).await;
    });
}

#[test]
fn document_that_was_cut_short_is_named_across_failovers_until_it_arrives() {
    run(Shape::radio(512_000, 0.0), async |site| {
        site.connect().await;
        site.until_checked().await;
        site.connect_for(30_000).await;
        site.put("reports:large", 120_000);
        site.until_link(|link| link["connected"] == false).await;
        let path = format!("{FIELD}/devices/unit-7");
        for _ in 0..3 {
            site.until_link(|link| link["checking"] == false).await;
            let device = site.api.read(&path).await;
            assert_eq!(device["outstanding_documents"], json!(["reports:large"]), "{device}");
            site.restart_gateway().await;
        }
        site.disconnect().await;
        site.connect().await;
        site.until_stored("reports:large").await;
        site.until(&path, |device| device["outstanding_documents"] == json!([])).await;
    });
}

#[test]
fn reconnect_fetches_new_documents_cheaply_and_checks_the_rest_within_the_budget() {
    run(Shape::UNLIMITED, async |site| {
        site.fill("tracks", 1000);
        site.connect().await;
        site.until_checked().await;
        site.disconnect().await;
        let mut shape = Shape::radio(1_000_000, 0.0);
        shape.delay = Duration::from_millis(30);
        site.link.reshape(shape);
        // These sort after the 100 documents that the device pushes unasked.
        site.put("tracks:new", 100);
        site.put("tracks:0900", 100);
        let spent =
            site.until_link(|_| true).await["budget_spent_bytes"].as_u64().expect("a number");
        site.formation(
            "budget",
            &["--device", "unit-7", "--per-hour", &(spent + 100_000).to_string()],
        );
        site.connect().await;
        site.until_stored("tracks:new").await;
        site.put("commands:1", 10);
        site.until_stored("commands:1").await;

        let is_spent = |link: &Value| {
            link["budget_spent_bytes"].as_u64() >= link["hourly_budget_bytes"].as_u64()
        };
        // The budget is renewed if the hour changes meanwhile.
        let link = site
            .until_link(|link| is_spent(link) || link["budget_spent_bytes"].as_u64() < Some(spent))
            .await;
        if is_spent(&link) {
            site.put("commands:2", 10);
            site.until_stored("commands:2").await;
            assert!(site.link.traffic().total() < 180_000, "{:?}", site.link.traffic());
            assert!(site.formation("completeness", &[]).contains("this hour's budget is spent"));
        }
        site.formation("budget", &["--device", "unit-7", "--remove"]);
        site.formation("check", &["--device", "unit-7"]);
        site.until_checked().await;
        let stored = site.api.read(&format!("{FIELD}/documents/tracks:0900")).await;
        assert_eq!(
            stored["content"],
            site.device.document("tracks:0900").expect("a document").json
        );

        site.link.reset_traffic();
        for number in 0..6 {
            site.put(&format!("tracks:{number:04}"), 100);
            site.until_stored(&format!("tracks:{number:04}")).await;
        }
        assert!(site.link.traffic().total() < 24_000, "{:?}", site.link.traffic());
    });
}

#[test]
fn budget_that_was_set_while_no_device_was_connected_applies_to_the_first_request() {
    run(Shape::UNLIMITED, async |site| {
        site.formation("budget", &["--per-hour", "0"]);
        site.connect().await;
        // Reports come from rounds, and the first round would have sent the request.
        site.until_link(|link| link["received_bytes"].as_u64() > Some(0)).await;
        // A disconnect brings the report up to date.
        site.device.set_online(false).await.expect("the device goes offline");
        let link = site.until_link(|link| link["connected"] == false).await;
        assert!(link["checked_at"].is_null() && link["budget_spent_bytes"] == 0, "{link}");
        site.formation("budget", &["--remove"]);
        site.connect().await;
        site.until_checked().await;
    });
}

#[test]
fn new_leader_gets_a_new_document_without_fetching_the_others() {
    run(Shape::UNLIMITED, async |site| {
        site.fill("tracks", 1000);
        site.connect().await;
        site.until_checked().await;
        site.disconnect().await;
        site.link.reshape(Shape::radio(64_000, 0.0));
        site.restart_gateway().await;
        site.put("tracks:new", 100);
        site.connect().await;
        site.until_stored("tracks:new").await;
        // The device's own push of 100 documents takes half of this.
        assert!(site.link.traffic().total() < 80_000, "{:?}", site.link.traffic());
    });
}

#[test]
fn large_document_crosses_a_lossy_link_once() {
    run(Shape::radio(64_000, 0.05), async |site| {
        site.put("reports:small", 10);
        site.connect().await;
        site.until_checked().await;
        let reconnects = site.until_link(|_| true).await["reconnects"].take();
        site.link.reset_traffic();
        site.put("reports:large", 120_000);
        site.until_stored("reports:large").await;
        site.put("reports:after", 10);
        site.until_stored("reports:after").await;
        assert!(site.link.traffic().total() < 160_000, "{:?}", site.link.traffic());
        assert_eq!(site.until_link(|_| true).await["reconnects"], reconnects);
    });
}

#[test]
fn command_waits_for_at_most_ten_seconds_of_a_backlog() {
    run(Shape::radio(32_000, 0.0), async |site| {
        site.fill("reports", 1000);
        site.connect().await;
        // By then the device's own push has ended, which the gateway can't shorten.
        site.until(FIELD, |formation| formation["documents"].as_u64() > Some(120)).await;
        for number in 0..3 {
            let key = format!("commands:{number}");
            site.link.reset_traffic();
            site.put(&key, 10);
            site.until_stored(&key).await;
            assert!(site.link.traffic().sent < 10 * 4000, "{:?}", site.link.traffic());
        }
        assert!(site.documents().await < 1000, "the backlog must outlast the commands");
        site.until_status("catching_up").await;
    });
}

#[test]
fn known_device_that_no_longer_dials_is_dialed() {
    run(Shape::radio(256_000, 0.0), async |site| {
        site.put("reports:1", 10);
        site.connect().await;
        site.until_checked().await;
        site.disconnect().await;
        site.restart_device_without_peers().await;
        site.put("reports:2", 10);
        site.connect().await;
        site.until_stored("reports:2").await;
    });
}

#[test]
fn unanswered_dials_are_not_loss() {
    run(Shape::UNLIMITED, async |site| {
        site.put("reports:1", 10);
        site.connect().await;
        site.until_checked().await;
        site.disconnect().await;
        site.until_link(|link| link["connected"] == false).await;
        site.link.reset_traffic();
        site.link.set_up(true);
        wait_for("unanswered dials", TIMEOUT, || async {
            let traffic = site.link.traffic();
            if traffic.received > 3000 { Ok(()) } else { Err(format!("{traffic:?}")) }
        })
        .await;
        site.restart_device_without_peers().await;
        site.put("reports:2", 10);
        site.connect().await;
        site.until_stored("reports:2").await;
        let link = site.until_link(|link| link["reconnects"] != 0).await;
        assert_eq!(link["loss"], 0.0, "{link}");
    });
}

#[test]
fn file_transfers_that_wait_for_the_gateway_are_reported_behind_many_newer_ones() {
    run(Shape::UNLIMITED, async |site| {
        let gateway = site.config.peers[0].id.to_string().chars().take(10).collect::<String>();
        for (id, status, target) in [
            ("waiting", "distributing", &*gateway),
            ("canceled", "cancelled", &gateway),
            ("elsewhere", "distributing", "0123456789"),
        ] {
            let metadata =
                json!({"distribution_id": id, "status": status, "target_nodes": [target]});
            let key = format!("file_distributions:{id}");
            site.device
                .write(&Change::PutText { key, text: metadata.to_string() })
                .expect("written");
        }
        site.connect().await;
        site.until(FIELD, |formation| formation["documents"] == 3).await;
        for number in 0..1000 {
            let key = format!("file_distributions:newer-{number}");
            site.device.write(&Change::PutText { key, text: "{}".to_owned() }).expect("written");
        }
        site.until(FIELD, |formation| formation["documents"] == 1003).await;
        let printed = site.formation("transfers", &[]);
        assert_eq!(printed.lines().count(), 2, "{printed}");
        assert!(printed.contains("\nwaiting       file_distributions:waiting"), "{printed}");
        assert!(
            site.formation("completeness", &[]).contains("1 file transfer waits for the gateway")
        );
        let unknown = json!({"device": "unit-8"});
        let response =
            site.api.send(Method::POST, &format!("{FIELD}/links/check"), Some(&unknown), &[]).await;
        assert_eq!(response.expect("a response").status, 404);
    });
}
