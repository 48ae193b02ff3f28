//! Tests the delivery guarantees of all sink types and both payloads side by side, against real servers (INV-3).

use std::collections::{BTreeMap, BTreeSet};

use axum::http::{Method, StatusCode};
use serde_json::{Value, json};

use super::consumer::{Table, follow_chains, last_afters, parsed};
use super::erasures::MISSED;
use super::withheld::{UNPARSABLE, WITHHELD};
use super::{Fixture, TIMEOUT, random_text, run_scenario};
use crate::support::deliveries::{check_sink, file_lines, text};
use crate::support::sink_servers::{Kind, Server};
use crate::support::wait_for;
use crate::support::webhook::Receiver;

const DOCUMENTS: u64 = 20;
/// Exceeds the servers' initial size limit for one event.
const POISON_BYTES: usize = 1_500_000;
/// The document that gets the poison event.
const POISONED: &str = "sensors:7";
/// Each payload, with the name of the topic, subject prefix, stream or schema that receives it.
const PAYLOADS: [(&str, &str); 2] = [("patches", "peat"), ("state", "whole")];

/// The destination of one sink per payload.
enum Target {
    Server(Server),
    Webhook([Receiver; 2]),
}

impl Target {
    fn stop(&mut self) {
        match self {
            Target::Server(server) => server.stop_without_loss(),
            Target::Webhook(receivers) => {
                receivers.iter().for_each(|receiver| receiver.fail(Some(StatusCode::FORBIDDEN)));
            }
        }
    }

    /// Makes the target reject the poison event, as the brokers already do. Returns text that its error
    /// contains.
    fn reject_poison(&self) -> &'static str {
        let server = match self {
            Target::Server(server) => server,
            Target::Webhook(receivers) => {
                receivers.iter().for_each(|receiver| receiver.reject(Some("poison")));
                return "422";
            }
        };
        match server.kind {
            Kind::Kafka => "max.message.bytes",
            Kind::Nats => "max payload",
            Kind::Mqtt => "max_packet_size",
            Kind::Redis => {
                server.query(&["CONFIG", "SET", "proto-max-bulk-len", "1mb"]);
                "proto-max-bulk-len"
            }
            Kind::Postgres => {
                // The limit ends with the restart. Dropping it afterward would let a newer state overtake the poison.
                for (schema, content) in
                    [("peat", "patches::text"), ("whole", "concat(before, after)")]
                {
                    server.query(&[&format!(
                        "DO $$ BEGIN EXECUTE format('ALTER TABLE {schema}.events ADD CONSTRAINT small \
                         CHECK (length({content}) < 1000 OR pg_postmaster_start_time() > %L)', now()); END $$"
                    )]);
                }
                "small"
            }
        }
    }

    /// Restores the target, reconfigured to accept the poison event.
    async fn restore(&mut self) {
        let server = match self {
            Target::Server(server) => server,
            Target::Webhook(receivers) => {
                for receiver in receivers {
                    receiver.reject(None);
                    // If the outage ended right after a retry of the poison, a newer state would overtake it.
                    receiver.recover_when_idle().await;
                }
                return;
            }
        };
        match server.kind {
            Kind::Kafka => server.write("settings", "message.max.bytes=4000000"),
            Kind::Nats => server.write("settings", "max_payload: 4MB"),
            Kind::Mqtt => server.write("settings", ""),
            Kind::Redis | Kind::Postgres => {}
        }
        server.restart().await;
    }

    /// Returns the events that arrived with the payload at this index of [`PAYLOADS`].
    async fn events(&self, payload: usize) -> Vec<Vec<u8>> {
        match self {
            Target::Server(server) => server.events_in(PAYLOADS[payload].1).await,
            Target::Webhook(receivers) => {
                receivers[payload].events().iter().map(|event| event.to_string().into()).collect()
            }
        }
    }
}

/// Each target with the IDs of its sinks, in the order of [`PAYLOADS`].
type Sinks = [(Vec<String>, Target)];

