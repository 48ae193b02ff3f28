//! The OAuth token exchange and device code flows.

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader};

use super::{FIELD, Fixture, LIMIT, expect, merged};
use crate::support::api::ApiResponse;
use crate::support::browser::{Browser, Step};
use crate::support::device::Device;

/// Posts a form with the device's proof of possession, plus an extra parameter that OAuth clients add.
pub(super) async fn post(
    office: &Fixture,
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
    let url = format!("{}{FIELD}/{route}", office.cluster.nodes[2].url());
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

pub(super) async fn a_token_is_exchanged(office: &Fixture) {
    let (device, form) =
        (Device::new("exchanged"), exchange("access_token", &office.token(&["pilot"]).await));
    for (wrong, error) in [
        (json!({"grant_type": "password"}), "unsupported_grant_type"),
        (json!({"audience": "acme/depot"}), "invalid_target"),
        (json!({"signature": ""}), "invalid_request"),
        (json!({"node_id": "another"}), "invalid_request"),
    ] {
        let answer = post(office, "token", &device, &merged(form.clone(), &wrong)).await;
        assert_eq!(expect(answer, 400, "error_description")["error"], error);
    }
    let answer = post(office, "token", &device, &form).await;
    assert_eq!(answer.header("cache-control"), Some("no-store"));
    let issued = expect(answer, 200, "token-type:mesh-certificate");
    let stored = office.api.read(&format!("{FIELD}/certificates/exchanged")).await;
    assert_eq!(issued["access_token"], stored["certificate"]);
    expect(post(office, "token", &Device::new("second"), &form).await, 400, "proof_used");
}

pub(super) async fn a_person_approves_a_device_code(office: &Fixture) {
    office.rule("create --claim sub=ann --provider sso --priority 300 -o json").json();
    let mut node = office.mesh_node("headless", &["--device-code"]).await;
    let mut said = BufReader::new(node.stderr.take().expect("a pipe")).lines();
    let prompt = tokio::time::timeout(LIMIT, said.next_line())
        .await
        .expect("in time")
        .expect("text")
        .expect("a line");
    office.provider.approve(prompt.split_once(" and enter ").expect(&prompt).1, "ann").await;

    for (person, status, words) in [("ann", 200, "access_token"), ("bob", 400, "access_denied")] {
        let device = Device::new(person);
        let code =
            expect(post(office, "device-code", &device, &json!({})).await, 200, "verification_uri");
        let poll = json!({"grant_type": "urn:ietf:params:oauth:grant-type:device_code", "device_code": code["device_code"]});
        expect(post(office, "token", &device, &poll).await, 400, "authorization_pending");
        office.provider.approve(code["user_code"].as_str().expect("a code"), person).await;
        expect(post(office, "token", &device, &poll).await, status, words);
        expect(post(office, "token", &Device::new("second"), &poll).await, 400, "invalid_grant");
    }
    office.wait_enrolled("headless", node).await;
    office.assert_vouched("headless", "oidc").await;
}
