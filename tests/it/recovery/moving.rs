//! Runs "Move an organization" while devices write, with a crash at each step.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use reqwest::Method;
use serde_json::{Value, json};

use super::{Device, Site, TIMEOUT, run};
use crate::support::cluster::Cluster;
use crate::support::deliveries::{check_sink, create_file_and_webhook, file_lines, text};
use crate::support::runbook::blocks;
use crate::support::sink_servers::{Kind, Server};
use crate::support::wait_for;
use crate::support::webhook::Receiver;

const DEVICES: [&str; 3] = ["north", "south", "west"];
/// Interval between two writes of a device.
const WRITE_INTERVAL: Duration = Duration::from_millis(50);

/// Has each device count in a document of its own. Returns the devices and the last number.
fn count(mut devices: [Device; 3], is_done: Arc<AtomicBool>) -> JoinHandle<([Device; 3], u64)> {
    thread::spawn(move || {
        let mut number = 0;
        while !is_done.load(Ordering::SeqCst) {
            number += 1;
            for (device, name) in devices.iter_mut().zip(DEVICES) {
                device
                    .send(&json!({"key": format!("orders:{name}"), "fields": {"number": number}}));
            }
            thread::sleep(WRITE_INTERVAL);
        }
        (devices, number)
    })
}

async fn wait_for_more(receiver: &Receiver) {
    let before = receiver.accepted().len();
    wait_for("more deliveries", TIMEOUT, || {
        let now = receiver.accepted().len();
        std::future::ready(if now > before + 20 { Ok(()) } else { Err(now) })
    })
    .await;
}

async fn crash(cluster: &mut Cluster) {
    cluster.nodes[0].kill();
    cluster.start_all();
    cluster.wait_ready().await;
}

