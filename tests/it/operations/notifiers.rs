//! "Tell me when something breaks."

use std::collections::BTreeSet;

use axum::http::StatusCode;
use serde_json::{Value, json};

use super::webhooks::{received, receiver, site};
use crate::support::site::{Site, run};

/// Returns the subjects or nodes of the problems in one list of each message that has any, without redeliveries.
fn listed(messages: &[Value], list: &str) -> Vec<String> {
    let mut seen = BTreeSet::new();
    let first = messages.iter().filter(|message| seen.insert(message["id"].to_string()));
    let describe = |one: &Value| format!("{} {}", one["kind"], one["subject"]).replace('"', "");
    let lists = first.filter_map(|message| message[list].as_array().filter(|all| !all.is_empty()));
    lists.map(|all| all.iter().map(describe).collect::<Vec<_>>().join(", ")).collect()
}

async fn set_quotas(site: &Site, org: &str, quotas: Value) {
    site.cluster.any().patch(&format!("/orgs/{org}"), &json!({ "quotas": quotas })).await;
}

#[test]
fn problems_are_sent_once_and_resolved_across_failovers_and_only_to_their_owner() {
    run(async || {
        let mut site = site(3).await;
        site.operator
            .run("peat-gateway org create other; peat-gateway formation create theirs --org other");
        site.json("certificate certify a b c d --formation field");
        set_quotas(&site, "acme", json!({"max_formations": 1, "max_peers_per_formation": 5})).await;
        set_quotas(&site, "other", json!({"max_formations": 1})).await;
        for node in 0..3 {
            let url = site.cluster.nodes[node].url();
            site.until(&format!("problems --url {url}"), |all| all[1]["kind"] == "quota").await;
        }
        let own = receiver(&site, "notifier set ops --org acme --delay 1s --heartbeat 2s").await;
        let platform = receiver(&site, "notifier set pager --platform --delay 1s").await;
        const BOTH: &str = "quota field/max_peers_per_formation, quota max_formations";
        received(&own, "both quotas in one message", |all| listed(all, "raised") == [BOTH]).await;
        received(&platform, "the other organization", |all| {
            all.iter().any(|one| one.to_string().contains(r#""org_id":"other""#))
        })
        .await;

        // The leader dies while a message is unacknowledged, so the next one sends it again, unchanged.
        let count = own.accepted().len();
        own.hold_after(count);
        received(&own, "a held message", |_| own.waiting() > 0).await;
        let leader = site.cluster.leader().await;
        let held = own.accepted().pop().unwrap();
        site.cluster.nodes[leader].kill();
        own.release();
        received(&own, "the same message", |_| {
            own.accepted().iter().filter(|one| **one == held).count() == 2
        })
        .await;
        received(&platform, "the node", |all| listed(all, "raised").concat().contains("node_down"))
            .await;
        site.cluster.nodes[leader].start();
        site.cluster.wait_ready().await;
        received(&platform, "the node's return", |all| {
            listed(all, "resolved").concat().contains("node_down")
        })
        .await;

        set_quotas(&site, "acme", json!({"max_formations": 10, "max_peers_per_formation": 100}))
            .await;
        let messages = received(&own, "the resolution", |all| {
            listed(all, "resolved").contains(&BOTH.to_owned())
        })
        .await;
        assert_eq!(
            listed(&messages, "raised").concat().matches("quota").count(),
            2,
            "{messages:#?}"
        );
        assert!(messages.iter().any(|one| one["type"] == "heartbeat" && one["open"] == 2));
        assert!(!json!(messages).to_string().contains("other") && own.rejected().is_empty());
    });
}

/// Delivered events stay until their space is needed, which would otherwise keep every busy organization near this quota.
#[test]
fn the_journal_nears_its_quota_only_with_events_that_a_sink_still_needs() {
    run(async || {
        let site = site(1).await;
        let sink = receiver(&site, "sink create --org acme").await;
        sink.hold_after(0);
        let mut device = site.join("truck", "");
        for key in ["orders:1", "orders:2", "orders:3"] {
            device.write(key, &"x".repeat(750_000));
        }
        site.until("document count field --collection orders", |counts| counts["documents"] == 3)
            .await;
        let used = site.cluster.any().read("/orgs/acme/usage").await["journal_bytes"]["used"]
            .as_u64()
            .unwrap();
        set_quotas(&site, "acme", json!({"max_journal_bytes": used * 100 / 52})).await;
        site.until("problems", |all| all[0]["subject"] == "max_journal_bytes").await;
        assert_eq!(site.json("org usage")["undelivered_journal_bytes"], used);
        sink.release();
        site.until("problems", |all| *all == json!([])).await;
        site.until("org usage", |usage| usage["undelivered_journal_bytes"] == 0).await;
        assert_eq!(
            site.cluster.any().read("/orgs/acme/usage").await["journal_bytes"]["used"],
            used
        );
    });
}

#[test]
fn a_failing_chat_webhook_is_a_problem_and_gets_its_message_later() {
    run(async || {
        let site = site(1).await;
        let denied =
            site.cli("notifier set chat --org acme --webhook http://127.0.0.2:9/hook").failed(4);
        assert!(denied.contains("PEAT_OUTBOUND_ALLOW"), "{denied}");
        assert!(site.cli("notifier set chat --org acme").failed(4).contains("url is required"));
        let chat = receiver(&site, "notifier set chat --org acme --format slack --delay 0s").await;
        site.json("notifier test chat");
        assert!(chat.events()[0]["text"].as_str().unwrap().contains("test message"));

        chat.fail(Some(StatusCode::BAD_GATEWAY));
        assert!(site.cli("notifier test chat --org acme").failed(1).contains("502"));
        set_quotas(&site, "acme", json!({"max_formations": 1})).await;
        site.until("problems", |all| all[0]["kind"] == "notifiers").await;
        let changed = site.json("notifier set chat --heartbeat 1h");
        assert!(changed["format"] == "slack" && changed["signing_secret"].is_null(), "{changed}");
        assert!(!site.json("notifier list").to_string().contains("/events"));
        chat.fail(None);
        let is_quota = |one: &Value| {
            one["text"].as_str().unwrap().contains("is at 1 of 1 in quota max_formations")
        };
        received(&chat, "the quota", |all| all.iter().any(is_quota)).await;
        site.until("notifier list", |all| all[0]["failure"].is_null()).await;

        site.operator.run("peat-gateway org delete acme --yes; peat-gateway org create acme");
        assert_eq!(site.json("notifier list"), json!([]));
    });
}

#[test]
fn a_rejected_problem_keeps_no_other_from_being_sent() {
    run(async || {
        let site = site(1).await;
        site.json("certificate certify a b c d --formation field");
        set_quotas(&site, "acme", json!({"max_formations": 1, "max_peers_per_formation": 5})).await;
        site.until("problems", |all| all[1]["kind"] == "quota").await;
        let chat = receiver(&site, "notifier set ops --org acme --delay 2s").await;
        chat.reject(Some("max_formations"));
        let is_announced = |all: &[Value]| all.iter().any(|one| one["undelivered"] == true);
        let messages = received(&chat, "the notice", is_announced).await;
        assert_eq!(listed(&messages, "raised")[0], "quota field/max_peers_per_formation");

        set_quotas(&site, "acme", json!({"max_peers_per_formation": 100})).await;
        received(&chat, "a later message", |all| {
            listed(all, "resolved").concat().contains("max_peers")
        })
        .await;
    });
}

#[test]
fn failing_audit_forwarding_is_a_problem_of_its_organization_on_every_node() {
    run(async || {
        let site = site(3).await;
        site.operator.run("peat-gateway org create other");
        let own = receiver(&site, "notifier set ops --org acme --delay 0s").await;
        let siem = receiver(&site, "audit forward set --org acme").await;
        siem.fail(Some(StatusCode::UNAUTHORIZED));
        site.json("formation create second");
        for node in &site.cluster.nodes {
            let line = format!("problems --url {}", node.url());
            let all = site.until(&line, |all| all[0]["kind"] == "audit_forwarding").await;
            assert_eq!(all[0]["link"], "/_/orgs/acme/audit");
            assert!(all[0]["cause"].to_string().contains("401"), "{all}");
        }
        for (role, sees) in [("org-auditor", true), ("org-viewer", false)] {
            let body = json!({ "name": role, "role": role, "org_id": "acme" });
            let token = site.cluster.any().create("/access/tokens", &body).await;
            let all = site.json(&format!("problems --token {}", token["secret"]));
            assert_eq!(all.to_string().contains("audit_forwarding"), sees, "{role}: {all}");
        }
        assert_eq!(site.cli("problems --org other -o json").json(), json!([]));
        let everything = site.cli("problems -o json").stdout;
        assert_eq!(everything.matches("\"audit_forwarding\"").count(), 1, "{everything}");
        received(&own, "the failure", |all| listed(all, "raised") == ["audit_forwarding "]).await;

        siem.fail(None);
        received(&own, "its end", |all| listed(all, "resolved") == ["audit_forwarding "]).await;
    });
}

#[test]
fn a_failing_sink_is_reported_after_the_delay_of_the_notifier_with_the_time_of_its_failure() {
    run(async || {
        let site = site(1).await;
        let ops = receiver(&site, "notifier set ops --org acme --delay 1s").await;
        let sink = receiver(&site, "sink create --org acme").await;
        sink.fail(Some(StatusCode::SERVICE_UNAVAILABLE));
        site.receives(&mut site.join("truck", ""), "orders:1").await;
        let is_failing = |message: &Value| message["raised"].to_string().contains("/failing");
        let messages = received(&ops, "the failure", |all| all.iter().any(is_failing)).await;
        let message = messages.iter().find(|message| is_failing(message)).unwrap();
        assert_eq!(message["raised"][0]["since"], site.json("problems")[0]["since"]);
    });
}
