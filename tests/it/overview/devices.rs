//! Devices across formations: the inbox, certificates, peers and search.

use serde_json::{Value, json};

use super::{Fixture, column};
use crate::support::deliveries::text;
use crate::support::device::Device;

/// Reads all pages of a list as the platform administrator.
pub(super) async fn pages(fixture: &Fixture, first: &str) -> Value {
    let mut rows = Vec::new();
    let mut next = Some(first.to_owned());
    while let Some(path) = next {
        let response = fixture.any.get(&path).await.expect("a response");
        rows.extend(column(&response.json(), ""));
        next = response
            .header("link")
            .and_then(|link| link.split(['<', '>']).nth(1))
            .map(str::to_owned);
    }
    rows.into()
}

pub(super) async fn the_inbox_spans_formations(fixture: &Fixture) {
    let mut decisions = Vec::new();
    for (org, name) in
        [("acme", "drone-70"), ("acme", "drone-7"), ("acme", "stray"), ("rival", "drone-9")]
    {
        let device = Device::new(name);
        let path = format!("/orgs/{org}/formations/depot/enroll");
        let body = device.request(&format!("{org}/depot"), None);
        assert_eq!(
            fixture
                .any
                .send(reqwest::Method::POST, &path, Some(&body), &[])
                .await
                .expect("a response")
                .status,
            202
        );
        let decision = if name == "stray" {
            json!({ "deny": {} })
        } else {
            json!({ "approve": { "node_id": name } })
        };
        let key = device.public_key();
        decisions.push(
            json!({ "org_id": org, "app_id": "depot", "public_key": key, "decision": decision }),
        );
    }
    let all = pages(fixture, "/enrollments?state=waiting&limit=1").await;
    assert_eq!(column(&all, "/org_id"), ["acme", "acme", "acme", "rival"]);
    assert_eq!(fixture.run("enrollment list").json(), all);
    assert_eq!(column(&fixture.get("/enrollments").await, "/org_id"), ["acme"; 3]);
    fixture.request("GET /enrollments?org_id=rival", None, 404).await;

    let body = json!({ "decisions": decisions });
    let auditor = text(&fixture.token("org-auditor", None).await, "secret");
    assert_eq!(
        fixture.request_as(&auditor, "POST /enrollments/decisions", Some(&body)).await.status,
        403
    );
    // The second request simulates a retry after a lost response.
    for _ in 0..2 {
        let results = fixture.request("POST /enrollments/decisions", Some(&body), 200).await;
        assert_eq!(column(&results, "/status"), [200, 200, 200, 404], "{results}");
    }
    let too_many = json!({ "decisions": vec![&decisions[0]; 101] });
    fixture.request("POST /enrollments/decisions", Some(&too_many), 400).await;
    assert_eq!(column(&fixture.get("/enrollments?state=denied").await, "/node_id"), ["stray"]);
    assert_eq!(fixture.get("/enrollments?state=waiting").await, json!([]));

    let key = text(&decisions[2], "public_key");
    let reopened =
        fixture.run(&format!("enrollment reopen {key} --org acme --formation depot")).json();
    let counts = fixture.get("/enrollments/counts").await;
    assert_eq!([&counts["waiting"], &counts["denied"]], [1, 0]);
    assert_eq!(counts["formations"][0]["oldest_requested_at"], reopened["requested_at"]);
    assert_eq!(fixture.get("/orgs/acme/audit?limit=1").await[0]["action"], "reopen_enrollment");
    fixture.any.create("/enrollments/decisions", &json!({ "decisions": [decisions[3]] })).await;
}

pub(super) async fn certificates_are_listed_and_found(fixture: &Fixture) {
    for filter in ["name=dro", "expiring_within_ms=3000000000"] {
        let all = pages(fixture, &format!("/certificates?{filter}&limit=1")).await;
        assert_eq!(column(&all, "/node_id"), ["drone-7", "drone-70", "drone-9"]);
    }
    assert_eq!(fixture.get("/certificates?expiring_within_ms=1000").await, json!([]));
    assert_eq!(fixture.get("/certificates?name=drone-9").await, json!([]));
    assert_eq!(
        column(&fixture.run("certificate list --org rival").json(), "/node_id"),
        ["drone-9"]
    );

    let key = text(&fixture.get("/certificates?name=drone-70").await[0], "fingerprint");
    for (typed, names) in [
        ("%20Drone", &["drone-7", "drone-70"][..]),
        (key.as_str(), &["drone-70"]),
        ("orders", &["orders", "orders:77/81"]),
        ("acme%20l", &["Acme Ltd"]),
        ("depot", &["depot"]),
        ("LTD", &["Acme Ltd"]),
        ("ne-70", &["drone-70"]),
        ("77/8", &["orders:77/81"]),
        ("spar", &["spare"]),
        ("stray", &["stray"]),
        ("rival", &[]),
        ("node-", &[]),
        ("", &[]),
    ] {
        let hits = fixture.get(&format!("/search?q={typed}")).await;
        assert_eq!(column(&hits, "/name"), names, "{typed}");
        for hit in column(&hits, "") {
            fixture.get(&text(&hit, "path")).await;
        }
    }
    assert_eq!(column(&fixture.run("search depot").json(), "/org_id"), ["acme", "rival"]);
    assert_eq!(column(&fixture.run("search node-").json(), "/kind"), ["member"; 3]);
    (0..24).for_each(|number| fixture.field.put(&format!("bulk:{number}"), number));
    fixture.until("/orgs/acme/formations/field", |field| field["documents"] == 25).await;
    assert_eq!(column(&fixture.get("/search?q=bulk").await, "/kind"), ["document"; 20]);
}

pub(super) async fn a_peer_shows_its_link_and_certificate(fixture: &Fixture) {
    let field = "/orgs/acme/formations/field";
    let peers = format!("{field}/peers");
    let peer = &fixture.until(&peers, |peers| peers[0]["connected"] == true).await[0];
    let certificate =
        json!({ "node_id": "unit", "public_key": peer["endpoint_id"], "tier": "Edge" });
    fixture.any.create(&format!("{field}/certificates"), &certificate).await;
    assert_eq!(fixture.get(&peers).await[0]["node_id"], "unit");
    fixture.until("/certificates?name=unit", |found| found[0]["connected_since"].is_u64()).await;
    fixture.until("/orgs/acme/usage", |usage| usage["by_formation"][1]["connected"] == 1).await;
    fixture.any.create(&format!("{field}/certificates/unit/revoke"), &json!({})).await;
    fixture.until(&peers, |peers| peers[0]["connected"] == false).await;
}
