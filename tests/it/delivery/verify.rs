//! `sink verify` finds and repairs differences between a destination and the gateway.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use peat_gateway_mesh::node::{Change, MeshNode};
use reqwest::Method;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use super::backfills::explain;
use super::consumer::{start_devices, wait_content, wait_delivered, write};
use super::{Fixture, TIMEOUT, run_scenario};
use crate::support::deliveries::text;
use crate::support::sink_servers::{Kind, Server};
use crate::support::{self, wait_for};

/// The names of the payloads, which are also those of the sinks' schemas and streams.
const PAYLOADS: [&str; 2] = ["patches", "state"];
/// Number of documents that [`write_all`] writes.
const DOCUMENTS: u64 = 5;
/// A document that `jsonb` stores with other formatting, and without its NUL.
const REFORMATTED: &str =
    r#"{"zz":1e2,"b":1.10,"id":123456789012345678901234567890,"nul":"a\u0000b"}"#;
/// Delay between two live writes.
const WRITE_INTERVAL: Duration = Duration::from_millis(10);

async fn create_sinks(fixture: &Fixture, server: &Server) -> Vec<String> {
    let url = server.kind.address(server.port);
    let creating = PAYLOADS.map(|payload| {
        let sink_type = match server.kind {
            Kind::Postgres => json!({ "Postgres": { "schema": payload, "url": url } }),
            Kind::Nats => json!({ "Nats": { "subject_prefix": payload, "url": url } }),
            _ => json!({ "Redis": { "stream": payload, "url": url } }),
        };
        fixture.create(json!({ "sink_type": sink_type, "payload": payload, "attempts_max": 1 }))
    });
    join_all(creating).await
}

async fn put(fixture: &Fixture, device: &MeshNode, key: &str, content: Value) {
    write(device, key, &content);
    wait_content(fixture, "north", key, &content).await;
}

async fn write_all(fixture: &Fixture, device: &MeshNode, version: u64) {
    let keys: Vec<_> = (0..DOCUMENTS).map(|number| format!("orders:{number}")).collect();
    join_all(keys.iter().map(|key| put(fixture, device, key, json!({ "version": version })))).await;
}

async fn settle(fixture: &Fixture, sinks: &[String]) {
    join_all(sinks.iter().map(|sink| wait_delivered(fixture, sink))).await;
}

/// Starts a verification, and returns the job's path.
async fn start(fixture: &Fixture, sink: &str, repair: bool) -> String {
    let path = format!("/orgs/acme/sinks/{sink}/verify");
    let body = json!({ "repair": repair });
    let response =
        fixture.any.send(Method::POST, &path, Some(&body), &[]).await.expect("a response");
    assert!(response.status < 300, "{}", response.body);
    format!("/jobs/{}", text(&response.json(), "job_id"))
}

async fn finished(fixture: &Fixture, path: &str) -> Value {
    wait_for("the job to finish", TIMEOUT, || async {
        let job = fixture.any.get_json(path).await?;
        if job["state"] == "running" { Err(job.to_string()) } else { Ok(job) }
    })
    .await
}

/// Verifies all sinks concurrently, and returns the finished jobs.
pub(super) async fn verify(fixture: &Fixture, sinks: &[String], repair: bool) -> Vec<Value> {
    let one = async |sink: &String| finished(fixture, &start(fixture, sink, repair).await).await;
    join_all(sinks.iter().map(one)).await
}

/// Asserts each job's state, part of its message, and its differences as `<document> <kind>`.
#[track_caller]
pub(super) fn assert_results(jobs: &[Value], state: &str, message: &str, differences: &[&str]) {
    for job in jobs {
        let listed = job["comparison"]["differences"].as_array().into_iter().flatten();
        let mut listed: Vec<_> = listed
            .map(|one| format!("{} {}", text(one, "document_id"), text(one, "kind")))
            .collect();
        listed.sort();
        assert_eq!(listed, differences, "{job}");
        assert_eq!(job["state"], state, "{job}");
        assert!(text(job, "message").contains(message), "{job}");
    }
}

