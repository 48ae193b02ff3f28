//! Cluster members: vitals, backups, which nodes are safe to stop, and responses without a quorum.

use std::fs;

use serde_json::Value;

use super::stream::Stream;
use super::{Fixture, column};
use crate::support::cluster::ADMIN_TOKEN;
use crate::support::deliveries::text;
use crate::support::now_ms;

pub(super) async fn any_node_lists_and_triggers_the_backups_of_all_nodes(fixture: &Fixture) {
    for line in ["GET /cluster/vitals", "GET /cluster/backups", "POST /cluster/backups"] {
        fixture.request(line, None, 403).await;
    }
    let vitals = column(&fixture.run("cluster vitals").json(), "/vitals");
    assert_eq!(vitals.len(), 3);
    for node in vitals {
        assert!(
            node["disk_free_bytes"].as_u64() > Some(0) && node["clock_offset_ms"].is_i64(),
            "{node}"
        );
        assert!(node["peer_certificate_expires_at"].as_u64() > Some(now_ms()), "{node}");
    }
    let directory = fixture.cluster.directory().join("backups");
    fs::remove_dir_all(&directory).expect("the first backups are there");
    fs::write(&directory, "in the way").expect("a file");
    assert!(fixture.run("cluster backups --now").failed(1).contains("failed to save a backup"));
    fs::remove_file(&directory).expect("the file is there");
    let revision = fixture.get("/orgs/acme").await["revision"].as_u64();
    for snapshot in column(&fixture.run("cluster backups --now").json(), "/backups/snapshots/0") {
        assert!(snapshot["index"].as_u64() >= revision, "{snapshot}");
        assert_eq!(
            snapshot["bytes"],
            directory.join(text(&snapshot, "name")).metadata().expect("the file").len()
        );
    }
    assert!(fixture.any.read("/cluster/audit").await.to_string().contains("POST /cluster/backups"));
}

pub(super) async fn the_last_node_still_responds(fixture: &mut Fixture) {
    let verdicts = |cluster: &Value| {
        let mut verdicts = column(&cluster["nodes"], "/stop/verdict");
        verdicts.sort_by_key(Value::to_string);
        verdicts
    };
    let mut admin = Stream::open(&fixture.cluster.nodes[0], ADMIN_TOKEN, None).await;
    admin
        .until("cluster", |cluster| verdicts(cluster) == ["hand_on_first", "may_stop", "may_stop"])
        .await;
    fixture.cluster.nodes[2].kill();
    admin
        .until("cluster", |cluster| verdicts(cluster) == ["must_stay", "must_stay", "stopped"])
        .await;
    fixture.cluster.nodes[1].kill();
    admin
        .until("cluster", |cluster| verdicts(cluster) == ["must_stay", "stopped", "stopped"])
        .await;

    fixture.any = fixture.cluster.api(0);
    for path in
        ["/flow?", "/enrollments?", "/enrollments/counts?", "/certificates?", "/search?q=depot&"]
    {
        let found = fixture.get(&format!("{path}consistency=stale")).await.to_string();
        assert!(found.contains("acme") && !found.contains("rival"), "{path}: {found}");
    }
    fixture.get("/orgs/acme/usage?consistency=stale").await;
    let mut tenant = Stream::open(&fixture.cluster.nodes[0], &fixture.tenant, None).await;
    tenant.until("flow", |flow| flow["/orgs/acme"].is_object()).await;

    fs::remove_dir_all(fixture.cluster.directory().join("backups")).expect("backups are there");
    let saved = fixture.run("cluster backups --now");
    assert!(saved.stdout.contains(".snapshot"), "{saved:?}");
    assert!(saved.failed(1).contains("node-2 failed to save a backup"));
}
