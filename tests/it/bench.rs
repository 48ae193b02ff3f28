//! Runs the whole `peat-gateway bench` suite at a small scale, so that it doesn't break unnoticed.

use serde_json::Value;

use super::support::{cluster::command, exclusive, sink_servers::with_servers};

/// The rows that a run with default options produces.
const ROWS: [&str; 17] = [
    "write/256-clients",
    "write/64-clients",
    "write/1-client",
    "read/linearizable/256-clients",
    "read/linearizable/64-clients",
    "read/stale/256-clients",
    "read/stale/64-clients",
    "failover",
    "planned-leader-change",
    "journal/4x50-in-flight",
    "journal/4x500-in-flight",
    "large-state/restart",
    "large-state/restart-after-kill",
    "large-state/memory",
    "large-state/writes",
    "mesh-to-file-sink",
    "mesh-to-file-sink/backlog",
];

#[test]
fn a_quick_benchmark_measures_every_row_and_meets_no_target_without_its_baseline() {
    let _exclusive = exclusive();
    let directory = tempfile::tempdir().expect("a directory");
    let docs = directory.path().join("docs");
    std::fs::create_dir(&docs).expect("a directory");
    let readme = docs.join("README.md");
    std::fs::write(&readme, "before\n<!-- bench: begin -->\n<!-- bench: end -->\nafter\n")
        .expect("a document");
    let json = directory.path().join("rows.json");
    // The benchmark used to delete the subdirectories of `--data` that have the names of its sides.
    let unrelated = directory.path().join("data/peat-gateway");
    std::fs::create_dir_all(&unrelated).expect("a directory");
    std::fs::write(unrelated.join("mine"), "").expect("a file");
    let output = command()
        .args(["bench", "--suite", "core", "--quick", "--alone", "--http1", "--commit", "abc123"])
        .args(["--data".as_ref(), directory.path().join("data").as_os_str()])
        .args(["--json".as_ref(), json.as_os_str(), "--docs".as_ref(), docs.as_os_str()])
        .output()
        .expect("the benchmark starts");
    let stderr = String::from_utf8_lossy(&output.stderr);
    println!("{stderr}");
    assert!(output.status.success(), "the benchmark failed: {stderr}");
    assert!(unrelated.join("mine").exists());

    let text = std::fs::read_to_string(&json).expect("the results file");
    let run: Value = serde_json::from_str(&text).expect("JSON");
    assert_eq!(run["commit"], "abc123");
    let rows = run["rows"].as_array().expect("rows");
    let of = |name: &str| rows.iter().find(|row| row["name"] == name);
    for name in ROWS {
        let row = of(name).unwrap_or_else(|| panic!("no row {name}"));
        assert!(row["unit"].is_string(), "{row}");
        assert!(row["ours"].as_f64().is_some_and(|ours| ours > 0.0), "{name}: {row}");
        for field in ["theirs", "ratio", "target", "met", "missing", "checks", "sides"] {
            assert!(row.get(field).is_some(), "{name} has no {field}: {row}");
        }
        let alone = ["write/", "read/", "failover", "journal/"];
        if alone.iter().any(|beginning| name.starts_with(beginning)) {
            assert_ne!(row["met"], true, "{name} has no baseline: {row}");
            assert_ne!(row["missing"].as_array().map(Vec::len), Some(0), "{row}");
        }
    }
    assert!(of("http1/write/256-clients").is_some_and(|row| row["ours"].is_number()));

    let table = std::fs::read_to_string(&readme).expect("the document");
    assert!(table.starts_with("before\n") && table.ends_with("after\n"), "{table}");
    assert!(table.contains("| The leader is killed |") && table.contains("abc123"), "{table}");
    for plot in ["bars.svg", "latency.svg", "gaps.svg"] {
        let text = std::fs::read_to_string(docs.join(plot)).expect("the plot");
        assert!(text.starts_with("<svg") && text.trim_end().ends_with("</svg>"), "{plot}");
        assert!(!text.contains("NaN") && !text.contains("=\"inf"), "{plot}: {text}");
    }
    assert!(docs.join("core.json").is_file());
}

