//! No statement of a Postgres sink reads rows that it doesn't need, whatever the statistics say. The server logs each
//! plan that it runs.

use std::io::Write;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use super::consumer::{start_devices, wait_delivered, write};
use super::postgres_devices::{documented, wait_rows, wait_warning};
use super::postgres_tables::{psql, sink, tables, url, wait_journal};
use super::verify::verify;
use super::{Fixture, run_in_bursts};
use crate::support::cli;
use crate::support::sink_servers::{Kind, Server};

const SETTINGS: &str = "
    fsync = off
    autovacuum = off
    shared_preload_libraries = auto_explain
    auto_explain.log_analyze = on
    auto_explain.log_timing = off
    auto_explain.log_format = json";
const DOCUMENTS: u64 = 350;
/// The number of rows per table that an earlier cluster has left in the sink's formation.
const OWN_ROWS: u64 = 3000;
const OTHER_ROWS: u64 = 15_000;
/// The check for missing collections reads this many events.
const ROWS_READ_MAX: f64 = 10_000.0;
/// A table with at most this many rows may be scanned.
const SMALL_TABLE_ROWS: f64 = 1000.0;
/// A part of each statement on the tables that can grow.
const STATEMENTS: [&str; 21] = [
    "jsonb_to_recordset($1::jsonb)",
    "row_security_active",
    "WITH ORDINALITY",
    "ON CONFLICT (org_id, app_id, document_id) DO UPDATE\n",
    "SET sequence = sent.sequence",
    "SET content = excluded.content",
    "FOR KEY SHARE",
    "pg_relation_filenode",
    "least(sequence, content_sequence)",
    "AS is_own",
    "ORDER BY document_id LIMIT 2",
    "SET content_sequence = $4",
    "count(*) FILTER",
    "AS erased (",
    "SET patches",
    "SELECT actor_id",
    "SET latitude",
    "AS bytes_before",
    "kind = 'change'",
    "json_build_object",
    "DELETE FROM",
];

/// Returns the statements that add rows to each table.
fn rows(org: &str, count: u64) -> String {
    format!(
        "INSERT INTO documents SELECT '{org}', 'north', 'old:' || n, n, 'id', n, now(), false, '{{}}', 'old', n, 1, 1
         FROM generate_series(1, {count}) n;
         INSERT INTO events (sequence, event_id, org_id, app_id, document_id, document_sequence, kind, change_hash, actor_id,
                             observed_at, patches, collection, device_id, latitude, longitude)
         SELECT n, '{org}', '{org}', 'north', 'old:' || n % 3, n, 'change', '', '', '2020-01-01', '[1]', 'old', n, 1, 1
         FROM generate_series(1, {count}) n;
         INSERT INTO devices (org_id, app_id, name, ids, labels, state, sink_id)
         SELECT '{org}', 'north', n, ARRAY[n], '{{}}', 'silent', '' FROM generate_series(1, {count}) n;"
    )
}

fn nodes(plan: &Value) -> Vec<&Value> {
    let children = plan["Plans"].as_array().into_iter().flatten();
    std::iter::once(plan).chain(children.flat_map(nodes)).collect()
}

/// Returns the number of rows that a node has returned or discarded, in all of its loops.
fn rows_read(node: &Value) -> f64 {
    let number = |name: &str| node[name].as_f64().unwrap_or(0.0);
    let counts = ["Actual Rows", "Rows Removed by Filter", "Rows Removed by Join Filter"];
    counts.map(number).iter().sum::<f64>() * number("Actual Loops")
}

/// Whether a node reads more than the organization's rows, or a whole formation or table in order to find keys.
fn is_wasteful(node: &Value) -> bool {
    // A comparison of the devices needs all of the organization's rows.
    let has_no_key = (node["Node Type"] == "Seq Scan" && node["Relation Name"] != "devices")
        || node["Index Name"].as_str().is_some_and(|name| name.ends_with("by_collection"));
    rows_read(node) > if has_no_key { SMALL_TABLE_ROWS } else { ROWS_READ_MAX }
}

/// Makes the sinks run each of their statements.
async fn exercise(fixture: &Fixture, sinks: &[String], in_all: impl Fn(&str)) {
    let wait_all = async || {
        for sink in sinks {
            wait_delivered(fixture, sink).await;
        }
    };
    let [device] = start_devices(fixture, "north").await;
    let mut events = 0;
    let mut write_round = async |documents: u64, round: u64| {
        let content = json!({ "y": round, "x": 1 });
        (0..documents).for_each(|number| write(&device, &format!("units:{number}"), &content));
        events += documents;
        wait_journal(fixture, &sinks[0], events).await;
    };
    write_round(DOCUMENTS, 1).await;
    wait_all().await;

    // The backlog takes two batches, and the current version of one document is rejected.
    for sink in sinks {
        fixture.pause(sink).await;
    }
    in_all("ALTER TABLE documents ADD CHECK (content->>'y' <> '5') NOT VALID");
    for round in 2..=4 {
        write_round(DOCUMENTS, round).await;
    }
    write_round(1, 5).await;
    sinks.iter().for_each(|sink| drop(fixture.sink(&format!("resume {sink}")).json()));
    for sink in sinks {
        fixture.until(sink, "attempts", |all| all.to_string().contains("23514")).await;
    }
    write_round(1, 6).await;
    in_all("ALTER TABLE documents DROP CONSTRAINT documents_content_check");

    let node = fixture.cluster.nodes[0].url();
    let erase = ["document", "erase", "north", "units:7", "--yes", "--org", "acme", "--url", &node];
    cli::run(&erase).failed(0);
    wait_all().await;
    let policy = json!({ "collection": "units", "latitude_field": "y", "longitude_field": "x" });
    let body = json!({ "policies": [policy] });
    let path = "/orgs/acme/formations/north/policies";
    fixture.any.send(reqwest::Method::PUT, path, Some(&body), &[]).await.expect("a response");
    verify(fixture, sinks, false).await;
    in_all(
        "UPDATE positions SET sequence = sequence - 1 WHERE writer LIKE '%/%' AND sequence > 1000",
    );
    for sink in sinks {
        fixture.until(sink, "status", |status| status.to_string().contains("rolled back")).await;
    }
    wait_all().await;
    in_all("DELETE FROM events WHERE org_id = 'acme' AND sequence > 1300");
    for sink in sinks {
        fixture.until(sink, "status", |status| status.to_string().contains("on purpose")).await;
    }
}

