//! Enrollment with a token from an OpenID provider.

use futures_util::future::join_all;
use reqwest::Method;
use serde_json::json;

use super::{FIELD, Fixture, LIMIT, expect, merged};
use crate::support::device::Device;
use crate::support::{cli, wait_for};

pub(super) async fn a_token_needs_the_right_audience_and_the_devices_key(office: &Fixture) {
    for wrong in [json!({"aud": "wiki"}), json!({"iss": "urn:example:other"}), json!({"exp": 1})] {
        let token = office
            .provider
            .token(merged(wrong, &json!({"realm_access": {"roles": ["pilot"]}})))
            .await;
        expect(office.enroll("stranger", &json!({"token": token})).await, 401, "proof_refused");
    }
    let (device, token) = (Device::new("bearer"), office.token(&["pilot"]).await);
    let foreign_key = json!({"token": token, "public_key": device.public_key()});
    expect(office.enroll("bearer", &foreign_key).await, 401, "the signature");
    let (path, body) = (format!("{FIELD}/enroll"), device.request("acme/field", None));
    // The bearer token here is the admin token, which must not be sent to the provider.
    expect(office.send(Method::POST, &path, &body, &[]).await, 401, "token_required");
    let bearer = format!("Bearer {token}");
    let first = expect(
        office.send(Method::POST, &path, &body, &[("authorization", &bearer)]).await,
        200,
        "Approved",
    );
    assert_eq!(office.enroll_in("field", &device, &json!({"token": token})).await.json(), first);

    let url = office.cluster.nodes[0].url();
    let gateway =
        cli::run(&["formation", "gateway", "field", "--org", "acme", "--url", &url]).stdout;
    let addresses: Vec<_> = office
        .cluster
        .nodes
        .iter()
        .map(|node| format!("{}@{}", gateway.trim(), node.mesh_address()))
        .collect();
    let over_mesh = addresses.iter().flat_map(|address| ["--enroll", address]).collect();
    for (name, way) in [("over-mesh", over_mesh), ("over-http", Vec::new())] {
        let file = office.save("token", &office.token(&["pilot"]).await);
        let node = office.mesh_node(name, &[way, vec!["--token-file", &file]].concat()).await;
        office.wait_enrolled(name, node).await;
        office.assert_vouched(name, "oidc").await;
    }
}

pub(super) async fn a_renewal_keeps_the_rules_validity(office: &Fixture) {
    office.rule("create --claim realm_access.roles=guest --valid-for 25s -o json").json();
    let (device, proof) = (Device::new("guest"), json!({"token": office.token(&["guest"]).await}));
    // Certificates are backdated by a minute, so one this short is immediately due for renewal.
    for _ in 0..2 {
        expect(office.enroll_in("field", &device, &proof).await, 200, "Endpoint");
    }
    let renewed = office.api.read(&format!("{FIELD}/certificates/guest")).await;
    let [generation, start, end] = ["generation", "issued_at", "valid_until"]
        .map(|field| renewed[field].as_u64().expect("a number"));
    assert_eq!((generation, end - start), (2, 60_000 + 25_000));
}

pub(super) async fn one_token_enrols_one_device_in_the_whole_cluster(office: &mut Fixture) {
    let proof = json!({"token": office.token(&["pilot"]).await});
    let rivals: Vec<_> = (0..12).map(|number| format!("rival-{number}")).collect();
    let answers = join_all(rivals.iter().map(|name| office.enroll(name, &proof))).await;
    let count = |words| answers.iter().filter(|answer| answer.body.contains(words)).count();
    assert_eq!((count("Approved"), count("proof_used")), (1, 11), "{answers:?}");
    let leader = office.cluster.leader().await;
    office.cluster.nodes[leader].kill();
    office.api = office.cluster.api((leader + 1) % 3);
    expect(office.enroll("latecomer", &proof).await, 409, "proof_used");
}

pub(super) async fn a_neighbour_who_guesses_does_not_lock_a_good_token_out(office: &Fixture) {
    let guess = json!({"token": office.provider.token(json!({"aud": "wiki"})).await});
    wait_for("too many attempts", LIMIT, || async {
        let answer = office.enroll("guesser", &guess).await;
        (answer.status == 429).then_some(()).ok_or(answer.body)
    })
    .await;
    expect(
        office.enroll("neighbour", &json!({"token": office.token(&["pilot"]).await})).await,
        200,
        "Approved",
    );
}
