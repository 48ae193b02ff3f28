//! The two-person rule guards an effect, whichever command or parameter has it, and nothing else.

use serde_json::{Value, json};

use super::{FIELD, call, ok, sink, site, text, token};
use crate::support::cluster::ADMIN_TOKEN;
use crate::support::site::{Site, run};
use crate::support::webhook::Receiver;

const FORWARDING: &str = "/orgs/acme/audit/forwarding";
const SIGNING_SECRET: &str = "whsec_Y2FuYXJ5Y2FuYXJ5Y2FuYXJ5Y2FuYXJ5Y2FuYXJ5";
const OTHER_SIGNING_SECRET: &str = "whsec_b3RoZXJzb3RoZXJzb3RoZXJzb3RoZXJzb3RoZXJz";
const CHOSEN_KEY: &str = "a key that the requester knows";

/// Asserts that a request needs an approval that mentions `shown`, and that a second attempt needs the same one.
async fn blocked(site: &Site, request: &str, body: Value, shown: &str) -> String {
    let problem = call(site, ADMIN_TOKEN, request, body.clone()).await;
    assert_eq!(problem["code"], "approval_required", "{request} {body}: {problem}");
    let description = text(&problem["approval"]["act"]["description"]);
    assert!(description.contains(shown), "{request} {body}: {description}");
    assert_eq!(call(site, ADMIN_TOKEN, request, body).await["approval"], problem["approval"]);
    description
}

#[test]
fn any_change_to_the_credentials_of_audit_forwarding_needs_an_approval() {
    run(async || {
        let site = site().await;
        let siem = Receiver::start().await;
        let destination = json!({ "Webhook": { "url": siem.url } });
        let stored = json!({
            "signing_secret": SIGNING_SECRET, "bearer_token": "stored-token", "headers": { "x-team": "stored-team" },
        });
        let whole =
            |credentials: &Value| json!({ "sink_type": destination, "credentials": credentials });
        let put = format!("PUT {FORWARDING}");
        let patch = format!("PATCH {FORWARDING}");
        site.json("approval rule on");
        // Neither starting nor restating hides anything.
        ok(&site, &put, whole(&stored)).await;
        ok(&site, &put, whole(&stored)).await;
        ok(&site, &patch, json!({ "checkpoints_only": false })).await;
        ok(&site, &patch, json!({ "keep_credentials": ["bearer_token", "headers"] })).await;

        for (name, value) in [
            ("bearer_token", json!("another-token")),
            ("bearer_token", Value::Null),
            ("headers", json!({ "x-team": "another-team" })),
            ("signing_secret", json!(OTHER_SIGNING_SECRET)),
            ("previous_signing_secret", json!(OTHER_SIGNING_SECRET)),
        ] {
            let mut credentials = stored.clone();
            credentials[name] = value;
            let described = blocked(&site, &put, whole(&credentials), name).await;
            assert_eq!(described, format!("change the credentials of audit forwarding: {name}"));
            blocked(&site, &patch, json!({ "credentials": credentials }), &described).await;
        }
        blocked(&site, &put, json!({ "sink_type": destination }), "bearer_token, headers").await;
        blocked(&site, &patch, json!({ "keep_credentials": ["headers"] }), "bearer_token").await;

        // An approval of the settings doesn't cover the credentials.
        let settings = json!({ "checkpoints_only": true });
        let alone = blocked(&site, &patch, settings, "only checkpoints").await;
        let both = json!({ "checkpoints_only": true, "credentials": {} });
        blocked(&site, &patch, both, &format!("{alone}, and change the credentials")).await;

        let credentials = json!({ "bearer_token": "remove" });
        let forwarding = json!({ "sink_type": destination, "credentials": credentials });
        let mut file = site.cli("export --org acme -o json").json();
        file["organizations"][0]["settings"] = json!([{ "audit_forwarding": forwarding }]);
        std::fs::write(site.operator.folder.join("acme.json"), file.to_string()).unwrap();
        let applied = site.cli("apply -f acme.json");
        assert_eq!(applied.code, 9, "{applied:?}");
        let names = ok(&site, &format!("GET {FORWARDING}/credentials"), Value::Null).await;
        assert_eq!(names["fields"], json!(["bearer_token", "headers", "signing_secret"]));
    });
}