#[test]
fn every_statement_has_a_good_plan_on_new_unanalyzed_and_shared_tables() {
    run_in_bursts(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started(SETTINGS).await else {
            return;
        };
        let owner = url("postgres", postgres.port, "postgres");
        let own = rows("acme", OWN_ROWS);
        let shared =
            format!("{} ANALYZE events, documents, devices; {own}", rows("large", OTHER_ROWS));
        let mut schemas = Vec::new();
        let mut sinks = Vec::new();
        for user in ["custom", "generic"] {
            psql(
                &owner,
                &format!(
                    "CREATE ROLE {user} LOGIN; ALTER ROLE {user} SET auto_explain.log_min_duration = 0;
                     ALTER ROLE {user} SET plan_cache_mode = force_{user}_plan"
                ),
            );
            for (state, content) in [("new", ""), ("unanalyzed", &own), ("shared", &shared)] {
                let schema = format!("{state}_{user}");
                let grants = [documented("GRANT USAGE"), documented("ON peat.devices")].concat();
                let grants =
                    grants.replace("TO peat", &format!("TO {user}")).replace("peat", &schema);
                let script =
                    format!("{} {grants} SET search_path = {schema}; {content}", tables(&schema));
                psql(&owner, &script);
                let url = url(user, postgres.port, "postgres");
                sinks.push(fixture.create_with(&format!(
                    "--name {schema} --postgres {url} --schema {schema} --devices"
                )));
                schemas.push(schema);
            }
        }
        psql(&owner, "REVOKE UPDATE ON shared_generic.events FROM generic");
        let in_all = |statement: &str| {
            for schema in &schemas {
                psql(&owner, &format!("SET search_path = {schema}; {statement}"));
            }
        };
        Box::pin(exercise(&fixture, &sinks, in_all)).await;

        let log = std::fs::read_to_string(postgres.directory().join("log")).unwrap();
        let plans = Vec::from_iter(log.split(" plan:").skip(1).filter_map(|text| {
            serde_json::Deserializer::from_str(text).into_iter::<Value>().next()?.ok()
        }));
        let text = |plan: &Value| plan["Query Text"].as_str().unwrap().to_owned();
        for plan in plans.iter().filter(|plan| schemas.iter().any(|name| text(plan).contains(name)))
        {
            assert!(!nodes(&plan["Plan"]).into_iter().any(is_wasteful), "{plan:#}");
        }
        let unused =
            STATEMENTS.iter().filter(|part| !plans.iter().any(|plan| text(plan).contains(**part)));
        assert_eq!(Vec::from_iter(unused), Vec::<&&str>::new());

        // These ask about every organization, so only the track's query can leave most rows unread.
        let linear = 2 * (OWN_ROWS + OTHER_ROWS);
        for (query, rows_max) in
            [("between two times", 10), ("team North", linear), ("never enrolled", linear)]
        {
            for schema in &schemas {
                let query = documented(query).replace("peat.", &format!("{schema}."));
                let plan = psql(&owner, &format!("EXPLAIN (ANALYZE, FORMAT JSON) {query}"));
                let plan: Value = serde_json::from_str(&plan).unwrap();
                let most = nodes(&plan[0]["Plan"]).into_iter().map(rows_read).fold(0.0, f64::max);
                assert!(most <= rows_max as f64, "{query} {plan:#}");
            }
        }
    });
}

#[test]
fn a_takeover_marks_a_row_that_someone_updates_meanwhile() {
    run_in_bursts(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("fsync=off").await else {
            return;
        };
        let url = url("postgres", postgres.port, "postgres");
        psql(&url, &format!("{} SET search_path = peat; {}", tables("peat"), rows("acme", 6000)));
        let mut session =
            Command::new("psql").args([&url, "-Xq"]).stdin(Stdio::piped()).spawn().unwrap();
        let mut input = session.stdin.take().unwrap();
        writeln!(input, "BEGIN; UPDATE peat.documents SET collection = 'old' WHERE sequence = 2;")
            .unwrap();
        let sessions =
            |condition: &str| format!("SELECT count(*) FROM pg_stat_activity WHERE {condition}");
        wait_rows(
            &url,
            &sessions("state = 'idle in transaction' AND backend_xid IS NOT NULL"),
            "1\n",
        )
        .await;
        let id = fixture.create(sink(&url, "peat", "state")).await;
        wait_rows(&url, &sessions("wait_event = 'transactionid'"), "1\n").await;
        writeln!(input, "COMMIT;").unwrap();
        drop(input);
        assert!(session.wait().unwrap().success());
        wait_warning(&fixture, &id, "earlier cluster").await;
        assert_eq!(psql(&url, "SELECT max(content_sequence) FROM peat.documents"), "-1\n");
    });
}
