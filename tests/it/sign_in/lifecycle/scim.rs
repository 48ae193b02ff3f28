//! SCIM, with an independent client's compliance checks and with the requests that Entra ID and Okta document.

use std::process::Command;

use futures_util::future::join_all;
use serde_json::{Value, json};

use super::{call, field, new_token, text, whoami};
use crate::sign_in::{Fixture, TIMEOUT, assert_response};
use crate::support::api::{Api, ApiResponse};
use crate::support::cli::finish;
use crate::support::cluster::ADMIN_TOKEN;
use crate::support::key_servers::program;
use crate::support::{now_ms, root, wait_for};

/// A provider's side of the endpoint of `acme:corp`.
struct Client {
    api: Api,
    token: String,
}

impl Client {
    async fn send(&self, method: &str, path: &str, body: Value) -> ApiResponse {
        call(&self.api, &self.token, &format!("{method} /scim/v2/acme:corp/{path}"), body).await
    }

    async fn create(&self, endpoint: &str, body: Value) -> String {
        field(&self.send("POST", endpoint, body).await, "id")
    }

    async fn patch(&self, path: &str, operation: Value) {
        let schemas = ["urn:ietf:params:scim:api:messages:2.0:PatchOp"];
        let response =
            self.send("PATCH", path, json!({"schemas": schemas, "Operations": [operation]})).await;
        assert!(response.status < 300, "{response:?}");
    }

    async fn get(&self, path: &str) -> Value {
        self.send("GET", path, Value::Null).await.json()
    }
}

#[test]
fn scim_provisions_roles_and_offboards() {
    Fixture::run(1, async |fixture| {
        fixture.add_corp().await;
        let issued = fixture.cli("scim enable corp --org acme").json();
        let scim = Client { api: fixture.cluster.api(0), token: text(&issued["secret"]) };
        groups_grant_roles_and_deactivation_offboards(fixture, &scim).await;
        lists_are_filtered_and_paged(&scim).await;
        if let Some(python) = program("scim-client", "the SCIM compliance checks") {
            let mut checks = Command::new(python);
            checks.arg(root().join("tests/fixtures/identity/scim_checks.py"));
            checks.arg(text(&issued["url"])).env("SCIM_TOKEN", &scim.token);
            let report = finish(checks).json();
            assert!(
                report["failed"] == json!([]) && report["passed"].as_u64() > Some(200),
                "{report:#}"
            );
        }
        the_token_reaches_only_its_own_directory(fixture, &scim).await;
    });
}

