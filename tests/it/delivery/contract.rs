//! Tests the delivery guarantees of all sink types side by side, against real servers (INV-3).

use std::collections::BTreeMap;

use axum::http::{Method, StatusCode};
use serde_json::{Value, json};

use super::{Fixture, TIMEOUT, random_text, run_scenario};
use crate::support::deliveries::{check_sink, file_lines, text};
use crate::support::sink_servers::{Kind, Server};
use crate::support::wait_for;
use crate::support::webhook::Receiver;

const DOCUMENTS: u64 = 20;
/// Exceeds the servers' initial size limit for one event.
const POISON_BYTES: usize = 1_500_000;

/// A sink's destination.
enum Target {
    Server(Server),
    Webhook(Receiver),
}

impl Target {
    fn stop(&mut self) {
        match self {
            Target::Server(server) => server.kill(),
            Target::Webhook(receiver) => receiver.fail(Some(StatusCode::FORBIDDEN)),
        }
    }

    /// Makes the target reject the poison event, as Kafka and NATS do by default. Returns text that its error
    /// contains.
    fn reject_poison(&self) -> &'static str {
        let server = match self {
            Target::Server(server) => server,
            Target::Webhook(receiver) => {
                receiver.reject(Some("poison"));
                return "422";
            }
        };
        match server.kind {
            Kind::Kafka => "max.message.bytes",
            Kind::Nats => "max payload",
            Kind::Redis => {
                server.query(&["CONFIG", "SET", "proto-max-bulk-len", "1mb"]);
                "proto-max-bulk-len"
            }
            Kind::Postgres => {
                server.query(&["ALTER TABLE peat.events ADD CONSTRAINT small CHECK (length(patches::text) < 1000)"]);
                "small"
            }
        }
    }

    /// Restores the target, reconfigured to accept the poison event.
    async fn restore(&mut self) {
        let server = match self {
            Target::Server(server) => server,
            Target::Webhook(receiver) => {
                receiver.reject(None);
                return receiver.fail(None);
            }
        };
        match server.kind {
            Kind::Kafka => server.write("settings", "message.max.bytes=4000000"),
            Kind::Nats => server.write("settings", "max_payload: 4MB"),
            Kind::Redis | Kind::Postgres => {}
        }
        server.restart().await;
        if server.kind == Kind::Postgres {
            server.query(&["ALTER TABLE peat.events DROP CONSTRAINT small"]);
        }
    }

    async fn events(&self) -> Vec<Vec<u8>> {
        match self {
            Target::Server(server) => server.events().await,
            Target::Webhook(receiver) => {
                receiver.events().iter().map(|event| event.to_string().into()).collect()
            }
        }
    }
}

type Sinks = [(String, Target)];

#[test]
fn every_kind_of_sink_keeps_the_contract() {
    run_scenario(3, async |fixture| {
        let file = fixture.create(json!({ "sink_type": { "File": { "name": "events" } } })).await;
        let mut sinks = create_all(&fixture).await;
        fixture.write(DOCUMENTS, 1);
        wait_all_cursors(&fixture, &sinks, DOCUMENTS, 0).await;
        a_poison_event_blocks_only_its_document(&fixture, &sinks).await;
        an_outage_of_a_minute_is_shown_and_waited_for(&fixture, &mut sinks).await;
        for (sink, _) in &sinks {
            fixture.sink(&format!("pause {sink}")).json();
            fixture.wait_state(sink, "paused").await;
        }
        fixture.write(DOCUMENTS, 4);
        for (sink, _) in &sinks {
            fixture.sink(&format!("resume {sink}")).json();
            assert_eq!(
                fixture.sink(&format!("dead-letters redrive {sink} --all")).json()["letters"],
                1
            );
        }
        wait_all_cursors(&fixture, &sinks, 4 * DOCUMENTS + 1, 0).await;
        fixture.wait_cursor(&file, 4 * DOCUMENTS + 1, 0).await;

        let journal = fixture.any.journal("acme").await;
        let expected = journal
            .iter()
            .map(|event| (text(event, "event_id"), text(event, "document_id")))
            .collect();
        check_sink("file", &file_lines(&fixture.cluster.sinks), &expected, &mut BTreeMap::new());
        for (sink, target) in &sinks {
            fixture.wait_state(sink, "running").await;
            check_sink(sink, &target.events().await, &expected, &mut BTreeMap::new());
            assert_eq!(fixture.sink(&format!("test {sink}")).json()["delivered"], true);
            let last: Value = serde_json::from_slice(&target.events().await.pop().expect("events"))
                .expect("JSON");
            assert_eq!(last["kind"], "test");
            if let Target::Server(server) = target {
                brokers_also_receive_the_audit_log(&fixture, server).await;
            }
        }
    });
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

async fn create_all(fixture: &Fixture) -> Vec<(String, Target)> {
    let mut sinks = Vec::new();
    for options in ["", "--batch-max 100"] {
        let receiver = Receiver::start().await;
        sinks.push((fixture.webhook(&receiver, options), Target::Webhook(receiver)));
    }
    for kind in Kind::ALL {
        let settings = if kind == Kind::Redis { "appendfsync always" } else { "" };
        let Some(server) = Server::prepare(kind).started(settings).await else { continue };
        sinks.push((
            fixture.create(json!({ "sink_type": kind.sink_type(server.port) })).await,
            Target::Server(server),
        ));
    }
    sinks
}

async fn wait_all_cursors(fixture: &Fixture, sinks: &Sinks, sequence: u64, dead_letters: u64) {
    for (sink, _) in sinks {
        fixture.wait_cursor(sink, sequence, dead_letters).await;
    }
}

async fn a_poison_event_blocks_only_its_document(fixture: &Fixture, sinks: &Sinks) {
    let reasons: Vec<_> = sinks.iter().map(|(_, target)| target.reject_poison()).collect();
    fixture.field.put("sensors:7", format!("poison {}", random_text(POISON_BYTES)));
    fixture.write(DOCUMENTS, 2);
    wait_all_cursors(fixture, sinks, 2 * DOCUMENTS + 1, 2).await;
    for ((sink, _), reason) in sinks.iter().zip(reasons) {
        let status = fixture.wait_state(sink, "refusing").await;
        assert!(text(&status, "reason").contains(reason), "{status}");
        assert_eq!([&status["refused_letters"], &status["documents_waiting"]], [1, 1]);
    }
}

async fn an_outage_of_a_minute_is_shown_and_waited_for(fixture: &Fixture, sinks: &mut Sinks) {
    sinks.iter_mut().for_each(|(_, target)| target.stop());
    fixture.write(DOCUMENTS, 3);
    for (sink, _) in &*sinks {
        fixture.sink(&format!("test {sink}")).failed(1);
    }
    for (sink, _) in &*sinks {
        let status = fixture
            .until(sink, "status", |status| status["behind_seconds"].as_u64() >= Some(60))
            .await;
        println!("during the outage: {}", status["reason"]);
        assert_eq!(status["state"], "waiting", "{status}");
        assert!(status["since"].as_u64() < status["next_try_at"].as_u64(), "{status}");
        assert_eq!(fixture.sink(&format!("attempts {sink}")).json()[0]["delivered"], false);
    }
    for (_, target) in &mut *sinks {
        target.restore().await;
    }
    wait_all_cursors(fixture, sinks, 3 * DOCUMENTS + 1, 3).await;
}
