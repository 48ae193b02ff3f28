//! An export recreates its cluster, every field can be updated, and secrets stay out of the files.

use serde_json::{Value, json};

use super::{Site, assert_has, without_ports};
use crate::support;
use crate::support::certificates::TestCa;
use crate::support::webhook::Receiver;

/// More than the 100 items of a page.
const BINDINGS: usize = 103;
const SIGNING_SECRET: &str = "whsec_Y2FuYXJ5Y2FuYXJ5Y2FuYXJ5Y2FuYXJ5Y2FuYXJ5";
/// Text that YAML would read as something else, or fold, unless it is quoted correctly.
const AWKWARD: &[&str] = &["no", "007", "1e3", "~", " a: b # c ", "'\"\\ é\n\n- x\r\n", "<<", "*a"];

/// Creates resources through the API, with a value other than the default in every field.
async fn fill(site: &Site, hook: &str) {
    let create = async |path: &str, body: Value| site.api.create(path, &body).await;
    let quotas = json!({
        "max_formations": 3, "max_peers_per_formation": 4, "max_documents_per_formation": 5,
        "max_cdc_sinks": 6, "max_enrollments_per_hour": 7, "max_journal_bytes": 800_000,
    });
    let name = format!("Acme: {}  #1 ", "a  very long name ".repeat(9));
    create("/orgs", json!({ "org_id": "acme", "display_name": name, "quotas": quotas })).await;
    create("/orgs", json!({ "org_id": "007", "display_name": "null" })).await;
    let enrollment = json!({ "certificate_validity_ms": 60_000, "shares_secret": false, "mesh_access": "secret" });
    let field = json!({
        "app_id": "field", "enrollment_policy": "Open", "static_peers": ["127.0.0.1:9"], "enrollment": enrollment,
    });
    create("/orgs/acme/formations", field).await;
    create("/orgs/acme/formations/field/suspend", json!({})).await;
    create("/orgs/acme/formations", json!({ "app_id": "shared", "shared_port": true })).await;
    let oidc = json!({
        "idp_id": "sso", "display_name": "Staff", "used_for": ["people"], "issuer_url": "https://127.0.0.1:9",
        "client_id": "gateway", "client_secret": "canary-client", "scopes": ["roles"], "clock_skew_s": 5,
    });
    create("/access/idps", oidc).await;
    let pem = TestCa::new("cards").pem;
    let cards = json!({ "idp_id": "cards", "kind": "certificate", "enabled": false, "authorities_pem": pem });
    create("/orgs/acme/idps", cards).await;
    let rules = "/orgs/acme/policy-rules";
    for (label, tier) in [("z", "Authority"), ("z", "Endpoint"), ("", "Infrastructure")] {
        let rule = json!({
            "label": label, "tier": tier, "permissions": 9, "certificate_validity_ms": 70_000, "priority": 5,
            "app_id": "field", "idp_id": "cards", "when": { "not": { "claim": "level", "at_least": 2.5 } },
        });
        create(rules, rule).await;
    }
    let when = json!({ "claim": "a", "one_of": AWKWARD });
    create(rules, json!({ "label": "awkward", "effect": "deny", "when": when })).await;
    let credentials = json!({
        "signing_secret": SIGNING_SECRET, "bearer_token": "canary-token", "headers": { "x-key": "canary-header" },
        "hash_key": "canary-canary-canary",
    });
    let sink = json!({
        "name": "hook", "sink_type": { "Webhook": { "url": hook, "requests_max": 2, "format": "plain" } },
        "credentials": credentials, "attempts_max": 3, "payload": "state", "redact": { "drop": ["a"], "hash": ["b"] },
        "filter": { "app_ids": ["field"], "collections": ["c"], "kinds": ["change"], "key_prefixes": ["c:"] },
    });
    create("/orgs/acme/sinks", sink).await;
    let unnamed = json!({ "sink_type": { "File": { "name": "f" } }, "order": "relaxed", "unwrap_value": false });
    let unnamed = create("/orgs/acme/sinks", unnamed).await;
    create(
        &format!("/orgs/acme/sinks/{}/pause", unnamed["sink_id"].as_str().expect("an ID")),
        json!({}),
    )
    .await;
    let subject = |name: String| json!({ "kind": "group", "provider": "sso", "name": name });
    create("/access/bindings", json!({ "subject": subject("ops".into()), "role": "monitor" }))
        .await;
    let bindings = (0..BINDINGS).map(|number| {
        let subject = subject(format!("group {number}"));
        create("/access/bindings", json!({ "subject": subject, "role": "org-viewer", "org_id": "acme", "app_id": "field" }))
    });
    futures_util::future::join_all(bindings).await;
    site.write("settings.yaml", "version: 1\norganizations:\n- {org_id: acme, history_retention: {max_age_ms: 90000}, two_person_rule: true}");
    site.ok("apply -f settings.yaml --delete-history");
}

