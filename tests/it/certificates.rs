//! The certificate lifecycle: per-formation validity, renewal by devices, and metrics for upcoming
//! expirations.

use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use serde_json::{Value, json};

use crate::support::cluster::Cluster;
use crate::support::device::Device;
use crate::support::{self, cli, wait_for};

const DAY_MS: u64 = 24 * 3600 * 1000;
/// Timeout for the metric to update. Nodes count expiring certificates once a minute.
const COUNT_TIMEOUT: Duration = Duration::from_secs(90);

#[test]
fn a_device_renews_its_certificate_and_keeps_the_rest_of_its_enrollment_response() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start(1).await;
        let url = cluster.nodes[0].url();
        let directory = tempfile::tempdir().expect("a folder");
        let file = |name: &str| directory.path().join(name);
        let run = |line: &str| {
            let mut arguments: Vec<&str> = line.split_whitespace().collect();
            arguments.extend(["--url", &url, "-o", "json"]);
            cli::run(&arguments)
        };
        run("org create acme --display-name Acme").json();
        let options = "--policy open --valid-for 3 --shares-secret false";
        let created = run(&format!("formation create field --org acme {options}")).json();
        let settings = |days: u64| {
            json!({
                "certificate_validity_ms": days * DAY_MS,
                "shares_secret": false,
                "mesh_access": "automatic",
            })
        };
        assert_eq!(created["enrollment"], settings(3));

        // A certificate's validity is backdated by a minute, so one this short is immediately due for
        // renewal.
        let short = json!({"certificate_validity_ms": 25_000, "shares_secret": false});
        let patch = json!({ "enrollment": short });
        let api = cluster.any();
        api.patch("/orgs/acme/formations/field", &patch).await;
        let key = file("drone-1.key");
        let kept = file("drone-1.json");
        let ours = format!("--org acme --formation field --key-file {}", cli::text(&key));
        let response = run(&format!("enrollment request drone-1 {ours}"));
        std::fs::write(&kept, &response.stdout).expect("the response is written");
        let before = response.json();
        assert_eq!(before["formation_secret"], Value::Null);

        // An update preserves the settings that it doesn't specify.
        let updated = run("formation update field --org acme --valid-for 30").json();
        assert_eq!(updated["enrollment"], settings(30));

        let renew = format!("enrollment renew --certificate-file {}", cli::text(&kept));
        let renewed = run(&format!("{renew} {ours}")).json();
        assert_eq!((&renewed["peer_id"], &renewed["generation"]), (&json!("drone-1"), &json!(2)));
        let text = std::fs::read_to_string(&kept).expect("the file exists");
        let after: Value = serde_json::from_str(&text).expect("JSON");
        assert_eq!(after["certificate"], renewed["certificate"]);
        assert_ne!(after["certificate"], before["certificate"]);
        assert!(after["expires_at"].as_u64() > before["expires_at"].as_u64().map(|at| at + DAY_MS));
        assert_eq!(after["authority_public_key"], before["authority_public_key"]);
        let mode = std::fs::metadata(&kept).expect("the file exists").permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "the file may contain the formation secret");

        // Only the holder of the certified key can renew, and renewal never generates a key.
        let other = file("other.key");
        let theirs = format!("--org acme --formation field --key-file {}", cli::text(&other));
        let missing = run(&format!("{renew} {theirs}")).failed(2);
        assert!(
            missing.contains("the device key") && missing.contains("doesn't exist"),
            "{missing}"
        );
        assert!(!other.exists());
        std::fs::write(&other, [7; 32]).expect("the key is written");
        let rejected = run(&format!("{renew} {theirs}"));
        assert!(rejected.stderr.contains("proof_refused"), "{rejected:?}");

        let log = run("audit list --org acme --formation field").json();
        let actions = log.as_array().expect("entries").iter().map(|entry| &entry["action"]);
        assert_eq!(
            actions.collect::<Vec<_>>(),
            [
                "renew_certificate",
                "update_formation",
                "issue_certificate",
                "update_formation",
                "create_formation"
            ]
        );
    });
}

#[test]
fn certificates_that_expire_soon_are_counted() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::start(1).await;
        let api = cluster.any();
        api.create("/orgs", &json!({"org_id": "acme", "display_name": "Acme"})).await;
        api.create("/orgs/acme/formations", &json!({"app_id": "field"})).await;
        for (node, days) in [("soon", 3), ("later", 30), ("never", 0)] {
            let certificate = json!({
                "node_id": node,
                "public_key": Device::new(node).public_key(),
                "tier": "Endpoint",
                "certificate_validity_ms": days * DAY_MS,
            });
            api.create("/orgs/acme/formations/field/certificates", &certificate).await;
        }
        // A node also counts them at startup.
        cluster.nodes[0].stop();
        cluster.nodes[0].start();
        cluster.wait_ready().await;
        wait_for("the expiring certificate to be counted", COUNT_TIMEOUT, || async {
            let text = api.get("/metrics").await?.body;
            let shown = text.lines().find(|line| line.starts_with("peat_certificates_expiring "));
            match shown {
                Some("peat_certificates_expiring 1") => Ok(()),
                other => Err(format!("{other:?}")),
            }
        })
        .await;
    });
}
