//! What protects and removes a document's content also covers its location, and older tables work without locations.

use serde_json::{Value, json};

use super::consumer::{start_devices, wait_content, wait_delivered, write};
use super::postgres_devices::{documented, wait_no_warning, wait_rows, wait_warning};
use super::postgres_tables::{psql, tables, url};
use super::verify::{assert_results, verify};
use super::{Fixture, run_in_bursts};
use crate::support::cli;
use crate::support::sink_servers::{Kind, Server};

/// 2025-11-03 22:50:00 UTC.
const TIME_MS: u64 = 1_762_210_200_000;

/// Returns the statements that create a schema with the tables of the last release.
fn released_tables(schema: &str) -> String {
    let columns = "DROP device_id, DROP latitude, DROP longitude, DROP device_time";
    format!(
        "{} DROP VIEW {schema}.locations, {schema}.tracks; DROP TABLE {schema}.devices;
         ALTER TABLE {schema}.events {columns}; ALTER TABLE {schema}.documents {columns};",
        tables(schema)
    )
}

/// Returns each row of a view as `document latitude has_device_time`.
fn points(url: &str, view: &str) -> String {
    let row = "concat_ws(' ', document_id, latitude, device_time IS NOT NULL)";
    psql(url, &format!("SELECT string_agg({row}, ', ' ORDER BY {row}) FROM {view}"))
        .trim()
        .to_owned()
}

async fn wait_all(fixture: &Fixture, sinks: &[String]) {
    for sink in sinks {
        wait_delivered(fixture, sink).await;
    }
}

