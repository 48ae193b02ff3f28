//! Interrupting an import, and repeating it after either side has changed.

use std::process::Stdio;
use std::time::Duration;

use reqwest::Method;
use serde_json::json;

use super::store::{OldStore, THEN, locally_wrapped};
use super::{LEFT_OUT, OBSOLETE, assert_finding, enroll, import_command, report, token};
use crate::support::cli::{CommandOutput, text};
use crate::support::cluster::Cluster;
use crate::support::{self, wait_for};

const ENTRIES: u64 = 700;

#[test]
fn a_repeated_import_creates_no_duplicates_and_undoes_no_changes() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start(1).await;
        let api = cluster.any();
        let file = cluster.directory().join("gateway.redb");
        let mut old = OldStore::default();
        old.organization("acme", json!({}));
        old.formation("acme", "field", "Controlled", Some(&locally_wrapped()));
        let labels = ["revoked here", "deleted here", "used here", "revoked there", "used on both"];
        labels
            .iter()
            .for_each(|label| old.token("acme", "field", label, json!({"max_uses": 3, "uses": 1})));
        old.token("acme", "field", "used here", json!({"max_uses": 1}));
        (0..40).for_each(|number| old.token("acme", "field", &number.to_string(), json!({})));
        old.sink("acme", "02aa", json!({"Webhook": {"url": "https://hooks.example.com/peat"}}));
        old.rule("acme", "01aa", json!({}));
        (0..ENTRIES).for_each(|number| old.enrollment("acme", number, json!({})));
        old.write_redb(&file);
        let import =
            |more: &[&str]| import_command(&cluster, &[&["--redb", text(&file)], more].concat());
        let spawn = || {
            import(&[]).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("it starts")
        };

        let mut killed = spawn();
        wait_for("the first formation", Duration::from_secs(60), || {
            api.get_json("/orgs/acme/formations/field")
        })
        .await;
        killed.kill().expect("it is killed");
        killed.wait().expect("it exits");
        // Kubernetes may run a Job's pod twice.
        for concurrent in [spawn(), spawn()] {
            let output = CommandOutput::from(concurrent.wait_with_output().expect("it exits"));
            assert_eq!(output.code, 0, "{output:?}");
        }
        let count = async |query: &str| {
            api.read(&format!("/orgs/acme/audit/count?{query}")).await["count"].clone()
        };
        assert_eq!(count("action=imported_enrollment").await, ENTRIES);
        assert_eq!(count("action=create_token&result=done").await, 45);

        let path = async |label| {
            format!(
                "/orgs/acme/tokens/{}",
                token(&api, label).await["token_id"].as_str().expect("an ID")
            )
        };
        api.create(&format!("{}/revoke", path("revoked here").await), &json!({})).await;
        for path in [path("deleted here").await, "/orgs/acme/policy-rules/01aa".to_owned()] {
            assert!(
                api.send(Method::DELETE, &path, None, &[]).await.expect("a response").status < 300
            );
        }
        for label in ["used here", "used on both"] {
            assert_eq!(enroll(&api, "field", label).await.status, 200, "{label}");
        }
        api.patch("/orgs/acme", &json!({"display_name": "Renamed here"})).await;
        let writes =
            async || (count("action=create_token").await, count("action=import_audit").await);
        let before = writes().await;
        // The formation is there, so its key is no longer needed.
        let mut without_key = import(&[]);
        without_key.env_remove("PEAT_KEK");
        let again = report(without_key, 0);
        assert!(
            again["totals"]
                .as_object()
                .expect("totals")
                .values()
                .all(|totals| totals["imported"] == 0)
        );
        assert_finding(&again, "note token acme", "stays deleted");
        assert_eq!(writes().await, before);
        assert_eq!(api.read("/orgs/acme").await["display_name"], "Renamed here");
        assert_eq!(api.read("/orgs/acme/policy-rules").await, json!([]));

        // The old gateway runs again for a while.
        old.token(
            "acme",
            "field",
            "revoked there",
            json!({"max_uses": 3, "uses": 1, "revoked": true}),
        );
        old.token("acme", "field", "used on both", json!({"max_uses": 3, "uses": 2}));
        old.token("acme", "field", "revoked here", json!({"max_uses": 3, "uses": 2}));
        old.token("acme", "field", "deleted here", json!({"max_uses": 3, "uses": 2}));
        old.token("acme", "field", "expired", json!({"expires_at": THEN}));
        old.enrollment("acme", ENTRIES, json!({}));
        old.write_redb(&file);
        assert_finding(
            &report(import(&[]), OBSOLETE),
            "changed token acme",
            "after an earlier import",
        );
        report(import(&["--allow-obsolete"]), 0);
        assert_eq!(token(&api, "used on both").await["uses"], 3);
        assert_eq!(count("action=imported_enrollment").await, ENTRIES + 1);
        for label in labels {
            assert_eq!(
                enroll(&api, "field", label).await.json()["code"],
                "token_refused",
                "{label}"
            );
        }

        old.organization("acme", json!({"display_name": "Renamed there"}));
        old.write_redb(&file);
        let outdated = report(import(&[]), LEFT_OUT);
        assert_finding(&outdated, "left_out organization acme", "changed in the old store");
        assert_eq!(api.read("/orgs/acme").await["display_name"], "Renamed here");
    });
}

#[test]
fn an_import_never_fills_a_successor_of_what_it_created() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start(1).await;
        let api = cluster.any();
        let file = cluster.directory().join("gateway.redb");
        let import = |old: &OldStore, code| {
            old.write_redb(&file);
            report(import_command(&cluster, &["--redb", text(&file)]), code)
        };
        let mut old = OldStore::default();
        old.organization("acme", json!({}));
        old.formation("acme", "field", "Controlled", None);
        import(&old, 0);
        let mut other_gateway = OldStore::default();
        other_gateway.organization("acme", json!({"created_at": THEN + 1}));
        other_gateway.rule("acme", "01aa", json!({}));
        assert_finding(&import(&other_gateway, LEFT_OUT), "left_out rule acme", "the organization was left out");

        api.send(Method::DELETE, "/orgs/acme/formations/field", None, &[]).await.expect("a response");
        api.create("/orgs/acme/formations", &json!({"app_id": "field"})).await;
        old.token("acme", "field", "of the old mesh", json!({}));
        assert_finding(&import(&old, LEFT_OUT), "left_out token acme", "formation_not_found");
        assert_eq!(enroll(&api, "field", "of the old mesh").await.status, 401);

        api.send(Method::DELETE, "/orgs/acme", None, &[]).await.expect("a response");
        api.create("/orgs", &json!({"org_id": "acme", "display_name": "Someone else"})).await;
        old.rule("acme", "01aa", json!({}));
        assert_finding(&import(&old, LEFT_OUT), "left_out organization acme", "deleted here");
        let rule = json!({
            "rule_id": "01aa", "claim_key": "role", "claim_value": "pilot", "tier": "Endpoint", "permissions": 0,
            "priority": 1,
        });
        let batch = json!({"org_id": "acme", "source_created_at": THEN, "records": [{"rule": rule}]});
        assert_eq!(api.create("/cluster/import", &batch).await[0]["code"], "organization_not_found");
        assert_eq!(api.read("/orgs/acme/policy-rules").await, json!([]));
    });
}