async fn groups_grant_roles_and_deactivation_offboards(fixture: &Fixture, scim: &Client) {
    let api = &scim.api;
    let roles =
        async |token: &str| whoami(api, token).await.json()["grants"].as_array().map(Vec::len);
    // Entra ID identifies users by UPN and groups by object ID. Okta sends the subject and a password.
    let bob_id =
        scim.create("Users", json!({"userName": "Bob@example.com", "active": "True"})).await;
    let okta =
        json!({"userName": "a.a", "externalId": "ann", "password": "never-stored", "groups": []});
    let ann_id = scim.create("Users", okta).await;
    let bob_path = format!("Users/{bob_id}");
    let ann_path = format!("Users/{ann_id}");
    assert!(!scim.get(&ann_path).await.to_string().contains("never-stored"));
    assert_response(
        &scim.send("POST", "Users", json!({"userName": "bob@EXAMPLE.com"})).await,
        409,
        "uniqueness",
    );
    let [ann, bob] = [fixture.corp_session("ann").await, fixture.corp_session("bob").await];
    assert_eq!([roles(&ann).await, roles(&bob).await], [Some(1), Some(0)]);

    // Once the directory knows the group, it overrides the claims of both sessions.
    let group = scim
        .create("Groups", json!({"displayName": "Gateway admins", "externalId": "admins"}))
        .await;
    let group = format!("Groups/{group}");
    let add =
        |id: &str| json!({"op": "Add", "path": "members", "value": [{"$ref": null, "value": id}]});
    scim.patch(&group, add(&bob_id)).await;
    assert_eq!([roles(&ann).await, roles(&bob).await], [Some(0), Some(1)]);
    let token = field(&new_token(api, &bob, "bobs").await, "secret");
    scim.patch(&group, add(&ann_id)).await;
    scim.patch(&group, json!({"op": "Remove", "path": "members", "value": [{"value": bob_id}]}))
        .await;
    assert_eq!([roles(&ann).await, roles(&bob).await], [Some(1), Some(0)]);
    assert_response(&whoami(api, &token).await, 401, "suspended");
    scim.patch(&group, add(&bob_id)).await;
    assert_response(&whoami(api, &token).await, 200, "org-admin");

    // Entra ID renames a user that it deletes. A new address at the provider doesn't help the person either.
    let renamed = json!({"op": "replace", "value": {"userName": "0f3bBob@example.com"}});
    scim.patch(&bob_path, renamed).await;
    scim.patch(&bob_path, json!({"op": "Replace", "path": "active", "value": "False"})).await;
    assert_response(&whoami(api, &bob).await, 401, "revoked");
    assert_response(&fixture.try_corp("bob").await, 401, "SCIM");
    let access_token =
        fixture.provider.token(json!({"sub": "bob", "email": "new@example.com"})).await;
    assert_response(&fixture.corp_access_token(&access_token).await, 401, "");
    let replaced = scim.send("PUT", &bob_path, json!({"userName": "bob@example.com"})).await;
    assert_eq!(replaced.json()["active"], false, "{replaced:?}");
    fixture.assert_audited("deprovision", "api_tokens").await;
    scim.patch(&bob_path, json!({"op": "replace", "value": {"active": true}})).await;
    assert_eq!(roles(&fixture.corp_session("bob").await).await, Some(1));
    assert_response(&whoami(api, &token).await, 401, "revoked");

    // A deleted user stays blocked until the provider creates it again, even without ever having signed in.
    let carol = scim
        .create("Users", json!({"userName": "c", "emails": [{"value": "carol@example.com"}]}))
        .await;
    for path in [&ann_path, &format!("Users/{carol}")] {
        assert_response(&scim.send("DELETE", path, Value::Null).await, 204, "");
        assert_eq!(scim.get(path).await["status"], "404");
    }
    assert_response(&whoami(api, &ann).await, 401, "revoked");
    assert_response(&fixture.try_corp("ann").await, 401, "SCIM");
    let access_token = fixture.provider.token(json!({"sub": "carol"})).await;
    assert_response(&fixture.corp_access_token(&access_token).await, 401, "SCIM");
    assert_eq!(scim.get(&group).await["members"].as_array().map(Vec::len), Some(1));
    scim.create("Users", json!({"userName": "ann@example.com"})).await;
    assert_eq!(roles(&fixture.corp_session("ann").await).await, Some(0));
}

async fn lists_are_filtered_and_paged(scim: &Client) {
    let group = scim.create("Groups", json!({"displayName": "crew"})).await;
    let path = format!("Groups/{group}");
    let join = async |number| {
        let id = scim.create("Users", json!({"userName": format!("crew{number}")})).await;
        scim.patch(&path, json!({"op": "add", "path": "members", "value": [{"value": id}]})).await;
        id
    };
    let ids = join_all((0..5).map(join)).await;
    assert_eq!(scim.get(&path).await["members"].as_array().map(Vec::len), Some(5));
    let page = scim.get("Users?filter=userName sw \"CREW\"&startIndex=5&count=3").await;
    assert_eq!([&page["totalResults"], &page["itemsPerPage"]], [5, 1], "{page}");
    let membership = format!(
        "Groups?filter=id eq \"{group}\" and members eq \"{}\"&excludedAttributes=members",
        ids[0]
    );
    let found = scim.get(&membership).await;
    assert!(found["totalResults"] == 1 && found["Resources"][0]["members"].is_null(), "{found}");
    assert_eq!(
        scim.get("Users?aadOptscim062020&filter=userName eq \"a.a\"").await["totalResults"],
        0
    );
    assert_eq!(scim.get("Users?filter=userName is 1").await["scimType"], "invalidFilter");
}

