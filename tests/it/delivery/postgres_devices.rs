//! The table `devices`, and the manual's queries for the usual questions.

use serde_json::{Value, json};

use super::consumer::{start_devices, wait_content, wait_delivered, write};
use super::postgres_tables::{psql, tables, url};
use super::verify::{assert_results, verify};
use super::{Fixture, TIMEOUT, run_in_bursts};
use crate::support::deliveries::text;
use crate::support::sink_servers::{Kind, Server};
use crate::support::{root, wait_for};

const NORTH: &str = "/orgs/acme/formations/north";
/// 2025-11-03 22:50:00 UTC.
const START_MS: u64 = 1_762_210_200_000;

/// Returns the manual's block of SQL that contains a text.
pub(super) fn documented(text: &str) -> String {
    let page = std::fs::read_to_string(root().join("docs/reference/sinks/postgres.md"));
    let page = page.expect("the page");
    let mut blocks = page.split("```").filter_map(|block| block.strip_prefix("sql\n"));
    blocks.find(|block| block.contains(text)).expect("the block").to_owned()
}

/// Waits until a query returns exactly these rows.
pub(super) async fn wait_rows(url: &str, query: &str, expected: &str) {
    wait_for(&format!("{query} to return {expected}"), TIMEOUT, || {
        let found = psql(url, query);
        std::future::ready(if found == expected { Ok(()) } else { Err(found) })
    })
    .await;
}

/// Waits for a sink's warning that contains a text, and returns it.
pub(super) async fn wait_warning(fixture: &Fixture, sink: &str, text: &str) -> String {
    let find = |status: &Value| {
        let mut warnings = status["warnings"].as_array()?.iter().filter_map(Value::as_str);
        warnings.find(|warning| warning.contains(text)).map(str::to_owned)
    };
    find(&fixture.until(sink, "status", |status| find(status).is_some()).await).expect("a warning")
}

pub(super) async fn wait_no_warning(fixture: &Fixture, sink: &str) {
    let is_clear = |status: &Value| status["warnings"].as_array().is_none_or(Vec::is_empty);
    fixture.until(sink, "status", is_clear).await;
}

/// Lists devices in a formation, or changes their labels.
async fn label(fixture: &Fixture, app: &str, devices: &[(&str, Value)]) {
    let devices = devices.iter().map(|(name, labels)| json!({ "name": name, "labels": labels }));
    let body = json!({ "devices": Vec::from_iter(devices) });
    fixture.any.patch(&format!("/orgs/acme/formations/{app}/devices"), &body).await;
}

