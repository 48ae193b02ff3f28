//! Whatever deletes content, weakens a redaction or redirects plaintext needs its permission and its approval.

use serde_json::{Value, json};

use super::{APPLICATION_KEY, FIELD, call, ok, sink, site, text, token};
use crate::support::cluster::ADMIN_TOKEN;
use crate::support::site::run;

#[test]
fn a_dangerous_change_needs_a_permission_and_an_approval_that_shows_all_of_it() {
    run(async || {
        let site = site().await;
        site.receives(&mut site.join("truck", ""), "orders:1").await;
        let redacting = sink(&site, "--name redacting --file out --drop-field payload.ssn");
        let decrypting = sink(&site, "--name decrypting --webhook http://127.0.0.1:9/old");
        site.json("sink decode redacting --records --yes");
        site.json("sink decode decrypting --decrypt --yes");
        let operator = token(&site, "org-operator").await;
        ok(&site, "PUT /orgs/acme/history/retention", json!({ "max_age_ms": 86_400_000 })).await;
        ok(&site, "PUT /orgs/acme/two-person-rule", json!({ "enabled": true })).await;

        let policies = format!("PUT {FIELD}/policies");
        let many = (0..20).map(|number| json!({ "collection": format!("collection_{number}"), "absence_ms": 86_400_000 }));
        let many: Vec<_> = many.chain([json!({ "collection": "last", "ignore": true })]).collect();
        let elsewhere = json!({ "sink_type": { "Webhook": { "url": "http://127.0.0.1:9/new" } }, "credentials": {} });
        for (request, body, shown) in [
            (
                policies.clone(),
                json!({ "policies": [{ "collection": "orders", "soft_delete": true }] }),
                "soft",
            ),
            (policies.clone(), json!({ "policies": many }), "last"),
            (format!("PUT {redacting}/decoding"), json!({}), "records=false"),
            (format!("PATCH {redacting}"), json!({ "redact": {} }), "payload.ssn"),
            (format!("PATCH {decrypting}"), elsewhere, "127.0.0.1:9/new"),
            (
                format!("POST {FIELD}/rotation"),
                json!({ "secret": true, "shared_key": APPLICATION_KEY }),
                "has chosen",
            ),
        ] {
            let denied = call(&site, &operator, &request, body.clone()).await;
            assert_eq!(denied["code"], "forbidden", "{request}: {denied}");
            let blocked = call(&site, ADMIN_TOKEN, &request, body).await;
            assert_eq!(blocked["approval"]["org_id"], "acme", "{request}: {blocked}");
            assert!(text(&blocked["approval"]["act"]["description"]).contains(shown), "{blocked}");
            ok(
                &site,
                "POST /orgs/acme/approvals",
                json!({ "act": blocked["approval"]["act"], "reason": "r" }),
            )
            .await;
        }
        let warned = site.cli("sink decode redacting --off --org acme --fail-on-warning").failed(4);
        assert!(warned.contains("payload.ssn"), "{warned}");

        let keep =
            |ms: u64| json!({ "policies": [{ "collection": "orders", "keep_versions_ms": ms }] });
        assert_eq!(
            call(&site, &operator, &policies, keep(30 * 86_400_000)).await["code"],
            "forbidden"
        );
        // Ordinary work needs nobody else.
        for (request, body) in [
            (policies, keep(3_600_000)),
            (
                "POST /orgs/acme/sinks".to_owned(),
                json!({ "sink_type": { "Webhook": { "url": "http://127.0.0.1:9/" } } }),
            ),
            (
                format!("PATCH {redacting}"),
                json!({ "redact": { "drop": ["payload.ssn", "name"] } }),
            ),
            (format!("POST {decrypting}/pause"), Value::Null),
        ] {
            let response = call(&site, &operator, &request, body).await;
            assert!(response["code"].is_null(), "{request}: {response}");
        }
    });
}
