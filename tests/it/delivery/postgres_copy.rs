//! `COPY` stores the same rows as `INSERT`, and is used only where it does.

use peat_gateway_mesh::node::Change;
use serde_json::{Value, json};

use super::consumer::{start_devices, write};
use super::postgres_devices::wait_rows;
use super::postgres_tables::{PgBouncer, psql, tables, url, wait_journal};
use super::{Fixture, random_text, run_in_bursts};
use crate::support::sink_servers::{Kind, Server};

const EVENTS: u64 = 60;
const ROW_SECURITY: &str = "ALTER TABLE events ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON events USING (org_id = 'acme')";

/// Creates tables that record which statement wrote each event, and changes them as an owner might.
fn create_tables(url: &str, schema: &str, changes: &str) {
    psql(
        url,
        &format!(
            r"{} SET search_path = {schema}; DROP VIEW tracks;
              ALTER TABLE events ADD written_by text DEFAULT substring(current_query() FROM '\w+');
              CREATE VIEW tracks AS SELECT 1; GRANT USAGE ON SCHEMA {schema} TO peat;
              GRANT SELECT, INSERT, UPDATE ON events, documents, positions TO peat; {changes}",
            tables(schema)
        ),
    );
}

/// Journals [`EVENTS`] events of every kind, with awkward values. The 30th is the only one of `units:30`.
async fn write_backlog(fixture: &Fixture) {
    let files = fixture.create_with("--file events --payload state");
    let [device] = start_devices(fixture, "north").await;
    for number in 1..=EVENTS {
        let key = match number {
            1 | 2 | 10 => "units:changed".to_owned(),
            3 => "odd:\"é\\日\0\t".to_owned(),
            _ => format!("units:{number}"),
        };
        let content = match number {
            10 => Value::Null,
            _ if number % 2 == 0 => json!({ "k\0": "€\0日\\u0000\n", "number": number }),
            _ => {
                json!({ "lat": -48.1, "lon": 0.1 * number as f64, "timestamp": 1_762_210_200_001 + number })
            }
        };
        if number == 4 {
            let text = r#"{"small":1e-20000,"exact":1.10}"#.to_owned();
            device.write(&Change::PutText { key, text }).expect("the local write succeeds");
        } else {
            write(&device, &key, &content);
        }
        if [1, 2, 10, 29, 30, EVENTS].contains(&number) {
            wait_journal(fixture, &files, number).await;
        }
    }
}

fn start_sink(fixture: &Fixture, url: &str, schema: &str, payload: &str) -> String {
    let name = format!("sink-{}", random_text(12));
    fixture.create_with(&format!(
        "--name {name} --postgres {url} --schema {schema} --payload {payload} --from-earliest"
    ))
}

/// Returns the rows of `events` and `documents`.
fn rows(url: &str, schema: &str) -> String {
    psql(
        url,
        &format!(
            "SELECT to_jsonb(e) - 'written_by' FROM {schema}.events e ORDER BY sequence;
             SELECT d FROM {schema}.documents d ORDER BY sequence"
        ),
    )
}

fn written_by(url: &str, schema: &str) -> String {
    let query = format!("SELECT string_agg(DISTINCT written_by, ' ') FROM {schema}.events");
    psql(url, &query).trim().to_owned()
}

async fn assert_no_failure(fixture: &Fixture, sink: &str) {
    fixture.wait_cursor(sink, EVENTS, 0).await;
    let attempts = fixture.until(sink, "attempts", |attempts| !attempts[0].is_null()).await;
    assert!(!attempts.to_string().contains("\"delivered\":false"), "{attempts}");
}