fn ids(sinks: &Sinks) -> impl Iterator<Item = &String> {
    sinks.iter().flat_map(|(ids, _)| ids)
}

#[test]
fn every_kind_of_sink_keeps_the_contract() {
    run_scenario(3, async |fixture| {
        let files = PAYLOADS.map(|(payload, _)| {
            text(
                &fixture.sink(&format!("create --file {payload} --payload {payload}")).json(),
                "sink_id",
            )
        });
        let mut sinks = create_all(&fixture).await;
        fixture.write(DOCUMENTS, 1);
        wait_all_cursors(&fixture, &sinks, DOCUMENTS, 0).await;
        a_poison_event_blocks_only_its_document(&fixture, &sinks).await;
        an_outage_of_a_minute_is_shown_and_waited_for(&fixture, &mut sinks).await;
        for sink in ids(&sinks) {
            fixture.pause(sink).await;
            fixture.wait_state(sink, "paused").await;
        }
        fixture.write(DOCUMENTS, 4);
        for sink in ids(&sinks) {
            // An automatic retry may already have delivered the poison event.
            let rejected = fixture.wait_state(sink, "paused").await["refused_letters"].take();
            let redriven = fixture.sink(&format!("dead-letters redrive {sink} --all")).json();
            assert_eq!(redriven["letters"], rejected);
            fixture.sink(&format!("resume {sink}")).json();
        }
        wait_all_cursors(&fixture, &sinks, 4 * DOCUMENTS + 1, 0).await;

        let journal = fixture.any.journal("acme").await;
        let expected: BTreeMap<String, String> = journal
            .iter()
            .map(|event| (text(event, "event_id"), text(event, "document_id")))
            .collect();
        let table: Table = (0..DOCUMENTS)
            .map(|number| (format!("field/sensors:{number}"), json!({ "value": 4 })))
            .collect();
        let check = |sink: &str, payload: usize, events: &[Vec<u8>]| {
            if PAYLOADS[payload].0 == "state" {
                assert_eq!(last_afters(&parsed(events)), table, "{sink}");
                assert_eq!(follow_chains(&parsed(events)), table, "{sink}");
            }
            check_sink(sink, events, &expected, &mut BTreeMap::new());
        };
        for (payload, file) in files.iter().enumerate() {
            fixture.wait_cursor(file, 4 * DOCUMENTS + 1, 0).await;
            let directory = fixture.cluster.sinks.join("acme").join(PAYLOADS[payload].0);
            check(file, payload, &file_lines(&directory));
        }
        for (ids, target) in &sinks {
            for (payload, sink) in ids.iter().enumerate() {
                fixture.wait_state(sink, "running").await;
                check(sink, payload, &target.events(payload).await);
                assert_eq!(fixture.sink(&format!("test {sink}")).json()["delivered"], true);
                let last = parsed(&target.events(payload).await).pop().expect("events");
                assert_eq!(last["kind"], "test");
            }
            if let Target::Server(server) = target {
                brokers_also_receive_the_audit_log(&fixture, server).await;
            }
        }
        let partitions = fixture.create_with("--file parts --partitioned --from-earliest");
        let all = Vec::from_iter(ids(&sinks).chain(&files).chain([&partitions]));
        a_change_of_the_settings_leaves_no_gap_unannounced(&fixture, &all).await;
        withheld_content_stays_reported(&fixture, &all).await;
        an_erasure_passes_a_narrowed_filter_or_is_reported(&fixture, &all, &sinks).await;
    });
}

async fn a_change_of_the_settings_leaves_no_gap_unannounced(fixture: &Fixture, sinks: &[&String]) {
    let change = async |options: &str, head: u64| {
        for sink in sinks {
            fixture.wait_cursor(sink, head, 0).await;
            fixture.change(sink, options).await;
        }
    };
    change("--collection other", 4 * DOCUMENTS + 1).await;
    fixture.write(2, 5);
    fixture.field.delete("sensors:2");
    change("--collection other,sensors", 4 * DOCUMENTS + 4).await;
    for sink in sinks {
        fixture
            .wait_warnings(sink, &["kept from the destination: 1;", "since the filter was widened"])
            .await;
        fixture.sink(&format!("backfill {sink}")).failed(0);
    }
    for sink in sinks {
        fixture.wait_warnings(sink, &[]).await;
    }
    change("--drop-field value", 4 * DOCUMENTS + 4).await;
    for sink in sinks {
        fixture.wait_warnings(sink, &["an earlier redaction, payload or decoding: 19;"]).await;
    }
}