#[test]
fn the_documented_queries_answer_the_usual_questions_with_either_payload() {
    run_in_bursts(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("fsync=off").await else {
            return;
        };
        postgres.query(&["CREATE DATABASE state", "-c", "CREATE DATABASE plain"]);
        let [patches, state, plain] =
            ["postgres", "state", "plain"].map(|name| url("postgres", postgres.port, name));
        let sinks = [
            format!("--postgres {patches} --devices"),
            format!("--postgres {state} --devices --payload state"),
            format!("--postgres {plain}"),
        ]
        .map(|options| fixture.create_with(&options));
        let [device] = start_devices(&fixture, "north").await;
        let connected =
            "SELECT count(*) FROM peat.devices WHERE app_id = 'north' AND state = 'connected'";
        for sink in &sinks {
            wait_delivered(&fixture, sink).await;
        }

        let report = async |key: &str, minute: u64, latitude: f64| {
            let position = json!({ "lat": latitude, "lon": 11.5 });
            let content = json!({ "position": position, "timestamp": START_MS + minute * 60_000 });
            write(&device, key, &content);
            wait_content(&fixture, "north", &key.replace('/', "%2F"), &content).await;
        };
        // All of these arrive within moments, and one arrives out of order.
        for (minute, latitude) in [(0, 48.0), (2, 48.2), (1, 48.1), (4, 48.4), (9, 48.9)] {
            report("units:truck-1", minute, latitude).await;
        }
        wait_rows(&patches, connected, "1\n").await;
        let own =
            psql(&patches, "SELECT endpoint_id, name FROM peat.devices WHERE app_id = 'north'");
        let (endpoint, own) = own.trim().split_once('|').expect("two columns");
        let row_version = format!("SELECT xmin FROM peat.devices WHERE name = '{own}'");
        let [north, south] = ["North", "South"].map(|team| json!({ "team": team }));
        label(&fixture, "north", &[(own, north.clone())]).await;
        wait_rows(&patches, "SELECT count(*) FROM peat.devices WHERE labels ? 'team'", "1\n").await;
        let version = psql(&patches, &row_version);

        report("heartbeats:truck-1", 3, 47.0).await;
        report("fleet:north/truck-2", 5, 50.0).await;
        report("fleet:depot/truck-3", 5, 51.0).await;
        report(&format!("fleet:{endpoint}/position"), 6, 52.0).await;
        report("units:boat-1", 7, 53.0).await;
        report("markers:bridge", 8, 54.0).await;
        let listed = ["truck-1", "truck-2", "depot/truck-3"].map(|name| (name, north.clone()));
        label(&fixture, "north", &listed).await;
        label(&fixture, "north", &[("boat-1", south.clone()), ("truck-3", south)]).await;
        // Another formation's device of the same name must not match.
        label(&fixture, "field", &[("boat-1", north)]).await;
        for sink in &sinks {
            wait_delivered(&fixture, sink).await;
        }
        let utc = |query: &str| format!("SET timezone = 'UTC'; {query}");
        let mut positions = [
            "depot/truck-3|51|11.5|2025-11-03 22:55:00+00\n".to_owned(),
            "truck-1|48.9|11.5|2025-11-03 22:59:00+00\n".to_owned(),
            "truck-2|50|11.5|2025-11-03 22:55:00+00\n".to_owned(),
            format!("{own}|52|11.5|2025-11-03 22:56:00+00\n"),
        ];
        positions.sort();
        for url in [&patches, &state] {
            wait_rows(url, "SELECT count(*) FROM peat.devices WHERE labels ? 'team'", "7\n").await;
            assert_eq!(psql(url, &utc(&documented("team North"))), positions.concat());
        }
        assert_eq!(psql(&patches, &row_version), version, "a contact has rewritten the row");

        // A repeated version is not another point of the track.
        fixture.sink(&format!("backfill {} --all", sinks[2])).failed(0);
        let snapshots = "SELECT count(*) > count(DISTINCT sequence) FROM peat.events WHERE document_id = 'units:truck-1'";
        wait_rows(&plain, snapshots, "t\n").await;
        assert_eq!(psql(&plain, "SELECT count(*) FROM peat.tracks"), "11\n");
        for url in [&patches, &state, &plain] {
            assert_eq!(
                psql(url, &utc(&documented("between two times"))),
                "2025-11-03 22:51:00+00|48.1|11.5\n2025-11-03 22:52:00+00|48.2|11.5\n\
                 2025-11-03 22:53:00+00|47|11.5\n2025-11-03 22:54:00+00|48.4|11.5\n"
            );
            let recent =
                "SELECT bool_and(observed_at > now() - interval '1 hour') FROM peat.tracks";
            assert_eq!(psql(url, recent), "t\n");
        }
        assert_eq!(psql(&plain, "SELECT count(*) FROM peat.devices"), "0\n");

        // A point in big-endian WKB, with the longitude first.
        let layer = documented("wkb_geometry");
        let point = "SELECT encode(wkb_geometry, 'hex') FROM peat.map WHERE name = 'boat-1'";
        assert_eq!(
            psql(&state, &format!("{layer} {point}")),
            format!("0000000001{:016x}{:016x}\n", 11.5_f64.to_bits(), 53_f64.to_bits())
        );

        fixture.any.patch(&format!("{NORTH}/presence"), &json!({ "interval_ms": 10_000 })).await;
        device.stop().await;
        let is_silent = "SELECT since >= last_contact AND last_contact > now() - interval '1 hour'
                         FROM peat.devices WHERE state = 'silent'";
        for url in [&patches, &state] {
            wait_rows(url, is_silent, "t\n").await;
            let found = psql(url, &documented("never enrolled"));
            let (silent, missing): (Vec<_>, Vec<_>) =
                found.lines().partition(|line| line.starts_with(&format!("north|{own}|silent|2")));
            assert_eq!(silent.len(), 1, "{found}");
            let names = ["field|boat-1", "north|boat-1", "north|depot/truck-3"].into_iter();
            let names = names.chain(["north|truck-1", "north|truck-2", "north|truck-3"]);
            assert_eq!(missing, Vec::from_iter(names.map(|name| format!("{name}|not_enrolled||"))));
        }
        assert_results(&verify(&fixture, &sinks, false).await, "done", "no differences", &[]);
    });
}

