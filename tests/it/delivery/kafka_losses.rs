//! A Kafka sink notices when the brokers lose what they acknowledged, and delivers it again.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Command;

use reqwest::Method;
use serde_json::Value;

use super::consumer::wait_delivered;
use super::kafka_admin::{
    create_topic, delete_records, delete_topic, produce, produce_with_headers, records, sink_to,
};
use super::{Fixture, run_in_bursts};
use crate::support::cli;
use crate::support::deliveries::text;
use crate::support::sink_servers::{Kind, Server};

const DOCUMENTS: u64 = 5;

fn repairs(status: &Value) -> Vec<String> {
    status["repairs"].as_array().into_iter().flatten().map(|one| text(one, "reason")).collect()
}

/// Changes every document for the `round`th time, and waits for the sinks.
async fn write_round(fixture: &Fixture, sinks: &[&String], round: u64) {
    fixture.write(DOCUMENTS, round);
    for sink in sinks {
        fixture.wait_cursor(sink, round * DOCUMENTS, 0).await;
    }
}

/// Waits for a sink's `count`th repair, and asserts that the topic then has the events of all rounds.
async fn assert_repaired(
    fixture: &Fixture,
    kafka: &Server,
    topic: &str,
    sink: &str,
    count: usize,
    reason: &str,
    rounds: u64,
) {
    fixture.until(sink, "status", |status| repairs(status).len() >= count).await;
    wait_delivered(fixture, sink).await;
    let found = repairs(&fixture.sink(&format!("status {sink}")).json());
    assert!(found.len() == count && found.iter().any(|one| one.contains(reason)), "{found:?}");
    let events: BTreeSet<_> =
        records(kafka, topic).into_iter().filter(|line| line.contains("event_id")).collect();
    assert_eq!(events.len() as u64, rounds * DOCUMENTS, "{topic}");
}

fn copy_directory(kafka: &Server, from: &str, to: &str) {
    std::fs::remove_dir_all(kafka.directory().join(to)).ok();
    let mut copy = Command::new("cp");
    let copied = copy.args(["-a", from, to]).current_dir(kafka.directory()).status();
    assert!(copied.expect("cp runs").success());
}

#[test]
fn kafka_sinks_repair_recreated_and_restored_topics_even_if_other_records_hide_the_loss() {
    run_in_bursts(1, async |mut fixture| {
        let started = Server::prepare(Kind::Kafka).started("auto.create.topics.enable=false");
        let Some(mut kafka) = started.await else { return };
        for topic in ["own.field", "shared"] {
            create_topic(&kafka, topic, 1, 1, &[]).await;
        }
        let own = sink_to(&fixture, kafka.port, "own.{app_id}", "");
        let shared = sink_to(&fixture, kafka.port, "shared", "");
        let sinks = [&own, &shared];
        let others = "key|from another producer\n".repeat(100);

        // Neither other producers nor deleted records are losses. The counts of repairs below would show one.
        write_round(&fixture, &sinks, 1).await;
        produce(&kafka, "shared", &others);
        write_round(&fixture, &sinks, 2).await;
        delete_records(&kafka, "shared").await;
        write_round(&fixture, &sinks, 3).await;

        // Only the committed checkpoint can reveal what happens while the gateway is down.
        fixture.cluster.nodes[0].stop();
        for topic in ["own.field", "shared"] {
            delete_topic(&kafka, topic).await;
        }
        create_topic(&kafka, "shared", 1, 1, &[]).await;
        produce(&kafka, "shared", &others.repeat(2));
        fixture.cluster.start_all();
        fixture.cluster.wait_ready().await;
        assert_repaired(&fixture, &kafka, "shared", &shared, 1, "other records", 3).await;
        let is_warned =
            |status: &Value| status["warnings"].to_string().contains("no longer exists");
        fixture.until(&own, "status", is_warned).await;
        create_topic(&kafka, "own.field", 1, 1, &[]).await;
        write_round(&fixture, &sinks, 4).await;
        assert_repaired(&fixture, &kafka, "own.field", &own, 1, "went back", 4).await;

        for partition in ["own.field-0", "shared-0"] {
            copy_directory(&kafka, &format!("data/{partition}"), partition);
        }
        write_round(&fixture, &sinks, 5).await;
        fixture.pause(&shared).await;
        kafka.kill();
        for partition in ["own.field-0", "shared-0"] {
            copy_directory(&kafka, partition, &format!("data/{partition}"));
        }
        kafka.restart().await;
        produce(&kafka, "shared", &others);
        fixture.sink(&format!("resume {shared}")).json();
        write_round(&fixture, &sinks, 6).await;
        assert_repaired(&fixture, &kafka, "own.field", &own, 2, "went back", 6).await;
        assert_repaired(&fixture, &kafka, "shared", &shared, 2, "other records", 6).await;

        // The topic of a deleted formation isn't missed.
        delete_topic(&kafka, "own.field").await;
        fixture.until(&own, "status", is_warned).await;
        let deleted = fixture.any.send(Method::DELETE, "/orgs/acme/formations/field", None, &[]);
        deleted.await.expect("a response");
        fixture.until(&own, "status", |status| !is_warned(status)).await;
    });
}

