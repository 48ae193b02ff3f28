//! Redacted values appear nowhere in what a sink writes.

use peat_gateway_mesh::node::{Change, MeshNode};
use serde_json::{Value, json};

use super::consumer::{parsed, start_devices, wait_content, wait_delivered, write};
use super::{Fixture, TIMEOUT, run_scenario};
use crate::support::deliveries::{file_lines, sink_files, text};
use crate::support::sink_servers::{Kind, Server};
use crate::support::wait_for;

const HASH_KEY: &str = "0123456789abcdef0123456789abcdef";
/// The output of `printf PRIVATE-Ada | openssl dgst -sha256 -hmac $HASH_KEY`.
const ADA: &str = "cfa281fcd6633ba565c127368daf8178f8840b16ac6e7a864793aa8cbb597ef6";
/// Every redacted value contains this text.
const PRIVATE: &str = "PRIVATE";
/// One document per storage form. `orders` arrive as changes, and the latest-only `tracks` as whole documents.
const KEYS: [&str; 6] = [
    "orders:plain",
    "orders:text",
    "orders:wrapped",
    "tracks:plain",
    "tracks:text",
    "tracks:wrapped",
];

fn content(version: u64) -> Value {
    json!({
        "ssn": { "number": format!("PRIVATE-{version}") },
        "crew": [{ "name": "PRIVATE-Ada", "seat": version }, { "name": null }],
    })
}

fn redacted(version: u64) -> Value {
    json!({ "crew": [{ "name": ADA, "seat": version }, { "name": null }] })
}

async fn write_version(fixture: &Fixture, device: &MeshNode, version: u64) {
    let content = content(version);
    for key in KEYS {
        let text = content.to_string();
        if key.ends_with("plain") {
            write(device, key, &content);
        } else if key.ends_with("wrapped") {
            write(device, key, &json!({ "value": text }));
        } else {
            device.write(&Change::PutText { key: key.to_owned(), text }).expect("a local write");
        }
    }
    for key in KEYS {
        wait_content(fixture, "north", key, &content).await;
    }
}

/// Creates a file and a Postgres sink for each payload. Returns their IDs and names.
async fn create_sinks(fixture: &Fixture, postgres: &Server, start: &str) -> Vec<(String, String)> {
    let mut sinks = Vec::new();
    for payload in ["patches", "state"] {
        let name = format!("{payload}0{start}");
        let url = Kind::Postgres.address(postgres.port);
        for sink_type in [
            json!({ "File": { "name": name } }),
            json!({ "Postgres": { "schema": name, "url": url } }),
        ] {
            let sink = json!({
                "sink_type": sink_type, "payload": payload, "start": start,
                "redact": { "drop": ["ssn"], "hash": ["crew.name"] },
                "credentials": { "hash_key": HASH_KEY },
            });
            sinks.push((fixture.create(sink).await, name.clone()));
        }
    }
    sinks
}

/// Returns the events of the file sink with this name.
fn file_events(fixture: &Fixture, name: &str) -> Vec<Value> {
    let files = sink_files(fixture.cluster.directory());
    let mut directories = files.iter().flat_map(|file| file.ancestors());
    let directory = directories.find(|directory| directory.ends_with(name));
    parsed(&file_lines(directory.expect("the sink's directory")))
}

/// Returns everything in the tables of a schema.
fn dump(postgres: &Server, schema: &str) -> String {
    postgres.query(&[&format!("SELECT schema_to_xml('{schema}', true, false, '')")])
}

#[test]
fn redacted_values_reach_neither_files_nor_postgres_with_any_payload_or_start() {
    run_scenario(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("").await else { return };
        let [device, rival] = start_devices(&fixture, "north").await;
        let mut sinks = create_sinks(&fixture, &postgres, "now").await;
        write_version(&fixture, &device, 1).await;
        sinks.extend(create_sinks(&fixture, &postgres, "snapshot").await);
        write_version(&fixture, &device, 2).await;
        wait_delivered(&fixture, &sinks[2].0).await;

        // Concurrent writes put values into conflict patches and into `versions`.
        for key in ["orders:contested", "tracks:contested"] {
            write(&device, key, &content(3));
            write(&rival, key, &content(4));
        }
        wait_for("the versions of a diverged document", TIMEOUT, || async {
            let events = file_events(&fixture, "state0now");
            let has_versions =
                events.iter().any(|event| event["versions"][1]["content"].is_object());
            if has_versions { Ok(()) } else { Err(json!(events).to_string()) }
        })
        .await;
        write(&device, "orders:deleted", &content(5));
        wait_content(&fixture, "north", "orders:deleted", &content(5)).await;
        write(&device, "orders:deleted", &Value::Null);
        wait_content(&fixture, "north", "orders:deleted", &Value::Null).await;
        for (sink, _) in &sinks {
            wait_delivered(&fixture, sink).await;
        }

        for pair in sinks.chunks(2) {
            let (postgres_sink, name) = &pair[1];
            let events = file_events(&fixture, name);
            for written in [json!(events).to_string(), dump(&postgres, name)] {
                assert!(written.contains(ADA), "{name}: {written}");
                for secret in [PRIVATE, "ssn", HASH_KEY] {
                    assert!(!written.contains(secret), "{name} has {secret}: {written}");
                }
            }
            for key in KEYS {
                let select =
                    format!("SELECT content FROM {name}.documents WHERE document_id = '{key}'");
                let row: Value = serde_json::from_str(&postgres.query(&[&select])).unwrap();
                assert_eq!(row, redacted(2), "{name}: {key}");
                let last = events.iter().rfind(|event| event["document_id"] == key).unwrap();
                if name.starts_with("state") {
                    assert_eq!(last["after"], redacted(2), "{last}");
                }
            }
            let job = fixture.sink(&format!("verify {postgres_sink}")).json();
            assert_eq!(job["comparison"]["different"], 0, "{}", text(&job, "message"));
        }
    });
}
