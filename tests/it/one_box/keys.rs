//! A node that generated its key gets a configured one, and further nodes join with only that.

use std::fs;
use std::time::Duration;

use serde_json::json;

use super::{wait_no_problem, wait_problem, wait_voters};
use crate::support::cli::text;
use crate::support::cluster::{Cluster, KEK, NodeProcess};
use crate::support::runbook::OperatorShell;
use crate::support::site::{TIMEOUT, run};
use crate::support::{ports, wait_for};

const CREDENTIALS: &str = "/orgs/acme/formations/field/credentials";
/// The exit status for a wrong configuration.
const EX_CONFIG: i32 = 78;

async fn start(cluster: &mut Cluster, position: usize) {
    cluster.nodes[position].start();
    let api = cluster.api(position);
    wait_for("readiness", TIMEOUT, || api.get_json("/readyz")).await;
}

fn make_standalone(node: &mut NodeProcess) {
    for name in ["PEAT_KEK", "PEAT_PEER_BIND", "PEAT_PEER_ADDRESS"] {
        node.unset(name);
    }
}

/// The backups used to need the generated key while the status was green. After a rotation, the newest backup still needed
/// the retired key, and a joining node exited when it replayed the entries that name it.
#[test]
fn after_a_rotation_the_configured_key_alone_joins_the_cluster_and_opens_its_newest_backup() {
    run(async || {
        let mut cluster = Cluster::prepare(3);
        cluster.relax_timeouts();
        cluster.set("PEAT_PROMOTE_AFTER_MS", "500");
        cluster.nodes.iter_mut().for_each(|node| node.unset("PEAT_INITIAL_PEERS"));
        let first = cluster.nodes[0].peer_address();
        let backups = cluster.directory().join("backups");
        make_standalone(&mut cluster.nodes[0]);
        cluster.nodes[0].set("PEAT_BACKUP_DIR", text(&backups));
        start(&mut cluster, 0).await;
        let api = cluster.api(0);
        api.create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
        api.create("/orgs/acme/formations", &json!({ "app_id": "field" })).await;
        let credentials = api.read(CREDENTIALS).await["credentials"].clone();
        let problem = wait_problem(&api, "backup_key").await;
        assert!(problem["remedy"].to_string().contains("PEAT_KEK_FILE"), "{problem}");

        cluster.nodes[0].stop();
        cluster.nodes[0].set("PEAT_KEK", KEK);
        cluster.nodes[0].set("PEAT_PEER_BIND", &first);
        start(&mut cluster, 0).await;
        let problem = wait_problem(&api, "backup_key").await;
        assert!(problem["remedy"].to_string().contains("keys rotate"), "{problem}");
        assert_eq!(api.read("/health").await["status"], "degraded");

        let home = tempfile::tempdir().expect("a directory");
        let mut operator = OperatorShell {
            folder: home.path().to_owned(),
            url: cluster.nodes[0].url(),
            bind: format!("127.0.0.1:{}", ports::free()),
            variables: vec![("BACKUPS", text(&backups).to_owned())],
        };
        wait_for("the node's report of its keys", TIMEOUT, || async {
            let keys = api.get_json("/cluster/keys").await?;
            if keys["nodes"][0]["keys"][0] == keys["configured"] {
                Ok(())
            } else {
                Err(keys.to_string())
            }
        })
        .await;
        // The log must be too long for a new node to apply it all at once.
        operator.run("peat-gateway org create other");
        for number in 0..400 {
            let change = json!({ "display_name": format!("Other {number}") });
            api.patch("/orgs/other", &change).await;
        }
        let before = api.read("/cluster").await["nodes"][0]["applied_index"].as_u64();
        operator.run("peat-gateway keys rotate");
        wait_no_problem(&api, "backup_key").await;
        wait_for("a backup after the rotation", TIMEOUT, || async {
            let newest = operator.run(r#"peat-gateway snapshot inspect "$BACKUPS" -o json"#).json();
            let is_later = newest["applied_index"].as_u64() > before;
            if is_later { Ok(()) } else { Err(newest) }
        })
        .await;
        cluster.nodes[0].stop();
        fs::remove_file(cluster.nodes[0].data.join("kek")).expect("the generated key");
        start(&mut cluster, 0).await;

        for position in [1, 2] {
            cluster.nodes[position].set("PEAT_JOIN", &first);
        }
        start(&mut cluster, 1).await;
        wait_voters(&api, 2).await;
        assert_eq!(cluster.api(1).read(CREDENTIALS).await["credentials"], credentials);
        wait_problem(&api, "two_voters").await;
        let log = fs::read_to_string(&cluster.nodes[1].log).expect("the log");
        assert!(
            !log.contains("this node is empty"),
            "the cluster that it joins isn't another one: {log}"
        );

        // A key that is wrong for the current state still stops a node, whether it joins or restarts.
        cluster.nodes[2].set("PEAT_KEK", &"ab".repeat(32));
        for _ in 0..2 {
            cluster.nodes[2].start();
            let status = cluster.nodes[2].wait_exit(Duration::from_secs(60)).await;
            assert_eq!(status.code(), Some(EX_CONFIG));
        }
        cluster.nodes[2].set("PEAT_KEK", KEK);
        start(&mut cluster, 2).await;
        wait_voters(&api, 3).await;
        wait_no_problem(&api, "two_voters").await;

        operator.run(r#"peat-gateway snapshot restore "$BACKUPS" --data-dir restored"#);
        operator.url = format!("http://{}", operator.bind);
        let _restored = operator.serve("peat-gateway serve --data-dir restored").await;
        operator.run("peat-gateway formation credentials field --org acme");
    });
}