/// Returns what the API reports for the resources, without what each cluster generates.
async fn reported(site: &Site) -> Vec<String> {
    let generated = "created_at revision changed_at mesh_id mesh_port mesh_addresses urls rule_id sink_id label name usage";
    let lists = ["formations", "idps", "policy-rules", "sinks", "history", "two-person-rule"];
    let paths = lists.map(|list| format!("/orgs/acme/{list}"));
    let mut all = Vec::new();
    for path in paths.iter().map(String::as_str).chain([
        "/orgs",
        "/access/idps",
        "/access/bindings?limit=1000",
    ]) {
        let response = site.api.read(path).await;
        for mut item in response.as_array().cloned().unwrap_or_else(|| vec![response.clone()]) {
            item.as_object_mut()
                .expect("an object")
                .retain(|key, _| !generated.split(' ').any(|one| one == key));
            all.push(item.to_string());
        }
    }
    all
}

#[test]
fn export_applied_to_an_empty_cluster_exports_the_same_text() {
    support::runtime().block_on(async {
        let (source, mut target) = tokio::join!(Site::start(true), Site::start(true));
        let receiver = Receiver::start().await;
        receiver.trust(SIGNING_SECRET);
        fill(&source, &receiver.url).await;
        let text = without_ports(&source.ok("export"));
        assert!(!text.contains("canary") && !text.contains("whsec_"), "{text}");
        assert_eq!(text.matches("role: org-viewer").count(), BINDINGS);
        let one = source.ok("export --org acme");
        assert!(
            one.contains("org_id: acme")
                && !one.contains("monitor")
                && !one.contains("all_organizations")
        );
        source.run("export --org absent").failed(3);

        // The source needs neither changes nor secrets, even for its sink and rules without a name of their own.
        source.write("all.yaml", &text);
        let compared = source.ok("diff -f all.yaml");
        assert_has(
            &compared,
            &["Not compared: credentials.bearer_token of sink acme/hook", "what could be compared"],
        );
        assert_eq!(source.ok("apply -f all.yaml --prune"), compared);

        target.write("all.yaml", &text);
        assert_has(&target.run("apply -f all.yaml").failed(4), &["found 5 problems"]);
        target.set("SECRET__IDP__SSO__CLIENT_SECRET", "canary-client");
        for (field, value) in [
            ("SIGNING_SECRET", SIGNING_SECRET),
            ("BEARER_TOKEN", "canary-token"),
            ("HEADERS", "x-key: canary-header\r\n"),
            ("HASH_KEY", "canary-canary-canary"),
        ] {
            target.set(&format!("SECRET__ACME__SINK__HOOK__{field}"), value);
        }
        assert!(!target.ok("apply -f - < all.yaml").contains("canary"));
        assert_eq!(without_ports(&target.ok("export")), text);
        let mut expected = reported(&source).await;
        let mut found = reported(&target).await;
        assert_eq!(
            target.column("/orgs/acme/policy-rules", "tier").await,
            source.column("/orgs/acme/policy-rules", "tier").await
        );
        expected.sort();
        found.sort();
        assert_eq!(found, expected);

        let revisions = target.column("/orgs/acme/sinks", "revision").await;
        target.set("SECRET__ACME__SINK__HOOK__BEARER_TOKEN", "canary-rotated");
        assert_eq!(target.ok("apply -f all.yaml --prune"), compared);
        assert_eq!(target.column("/orgs/acme/sinks", "revision").await, revisions);
        target.ok("apply -f all.yaml --update-secrets");
        target.ok("sink test hook --org acme");
        let (headers, _) = receiver.requests().pop().unwrap();
        assert_eq!(
            [&headers["authorization"], &headers["x-key"]],
            ["Bearer canary-rotated", "canary-header"]
        );

        // Omitted fields return to their defaults in place, and the export restores them.
        let ids = target.column("/orgs/acme/sinks", "sink_id").await;
        target.write("plain.yaml", PLAIN);
        target.run("diff -f plain.yaml").failed(8);
        assert_has(
            &target.ok("apply -f plain.yaml --yes"),
            &["quotas.max_formations: 3 -> 10", "0 to create, 6 to update"],
        );
        assert_has(&target.ok("apply -f plain.yaml"), &["No changes"]);
        let output = target.run("apply -f all.yaml --delete-history --yes");
        assert_has(&output.stdout, &["pending: update history retention of acme"]);
        let unlimited =
            text.replace("history_retention:\n      max_age_ms: 90000", "history_retention: {}");
        assert_eq!(without_ports(&target.ok("export")), unlimited);
        assert_eq!(target.column("/orgs/acme/sinks", "sink_id").await, ids);
    });
}

const PLAIN: &str = "version: 1
platform:
  providers:
    - idp_id: sso
      oidc: {issuer_url: 'https://127.0.0.1:10', client_id: other}
      client_secret: {env: SECRET__IDP__SSO__CLIENT_SECRET}
organizations:
  - org_id: acme
    quotas: {}
    history_retention: {}
    # Sharing the secret again would need an approval.
    formations: [{app_id: field, enrollment: {shares_secret: false}}]
    rules: [{label: z, claim_key: a, claim_value: b, tier: Endpoint}]
    sinks:
      - name: HOOK
        sink_type: {Webhook: {url: 'http://127.0.0.1:9/'}}
        credentials: {bearer_token: remove, headers: remove}
        redact: {drop: [a], hash: [b]}
";
