//! Behavior specific to Kafka, Redis and Postgres.

use serde_json::{Value, json};

use super::{random_text, run_in_bursts, run_scenario};
use crate::support::deliveries::text;
use crate::support::response_dropper::ResponseDropper;
use crate::support::sink_servers::{Kind, Server};
use crate::support::{ports, root};

#[test]
fn kafka_stores_nothing_after_a_record_that_it_rejects_within_a_batch() {
    run_scenario(1, async |fixture| {
        let Some(kafka) = Server::prepare(Kind::Kafka).started("message.max.bytes=20000").await
        else {
            return;
        };
        let reference_sink =
            fixture.create(json!({ "sink_type": { "File": { "name": "events" } } })).await;
        fixture.write(3, 1);
        fixture.field.put("sensors:1", random_text(100_000));
        fixture.write(3, 2);
        fixture.wait_cursor(&reference_sink, 7, 0).await;
        let sink = fixture
            .create(json!({ "sink_type": Kind::Kafka.sink_type(kafka.port), "start": "earliest" }))
            .await;
        fixture.wait_cursor(&sink, 7, 2).await;
        let records = kafka.query(&["-t", "peat.field", "-f", "%k %h|%s\n"]);
        assert!(records.lines().count() >= 5, "{records}");
        for (head, event) in records.lines().map(|line| line.split_once('|').expect("two parts")) {
            let event: Value = serde_json::from_str(event).expect("JSON");
            let document = text(&event, "document_id");
            let id = text(&event, "event_id");
            let sequence = &event["sequence"];
            assert_eq!(
                head,
                format!(
                    "{document} event_id={id},sequence={sequence},content-type=application/json"
                )
            );
            assert!(document != "sensors:1" || event["document_sequence"] == 1, "{event}");
        }
    });
}

#[test]
fn redis_entries_use_their_sequence_as_id_and_foreign_entries_cause_no_event_loss() {
    run_scenario(1, async |fixture| {
        let Some(redis) = Server::prepare(Kind::Redis).started("proto-max-bulk-len 1mb").await
        else {
            return;
        };
        let port = ports::free();
        let dropper = ResponseDropper::start(port, redis.port, b"EVAL").await;
        // No event follows the rejected one, so only a limit makes it a dead letter.
        let sink = json!({ "sink_type": Kind::Redis.sink_type(port), "attempts_max": 1 });
        let sink = fixture.create(sink).await;
        fixture.write(3, 1);
        fixture.wait_cursor(&sink, 3, 0).await;
        assert!(redis.query(&["XRANGE", "peat", "2-0", "2-0"]).contains("\"sequence\":2,"));
        redis.query(&["XADD", "peat", "*", "from", "another program"]);
        dropper.arm();
        fixture.write(3, 2);
        fixture.field.put("sensors:1", random_text(1_100_000));
        fixture.wait_cursor(&sink, 7, 1).await;
        redis.query(&["CONFIG", "SET", "proto-max-bulk-len", "9mb"]);
        dropper.arm();
        fixture.sink(&format!("dead-letters redrive {sink} --all")).json();
        fixture.wait_cursor(&sink, 7, 0).await;
        assert_eq!((redis.events().await.len(), dropper.dropped()), (7, 2));
        fixture.sink(&format!("seek {sink} --to beginning")).json();
        fixture.wait_cursor(&sink, 7, 0).await;
        assert_eq!(redis.events().await.len(), 14, "a seek deliberately redelivers");
    });
}

#[test]
fn a_redis_cluster_gets_each_stream_at_its_node_and_keeps_about_maxlen_entries() {
    run_in_bursts(1, async |fixture| {
        let mut nodes = Vec::new();
        for _ in 0..3 {
            let Some(node) = Server::prepare(Kind::Redis).started("cluster-enabled yes").await
            else {
                return;
            };
            nodes.push(node);
        }
        let [a, b, c] = [0, 1, 2].map(|index| format!("127.0.0.1:{}", nodes[index].port));
        nodes[0].query(&["--cluster", "create", &a, &b, &c, "--cluster-yes"]);
        fixture.write(200, 1);
        // These keys hash to slots on the second and third nodes.
        for stream in ["c", "a"] {
            let created = fixture.sink(&format!(
                "create --redis redis://{a} --stream {stream} --maxlen 50 --from-earliest"
            ));
            let sink = text(&created.json(), "sink_id");
            fixture
                .until(&sink, "status", |status| {
                    status["reason"].to_string().contains("enable the sink's cluster")
                })
                .await;
            fixture.sink(&format!("update {sink} --cluster")).json();
            fixture.wait_cursor(&sink, 200, 0).await;
            let entries: u64 = nodes[0].query(&["XLEN", stream]).trim().parse().expect("a number");
            assert!((50..100).contains(&entries), "{entries}");
        }
    });
}

