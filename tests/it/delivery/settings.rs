//! The payload, redaction and verification of sinks, and the event schemas, through the API and the CLI.

use reqwest::Method;
use serde_json::{Value, json};

use super::{Fixture, SIGNING_SECRET, TIMEOUT, run_scenario};
use crate::support::api::ApiResponse;
use crate::support::cluster::{ADMIN_TOKEN, Cluster};
use crate::support::deliveries::text;
use crate::support::sink_servers::{Kind, Server};
use crate::support::webhook::Receiver;
use crate::support::{cli, ports, wait_for};

const SINKS: &str = "/orgs/acme/sinks";
const HASH_KEY: &str = "a key that two sinks share";
/// The CLI's exit code for a rejected request.
const REJECTED: i32 = 4;

#[test]
fn payload_and_redaction_are_validated_guarded_and_applied() {
    run_scenario(1, async |fixture| {
        contradictory_settings_are_rejected(&fixture);
        Box::pin(weakening_redaction_needs_the_permission_to_change_the_destination(&fixture))
            .await;
        Box::pin(sinks_with_one_hash_key_deliver_equal_hashes(&fixture)).await;
        Box::pin(audit_forwarding_rejects_the_options_for_documents(&fixture)).await;
        Box::pin(schemas_are_served_without_a_token(&fixture)).await;
    });
}

