//! A Postgres sink notices and repairs lost data, and takes over the rows of another cluster.

use reqwest::Method;
use serde_json::{Value, json};

use super::consumer::{start_devices, wait_delivered, write};
use super::postgres_tables::{dump, psql, sink, tables, url, wait_journal};
use super::{Fixture, TIMEOUT, run_in_bursts};
use crate::support::deliveries::text;
use crate::support::sink_servers::{Kind, Server};
use crate::support::wait_for;

const DOCUMENTS: &str = "SELECT document_id, content->>'value' FROM documents ORDER BY 1";

/// A sink with a schema of its own.
struct Target {
    id: String,
    url: String,
    schema: &'static str,
}

impl Target {
    async fn create(fixture: &Fixture, url: &str, schema: &'static str, payload: &str) -> Self {
        Self { id: fixture.create(sink(url, schema, payload)).await, url: url.to_owned(), schema }
    }

    fn sql(&self, statements: &str) -> String {
        psql(&self.url, &format!("SET search_path = {}; {statements}", self.schema))
    }

    /// Returns a script that restores the schema, or one of its tables.
    fn dump(&self, table: Option<&str>) -> String {
        let part = match table {
            Some(table) => format!("--table={}.{table}", self.schema),
            None => format!("--schema={}", self.schema),
        };
        dump(&self.url, &part)
    }

    fn command(&self, fixture: &Fixture, name: &str) {
        fixture.sink(&format!("{name} {}", self.id)).json();
    }

    /// Waits until the sink has caught up after exactly `count` repairs, and returns them.
    async fn repairs(&self, fixture: &Fixture, count: usize) -> Vec<Value> {
        let repairs = |status: &Value| status["repairs"].as_array().cloned().unwrap_or_default();
        fixture.until(&self.id, "status", |status| repairs(status).len() >= count).await;
        wait_delivered(fixture, &self.id).await;
        let repairs = repairs(&fixture.wait_state(&self.id, "running").await);
        assert_eq!(repairs.len(), count, "{}: {repairs:?}", self.schema);
        repairs
    }
}

