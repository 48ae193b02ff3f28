//! Sinks that write compressed partitions to a bucket or to disk, read with DuckDB.

use std::fs;
use std::path::Path;
use std::process::Command;

use peat_gateway_mesh::node::Pacing;
use serde_json::json;

use super::consumer::{fail_over, start_devices, wait_delivered, write};
use super::{TIMEOUT, run_in_bursts, run_paced};
use crate::support::cluster::command;
use crate::support::deliveries::text;
use crate::support::key_servers::program;
use crate::support::object_store::ObjectStore;
use crate::support::{cli, ports, root, wait_for};

/// Runs the manual's view of a sink's folder, and returns each collection's numbers of documents and events.
fn count(duckdb: &Path, folder: &Path) -> String {
    query(duckdb, folder, 1)
}

/// Runs the manual's view of a sink's folder, and the query with this number.
fn query(duckdb: &Path, folder: &Path, number: usize) -> String {
    let page = fs::read_to_string(root().join("docs/reference/sinks/files.md")).expect("the page");
    let blocks = Vec::from_iter(page.split("```").filter_map(|block| block.strip_prefix("sql")));
    let query = [blocks[0], blocks[number]].concat();
    let query = query.replace("s3://lake/peat/acme/events", folder.to_str().expect("text"));
    let output = Command::new(duckdb)
        .args(["-csv", "-noheader", "-c", &query])
        .output()
        .expect("DuckDB runs");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

#[test]
fn a_bucket_has_every_event_after_a_failover() {
    run_in_bursts(3, async |mut fixture| {
        let Some(duckdb) = program("conda duckdb", "reading a bucket") else { return };
        let Some(store) = ObjectStore::start().await else { return };
        let bucket = format!("--s3 s3://lake/peat --s3-endpoint {} --payload state", store.url);
        let login = |secret: &str| {
            fixture.file("login", &json!({ "user": "peat", "password": secret }).to_string())
        };
        assert!(fixture.sink(&format!("create {bucket}")).failed(4).contains("access key"));
        let denied = fixture
            .sink(&format!("create {bucket} --credentials-file {} --test", login("wrong")))
            .failed(1);
        assert!(denied.contains("SignatureDoesNotMatch") && !denied.contains("wrong"), "{denied}");
        let sink = &fixture.create_with(&format!(
            "{bucket} --credentials-file {} --rotate-after 1s",
            login("secret")
        ));
        let moved = fixture
            .sink(&format!("update {sink} --s3-endpoint http://127.0.0.1:{}", ports::free()));
        assert!(moved.failed(4).contains("provide its credentials again"));

        fixture.field.put("a/b c:1", 1);
        for round in 1..=3 {
            fixture.write(100, round);
            // The journal is ahead of the bucket for most of each second.
            fixture.until(sink, "cursor", |cursor| cursor["head"] == 1 + 100 * round).await;
            if round == 2 {
                fail_over(&mut fixture).await;
            }
        }
        wait_delivered(&fixture, sink).await;
        assert_eq!(
            count(&duckdb, &store.download().join("peat/acme/events")),
            "a/b c,1,1\nsensors,100,300\n"
        );
    });
}

#[test]
fn only_a_platform_administrator_can_use_the_identity_of_the_nodes() {
    let identity = [
        ("AWS_ACCESS_KEY_ID", "peat"),
        ("AWS_SECRET_ACCESS_KEY", "secret"),
        ("AWS_EC2_METADATA_DISABLED", "true"),
    ];
    run_paced(1, Pacing::Stock, &identity, async |fixture| {
        let Some(store) = ObjectStore::start().await else { return };
        let sink = fixture.create_with(&format!(
            "--s3 s3://lake --s3-endpoint {} --aws-node-identity --test",
            store.url
        ));

        let token = json!({ "name": "integrator", "role": "integrator", "org_id": "acme" });
        let token = text(&fixture.any.create("/access/tokens", &token).await, "secret");
        let integrator = |line: &str| {
            let mut command = command();
            command.args(
                format!("sink {line} --org acme --url {}", fixture.cluster.nodes[0].url())
                    .split(' '),
            );
            command.env("PEAT_ADMIN_TOKEN", &token);
            cli::finish(command).code
        };
        let create =
            format!("create --s3 s3://lake/other --s3-endpoint {} --aws-node-identity", store.url);
        let lines = [
            create,
            format!("update {sink} --s3 s3://lake/other"),
            format!("update {sink} --file other"),
        ];
        assert_eq!(lines.map(|line| integrator(&line)), [5; 3]);
        assert_eq!(integrator(&format!("update {sink} --keep-field value")), 0);
    });
}

#[test]
fn file_sinks_write_the_same_layout_and_delete_only_their_own_expired_files() {
    let files = tempfile::tempdir().expect("a temporary directory");
    let settings = [("PEAT_FILE_SINK_DIR", files.path().to_str().expect("text"))];
    run_paced(1, Pacing::Unlimited, &settings, async |fixture| {
        let Some(duckdb) = program("conda duckdb", "reading partitioned files") else { return };
        let partitioned = fixture.create_with("--file parts --partitioned --rotate-after 1s");
        let plain = fixture.create_with("--file plain");
        fixture.write(5, 1);
        for sink in [&partitioned, &plain] {
            fixture.wait_cursor(sink, 5, 0).await;
        }
        assert_eq!(count(&duckdb, &files.path().join("acme/parts")), "sensors,5,5\n");

        for (sink, name) in [(&partitioned, "parts"), (&plain, "plain")] {
            let folder = files.path().join("acme").join(name);
            fs::write(folder.join("notes.txt"), "").expect("another file");
            fixture.sink(&format!("update {sink} --retention 1s --yes")).json();
            wait_for("the files to expire", TIMEOUT, || {
                let names: Vec<_> = fs::read_dir(&folder)
                    .expect("the folder")
                    .flatten()
                    .map(|entry| entry.file_name())
                    .collect();
                std::future::ready(if names == ["notes.txt"] { Ok(()) } else { Err(names) })
            })
            .await;
            fixture.sink(&format!("update {sink} --retention 0s")).json();
        }
        let slow = fixture.create_with("--file later --partitioned --rotate-after 15m --from-now");
        fixture.write(1, 2);
        fixture.wait_cursor(&slow, 6, 0).await;
        fixture.field.put("sensors:1", 2);
        fixture.wait_cursor(&partitioned, 7, 0).await;
        assert_eq!(count(&duckdb, &files.path().join("acme/parts")), "sensors,2,2\n");
        assert_eq!(
            count(&duckdb, &files.path().join("acme/later")),
            "sensors,1,1\n",
            "events accumulate"
        );
    });
}

#[test]
fn the_manuals_queries_return_the_latest_state_in_both_layouts() {
    let files = tempfile::tempdir().expect("a temporary directory");
    let settings = [("PEAT_FILE_SINK_DIR", files.path().to_str().expect("text"))];
    run_paced(1, Pacing::Unlimited, &settings, async |fixture| {
        let Some(duckdb) = program("conda duckdb", "reading partitioned files") else { return };
        fixture.sink("create --file plain --partition-by date").failed(4);
        let sinks = ["collection", "date"].map(|layout| {
            let options =
                format!("--file {layout} --partitioned --partition-by {layout} --rotate-after 1s");
            (layout, fixture.create_with(&format!("{options} --payload state --test")))
        });
        let [device] = start_devices(&fixture, "north").await;
        let writes = [
            ("fleet/1/position:now", json!({ "lat": 1, "Lat": "north", "lon": 5 })),
            ("fleet/2/position:now", json!({ "lat": 2 })),
            ("fleet/1/position:now", json!({ "lat": 3, "Lat": "south", "lon": 6 })),
            ("fleet/2/position:now", json!(null)),
        ];
        for (head, (key, content)) in (1..).zip(writes) {
            write(&device, key, &content);
            fixture.until(&sinks[0].1, "cursor", |cursor| cursor["head"] == head).await;
        }
        for (layout, sink) in &sinks {
            fixture.wait_cursor(sink, 4, 0).await;
            let folder = files.path().join("acme").join(layout);
            assert_eq!(count(&duckdb, &folder), "fleet/1/position,1,2\nfleet/2/position,1,2\n");
            assert_eq!(query(&duckdb, &folder, 2), "north,fleet/1/position:now,3.0,6.0\n");
            let names =
                fs::read_dir(&folder).expect("the folder").flatten().map(|entry| entry.file_name());
            assert!(names.into_iter().all(|name| name.to_string_lossy().starts_with(layout)));
        }
        // The snapshot has the sequence of the event that it replaces.
        for (layout, sink) in &sinks {
            fixture.change(sink, "--drop-field lon").await;
            let folder = files.path().join("acme").join(layout);
            Command::new("find")
                .arg(&folder)
                .args(["-exec", "touch", "-d", "-1 minute", "{}", "+"])
                .status()
                .expect("it runs");
            fixture.sink(&format!("backfill {sink}")).failed(0);
            assert_eq!(query(&duckdb, &folder, 2), "north,fleet/1/position:now,3.0,NULL\n");
        }
    });
}