async fn withheld_content_stays_reported(fixture: &Fixture, sinks: &[&String]) {
    fixture.field.put("sensors:opaque", UNPARSABLE);
    for sink in sinks {
        fixture.wait_cursor(sink, 4 * DOCUMENTS + 5, 0).await;
        fixture.change(sink, "--attempts-max 7").await;
    }
    for sink in sinks {
        fixture.wait_warnings(sink, &["an earlier redaction", WITHHELD]).await;
        assert_eq!(fixture.explain(sink, "sensors:opaque")["reason"], "withheld");
        fixture.sink(&format!("backfill {sink} --dismiss")).failed(0);
    }
}

async fn an_erasure_passes_a_narrowed_filter_or_is_reported(
    fixture: &Fixture,
    all: &[&String],
    sinks: &Sinks,
) {
    for sink in all {
        fixture.change(sink, "--collection other").await;
    }
    // The records can't tell whether this document had an event before the filter was narrowed.
    fixture.field.put("sensors:4", 6);
    fixture.wait_cursor(all[0], 4 * DOCUMENTS + 6, 0).await;
    let certain = fixture.erase("sensors:3").await;
    let uncertain = fixture.erase("sensors:4").await;
    for sink in all {
        fixture.wait_cursor(sink, 4 * DOCUMENTS + 8, 0).await;
        fixture.wait_warnings(sink, &[&format!("{MISSED}: 1, most recently sensors:4")]).await;
        assert_eq!(uncertain[*sink], "retained");
    }
    for (ids, target) in sinks {
        for (payload, sink) in ids.iter().enumerate() {
            let removes = matches!(target, Target::Server(server) if server.kind == Kind::Postgres
                || (server.kind == Kind::Kafka && PAYLOADS[payload].0 == "state"));
            assert_eq!(certain[sink], if removes { "removed" } else { "retained" });
            let events = parsed(&target.events(payload).await);
            let erased = events.iter().filter(|event| event["actor_id"] == "peat-gateway:erased");
            let erased: BTreeSet<_> = erased.map(|event| text(event, "document_id")).collect();
            assert_eq!(Vec::from_iter(erased), ["sensors:3"], "{sink}");
        }
    }
}

async fn brokers_also_receive_the_audit_log(fixture: &Fixture, server: &Server) {
    let path = "/orgs/acme/audit/forwarding";
    let mut body = json!({ "sink_type": server.kind.sink_type(server.port) });
    if server.kind == Kind::Kafka {
        body["sink_type"]["Kafka"]["topic"] = "peat.field".into();
    }
    let response = fixture.any.send(Method::PUT, path, Some(&body), &[]).await.expect("a response");
    if server.kind == Kind::Postgres {
        return assert_eq!(response.json()["code"], "invalid_sink_type");
    }
    let newest = fixture.any.read("/orgs/acme/audit?limit=1").await[0].take();
    wait_for("the newest audit entry in the broker", TIMEOUT, || async {
        let is_newest = |event: &Vec<u8>| {
            serde_json::from_slice(event).is_ok_and(|event: Value| event == newest)
        };
        if server.events().await.iter().any(is_newest) {
            Ok(())
        } else {
            Err(fixture.any.get_json(path).await)
        }
    })
    .await;
    fixture.any.send(Method::DELETE, path, None, &[]).await.expect("a response");
}

