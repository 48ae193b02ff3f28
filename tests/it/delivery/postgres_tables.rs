//! What a Postgres sink writes: through a pooler, with odd values, with limited privileges and under constraints.

use std::process::{Child, Command, Stdio};

use peat_gateway_mesh::node::Change;
use serde_json::{Value, json};

use super::consumer::{start_devices, wait_delivered, write};
use super::{Fixture, TIMEOUT, run_in_bursts};
use crate::support::deliveries::text;
use crate::support::sink_servers::{Kind, Server};
use crate::support::{NOT_INSTALLED, not_run, ports, root, wait_for};

const PAYLOADS: [&str; 2] = ["patches", "state"];
/// The exit code of `.ci/server` if the server isn't installed.
const MISSING: i32 = 3;

/// Returns the URL of a database on loopback.
pub(super) fn url(user: &str, port: u16, database: &str) -> String {
    format!("postgres://{user}@127.0.0.1:{port}/{database}")
}

/// Returns the settings of a sink that starts with the journal's first event.
pub(super) fn sink(url: &str, schema: &str, payload: &str) -> Value {
    let sink_type = json!({ "Postgres": { "url": url, "schema": schema } });
    json!({ "sink_type": sink_type, "payload": payload, "start": "earliest" })
}

/// Runs statements in one transaction, and returns their output.
pub(super) fn psql(url: &str, statements: &str) -> String {
    let script = tempfile::NamedTempFile::new().expect("a temporary file");
    std::fs::write(&script, statements).expect("the script");
    let mut command = Command::new("psql");
    command.args([url, "-XAtq1", "-v", "ON_ERROR_STOP=1", "-f"]).arg(script.path());
    let output = command.env("PGCLIENTENCODING", "UTF8").output().expect(NOT_INSTALLED);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

/// Returns a script that restores a part of a database, such as `--schema=peat`.
pub(super) fn dump(url: &str, part: &str) -> String {
    let output = Command::new("pg_dump").args(["--clean", part, url]).output();
    let output = output.expect(NOT_INSTALLED);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

/// Returns the statements that create a schema with the sink's tables.
pub(super) fn tables(schema: &str) -> String {
    let path = root().join("src/cdc/src/sinks/postgres/tables.sql");
    let tables = std::fs::read_to_string(path).expect("the table definitions");
    format!("CREATE SCHEMA {schema}; {}", tables.replace("{schema}", schema))
}

/// Waits until the journal has this many events.
pub(super) async fn wait_journal(fixture: &Fixture, sink: &str, events: u64) {
    fixture.until(sink, "cursor", |cursor| cursor["head"] == events).await;
}

pub(super) struct PgBouncer {
    pub(super) port: u16,
    child: Child,
    _directory: tempfile::TempDir,
}

impl PgBouncer {
    /// Starts a pooler that discards all session state after every transaction.
    pub(super) async fn start(postgres: &Server) -> Option<Self> {
        let directory = tempfile::tempdir().expect("a directory");
        let port = ports::free();
        let settings = "server_reset_query = DISCARD ALL\nserver_reset_query_always = 1\n";
        std::fs::write(directory.path().join("settings"), settings).expect("the settings");
        let mut command = Command::new(root().join(".ci/server"));
        command.arg("pgbouncer").arg(directory.path()).stderr(Stdio::null());
        command.args([port, postgres.port].map(|port| port.to_string()));
        let child = command.spawn().expect(".ci/server starts");
        let mut pooler = Self { port, child, _directory: directory };
        let exit = wait_for("PgBouncer to listen", TIMEOUT, || {
            std::future::ready(match pooler.child.try_wait().expect("the child's status") {
                Some(status) => Ok(Some(status)),
                None => std::net::TcpStream::connect(("127.0.0.1", port)).map(|_| None),
            })
        })
        .await;
        let Some(status) = exit else { return Some(pooler) };
        assert_eq!(status.code(), Some(MISSING), "PgBouncer exited");
        not_run("delivery through PgBouncer", "run tests/servers/install");
        None
    }
}

impl Drop for PgBouncer {
    fn drop(&mut self) {
        self.child.kill().ok();
        self.child.wait().ok();
    }
}

#[test]
fn unstorable_values_get_rows_in_any_encoding_through_a_transaction_pooler() {
    run_in_bursts(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("").await else { return };
        let Some(pooler) = PgBouncer::start(&postgres).await else { return };
        postgres.query(&["CREATE DATABASE western ENCODING 'WIN1252' TEMPLATE template0"]);
        let mut sinks = Vec::new();
        for (database, mark, japan) in [("postgres", '\u{fffd}', '日'), ("western", '?', '?')] {
            for payload in PAYLOADS {
                let url = url("postgres", pooler.port, database);
                let id = fixture.create(sink(&url, payload, payload)).await;
                sinks.push((id, url, payload, mark, japan));
            }
        }
        let [device] = start_devices(&fixture, "north").await;
        write(&device, "a:text", &json!({ "k\0": "€\0日\\u0000" }));
        let numbers = r#"{"small":1e-20000}"#.to_owned();
        device.write(&Change::PutText { key: "b:number".into(), text: numbers }).unwrap();
        // The last key is too long for an index once it is escaped.
        let long: String = (0..500).flat_map(|_| ['\0', fastrand::alphanumeric()]).collect();
        for key in ["c:\0", "c:\u{fffd}", &format!("d:{long}")] {
            write(&device, key, &json!({ "length": key.len() }));
        }
        for (id, url, schema, mark, japan) in &sinks {
            fixture.wait_cursor(id, 5, 0).await;
            let query = |query: &str| psql(url, &format!("SET search_path = {schema}; {query}"));
            assert_eq!(
                query(
                    "SELECT content FROM documents WHERE left(document_id, 1) IN ('a', 'b') ORDER BY document_id"
                ),
                format!(
                    "{{\"k{mark}\": \"€{mark}{japan}\\\\u0000\"}}\n{{\"small\": \"1e-20000\"}}\n"
                )
            );
            let key = "SELECT document_id FROM documents WHERE content->>'length' = '3'";
            assert_eq!(query(key), format!("c:{mark}{{0}}\n"));
            let joined =
                "SELECT count(*), count(*) FILTER (WHERE after = content AND op = 'create')
                          FROM documents JOIN events USING (document_id, sequence, event_id)";
            assert_eq!(query(joined), if *schema == "state" { "5|5\n" } else { "5|0\n" });
            assert_eq!(fixture.sink(&format!("verify {id}")).json()["comparison"]["equal"], 5);
            let attempts = fixture.sink(&format!("attempts {id}")).json();
            assert!(attempts.as_array().unwrap().iter().all(|one| one["delivered"] == true));
        }
    });
}

#[test]
fn the_documented_grants_suffice_and_each_suggested_remedy_works() {
    run_in_bursts(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("").await else { return };
        let page =
            std::fs::read_to_string(root().join("docs/reference/sinks/postgres.md")).unwrap();
        let grants = page.split("```").find_map(|block| block.strip_prefix("sql\nGRANT")).unwrap();
        postgres.query(&[&format!(
            "CREATE ROLE peat LOGIN; {} GRANT {grants} {} {}
             ALTER TABLE old.events DROP op, DROP before, DROP after;
             GRANT USAGE ON SCHEMA old TO peat; GRANT SELECT, INSERT, UPDATE ON ALL TABLES IN SCHEMA old TO peat",
            tables("peat"),
            tables("denied"),
            tables("old"),
        )]);
        let mut sinks = Vec::new();
        for (schema, problem) in [
            ("peat", None),
            ("denied", Some("GRANT USAGE")),
            ("old", Some("must be owner")),
            ("absent", Some("permission denied for database")),
        ] {
            let url = url("peat", postgres.port, "postgres");
            sinks.push((fixture.create(sink(&url, schema, "state")).await, schema, problem));
        }
        fixture.write(2, 1);
        for (id, _, problem) in &sinks {
            let Some(problem) = problem else { continue };
            let reason = text(&fixture.wait_state(id, "waiting").await, "reason");
            assert!(reason.contains(problem), "{reason}");
            postgres.query(&[reason.split_once("run: ").unwrap().1]);
        }
        for (id, schema, _) in &sinks {
            fixture.wait_cursor(id, 2, 0).await;
            assert_eq!(
                postgres.query(&[&format!("SELECT count(after) FROM {schema}.events")]),
                "2\n"
            );
        }
    });
}

