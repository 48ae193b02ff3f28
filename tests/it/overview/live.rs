//! `/watch` and `/flow`.

use std::process::Stdio;

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};

use super::stream::Stream;
use super::{Fixture, LIMIT, column};
use crate::support::cluster::{ADMIN_TOKEN, command};
use crate::support::deliveries::text;

pub(super) async fn changes_reach_those_who_may_read_them(scene: &Fixture) {
    let officer = text(&scene.token("enrollment-officer", Some("depot")).await, "secret");
    scene.cluster.wait_equal().await;
    let node = &scene.cluster.nodes[(scene.cluster.leader().await + 1) % 3];
    let mut admin = Stream::open(node, ADMIN_TOKEN, None).await;
    let mut tenant = Stream::open(node, &scene.tenant, None).await;
    let mut officer = Stream::open(node, &officer, None).await;

    scene.any.patch("/orgs/rival", &json!({ "display_name": "Others" })).await;
    assert_eq!(admin.change_of("/orgs/rival").await["fields"], json!(["display_name"]));
    scene.any.patch(&scene.sink, &json!({ "filter": { "collections": ["orders"] } })).await;
    let revision = &scene.get(&scene.sink).await["revision"];
    let expected =
        json!({ "path": scene.sink, "revision": revision, "by": "admin", "fields": ["filter"] });
    assert_eq!(tenant.change_of(&scene.sink).await, expected);

    scene.field.put("orders:77/81", 1);
    assert_eq!(tenant.change_of("/orgs/acme/formations/field/documents").await["below"], true);
    let sink = scene.sink.rsplit('/').next().expect("an id");
    tenant.until("flow", |flow| flow["/orgs/acme"]["sinks"][sink]["acknowledged"] == 1).await;
    admin.until("flow", |flow| flow["/orgs/rival"]["head"] == 0).await;

    scene.any.create("/orgs/acme/formations", &json!({ "app_id": "brief" })).await;
    tenant.change_of("/orgs/acme/formations").await;
    scene.ask("DELETE /orgs/acme/formations/brief", None, 204).await;
    assert_eq!(tenant.change_of("/orgs/acme/formations/brief").await["deleted"], true);

    scene.any.create("/orgs/acme/tokens", &json!({ "app_id": "depot", "label": "spare" })).await;
    officer.change_of("/orgs/acme/formations/depot/tokens").await;
    for foreign in ["rival", "event: cluster", "/cluster", "event: reset"] {
        assert!(!tenant.heard.contains(foreign), "{foreign}: {}", tenant.heard);
    }
    for foreign in ["rival", "formations/field", "brief", sink] {
        assert!(!officer.heard.contains(foreign), "{foreign}: {}", officer.heard);
    }
    scene.ask("GET /watch?org_id=rival", None, 404).await;
    scene.ask("GET /watch?topics=gossip", None, 400).await;
}

pub(super) async fn a_stream_resumes_and_ends_with_its_token(scene: &Fixture) {
    let node = &scene.cluster.nodes[0];
    let token = scene.token("org-viewer", None).await;
    let viewer = Stream::open(node, &text(&token, "secret"), None).await;
    let mut watch = tokio::process::Command::from(command());
    watch.args(["watch", "--url", &node.url()]).env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN);
    let mut watch = watch.stdout(Stdio::piped()).kill_on_drop(true).spawn().expect("a process");
    let mut lines = BufReader::new(watch.stdout.take().expect("a pipe")).lines();
    let mut line = async || {
        tokio::time::timeout(LIMIT, lines.next_line())
            .await
            .expect("in time")
            .expect("text")
            .expect("a line")
    };
    assert!(line().await.contains(r#""event":"hello""#));
    scene.any.patch("/orgs/acme", &json!({ "display_name": "Acme Ltd" })).await;
    while !line().await.contains(r#""fields":["display_name"]"#) {}

    Stream::open(node, &scene.tenant, Some(&viewer.last_id)).await.change_of("/orgs/acme").await;
    Stream::open(node, &scene.tenant, Some("1")).await.until("reset", Value::is_object).await;
    let revoke = format!("DELETE /access/tokens/{}", text(&token, "api_token_id"));
    assert!(scene.ask_as(ADMIN_TOKEN, &revoke, None).await.status < 300);
    viewer.ends().await;
}

pub(super) async fn the_flow_has_a_history(scene: &Fixture) {
    let heads = |flow: &Value| column(&flow[0]["points"], "/head");
    scene.until("/flow", |flow| heads(flow).ends_with(&[json!(1), json!(1)])).await;
    scene.field.put("orders:77/81", 2);
    let flow = scene
        .until("/flow", |flow| {
            heads(flow).contains(&json!(1)) && heads(flow).ends_with(&[json!(2)])
        })
        .await;
    assert_eq!(column(&flow, "/org_id"), ["acme"]);
    assert_eq!(flow[0]["points"][0]["at"].as_u64().expect("a time") % 5000, 0);
    assert_eq!(heads(&scene.get(&format!("/flow?since={}", u64::MAX)).await), [2]);
    assert_eq!(column(&scene.any.read("/flow").await, "/org_id"), ["acme", "rival"]);
}
