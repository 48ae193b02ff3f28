//! One person tries to get around the two-person rule, and people are told apart by subject.

use serde_json::{Value, json};

use super::{call, send, tenant, text};
use crate::support::api::ApiResponse;
use crate::support::cluster::{ADMIN_TOKEN, command};
use crate::support::provider::Provider;
use crate::support::{self, cli};

struct Site {
    url: String,
    provider: Provider,
}

impl Site {
    /// Returns the access token of an account at the platform's provider.
    async fn account(&self, subject: &str, name: &str) -> String {
        self.provider.token(json!({ "sub": subject, "email": format!("{name}@example.com") })).await
    }

    async fn send(&self, token: &str, request: &str, body: &Value) -> ApiResponse {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        call(&self.url, token, request, &body).await
    }

    async fn ok(&self, token: &str, request: &str, body: &Value) -> Value {
        let response = self.send(token, request, body).await;
        assert!(response.status < 300, "{request}: {}", response.body);
        serde_json::from_str(&response.body).unwrap_or_default()
    }

    /// Requests an approval, and returns the request that grants it.
    async fn request(&self, token: &str, act: &Value) -> String {
        let body = json!({ "act": act, "reason": "test" });
        let approval = self.ok(token, "POST /orgs/acme/approvals", &body).await;
        format!("POST /orgs/acme/approvals/{}/approve", text(&approval["approval_id"]))
    }

    async fn code(&self, token: &str, request: &str) -> Value {
        self.send(token, request, &Value::Null).await.json()["code"].clone()
    }

    /// Asserts that a request is blocked, and returns the action that needs an approval.
    async fn blocked(&self, token: &str, request: &str, body: &Value) -> Value {
        let problem = self.send(token, request, body).await.json();
        assert_eq!(problem["code"], "approval_required", "{request}: {problem}");
        problem["approval"]["act"].clone()
    }
}

fn binding(role: &str, provider: &str, name: &str) -> Value {
    let org = (!role.starts_with("platform")).then_some("acme");
    json!({ "subject": { "kind": "person", "provider": provider, "name": name }, "role": role, "org_id": org })
}

const GRANT: &str = "POST /access/bindings";

#[test]
fn one_person_cannot_get_around_the_two_person_rule() {
    support::runtime().block_on(async {
        let Some(provider) = Provider::start().await else { return };
        let cluster = tenant::node().await;
        let ids = tenant::create(&cluster, "acme").await;
        let mut settings = provider.body();
        settings["idp_id"] = "sso".into();
        cluster.any().create("/access/idps", &settings).await;
        let site = Site { url: cluster.nodes[0].url(), provider };
        for name in ["sub:a1", "ann@example.com", "bob@example.com"] {
            site.ok(ADMIN_TOKEN, GRANT, &binding("org-admin", "sso", name)).await;
        }
        site.ok(ADMIN_TOKEN, GRANT, &binding("platform-admin", "sso", "root@example.com")).await;
        let forwarding = json!({ "sink_type": { "File": { "name": "audit" } } });
        site.ok(ADMIN_TOKEN, "PUT /orgs/acme/audit/forwarding", &forwarding).await;
        site.ok(ADMIN_TOKEN, "PUT /orgs/acme/two-person-rule", &json!({ "enabled": true })).await;

        names_do_not_identify(&site).await;
        guarded_actions_need_an_exact_approval(&site, &ids).await;
        approvals_fit_requests_with_generated_ids_and_encrypted_secrets(&site).await;
        platform_roles_create_no_approver(&site).await;
        site.blocked(&site.account("r1", "root").await, "POST /orgs/acme/move", &Value::Null).await;
        apply_requests_approvals(&site).await;
    });
}

async fn names_do_not_identify(site: &Site) {
    let ann = site.account("a1", "ann").await;
    let renamed = site.account("a1", "anne").await;
    let namesake = site.account("a2", "ann").await;
    let bob = site.account("b1", "bob").await;
    let impostor = site.provider.token(json!({ "sub": "x", "email": "sub:a1" })).await;
    assert_eq!(site.code(&impostor, "GET /orgs/acme").await, "not_found");

    let approve =
        site.request(&ann, &json!({ "kind": "export_credentials", "app_id": "field" })).await;
    assert_eq!(site.code(&renamed, &approve).await, "own_request");
    assert_eq!(site.code(&namesake, &approve).await, "own_request");
    site.ok(&bob, &approve, &Value::Null).await;
    let export = "GET /orgs/acme/formations/field/credentials";
    assert_eq!(site.code(&namesake, export).await, "approval_required");
    site.ok(&renamed, export, &Value::Null).await;

    let mut created = Vec::new();
    for token in [&ann, &renamed, &namesake] {
        let bearer = format!("Bearer {token}");
        let headers = [("authorization", bearer.as_str()), ("idempotency-key", "same")];
        let body = r#"{"act":{"kind":"lift_rule"},"reason":"r"}"#;
        let response = send(&site.url, "POST /orgs/acme/approvals", &headers, body).await;
        created.push(text(&response.json()["approval_id"]));
    }
    assert!(created[0] == created[1] && created[0] != created[2], "{created:?}");

    let entries = site.ok(ADMIN_TOKEN, "GET /orgs/acme/audit?actor=sub:a1", &Value::Null).await;
    let entries = entries.to_string();
    assert!(entries.contains("anne@example.com") && !entries.contains("sub:a2"), "{entries}");

    // A new subject claim would give Ann a new identity, so her open requests are void.
    let approve = site.request(&ann, &json!({ "kind": "delete_organization" })).await;
    site.ok(ADMIN_TOKEN, "PATCH /access/idps/sso", &json!({ "display_name": "Changed" })).await;
    assert_eq!(site.code(&bob, &approve).await, "approval_required");
}