fn in_both_schemas(postgres: &Server, statements: &str) -> String {
    PAYLOADS
        .map(|schema| postgres.query(&[&format!("SET search_path = {schema}; {statements}")]))
        .concat()
}

#[test]
fn missing_postgres_events_are_found_unless_they_are_the_oldest() {
    run_scenario(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("").await else { return };
        let [device] = start_devices(&fixture, "north").await;
        let sinks = create_sinks(&fixture, &postgres).await;
        for version in 1..=3 {
            write_all(&fixture, &device, version).await;
        }
        put(&fixture, &device, "orders:last", json!({ "version": 1 })).await;
        settle(&fixture, &sinks).await;
        let damage = "DELETE FROM events WHERE document_id = 'orders:0' OR (document_id, document_sequence) IN
            (('orders:1', 1), ('orders:2', 2), ('orders:3', 3))";
        let gaps = ["orders:2 different", "orders:3 different"];
        in_both_schemas(&postgres, damage);
        assert_results(&verify(&fixture, &sinks, false).await, "failed", "--repair", &gaps);

        for sink in &sinks {
            fixture.sink(&format!("seek {sink} --to beginning")).json();
        }
        settle(&fixture, &sinks).await;
        assert_eq!(
            in_both_schemas(&postgres, "SELECT count(*) FROM events"),
            "SET\n16\n".repeat(2)
        );
        assert_results(&verify(&fixture, &sinks, false).await, "done", "no differences in 6 ", &[]);

        in_both_schemas(&postgres, damage);
        assert_results(&verify(&fixture, &sinks, true).await, "done", "repaired 2", &gaps);
        assert_results(&verify(&fixture, &sinks, false).await, "done", "no differences in 6 ", &[]);
    });
}

#[cfg(feature = "nats")]
#[test]
fn what_a_narrowed_sink_has_left_is_removed_unless_another_sink_delivers_it_there() {
    run_scenario(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("").await else { return };
        let [device] = start_devices(&fixture, "north").await;
        let sinks = create_sinks(&fixture, &postgres).await;
        for key in ["orders:1", "sites:1", "units:1"] {
            put(&fixture, &device, key, json!({ "n": 1, "pin": 7 })).await;
        }
        settle(&fixture, &sinks).await;
        // This one writes to the first sink's tables, and knows their server by another name.
        let url = postgres.kind.address(postgres.port).replace("127.0.0.1", "localhost");
        let sink_type = json!({ "Postgres": { "schema": PAYLOADS[0], "url": url } });
        let units = json!({ "sink_type": sink_type, "filter": { "collections": ["units"] } });
        settle(&fixture, &[fixture.create(units).await]).await;
        for sink in &sinks {
            let narrower =
                json!({ "filter": { "collections": ["orders"] }, "redact": { "drop": ["pin"] } });
            fixture.any.patch(&format!("/orgs/acme/sinks/{sink}"), &narrower).await;
        }
        put(&fixture, &device, "orders:2", json!({ "n": 1, "pin": 7 })).await;
        settle(&fixture, &sinks).await;

        let left = ["orders:1 different", "sites:1 extra", "units:1 extra"];
        for (repair, state, message) in [(false, "failed", "--repair"), (true, "done", "repaired")]
        {
            let coverage =
                fixture.any.read(&format!("/orgs/acme/sinks/{}/coverage", sinks[0])).await;
            assert_eq!(coverage["remedies"].to_string().contains("repair"), repair, "{coverage}");
            let jobs = verify(&fixture, &sinks, repair).await;
            assert_results(&jobs[..1], state, message, &left[..2]);
            assert_results(&jobs[1..], state, message, &left);
        }
        assert_results(&verify(&fixture, &sinks, false).await, "done", "no differences in 2 ", &[]);
        let live =
            "SELECT string_agg(document_id || ' ' || (content ? 'pin'), ', ' ORDER BY document_id)
            FROM documents WHERE NOT deleted";
        assert_eq!(
            in_both_schemas(&postgres, live),
            "SET\norders:1 false, orders:2 false, units:1 true\nSET\norders:1 false, orders:2 false\n"
        );

        // The sink knows that the destination lacks what the repair has removed.
        let sink = &sinks[1];
        fixture.any.patch(&format!("/orgs/acme/sinks/{sink}"), &json!({ "filter": {} })).await;
        assert_eq!(explain(&fixture, sink, "sites:1"), "missing filtered");
        fixture.sink(&format!("backfill {sink}")).failed(0);
        assert_results(
            &verify(&fixture, &sinks[1..], false).await,
            "done",
            "no differences in 4 ",
            &[],
        );
    });
}

