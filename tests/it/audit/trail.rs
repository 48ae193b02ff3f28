//! The content, search, export and read permissions of audit entries.

use reqwest::Method;
use serde_json::{Value, json};

use super::{Fixture, column, detail, item, play, verify};
use crate::support::cluster::Cluster;
use crate::support::deliveries::text;
use crate::support::device::Device;
use crate::support::webhook::Receiver;

const FIELD: &str = "--org acme --formation field";

#[test]
fn an_auditor_finds_who_did_what_and_why_and_nothing_of_a_former_organization() {
    play(Cluster::prepare(1), async |office| {
        office.json("org create acme");
        office.json("formation create field --org acme");
        admissions(&office).await;
        changes(&office).await;
        searches(&office).await;
        exports(&office).await;
        successor(&office).await;
    });
}

async fn enroll(office: &Fixture, name: &str, token: Option<&str>) -> Device {
    let device = Device::new(name);
    let (path, body) = ("/orgs/acme/formations/field/enroll", device.request("acme/field", token));
    let answer = office.any.send(Method::POST, path, Some(&body), &[("authorization", "")]).await;
    assert!(answer.as_ref().is_ok_and(|answer| answer.status < 300), "{answer:?}");
    device
}

async fn admissions(office: &Fixture) {
    let (officer, operator) =
        (office.token("enrollment-officer").await, office.token("org-operator").await);
    let made =
        office.run_as(&officer, "token create field --org acme --label drones -o json").json();
    let drone = enroll(office, "drone", made["token"].as_str()).await;
    office.run(&format!("token delete {} --org acme", text(&made, "token_id"))).failed(0);
    office.json(&format!("certificate revoke drone {FIELD} --reason lost;=1+1"));
    office.json("formation update field --org acme --policy strict");
    let scout = enroll(office, "scout", None).await;
    office
        .run_as(&officer, &format!("enrollment approve {} scout {FIELD}", scout.public_key()))
        .failed(0);
    office
        .run_as(&operator, "formation update field --org acme --policy open --audit-reason Übung")
        .failed(0);
    office.json("formation update field --org acme --valid-for 7");
    let walker = enroll(office, "walker", None).await;
    for (device, grounds, person) in [
        (drone, "token", "enrollment-officer"),
        (scout, "request", "enrollment-officer"),
        (walker, "open", "org-operator"),
    ] {
        let answer = office.json(&format!("audit device {} {FIELD}", device.node_id));
        assert!(text(&answer, "admitted_by").contains(person), "{answer}");
        assert_eq!(
            (&answer["grounds"], text(&answer, "public_key")),
            (&json!(grounds), device.public_key())
        );
        let issued =
            office.entry(&format!("action=issue_certificate&text={}", device.public_key())).await;
        assert_eq!(answer["admitted_at"], issued["timestamp_ms"]);
    }
    office.run(&format!("audit device stranger {FIELD}")).failed(3);
}

async fn changes(office: &Fixture) {
    let opened = office.entry("actor=ORG-operator").await;
    let shown = office.run(&format!("audit show {} --org acme", opened["number"])).stdout;
    assert!(
        shown.contains("reason: Übung; enrollment_policy: strict → open\n")
            && shown.contains("api_token"),
        "{shown}"
    );
    let revoked = office.entry("action=revoke_certificate").await;
    assert_eq!(
        (detail(&revoked, "reason").as_str(), detail(&revoked, "public_key").len()),
        ("lost;=1+1", 64)
    );
    let receiver = Receiver::start().await;
    let hook =
        json!({ "sink_type": { "Webhook": { "url": format!("{}?key=hidden", receiver.url) } } });
    office.any.create("/orgs/acme/sinks/test", &hook).await;
    let sink = text(&office.any.create("/orgs/acme/sinks", &hook).await, "sink_id");
    office.any.create(&format!("/orgs/acme/sinks/{sink}/test"), &json!({})).await;
    let destination = format!("Webhook {}", receiver.url);
    assert_eq!(detail(&office.entry("action=create_sink").await, "destination"), destination);
    for id in ["new", &sink] {
        let tested = office.entry(&format!("action=test_sink&target=sink/acme/{id}")).await;
        assert_eq!(tested["target"], format!("sink/acme/{id}: {destination}"));
    }
}

