//! A NATS sink notices and repairs a stream that was recreated or restored, and `sink verify` reads it back.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Command;

use async_nats::jetstream::{self, stream};
use serde_json::{Value, json};

use super::redis_losses::{repaired, set_enabled};
use super::run_in_bursts;
use crate::support::deliveries::text;
use crate::support::sink_servers::{Kind, Server};

const STREAM: &str = "peat-gw-cdc-acme-peat";

async fn context(server: &Server) -> jetstream::Context {
    let client = async_nats::connect(server.kind.address(server.port)).await;
    jetstream::new(client.expect("nats-server responds"))
}

async fn recreate(server: &Server) {
    let context = context(server).await;
    context.delete_stream(STREAM).await.ok();
    let subjects = vec!["acme.peat.>".to_owned()];
    let config = stream::Config { name: STREAM.to_owned(), subjects, ..Default::default() };
    context.create_stream(config).await.expect("a stream");
}

/// Asserts that the stream has the events `1..=head`, and that each document's last message is its latest event.
async fn assert_complete(server: &Server, head: u64) {
    let mut last = BTreeMap::new();
    let mut all = BTreeMap::new();
    for event in server.events().await {
        let Ok(event) = serde_json::from_slice::<Value>(&event) else { continue };
        let sequence = event["sequence"].as_u64().expect("a sequence");
        last.insert(text(&event, "document_id"), sequence);
        all.insert(sequence, text(&event, "document_id"));
    }
    assert!(all.keys().copied().eq(1..=head), "{all:?}");
    assert_eq!(last, all.into_iter().map(|(sequence, document)| (document, sequence)).collect());
}

fn copy(from: &Path, to: &Path) {
    std::fs::remove_dir_all(to).ok();
    assert!(Command::new("cp").arg("-a").args([from, to]).status().expect("cp runs").success());
}

#[test]
fn a_restored_or_deleted_stream_is_repaired_and_a_purged_one_is_not() {
    run_in_bursts(1, async |fixture| {
        let Some(mut nats) = Server::prepare(Kind::Nats).started("").await else { return };
        let data = nats.directory().join("data");
        let backup = nats.directory().join("backup");
        let sink = fixture.create(json!({ "sink_type": Kind::Nats.sink_type(nats.port) })).await;
        fixture.write(20, 1);
        fixture.wait_cursor(&sink, 20, 0).await;
        nats.kill();
        copy(&data, &backup);
        nats.restart().await;
        fixture.write(20, 2);
        repaired(&fixture, &sink, 0, 40).await;

        // Another publisher takes the restored stream past the sequence that the sink remembers.
        set_enabled(&fixture, &sink, false).await;
        nats.kill();
        copy(&backup, &data);
        nats.restart().await;
        let admin = context(&nats).await;
        for _ in 0..30 {
            admin.publish("acme.peat.other", "text".into()).await.unwrap().await.unwrap();
        }
        set_enabled(&fixture, &sink, true).await;
        assert!(text(&repaired(&fixture, &sink, 1, 40).await, "reason").contains("other messages"));
        assert_complete(&nats, 40).await;

        admin.delete_stream(STREAM).await.unwrap();
        repaired(&fixture, &sink, 2, 40).await;
        assert_complete(&nats, 40).await;

        // The second repair has the same event ID as the first, within the duplicate window.
        assert_eq!(fixture.sink(&format!("verify {sink}")).json()["comparison"]["equal"], 20);
        for _ in 0..2 {
            admin.publish("acme.peat.field.sensors:1", "text".into()).await.unwrap().await.unwrap();
            let job = fixture.sink(&format!("verify {sink} --repair")).json();
            assert_eq!(job["comparison"]["repaired"], 1, "{job}");
        }

        set_enabled(&fixture, &sink, false).await;
        admin.get_stream(STREAM).await.unwrap().purge().await.unwrap();
        set_enabled(&fixture, &sink, true).await;
        fixture.write(1, 3);
        repaired(&fixture, &sink, 2, 41).await;
        assert_eq!(nats.events().await.len(), 1);
    });
}

#[test]
fn a_user_who_may_only_publish_notices_a_recreated_stream_by_its_acks() {
    run_in_bursts(1, async |fixture| {
        let settings = r#"no_auth_user: admin
            authorization { users: [
                { user: admin, password: admin }
                { user: peat, password: peat, permissions: { publish: ["acme.>"], subscribe: ["_INBOX.>"] } }
            ] }"#;
        let Some(nats) = Server::prepare(Kind::Nats).started(settings).await else { return };
        recreate(&nats).await;
        let url = format!("nats://peat:peat@127.0.0.1:{}", nats.port);
        let sink_type = json!({ "Nats": { "subject_prefix": "peat", "url": url } });
        let sink = fixture.create(json!({ "sink_type": sink_type })).await;
        fixture.write(50, 1);
        repaired(&fixture, &sink, 0, 50).await;

        // The events that reveal the loss are in the new stream's duplicate window when they are redelivered.
        recreate(&nats).await;
        fixture.write(50, 2);
        repaired(&fixture, &sink, 1, 100).await;
        assert_complete(&nats, 100).await;
        let output = fixture.sink(&format!("verify {sink}"));
        assert!(output.code != 0 && output.stdout.contains("$JS.API.STREAM.NAMES"), "{output:?}");
    });
}
