//! A cluster of the last release, before its upgrade is finalized.

use std::fs;

use serde_json::Value;

use crate::compat::{backup_of, unpack};
use crate::support::cli::{CommandOutput, run, text};
use crate::support::cluster::Cluster;
use crate::support::site::TIMEOUT;
use crate::support::{self, wait_for};

fn prepare(fixture: &str) -> Cluster {
    let mut cluster = Cluster::prepare(1);
    unpack(&support::root().join("tests/fixtures/compat").join(fixture), &mut cluster);
    cluster
}

fn cli(cluster: &Cluster, line: &str) -> CommandOutput {
    let url = cluster.nodes[0].url();
    run(&Vec::from_iter(line.split(' ').chain(["--url", &url])))
}

#[test]
fn creating_and_revoking_work_at_version_11_and_say_which_default_is_pending() {
    support::site::run(async || {
        let mut cluster = prepare("v11");
        cluster.start_all();
        cluster.wait_ready().await;
        let notes = |line: &str| cli(&cluster, &format!("{line} --org late")).failed(0);
        cli(&cluster, "org create late").failed(0);

        assert!(notes("formation create field").contains("formation policy defaults field on"));
        let token = cli(&cluster, "token create field --label two --uses 2 --org late -o json");
        let secret = cluster.directory().join("token");
        fs::write(&secret, token.json()["token"].as_str().unwrap()).unwrap();
        let key = cluster.directory().join("key");
        notes(&format!(
            "enrollment request unit --formation field --key-file {} --token-file {}",
            text(&key),
            text(&secret)
        ));
        let revoked = notes("certificate revoke unit --formation field");
        assert!(revoked.contains("version 12") && revoked.contains("token revoke"), "{revoked}");
        assert_eq!(cluster.any().read("/cluster").await["version"], 11);

        cli(&cluster, "cluster upgrade").failed(0);
        assert!(!notes("formation create later").contains("policy defaults"));
    });
}

/// Such a backup expected no log, so `--release` released it without a word.
#[test]
fn a_backup_of_a_cluster_that_kept_no_recovery_log_is_released_only_with_force() {
    support::site::run(async || {
        // This cluster version has no log.
        let mut cluster = prepare("v9");
        let fixture = support::root().join("tests/fixtures/compat/v9");
        let snapshot = backup_of(&fixture, cluster.directory());
        let data = cluster.nodes[0].data.clone();
        fs::remove_dir_all(&data).unwrap();
        run(&["snapshot", "restore", text(&snapshot), "--data-dir", text(&data), "--release"])
            .failed(0);
        cluster.start_all();
        cluster.wait_ready().await;

        let is_held = async || cluster.any().read("/cluster").await["restored"]["held"].clone();
        wait_for("the problem", TIMEOUT, || async {
            let health = cluster.any().get("/health").await?.body;
            if health.contains("may lack revocations") { Ok(()) } else { Err(health) }
        })
        .await;
        assert!(cli(&cluster, "cluster release --yes").failed(4).contains("--force"));
        assert_eq!(is_held().await, Value::Bool(true));
        cli(&cluster, "cluster release --yes --force").failed(0);
        assert_eq!(is_held().await, Value::Bool(false));
    });
}
