//! Behavior specific to MQTT, against Mosquitto: retained states, lost messages, ACLs and client IDs.

use std::fs;

use rustix::process::Signal;
use serde_json::{Value, json};

use super::consumer::{Table, fail_over, last_afters, parsed};
use super::redis_losses::{repaired, sequences};
use super::{Fixture, TIMEOUT, run_in_bursts};
use crate::support::deliveries::text;
use crate::support::sink_servers::{Kind, Server};
use crate::support::{mosquitto, wait_for};

const UNTRACKED: &str = "can't notice if the broker loses messages";

/// Returns the documents that the broker retains under a prefix.
pub(super) fn retained_table(broker: &Server, prefix: &str) -> Table {
    let bodies = mosquitto::retained(broker, prefix).into_values().map(String::into_bytes);
    let events = parsed(&Vec::from_iter(bodies));
    let table = last_afters(&events);
    assert_eq!(
        table.len(),
        events.len(),
        "only one state of each document is retained: {events:?}"
    );
    table
}

fn table<const N: usize>(documents: [(&str, u64); N]) -> Table {
    documents.map(|(key, value)| (format!("field/{key}"), json!({ "value": value }))).into()
}

fn create_retaining(fixture: &Fixture, broker: &Server) -> String {
    let url = Kind::Mqtt.address(broker.port);
    fixture.create_with(&format!("--mqtt {url} --payload state --retain"))
}

/// Returns the topic and the content of the only checkpoint.
fn checkpoint(broker: &Server) -> (String, Value) {
    let mut all = mosquitto::retained(broker, "peat-gateway/$checkpoint/");
    assert_eq!(all.len(), 1, "a sink has one client ID: {all:?}");
    let (topic, json) = all.pop_first().unwrap();
    (topic, serde_json::from_str(&json).unwrap())
}

#[test]
fn retained_messages_equal_the_documents_after_every_kind_of_loss() {
    run_in_bursts(1, async |fixture| {
        let Some(mut broker) = Server::prepare(Kind::Mqtt).started("").await else { return };
        let url = Kind::Mqtt.address(broker.port);
        assert!(
            fixture.sink(&format!("create --mqtt {url} --retain")).failed(4).contains("'state'")
        );
        let sink = create_retaining(&fixture, &broker);
        fixture.write(3, 1);
        fixture.field.put("odd/#:+ $é", 1);
        fixture.wait_cursor(&sink, 4, 0).await;
        let topics = Vec::from_iter(mosquitto::retained(&broker, "peat/").into_keys());
        assert_eq!(
            topics[..2],
            [
                "peat/acme/field/odd%2F%23/odd%2F%23:%2B%20%24%C3%A9",
                "peat/acme/field/sensors/sensors:0"
            ]
        );

        assert!(fixture.sink(&format!("verify {sink}")).stderr.contains("sink_not_verifiable"));

        // Neither a clean restart nor a test event is a loss.
        broker.stop_without_loss();
        broker.restart().await;
        assert_eq!(fixture.sink(&format!("test {sink}")).json()["delivered"], true);
        fixture.field.delete("odd/#:+ $é");
        repaired(&fixture, &sink, 0, 5).await;
        mosquitto::save(&broker).await;

        fixture.field.put("sensors:0", 2);
        fixture.field.delete("sensors:1");
        fixture.wait_cursor(&sink, 7, 0).await;
        assert_eq!(fixture.erase("sensors:2").await[&sink], "removed");
        let expected = table([("sensors:0", 2)]);
        assert_eq!(retained_table(&broker, "peat/"), expected);

        // The crash brings back the old state, the deleted document and the erased one.
        broker.restart().await;
        assert_eq!(repaired(&fixture, &sink, 1, 8).await["after"], 5);
        assert_eq!(retained_table(&broker, "peat/"), expected);

        broker.kill();
        fs::remove_file(broker.directory().join("mosquitto.db")).unwrap();
        broker.restart().await;
        assert!(
            text(&repaired(&fixture, &sink, 2, 8).await, "reason").contains("retained messages")
        );
        assert_eq!(retained_table(&broker, "peat/"), expected);

        // The checkpoint is cleared last, as if by `mosquitto_sub --remove-retained`, and a write doesn't hide that.
        for topic in mosquitto::retained(&broker, "peat").into_keys().rev() {
            broker.query(&["-t", &topic, "-r", "-n"]);
        }
        fixture.field.put("sensors:3", 3);
        repaired(&fixture, &sink, 3, 9).await;
        assert_eq!(retained_table(&broker, "peat/"), table([("sensors:0", 2), ("sensors:3", 3)]));
    });
}