#[test]
fn filters_redaction_verification_and_erasure_cover_locations() {
    run_in_bursts(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("fsync=off").await else {
            return;
        };
        let url = url("postgres", postgres.port, "postgres");
        let create = |schema: &str, options: &str| {
            fixture.create_with(&format!(
                "--name {schema} --postgres {url} --schema {schema} {options}"
            ))
        };
        let [device] = start_devices(&fixture, "north").await;
        let report = async |key: &str, content: Value| {
            write(&device, key, &content);
            wait_content(&fixture, "north", key, &content).await;
        };
        let at = |latitude: f64| json!({ "position": { "lat": latitude, "lon": 11.5 }, "timestamp": TIME_MS, "fuel": 1 });
        // No sink needs whole documents yet, so the first one has to rebuild these from their patches.
        report("units:a", at(48.125)).await;
        report("units:a", at(48.25)).await;
        let mut sinks = vec![create("patches", "--from-earliest")];
        wait_all(&fixture, &sinks).await;
        assert_eq!(points(&url, "patches.tracks"), "units:a 48.125 t, units:a 48.25 t");
        let hidden = [
            ("dropped", "--drop-field position --drop-field y"),
            ("dropped_state", "--drop-field position.lat --drop-field y --payload state"),
            ("hashed", "--hash-field position.lat --hash-field y"),
            ("kept", "--keep-field fuel"),
            ("filtered", "--collection orders"),
        ];
        sinks.push(create("state", "--payload state --from-earliest"));
        sinks.push(create("timeless", "--drop-field timestamp"));
        sinks.extend(hidden.map(|(schema, options)| create(schema, options)));

        report("units:b", at(49.375)).await;
        report("units:b", at(49.625)).await;
        report("units:lost", at(50.875)).await;
        report(
            "units:lost",
            json!({ "position": { "lat": 0, "lon": 0 }, "timestamp": 5, "fuel": 1 }),
        )
        .await;
        report("buoys:old", json!({ "y": 51.125, "x": 3 })).await;
        wait_all(&fixture, &sinks).await;
        let policy =
            json!({ "collection": "buoys", "latitude_field": "y", "longitude_field": "x" });
        let path = "/orgs/acme/formations/north/policies";
        let body = json!({ "policies": [policy] });
        let response = fixture.any.send(reqwest::Method::PUT, path, Some(&body), &[]).await;
        assert!(response.expect("a response").json()["code"].is_null());
        report("buoys:new", json!({ "y": 52.375, "x": 3 })).await;
        wait_all(&fixture, &sinks).await;
        // The policy also applies to the document that hasn't changed since.
        for schema in ["patches", "state", "timeless"] {
            let query =
                format!("SELECT count(*) FROM {schema}.locations WHERE collection = 'buoys'");
            wait_rows(&url, &query, "2\n").await;
        }
        for schema in ["patches", "state"] {
            assert_eq!(
                points(&url, &format!("{schema}.locations")),
                "buoys:new 52.375 f, buoys:old 51.125 f, units:a 48.25 t, units:b 49.625 t"
            );
        }
        assert_eq!(
            points(&url, "timeless.locations"),
            "buoys:new 52.375 f, buoys:old 51.125 f, units:a 48.25 f, units:b 49.625 f"
        );
        let count = |schema: &str, condition: &str| {
            let rows =
                |table| format!("(SELECT count(*) FROM {schema}.{table} t WHERE {condition})");
            psql(&url, &format!("SELECT {} + {}", rows("documents"), rows("events")))
        };
        assert_eq!(count("timeless", "device_time IS NOT NULL"), "0\n");
        for (schema, _) in hidden {
            let is_located = r"latitude IS NOT NULL OR longitude IS NOT NULL OR 
                               (to_jsonb(t) - 'observed_at' - 'modified_at')::text ~ '\d\d\.\d\d'";
            assert_eq!(count(schema, is_located), "0\n", "{schema}");
        }
        assert_results(&verify(&fixture, &sinks[3..], false).await, "done", "no differences", &[]);

        let whole = &sinks[..2];
        for schema in ["patches", "state"] {
            psql(
                &url,
                &format!(
                    "UPDATE {schema}.documents SET latitude = 1 WHERE document_id = 'units:a';
                     UPDATE {schema}.documents SET device_time = now() WHERE document_id = 'units:b';
                     UPDATE {schema}.documents SET device_id = 'b' WHERE document_id = 'buoys:new';
                     UPDATE {schema}.documents SET longitude = NULL WHERE document_id = 'buoys:old'"
                ),
            );
        }
        let different =
            ["buoys:new", "buoys:old", "units:a", "units:b"].map(|key| format!("{key} different"));
        let different = different.each_ref().map(String::as_str);
        assert_results(&verify(&fixture, whole, false).await, "failed", "in 4 of", &different);
        assert_results(&verify(&fixture, whole, true).await, "done", "repaired 4", &different);

        let node = fixture.cluster.nodes[0].url();
        cli::run(&[
            "document", "erase", "north", "units:b", "--yes", "--org", "acme", "--url", &node,
        ])
        .failed(0);
        write(&device, "units:a", &Value::Null);
        for schema in ["patches", "state"] {
            let query = format!("SELECT count(*) FROM {schema}.documents WHERE deleted");
            wait_rows(&url, &query, "2\n").await;
            assert_eq!(
                points(&url, &format!("{schema}.locations")),
                "buoys:new 52.375 f, buoys:old 51.125 f"
            );
            let is_left =
                "document_id = 'units:b' AND num_nonnulls(latitude, longitude, device_time) > 0";
            assert_eq!(count(schema, is_left), "0\n");
        }
        let tracks = "buoys:new 52.375 f, buoys:old 51.125 f, units:a 48.125 t, units:a 48.25 t, units:lost 50.875 t";
        assert_eq!(points(&url, "patches.tracks"), tracks);

        psql(&url, "DROP TABLE patches.events CASCADE");
        fixture.until(&sinks[0], "status", |status| status["repairs"][0].is_object()).await;
        wait_all(&fixture, &sinks).await;
        assert_eq!(points(&url, "patches.tracks"), tracks);
    });
}