#[test]
fn only_the_event_with_a_rejected_value_is_dead_lettered_and_none_while_every_row_is_rejected() {
    run_in_bursts(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("").await else { return };
        let url = url("postgres", postgres.port, "postgres");
        let mut sinks = Vec::new();
        for payload in PAYLOADS {
            psql(&url, &tables(payload));
            sinks.push(fixture.create(sink(&url, payload, payload)).await);
        }
        let in_both = |statements: &str| {
            PAYLOADS.map(|schema| psql(&url, &format!("SET search_path = {schema}; {statements}")))
        };
        let pause = async || {
            for id in &sinks {
                fixture.pause(id).await;
            }
        };
        let resume =
            || sinks.iter().for_each(|id| drop(fixture.sink(&format!("resume {id}")).json()));
        fixture.write(3, 1);
        for id in &sinks {
            fixture.wait_cursor(id, 3, 0).await;
        }

        in_both(
            "CREATE FUNCTION reject() RETURNS trigger LANGUAGE plpgsql
                 AS 'BEGIN RAISE ''maintenance'' USING ERRCODE = ''U0001''; END';
             CREATE TRIGGER reject BEFORE INSERT OR UPDATE ON documents FOR EACH ROW EXECUTE FUNCTION reject()",
        );
        pause().await;
        fixture.write(3, 2);
        fixture.write(2, 3);
        wait_journal(&fixture, &sinks[0], 8).await;
        resume();
        for id in &sinks {
            // Enough attempts to split the batch, and to retry each document.
            let rejections = |attempts: &Value| attempts.to_string().matches("maintenance").count();
            fixture.until(id, "attempts", |attempts| rejections(attempts) >= 8).await;
            assert_eq!(fixture.wait_state(id, "waiting").await["dead_letters"], 0);
        }
        assert_eq!(in_both("SELECT count(*) FROM events"), ["3\n", "3\n"]);
        in_both(
            "DROP TRIGGER reject ON documents;
             ALTER TABLE documents ADD CONSTRAINT valid CHECK (content->>'value' <> 'bad')",
        );
        for id in &sinks {
            wait_delivered(&fixture, id).await;
        }

        pause().await;
        for value in [json!(4), json!(5), json!("bad")] {
            fixture.field.put("sensors:0", value);
        }
        wait_journal(&fixture, &sinks[0], 11).await;
        fixture.field.put("sensors:1", 4);
        wait_journal(&fixture, &sinks[0], 12).await;
        resume();
        for id in &sinks {
            fixture.wait_cursor(id, 12, 1).await;
        }
        assert_eq!(in_both("SELECT count(*), bool_or(sequence = 11) FROM events"), ["11|f\n"; 2]);
    });
}
