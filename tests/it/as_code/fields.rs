//! The published schema is current, and no field of the API is silently left out of the format.

use std::collections::BTreeSet;

use axum::Json;
use axum::http::Uri;
use serde_json::{Value, json};

use super::assert_has;
use crate::support::{self, cli};

/// The fields that identify a record, or describe its last change or a dry run.
const BOOKKEEPING: &str = "org_id created_at revision changed_by changed_at effects";

/// API types, the type in the format that has their fields, and the fields that are deliberately not in it.
const TYPES: &[(&str, &str, &str)] = &[
    ("OrganizationView NewOrganization OrganizationPatch", "Organization", ""),
    ("QuotasView", "QuotasPatch", ""),
    // `retention` is `history_retention`, and `enabled` is `two_person_rule`.
    ("HistoryView TwoPersonRule", "Organization", "retention enabled usage"),
    ("FormationView", "Formation", "mesh_id mesh_addresses warnings documents"),
    // The API never returns an imported root of trust, so it can't be exported.
    (
        "FormationBody FormationPatch",
        "Formation",
        "genesis shared_key device_app_id disconnect_devices",
    ),
    ("EnrollmentView", "EnrollmentBody", ""),
    (
        "ProviderView ProviderBody",
        "Provider",
        "kind provider has_secret remove_client_secret from_configuration urls",
    ),
    ("RuleView", "RuleBody", "rule_id summary"),
    // A rule has no format of its own, so its request could gain a field that `export` has no value for.
    ("RuleBody", "RuleView", ""),
    (
        "SinkView SinkBody SinkPatch",
        "Sink",
        "sink_id signing_secret destination_kind keep_credentials initial_documents accept_similar_fields",
    ),
    ("BindingView BindingBody", "RoleBinding", "binding_id permissions dry_run"),
];

/// Returns the names of a schema's fields, including flattened ones.
fn fields(schema: &Value, api: &Value) -> BTreeSet<String> {
    if let Some(reference) = schema["$ref"].as_str() {
        return fields(api.pointer(reference.trim_start_matches('#')).expect("a schema"), api);
    }
    let own = schema["properties"].as_object().into_iter().flat_map(|all| all.keys().cloned());
    let parts = schema["allOf"].as_array().into_iter().flatten();
    own.chain(parts.flat_map(|part| fields(part, api))).collect()
}

#[test]
fn published_schema_is_current_and_has_every_configurable_field_of_the_api() {
    let text = cli::run(&["export", "--schema"]);
    let reference = support::root().join("docs/reference");
    let schema = text.json();
    let path = reference.join("config.schema.json");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, &text.stdout).unwrap();
    }
    let published = std::fs::read_to_string(path).unwrap_or_default();
    assert!(published == text.stdout, "config.schema.json is stale; run this test with UPDATE=1");
    for target in published.split("\"$ref\": \"#").skip(1) {
        let pointer = target.split('"').next().unwrap();
        assert!(schema.pointer(pointer).is_some(), "{pointer} is not defined");
    }

    let api = std::fs::read_to_string(reference.join("openapi.json")).unwrap();
    let api: Value = serde_json::from_str(&api).unwrap();
    let types = &api["components"]["schemas"];
    for (names, counterpart, omitted) in TYPES {
        let mut known =
            fields(schema["$defs"].get(counterpart).unwrap_or_else(|| &types[counterpart]), &api);
        known.extend(omitted.split(' ').chain(BOOKKEEPING.split(' ')).map(str::to_owned));
        for name in names.split(' ') {
            let found = fields(&types[name], &api);
            assert!(!found.is_empty(), "the API has no type {name}");
            let missing: Vec<_> = found.difference(&known).collect();
            assert!(
                missing.is_empty(),
                "{name} has {missing:?}: add it to {counterpart} in src/cli/src/declarative and to the round trip \
                 test, or list it here if it is not configuration"
            );
        }
    }
}

#[test]
fn field_of_a_newer_gateway_is_reported_instead_of_dropped() {
    support::runtime().block_on(async {
        let respond = async |uri: Uri| {
            Json(match uri.path() {
                "/orgs" => json!([{
                    "org_id": "acme", "display_name": "Acme", "created_at": 1, "revision": 1, "region": "north",
                    "quotas": {
                        "max_formations": 1, "max_peers_per_formation": 1, "max_documents_per_formation": 1,
                        "max_cdc_sinks": 1, "max_enrollments_per_hour": 1, "max_journal_bytes": 0, "max_maps": 2,
                    },
                }]),
                "/session" => json!({ "name": "a", "principal": "a", "method": "open", "groups": [], "grants": [], "now": 1 }),
                "/session/methods" => json!({ "providers": [] }),
                "/orgs/acme/history" => json!({ "revision": 1 }),
                "/orgs/acme/two-person-rule" => json!({ "enabled": false }),
                _ => json!([]),
            })
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(respond)).into_future());

        let exported = cli::run(&["export", "--url", &url]);
        assert_has(&exported.stderr, &["ignores: quotas.max_maps, region"]);
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, exported.stdout).unwrap();
        let compared = cli::run(&["diff", "--url", &url, "-f", cli::text(file.path())]);
        assert_has(&compared.stdout, &["quotas.max_maps, region", "No changes in what could be compared."]);
    });
}
