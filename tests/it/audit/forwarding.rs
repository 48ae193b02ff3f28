//! Audit entries and scheduled checkpoints reach a SIEM and files despite an outage, a crash and a KEK change.

use reqwest::StatusCode;

use super::{Fixture, column, detail, item, run_scenario, verify};
use crate::support::cli;
use crate::support::cluster::Cluster;
use crate::support::deliveries::text;
use crate::support::webhook::Receiver;

/// Renames acme, and waits until both destinations have a checkpoint that covers the change.
async fn change_and_wait(fixture: &Fixture, siem: &Receiver, name: &str) -> String {
    fixture.any.patch("/orgs/acme", &serde_json::json!({ "display_name": name })).await;
    let changed = fixture.entry("action=update_organization").await["number"].as_u64();
    fixture
        .until("/orgs/acme/audit/status", |status| status["signed_through"].as_u64() >= changed)
        .await;
    let checkpoint = fixture.entry("action=checkpoint").await;
    let has_arrived = |files: &serde_json::Value| {
        files["forwarding"]["forwarded_through"].as_u64() >= checkpoint["number"].as_u64()
            && siem.events().contains(&checkpoint)
    };
    fixture.until("/orgs/acme/audit/forwarding", has_arrived).await;
    detail(&checkpoint, "public_key")
}

#[test]
fn entries_and_signed_checkpoints_arrive_intact_and_verify_offline() {
    let old_key = "1f".repeat(32);
    let new_key = "2e".repeat(32);
    let mut cluster = Cluster::prepare(1);
    let files = cluster.directory().join("forwarded");
    cluster.set("PEAT_AUDIT_CHECKPOINT_INTERVAL_S", "1");
    cluster.set("PEAT_FILE_SINK_DIR", cli::text(&files));
    cluster.set("PEAT_KEK", &old_key);
    run_scenario(cluster, async |mut fixture| {
        fixture.json("org create acme");
        fixture.json("audit forward set --org acme --file witness --checkpoints-only");
        let siem = Receiver::start().await;
        siem.fail(Some(StatusCode::BAD_GATEWAY));
        let created = fixture
            .json(&format!("audit forward set --all-chains --batch-max 50 --webhook {}", siem.url));
        siem.trust(&text(&created, "signing_secret"));
        fixture
            .until("/cluster/audit/forwarding", |now| {
                now["forwarding"]["failure"].to_string().contains("502")
            })
            .await;
        fixture.until("/health", |health| health.to_string().contains("audit_forwarding")).await;
        siem.fail(None);
        let key = change_and_wait(&fixture, &siem, "first").await;

        fixture.cluster.set("PEAT_KEK", &new_key);
        fixture.cluster.set("PEAT_KEK_PREVIOUS", &old_key);
        fixture.crash_leader().await;
        fixture.any.create("/cluster/keys/rotate", &serde_json::json!({})).await;
        let rewrap = text(item(&fixture.json("job list"), "kind", "rewrap"), "job_id");
        assert!(
            fixture.run(&format!("job cancel {rewrap}")).failed(4).contains("job_not_cancellable")
        );
        // The two secrets are the checkpoint signing key and the webhook's signing secret.
        assert_eq!(fixture.json(&format!("job show {rewrap} --wait"))["done"], 2);
        fixture.cluster.nodes[0].unset("PEAT_KEK_PREVIOUS");
        fixture.crash_leader().await;
        assert_eq!(change_and_wait(&fixture, &siem, "second").await, key);

        let received: String = siem.events().iter().map(|entry| format!("{entry}\n")).collect();
        let reports = verify(received, &["--key", &key]).json();
        assert_eq!(column(&reports, "chain"), ["acme", "cluster"]);
        assert_eq!(column(&reports, "first"), [1, 1]);
        let kept: Vec<_> = files
            .join("_audit/acme/witness")
            .read_dir()
            .expect("files")
            .flatten()
            .map(|file| file.path())
            .collect();
        assert!(
            kept.iter().all(|file| !std::fs::read_to_string(file)
                .expect("a file")
                .contains("display_name"))
        );
        let options: Vec<_> =
            ["--checkpoints"].into_iter().chain(kept.iter().map(|file| cli::text(file))).collect();
        let reports = verify(fixture.run("audit export --org acme").stdout, &options).json();
        assert!(reports[0]["witnesses"].as_u64() >= Some(2), "{reports}");

        fixture.run("audit forward delete").failed(0);
        assert!(fixture.json("audit forward show")["forwarding"].is_null());
        fixture.json("audit forward set --file all");
        fixture
            .until("/cluster/audit/forwarding", |now| now["forwarding"]["forwarded_through"] != 0)
            .await;
    });
}