/// Stores a topic's first record with this sequence again, like a request of a deposed leader.
fn store_again(kafka: &Server, topic: &str, sequence: u64) {
    let all = kafka.query(&["-t", topic, "-f", "%h %k|%s\n", "-Xfetch.wait.max.ms=10"]);
    let line = all.lines().find(|line| line.contains(&format!(",sequence={sequence},")));
    let (headers, record) = line.and_then(|line| line.split_once(' ')).expect("the record");
    produce_with_headers(
        kafka,
        topic,
        &format!("{record}\n"),
        &headers.split(',').collect::<Vec<_>>(),
    );
}

/// Returns the last value of each key.
fn table(kafka: &Server, topic: &str) -> BTreeMap<String, String> {
    let pair = |line: &String| line.split_once('|').map(|(key, value)| (key.into(), value.into()));
    records(kafka, topic).iter().filter_map(pair).collect()
}

#[test]
fn a_late_duplicate_never_stays_the_last_value_of_its_key() {
    run_in_bursts(1, async |mut fixture| {
        let Some(kafka) = Server::prepare(Kind::Kafka).started("").await else { return };
        for (topic, partitions) in [("late", 2), ("twins", 1), ("expected", 1)] {
            create_topic(&kafka, topic, partitions, 1, &[]).await;
        }
        let [late, expected, twin, other_twin] = ["late", "expected", "twins", "twins"]
            .map(|topic| sink_to(&fixture, kafka.port, topic, "--payload state"));
        let sinks = [&late, &expected, &twin, &other_twin];
        let assert_repaired = async |fixture: &Fixture, count: usize, sequence: u64| {
            let status =
                fixture.until(&late, "status", |status| repairs(status).len() >= count).await;
            let found = repairs(&status);
            let reason = format!("late duplicate of event {sequence},");
            assert!(
                found.len() == count && found.iter().any(|one| one.contains(&reason)),
                "{found:?}"
            );
            wait_delivered(fixture, &late).await;
            wait_delivered(fixture, &expected).await;
            assert_eq!(table(&kafka, "late"), table(&kafka, "expected"));
        };
        write_round(&fixture, &sinks, 1).await;
        write_round(&fixture, &sinks, 2).await;

        // No write follows the duplicate, and only the checkpoint knows what was delivered before it.
        fixture.cluster.nodes[0].stop();
        store_again(&kafka, "late", 2);
        assert_ne!(table(&kafka, "late"), table(&kafka, "expected"));
        fixture.cluster.start_all();
        fixture.cluster.wait_ready().await;
        assert_repaired(&fixture, 1, 2).await;

        // The first thing that the sink does is to write past the duplicate.
        fixture.pause(&late).await;
        store_again(&kafka, "late", 4);
        write_round(&fixture, &[&expected], 3).await;
        fixture.sink(&format!("resume {late}")).json();
        assert_repaired(&fixture, 2, 4).await;

        // Neither a replay nor another sink's copies of the same events are late.
        fixture.sink(&format!("seek {late} --to beginning")).json();
        write_round(&fixture, &sinks, 4).await;
        let counts =
            sinks.map(|sink| repairs(&fixture.sink(&format!("status {sink}")).json()).len());
        assert_eq!(counts, [2, 0, 0, 0]);
    });
}

#[test]
fn a_restored_cluster_overwrites_newer_records_only_when_an_operator_says_so() {
    run_in_bursts(1, async |mut fixture| {
        let Some(kafka) = Server::prepare(Kind::Kafka).started("").await else { return };
        let topics = ["current", "repaired", "skipped"];
        for topic in topics {
            create_topic(&kafka, topic, 1, 1, &[]).await;
        }
        let [current, repaired, skipped] =
            topics.map(|topic| sink_to(&fixture, kafka.port, topic, "--payload state"));
        let all = [&current, &repaired, &skipped];
        write_round(&fixture, &all, 1).await;
        for sink in [&repaired, &skipped] {
            fixture.pause(sink).await;
        }
        write_round(&fixture, &[&current], 2).await;
        let at_backup = table(&kafka, "current");
        fixture.cluster.wait_recovery_logs().await;
        let url = fixture.cluster.nodes[0].url();
        let data = fixture.cluster.nodes[0].data.clone();
        let file = data.with_extension("snapshot");
        cli::run(&["snapshot", "save", cli::text(&file), "--url", &url]).failed(0);
        let resume = |fixture: &Fixture| {
            for sink in [&repaired, &skipped] {
                fixture.sink(&format!("resume {sink}")).json();
            }
        };
        resume(&fixture);
        write_round(&fixture, &all, 3).await;
        let newest = table(&kafka, "current");
        assert_ne!(newest, at_backup);

        fixture.cluster.nodes[0].stop();
        std::fs::remove_dir_all(&data).unwrap();
        cli::run(&["snapshot", "restore", cli::text(&file), "--data-dir", cli::text(&data)])
            .failed(0);
        fixture.cluster.start_all();
        fixture.cluster.wait_ready().await;
        resume(&fixture);
        cli::run(&["cluster", "release", "--yes", "--url", &url]).failed(0);
        let is_waiting = |status: &Value| status.to_string().contains("may overwrite newer");
        for sink in [&repaired, &skipped] {
            fixture.until(sink, "status", is_waiting).await;
        }

        fixture.sink(&format!("seek {skipped} --sequence {}", 2 * DOCUMENTS + 1)).json();
        fixture.sink(&format!("repair {repaired}")).failed(0);
        for sink in all {
            fixture.until(sink, "status", |status| status["state"] == "running").await;
            wait_delivered(&fixture, sink).await;
        }
        assert_eq!(topics.map(|topic| table(&kafka, topic) == newest), [true, false, true]);
    });
}