async fn create_all(fixture: &Fixture) -> Vec<(Vec<String>, Target)> {
    let mut sinks = Vec::new();
    for options in ["", "--batch-max 100"] {
        let receivers = [Receiver::start().await, Receiver::start().await];
        let ids = receivers.iter().zip(PAYLOADS).map(|(receiver, (payload, _))| {
            fixture.webhook(receiver, &format!("{options} --payload {payload}"))
        });
        sinks.push((ids.collect(), Target::Webhook(receivers)));
    }
    for kind in Kind::ALL {
        let settings = match kind {
            Kind::Redis => "appendfsync always",
            Kind::Mqtt => "max_packet_size 1000000",
            _ => "",
        };
        let Some(server) = Server::prepare(kind).started(settings).await else { continue };
        let mut ids = Vec::new();
        for (payload, name) in PAYLOADS {
            let sink_type = kind.sink_type_in(server.port, name);
            ids.push(fixture.create(json!({ "sink_type": sink_type, "payload": payload })).await);
        }
        sinks.push((ids, Target::Server(server)));
    }
    sinks
}

async fn wait_all_cursors(fixture: &Fixture, sinks: &Sinks, sequence: u64, dead_letters: u64) {
    for sink in ids(sinks) {
        fixture.wait_cursor(sink, sequence, dead_letters).await;
    }
}

async fn a_poison_event_blocks_only_its_document(fixture: &Fixture, sinks: &Sinks) {
    let reasons: Vec<_> = sinks.iter().map(|(_, target)| target.reject_poison()).collect();
    fixture.field.put(POISONED, format!("poison {}", random_text(POISON_BYTES)));
    // The events that show the destination to be up must not overtake the poison event on the mesh.
    let first = &sinks[0].0[0];
    fixture.until(first, "status", |status| status["behind_events"] == 1).await;
    fixture.write(DOCUMENTS, 2);
    wait_all_cursors(fixture, sinks, 2 * DOCUMENTS + 1, 2).await;
    for ((ids, _), reason) in sinks.iter().zip(reasons) {
        for (sink, (payload, _)) in ids.iter().zip(PAYLOADS) {
            // After 30 s, the next state is tried too, and rejected for the poison in its `before`.
            let is_expected = |count: &Value| count == 1 || (count == 2 && payload == "state");
            let status = fixture.wait_state(sink, "refusing").await;
            assert!(text(&status, "reason").contains(reason), "{status}");
            assert!(
                is_expected(&status["refused_letters"]) && status["documents_waiting"] == 1,
                "{status}"
            );
            let redriven = fixture.sink(&format!("dead-letters redrive {sink} --all")).json();
            assert!(is_expected(&redriven["letters"]), "{redriven}");
            fixture
                .until(sink, "status", |status| {
                    status["refused_letters"].as_u64() >= redriven["letters"].as_u64()
                })
                .await;
        }
    }
}

async fn an_outage_of_a_minute_is_shown_and_waited_for(fixture: &Fixture, sinks: &mut Sinks) {
    sinks.iter_mut().for_each(|(_, target)| target.stop());
    fixture.write(DOCUMENTS, 3);
    for sink in ids(sinks) {
        fixture.sink(&format!("test {sink}")).failed(1);
    }
    for sink in ids(sinks) {
        let status = fixture
            .until(sink, "status", |status| status["behind_seconds"].as_u64() >= Some(60))
            .await;
        println!("during the outage: {}", status["reason"]);
        assert_eq!(status["state"], "waiting", "{status}");
        assert_eq!(status["documents_waiting"], 1, "an outage causes no dead letters: {status}");
        assert!(status["since"].as_u64() < status["next_try_at"].as_u64(), "{status}");
        assert_eq!(fixture.sink(&format!("attempts {sink}")).json()[0]["delivered"], false);
    }
    for (_, target) in &mut *sinks {
        target.restore().await;
    }
    for sink in ids(sinks) {
        // The poison event's document has three dead letters of patches until an automatic retry delivers them.
        let has_caught_up = |cursor: &Value| {
            cursor["acknowledged"] == 3 * DOCUMENTS + 1
                && matches!(cursor["dead_letters"].as_u64(), Some(0 | 3))
        };
        fixture.until(sink, "cursor", has_caught_up).await;
    }
}
