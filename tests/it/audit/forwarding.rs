//! Audit entries and scheduled checkpoints reach a SIEM and files despite an outage, a crash and a KEK change.

use reqwest::StatusCode;

use super::{Fixture, column, detail, item, play, verify};
use crate::support::cli;
use crate::support::cluster::Cluster;
use crate::support::deliveries::text;
use crate::support::webhook::Receiver;

/// Renames acme, and waits until both destinations have a checkpoint that covers the change.
async fn change_and_wait(office: &Fixture, siem: &Receiver, name: &str) -> String {
    office.any.patch("/orgs/acme", &serde_json::json!({ "display_name": name })).await;
    let changed = office.entry("action=update_organization").await["number"].as_u64();
    office
        .until("/orgs/acme/audit/status", |status| status["signed_through"].as_u64() >= changed)
        .await;
    let checkpoint = office.entry("action=checkpoint").await;
    let has_arrived = |files: &serde_json::Value| {
        files["forwarding"]["forwarded_through"].as_u64() >= checkpoint["number"].as_u64()
            && siem.events().contains(&checkpoint)
    };
    office.until("/orgs/acme/audit/forwarding", has_arrived).await;
    detail(&checkpoint, "public_key")
}

#[test]
fn entries_and_signed_checkpoints_arrive_intact_and_verify_offline() {
    let (old_key, new_key) = ("1f".repeat(32), "2e".repeat(32));
    let mut cluster = Cluster::prepare(1);
    let files = cluster.directory().join("forwarded");
    cluster.set("PEAT_AUDIT_CHECKPOINT_INTERVAL_S", "1");
    cluster.set("PEAT_FILE_SINK_DIR", cli::text(&files));
    cluster.set("PEAT_KEK", &old_key);
    play(cluster, async |mut office| {
        office.json("org create acme");
        office.json("audit forward set --org acme --file witness --checkpoints-only");
        let siem = Receiver::start().await;
        siem.fail(Some(StatusCode::BAD_GATEWAY));
        let made = office
            .json(&format!("audit forward set --all-chains --batch-max 50 --webhook {}", siem.url));
        siem.trust(&text(&made, "signing_secret"));
        office
            .until("/cluster/audit/forwarding", |now| {
                now["forwarding"]["failure"].to_string().contains("502")
            })
            .await;
        office.until("/health", |health| health.to_string().contains("audit_forwarding")).await;
        siem.fail(None);
        let key = change_and_wait(&office, &siem, "first").await;

        office.cluster.set("PEAT_KEK", &new_key);
        office.cluster.set("PEAT_KEK_PREVIOUS", &old_key);
        office.crash_leader().await;
        office.any.create("/cluster/keys/rotate", &serde_json::json!({})).await;
        let rewrap = text(item(&office.json("job list"), "kind", "rewrap"), "job_id");
        assert!(
            office.run(&format!("job cancel {rewrap}")).failed(4).contains("job_not_cancellable")
        );
        // The two secrets are the checkpoint signing key and the webhook's signing secret.
        assert_eq!(office.json(&format!("job show {rewrap} --wait"))["done"], 2);
        office.cluster.nodes[0].unset("PEAT_KEK_PREVIOUS");
        office.crash_leader().await;
        assert_eq!(change_and_wait(&office, &siem, "second").await, key);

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
        let reports = verify(office.run("audit export --org acme").stdout, &options).json();
        assert!(reports[0]["witnesses"].as_u64() >= Some(2), "{reports}");

        office.run("audit forward delete").failed(0);
        assert!(office.json("audit forward show")["forwarding"].is_null());
        office.json("audit forward set --file all");
        office
            .until("/cluster/audit/forwarding", |now| now["forwarding"]["forwarded_through"] != 0)
            .await;
    });
}
