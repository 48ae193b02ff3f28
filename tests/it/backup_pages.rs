//! Runs the commands in the backup, restore and recovery pages verbatim.

use std::time::Duration;

use serde_json::json;

use crate::support::api::Api;
use crate::support::cluster::Cluster;
use crate::support::runbook::{OperatorShell, blocks};
use crate::support::{self, ports, wait_for};

const TIMEOUT: Duration = Duration::from_secs(60);

#[test]
fn the_pages_on_backing_up_restoring_and_recovering_run_as_written() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let folder = tempfile::tempdir().expect("a folder");
        let mut cluster = Cluster::start(3).await;
        let any = cluster.any();
        any.create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
        cluster.wait_recovery_logs().await;
        cluster.wait_equal().await;
        let bind = format!("127.0.0.1:{}", ports::free());
        let at = |url: String| OperatorShell {
            folder: folder.path().to_owned(),
            url,
            bind: bind.clone(),
            variables: Vec::new(),
        };
        let shown = at(cluster.nodes[1].url()).run(&blocks("back-up.md").concat());
        assert!(shown.stdout.contains("organization "), "{shown:?}");

        // The pages assume that the old cluster is down and only its files remain.
        cluster.nodes.iter_mut().for_each(|node| {
            node.stop();
        });
        let new = format!("http://{bind}");
        let ids = |orgs: serde_json::Value| orgs[0]["org_id"].clone();
        let api = Api::new(vec![new.clone()]);
        for page in ["restore.md", "recover.md"] {
            if page == "recover.md" {
                let left = cluster.nodes[2].data.clone();
                std::fs::rename(left, folder.path().join("data")).expect("the surviving disk");
            }
            let running = at(new.clone()).run_page(page).await;
            assert_eq!(running.len(), 1, "{page} starts one node");
            let orgs = wait_for("organizations", TIMEOUT, || api.get_json("/orgs")).await;
            assert_eq!(ids(orgs), "acme", "{page}");
        }
    });
}