#[test]
fn the_last_releases_tables_grants_and_sinks_work_unchanged_until_someone_asks_for_more() {
    run_in_bursts(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("fsync=off").await else {
            return;
        };
        let [owner, limited] =
            ["postgres", "peat"].map(|user| url(user, postgres.port, "postgres"));
        let grants = documented("GRANT USAGE");
        let schemas = ["peat", "existing", "owned", "custom"].map(released_tables).concat();
        psql(&owner, &format!("CREATE ROLE peat LOGIN; {schemas} {grants}"));
        psql(
            &owner,
            "ALTER TABLE custom.documents ADD latitude float8 GENERATED ALWAYS AS ((content->>'lat')::float8) STORED;
             CREATE TABLE custom.devices (org_id text); INSERT INTO custom.devices VALUES ('acme')",
        );
        let sinks = [
            format!("--postgres {limited}"),
            format!("--postgres {owner} --schema existing --device-time=false"),
            format!("--postgres {owner} --schema custom --device-time=false"),
            format!("--postgres {owner} --schema owned"),
        ]
        .map(|options| fixture.create_with(&options));
        let [granted, _, custom, _] = &sinks;
        let [device] = start_devices(&fixture, "north").await;
        let report = async |latitude: u64| {
            let content = json!({ "lat": latitude, "lon": 11 });
            write(&device, "units:a", &content);
            wait_content(&fixture, "north", "units:a", &content).await;
            wait_all(&fixture, &sinks).await;
        };
        report(48).await;
        assert_results(&verify(&fixture, &sinks, false).await, "done", "no differences in 1 ", &[]);
        for sink in &sinks {
            let status = fixture.wait_state(sink, "running").await;
            assert!(status["warnings"].as_array().is_none_or(Vec::is_empty), "{status}");
        }
        let extended = "SELECT DISTINCT table_schema FROM information_schema.columns WHERE column_name = 'device_id'";
        assert_eq!(psql(&owner, extended), "owned\n");
        assert_eq!(points(&owner, "owned.tracks"), "units:a 48 f");
        assert_eq!(psql(&owner, "SELECT to_regclass('owned.events_by_device') IS NOT NULL"), "t\n");

        fixture.sink(&format!("update {granted} --devices --yes")).json();
        fixture.sink(&format!("update {custom} --devices --device-time --yes")).json();
        wait_warning(&fixture, custom, "has a column latitude that isn't the sink's").await;
        wait_warning(&fixture, custom, "custom.devices is out of date: it lacks the columns").await;
        wait_warning(&fixture, granted, "run tables.sql again").await;
        psql(&owner, &tables("peat").replace("CREATE SCHEMA", "CREATE SCHEMA IF NOT EXISTS"));
        wait_warning(&fixture, granted, "GRANT SELECT, INSERT, UPDATE, DELETE ON peat.devices")
            .await;
        wait_warning(&fixture, granted, "lack their location").await;
        psql(&owner, &documented("DELETE ON peat.devices"));
        let jobs = verify(&fixture, std::slice::from_ref(granted), true).await;
        assert_results(&jobs, "done", "repaired 1", &["units:a different"]);
        wait_no_warning(&fixture, granted).await;
        assert_eq!(psql(&owner, "SELECT latitude FROM peat.locations"), "48\n");
        assert_eq!(psql(&owner, "SELECT count(*) FROM peat.devices WHERE app_id = 'north'"), "1\n");

        // A sink that no longer writes locations must not leave one beside newer content.
        fixture.change(granted, "--device-time=false").await;
        report(49).await;
        assert_eq!(points(&owner, "peat.locations"), "");
        assert_eq!(
            psql(&owner, "SELECT latitude, devices.* FROM custom.documents, custom.devices"),
            "49|acme\n"
        );
    });
}

#[test]
fn rows_outside_the_filter_do_not_hide_one_that_lacks_its_location() {
    run_in_bursts(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("fsync=off").await else {
            return;
        };
        let url = url("postgres", postgres.port, "postgres");
        let sink = fixture.create_with(&format!("--postgres {url} --collection sensors"));
        fixture.write(1, 1);
        fixture.wait_cursor(&sink, 1, 0).await;
        fixture.pause(&sink).await;
        psql(
            &url,
            "INSERT INTO peat.documents
             SELECT 'acme', 'field', 'orders:' || n, 1, '', 1, now(), false, '{}', 'orders' FROM generate_series(1, 10001) n;
             UPDATE peat.documents SET device_id = NULL WHERE collection = 'sensors'",
        );
        fixture.sink(&format!("resume {sink}")).json();
        wait_warning(&fixture, &sink, "lack their location").await;
    });
}
