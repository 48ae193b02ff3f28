//! Enrollment with a client certificate or a SAML assertion.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::json;

use super::signers::ca::TestCa;
use super::signers::saml_provider::{AUDIENCE, SamlProvider, assertion, response};
use super::{Fixture, expect, oauth};
use crate::support::device::Device;

pub(super) async fn a_certificate_enrolls_one_device_of_its_holder(fixture: &Fixture) {
    let Some(authority) = TestCa::start().await else { return };
    let [ann, bob] = ["ann", "bob"].map(|name| authority.issue_card(name));
    authority.revoke("bob");
    let provider = json!({"idp_id": "cards", "used_for": ["people", "devices"], "kind": "certificate", "authorities_pem": authority.files.read("root.crt")});
    fixture.api.create("/orgs/acme/idps", &provider).await;
    fixture.rule("create --claim units=pilots --provider cards -o json").json();
    let device = Device::new("tablet");
    let proof = |card: &str, signer: &str, app: &str| {
        let statement = format!("peat-gateway vouch acme/{app} {} tablet", device.public_key());
        json!({"certificate": card, "certificate_signature": hex::encode(authority.sign(signer, &statement))})
    };
    expect(
        fixture.enroll("tablet", &json!({"certificate": ann})).await,
        400,
        "certificate_signature",
    );
    expect(fixture.enroll("tablet", &proof(&ann, "ann", "field")).await, 401, "didn't sign");
    expect(
        fixture.enroll_in("field", &device, &proof(&ann, "bob", "field")).await,
        401,
        "didn't sign",
    );
    expect(
        fixture.enroll_in("field", &device, &proof(&bob, "bob", "field")).await,
        401,
        "is revoked",
    );

    let file = fixture.save("card.pem", &(authority.files.read("ann.key") + &ann));
    let tried = fixture.rule(&format!("simulate field --certificate {file} -o json"));
    assert!(
        tried.json()["claims"]["edipi"] == "1234567890" && tried.stdout.contains("other_provider"),
        "{tried:?}"
    );
    fixture
        .wait_enrolled("laptop", fixture.mesh_node("laptop", &["--certificate", &file]).await)
        .await;
    fixture.assert_attested("laptop", "certificate").await;
    expect(
        fixture.enroll_in("field", &device, &proof(&ann, "ann", "field")).await,
        409,
        "proof_used",
    );
    expect(
        fixture.enroll_in("depot", &device, &proof(&ann, "ann", "depot")).await,
        200,
        "Approved",
    );
}

pub(super) async fn an_assertion_enrolls_once_however_it_is_encoded(fixture: &Fixture) {
    let Some(saml) = SamlProvider::new() else { return };
    let provider = json!({"idp_id": "saml", "used_for": ["people", "devices"], "kind": "saml", "metadata_xml": saml.metadata(), "entity_id": AUDIENCE});
    let provider = fixture.api.create("/orgs/acme/idps", &provider).await;
    fixture.rule("create --claim groups=R&D --claim uid=ann -o json").json();
    let recipient = provider["urls"]["callback"].as_str().expect("an address");
    let [first, second] =
        ["_first", "_second"].map(|id| saml.sign(&assertion(id, recipient, "_unasked")));

    let file = fixture.save("answer.xml", &response(&first));
    fixture.wait_enrolled("radio", fixture.mesh_node("radio", &["--assertion", &file]).await).await;
    fixture.assert_attested("radio", "saml").await;
    expect(
        fixture.enroll("copy", &json!({"assertion": URL_SAFE_NO_PAD.encode(first)})).await,
        409,
        "proof_used",
    );
    let form = oauth::exchange("saml2", &URL_SAFE_NO_PAD.encode(second));
    expect(oauth::post(fixture, "token", &Device::new("beacon"), &form).await, 200, "access_token");
}
