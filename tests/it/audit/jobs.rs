//! Jobs report their progress on every node, can be canceled, and survive a leader change.

use std::time::Duration;

use reqwest::Method;
use serde_json::json;

use super::{column, run_scenario};
use crate::support::cli;
use crate::support::cluster::Cluster;
use crate::support::deliveries::{create_file_and_webhook, text};
use crate::support::device_fleet::DeviceFleet;
use crate::support::wait_for;
use crate::support::webhook::Receiver;

#[test]
fn a_redrive_a_verification_and_a_backup_are_finished_by_the_next_leader() {
    let mut cluster = Cluster::prepare(3);
    let backups = cluster.directory().join("backups");
    cluster.set("PEAT_BACKUP_DIR", cli::text(&backups));
    run_scenario(cluster, async |mut fixture| {
        let field = DeviceFleet::start(&fixture.any, 1, 0, 1).await;
        let receiver = Receiver::start().await;
        receiver.reject(Some("orders:"));
        let sink = format!(
            "/orgs/acme/sinks/{}",
            create_file_and_webhook(&fixture.any, &receiver).await["webhook"]
        );
        // Without a limit, a receiver that rejects everything counts as down.
        fixture.any.patch(&sink, &json!({ "attempts_max": 1 })).await;
        (1..=3).for_each(|number| field.put(&format!("orders:{number}"), number));
        fixture.until(&format!("{sink}/cursor"), |cursor| cursor["dead_letters"] == 3).await;
        fixture.any.read(&format!("{sink}/dead-letters/1")).await;
        assert!(text(&fixture.entry("action=read_letter").await, "target").contains("orders:"));

        let any = fixture.any.clone();
        let redrive = async || {
            let path = format!("{sink}/dead-letters/redrive");
            let all = json!({ "which": { "all": true } });
            let response =
                any.send(Method::POST, &path, Some(&all), &[]).await.expect("a response");
            response
                .header("location")
                .and_then(|path| path.strip_prefix("/jobs/"))
                .expect("a job")
                .to_owned()
        };
        any.create(&format!("{sink}/pause"), &json!({})).await;
        // The worker stops shortly after the pause, and would otherwise start on the redrive.
        let leader = fixture.cluster.api(fixture.cluster.leader().await);
        wait_for("the sink's worker to stop", Duration::from_secs(30), || async {
            let metrics = leader.get("/metrics").await?.body;
            let workers =
                metrics.lines().filter(|line| line.starts_with("peat_cdc_cursor{")).count();
            if workers == 1 { Ok(()) } else { Err(format!("{workers} workers")) }
        })
        .await;
        let cancel = format!("job cancel {}", redrive().await);
        let viewer = fixture.token("org-viewer").await;
        fixture.run_as(&viewer, &cancel).failed(5);
        assert_eq!(fixture.json(&cancel)["state"], "cancelled");
        assert_eq!(
            column(&any.read(&format!("{sink}/dead-letters")).await, "state"),
            ["refused"; 3]
        );

        receiver.reject(Some("orders:2"));
        let partly = redrive().await;
        let [verification, backup] = ["verify --org acme", "backup"]
            .map(|kind| text(&fixture.json(&format!("job start {kind}")), "job_id"));
        fixture.crash_leader().await;
        assert_eq!(any.read(&format!("/jobs/{partly}")).await["state"], "running");
        any.create(&format!("{sink}/resume"), &json!({})).await;
        fixture.run(&format!("job show {partly} --wait")).failed(1);
        receiver.reject(None);
        assert_eq!(fixture.json(&format!("job show {} --wait", redrive().await))["done"], 1);
        let ended = fixture.json(&format!("job show {partly}"));
        assert_eq!(["total", "done", "failed"].map(|field| ended[field].clone()), [3, 2, 1]);

        let verified = fixture.json(&format!("job show {verification} --wait"));
        let last = fixture.json(&format!("audit show {} --org acme", verified["done"]));
        assert!(text(&verified, "message").ends_with(&text(&last, "hash")), "{verified}");
        let saved = text(&fixture.json(&format!("job show {backup} --wait")), "message");
        assert!(backups.join(saved.rsplit(' ').next().expect("a name")).is_file(), "{saved}");
        assert_eq!(
            column(&fixture.run_as(&viewer, "job list --org acme -o json").json(), "kind"),
            ["redrive"; 3]
        );
        fixture.run_as(&viewer, &format!("job show {backup}")).failed(5);
        fixture.run("job show nonsense").failed(3);
    });
}