#[test]
fn devices_follow_the_filter_and_redaction_and_the_table_repairs_itself_or_warns() {
    run_in_bursts(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("fsync=off").await else {
            return;
        };
        let url = url("postgres", postgres.port, "postgres");
        let rejected = fixture.sink("create --file events --devices").failed(4);
        assert!(rejected.contains("only to a Postgres sink"), "{rejected}");
        for app in ["north", "south", "west"] {
            fixture.any.create("/orgs/acme/formations", &json!({ "app_id": app })).await;
            let labels = json!({ "team": app, "owner": "Ada", "phone": "555" });
            label(&fixture, app, &[("a", labels.clone()), ("b", labels)]).await;
        }
        let create =
            |options| fixture.create_with(&format!("--postgres {url} --devices {options}"));
        let north = create("--formation north --drop-field phone --hash-field owner");
        let others = create("--formation south,west");
        wait_rows(&url, "SELECT to_regclass('peat.devices') IS NOT NULL", "t\n").await;
        let rows =
            "SELECT string_agg(concat_ws(' ', app_id, name, labels->>'team', labels->>'phone',
                        length(labels->>'owner')), ', ' ORDER BY app_id, name) FROM peat.devices";
        let all = "north a north 64, north b north 64, south a south 555 3, south b south 555 3, \
                   west a west 555 3, west b west 555 3\n";
        wait_rows(&url, rows, all).await;

        psql(
            &url,
            "UPDATE peat.devices SET labels = '{}' WHERE name = 'a'; DELETE FROM peat.devices WHERE name = 'b';
             INSERT INTO peat.devices (org_id, app_id, name, ids, labels, state, sink_id)
             VALUES ('acme', 'north', 'x', '{}', '{}', 'silent', ''), ('acme', 'gone', 'x', '{}', '{}', 'silent', '')",
        );
        wait_rows(&url, rows, all).await;
        psql(&url, "DROP TABLE peat.devices CASCADE");
        wait_rows(&url, "SELECT to_regclass('peat.locations') IS NOT NULL", "t\n").await;
        wait_rows(&url, rows, all).await;

        psql(&url, "ALTER TABLE peat.devices ADD CONSTRAINT named CHECK (name <> 'secret')");
        label(&fixture, "north", &[("secret", json!({}))]).await;
        let warning = wait_warning(&fixture, &north, "peat.devices is out of date").await;
        assert!(warning.contains("constraint named") && !warning.contains("secret"), "{warning}");
        let jobs = verify(&fixture, std::slice::from_ref(&north), false).await;
        assert_results(&jobs, "failed", "could not bring the table of devices up to date", &[]);

        let delete = async |path: &str| {
            let response = fixture.any.send(reqwest::Method::DELETE, path, None, &[]).await;
            let response = response.expect("a response");
            assert!(
                response.body.is_empty() || response.json()["code"].is_null(),
                "{}",
                response.body
            );
        };
        for name in ["secret", "b"] {
            delete(&format!("{NORTH}/devices/{name}")).await;
        }
        fixture.sink(&format!("update {others} --formation south --yes")).json();
        wait_no_warning(&fixture, &north).await;
        wait_rows(&url, rows, "north a north 64, south a south 555 3, south b south 555 3\n").await;
        delete("/orgs/acme/formations/south").await;
        let updated = fixture.sink(&format!("update {north} --devices=false")).json();
        assert_eq!(text(&updated, "sink_id"), north);
        wait_rows(&url, rows, "\n").await;
        let warned = fixture.sink(&format!("update {north} --devices --fail-on-warning")).failed(4);
        assert!(warned.contains("exposes the devices"), "{warned}");
    });
}

#[test]
fn events_do_not_wait_for_a_comparison_of_the_devices() {
    run_in_bursts(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("fsync=off").await else {
            return;
        };
        let url = url("postgres", postgres.port, "postgres");
        let stall = "CREATE FUNCTION stall() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(600); END';
                     CREATE TRIGGER stall BEFORE INSERT ON peat.devices EXECUTE FUNCTION stall()";
        psql(&url, &format!("{} {stall}", tables("peat")));
        label(&fixture, "field", &[("truck-1", json!({}))]).await;
        let sink = fixture.create_with(&format!("--postgres {url} --devices"));
        let stalled = "FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
        wait_rows(&url, &format!("SELECT count(*) {stalled}"), "1\n").await;
        let comparison = || psql(&url, &format!("SELECT pid, xact_start {stalled}"));
        let before = comparison();
        fixture.write(3, 1);
        fixture.wait_cursor(&sink, 3, 0).await;
        assert_eq!(comparison(), before);
    });
}