/// What happens to a schema.
enum Damage {
    Sql(&'static str),
    /// The schema or one table is restored from an older dump.
    Restore(Option<&'static str>),
    /// The schema is restored from a current dump.
    Reload,
}

/// Each schema, its damage, and the sequence after which its repair starts, if it needs one.
const CASES: [(&str, Damage, Option<u64>); 12] = [
    ("restored", Damage::Restore(None), Some(3)),
    ("restored_documents", Damage::Restore(Some("documents")), Some(0)),
    ("restored_events", Damage::Restore(Some("events")), Some(0)),
    ("dropped_documents", Damage::Sql("DROP TABLE documents CASCADE"), Some(0)),
    ("dropped_events", Damage::Sql("DROP TABLE events CASCADE"), Some(0)),
    ("dropped_positions", Damage::Sql("DROP TABLE positions"), Some(0)),
    ("dropped", Damage::Sql("DROP SCHEMA dropped CASCADE"), Some(0)),
    ("truncated", Damage::Sql("TRUNCATE documents"), Some(0)),
    ("deleted", Damage::Sql("DELETE FROM documents"), Some(0)),
    ("pruned", Damage::Sql("DELETE FROM events"), None),
    ("rewritten", Damage::Sql("CLUSTER documents USING documents_pkey"), None),
    ("reloaded", Damage::Reload, None),
];

fn rows(documents: u64, value: u64) -> String {
    (0..documents).map(|number| format!("sensors:{number}|{value}\n")).collect()
}

#[test]
fn every_kind_of_loss_is_repaired_once_and_maintenance_is_not_a_loss() {
    run_in_bursts(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("fsync=off").await else {
            return;
        };
        postgres.query(&["CREATE DATABASE other"]);
        let [main, other] = ["postgres", "other"].map(|name| url("postgres", postgres.port, name));
        let mut targets = Vec::new();
        for ((schema, ..), payload) in CASES.iter().zip(["patches", "state"].iter().cycle()) {
            targets.push(Target::create(&fixture, &main, schema, payload).await);
        }
        targets.push(Target::create(&fixture, &other, "recreated", "state").await);
        let deliver = async |documents, value: u64, head| {
            fixture.write(documents, value);
            for target in &targets {
                fixture.wait_cursor(&target.id, head, 0).await;
            }
        };
        deliver(3, 1, 3).await;
        let cases = || targets.iter().zip(&CASES);
        let dumps: Vec<_> = cases()
            .map(|(target, (_, damage, _))| match damage {
                Damage::Restore(table) => target.dump(*table),
                Damage::Sql(_) | Damage::Reload => String::new(),
            })
            .collect();
        deliver(5, 2, 8).await;
        for ((target, (_, damage, _)), dump) in cases().zip(&dumps) {
            match damage {
                Damage::Sql(statement) => target.sql(statement),
                Damage::Restore(None) => target.sql(dump),
                Damage::Restore(Some(_)) => {
                    target.sql(&format!("DROP VIEW locations, tracks; {dump}"))
                }
                Damage::Reload => target.sql(&target.dump(None)),
            };
        }
        postgres.query(&["DROP DATABASE other WITH (FORCE)", "-c", "CREATE DATABASE other"]);

        // Nothing is written meanwhile, so the periodic check has to find the losses.
        let afters = || CASES.iter().map(|(.., after)| *after).chain([Some(0)]);
        for (target, after) in targets.iter().zip(afters()) {
            let Some(after) = after else { continue };
            assert_eq!(target.repairs(&fixture, 1).await[0]["after"], after, "{}", target.schema);
            let found = target.sql(&format!("SELECT count(*) FROM events; {DOCUMENTS}"));
            assert_eq!(found, format!("8\n{}", rows(5, 2)), "{}", target.schema);
        }
        deliver(1, 3, 9).await;
        for (target, after) in targets.iter().zip(afters()) {
            target.repairs(&fixture, usize::from(after.is_some())).await;
        }
    });
}

#[test]
fn other_writers_do_not_hide_a_loss_and_redelivery_never_brings_back_old_content() {
    run_in_bursts(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("fsync=off").await else {
            return;
        };
        let url = url("postgres", postgres.port, "postgres");
        let tested = Target::create(&fixture, &url, "tested", "patches").await;
        let shared = Target::create(&fixture, &url, "shared", "state").await;
        let sharing = Target::create(&fixture, &url, "shared", "state").await;
        let constraint = "ALTER TABLE redriven.events ADD CONSTRAINT gap CHECK (sequence <> 2)";
        psql(&url, &format!("{} {constraint}", tables("redriven")));
        let redriven = Target::create(&fixture, &url, "redriven", "state").await;
        let path = format!("/orgs/acme/sinks/{}", redriven.id);
        fixture.any.patch(&path, &json!({ "attempts_max": 1 })).await;
        fixture.write(3, 1);
        fixture.wait_cursor(&redriven.id, 3, 1).await;
        redriven.sql("ALTER TABLE events DROP CONSTRAINT gap");
        let dump = redriven.dump(None);
        redriven.command(&fixture, "dead-letters redrive --all");
        let all = [&tested, &shared, &sharing, &redriven];
        for target in all {
            fixture.wait_cursor(&target.id, 3, 0).await;
        }

        redriven.sql(&dump);
        fixture.pause(&tested.id).await;
        tested.sql("DROP TABLE events CASCADE");
        tested.command(&fixture, "test");
        fixture.pause(&sharing.id).await;
        shared.sql("TRUNCATE documents");
        fixture.write(1, 2);
        wait_journal(&fixture, &shared.id, 4).await;
        shared.repairs(&fixture, 1).await;
        tested.command(&fixture, "resume");
        sharing.command(&fixture, "resume");
        let expected = "4\nsensors:0|2\nsensors:1|1\nsensors:2|1\n";
        let query = format!("SELECT count(*) FROM events WHERE sequence > 0; {DOCUMENTS}");
        for target in all {
            target.repairs(&fixture, 1).await;
            assert_eq!(target.sql(&query), expected, "{}", target.schema);
        }

        // A row that claims a later event stands for one that a newer leader has written.
        let edit = r#"UPDATE documents SET content = '{"value":9}';
                      UPDATE documents SET content_sequence = 99 WHERE document_id = 'sensors:0'"#;
        for (target, to) in [(&tested, "snapshot"), (&redriven, "beginning")] {
            target.sql(edit);
            target.command(&fixture, &format!("seek --to {to}"));
            wait_delivered(&fixture, &target.id).await;
            assert_eq!(target.sql(DOCUMENTS), "sensors:0|9\nsensors:1|1\nsensors:2|1\n");
            target.command(&fixture, "verify --repair");
            assert_eq!(target.sql(DOCUMENTS), "sensors:0|2\nsensors:1|1\nsensors:2|1\n");
            target.repairs(&fixture, 1).await;
        }
    });
}

