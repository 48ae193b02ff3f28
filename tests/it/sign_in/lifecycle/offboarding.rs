//! What ends access between two revalidations: new trust settings, a revoked session, and offboarding.

use serde_json::{Value, json};

use super::{call, field, new_token, whoami};
use crate::sign_in::{Fixture, assert_response};
use crate::support::now_ms;

#[test]
fn access_ends_without_waiting_for_the_next_revalidation() {
    Fixture::run(1, async |fixture| {
        fixture.add_corp().await;
        new_trust_settings_apply_to_open_sessions(fixture).await;
        only_a_person_who_still_has_access_gets_a_token(fixture).await;
        offboarding_revokes_everything_that_one_person_holds(fixture).await;
    });
}

async fn new_trust_settings_apply_to_open_sessions(fixture: &Fixture) {
    let api = fixture.cluster.api(0);
    let unverifiable = fixture.corp_session("ann").await;
    let expires_at = whoami(&api, &unverifiable).await.json()["expires_at"].as_u64();
    assert!(expires_at.is_some_and(|at| at <= now_ms() + 3_600_000), "{expires_at:?}");
    fixture.provider.control("people", json!({"refresh": true})).await;
    let refreshable = fixture.corp_session("ann").await;
    let expires_at = whoami(&api, &refreshable).await.json()["expires_at"].as_u64();
    assert!(expires_at > Some(now_ms() + 11 * 3_600_000), "{expires_at:?}");

    api.patch("/orgs/acme/idps/corp", &json!({"display_name": "Staff"})).await;
    assert_response(&whoami(&api, &unverifiable).await, 200, "org-admin");
    api.patch("/orgs/acme/idps/corp", &json!({"groups_claim": "teams"})).await;
    assert_response(&whoami(&api, &unverifiable).await, 401, "sign in again");
    assert_eq!(whoami(&api, &refreshable).await.json()["grants"], json!([]));
    api.patch("/orgs/acme/idps/corp", &json!({"groups_claim": "groups"})).await;
    assert_response(&whoami(&api, &refreshable).await, 200, "org-admin");

    fixture.provider.control("people", json!({"deleted": ["ann"]})).await;
    assert_response(&whoami(&api, &refreshable).await, 200, "org-admin");
    assert_response(&new_token(&api, &refreshable, "late").await, 401, "revoked");
    fixture.provider.control("people", json!({})).await;
}

async fn only_a_person_who_still_has_access_gets_a_token(fixture: &Fixture) {
    let api = fixture.cluster.api(0);
    let old = fixture.provider.token(json!({"iat": now_ms() / 1000 - 400})).await;
    let headers = [("authorization", &*format!("Bearer {old}")), ("x-peat-provider", "acme:corp")];
    let body = json!({"name": "old", "role": "org-viewer", "org_id": "acme"});
    let denied = api.send(reqwest::Method::POST, "/access/tokens", Some(&body), &headers).await;
    assert_response(&denied.expect("a response"), 403, "reauthentication_required");

    let ann = fixture.corp_session("ann").await;
    let token = field(&new_token(&api, &ann, "backup").await, "secret");
    assert_response(&call(&api, &ann, "DELETE /session", Value::Null).await, 204, "");
    assert_response(&whoami(&api, &token).await, 200, "org-admin");
    let session = field(&whoami(&api, &fixture.corp_session("ann").await).await, "session_id");
    let preview = fixture.cli(&format!("session end {session} --dry-run")).json();
    assert_eq!(preview["effects"][1]["code"], "api_tokens_suspended", "{preview}");
    assert_eq!(preview["effects"][1]["count"], 1);
    assert_response(&whoami(&api, &token).await, 200, "org-admin");
    assert!(fixture.cli(&format!("session end {session}")).failed(0).contains("API tokens"));
    assert_response(&whoami(&api, &token).await, 401, "suspended");
    fixture.corp_session("ann").await;
    assert_response(&whoami(&api, &token).await, 200, "org-admin");
    for (enabled, status) in [(false, 401), (true, 200)] {
        api.patch("/orgs/acme/idps/corp", &json!({"enabled": enabled})).await;
        assert_response(&whoami(&api, &token).await, status, "");
    }
}

async fn offboarding_revokes_everything_that_one_person_holds(fixture: &Fixture) {
    let api = fixture.cluster.api(0);
    fixture.provider.control("people", json!({"groups": {"bob": ["admins"]}})).await;
    let [ann, bob] = [fixture.corp_session("ann").await, fixture.corp_session("bob").await];
    let token = field(&new_token(&api, &ann, "deploy").await, "secret");
    let derived = field(&new_token(&api, &token, "derived").await, "secret");
    let bobs = field(&new_token(&api, &bob, "bobs").await, "secret");
    let request = json!({"act": {"kind": "delete_organization"}, "reason": "leaving"});
    assert_response(&call(&api, &ann, "POST /orgs/acme/approvals", request).await, 201, "");
    let access_token = fixture.provider.token(json!({})).await;
    assert_response(&fixture.corp_access_token(&access_token).await, 200, "org-admin");

    assert!(
        fixture
            .cli("offboard nobody@example.com --provider acme:corp")
            .stderr
            .contains("no person")
    );
    let revoked = fixture.cli("offboard Ann@Example.com --provider acme:corp").json();
    assert_eq!(
        revoked,
        json!({"sessions": 1, "api_tokens": 3, "approvals": 1, "enrollment_tokens": [], "revoked_enrollment_tokens": 0, "role_bindings": 0})
    );
    fixture.assert_audited("offboard_person", "Ann@Example.com").await;
    assert_response(&fixture.corp_access_token(&access_token).await, 401, "offboarded");
    // Signing in again brings nothing back.
    fixture.corp_session("ann").await;
    for (credential, status) in
        [(&ann, 401), (&token, 401), (&derived, 401), (&bob, 200), (&bobs, 200)]
    {
        assert_response(&whoami(&api, credential).await, status, "");
    }
    assert_eq!(api.read("/orgs/acme/approvals").await, json!([]));

    // A role that was no longer listed used to return with the next sign-in.
    fixture.cli("role grant org-auditor sub:bob --org acme --provider acme:corp").json();
    assert!(whoami(&api, &bob).await.body.contains("org-auditor"));
    assert_eq!(fixture.cli("offboard sub:bob --provider acme:corp").json()["role_bindings"], 1);
    let again = whoami(&api, &fixture.corp_session("bob").await).await;
    assert!(again.status == 200 && !again.body.contains("org-auditor"), "{again:?}");

    assert_eq!(fixture.cli("idp delete corp --org acme").code, 0);
    assert_eq!(api.read("/access/tokens").await, json!([]));
}