#[test]
fn missing_nats_messages_are_found_unless_they_are_the_oldest() {
    run_scenario(1, async |fixture| {
        let Some(nats) = Server::prepare(Kind::Nats).started("").await else { return };
        let [device] = start_devices(&fixture, "north").await;
        let sinks = create_sinks(&fixture, &nats).await;
        for version in 1..=3 {
            write_all(&fixture, &device, version).await;
        }
        put(&fixture, &device, "orders:last", json!({ "version": 1 })).await;
        settle(&fixture, &sinks).await;
        assert_results(&verify(&fixture, &sinks, false).await, "done", "no differences in 6 ", &[]);

        let client = async_nats::connect(Kind::Nats.address(nats.port)).await.unwrap();
        let context = async_nats::jetstream::new(client);
        for payload in PAYLOADS {
            let name = context.stream_by_subject(format!("acme.{payload}.>")).await.unwrap();
            let stream = context.get_stream(name).await.unwrap();
            for sequence in 1..=stream.cached_info().state.last_sequence {
                let message = stream.get_raw_message(sequence).await.unwrap();
                let event: Value = serde_json::from_slice(&message.payload).unwrap();
                if event["document_id"] == format!("orders:{}", event["document_sequence"]) {
                    stream.delete_message(sequence).await.unwrap();
                }
            }
        }
        let gaps = ["orders:2 different", "orders:3 different"];
        assert_results(&verify(&fixture, &sinks, true).await, "done", "repaired 2", &gaps);
        assert_results(&verify(&fixture, &sinks, false).await, "done", "no differences in 6 ", &[]);
    });
}

