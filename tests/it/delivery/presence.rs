//! Presence events reach every kind of destination that can carry them, and aren't mistaken for documents.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::consumer::{start_devices, wait_content, wait_delivered, write};
use super::schemas::{Message, Validator, webhook};
use super::verify::{assert_results, verify};
use super::{TIMEOUT, run_scenario};
use crate::support::deliveries::lines;
use crate::support::sink_servers::{Kind, Server};
use crate::support::wait_for;

const PAYLOADS: [&str; 2] = ["patches", "state"];

/// Returns the presence events of the formation `north`.
fn presence(events: impl IntoIterator<Item = Value>) -> Vec<Value> {
    let is_wanted = |event: &Value| event["kind"] == "presence" && event["app_id"] == "north";
    events.into_iter().filter(is_wanted).collect()
}

#[test]
fn brokers_and_cloudevents_carry_the_same_presence_events_and_verify_ignores_them() {
    run_scenario(1, async |fixture| {
        let Some(validator) = Validator::new(&fixture) else { return };
        let options = json!({ "presence": true });
        let mut servers = vec![];
        let mut sinks = vec![];
        for kind in [Kind::Kafka, Kind::Nats, Kind::Redis, Kind::Mqtt] {
            let Some(server) = Server::prepare(kind).started("").await else { continue };
            for payload in PAYLOADS {
                let sink_type = kind.sink_type_in(server.port, payload);
                let sink =
                    json!({ "sink_type": sink_type, "payload": payload, "options": options });
                sinks.push(fixture.create(sink).await);
            }
            servers.push(server);
        }
        let (cloud, mut sink) = webhook("state", json!({ "format": "cloudevents" })).await;
        sink["options"] = options;
        fixture.create(sink).await;

        let [device] = start_devices(&fixture, "north").await;
        let content = json!({ "v": 1 });
        let until = async |state: &str| {
            wait_for(state, TIMEOUT, || {
                let events = cloud.receiver.events().into_iter().map(|mut one| one["data"].take());
                let events = presence(events);
                let has_arrived =
                    events.last().is_some_and(|last| last["device"]["state"] == state);
                std::future::ready(if has_arrived { Ok(events) } else { Err(events) })
            })
            .await
        };
        write(&device, "orders:1", &content);
        wait_content(&fixture, "north", "orders:1", &content).await;
        until("connected").await;
        device.stop().await;
        let expected = until("disconnected").await;
        assert!(validator.assert_valid(&cloud.messages()).contains("dev.peat.device.presence.v1"));
        let plain = |event: &Value| Message::new("presence-event.json", &event.to_string());
        validator.assert_valid(&expected.iter().map(plain).collect::<Vec<_>>());

        for sink in &sinks {
            wait_delivered(&fixture, sink).await;
        }
        // A redelivery repeats an event.
        let distinct = |all: &[Value]| all.iter().map(Value::to_string).collect::<BTreeSet<_>>();
        for (server, payload) in servers.iter().flat_map(|one| PAYLOADS.map(|name| (one, name))) {
            let stored = match server.kind {
                Kind::Kafka => lines(server.query(&["-t", &format!("{payload}.north")]).as_bytes()),
                _ => server.events_in(payload).await,
            };
            let stored = presence(stored.iter().map(|one| serde_json::from_slice(one).unwrap()));
            assert_eq!(distinct(&stored), distinct(&expected), "{:?}, {payload}", server.kind);
        }
        // MQTT's sinks, which come last, can't be verified.
        sinks
            .truncate(servers.iter().filter(|one| one.kind != Kind::Mqtt).count() * PAYLOADS.len());
        assert_results(&verify(&fixture, &sinks, false).await, "done", "no differences in 1 ", &[]);

        let postgres = Kind::Postgres.address(1);
        let rejected = fixture.sink(&format!("create --postgres {postgres} --presence")).failed(4);
        assert!(rejected.contains("can only carry documents"), "{rejected}");
    });
}