async fn delete(fixture: &Fixture, path: &str) {
    let response = fixture.any.send(Method::DELETE, path, None, &[]).await.expect("a response");
    assert!(response.status < 300, "{}", response.body);
    wait_for("the deletion", TIMEOUT, || async {
        let status = fixture.any.get(path).await?.status;
        if status == 404 { Ok(()) } else { Err(status.to_string()) }
    })
    .await;
}

#[test]
fn rows_of_an_earlier_organization_are_overwritten_or_reported_and_its_own_rows_are_adopted() {
    run_in_bursts(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("fsync=off").await else {
            return;
        };
        let url = url("postgres", postgres.port, "postgres");
        let first = Target::create(&fixture, &url, "peat", "patches").await;
        let legacy = Target::create(&fixture, &url, "legacy", "patches").await;
        (1..=3).for_each(|value| fixture.write(3, value));
        for target in [&first, &legacy] {
            fixture.wait_cursor(&target.id, 9, 0).await;
        }

        // An earlier release leaves neither markers nor a checkpoint. A checkpoint for another schema is ignored.
        fixture.pause(&legacy.id).await;
        legacy.sql(
            "DELETE FROM positions WHERE writer LIKE '%:%'; ALTER SCHEMA legacy RENAME TO adopted",
        );
        let adopted = Target { schema: "adopted", ..legacy };
        adopted.command(&fixture, "update --schema adopted");
        adopted.command(&fixture, "resume");
        let [device] = start_devices(&fixture, "north").await;
        write(&device, "orders:1", &json!({ "value": 1 }));
        fixture.wait_cursor(&adopted.id, 10, 0).await;

        delete(&fixture, "/orgs/acme/formations/north").await;
        let [device] = start_devices(&fixture, "north").await;
        write(&device, "orders:1", &json!({ "value": 2 }));
        for target in [&first, &adopted] {
            // The earlier formation's document is deleted first.
            fixture.wait_cursor(&target.id, 12, 0).await;
            target.repairs(&fixture, 0).await;
            assert_eq!(target.sql(DOCUMENTS), format!("orders:1|2\n{}", rows(3, 3)));
        }

        delete(&fixture, "/orgs/acme").await;
        adopted.sql("DELETE FROM positions WHERE writer LIKE '%:%'");
        // A recreated organization continues its sequence, but another cluster's may be far ahead.
        for target in [&first, &adopted] {
            target.sql("UPDATE documents SET sequence = 1000, content_sequence = 1000");
        }
        fixture.any.create("/orgs", &json!({ "org_id": "acme", "display_name": "acme" })).await;
        let files = fixture.create(json!({ "sink_type": { "File": { "name": "events" } } })).await;
        let [device] = start_devices(&fixture, "north").await;
        write(&device, "orders:1", &json!({ "value": 3 }));
        wait_journal(&fixture, &files, 13).await;
        let mut targets = Vec::new();
        for schema in ["peat", "adopted"] {
            let mut settings = sink(&url, schema, "state");
            settings["start"] = "now".into();
            targets.push(Target { id: fixture.create(settings).await, url: url.clone(), schema });
        }
        for target in &targets {
            let is_reported = |status: &Value| status["warnings"].to_string().contains(": 3.");
            let status = fixture.until(&target.id, "status", is_reported).await;
            assert!(text(&status["repairs"][0], "reason").contains("earlier"), "{status}");
            assert_eq!(target.sql(DOCUMENTS), format!("orders:1|3\n{}", rows(3, 3)));
            assert_eq!(target.sql("SELECT count(*) FROM events"), "13\n");
        }
        targets.iter().for_each(|target| target.command(&fixture, "verify --repair"));
        for target in &targets {
            fixture
                .until(&target.id, "status", |status| {
                    !status["warnings"].to_string().contains(": 3.")
                })
                .await;
            fixture.sink(&format!("backfill {} --dismiss", target.id)).failed(0);
            fixture.until(&target.id, "status", |status| status["warnings"][0].is_null()).await;
            assert_eq!(target.sql("SELECT count(*) FROM documents WHERE deleted"), "3\n");
            target.repairs(&fixture, 1).await;
        }
    });
}