#[test]
fn postgres_has_the_latest_version_of_each_document_and_reports_missing_columns() {
    run_scenario(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("").await else { return };
        postgres.query(&["CREATE SCHEMA peat; CREATE TABLE peat.events (sequence bigint)"]);
        let sink =
            fixture.create(json!({ "sink_type": Kind::Postgres.sink_type(postgres.port) })).await;
        fixture.write(3, 1);
        assert!(text(&fixture.wait_state(&sink, "waiting").await, "reason").contains("event_id"));
        postgres.query(&["DROP TABLE peat.events"]);
        fixture.wait_cursor(&sink, 3, 0).await;
        let special_chars = "'); DROP TABLE peat.events; -- \\ \"ü\"";
        fixture.field.put("sensors:0", special_chars);
        fixture.field.delete("sensors:1");
        // Postgres can't store the NUL character.
        fixture.field.put("sensors:2", "a\0b");
        fixture.wait_cursor(&sink, 6, 0).await;
        let rows = "SELECT d.document_id, deleted, content->>'value', document_sequence
                    FROM peat.documents d JOIN peat.events USING (sequence, event_id) ORDER BY 1";
        assert_eq!(
            postgres.query(&[rows]),
            format!("sensors:0|f|{special_chars}|2\nsensors:1|t||2\nsensors:2|f|a\u{fffd}b|2\n")
        );

        fixture.field.put("platforms:1", 0.1);
        fixture.wait_cursor(&sink, 7, 0).await;
        assert_eq!(
            postgres.query(&["SELECT content FROM peat.documents WHERE sequence = 7"]),
            "{\"value\": 0.1}\n"
        );

        let page = std::fs::read_to_string(root().join("docs/reference/sinks/postgres.md"))
            .expect("the page");
        let query = page
            .split("```")
            .find_map(|block| block.strip_prefix("sql"))
            .expect("the analyst's query");
        assert_eq!(postgres.query(&[query]).lines().count(), 2);
    });
}

#[test]
fn postgres_adds_the_provenance_columns_if_permitted_and_delivers_either_way() {
    run_scenario(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("").await else { return };
        let tables = std::fs::read_to_string(root().join("src/cdc/src/sinks/postgres/tables.sql"))
            .expect("the table definitions");
        for schema in ["owned", "granted"] {
            postgres.query(&[&format!(
                "CREATE SCHEMA {schema}; {}
                 ALTER TABLE {schema}.events DROP received_from, DROP diverged, DROP versions",
                tables.replace("{schema}", schema)
            )]);
        }
        postgres.query(&["CREATE ROLE writer LOGIN; GRANT USAGE ON SCHEMA granted TO writer;
                        GRANT SELECT, INSERT, UPDATE ON ALL TABLES IN SCHEMA granted TO writer"]);
        let mut sinks = Vec::new();
        for (user, schema) in [("postgres", "owned"), ("writer", "granted")] {
            let url = format!("postgres://{user}@127.0.0.1:{}/postgres", postgres.port);
            let sink_type = json!({ "Postgres": { "url": url, "schema": schema } });
            sinks.push(fixture.create(json!({ "sink_type": sink_type })).await);
        }
        fixture.write(3, 1);
        for sink in &sinks {
            fixture.wait_cursor(sink, 3, 0).await;
        }
        let owned = "SELECT count(received_from), count(versions), bool_or(diverged) IS TRUE FROM owned.events";
        assert_eq!(postgres.query(&[owned]), "3|0|f\n");
        let granted = "SELECT count(*), bool_or(to_jsonb(e) ? 'diverged') FROM granted.events e";
        assert_eq!(postgres.query(&[granted]), "3|f\n");
    });
}
