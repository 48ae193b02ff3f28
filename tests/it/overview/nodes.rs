//! Cluster members: vitals, backups, which nodes are safe to stop, and responses without a quorum.

use std::fs;

use serde_json::Value;

use super::stream::Stream;
use super::{Fixture, column};
use crate::support::cluster::ADMIN_TOKEN;
use crate::support::deliveries::text;
use crate::support::now_ms;

pub(super) async fn any_node_shows_and_orders_the_backups_of_all(scene: &Fixture) {
    for line in ["GET /cluster/vitals", "GET /cluster/backups", "POST /cluster/backups"] {
        scene.ask(line, None, 403).await;
    }
    let vitals = column(&scene.run("cluster vitals").json(), "/vitals");
    assert_eq!(vitals.len(), 3);
    for node in vitals {
        assert!(
            node["disk_free_bytes"].as_u64() > Some(0) && node["clock_offset_ms"].is_i64(),
            "{node}"
        );
        assert!(node["peer_certificate_expires_at"].as_u64() > Some(now_ms()), "{node}");
    }
    let directory = scene.cluster.directory().join("backups");
    fs::remove_dir_all(&directory).expect("the first backups are there");
    fs::write(&directory, "in the way").expect("a file");
    assert!(scene.run("cluster backups --now").failed(1).contains("failed to save a backup"));
    fs::remove_file(&directory).expect("the file is there");
    let revision = scene.get("/orgs/acme").await["revision"].as_u64();
    for snapshot in column(&scene.run("cluster backups --now").json(), "/backups/snapshots/0") {
        assert!(snapshot["index"].as_u64() >= revision, "{snapshot}");
        assert_eq!(
            snapshot["bytes"],
            directory.join(text(&snapshot, "name")).metadata().expect("the file").len()
        );
    }
    assert!(scene.any.read("/cluster/audit").await.to_string().contains("POST /cluster/backups"));
}

pub(super) async fn the_last_node_still_answers(scene: &mut Fixture) {
    let verdicts = |cluster: &Value| {
        let mut verdicts = column(&cluster["nodes"], "/stop/verdict");
        verdicts.sort_by_key(Value::to_string);
        verdicts
    };
    let mut admin = Stream::open(&scene.cluster.nodes[0], ADMIN_TOKEN, None).await;
    admin
        .until("cluster", |cluster| verdicts(cluster) == ["hand_on_first", "may_stop", "may_stop"])
        .await;
    scene.cluster.nodes[2].kill();
    admin
        .until("cluster", |cluster| verdicts(cluster) == ["must_stay", "must_stay", "stopped"])
        .await;
    scene.cluster.nodes[1].kill();
    admin
        .until("cluster", |cluster| verdicts(cluster) == ["must_stay", "stopped", "stopped"])
        .await;

    scene.any = scene.cluster.api(0);
    for path in
        ["/flow?", "/enrollments?", "/enrollments/counts?", "/certificates?", "/search?q=depot&"]
    {
        let found = scene.get(&format!("{path}consistency=stale")).await.to_string();
        assert!(found.contains("acme") && !found.contains("rival"), "{path}: {found}");
    }
    scene.get("/orgs/acme/usage?consistency=stale").await;
    let mut tenant = Stream::open(&scene.cluster.nodes[0], &scene.tenant, None).await;
    tenant.until("flow", |flow| flow["/orgs/acme"].is_object()).await;

    fs::remove_dir_all(scene.cluster.directory().join("backups")).expect("backups are there");
    let saved = scene.run("cluster backups --now");
    assert!(saved.stdout.contains(".snapshot"), "{saved:?}");
    assert!(saved.failed(1).contains("node-2 failed to save a backup"));
}