#[test]
fn a_redaction_is_weakened_neither_by_a_key_nor_by_a_wider_hash_nor_by_another_sink() {
    run(async || {
        let site = site().await;
        let receiver = Receiver::start().await;
        let url = &receiver.url;
        ok(&site, "PATCH /orgs/acme", json!({ "quotas": { "max_cdc_sinks": 10 } })).await;
        let hashing = sink(&site, &format!("--name hashing --webhook {url} --hash-field name"));
        let dropping =
            sink(&site, "--name dropping --file shared --drop-field crew.ssn --collection people");
        let keeping = sink(&site, "--name keeping --file kept --keep-field crew.seat");
        let plain = sink(&site, "--name plain --file plain");
        let database = sink(&site, "--name database --postgres postgres://peat@127.0.0.1:9/field");
        let known = json!({ "credentials": { "hash_key": "a key that was set before the rule" } });
        ok(&site, &format!("PATCH {hashing}"), known.clone()).await;
        site.json("approval rule on");

        let key = json!({ "hash_key": CHOSEN_KEY });
        let shared = json!({ "File": { "name": "shared" } });
        let create = "POST /orgs/acme/sinks".to_owned();
        let wider = json!({ "redact": { "drop": ["crew.ssn"], "hash": ["*"] } });
        for (request, body, shown) in [
            (format!("PATCH {hashing}"), json!({ "credentials": key }), "hash key"),
            (
                format!("PATCH {hashing}"),
                json!({ "credentials": key, "keep_credentials": [] }),
                "hash key",
            ),
            (
                format!("PATCH {dropping}"),
                json!({ "credentials": key, "redact": { "hash": ["crew.ssn"] } }),
                "hash key",
            ),
            (format!("PATCH {dropping}"), wider, "the whole field '*'"),
            (
                format!("PATCH {keeping}"),
                json!({ "redact": { "hash": ["crew"] } }),
                "the whole field 'crew'",
            ),
            (
                format!("PATCH {database}"),
                json!({ "options": { "devices": true } }),
                "their labels",
            ),
            (create.clone(), json!({ "sink_type": shared }), "crew.ssn"),
            (create.clone(), json!({ "sink_type": { "Webhook": { "url": url } } }), "\"hashing\""),
            (format!("PATCH {plain}"), json!({ "sink_type": shared }), "\"dropping\""),
        ] {
            let description = blocked(&site, &request, body, shown).await;
            assert!(!description.contains(CHOSEN_KEY), "{description}");
        }

        let orders = json!({ "sink_type": shared, "filter": { "collections": ["orders"] } });
        let disjoint = text(&ok(&site, &create, orders).await["sink_id"]);
        let widen = format!("PATCH /orgs/acme/sinks/{disjoint}");
        blocked(&site, &widen, json!({ "filter": {} }), "crew.ssn").await;
        for (request, body) in [
            (format!("PATCH {hashing}"), known),
            (format!("PATCH {hashing}"), json!({ "credentials": { "bearer_token": "rotated" } })),
            (format!("PATCH {hashing}"), json!({ "keep_credentials": [] })),
            (
                format!("PATCH {dropping}"),
                json!({ "redact": { "drop": ["crew.ssn"], "hash": ["crew.name"] } }),
            ),
            (
                format!("PATCH {plain}"),
                json!({ "credentials": key, "redact": { "hash": ["name"] } }),
            ),
            (
                create.clone(),
                json!({ "sink_type": { "File": { "name": "new" } }, "credentials": key, "redact": { "hash": ["name"] } }),
            ),
            (
                create,
                json!({ "sink_type": shared, "redact": { "drop": ["crew.ssn", "crew.name"] } }),
            ),
            (format!("POST {hashing}/pause"), Value::Null),
        ] {
            ok(&site, &request, body).await;
        }
    });
}

#[test]
fn an_imported_sink_needs_the_approval_that_a_new_one_does() {
    run(async || {
        let site = site().await;
        let receiver = Receiver::start().await;
        let destination = json!({ "Webhook": { "url": receiver.url } });
        let import = async |record: Value| {
            let batch = json!({ "org_id": "old", "source_created_at": 1, "records": [record] });
            ok(&site, "POST /cluster/import", batch).await.to_string()
        };
        import(json!({ "organization": { "display_name": "Old", "quotas": {} } })).await;
        let redacting = json!({ "sink_type": destination, "redact": { "drop": ["ssn"] } });
        ok(&site, "POST /orgs/old/sinks", redacting).await;
        ok(&site, "PUT /orgs/old/two-person-rule", json!({ "enabled": true })).await;
        let sink = json!({ "sink_id": "s1", "sink_type": destination, "created_at": 1 });
        let result = import(json!({ "sink": sink })).await;
        assert!(result.contains("approval_required"), "{result}");
    });
}

