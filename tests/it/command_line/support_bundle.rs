//! `support-bundle` and `cluster status`, with all nodes and without a quorum.

use std::os::unix::fs::PermissionsExt as _;

use serde_json::{Value, json};

use super::{TIMEOUT, run_at};
use crate::support::cli::text;
use crate::support::cluster::{ADMIN_TOKEN, CLUSTER_TOKEN, Cluster, KEK};
use crate::support::{self, wait_for};

#[test]
fn status_and_bundle_report_what_is_missing_without_a_quorum() {
    support::runtime().block_on(async {
        let mut cluster = Cluster::start(3).await;
        let bundle = wait_for("a complete bundle", TIMEOUT, || async {
            let bundle = run_at(&cluster, 0, "support-bundle -").json();
            if bundle["missing"] == json!([]) { Ok(bundle) } else { Err(bundle["missing"].clone()) }
        })
        .await;
        for number in 0..3 {
            let node = &bundle["nodes"][number]["diagnostics"];
            assert_eq!(node["configuration"]["cluster.node_name"], format!("node-{}", number + 1));
            assert_eq!(node["configuration"]["keys.kek"], "[redacted]");
            let metrics = node["metrics"].as_str().unwrap();
            assert!(
                metrics.contains("peat_cluster_term ") && !metrics.contains("peat_cluster_term 0")
            );
        }
        for secret in [ADMIN_TOKEN, CLUSTER_TOKEN, KEK] {
            assert!(!bundle.to_string().contains(secret));
        }

        // A follower still remembers the dead leader, and a leader may not have noticed that it is alone.
        for survivor_leads in [true, false] {
            cluster.start_all();
            cluster.wait_ready().await;
            let survivor = (cluster.leader().await + usize::from(!survivor_leads)) % 3;
            let dead = [(survivor + 2) % 3, (survivor + 1) % 3];
            dead.iter().for_each(|node| cluster.nodes[*node].kill());
            let status = wait_for("`cluster status` to fail", TIMEOUT, || async {
                let status = run_at(&cluster, survivor, "cluster status -o json");
                if status.code == 6 { Ok(status) } else { Err(status) }
            })
            .await;
            assert_eq!(
                serde_json::from_str::<Value>(&status.stdout).unwrap()["leader"],
                Value::Null
            );
            assert!(status.stderr.contains("1 of 3 voters"), "{status:?}");
            if !survivor_leads {
                check_partial_bundle(&cluster, survivor, dead);
            }
        }
    });
}

fn check_partial_bundle(cluster: &Cluster, survivor: usize, dead: [usize; 2]) {
    let file = cluster.directory().join("bundle.json");
    let line = format!("support-bundle {} --url {}", text(&file), cluster.nodes[dead[0]].url());
    run_at(cluster, dead[1], &line).failed(6);
    let stderr = run_at(cluster, survivor, &line).failed(0);
    assert_eq!(file.metadata().expect("a file").permissions().mode() & 0o777, 0o600);
    let bundle: Value =
        serde_json::from_slice(&std::fs::read(&file).expect("a file")).expect("JSON");
    let missing = [
        "a leader".to_owned(),
        format!("node node-{}", dead[0] + 1),
        format!("node node-{}", dead[1] + 1),
    ];
    for what in missing {
        assert!(
            stderr.contains(&what) && bundle["missing"].to_string().contains(&what),
            "{stderr}"
        );
    }
    assert!(bundle["settings"].is_object(), "{stderr}");
    assert!(run_at(cluster, survivor, &line).failed(4).contains("already exists"));
}