#[test]
fn an_organization_moves_under_load_with_a_crash_at_each_step() {
    run(async || {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("").await else { return };
        let mut site = Site::start(3, Vec::new()).await;
        let receiver = Receiver::start().await;
        let mut target = Cluster::prepare(1);
        target.relax_timeouts();
        // This stands for the DNS name that the operator points at the target.
        target.set("PEAT_MESH_BIND", &site.mesh);
        target.nodes[0].set_data_dir(site.operator.folder.join("moved"));
        site.operator
            .variables
            .extend([("SOURCE", site.operator.url.clone()), ("TARGET", target.nodes[0].url())]);
        site.operator.run("peat-gateway org create staying");
        create_file_and_webhook(&site.cluster.any(), &receiver).await;
        site.json(&format!(
            "sink create --name warehouse --postgres {}",
            Kind::Postgres.address(postgres.port)
        ));
        let is_done = Arc::new(AtomicBool::new(false));
        let counting = count(DEVICES.map(|name| site.join(name, "")), is_done.clone());
        site.until("document list field", |all| {
            DEVICES.iter().all(|name| all.to_string().contains(&format!("orders:{name}")))
        })
        .await;
        site.json("device label field north team=north");
        site.json("device label field spare team=north --add");
        let certificates =
            site.cluster.any().read("/orgs/acme/formations/field/certificates").await;

        // The leader dies while the sinks stop, and the operator cancels.
        site.cluster.any().send(Method::POST, "/orgs/acme/move", None, &[]).await.unwrap();
        site.fail_over().await;
        site.operator.run("peat-gateway org move cancel acme");
        wait_for_more(&receiver).await;

        let [start, restore, status, hand_over, accept, delete] =
            blocks("move.md").try_into().unwrap();
        site.operator.run("peat-gateway org move start acme - --yes | head -c 100 > torn.snapshot");
        assert_ne!(site.cli("snapshot restore torn.snapshot --data-dir moved").code, 0);
        let delivered = receiver.accepted().len();
        let written = file_lines(&site.cluster.sinks);
        site.operator.run(&start);
        assert!(site.cli("formation create late --org acme").stderr.contains("is being moved"));
        site.operator.run("peat-gateway formation create other --org staying");
        site.until("problems", |all| all.to_string().contains("moving_organizations")).await;
        site.operator.run(&restore);
        target.start_all();
        target.wait_ready().await;
        crash(&mut target).await;
        let receipt = text(&target.any().read("/orgs/acme/move").await, "receipt");
        assert!(site.operator.run(&status).stdout.contains(&receipt));
        site.operator.variables.push(("RECEIPT", receipt));
        site.operator.run(&hand_over);
        site.fail_over().await;
        assert!(site.cli("org move cancel acme").stderr.contains("has been handed over"));
        let code = site.operator.run(&format!("{} -o json", hand_over.trim())).json();
        site.operator.variables.push(("CODE", text(&code, "release_code")));
        assert_eq!(receiver.accepted().len(), delivered, "a cluster delivered during the move");
        assert!(file_lines(&target.sinks).is_empty());

        site.operator.run(&accept);
        crash(&mut target).await;
        site.operator.run(&accept);
        wait_for_more(&receiver).await;
        is_done.store(true, Ordering::SeqCst);
        let (_devices, last) = counting.join().unwrap();
        let rows = "SELECT string_agg(content->>'number', ' ') FROM peat.documents WHERE document_id LIKE 'orders:%'";
        wait_for("the last numbers in Postgres", TIMEOUT, || {
            let found = postgres.query(&[rows]);
            std::future::ready(if found.trim() == format!("{last} {last} {last}") {
                Ok(())
            } else {
                Err(found)
            })
        })
        .await;
        check_deliveries(&target, &receiver, &written, last).await;
        assert_eq!(
            file_lines(&site.cluster.sinks),
            written,
            "the source delivered after it stopped"
        );

        let source = site.cluster.any();
        let moved = target.any();
        assert_eq!(
            moved.read("/orgs/acme/formations/field/certificates").await,
            certificates,
            "a device enrolled again"
        );
        let labeled = moved.read("/orgs/acme/formations/field/devices?selector=team%20pr").await;
        assert_eq!(
            json!([labeled[0]["node_id"], labeled[1]["state"]]),
            json!(["north", "not_enrolled"])
        );
        assert_eq!(moved.read("/orgs").await.as_array().unwrap().len(), 1);
        let chain = moved.read("/orgs/acme/audit?limit=1000").await;
        let left = source.read("/orgs/acme/audit?limit=1000").await;
        assert!(
            left.as_array().unwrap().iter().all(|entry| chain.as_array().unwrap().contains(entry)),
            "the audit chain forked"
        );
        site.operator.run(r#"peat-gateway audit verify --org acme --url "$TARGET""#);
        site.operator.run(&delete);
        site.cluster.wait_equal().await;
    });
}

/// Checks that each write has one event, and that the webhook and the two clusters' files have all of them.
async fn check_deliveries(target: &Cluster, receiver: &Receiver, written: &[Vec<u8>], writes: u64) {
    let journal = target.any().journal("acme").await;
    assert!(
        journal.iter().zip(1..).all(|(event, sequence)| event["sequence"] == sequence),
        "the sequence has a gap"
    );
    let is_write = |event: &&Value| text(event, "document_id").starts_with("orders:");
    assert_eq!(journal.iter().filter(is_write).count() as u64, writes * DEVICES.len() as u64);
    let expected: BTreeMap<String, String> =
        journal.iter().map(|event| (text(event, "event_id"), text(event, "document_id"))).collect();
    wait_for("every sink to catch up", TIMEOUT, || async {
        for sink in
            target.any().get_json("/orgs/acme/sinks").await?.as_array().into_iter().flatten()
        {
            let cursor = target
                .any()
                .get_json(&format!("/orgs/acme/sinks/{}/cursor", text(sink, "sink_id")))
                .await?;
            if cursor["acknowledged"] != journal.len() {
                return Err(cursor.to_string());
            }
        }
        Ok(())
    })
    .await;
    let continued = file_lines(&target.sinks);
    let mut bodies = BTreeMap::new();
    let sequence =
        |line: &Vec<u8>| serde_json::from_slice::<Value>(line).expect("JSON")["sequence"].as_u64();
    assert!(
        written.iter().map(sequence).max() < continued.iter().map(sequence).min(),
        "both clusters wrote an event"
    );
    check_sink("files", &[written, &continued].concat(), &expected, &mut bodies);
    let posted: Vec<Vec<u8>> = receiver.accepted().into_iter().map(|(_, body)| body).collect();
    check_sink("webhook", &posted, &expected, &mut bodies);
}
