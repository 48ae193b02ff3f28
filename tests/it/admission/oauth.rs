//! The OAuth token exchange and device code flows.

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};

use super::{FIELD, Fixture, TIMEOUT, expect, merged};
use crate::support::api::ApiResponse;
use crate::support::browser::{Browser, Step};
use crate::support::device::Device;

/// Posts a form with the device's proof of possession, plus an extra parameter that OAuth clients add.
pub(super) async fn post(
    fixture: &Fixture,
    route: &str,
    device: &Device,
    fields: &Value,
) -> ApiResponse {
    let fields = merged(device.request("acme/field", None), fields);
    let pairs = fields
        .as_object()
        .expect("fields")
        .iter()
        .map(|(name, value)| (name, value.to_string().replace('"', "")));
    let form =
        form_urlencoded::Serializer::new("client_id=tool".to_owned()).extend_pairs(pairs).finish();
    let url = format!("{}{FIELD}/{route}", fixture.cluster.nodes[2].url());
    Browser::new().send(&Step { form: Some(form), ..Step::get(&url) }).await
}

pub(super) fn exchange(kind: &str, token: &str) -> Value {
    json!({
        "grant_type": "urn:ietf:params:oauth:grant-type:token-exchange",
        "subject_token_type": format!("urn:ietf:params:oauth:token-type:{kind}"),
        "subject_token": token,
        "audience": "acme/field",
    })
}

pub(super) async fn a_token_is_exchanged(fixture: &Fixture) {
    let device = Device::new("exchanged");
    let form = exchange("access_token", &fixture.token(&["pilot"]).await);
    for (wrong, error) in [
        (json!({"grant_type": "password"}), "unsupported_grant_type"),
        (json!({"audience": "acme/depot"}), "invalid_target"),
        (json!({"signature": ""}), "invalid_request"),
        (json!({"node_id": "another"}), "invalid_request"),
    ] {
        let response = post(fixture, "token", &device, &merged(form.clone(), &wrong)).await;
        assert_eq!(expect(response, 400, "error_description")["error"], error);
    }
    let response = post(fixture, "token", &device, &form).await;
    assert_eq!(response.header("cache-control"), Some("no-store"));
    let issued = expect(response, 200, "token-type:mesh-certificate");
    let stored = fixture.api.read(&format!("{FIELD}/certificates/exchanged")).await;
    assert_eq!(issued["access_token"], stored["certificate"]);
    expect(post(fixture, "token", &Device::new("second"), &form).await, 400, "proof_used");
}

pub(super) async fn a_person_approves_a_device_code(fixture: &Fixture) {
    fixture.rule("create --claim sub=ann --provider sso --priority 300 -o json").json();
    let mut node = fixture.mesh_node("headless", &["--device-code"]).await;
    let mut stderr = BufReader::new(node.stderr.take().expect("a pipe")).lines();
    let prompt = tokio::time::timeout(TIMEOUT, stderr.next_line())
        .await
        .expect("in time")
        .expect("text")
        .expect("a line");
    fixture.provider.approve(prompt.split_once(" and enter ").expect(&prompt).1, "ann").await;

    // Ann's devices get their tokens at nearly the same time, and usually in the same second.
    for (name, person, status, words) in [
        ("ann", "ann", 200, "access_token"),
        ("ann-spare", "ann", 200, "access_token"),
        ("bob", "bob", 400, "access_denied"),
    ] {
        let device = Device::new(name);
        let code = expect(
            post(fixture, "device-code", &device, &json!({})).await,
            200,
            "verification_uri",
        );
        let poll = json!({"grant_type": "urn:ietf:params:oauth:grant-type:device_code", "device_code": code["device_code"]});
        expect(post(fixture, "token", &device, &poll).await, 400, "authorization_pending");
        fixture.provider.approve(code["user_code"].as_str().expect("a code"), person).await;
        expect(post(fixture, "token", &device, &poll).await, status, words);
        expect(post(fixture, "token", &Device::new("second"), &poll).await, 400, "invalid_grant");
    }
    fixture.wait_enrolled("headless", node).await;
    fixture.assert_attested("headless", "oidc").await;
}