async fn guarded_actions_need_an_exact_approval(site: &Site, ids: &tenant::Ids) {
    let ann = site.account("a1", "ann").await;
    let bob = site.account("b1", "bob").await;
    let sink = |kind: &str| json!({ "kind": kind, "sink_id": ids.fill("{sink_id}") });
    let provider = |issuer: &str| json!({ "issuer_url": issuer, "client_id": "c" });
    let none = Value::Null;
    let token = json!({ "name": "ci", "role": "org-admin", "org_id": "acme" });
    let discard = json!({ "which": { "sequences": [1] }, "reason": "r" });

    let other = site.blocked(&ann, "POST /orgs/acme/idps", &provider("https://127.0.0.1:7")).await;
    site.ok(&bob, &site.request(&ann, &other).await, &none).await;
    let mut results = Vec::new();
    for (request, body, act) in [
        ("POST /access/tokens", token, None),
        ("POST /access/tokens/{api_token_id}/rotate", json!({}), None),
        ("POST /orgs/acme/idps", provider("https://127.0.0.1:8"), None),
        ("PATCH /orgs/acme/idps/login", json!({ "issuer_url": "https://127.0.0.1:8" }), None),
        (GRANT, binding("enrollment-officer", "acme:login", "eve"), None),
        ("DELETE /orgs/acme/audit/forwarding", Value::Null, None),
        ("PUT /orgs/acme/audit/retention", json!({ "max_age_ms": 86_400_000 }), None),
        ("PUT /orgs/acme/sinks/{sink_id}/decoding", json!({ "decrypt": true }), None),
        ("POST /orgs/acme/sinks/{sink_id}/seek", json!({ "to": "end" }), Some(sink("skip_events"))),
        (
            "POST /orgs/acme/sinks/{sink_id}/dead-letters/discard",
            discard,
            Some(sink("discard_dead_letters")),
        ),
        ("DELETE /orgs/acme/sinks/{sink_id}", Value::Null, Some(sink("delete_sink"))),
    ] {
        let request = ids.fill(request);
        let described = site.blocked(&ann, &request, &body).await;
        assert!(act.is_none_or(|act| act == described), "{described}");
        site.ok(&bob, &site.request(&ann, &described).await, &none).await;
        site.blocked(&bob, &request, &body).await;
        results.push(site.ok(&ann, &request, &body).await);
    }

    // A token acts for its creator, also if another token created it.
    let operator = json!({ "name": "second", "role": "org-admin", "org_id": "acme" });
    let first = text(&results[0]["secret"]);
    let change = site.blocked(&first, "POST /access/tokens", &operator).await;
    site.ok(&bob, &site.request(&ann, &change).await, &none).await;
    let second = text(&site.ok(&first, "POST /access/tokens", &operator).await["secret"]);
    let delete = "DELETE /orgs/acme/formations/depot";
    site.blocked(&second, delete, &none).await;
    let approve =
        site.request(&ann, &json!({ "kind": "delete_formation", "app_id": "depot" })).await;
    assert_eq!(site.code(&second, &approve).await, "person_needed");
    site.ok(&bob, &approve, &none).await;
    site.ok(&second, delete, &none).await;

    // Removing access needs nobody else, but a change made meanwhile is part of enabling it again.
    let login = "PATCH /orgs/acme/idps/login";
    site.ok(&ann, GRANT, &binding("org-viewer", "acme:login", "eve")).await;
    site.ok(&ann, login, &json!({ "enabled": false })).await;
    site.ok(&ann, login, &json!({ "issuer_url": "https://127.0.0.1:6" })).await;
    let change = site.blocked(&ann, login, &json!({ "enabled": true })).await;
    assert!(text(&change["description"]).contains("127.0.0.1:6"), "{change}");
    site.blocked(&ann, "DELETE /orgs/acme/idps/login", &none).await;
}