fn contradictory_settings_are_rejected(fixture: &Fixture) {
    let rejected = |line: &str, part: &str| {
        let error = fixture.sink(line).failed(REJECTED);
        assert!(error.contains(part), "{line}: {error}");
    };
    let kafka =
        format!("--kafka changes --brokers 127.0.0.1:{} --envelope debezium", ports::free());
    let short_key = fixture.file("short", r#"{"hash_key": "short"}"#);
    rejected("create --file a --payload state --order relaxed", "requires strict order");
    rejected("create --file a --payload state --order relaxed --test", "requires strict order");
    rejected("create --file a --drop-field a --unwrap-value false", "requires unwrap_value");
    rejected("create --file a --drop-field a..b", "invalid_redaction");
    rejected(&format!("create --file a --credentials-file {short_key}"), "at least 16 bytes");
    rejected(&format!("create {kafka}"), "requires the payload 'state'");

    let created = fixture.sink("create --file a --order relaxed --unwrap-value false").json();
    assert_eq!((&created["payload"], created.get("redact")), (&json!("patches"), None));
    let id = text(&created, "sink_id");
    rejected(&format!("update {id} --payload state"), "requires strict order");
    rejected(&format!("update {id} --hash-field a"), "requires unwrap_value");
    let options = "--payload state --order strict --unwrap-value true --drop-field a,b";
    assert_eq!(fixture.sink(&format!("update {id} {options}")).json()["payload"], "state");
    rejected(&format!("update {id} --order relaxed"), "requires strict order");
    rejected(&format!("update {id} --unwrap-value false"), "requires unwrap_value");
    rejected(&format!("verify {id}"), "sink_not_verifiable");

    let hashing = fixture.sink(&format!("update {id} --hash-field c --hash-field d")).json();
    assert_eq!(hashing["redact"], json!({ "drop": ["a", "b"], "hash": ["c", "d"] }));
    assert_eq!(fixture.sink(&format!("credentials {id}")).json()["fields"], json!(["hash_key"]));
    assert_eq!(
        fixture.sink(&format!("update {id} --clear-redaction --yes")).json().get("redact"),
        None
    );
    assert_eq!(fixture.sink(&format!("delete {id}")).code, 0);

    let debezium =
        fixture.sink(&format!("create {kafka} --compression gzip --payload state")).json();
    assert_eq!(debezium["sink_type"]["Kafka"]["compression"], "gzip");
    let id = text(&debezium, "sink_id");
    rejected(&format!("update {id} --payload patches"), "requires the payload 'state'");
    fixture.sink(&format!("update {id} --payload patches --envelope plain --kind change")).json();
    rejected(&format!("verify {id}"), "remove 'kinds'");
    assert_eq!(fixture.sink(&format!("delete {id}")).code, 0);
}

async fn weakening_redaction_needs_the_permission_to_change_the_destination(fixture: &Fixture) {
    let redact = json!({ "drop": ["a"], "hash": ["b"] });
    let sink = json!({ "sink_type": { "File": { "name": "guarded" } }, "redact": redact });
    let path = format!("{SINKS}/{}", fixture.create(sink).await);
    let operator = token(fixture, "org-operator").await;
    for (patch, status) in [
        (json!({ "redact": {} }), 403),
        (json!({ "redact": { "hash": ["a", "b"] } }), 403),
        (json!({ "redact": { "drop": ["a"] } }), 403),
        (json!({ "credentials": { "hash_key": HASH_KEY } }), 403),
        (json!({ "redact": redact, "payload": "state" }), 200),
        (json!({ "redact": { "drop": ["a", "b"], "hash": ["c"] } }), 200),
    ] {
        let response = send(fixture, &operator, Method::PATCH, &path, Some(&patch)).await;
        assert_eq!(response.status, status, "{patch}: {response:?}");
    }
}

async fn sinks_with_one_hash_key_deliver_equal_hashes(fixture: &Fixture) {
    let mut sinks = Vec::new();
    for hash_key in [Some(HASH_KEY), Some(HASH_KEY), None] {
        let receiver = Receiver::start().await;
        receiver.trust(SIGNING_SECRET);
        let id = fixture
            .create(json!({
                "sink_type": { "Webhook": { "url": receiver.url } },
                "credentials": { "signing_secret": SIGNING_SECRET, "hash_key": hash_key },
                "payload": "state",
                "redact": { "hash": ["value"] },
            }))
            .await;
        sinks.push((id, receiver));
    }
    // New credentials without a key keep the stored one.
    let credentials = json!({ "credentials": { "bearer_token": "new" } });
    fixture.any.patch(&format!("{SINKS}/{}", sinks[1].0), &credentials).await;
    fixture.field.put("people:1", "ada@example.org");
    let mut hashes = Vec::new();
    for (id, receiver) in &sinks {
        fixture.wait_cursor(id, 1, 0).await;
        let event = receiver.events().remove(0);
        assert!(!event.to_string().contains("ada@"), "{event}");
        hashes.push(text(&event["after"], "value"));
    }
    assert!(hashes[0] == hashes[1] && hashes[0] != hashes[2], "{hashes:?}");

    let (id, receiver) = &sinks[0];
    assert!(!fixture.sink(&format!("get {id}")).stdout.contains(HASH_KEY));
    fixture.any.create(&format!("{SINKS}/{id}/test"), &json!({})).await;
    let test = receiver.events().into_iter().find(|event| event["kind"] == "test");
    let test = test.expect("a test event");
    assert_eq!((&test["op"], test.get("patches")), (&json!("delete"), None), "{test}");
}

async fn audit_forwarding_rejects_the_options_for_documents(fixture: &Fixture) {
    for option in ["--payload state", "--drop-field a", "--hash-field a"] {
        let error = in_table_format(fixture, &format!("audit forward set --file log {option}"));
        assert!(error.failed(REJECTED).contains("only to sinks"), "{option}");
    }
    let kafka = json!({ "topic": "log", "brokers": Kind::Kafka.address(ports::free()), "envelope": "debezium" });
    for body in [
        json!({ "sink_type": { "Kafka": kafka } }),
        json!({ "sink_type": { "File": { "name": "log" } }, "credentials": { "hash_key": HASH_KEY } }),
    ] {
        let path = "/orgs/acme/audit/forwarding";
        let response = send(fixture, ADMIN_TOKEN, Method::PUT, path, Some(&body)).await;
        assert_eq!(response.status, 400, "{body}: {response:?}");
    }
}

async fn schemas_are_served_without_a_token(fixture: &Fixture) {
    let listed = send(fixture, "", Method::GET, "/schemas", None).await.json();
    let listed = listed.as_array().expect("a list");
    assert!(listed.iter().any(|schema| schema["name"] == "state-event.json"), "{listed:?}");
    for schema in listed {
        let response = send(fixture, "", Method::GET, &text(schema, "path"), None).await;
        assert_eq!(response.header("content-type"), Some("application/schema+json"));
        assert!(response.json()["$schema"].is_string(), "{response:?}");
    }
    assert_eq!(send(fixture, "", Method::GET, "/schemas/other.json", None).await.status, 404);
}

#[test]
fn verify_reports_differences_by_permission_and_status_reports_repairs_and_warnings() {
    run_scenario(1, async |fixture| {
        let Some(postgres) = Server::prepare(Kind::Postgres).started("").await else { return };
        let sink_type = Kind::Postgres.sink_type(postgres.port);
        let sink = fixture.create(json!({ "sink_type": sink_type, "payload": "state" })).await;
        fixture.write(3, 1);
        fixture.wait_cursor(&sink, 3, 0).await;
        assert_eq!(fixture.sink(&format!("verify {sink}")).json()["comparison"]["equal"], 3);

        postgres.query(&["DELETE FROM peat.documents WHERE document_id = 'sensors:1'"]);
        let output = in_table_format(&fixture, &format!("sink verify {sink}"));
        let is_listed = |line: &str| line.split_whitespace().eq(["field", "sensors:1", "missing"]);
        assert!(output.stdout.lines().any(is_listed), "{output:?}");
        assert!(output.failed(1).contains("--repair"));

        let viewer = token(&fixture, "org-viewer").await;
        let jobs = send(&fixture, &viewer, Method::GET, "/jobs?org_id=acme", None).await.json();
        assert_eq!((&jobs[0]["kind"], &jobs[0]["sink_id"]), (&json!("verify_sink"), &json!(sink)));
        assert_eq!(jobs[0]["comparison"]["different"], 1);
        assert!(!jobs.to_string().contains("sensors:1"), "{jobs}");
        let repaired = fixture.sink(&format!("verify {sink} --repair")).json();
        assert_eq!(repaired["comparison"]["repaired"], 1);

        postgres.query(&["DROP SCHEMA peat CASCADE"]);
        let status =
            fixture.until(&sink, "status", |status| status["repairs"][0].is_object()).await;
        let shown = in_table_format(&fixture, &format!("sink status {sink}")).stdout;
        assert!(shown.contains("REPAIR STARTED"), "{status}: {shown}");
        let entries = fixture.any.read("/orgs/acme/audit?action=repair_sink").await;
        assert_eq!(entries[0]["action"], "repair_sink");

        fixture.wait_cursor(&sink, 3, 0).await;
        assert_eq!(fixture.sink(&format!("delete {sink}")).code, 0);
        Box::pin(rows_of_another_cluster_are_a_warning_that_degrades_health(&sink_type)).await;
    });
}

async fn rows_of_another_cluster_are_a_warning_that_degrades_health(sink_type: &Value) {
    let cluster = Cluster::start(1).await;
    let api = cluster.any();
    api.create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
    // The rows belong to a formation that this cluster doesn't have.
    api.create("/orgs/acme/formations", &json!({ "app_id": "depot" })).await;
    let sink = text(&api.create(SINKS, &json!({ "sink_type": sink_type })).await, "sink_id");
    wait_for("the warning in /health", TIMEOUT, || async {
        let health = api.get_json("/health").await?;
        let has_warning = health["problems"].to_string().contains("1 with warnings");
        if has_warning && health["status"] == "degraded" { Ok(()) } else { Err(health.to_string()) }
    })
    .await;
    let url = cluster.nodes[0].url();
    let shown = cli::run(&["sink", "status", &sink, "--org", "acme", "--url", &url]).stdout;
    assert!(shown.contains("WARNINGS") && shown.contains("sink verify --repair"), "{shown}");
    wait_for("the warning in /flow", TIMEOUT, || async {
        let flow = api.get_json("/flow").await?.to_string();
        if flow.contains(r#""warnings":1"#) { Ok(()) } else { Err(flow) }
    })
    .await;

    let repair = cli::run(&["sink", "verify", &sink, "--repair", "--org", "acme", "--url", &url]);
    assert_eq!(repair.code, 0, "{}", repair.stdout);
    wait_for("the warning to clear", TIMEOUT, || async {
        let health = api.get_json("/health").await?;
        if health["problems"].to_string().contains("warnings") {
            Err(health.to_string())
        } else {
            Ok(())
        }
    })
    .await;
}

/// Creates an API token with a role in the organization, and returns its secret.
async fn token(fixture: &Fixture, role: &str) -> String {
    let body = json!({ "name": role, "role": role, "org_id": "acme" });
    text(&fixture.any.create("/access/tokens", &body).await, "secret")
}

async fn send(
    fixture: &Fixture,
    token: &str,
    method: Method,
    path: &str,
    body: Option<&Value>,
) -> ApiResponse {
    let authorization = [("authorization", &*format!("Bearer {token}"))];
    fixture.any.send(method, path, body, &authorization).await.expect("a response")
}

fn in_table_format(fixture: &Fixture, line: &str) -> cli::CommandOutput {
    let line = format!("{line} --org acme --url {}", fixture.cluster.nodes[0].url());
    cli::run(&line.split_whitespace().collect::<Vec<_>>())
}
