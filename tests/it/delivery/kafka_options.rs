//! The options of Kafka sinks, and topics that an administrator changes.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::consumer::wait_delivered;
use super::erasures::MISSED;
use super::kafka_admin::{add_partitions, create_topic, delete_topic, records, sink_to, verify};
use super::{Fixture, random_text, run_in_bursts};
use crate::support::sink_servers::{Kind, Server};

#[test]
fn options_take_effect_and_changed_topics_are_noticed() {
    run_in_bursts(1, async |fixture| {
        let Some(kafka) = Server::prepare(Kind::Kafka).started("").await else { return };
        options_shape_the_records(&fixture, &kafka).await;
        records_in_former_partitions_are_found(&fixture, &kafka).await;
        a_deleted_topic_is_left_alone(&fixture, &kafka).await;
    });
}

async fn options_shape_the_records(fixture: &Fixture, kafka: &Server) {
    for (options, named) in [
        ("--property acks=0", "can't be set"),
        ("--property linger.ms=soon", "invalid value"),
        ("--omit-schema", "debezium"),
        ("--omit-before", "payload 'state'"),
        ("--msk-iam-region eu-west-1", "access key"),
        ("--domain hub", "only to a Nats sink"),
    ] {
        let error = fixture
            .sink(&format!("create --kafka t --brokers 127.0.0.1:{} {options}", kafka.port))
            .failed(4);
        assert!(error.contains(named), "{options}: {error}");
    }
    for topic in ["by.units", "by.sites"] {
        create_topic(kafka, topic, 1, 1, &[]).await;
    }
    let options = "--payload state --envelope debezium --omit-schema --omit-before --compression zstd \
                   --request-bytes-max 16KiB --property linger.ms=1 --attempts-max 1";
    let sink = &sink_to(fixture, kafka.port, "by.{collection}", options);
    let changes = [
        ("units:1", "ab".repeat(1000)),
        ("units:1", "b".into()),
        ("sites:1", "c".into()),
        ("sites:1", random_text(30_000)),
    ];
    for (sequence, (key, value)) in (1..).zip(changes) {
        fixture.field.put(key, value);
        fixture.wait_cursor(sink, sequence, u64::from(sequence == 4)).await;
    }
    fixture.field.put("sites:1", "d");
    // The new state overtakes the one that is too large, which stays a dead letter.
    fixture.wait_cursor(sink, 5, 1).await;
    let stored = records(kafka, "by.units");
    assert_eq!((stored.len(), records(kafka, "by.sites").len()), (2, 2));
    let value: Value =
        serde_json::from_str(stored[1].split_once('|').expect("a key").1).expect("JSON");
    assert_eq!(
        json!([value["op"], value["before"], value["schema"]]),
        json!(["u", null, null]),
        "{value}"
    );
    let segment = std::fs::read(kafka.directory().join(format!("data/by.units-0/{:020}.log", 0)));
    // The low bits of the first record batch's attributes are its codec.
    assert_eq!(segment.expect("a segment")[22] & 7, 4);
    assert_eq!(verify(fixture, sink, ""), json!([2, 0]));
    fixture.sink(&format!("delete {sink}")).failed(0);
}

async fn records_in_former_partitions_are_found(fixture: &Fixture, kafka: &Server) {
    create_topic(kafka, "table", 1, 1, &["cleanup.policy=compact"]).await;
    let sink = &sink_to(fixture, kafka.port, "table", "--payload state --collection sensors");
    fixture.write(10, 1);
    fixture.wait_cursor(sink, 15, 0).await;
    fixture.pause(sink).await;
    add_partitions(kafka, "table", 7).await;
    fixture.sink(&format!("resume {sink}")).json();
    fixture.write(10, 2);
    fixture.wait_cursor(sink, 25, 0).await;
    // Compaction keeps the last record of a key in each partition.
    let live = || {
        let lines = kafka.query(&["-t", "table", "-f", "%p %k|%S\n"]);
        let last: BTreeMap<&str, &str> =
            lines.lines().filter_map(|line| line.split_once('|')).collect();
        last.values().filter(|size| **size != "-1").count()
    };
    let stale = live() - 10;
    assert!(stale > 0);
    assert_eq!(verify(fixture, sink, "--repair")[1], stale);
    assert_eq!((verify(fixture, sink, ""), live()), (json!([10, 0]), 10));
    fixture.sink(&format!("delete {sink}")).failed(0);
}

async fn a_deleted_topic_is_left_alone(fixture: &Fixture, kafka: &Server) {
    let sink = &sink_to(fixture, kafka.port, "gone", "--collection sensors");
    wait_delivered(fixture, sink).await;
    delete_topic(kafka, "gone").await;
    // The operator is about to create it with other settings, so the broker's defaults must not get there first.
    let status = fixture
        .until(sink, "status", |status| {
            status["state"] != "running"
                || status["warnings"] != json!([])
                || status["repairs"] != json!([])
        })
        .await;
    assert!(!kafka.directory().join("data/gone-0").exists(), "{status}");
}

#[test]
fn an_erased_document_under_earlier_keys_is_reported_and_repaired() {
    run_in_bursts(1, async |fixture| {
        let Some(kafka) = Server::prepare(Kind::Kafka).started("").await else { return };
        create_topic(&kafka, "rekeyed", 1, 1, &["cleanup.policy=compact"]).await;
        let sink = &sink_to(&fixture, kafka.port, "rekeyed", "");
        let debezium =
            format!("--kafka rekeyed --brokers 127.0.0.1:{} --envelope debezium", kafka.port);
        for (sequence, change) in [(1, "--payload state"), (2, &debezium)] {
            fixture.field.put("people:1", format!("Erased Person {sequence}"));
            fixture.wait_cursor(sink, sequence, 0).await;
            fixture.change(sink, change).await;
        }
        let live = || {
            let lines = records(&kafka, "rekeyed");
            let last: BTreeMap<_, _> =
                lines.iter().filter_map(|line| line.split_once('|')).collect();
            last.values().filter(|value| value.contains("Erased Person")).count()
        };
        assert_eq!(fixture.erase("people:1").await[sink], "retained");
        fixture.wait_cursor(sink, 3, 0).await;
        fixture
            .until(sink, "status", |status| status["warnings"].to_string().contains(MISSED))
            .await;
        assert_eq!(live(), 2);
        assert_eq!(verify(&fixture, sink, "--repair"), json!([0, 1]));
        assert_eq!((verify(&fixture, sink, ""), live()), (json!([1, 0]), 0));
    });
}
