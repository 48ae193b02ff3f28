//! The content, search, export and read permissions of audit entries.

use reqwest::Method;
use serde_json::{Value, json};

use super::{Fixture, column, detail, item, run_scenario, verify};
use crate::support::cluster::Cluster;
use crate::support::deliveries::text;
use crate::support::device::Device;
use crate::support::webhook::Receiver;

const FIELD: &str = "--org acme --formation field";

#[test]
fn an_auditor_finds_who_did_what_and_why_and_nothing_of_a_former_organization() {
    run_scenario(Cluster::prepare(1), async |fixture| {
        fixture.json("org create acme");
        fixture.json("formation create field --org acme");
        admissions(&fixture).await;
        changes(&fixture).await;
        searches(&fixture).await;
        exports(&fixture).await;
        successor(&fixture).await;
    });
}

async fn enroll(fixture: &Fixture, name: &str, token: Option<&str>) -> Device {
    let device = Device::new(name);
    let path = "/orgs/acme/formations/field/enroll";
    let body = device.request("acme/field", token);
    let response =
        fixture.any.send(Method::POST, path, Some(&body), &[("authorization", "")]).await;
    assert!(response.as_ref().is_ok_and(|response| response.status < 300), "{response:?}");
    device
}

async fn admissions(fixture: &Fixture) {
    let officer = fixture.token("enrollment-officer").await;
    let operator = fixture.token("org-operator").await;
    let created =
        fixture.run_as(&officer, "token create field --org acme --label drones -o json").json();
    let drone = enroll(fixture, "drone", created["token"].as_str()).await;
    fixture.run(&format!("token delete {} --org acme", text(&created, "token_id"))).failed(0);
    fixture.json(&format!("certificate revoke drone {FIELD} --reason lost;=1+1"));
    fixture.json("formation update field --org acme --policy strict");
    let scout = enroll(fixture, "scout", None).await;
    fixture
        .run_as(&officer, &format!("enrollment approve {} scout {FIELD}", scout.public_key()))
        .failed(0);
    fixture
        .run_as(&operator, "formation update field --org acme --policy open --audit-reason Übung")
        .failed(0);
    fixture.json("formation update field --org acme --valid-for 7");
    let walker = enroll(fixture, "walker", None).await;
    for (device, admitted_by, person) in [
        (drone, "token", "enrollment-officer"),
        (scout, "request", "enrollment-officer"),
        (walker, "open", "org-operator"),
    ] {
        let response = fixture.json(&format!("audit device {} {FIELD}", device.node_id));
        assert!(text(&response, "admitted_by").contains(person), "{response}");
        assert_eq!(
            (&response["grounds"], text(&response, "public_key")),
            (&json!(admitted_by), device.public_key())
        );
        let issued =
            fixture.entry(&format!("action=issue_certificate&text={}", device.public_key())).await;
        assert_eq!(response["admitted_at"], issued["timestamp_ms"]);
    }
    fixture.run(&format!("audit device stranger {FIELD}")).failed(3);
}

async fn changes(fixture: &Fixture) {
    let opened = fixture.entry("actor=ORG-operator").await;
    let shown = fixture.run(&format!("audit show {} --org acme", opened["number"])).stdout;
    assert!(
        shown.contains("reason: Übung; enrollment_policy: strict → open\n")
            && shown.contains("api_token"),
        "{shown}"
    );
    let revoked = fixture.entry("action=revoke_certificate").await;
    assert_eq!(
        (detail(&revoked, "reason").as_str(), detail(&revoked, "public_key").len()),
        ("lost;=1+1", 64)
    );
    let receiver = Receiver::start().await;
    let hook =
        json!({ "sink_type": { "Webhook": { "url": format!("{}?key=hidden", receiver.url) } } });
    fixture.any.create("/orgs/acme/sinks/test", &hook).await;
    let sink = text(&fixture.any.create("/orgs/acme/sinks", &hook).await, "sink_id");
    fixture.any.create(&format!("/orgs/acme/sinks/{sink}/test"), &json!({})).await;
    let destination = format!("Webhook {}", receiver.url);
    assert_eq!(detail(&fixture.entry("action=create_sink").await, "destination"), destination);
    for id in ["new", &sink] {
        let tested = fixture.entry(&format!("action=test_sink&target=sink/acme/{id}")).await;
        assert_eq!(tested["target"], format!("sink/acme/{id}: {destination}"));
    }
}