async fn searches(office: &Fixture) {
    let (body, id) = (json!({ "app_id": "field" }), [("x-request-id", "-2-3")]);
    office
        .any
        .send(Method::POST, "/orgs/acme/formations", Some(&body), &id)
        .await
        .expect("a response");
    let found =
        |options: &str| column(&office.json(&format!("audit list --org acme {options}")), "action");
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
    let counted = office.json("audit count --org acme --target certificate/acme/field/drone");
    assert_eq!(counted, json!({ "count": 2 }));
    let counted = office.any.read("/orgs/acme/audit/count?after=2&before=6").await;
    assert_eq!(counted, json!({ "count": 3, "exact": true }));
    assert!(office.run("audit list --action dance").failed(4).contains("read_document"));

    let all = office.any.read("/orgs/acme/audit").await.as_array().expect("entries").clone();
    let time = |entry: &Value| entry["timestamp_ms"].as_u64().expect("a time");
    let (from, until) = (time(&all[12]), time(&all[4]));
    let (mut next, mut paged) =
        (Some(format!("/orgs/acme/audit?limit=3&from={from}&until={until}")), Vec::new());
    while let Some(path) = next {
        let page = office.any.get(&path).await.expect("a page");
        paged.extend(page.json().as_array().expect("entries").clone());
        next =
            page.header("link").and_then(|link| link.split(['<', '>']).nth(1)).map(str::to_owned);
    }
    assert_eq!(
        paged,
        all.into_iter().filter(|entry| (from..until).contains(&time(entry))).collect::<Vec<_>>()
    );
}

async fn exports(office: &Fixture) {
    for chain in ["--org acme", ""] {
        let checkpoint = office.json(&format!("audit checkpoint {chain}"));
        let status = office.json(&format!("audit status {chain}"));
        assert_eq!(
            item(&status["actions"], "action", "checkpoint")["number"],
            checkpoint["action_number"]
        );
        let export = office.run(&format!("audit export {chain}")).stdout;
        let reports = verify(export, &["--key", &text(&status, "public_key")]).json();
        assert_eq!(reports[0]["signed_through"].to_string(), detail(&checkpoint, "through"));
        assert_eq!(office.json(&format!("audit verify {chain}"))["intact"], true);
    }
    let table = office.run("audit export --org acme --format csv").stdout;
    let rows: Vec<_> = csv::Reader::from_reader(table.as_bytes())
        .records()
        .map(|row| row.expect("a row"))
        .collect();
    assert!(rows.iter().any(|row| &row[6] == "'-2-3"), "{table}");
    assert!(rows.iter().any(|row| row[11].contains("lost;'=1+1")), "{table}");
    assert!(verify(table, &[]).failed(2).contains("--format jsonl"));
    office.entry("action=export_audit").await;
}

async fn successor(office: &Fixture) {
    office.any.send(Method::DELETE, "/orgs/acme", None, &[]).await.expect("a response");
    office.json("org create acme");
    let founding = office.entry("action=create_organization").await["number"].take();
    let admin = office.token("org-admin").await;
    let run = |line: &str| office.run_as(&admin, &format!("audit {line} --org acme -o json"));
    assert_eq!(column(&run("list").json(), "number").last(), Some(&founding));
    assert_eq!(verify(run("export --after 0").stdout, &[]).json()[0]["first"], founding);
    assert_eq!(run("status").json()["signed_through"], Value::Null);
    run("show 1").failed(3);
    run("device drone --formation field").failed(3);
    let receiver = Receiver::start().await;
    receiver.trust(&text(
        &run(&format!("forward set --webhook {}", receiver.url)).json(),
        "signing_secret",
    ));
    office
        .until("/orgs/acme/audit/forwarding", |now| now["forwarding"]["forwarded_through"] != 0)
        .await;
    assert_eq!(receiver.events()[0]["number"], founding);
    assert_eq!(office.json("audit show 1 --org acme")["action"], "create_organization");

    run(&format!("forward set --webhook {} --all-chains", receiver.url)).failed(4);
    office.run_as(&admin, "audit export").failed(5);
    office.run_as(&office.token("org-viewer").await, "audit export --org acme").failed(5);
    office.run_as(&office.token("org-operator").await, "audit forward delete --org acme").failed(5);
}