async fn approvals_fit_requests_with_generated_ids_and_encrypted_secrets(site: &Site) {
    let bob = site.account("b1", "bob").await;
    let create = "POST /orgs/acme/sinks";
    let folder = json!({ "File": { "name": "hashed" } });
    let hashing = json!({ "sink_type": folder, "redact": { "hash": ["name"] } });
    let id = text(&site.ok(ADMIN_TOKEN, create, &hashing).await["sink_id"]);
    let key = json!({ "credentials": { "hash_key": "a key that the requester knows" } });
    for (request, body) in [
        (format!("PATCH /orgs/acme/sinks/{id}"), key),
        (create.to_owned(), json!({ "sink_type": folder })),
    ] {
        let change = site.blocked(ADMIN_TOKEN, &request, &body).await;
        site.ok(&bob, &site.request(ADMIN_TOKEN, &change).await, &Value::Null).await;
        site.ok(ADMIN_TOKEN, &request, &body).await;
    }
}

async fn platform_roles_create_no_approver(site: &Site) {
    let root = site.account("r1", "root").await;
    let bob = site.account("b1", "bob").await;
    let one = site.account("p1", "one").await;
    let two = site.account("p2", "two").await;
    site.ok(&root, GRANT, &binding("platform-admin", "sso", "one@example.com")).await;
    let token = json!({ "name": "detour", "role": "platform-admin" });
    let detour = text(&site.ok(&one, "POST /access/tokens", &token).await["secret"]);
    site.ok(&detour, GRANT, &binding("platform-admin", "sso", "two@example.com")).await;
    for (requester, approver) in [(&root, &one), (&root, &two), (&two, &root), (&one, &two)] {
        let approve = site.request(requester, &json!({ "kind": "lift_rule" })).await;
        assert_eq!(site.code(approver, &approve).await, "own_request");
        site.ok(&bob, &approve, &Value::Null).await;
    }
}

async fn apply_requests_approvals(site: &Site) {
    let ann = site.account("a1", "ann").await;
    let bob = site.account("b1", "bob").await;
    let directory = tempfile::tempdir().expect("a directory");
    let file = directory.path().join("acme.yaml");
    let content = "version: 1
organizations:
  - org_id: acme
    providers:
      - {idp_id: new, oidc: {issuer_url: 'https://127.0.0.1:5', client_id: c}}
    role_bindings:
      - {role: org-admin, subject: {kind: group, provider: 'acme:new', name: admins}}
      - {role: org-viewer, subject: {kind: group, provider: 'acme:new', name: staff}}
";
    std::fs::write(&file, content).expect("a writable directory");
    let run = |token: &str, line: &str| {
        let mut command = command();
        command.args(line.split(' ')).env("PEAT_URL", &site.url).env("PEAT_ADMIN_TOKEN", token);
        cli::finish(command)
    };
    let apply = format!("apply -f {}", cli::text(&file));
    let pending = run(&ann, &apply);
    let commands: Vec<_> = pending.stdout.split("`peat-gateway ").skip(1).collect();
    assert_eq!((pending.code, commands.len()), (9, 2), "{pending:?}");
    for line in commands {
        assert_eq!(run(&bob, line.split('`').next().unwrap_or_default()).code, 0);
    }
    let done = run(&ann, &apply);
    assert!(done.stdout.contains("Done: applied 3 of 3"), "{done:?}");
}

#[test]
fn an_approver_finds_a_request_and_its_requester_learns_of_the_denial() {
    support::runtime().block_on(async {
        let Some(provider) = Provider::start().await else { return };
        let cluster = tenant::node().await;
        tenant::create(&cluster, "acme").await;
        let mut settings = provider.body();
        settings["idp_id"] = "sso".into();
        cluster.any().create("/access/idps", &settings).await;
        let site = Site { url: cluster.nodes[0].url(), provider };
        for (role, name) in [("org-admin", "ann"), ("org-admin", "bob"), ("org-viewer", "eve")] {
            site.ok(ADMIN_TOKEN, GRANT, &binding(role, "sso", &format!("{name}@example.com")))
                .await;
        }
        let ann = site.account("a1", "ann").await;
        let bob = site.account("b1", "bob").await;
        let eve = site.account("e1", "eve").await;
        let listed = async |token: &str, request: &str| {
            let mut all = site.ok(token, request, &Value::Null).await.as_array().unwrap().clone();
            all.retain(|one| one["reason"] == "test");
            all
        };

        let approve = site.request(&ann, &json!({ "kind": "lift_rule" })).await;
        assert_eq!(listed(&bob, "GET /approvals").await[0]["org_id"], "acme");
        assert!(listed(&eve, "GET /approvals").await.is_empty());
        let deny = approve.replace("POST", "DELETE").replace("/approve", "");
        site.ok(&bob, &deny, &Value::Null).await;

        let denied = listed(&ann, "GET /approvals").await;
        assert!(text(&denied[0]["denied_by"]).starts_with("bob@"), "{denied:?}");
        assert!(listed(&bob, "GET /approvals").await.is_empty());
        assert!(listed(&ann, "GET /orgs/acme/approvals").await.is_empty());
        assert_eq!(site.code(&bob, &approve).await, "not_found");
        site.request(&ann, &json!({ "kind": "lift_rule" })).await;
        assert_eq!(listed(&ann, "GET /approvals").await.len(), 1);
    });
}