async fn searches(fixture: &Fixture) {
    let body = json!({ "app_id": "field" });
    let id = [("x-request-id", "-2-3")];
    fixture
        .any
        .send(Method::POST, "/orgs/acme/formations", Some(&body), &id)
        .await
        .expect("a response");
    let found = |options: &str| {
        column(&fixture.json(&format!("audit list --org acme {options}")), "action")
    };
    assert_eq!(found("--result refused --formation field"), ["create_formation"]);
    assert_eq!(found("--request-id=-2-3"), ["create_formation"]);
    assert_eq!(
        found("--target certificate/acme/field/drone"),
        ["revoke_certificate", "issue_certificate"]
    );
    assert_eq!(found("--action Create-Token,delete_token"), ["delete_token", "create_token"]);
    assert!(
        found("--target certificate/acme/field/dro").is_empty()
            && found("--until 2020-01-01").is_empty()
    );
    let counted = fixture.json("audit count --org acme --target certificate/acme/field/drone");
    assert_eq!(counted, json!({ "count": 2 }));
    let counted = fixture.any.read("/orgs/acme/audit/count?after=2&before=6").await;
    assert_eq!(counted, json!({ "count": 3, "exact": true }));
    assert!(fixture.run("audit list --action dance").failed(4).contains("read_document"));

    let all = fixture.any.read("/orgs/acme/audit").await.as_array().expect("entries").clone();
    let time = |entry: &Value| entry["timestamp_ms"].as_u64().expect("a time");
    let from = time(&all[12]);
    let until = time(&all[4]);
    let mut next = Some(format!("/orgs/acme/audit?limit=3&from={from}&until={until}"));
    let mut paged = Vec::new();
    while let Some(path) = next {
        let page = fixture.any.get(&path).await.expect("a page");
        paged.extend(page.json().as_array().expect("entries").clone());
        next =
            page.header("link").and_then(|link| link.split(['<', '>']).nth(1)).map(str::to_owned);
    }
    assert_eq!(
        paged,
        all.into_iter().filter(|entry| (from..until).contains(&time(entry))).collect::<Vec<_>>()
    );
}

async fn exports(fixture: &Fixture) {
    for chain in ["--org acme", ""] {
        let checkpoint = fixture.json(&format!("audit checkpoint {chain}"));
        let status = fixture.json(&format!("audit status {chain}"));
        assert_eq!(
            item(&status["actions"], "action", "checkpoint")["number"],
            checkpoint["action_number"]
        );
        let export = fixture.run(&format!("audit export {chain}")).stdout;
        let reports = verify(export, &["--key", &text(&status, "public_key")]).json();
        assert_eq!(reports[0]["signed_through"].to_string(), detail(&checkpoint, "through"));
        assert_eq!(fixture.json(&format!("audit verify {chain}"))["intact"], true);
    }
    let table = fixture.run("audit export --org acme --format csv").stdout;
    let rows: Vec<_> = csv::Reader::from_reader(table.as_bytes())
        .records()
        .map(|row| row.expect("a row"))
        .collect();
    assert!(rows.iter().any(|row| &row[6] == "'-2-3"), "{table}");
    assert!(rows.iter().any(|row| row[11].contains("lost;'=1+1")), "{table}");
    assert!(verify(table, &[]).failed(2).contains("--format jsonl"));
    fixture.entry("action=export_audit").await;
}

async fn successor(fixture: &Fixture) {
    fixture.any.send(Method::DELETE, "/orgs/acme", None, &[]).await.expect("a response");
    fixture.json("org create acme");
    let org_created = fixture.entry("action=create_organization").await["number"].take();
    let admin = fixture.token("org-admin").await;
    let run = |line: &str| fixture.run_as(&admin, &format!("audit {line} --org acme -o json"));
    assert_eq!(column(&run("list").json(), "number").last(), Some(&org_created));
    assert_eq!(verify(run("export --after 0").stdout, &[]).json()[0]["first"], org_created);
    assert_eq!(run("status").json()["signed_through"], Value::Null);
    run("show 1").failed(3);
    run("device drone --formation field").failed(3);
    let receiver = Receiver::start().await;
    receiver.trust(&text(
        &run(&format!("forward set --webhook {}", receiver.url)).json(),
        "signing_secret",
    ));
    fixture
        .until("/orgs/acme/audit/forwarding", |now| now["forwarding"]["forwarded_through"] != 0)
        .await;
    assert_eq!(receiver.events()[0]["number"], org_created);
    assert_eq!(fixture.json("audit show 1 --org acme")["action"], "create_organization");

    run(&format!("forward set --webhook {} --all-chains", receiver.url)).failed(4);
    fixture.run_as(&admin, "audit export").failed(5);
    fixture.run_as(&fixture.token("org-viewer").await, "audit export --org acme").failed(5);
    fixture
        .run_as(&fixture.token("org-operator").await, "audit forward delete --org acme")
        .failed(5);
}