#[test]
fn copy_stores_the_same_rows_as_insert_in_any_encoding_and_through_a_pooler() {
    run_in_bursts(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("fsync=off").await else {
            return;
        };
        let Some(pooler) = PgBouncer::start(&postgres).await else { return };
        let western = "CREATE DATABASE western ENCODING 'WIN1252' TEMPLATE template0";
        postgres.query(&[western, "-c", "CREATE ROLE peat LOGIN"]);
        write_backlog(&fixture).await;
        for database in ["postgres", "western"] {
            let owner = url("postgres", postgres.port, database);
            for payload in ["patches", "state"] {
                let inserted = &format!("inserted_{payload}");
                create_tables(&owner, payload, "");
                create_tables(&owner, inserted, ROW_SECURITY);
                let sinks = [
                    start_sink(&fixture, &url("postgres", pooler.port, database), payload, payload),
                    start_sink(&fixture, &url("peat", postgres.port, database), inserted, payload),
                ];
                for sink in &sinks {
                    assert_no_failure(&fixture, sink).await;
                }
                assert_eq!(written_by(&owner, payload), "COPY");
                assert_eq!(written_by(&owner, inserted), "INSERT");
                assert_eq!(rows(&owner, payload), rows(&owner, inserted));
            }
        }
        let owner = url("postgres", postgres.port, "postgres");
        assert_eq!(psql(&owner, "SELECT count(device_time) FROM state.events"), "30\n");

        // A second sink finds the rows there, and doesn't try `COPY`.
        assert_no_failure(&fixture, &start_sink(&fixture, &owner, "state", "state")).await;
        assert_eq!(rows(&owner, "state"), rows(&owner, "inserted_state"));
        let log = std::fs::read_to_string(postgres.directory().join("log")).unwrap();
        assert!(!log.contains("COPY"), "{log}");
    });
}

#[test]
fn an_owners_changes_to_the_tables_have_the_same_effect_as_with_insert() {
    run_in_bursts(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("fsync=off").await else {
            return;
        };
        postgres.query(&["CREATE ROLE peat LOGIN"]);
        let [owner, user] = ["postgres", "peat"].map(|name| url(name, postgres.port, "postgres"));
        write_backlog(&fixture).await;
        create_tables(&owner, "plain", "");
        assert_no_failure(&fixture, &start_sink(&fixture, &user, "plain", "patches")).await;
        assert_eq!(written_by(&owner, "plain"), "COPY");
        let cases = [
            ("retyped", "INSERT", "ALTER TABLE events ALTER document_sequence TYPE float8"),
            (
                "ruled",
                "INSERT",
                "CREATE RULE kept AS ON DELETE TO events DO INSTEAD NOTHING",
            ),
            (
                "viewed",
                "INSERT",
                "ALTER TABLE events RENAME TO e; CREATE VIEW events AS TABLE e;
                 ALTER TABLE documents RENAME TO d; CREATE VIEW documents AS TABLE d;
                 GRANT SELECT, INSERT, UPDATE ON events, documents TO peat",
            ),
            (
                "partitioned",
                "COPY",
                "ALTER TABLE events RENAME TO e; CREATE TABLE events (LIKE e INCLUDING ALL) PARTITION BY RANGE (sequence);
                 CREATE TABLE early PARTITION OF events FOR VALUES FROM (0) TO (20); CREATE TABLE late PARTITION OF events DEFAULT;
                 GRANT SELECT, INSERT, UPDATE ON events TO peat",
            ),
            (
                "duplicated",
                "INSERT",
                "INSERT INTO events SELECT * FROM plain.events WHERE sequence = 30; UPDATE events SET written_by = NULL",
            ),
            (
                "forbidden",
                "INSERT",
                "CREATE FUNCTION forbid() RETURNS trigger LANGUAGE plpgsql
                     AS 'BEGIN ASSERT current_query() NOT LIKE ''COPY%''; RETURN NULL; END';
                 CREATE TRIGGER forbid BEFORE INSERT ON events EXECUTE FUNCTION forbid()",
            ),
        ];
        let sinks = cases.map(|(schema, _, changes)| {
            create_tables(&owner, schema, changes);
            start_sink(&fixture, &user, schema, "patches")
        });
        create_tables(
            &owner,
            "checked",
            "ALTER TABLE events ADD CHECK (document_id <> 'units:30')",
        );
        let checked = start_sink(&fixture, &user, "checked", "patches");
        for (sink, (schema, statement, _)) in sinks.iter().zip(cases) {
            assert_no_failure(&fixture, sink).await;
            assert_eq!(written_by(&owner, schema), statement, "{schema}");
            assert_eq!(rows(&owner, schema), rows(&owner, "plain"), "{schema}");
        }
        fixture.wait_cursor(&checked, EVENTS, 1).await;
        let missing =
            "SELECT sequence FROM plain.events EXCEPT SELECT sequence FROM checked.events";
        assert_eq!(psql(&owner, missing), "30\n");

        // A view has no row addresses, by which the sink usually updates `documents`.
        psql(
            &owner,
            "UPDATE viewed.documents SET sequence = 1, content_sequence = 99 WHERE sequence = 30",
        );
        fixture.sink(&format!("seek {} --to beginning", sinks[2])).failed(0);
        let newest = "SELECT sequence FROM viewed.documents WHERE content_sequence = 99";
        wait_rows(&owner, newest, "30\n").await;
    });
}