async fn the_token_reaches_only_its_own_directory(fixture: &Fixture, scim: &Client) {
    let api = &scim.api;
    fixture.cli("scim enable sso").json();
    for (token, path) in [
        (&*scim.token, "/orgs/acme"),
        (&scim.token, "/scim/v2/sso/Users"),
        (ADMIN_TOKEN, "/scim/v2/acme:corp/Users"),
    ] {
        assert_response(&call(api, token, &format!("GET {path}"), Value::Null).await, 401, "");
    }
    let token = text(&fixture.cli("scim enable acme:corp").json()["secret"]);
    assert_eq!(scim.get("Users").await["status"], "401");
    let scim = Client { api: api.clone(), token };
    let users = scim.get("Users").await["totalResults"].clone();
    assert_eq!(fixture.cli("scim show acme:corp").json()["users"], users);

    // Once the token has expired, nothing would report a leaver, so sessions are short again.
    let lasts_long = async || {
        let who = whoami(api, &fixture.corp_session("bob").await).await.json();
        who["expires_at"].as_u64() > Some(now_ms() + 2 * 3_600_000)
    };
    assert!(lasts_long().await);
    let issued = api.create("/access/scim/acme:corp", &json!({"valid_for_ms": 1000})).await;
    let scim = Client { api: api.clone(), token: text(&issued["secret"]) };
    wait_for("the token to expire", TIMEOUT, || async {
        let list = scim.get("Users").await;
        if list["status"] == "401" { Ok(()) } else { Err(list) }
    })
    .await;
    assert!(!lasts_long().await);

    fixture.cli("approval rule on --org acme").json();
    for verb in ["enable", "disable"] {
        assert!(fixture.cli(&format!("scim {verb} acme:corp")).stderr.contains("SCIM"));
    }
    assert_eq!(fixture.cli("scim show acme:corp").json()["users"], users);
    assert_eq!(fixture.cli("scim disable sso").code, 0);
    assert_eq!(fixture.cli("scim show sso").json()["enabled"], false);
}

#[test]
fn scim_fails_closed() {
    Fixture::run(1, async |fixture| {
        fixture.add_corp().await;
        let issued = fixture.cli("scim enable corp --org acme").json();
        let scim = Client { api: fixture.cluster.api(0), token: text(&issued["secret"]) };
        let api = &scim.api;
        let roles =
            async |token: &str| whoami(api, token).await.json()["grants"].as_array().map(Vec::len);

        // Ann's claims still name the group after the directory has removed her, and then the group.
        let ann_id = scim.create("Users", json!({"userName": "ann@example.com"})).await;
        let group = json!({"displayName": "admins", "members": [{"value": ann_id}]});
        let group = format!("Groups/{}", scim.create("Groups", group).await);
        let ann = fixture.corp_session("ann").await;
        let api_token = field(&new_token(api, &ann, "anns").await, "secret");
        fixture.cli("formation create field --org acme").json();
        let token = json!({"app_id": "field", "label": "by ann"});
        field(&call(api, &ann, "POST /orgs/acme/tokens", token).await, "token");
        scim.patch(&group, json!({"op": "Remove", "path": "members"})).await;
        assert_response(&scim.send("DELETE", &group, Value::Null).await, 204, "");
        assert_eq!(roles(&ann).await, Some(0));
        assert_response(&whoami(api, &api_token).await, 401, "suspended");

        // The directory couldn't report that Bob has left.
        assert_response(&fixture.try_corp("bob").await, 401, "no SCIM user matches");
        let unmatched = fixture.cli("scim unmatched acme:corp").json();
        assert_eq!(
            (&unmatched[0]["subject"], &unmatched[0]["denied"]),
            (&json!("bob"), &json!(true))
        );
        assert_eq!(
            fixture.cli("scim trust acme:corp --exempt bob").json()["exempt"],
            json!(["bob"])
        );
        fixture.corp_session("bob").await;

        let nameless =
            api.get("/access/enrollment-tokens?provider=acme:corp").await.expect("a response");
        assert_response(&nameless, 400, "'name' is required");
        fixture.cli("role grant org-auditor sub:ann --org acme --provider acme:corp").json();
        let offboard = || fixture.cli("offboard sub:ann --provider acme:corp").json();
        let ended = offboard();
        let token = &ended["enrollment_tokens"][0];
        assert_eq!((&token["label"], &token["revoked"]), (&json!("by ann"), &json!(true)));
        assert_eq!(ended["role_bindings"], 1);
        assert_eq!(fixture.cli("token list field --org acme").json()[0]["revoked"], true);
        assert_eq!(offboard()["enrollment_tokens"], json!([]));
    });
}
