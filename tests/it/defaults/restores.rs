//! A restore undoes no revocation silently, even where nobody has set up backups.

use std::fs;

use crate::support::site::{Site, TIMEOUT, run};
use crate::support::wait_for;

#[test]
fn a_node_without_a_backup_directory_replays_its_recovery_log_or_needs_force() {
    run(async || {
        let mut site = Site::start(1, Vec::new()).await;
        let data = site.cluster.nodes[0].data.clone();
        let log = site.cluster.nodes[0].recovery_dir();
        site.json("certificate certify unit --formation field");
        site.cluster.wait_recovery_logs().await;
        site.operator.run("peat-gateway snapshot save today.snapshot");
        let written = || {
            Vec::from_iter(
                crate::support::deliveries::sink_files(&log)
                    .into_iter()
                    .filter(|file| file.extension().is_some_and(|one| one == "log"))
                    .map(|file| fs::metadata(file).unwrap().len()),
            )
        };
        let before = written();
        site.json("certificate revoke unit --formation field --reason lost");
        wait_for("the record", TIMEOUT, || {
            std::future::ready((written() > before).then_some(()).ok_or("none"))
        })
        .await;

        for has_log in [true, false] {
            site.cluster.nodes[0].stop();
            fs::remove_dir_all(&data).unwrap();
            if !has_log {
                fs::remove_dir_all(&log).unwrap();
            }
            site.operator.run(&format!(
                "peat-gateway snapshot restore today.snapshot --data-dir {}",
                data.display()
            ));
            site.cluster.nodes[0].start();
            site.until("formation list", serde_json::Value::is_array).await;
            wait_for("the verdict on a release", TIMEOUT, || {
                let output = site.cli("cluster release --yes");
                let is_blocked =
                    output.stderr.contains("--force") && output.stderr.contains("revocation");
                assert!(has_log || output.code != 0, "{output:?}");
                let is_decided = if has_log { output.code == 0 } else { is_blocked };
                std::future::ready(if is_decided { Ok(()) } else { Err(output) })
            })
            .await;
            assert_eq!(site.json("certificate list --formation field")[0]["revoked"], has_log);
        }
    });
}
