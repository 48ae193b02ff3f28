//! Documents that end: the quota, collection policies, erasure, and the retention of the audit log.

use peat_gateway_mesh::node::Change;
use reqwest::Method;
use serde_json::{Value, json};

use super::{FORMATION, Fixture, TIMEOUT, put, wait_value, with_gateway};
use crate::support::cli::{self, text};
use crate::support::wait_for;
use crate::support::webhook::Receiver;

impl Fixture {
    /// Waits until the API and the sink have a document as deleted for this reason.
    async fn wait_deleted(&self, key: &str, reason: &str) {
        self.wait_content(key, &Value::Null).await;
        assert_eq!(self.events(key).pop().expect("an event")["reason"], reason);
        assert_eq!(self.ok(&format!("document status field {key}"))["reason"], reason);
    }
}

#[test]
fn quota_counts_live_documents_and_warns_before_it_is_reached() {
    with_gateway(async |fixture| {
        let api = fixture.cluster.any();
        api.patch("/orgs/acme", &json!({"quotas": {"max_documents_per_formation": 5}})).await;
        let device = fixture.device("a", &[&fixture.gateway]).await;
        for round in 0..2 {
            let keys = [0, 1, 2, 3].map(|number| format!("orders:{round}-{number}"));
            for key in &keys {
                put(&device, key, "x");
                fixture.wait_content(key, &json!({"v": "x"})).await;
            }
            fixture.wait_text("/health", "80 % of the document quota").await;
            fixture
                .wait_text(
                    "/document-totals",
                    &format!(r#""live":4,"quota":5,"near_quota":true,"deleted":{}"#, 4 * round),
                )
                .await;
            for key in keys {
                device.write(&Change::Delete { key: key.clone(), reason: None }).unwrap();
                fixture.wait_content(&key, &Value::Null).await;
            }
        }
    });
}

#[test]
fn expired_document_returns_with_a_write_but_not_with_an_old_copy() {
    with_gateway(async |fixture| {
        // One travels change by change, the other as snapshots.
        let keys = ["orders:o", "tracks:t"];
        let a = fixture.device("a", &[&fixture.gateway]).await;
        let b = fixture.device("b", &[&a.address()]).await;
        for key in keys {
            put(&a, key, "old");
            wait_value(&b, key, "old").await;
            fixture.wait_content(key, &json!({"v": "old"})).await;
        }
        b.stop().await;
        fixture.ok("formation policy set field sensors");
        fixture.ok("formation policy set field * --expire-after 1s --yes");
        for key in keys {
            fixture.wait_deleted(key, "expired").await;
        }
        fixture.ok("formation policy remove field *");

        let b = fixture.device("b", &[&fixture.gateway]).await;
        fixture.wait_offers(&b, "b").await;
        fixture.wait_text("/completeness", r#""complete""#).await;
        for key in keys {
            assert_eq!(fixture.check(key, &Value::Null, false).await, Ok(()));
            put(&a, key, "new");
            fixture.wait_content(key, &json!({"v": "new"})).await;
        }
    });
}

#[test]
fn document_expires_when_the_last_device_has_dropped_it() {
    const KEY: &str = "cells:c";
    with_gateway(async |fixture| {
        fixture.ok("formation policy set field cells --expire-unheld --yes");
        let a = fixture.device("a", &[&fixture.gateway]).await;
        let b = fixture.device("b", &[&fixture.gateway, &a.address()]).await;
        for key in [KEY, "cells:kept"] {
            put(&a, key, "x");
            wait_value(&b, key, "x").await;
            fixture.wait_content(key, &json!({"v": "x"})).await;
        }
        b.stop().await;
        let b = fixture.device("b", &[&fixture.gateway]).await;
        a.write(&Change::DeleteLocally { key: "cells:kept".into() }).unwrap();
        for device in [&a, &b] {
            device.write(&Change::DeleteLocally { key: KEY.into() }).unwrap();
        }
        fixture.ok("formation check field");
        fixture.wait_deleted(KEY, "unheld").await;
        assert_eq!(fixture.check("cells:kept", &json!({"v": "x"}), false).await, Ok(()));
    });
}

#[test]
fn unheld_document_returns_with_its_device() {
    with_gateway(async |fixture| {
        let keys = ["orders:o", "tracks:t"];
        let device = fixture.device("a", &[&fixture.gateway]).await;
        for key in keys {
            put(&device, key, "x");
            fixture.wait_content(key, &json!({"v": "x"})).await;
        }
        device.stop().await;
        fixture.ok("formation policy set field * --expire-unheld --absence 2s --yes");
        for key in keys {
            fixture.wait_deleted(key, "unheld").await;
        }
        let _device = fixture.device("a", &[&fixture.gateway]).await;
        for key in keys {
            fixture.wait_content(key, &json!({"v": "x"})).await;
        }
    });
}

#[test]
fn version_that_may_precede_an_erasure_is_withheld_until_an_operator_decides() {
    with_gateway(async |fixture| {
        let keys = ["orders:o", "tracks:t"];
        let away = fixture.device("a", &[]).await;
        for key in keys {
            put(&away, key, "SECRET");
            assert_eq!(
                fixture.run(&format!("document erase field {key} --yes")).code,
                3,
                "it may be a typo"
            );
            fixture.ok(&format!("document erase field {key} --unknown --yes"));
        }
        away.stop().await;
        let _device = fixture.device("a", &[&fixture.gateway]).await;
        for key in keys {
            fixture.wait_text("/completeness", key).await;
            assert_eq!(fixture.check(key, &Value::Null, true).await, Ok(()));
            assert!(!fixture.document(key).await.unwrap().to_string().contains("SECRET"));
        }
        assert!(!fixture.sink_lines().concat().contains("SECRET"));
        fixture.ok("document resolve field orders:o --withheld");
        fixture.ok("document resolve field tracks:t");
        fixture.wait_content("orders:o", &json!({"v": "SECRET"})).await;
        fixture.wait_content("tracks:t", &Value::Null).await;
        fixture.wait_text("/completeness", r#""complete""#).await;

        fixture.ok("formation delete field --yes");
        fixture.ok("document erase field orders:o --yes");
        assert!(
            !fixture.cluster.any().get("/orgs/acme/journal").await.unwrap().body.contains("SECRET")
        );
    });
}

#[test]
fn size_limit_counts_kept_versions_and_deletes_the_oldest() {
    with_gateway(async |fixture| {
        fixture.ok("formation policy set field tracks --keep-versions 7d");
        let device = fixture.device("a", &[&fixture.gateway]).await;
        let value = |number| format!("{number}{}", "x".repeat(8000));
        for number in 0..20 {
            put(&device, "tracks:t", &value(number));
            fixture.wait_content("tracks:t", &json!({"v": value(number)})).await;
        }
        for (limit, bytes, versions) in
            [("1MiB", 150_000..1 << 20, 20..21), ("64KiB", 32_000..64 << 10, 4..10)]
        {
            let url = fixture.cluster.nodes[0].url();
            let line = format!("org set-retention acme --max-bytes {limit} --yes --url {url}");
            assert_eq!(cli::run(&line.split(' ').collect::<Vec<_>>()).code, 0);
            wait_for("the usage", TIMEOUT, || async {
                let usage =
                    fixture.cluster.any().get_json("/orgs/acme/history").await?["usage"].clone();
                if bytes.contains(&usage["bytes"].as_u64().unwrap_or(0))
                    && usage["over_limit"] == false
                {
                    Ok(())
                } else {
                    Err(usage.to_string())
                }
            })
            .await;
            let kept = fixture
                .cluster
                .any()
                .read(&format!("{FORMATION}/documents/tracks:t/versions"))
                .await;
            let kept = kept.as_array().unwrap();
            assert!(
                versions.contains(&kept.len()) && kept[1]["content"]["v"] == value(18),
                "{} versions",
                kept.len()
            );
        }
    });
}

#[test]
fn a_new_formation_deletes_a_marked_document_but_keeps_its_history() {
    with_gateway(async |fixture| {
        fixture.ok("formation policy set field orders --keep-versions 1d");
        assert_eq!(fixture.ok("formation policy list field")["peat_defaults"], true);
        let mut unit = fixture.mesh_node(&[]);
        let history = || fixture.ok("document history field orders:o --changes");
        unit.write(json!({"key": "orders:o", "fields": {"v": "x"}}));
        fixture.wait_content("orders:o", &json!({"v": "x"})).await;
        unit.write(json!({"key": "orders:o", "fields": {"v": "x", "_deleted": true}}));
        fixture.wait_deleted("orders:o", "soft_deleted").await;
        let changes = history();
        assert_eq!(changes.as_array().unwrap().len(), 2, "{changes}");
        let first = changes[1]["hash"].as_str().unwrap();
        let earlier = fixture.ok(&format!("document get field orders:o --heads {first}"));
        assert_eq!(earlier["content"], json!({"v": "x"}));

        unit.write(json!({"key": "orders:o", "fields": {"v": "x"}}));
        fixture.wait_content("orders:o", &json!({"v": "x"})).await;
        assert_eq!(history().as_array().unwrap().len(), 3);
    });
}

#[test]
fn soft_deletions_and_ignored_collections_follow_their_policies() {
    with_gateway(async |fixture| {
        let device = fixture.device("a", &[&fixture.gateway]).await;
        let soft_delete = |key: &str| {
            device.write(&Change::SoftDelete { key: key.into(), reason: "done".into() }).unwrap()
        };
        fixture.ok("formation policy defaults field off");
        for key in ["orders:before", "orders:after", "noise:stored"] {
            put(&device, key, "x");
            fixture.wait_content(key, &json!({"v": "x"})).await;
        }
        soft_delete("orders:before");
        fixture
            .wait_text(&format!("{FORMATION}/documents/orders:before"), r#""_deleted":true"#)
            .await;

        fixture.ok("formation policy preset field --yes");
        fixture.ok("formation policy set field noise --ignore --yes");
        fixture.wait_deleted("orders:before", "soft_deleted").await;
        fixture.wait_deleted("noise:stored", "ignored").await;
        soft_delete("orders:after");
        put(&device, "noise:new", "x");
        fixture.wait_deleted("orders:after", "soft_deleted").await;
        fixture.wait_offers(&device, "a").await;
        fixture.wait_text("/completeness", r#""complete""#).await;
        assert_eq!(fixture.events("noise:new"), [] as [Value; 0]);

        fixture.ok("formation policy remove field noise --yes");
        for key in ["noise:stored", "noise:new"] {
            fixture.wait_content(key, &json!({"v": "x"})).await;
        }
    });
}

#[test]
fn erased_content_is_in_no_response_and_a_kept_copy_does_not_restore_it() {
    const KEY: &str = "orders:o";
    with_gateway(async |fixture| {
        let api = fixture.cluster.any();
        let webhook = Receiver::start().await;
        webhook.reject(Some("SECRET"));
        let secret = format!("whsec_{}", "A".repeat(32));
        webhook.trust(&secret);
        let sink = json!({
            "sink_type": {"Webhook": {"url": webhook.url}}, "attempts_max": 1, "credentials": {"signing_secret": secret},
        });
        let sink = api.create("/orgs/acme/sinks", &sink).await;
        let letters =
            format!("/orgs/acme/sinks/{}/dead-letters", sink["sink_id"].as_str().unwrap());
        let device = fixture.device("a", &[&fixture.gateway]).await;
        for value in ["SECRET 1", "SECRET 2"] {
            put(&device, KEY, value);
            fixture.wait_content(KEY, &json!({"v": value})).await;
        }
        fixture.wait_text(&letters, KEY).await;

        let output = fixture.run(&format!("document erase field {KEY} --yes"));
        assert!(output.stderr.contains("backups"), "{output:?}");
        assert_eq!(output.json()["erasing"], false);
        fixture.wait_deleted(KEY, "erased").await;
        wait_for("the deletion at the webhook", TIMEOUT, || async {
            let events = webhook.events();
            if events.iter().any(|event| event["reason"] == "erased") {
                Ok(())
            } else {
                Err(events)
            }
        })
        .await;
        // The device still has its copy.
        device.stop().await;
        fixture.wait_offers(&fixture.device("a", &[&fixture.gateway]).await, "a").await;
        assert_eq!(api.read(&letters).await, json!([]));
        let document = format!("{FORMATION}/documents/{KEY}");
        for path in
            [&document, &format!("{document}/changes"), "/orgs/acme/journal", "/orgs/acme/audit"]
        {
            let body = api.get(path).await.unwrap().body;
            assert!(!body.contains("SECRET"), "{path}: {body}");
        }
        fixture
            .wait_text("/orgs/acme/audit?action=update_formation", "document/acme/field/orders:o")
            .await;

        api.send(Method::PUT, "/orgs/acme/two-person-rule", Some(&json!({"enabled": true})), &[])
            .await
            .unwrap();
        for line in [
            "document erase field sensors:a-0 --yes",
            "formation policy set field * --ignore --yes",
        ] {
            let output = fixture.run(line);
            assert!(output.code != 0 && output.stderr.contains("approv"), "{line}: {output:?}");
        }
    });
}

#[test]
fn audit_chain_verifies_after_retention_has_removed_its_start() {
    with_gateway(async |fixture| {
        fixture.ok("audit checkpoint");
        fixture.ok("audit retention --max-age 10s --yes");
        fixture.wait_text("/orgs/acme/audit", "removed_through").await;
        fixture.ok("audit retention --off");
        let removed = fixture.ok("audit retention")["removed_through"].as_u64().unwrap();
        let entries = fixture.cluster.any().read("/orgs/acme/audit").await;
        let first =
            entries.as_array().unwrap().iter().filter_map(|entry| entry["number"].as_u64()).min();
        assert!(removed > 0 && first == Some(removed + 1), "{removed}: {entries}");

        fixture.ok("audit checkpoint");
        fixture.ok("audit verify");
        let url = fixture.cluster.nodes[0].url();
        let file = fixture.cluster.directory().join("audit.jsonl");
        std::fs::write(
            &file,
            cli::run(&["audit", "export", "--org", "acme", "--url", &url]).stdout,
        )
        .unwrap();
        let offline = cli::run(&["audit", "verify", text(&file)]);
        assert_eq!(offline.code, 0, "{offline:?}");
    });
}
