//! Enrollment with a token from an OpenID provider.

use futures_util::future::join_all;
use reqwest::Method;
use serde_json::json;

use super::{FIELD, Fixture, TIMEOUT, expect, merged};
use crate::support::device::Device;
use crate::support::{cli, wait_for};

pub(super) async fn a_token_needs_the_right_audience_and_the_devices_key(fixture: &Fixture) {
    for wrong in [json!({"aud": "wiki"}), json!({"iss": "urn:example:other"}), json!({"exp": 1})] {
        let token = fixture
            .provider
            .token(merged(wrong, &json!({"realm_access": {"roles": ["pilot"]}})))
            .await;
        expect(fixture.enroll("stranger", &json!({"token": token})).await, 401, "proof_refused");
    }
    let device = Device::new("bearer");
    let token = fixture.token(&["pilot"]).await;
    let foreign_key = json!({"token": token, "public_key": device.public_key()});
    expect(fixture.enroll("bearer", &foreign_key).await, 401, "the signature");
    let path = format!("{FIELD}/enroll");
    let body = device.request("acme/field", None);
    // The bearer token here is the admin token, which must not be sent to the provider.
    expect(fixture.send(Method::POST, &path, &body, &[]).await, 401, "token_required");
    let bearer = format!("Bearer {token}");
    let first = expect(
        fixture.send(Method::POST, &path, &body, &[("authorization", &bearer)]).await,
        200,
        "Approved",
    );
    let mut again = fixture.enroll_in("field", &device, &json!({"token": token})).await.json();
    // Another node may respond, and each node of this cluster has its own mesh ports.
    again["gateway"]["mesh_addresses"] = first["gateway"]["mesh_addresses"].clone();
    assert_eq!(again, first);

    let url = fixture.cluster.nodes[0].url();
    let gateway =
        cli::run(&["formation", "gateway", "field", "--org", "acme", "--url", &url]).stdout;
    let addresses: Vec<_> = fixture
        .cluster
        .nodes
        .iter()
        .map(|node| format!("{}@{}", gateway.trim(), node.mesh_address()))
        .collect();
    let over_mesh = addresses.iter().flat_map(|address| ["--enroll", address]).collect();
    for (name, transport) in [("over-mesh", over_mesh), ("over-http", Vec::new())] {
        let file = fixture.save("token", &fixture.token(&["pilot"]).await);
        let node =
            fixture.mesh_node(name, &[transport, vec!["--token-file", &file]].concat()).await;
        fixture.wait_enrolled(name, node).await;
        fixture.assert_attested(name, "oidc").await;
    }
}

pub(super) async fn a_renewal_keeps_the_rules_validity(fixture: &Fixture) {
    fixture.rule("create --claim realm_access.roles=guest --valid-for 25s -o json").json();
    let device = Device::new("guest");
    let proof = json!({"token": fixture.token(&["guest"]).await});
    // Certificates are backdated by a minute, so one this short is immediately due for renewal.
    for _ in 0..2 {
        expect(fixture.enroll_in("field", &device, &proof).await, 200, "Endpoint");
    }
    let renewed = fixture.api.read(&format!("{FIELD}/certificates/guest")).await;
    let [generation, start, end] = ["generation", "issued_at", "valid_until"]
        .map(|field| renewed[field].as_u64().expect("a number"));
    assert_eq!((generation, end - start), (2, 60_000 + 25_000));
}

pub(super) async fn one_token_enrolls_one_device_in_the_whole_cluster(fixture: &mut Fixture) {
    let proof = json!({"token": fixture.token(&["pilot"]).await});
    let rivals: Vec<_> = (0..12).map(|number| format!("rival-{number}")).collect();
    let responses = join_all(rivals.iter().map(|name| fixture.enroll(name, &proof))).await;
    let count = |words| responses.iter().filter(|response| response.body.contains(words)).count();
    assert_eq!((count("Approved"), count("proof_used")), (1, 11), "{responses:?}");
    let leader = fixture.cluster.leader().await;
    fixture.cluster.nodes[leader].kill();
    fixture.api = fixture.cluster.api((leader + 1) % 3);
    expect(fixture.enroll("latecomer", &proof).await, 409, "proof_used");
}

pub(super) async fn invalid_attempts_by_a_neighbor_do_not_lock_out_a_valid_token(
    fixture: &Fixture,
) {
    let guess = json!({"token": fixture.provider.token(json!({"aud": "wiki"})).await});
    wait_for("too many attempts", TIMEOUT, || async {
        let response = fixture.enroll("guesser", &guess).await;
        (response.status == 429).then_some(()).ok_or(response.body)
    })
    .await;
    expect(
        fixture.enroll("neighbour", &json!({"token": fixture.token(&["pilot"]).await})).await,
        200,
        "Approved",
    );
}
