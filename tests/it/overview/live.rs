//! `/watch` and `/flow`.

use std::process::Stdio;

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};

use super::stream::Stream;
use super::{Fixture, TIMEOUT, column};
use crate::support::cluster::{ADMIN_TOKEN, command};
use crate::support::deliveries::text;

pub(super) async fn changes_reach_those_who_may_read_them(fixture: &Fixture) {
    let officer = text(&fixture.token("enrollment-officer", Some("depot")).await, "secret");
    fixture.cluster.wait_equal().await;
    let node = &fixture.cluster.nodes[(fixture.cluster.leader().await + 1) % 3];
    let mut admin = Stream::open(node, ADMIN_TOKEN, None).await;
    let mut tenant = Stream::open(node, &fixture.tenant, None).await;
    let mut officer = Stream::open(node, &officer, None).await;

    fixture.any.patch("/orgs/rival", &json!({ "display_name": "Others" })).await;
    assert_eq!(admin.change_of("/orgs/rival").await["fields"], json!(["display_name"]));
    fixture.any.patch(&fixture.sink, &json!({ "filter": { "collections": ["orders"] } })).await;
    let revision = &fixture.get(&fixture.sink).await["revision"];
    let expected =
        json!({ "path": fixture.sink, "revision": revision, "by": "admin", "fields": ["filter"] });
    assert_eq!(tenant.change_of(&fixture.sink).await, expected);

    fixture.field.put("orders:77/81", 1);
    assert_eq!(tenant.change_of("/orgs/acme/formations/field/documents").await["below"], true);
    let sink = fixture.sink.rsplit('/').next().expect("an id");
    tenant.until("flow", |flow| flow["/orgs/acme"]["sinks"][sink]["acknowledged"] == 1).await;
    admin.until("flow", |flow| flow["/orgs/rival"]["head"] == 0).await;

    fixture.any.create("/orgs/acme/formations", &json!({ "app_id": "brief" })).await;
    tenant.change_of("/orgs/acme/formations").await;
    fixture.request("DELETE /orgs/acme/formations/brief", None, 204).await;
    assert_eq!(tenant.change_of("/orgs/acme/formations/brief").await["deleted"], true);

    fixture.any.create("/orgs/acme/tokens", &json!({ "app_id": "depot", "label": "spare" })).await;
    officer.change_of("/orgs/acme/formations/depot/tokens").await;
    for foreign in ["rival", "event: cluster", "/cluster", "event: reset"] {
        assert!(!tenant.received.contains(foreign), "{foreign}: {}", tenant.received);
    }
    for foreign in ["rival", "formations/field", "brief", sink] {
        assert!(!officer.received.contains(foreign), "{foreign}: {}", officer.received);
    }
    fixture.request("GET /watch?org_id=rival", None, 404).await;
    fixture.request("GET /watch?topics=gossip", None, 400).await;
}

pub(super) async fn an_erasure_reaches_those_who_may_read_the_content(fixture: &Fixture) {
    let officer = text(&fixture.token("enrollment-officer", Some("depot")).await, "secret");
    fixture.cluster.wait_equal().await;
    let node = &fixture.cluster.nodes[0];
    let mut tenant = Stream::open(node, &fixture.tenant, None).await;
    let mut officer = Stream::open(node, &officer, None).await;
    let documents = "/orgs/acme/formations/field/documents";
    fixture.field.put("orders:1", 1);
    tenant.change_of(documents).await;
    assert!(!tenant.received.contains("erased"), "{}", tenant.received);

    let foreign = "POST /orgs/rival/formations/depot/documents/orders:1/erase?unknown=true";
    assert_eq!(fixture.request_as(ADMIN_TOKEN, foreign, None).await.status, 202);
    fixture.request(&format!("POST {documents}/orders:1/erase?unknown=true"), None, 202).await;
    let erased = json!({ "path": documents, "below": true, "erased": true });
    tenant.until("changed", |all| all.as_array().is_some_and(|all| all.contains(&erased))).await;
    assert!(!tenant.received.contains("rival"), "{}", tenant.received);
    fixture.any.create("/orgs/acme/tokens", &json!({ "app_id": "depot", "label": "spare" })).await;
    officer.change_of("/orgs/acme/formations/depot/tokens").await;
    assert!(!officer.received.contains("erased"), "{}", officer.received);
}

pub(super) async fn a_stream_resumes_and_closes_when_its_token_is_revoked(fixture: &Fixture) {
    let node = &fixture.cluster.nodes[0];
    let token = fixture.token("org-viewer", None).await;
    let viewer = Stream::open(node, &text(&token, "secret"), None).await;
    let mut watch = tokio::process::Command::from(command());
    watch.args(["watch", "--url", &node.url()]).env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN);
    let mut watch = watch.stdout(Stdio::piped()).kill_on_drop(true).spawn().expect("a process");
    let mut lines = BufReader::new(watch.stdout.take().expect("a pipe")).lines();
    let mut line = async || {
        tokio::time::timeout(TIMEOUT, lines.next_line())
            .await
            .expect("in time")
            .expect("text")
            .expect("a line")
    };
    assert!(line().await.contains(r#""event":"hello""#));
    fixture.any.patch("/orgs/acme", &json!({ "display_name": "Acme Ltd" })).await;
    while !line().await.contains(r#""fields":["display_name"]"#) {}

    Stream::open(node, &fixture.tenant, Some(&viewer.last_id)).await.change_of("/orgs/acme").await;
    Stream::open(node, &fixture.tenant, Some("1")).await.until("reset", Value::is_object).await;
    let revoke = format!("DELETE /access/tokens/{}", text(&token, "api_token_id"));
    assert!(fixture.request_as(ADMIN_TOKEN, &revoke, None).await.status < 300);
    viewer.wait_closed().await;
}

/// The client comes from a node that is further ahead, or from the cluster that this one was restored from.
pub(super) async fn a_stream_is_reset_if_the_node_has_not_reached_its_last_id(fixture: &Fixture) {
    let ahead = "999999999";
    let mut stream = Stream::open(&fixture.cluster.nodes[0], &fixture.tenant, Some(ahead)).await;
    // A client that loses the connection now must get the reset from the next one.
    assert_eq!(stream.last_id, ahead);
    stream.until("reset", Value::is_object).await;
    fixture.any.patch("/orgs/acme", &json!({ "display_name": "Acme Limited" })).await;
    stream.change_of("/orgs/acme").await;
}

pub(super) async fn the_flow_has_a_history(fixture: &Fixture) {
    let heads = |flow: &Value| column(&flow[0]["points"], "/head");
    fixture.until("/flow", |flow| heads(flow).ends_with(&[json!(1), json!(1)])).await;
    fixture.field.put("orders:77/81", 2);
    let flow = fixture
        .until("/flow", |flow| {
            heads(flow).contains(&json!(1)) && heads(flow).ends_with(&[json!(2)])
        })
        .await;
    assert_eq!(column(&flow, "/org_id"), ["acme"]);
    assert_eq!(flow[0]["points"][0]["at"].as_u64().expect("a time") % 5000, 0);
    assert_eq!(heads(&fixture.get(&format!("/flow?since={}", u64::MAX)).await), [2]);
    assert_eq!(column(&fixture.any.read("/flow").await, "/org_id"), ["acme", "rival"]);
}