#[test]
fn a_subscriber_gets_the_events_that_a_crash_lost_during_a_failover() {
    run_in_bursts(3, async |mut fixture| {
        let Some(mut broker) = Server::prepare(Kind::Mqtt).started("").await else { return };
        let sink = fixture.create(json!({ "sink_type": Kind::Mqtt.sink_type(broker.port) })).await;
        fixture.write(3, 1);
        fixture.wait_cursor(&sink, 3, 0).await;
        let (topic, before) = checkpoint(&broker);
        mosquitto::save(&broker).await;
        fixture.write(3, 2);
        fixture.wait_cursor(&sink, 6, 0).await;
        broker.kill();
        fail_over(&mut fixture).await;
        broker.restart().await;
        assert_eq!(repaired(&fixture, &sink, 1, 6).await["after"], 3);
        let mut received = sequences(&broker).await;
        received.sort_unstable();
        received.dedup();
        assert_eq!(received, Vec::from_iter(1..=6));
        let (same_topic, mut later) = checkpoint(&broker);
        assert_eq!(same_topic, topic);
        assert!(later["epoch"].as_u64() > before["epoch"].as_u64(), "{later} after {before}");

        // To this leader, a successor looks like a later epoch and a closed connection.
        later["epoch"] = json!(u32::MAX);
        broker.query(&["-t", &topic, "-r", "-m", &later.to_string()]);
        broker.stop_without_loss();
        broker.restart().await;
        fixture.write(1, 3);
        let is_fenced = |attempts: &Value| {
            attempts[0]["sequence"] == 7 && text(&attempts[0], "answer").contains("a later leader")
        };
        fixture.until(&sink, "attempts", is_fenced).await;
        assert!(!sequences(&broker).await.contains(&7));
    });
}

#[test]
fn a_denied_message_is_not_delivered_and_a_denied_checkpoint_is_a_warning() {
    run_in_bursts(1, async |fixture| {
        let broker = Server::prepare(Kind::Mqtt);
        let allowed = "topic readwrite end\ntopic readwrite peat/acme/field/sensors/#\n";
        broker.write("acl", allowed);
        let Some(broker) = broker.started("acl_file acl").await else { return };
        let sink = create_retaining(&fixture, &broker);
        fixture.wait_warnings(&sink, &[UNTRACKED]).await;
        fixture.field.put("secrets:1", 1);
        fixture.until(&sink, "attempts", |all| all.to_string().contains("135 (0x87)")).await;
        fixture.write(2, 1);
        fixture.wait_cursor(&sink, 3, 1).await;
        assert_eq!(retained_table(&broker, "peat/"), table([("sensors:0", 1), ("sensors:1", 1)]));

        // Mosquitto grants a subscription whose messages it then withholds, which must not look like a loss.
        for (access, warnings) in [("readwrite", &[][..]), ("write", &[UNTRACKED][..])] {
            let checkpoint = format!("pattern {access} peat-gateway/$checkpoint/%c");
            reload(&broker, &format!("{allowed}topic readwrite peat/#\n{checkpoint}\n")).await;
            fixture.sink(&format!("dead-letters redrive {sink} --all"));
            fixture.pause(&sink).await;
            fixture.sink(&format!("resume {sink}")).json();
            fixture.wait_cursor(&sink, 3, 0).await;
            fixture.wait_warnings(&sink, warnings).await;
        }
        repaired(&fixture, &sink, 0, 3).await;
        assert_eq!(retained_table(&broker, "peat/").len(), 3);
    });
}

async fn reload(broker: &Server, acl: &str) {
    let reloads = || {
        let log = fs::read_to_string(broker.directory().join("log")).unwrap();
        log.matches("Reloading config").count()
    };
    let before = reloads();
    broker.write("acl", acl);
    broker.signal(Signal::HUP);
    let has_reloaded = || std::future::ready((reloads() > before).then_some(()).ok_or("not yet"));
    wait_for("Mosquitto to reload", TIMEOUT, has_reloaded).await;
}

#[test]
fn a_broker_without_qos_1_or_retained_messages_is_named_as_the_cause() {
    run_in_bursts(1, async |fixture| {
        for setting in ["max_qos 0", "retain_available false"] {
            let Some(mut broker) = Server::prepare(Kind::Mqtt).started("").await else { return };
            broker.write("settings", setting);
            broker.restart().await;
            let url = Kind::Mqtt.address(broker.port);
            let output =
                fixture.sink(&format!("create --mqtt {url} --payload state --retain --test"));
            assert!(output.failed(1).contains(setting.split(' ').next().unwrap()));
        }
    });
}