#[test]
fn postgres_rows_that_were_deleted_edited_or_added_are_found_and_repaired() {
    run_scenario(1, async |fixture| {
        let Some(mut postgres) = Server::prepare(Kind::Postgres).started("").await else { return };
        let [device] = start_devices(&fixture, "north").await;
        let sinks = create_sinks(&fixture, &postgres).await;
        // The sink notices by itself if its first or last row disappears, so these two stay intact.
        put(&fixture, &device, "orders:first", json!({ "version": 1 })).await;
        let numbers = Change::PutText { key: "orders:numbers".into(), text: REFORMATTED.into() };
        device.write(&numbers).unwrap();
        fixture.any.read("/orgs/acme/formations/north/documents/orders:numbers").await;
        put(&fixture, &device, "orders:deleted", json!({ "version": 1 })).await;
        put(&fixture, &device, "orders:deleted", Value::Null).await;
        write_all(&fixture, &device, 1).await;
        put(&fixture, &device, "orders:last", json!({ "version": 1 })).await;
        settle(&fixture, &sinks).await;
        assert_results(&verify(&fixture, &sinks, false).await, "done", "no differences in 9 ", &[]);

        in_both_schemas(
            &postgres,
            r#"DELETE FROM documents WHERE document_id = 'orders:0';
            UPDATE documents SET content = '{"version":0}' WHERE document_id = 'orders:1';
            UPDATE documents SET content = '{}', deleted = false WHERE document_id = 'orders:deleted';
            UPDATE documents SET content = content || '{"id":123456789012345678901234567891}'
                WHERE document_id = 'orders:numbers';
            CREATE TEMP TABLE copied AS SELECT * FROM documents WHERE document_id = 'orders:2';
            UPDATE copied SET document_id = 'orders:unknown';
            INSERT INTO documents SELECT * FROM copied"#,
        );
        let damage = [
            "orders:0 missing",
            "orders:1 different",
            "orders:deleted extra",
            "orders:numbers different",
            "orders:unknown extra",
        ];
        let rows = || in_both_schemas(&postgres, "SELECT * FROM documents ORDER BY document_id");
        let damaged = rows();
        assert_results(&verify(&fixture, &sinks, false).await, "failed", "--repair", &damage);
        join_all(sinks.iter().map(|sink| fixture.pause(sink))).await;
        assert_results(&verify(&fixture, &sinks, true).await, "failed", "paused", &damage);
        assert_eq!(rows(), damaged);
        sinks.iter().for_each(|sink| drop(fixture.sink(&format!("resume {sink}")).json()));
        assert_results(&verify(&fixture, &sinks, true).await, "done", "repaired 5", &damage);
        assert_eq!(fixture.sink(&format!("verify {}", sinks[0])).json()["comparison"]["equal"], 9);

        // Documents that keep changing are never reported, and a repair doesn't disturb their delivery.
        in_both_schemas(&postgres, "DELETE FROM documents WHERE document_id = 'orders:0'");
        let is_repaired = AtomicBool::new(false);
        let writing = async {
            let mut version = 0;
            while !is_repaired.load(Ordering::Relaxed) {
                version += 1;
                write(
                    &device,
                    &format!("orders:live-{}", version % 20),
                    &json!({ "version": version }),
                );
                tokio::time::sleep(WRITE_INTERVAL).await;
            }
        };
        let repairing = async {
            let jobs = verify(&fixture, &sinks, true).await;
            is_repaired.store(true, Ordering::Relaxed);
            jobs
        };
        assert_results(
            &tokio::join!(writing, repairing).1,
            "done",
            "repaired 1",
            &["orders:0 missing"],
        );

        // One repair that is rejected doesn't prevent another, and a dead letter isn't overtaken.
        in_both_schemas(
            &postgres,
            "DELETE FROM documents WHERE document_id IN ('orders:0', 'orders:1');
            ALTER TABLE documents ADD CONSTRAINT picky CHECK (document_id NOT IN ('orders:1', 'orders:2')) NOT VALID",
        );
        put(&fixture, &device, "orders:2", json!({ "version": 2 })).await;
        put(&fixture, &device, "orders:3", json!({ "version": 2 })).await;
        for sink in &sinks {
            fixture.until(sink, "status", |status| status["dead_letters"] == 1).await;
        }
        let jobs = verify(&fixture, &sinks, true).await;
        let damage = ["orders:0 missing", "orders:1 missing", "orders:2 different"];
        for message in ["repaired 1", "dead letters block 1 document", "picky"] {
            assert_results(&jobs, "failed", message, &damage);
        }

        postgres.kill();
        let jobs = verify(&fixture, &sinks, false).await;
        assert_results(&jobs, "failed", "could not read the destination", &[]);
    });
}

/// Deletes the entry of a document's event from both streams.
async fn delete_entry(fixture: &Fixture, redis: &Server, key: &str, document_sequence: u64) {
    let is_wanted = |event: &&Value| {
        event["document_id"] == key && event["document_sequence"] == document_sequence
    };
    let journal = fixture.any.journal("acme").await;
    let id = format!("{}-0", journal.iter().find(is_wanted).expect("the event")["sequence"]);
    for stream in PAYLOADS {
        assert_eq!(redis.query(&["XDEL", stream, &id]).trim(), "1");
    }
}

fn process_of(redis: &Server) -> Pid {
    let info = redis.query(&["INFO", "server"]);
    let pid = info.lines().find_map(|line| line.strip_prefix("process_id:")?.trim().parse().ok());
    pid.and_then(Pid::from_raw).expect("the server's process ID")
}