/// Runs a single suite at a small scale and returns its rows.
fn quick_rows(suite: &str) -> Vec<Value> {
    rows_of(command(), suite, &[])
}

fn rows_of(mut gateway: std::process::Command, suite: &str, options: &[&str]) -> Vec<Value> {
    let directory = tempfile::tempdir().expect("a directory");
    let json = directory.path().join("rows.json");
    let output = gateway
        .args(["bench", "--suite", suite, "--quick"])
        .args(options)
        .args(["--data".as_ref(), directory.path().join("data").as_os_str()])
        .args(["--json".as_ref(), json.as_os_str()])
        .output()
        .expect("the benchmark starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let text = std::fs::read_to_string(&json).expect("the results file");
    let run: Value = serde_json::from_str(&text).expect("JSON");
    run["rows"].as_array().expect("rows").clone()
}

#[test]
fn a_quick_enrollment_benchmark_enrolls_at_every_size() {
    let _exclusive = exclusive();
    let rows = quick_rows("enrollment");
    assert_eq!(rows.len(), 2 + usize::from(cfg!(feature = "oidc")));
    for row in rows {
        assert!(row["ours"].as_f64().is_some_and(|ours| ours > 0.0), "{row}");
        assert_eq!(row["failed"], 0, "{row}");
    }
}

#[test]
fn a_quick_benchmark_of_the_inventory_times_every_list() {
    let _exclusive = exclusive();
    let rows = quick_rows("inventory");
    assert_eq!(rows.len(), 4);
    assert!(rows.iter().all(|row| row["ours"].as_f64().is_some_and(|ms| ms > 0.0)), "{rows:?}");
}

/// The suite itself fails if a listing, an export or a sink lacks an item.
#[test]
fn a_quick_benchmark_of_scaling_times_reads_and_jobs_at_both_sizes() {
    let _exclusive = exclusive();
    let rows = rows_of(with_servers(), "scaling", &[]);
    for name in
        ["documents/list", "ui/trail", "postgres/verify", "dead-letters/list", "formations/move"]
    {
        assert!(rows.iter().any(|row| row["name"] == format!("scaling/{name}")), "{name}");
    }
    assert!(rows.iter().all(|row| row["ratio"].as_f64().is_some_and(|x| x > 0.0)), "{rows:?}");
}

#[test]
fn a_quick_benchmark_of_meshes_measures_every_row() {
    let _exclusive = exclusive();
    let rows = quick_rows("mesh");
    let names: Vec<_> = rows.iter().map(|row| row["name"].as_str().expect("a name")).collect();
    assert_eq!(
        names,
        [
            "mesh/returning-node",
            "mesh/returning-node/memory",
            "mesh/hour/gentle",
            "mesh/hour/peat-mesh-0.6"
        ]
    );
    for row in rows.iter().filter(|row| row["unit"] != "MiB") {
        assert!(row["ours"].as_f64().is_some_and(|ours| ours > 0.0), "{row}");
    }
}

#[test]
fn a_quick_benchmark_of_links_measures_every_row() {
    let _exclusive = exclusive();
    let rows = quick_rows("links");
    assert_eq!(rows.len(), 10, "{rows:?}");
    for row in rows.iter().filter(|row| row["name"] != "links/short-contacts/without-progress") {
        assert!(row["ours"].as_f64().is_some_and(|ours| ours > 0.0), "{row}");
    }
    assert_eq!(rows.iter().filter(|row| row["theirs"].is_number()).count(), 4, "{rows:?}");
}

#[test]
fn a_quick_fleet_loses_no_change_in_a_failover_and_meets_no_target_without_its_baseline() {
    let _exclusive = exclusive();
    let only = ["--alone", "--only", "steady", "--only", "failover", "--only", "automerge-repo"];
    let rows = rows_of(command(), "fleet", &only);
    let [steady, leader_cpu, leader_memory, datagrams, failover, compared] = &rows[..] else {
        panic!("expected six rows: {rows:?}");
    };
    for (row, name) in [
        (steady, "fleet/steady"),
        (datagrams, "fleet/steady/datagrams"),
        (failover, "fleet/failover"),
    ] {
        assert_eq!(row["name"], name);
        assert!(row["ours"].as_f64().is_some_and(|ours| ours > 0.0), "{row}");
        assert_eq!(row["sides"][0]["failed"], 0, "{row}");
    }
    assert!(steady["sides"][0]["latency_p99_ms"].is_number(), "{steady}");
    for row in [leader_cpu, leader_memory, compared] {
        assert!(row["ours"].is_number(), "{row}");
    }
    assert_eq!(compared["met"], false, "{compared}");
    assert_eq!(compared["missing"][0], "automerge-repo 2.5.6", "{compared}");
}

#[test]
fn a_quick_benchmark_of_a_field_fleet_measures_every_row_and_loses_nothing() {
    let _exclusive = exclusive();
    let only = [
        "sustained",
        "capacity",
        "large-formation",
        "relays",
        "hot-documents",
        "infrequent",
        "/100-devices",
    ]
    .map(|row| ["--only", row]);
    let rows = rows_of(with_servers(), "fleet", &[only.as_flattened(), &["--alone"]].concat());
    assert_eq!(rows.len(), 12, "{rows:?}");
    let capacity = rows.iter().find(|row| row["name"] == "fleet/site/capacity").expect("a row");
    assert!(capacity["theirs"].is_number(), "Postgres is compared with files: {capacity}");
    for row in rows {
        assert!(row["ours"].as_f64().is_some_and(|ours| ours > 0.0), "{row}");
        assert_eq!(row["sides"][0]["failed"], 0, "{row}");
    }
}

#[test]
fn a_quick_benchmark_of_disk_space_finds_every_change_in_the_sst_files() {
    let _exclusive = exclusive();
    let rows = rows_of(command(), "fleet", &["--alone", "--only", "fleet/disk"]);
    // A change's hash, its parent's hash and its actor can't be compressed.
    assert!(rows[0]["ours"].as_f64().is_some_and(|bytes| bytes > 80.0), "{rows:?}");
}

#[test]
fn a_quick_benchmark_of_payloads_compares_state_with_patches_for_both_histories() {
    let _exclusive = exclusive();
    let rows = quick_rows("payload");
    let names: Vec<_> = rows.iter().map(|row| row["name"].as_str().expect("a name")).collect();
    assert_eq!(
        names,
        [
            "payload/backlog/short-history",
            "payload/backlog/long-history",
            "payload/live/short-history",
            "payload/live/long-history"
        ]
    );
    for row in rows {
        for figure in ["ours", "theirs", "ratio"] {
            assert!(row[figure].as_f64().is_some_and(|figure| figure > 0.0), "{row}");
        }
        assert!(row["cpu_us"]["state"].is_number() && row["cpu_us"]["patches"].is_number());
    }
}

#[test]
fn a_quick_benchmark_of_queries_measures_cold_and_cached_pages_and_writes_beside_them() {
    let _exclusive = exclusive();
    let rows = quick_rows("query");
    assert_eq!(rows.len(), 8);
    assert!(rows.iter().all(|row| row["ours"].as_f64().is_some_and(|ms| ms > 0.0)), "{rows:?}");
}

#[test]
fn a_quick_benchmark_of_delivery_measures_every_kind_of_sink() {
    let _exclusive = exclusive();
    let rows = rows_of(with_servers(), "delivery", &[]);
    for kind in
        ["kafka", "nats", "redis", "postgres", "mqtt", "webhook-batches", "webhook-singly", "file"]
    {
        let Some(row) = rows.iter().find(|row| row["name"] == format!("delivery/{kind}")) else {
            assert_eq!(kind, "kafka", "only Kafka comes from a registry that may be unreachable");
            crate::support::not_run("the Kafka sink benchmark", "no broker is available");
            continue;
        };
        for figure in ["ours", "theirs", "live_p99_ms"] {
            assert!(row[figure].as_f64().is_some_and(|figure| figure > 0.0), "{row}");
        }
    }
    let library = rows.iter().find(|row| row["name"] == "delivery/mqtt-library");
    assert!(library.is_some_and(|row| row["theirs"].as_f64() > Some(0.0)), "{rows:?}");
}
