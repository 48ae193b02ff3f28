//! The `state` payload: each event has the whole document as of that event, whenever and however it is delivered.

use std::collections::{BTreeMap, BTreeSet};

use axum::http::StatusCode;
use peat_gateway_mesh::node::{Change, MeshNode};
use serde_json::{Value, json};

use super::consumer::{
    Table, fail_over, follow_chains, last_afters, parsed, start_devices, wait_content,
    wait_delivered, write,
};
use super::schemas::{Message, Validator};
use super::{Fixture, TIMEOUT, run_in_bursts, run_scenario};
use crate::support::deliveries::text;
use crate::support::sink_servers::{Kind, Server};
use crate::support::wait_for;
use crate::support::webhook::Receiver;

/// One document per storage form. `orders` arrive as changes, and the latest-only `tracks` as whole documents.
const KEYS: [&str; 6] = [
    "orders:plain",
    "orders:text",
    "orders:wrapped",
    "tracks:plain",
    "tracks:text",
    "tracks:wrapped",
];
/// The `op` that each version of these documents has.
const OPS: [&str; 7] = ["create", "update", "delete", "create", "update", "update", "delete"];
/// Changes if it is converted to a float, or printed again.
const EXACT: &str = "123456789012345678901234567890.10";

/// Returns one version of a document in [`KEYS`] as JSON text.
fn content(key: &str, version: usize) -> String {
    match (OPS[version], key.ends_with("plain")) {
        ("delete", _) => "null".to_owned(),
        (_, true) => {
            json!({ "in": { "list": [version, "é"] }, format!("only_{version}"): true }).to_string()
        }
        (_, false) => format!(r#"{{"n":{EXACT},"name":"é\n","version":{version}}}"#),
    }
}

fn json_of(text: &str) -> Value {
    serde_json::from_str(text).expect("JSON")
}

/// Writes one version of every document in [`KEYS`], and waits until the gateway has them.
async fn write_version(fixture: &Fixture, device: &MeshNode, version: usize) {
    for key in KEYS {
        let text = content(key, version);
        if OPS[version] == "delete" || key.ends_with("plain") {
            write(device, key, &json_of(&text));
        } else if key.ends_with("wrapped") {
            write(device, key, &json!({ "value": text }));
        } else {
            device.write(&Change::PutText { key: key.to_owned(), text }).expect("a local write");
        }
    }
    for key in KEYS {
        wait_content(fixture, "north", key, &json_of(&content(key, version))).await;
    }
}

/// Returns the bodies that a receiver accepted after the first `skipped`, by event ID.
fn bodies(receiver: &Receiver, skipped: usize) -> BTreeMap<String, String> {
    let accepted = receiver.accepted().into_iter().skip(skipped);
    accepted.map(|(id, body)| (id, String::from_utf8(body).expect("UTF-8"))).collect()
}

fn assert_every_version_arrived(receiver: &Receiver) {
    let mut bodies: Vec<_> = bodies(receiver, 0).into_values().collect();
    bodies.sort_by_key(|body| json_of(body)["sequence"].as_u64());
    for key in KEYS {
        let of_key = |body: &&String| json_of(body)["document_id"] == key;
        let bodies: Vec<_> = bodies.iter().filter(of_key).collect();
        assert_eq!(bodies.len(), OPS.len(), "{bodies:#?}");
        let mut before = "null".to_owned();
        for (version, body) in bodies.into_iter().enumerate() {
            let op = OPS[version];
            let after = content(key, version);
            let event = json_of(body);
            let images = format!(r#""op":"{op}","before":{before},"after":{after},"#);
            assert!(body.contains(&images), "{body} lacks {images}");
            assert!(key.starts_with(&(text(&event, "collection") + ":")), "{body}");
            assert!(event["received_from"].is_string() && event["observed_at"].is_u64(), "{body}");
            before = after;
        }
    }
}

#[test]
fn images_are_as_of_the_event_and_identical_after_a_pause_a_failover_a_seek_and_a_redrive() {
    run_scenario(3, async |mut fixture| {
        let [device] = start_devices(&fixture, "north").await;
        let receivers = [Receiver::start().await, Receiver::start().await, Receiver::start().await];
        let [live, paused, rejecting] = &receivers;
        rejecting.reject(Some("orders:"));
        let [live_sink, paused_sink] =
            [live, paused].map(|receiver| fixture.webhook(receiver, "--payload state"));
        // With a filter on kinds, no event replaces a dead letter, so every version is redriven.
        let options = "--payload state --attempts-max 1 --kind change,snapshot,tombstone";
        let rejecting_sink = fixture.webhook(rejecting, options);
        fixture.pause(&paused_sink).await;
        for version in 0..OPS.len() {
            // The next leader must find the previous content in the replicated state.
            if version == 5 {
                wait_delivered(&fixture, &live_sink).await;
                fail_over(&mut fixture).await;
            }
            write_version(&fixture, &device, version).await;
        }
        wait_delivered(&fixture, &live_sink).await;
        assert_every_version_arrived(live);
        let expected = bodies(live, 0);
        let delivered = live.accepted().len();

        let events = expected.len() as u64;
        fixture.wait_cursor(&rejecting_sink, events, events / 2).await;
        rejecting.reject(None);
        fixture.sink(&format!("dead-letters redrive {rejecting_sink} --all")).json();
        fixture.sink(&format!("resume {paused_sink}")).json();
        fixture.sink(&format!("seek {live_sink} --to beginning")).json();
        for (sink, receiver, skipped) in [
            (&live_sink, live, delivered),
            (&paused_sink, paused, 0),
            (&rejecting_sink, rejecting, 0),
        ] {
            wait_delivered(&fixture, sink).await;
            assert_eq!(bodies(receiver, skipped), expected);
            assert_eq!(follow_chains(&receiver.events()), Table::new());
        }
    });
}

/// Writes five versions while no sink needs images, then starts three `state` sinks, and writes the remaining versions.
/// The sinks are updated from `patches`, started from the earliest event, and started from a snapshot.
async fn start_late(fixture: &Fixture, trims_journal: bool) -> [(String, Receiver); 3] {
    let [device] = start_devices(fixture, "north").await;
    let [updated, earliest, snapshot] =
        [Receiver::start().await, Receiver::start().await, Receiver::start().await];
    // A worker may still attempt a delivery just after its sink was paused.
    updated.fail(Some(StatusCode::SERVICE_UNAVAILABLE));
    let updated_sink = fixture.webhook(&updated, "");
    fixture.sink(&format!("pause {updated_sink}")).json();
    for version in 0..4 {
        write_version(fixture, &device, version).await;
    }
    if trims_journal {
        fixture.force_trim().await;
    }
    write_version(fixture, &device, 4).await;
    fixture.sink(&format!("update {updated_sink} --payload state")).json();
    updated.fail(None);
    fixture.sink(&format!("resume {updated_sink}")).json();
    let sinks = [
        (updated_sink, updated),
        (fixture.webhook(&earliest, "--payload state --from-earliest"), earliest),
        (fixture.webhook(&snapshot, "--payload state --from-snapshot"), snapshot),
    ];
    for version in 4..OPS.len() {
        if version > 4 {
            write_version(fixture, &device, version).await;
        }
        let mut expected: Table =
            KEYS.map(|key| (format!("north/{key}"), json_of(&content(key, version)))).into();
        expected.retain(|_, content| !content.is_null());
        for (sink, receiver) in &sinks {
            wait_delivered(fixture, sink).await;
            assert_eq!(follow_chains(&receiver.events()), expected);
        }
    }
    sinks
}

fn assert_began_with_snapshots(receiver: &Receiver) {
    let ops: Vec<_> = receiver.events().iter().map(|event| text(event, "op")).collect();
    assert_eq!(ops, ["snapshot", "update", "delete"].map(|op| [op; KEYS.len()]).concat());
    let exact = bodies(receiver, 0).into_values().filter(|body| body.contains(EXACT));
    assert_eq!(exact.count(), 3 * 4, "four documents are JSON text");
}

#[test]
fn a_sink_that_starts_before_the_first_image_gets_images_rebuilt_from_the_journal() {
    run_scenario(1, async |fixture| {
        let [(_, updated), (sink, earliest), (_, snapshot)] = start_late(&fixture, false).await;
        assert_began_with_snapshots(&snapshot);
        assert_every_version_arrived(&earliest);
        let expected = bodies(&earliest, 0);
        let delivered = earliest.accepted().len();
        // The sink whose payload was changed has other IDs for the events that it might have delivered as patches.
        let without_ids = |bodies: &BTreeMap<String, String>| -> BTreeSet<String> {
            bodies.iter().map(|(id, body)| body.replace(id, "")).collect()
        };
        assert_eq!(without_ids(&bodies(&updated, 0)), without_ids(&expected));

        // This position is in the middle of every document's chain.
        let skipped = KEYS.len();
        fixture.sink(&format!("seek {sink} --sequence {}", skipped + 1)).json();
        wait_delivered(&fixture, &sink).await;
        let again = bodies(&earliest, delivered);
        assert_eq!(again.len(), expected.len() - skipped);
        again.iter().for_each(|(id, body)| assert_eq!(Some(body), expected.get(id)));
    });
}

#[test]
fn a_sink_whose_images_cannot_be_rebuilt_gets_snapshots_and_then_continues_the_chain() {
    run_scenario(1, async |fixture| {
        let sinks = start_late(&fixture, true).await;
        sinks.iter().for_each(|(_, receiver)| assert_began_with_snapshots(receiver));
        for (sink, _) in &sinks[..2] {
            assert!(fixture.sink(&format!("cursor {sink}")).json()["missed"].is_array());
        }
    });
}

const FORMATIONS: [&str; 2] = ["north", "south"];
const DOCUMENTS: usize = 12;
const ROUNDS: usize = 8;
/// Makes the broker compact every topic as early as possible.
const COMPACTING: &str = "log.cleanup.policy=compact\nlog.roll.ms=200\nlog.cleaner.backoff.ms=200
log.cleaner.min.cleanable.ratio=0.01\nlog.cleaner.delete.retention.ms=0";

#[test]
fn the_last_after_of_each_key_equals_the_document_api_after_crashes_and_compaction() {
    run_in_bursts(3, async |mut fixture| {
        let [north] = start_devices(&fixture, FORMATIONS[0]).await;
        let [south] = start_devices(&fixture, FORMATIONS[1]).await;
        let receiver = Receiver::start().await;
        let mut sinks = vec![fixture.webhook(&receiver, "--payload state --batch-max 10")];
        let mut servers = Vec::new();
        for kind in Kind::ALL {
            let settings = if kind == Kind::Kafka { COMPACTING } else { "" };
            let Some(server) = Server::prepare(kind).started(settings).await else { continue };
            let mut sink = json!({ "sink_type": kind.sink_type(server.port), "payload": "state" });
            if kind == Kind::Kafka {
                sink["sink_type"]["Kafka"]["topic"] = "peat.field".into();
                let mut debezium = sink.clone();
                debezium["sink_type"]["Kafka"]["topic"] = "debezium".into();
                debezium["sink_type"]["Kafka"]["envelope"] = "debezium".into();
                sinks.push(fixture.create(debezium).await);
            }
            if kind == Kind::Mqtt {
                sink["sink_type"]["Mqtt"]["retain"] = true.into();
            }
            sinks.push(fixture.create(sink).await);
            servers.push(server);
        }

        let devices = [&north, &south];
        for round in 0..ROUNDS {
            let written = write_round(devices, round);
            match round {
                2 | 6 => fail_over(&mut fixture).await,
                4 => {
                    for server in &mut servers {
                        server.restart().await;
                    }
                }
                _ => {}
            }
            for (app, key, content) in &written {
                wait_content(&fixture, app, key, content).await;
            }
        }
        for sink in &sinks {
            wait_delivered(&fixture, sink).await;
        }

        // The loop above has just confirmed that the document API returns exactly this.
        let last_round = documents_of(ROUNDS - 1).filter(|(_, _, content)| !content.is_null());
        let expected: Table =
            last_round.map(|(app, key, content)| (format!("{app}/{key}"), content)).collect();
        assert_eq!(follow_chains(&receiver.events()), expected);
        assert_eq!(last_afters(&receiver.events()), expected);
        // Kafka is checked last, because triggering its compaction writes another document.
        for server in servers.iter().rev() {
            let table = match server.kind {
                Kind::Postgres => json_table(
                    &server
                        .query(&["SELECT json_object_agg(app_id || '/' || document_id, content)
                     FROM peat.documents WHERE NOT deleted"]),
                ),
                Kind::Kafka => {
                    assert_debezium_records_are_valid(&fixture, server);
                    compacted_table(&north, server, expected.len()).await
                }
                Kind::Mqtt => super::mqtt::retained_table(server, "peat/"),
                Kind::Nats | Kind::Redis => last_afters(&parsed(&server.events().await)),
            };
            assert_eq!(table, expected, "{:?}", server.kind);
        }
    });
}

fn json_table(text: &str) -> Table {
    serde_json::from_str(text).expect("a JSON object")
}

/// Returns every document's content after a round. The formations use the same keys, but delete different ones.
fn documents_of(round: usize) -> impl Iterator<Item = (&'static str, String, Value)> {
    (0..FORMATIONS.len() * DOCUMENTS).map(move |index| {
        let formation = index / DOCUMENTS;
        let number = index % DOCUMENTS;
        let app = FORMATIONS[formation];
        let collection = ["orders", "tracks"][number % 2];
        let is_deleted = round > 0 && (round + number + formation).is_multiple_of(5);
        let content =
            json!({ "app": app, "number": number, format!("round_{}", round % 3): round });
        (app, format!("{collection}:{number}"), if is_deleted { Value::Null } else { content })
    })
}

fn write_round(devices: [&MeshNode; 2], round: usize) -> Vec<(&'static str, String, Value)> {
    let documents: Vec<_> = documents_of(round).collect();
    for (app, key, content) in &documents {
        write(devices[usize::from(*app == FORMATIONS[1])], key, content);
    }
    documents
}

/// Waits until compaction has left one record per document and removed the deleted ones, and returns them.
async fn compacted_table(device: &MeshNode, kafka: &Server, documents: usize) -> Table {
    let mut fillers = 0;
    wait_for("the topic to be compacted", TIMEOUT, || {
        // Kafka compacts only closed segments, and closes a segment only when it appends a record.
        fillers += 1;
        write(device, "fillers:0", &json!({ "number": fillers }));
        let output = kafka.query(&["-t", "peat.field", "-Z", "-f", "%k %s\n"]);
        let records = output.lines().map(|line| line.split_once(' ').expect("a key and a value"));
        let records: Vec<_> = records.filter(|(key, _)| !key.ends_with("fillers:0")).collect();
        let row = |(key, value): &(&str, &str)| {
            let key = key.strip_prefix("acme/").expect("keys start with the organization");
            (key.to_owned(), json_of(value)["after"].take())
        };
        let is_compacted =
            records.len() <= documents && records.iter().all(|(_, value)| *value != "NULL");
        std::future::ready(if is_compacted {
            Ok(records.iter().map(row).collect())
        } else {
            Err(format!("{} records", records.len()))
        })
    })
    .await
}

fn assert_debezium_records_are_valid(fixture: &Fixture, kafka: &Server) {
    let Some(validator) = Validator::new(fixture) else { return };
    let output = kafka.query(&["-t", "debezium"]);
    let records = output.lines().filter(|line| !line.is_empty());
    let messages: Vec<_> =
        records.map(|record| Message::new("debezium-event.json", record)).collect();
    validator.assert_valid(&messages);
}

#[test]
fn an_overtaken_state_stays_a_dead_letter_and_its_redrive_ends_with_the_current_state() {
    run_scenario(1, async |fixture| {
        let receiver = Receiver::start().await;
        receiver.reject(Some("poison"));
        let sink = fixture.webhook(&receiver, "--payload state --omit-before --attempts-max 1");
        fixture.write(1, "poison");
        fixture.wait_cursor(&sink, 1, 1).await;
        fixture.write(1, "good");
        let status = fixture
            .until(&sink, "status", |status| status["reason"].to_string().contains("overtaken"))
            .await;
        assert_eq!((&status["state"], &status["dead_letters"]), (&json!("refusing"), &json!(1)));

        // A new worker has only the stored dead letter to go by.
        fixture.pause(&sink).await;
        receiver.reject(None);
        fixture.sink(&format!("resume {sink}")).json();
        fixture.write(1, "newest");
        fixture.wait_cursor(&sink, 3, 1).await;
        fixture.sink(&format!("dead-letters redrive {sink} --all")).json();
        fixture.wait_cursor(&sink, 3, 0).await;

        let mut events = receiver.events();
        let mut seen = BTreeSet::new();
        events.retain(|event| seen.insert(text(event, "event_id")));
        let values: Vec<String> =
            events.iter().map(|event| text(&event["after"], "value")).collect();
        assert_eq!(values, ["good", "newest", "poison", "newest"]);
        assert_eq!((&events[3]["op"], &events[3]["sequence"]), (&json!("snapshot"), &json!(3)));
        fixture.wait_state(&sink, "running").await;
    });
}