#[test]
fn redis_streams_are_repaired_and_jobs_survive_cancellation_and_failover() {
    run_scenario(3, async |mut fixture| {
        let Some(redis) = Server::prepare(Kind::Redis).started("").await else { return };
        let [device] = start_devices(&fixture, "north").await;
        let sinks = create_sinks(&fixture, &redis).await;
        for version in 1..=3 {
            write_all(&fixture, &device, version).await;
        }
        put(&fixture, &device, "orders:4", Value::Null).await;
        put(&fixture, &device, "orders:last", json!({ "version": 1 })).await;
        settle(&fixture, &sinks).await;
        fixture.sink(&format!("test {}", sinks[0])).json();
        assert_results(&verify(&fixture, &sinks, false).await, "done", "no differences in 6 ", &[]);

        let deleted = [(0, 1), (0, 2), (0, 3), (1, 3), (2, 2), (4, 4)];
        for (number, document_sequence) in deleted {
            delete_entry(&fixture, &redis, &format!("orders:{number}"), document_sequence).await;
        }
        let damage =
            ["orders:0 missing", "orders:1 different", "orders:2 different", "orders:4 extra"];
        // What a verification has found stays known, also to the next leader, until it is repaired or dismissed.
        let warnings = |fixture: &Fixture, sink: &str| {
            fixture.sink(&format!("status {sink}")).json()["warnings"].to_string()
        };
        verify(&fixture, &sinks, false).await;
        fixture.sink(&format!("backfill {} --dismiss", sinks[1])).failed(0);
        let leader = fixture.cluster.leader().await;
        fixture.cluster.nodes[leader].kill();
        fixture.cluster.start_all();
        fixture.cluster.wait_ready().await;
        assert!(warnings(&fixture, &sinks[0]).contains("last verification: 4;"));
        assert!(!warnings(&fixture, &sinks[1]).contains("verification"));
        let explained = ["orders:0", "orders:1", "orders:3"];
        assert_eq!(
            explained.map(|key| explain(&fixture, &sinks[1], key)),
            ["missing differs", "outdated differs", "delivered"]
        );

        let jobs = verify(&fixture, &sinks, true).await;
        assert!(!warnings(&fixture, &sinks[0]).contains("verification"));
        assert_eq!(explain(&fixture, &sinks[1], "orders:0"), "delivered");
        assert_results(&jobs, "done", "repaired 4", &damage);
        write_all(&fixture, &device, 4).await;
        settle(&fixture, &sinks).await;

        // The frozen server keeps the jobs running.
        let pid = process_of(&redis);
        support::freeze(pid);
        let canceled = start(&fixture, &sinks[0], false).await;
        fixture.any.send(Method::POST, &format!("{canceled}/cancel"), None, &[]).await.unwrap();
        let inherited = start(&fixture, &sinks[0], false).await;
        let orphaned = start(&fixture, &sinks[1], false).await;
        let path = format!("/orgs/acme/sinks/{}", sinks[1]);
        assert!(fixture.any.send(Method::DELETE, &path, None, &[]).await.unwrap().status < 300);
        let leader = fixture.cluster.leader().await;
        fixture.cluster.nodes[leader].kill();
        kill_process(pid, Signal::CONT).unwrap();
        assert_results(
            &[finished(&fixture, &inherited).await],
            "done",
            "no differences in 6 ",
            &[],
        );
        assert_results(&[finished(&fixture, &orphaned).await], "failed", "was deleted", &[]);
        assert_eq!(finished(&fixture, &canceled).await["state"], "cancelled");
        fixture.cluster.start_all();
        fixture.cluster.wait_ready().await;

        fixture.pause(&sinks[0]).await;
        write_all(&fixture, &device, 5).await;
        assert_results(
            &verify(&fixture, &sinks[..1], false).await,
            "done",
            "skipped 5 documents",
            &[],
        );
        put(&fixture, &device, "orders:last", json!({ "version": 2 })).await;
        let jobs = verify(&fixture, &sinks[..1], false).await;
        assert_results(&jobs, "failed", "no document could be compared", &[]);
    });
}