#[test]
#[cfg(feature = "redis")]
fn deleting_from_a_destination_needs_an_approval_whoever_writes_to_it() {
    run(async || {
        let site = site().await;
        // Only the settings matter, so the server needn't speak the protocol.
        let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("redis://{}", server.local_addr().unwrap());
        let stream = |name: &str, maxlen: Option<u64>| json!({ "sink_type": { "Redis": { "url": url, "stream": name, "maxlen": maxlen } } });
        let create = "POST /orgs/acme/sinks";
        let forward = format!("PUT {FORWARDING}");
        site.json("approval rule on");
        let id = text(&ok(&site, create, stream("events", Some(1000))).await["sink_id"]);
        let update = format!("PATCH /orgs/acme/sinks/{id}");
        blocked(&site, &update, stream("events", Some(1)), "trims its stream").await;
        blocked(&site, create, stream("events", Some(1)), &id).await;
        blocked(&site, &forward, stream("events", Some(1)), &id).await;
        ok(&site, &forward, stream("audit", None)).await;
        blocked(&site, create, stream("audit", Some(1)), "the audit log").await;
        blocked(&site, &update, stream("audit", Some(1000)), "the audit log").await;
        ok(&site, &update, stream("events", Some(2000))).await;
        ok(&site, create, stream("other", Some(1))).await;

        let verify = format!("POST /orgs/acme/sinks/{id}/verify");
        blocked(&site, &verify, json!({ "repair": true }), "deletes the documents").await;
        ok(&site, &verify, json!({ "repair": false })).await;
    });
}

#[test]
fn sharing_a_formations_secret_needs_an_approval_and_keeping_it_does_not() {
    run(async || {
        let site = site().await;
        site.json("approval rule on");
        let update = format!("PATCH {FIELD}");
        let shares = |shares: bool| json!({ "enrollment": { "shares_secret": shares } });
        ok(&site, &update, shares(true)).await;
        ok(&site, &update, shares(false)).await;
        blocked(&site, &update, shares(true), "share the secret of field").await;
        ok(&site, &format!("POST {FIELD}/suspend"), Value::Null).await;
    });
}

#[test]
fn undoing_an_erasure_needs_what_the_erasure_did_and_has_its_own_audit_name() {
    run(async || {
        let site = site().await;
        let keys = ["people:kept", "people:published", "people:blocked"];
        let mut first = site.join("first", "");
        for key in keys {
            site.receives(&mut first, key).await;
            site.json(&format!("document erase field {key} --yes"));
        }
        first.switch_off();
        let mut second = site.join("second", "");
        let mut heads = Value::Null;
        for key in keys {
            second.write(key, "a copy");
            let is_withheld = |status: &Value| status["withheld"][0].is_array();
            let mut status = site.until(&format!("document status field {key}"), is_withheld).await;
            heads = status["withheld"][0].take();
        }
        site.json("document resolve field people:published --withheld");
        let operator = token(&site, "org-operator").await;
        site.json("approval rule on");

        let policies = format!("PUT {FIELD}/policies");
        let order = |collection: &str| json!({ "policies": [{ "collection": collection, "version_fields": ["due_at"] }] });
        let publish = format!("POST {FIELD}/documents/people:blocked/resolve");
        for (request, body, shown) in [
            (&publish, json!({ "heads": heads }), "erased document \"people:blocked\""),
            (&policies, order("peo*"), "copies of erased documents"),
        ] {
            assert_eq!(call(&site, &operator, request, body.clone()).await["code"], "forbidden");
            blocked(&site, request, body, shown).await;
        }
        let keep = format!("POST {FIELD}/documents/people:kept/resolve");
        for (request, body) in [(keep, json!({})), (policies, order("orders"))] {
            let response = call(&site, &operator, &request, body).await;
            assert!(response["code"].is_null(), "{request}: {response}");
        }

        assert_eq!(site.json("document status field people:blocked")["reason"], "erased");
        for (action, key) in
            [("resolve_divergence", keys[0]), ("publish_withheld_version", keys[1])]
        {
            let entries = site.json(&format!("audit list --action {action} --result done"));
            assert_eq!(entries[0]["target"], format!("document/acme/field/{key}"));
            assert!(entries[1].is_null(), "{entries}");
        }
    });
}
