//! What an operator has revoked, rotated or erased after a backup stays so in its restore (INV-19).

use std::fs;

use serde_json::Value;

use super::{Site, TIMEOUT, run};
use crate::support::cli::text;
use crate::support::wait_for;

const SECRET: &str = "Erased Person";

/// Loses the site, and starts its node on a restore of `night.snapshot`.
async fn restore(site: &mut Site, directory: &str) {
    site.cluster.nodes[0].kill();
    site.operator
        .run(&format!("peat-gateway snapshot restore night.snapshot --data-dir {directory}"));
    site.cluster.nodes[0].set_data_dir(site.operator.folder.join(directory));
    site.cluster.start_all();
    site.cluster.wait_ready().await;
}

/// Like [`restore`], if the recovery log was lost too.
async fn restore_without_log(site: &mut Site, directory: &str) {
    site.cluster.wait_recovery_logs().await;
    site.cluster.nodes[0].kill();
    fs::remove_dir_all(site.cluster.nodes[0].recovery_dir()).expect("the log is deleted");
    restore(site, directory).await;
}

async fn wait_problem(site: &Site, kind: &str, is_present: bool) {
    wait_for(kind, TIMEOUT, || {
        let problems = site.cli("problems -o json").stdout;
        std::future::ready(if problems.starts_with('[') && problems.contains(kind) == is_present {
            Ok(())
        } else {
            Err(problems)
        })
    })
    .await;
}

fn shared_key(site: &Site) -> Value {
    site.json("formation credentials field")["shared_key"].clone()
}

#[test]
fn a_restore_replays_the_recovery_log_or_stays_held() {
    run(async || {
        let backups = tempfile::tempdir().unwrap();
        let [log, elsewhere] = [".recovery", "elsewhere"].map(|name| backups.path().join(name));
        let mut site =
            Site::start(1, vec![("PEAT_BACKUP_DIR", text(backups.path()).to_owned())]).await;
        let [mut steady, mut lost] = ["steady", "lost"].map(|name| site.join(name, ""));
        site.receives(&mut lost, "orders:lost").await;
        steady.write("orders:old", SECRET);
        site.until("document get field orders:old", |one| one.to_string().contains(SECRET)).await;
        wait_for("the log", TIMEOUT, || std::future::ready(fs::read_dir(&log))).await;
        site.operator.run("peat-gateway snapshot save night.snapshot");
        steady.write("orders:new", SECRET);
        site.until("document get field orders:new", |one| one.to_string().contains(SECRET)).await;
        drop((steady, lost));

        // The destination is unusable, which delays no response.
        fs::rename(&log, &elsewhere).unwrap();
        fs::write(&log, "").unwrap();
        site.json("certificate revoke lost --formation field --yes");
        site.json("formation rotate field --emergency --yes");
        ["old", "new"]
            .iter()
            .for_each(|id| drop(site.json(&format!("document erase field orders:{id} --yes"))));
        wait_problem(&site, "recovery_log", true).await;
        fs::remove_file(&log).unwrap();
        wait_problem(&site, "recovery_log", false).await;
        let secret = shared_key(&site);
        let files = || fs::read_dir(backups.path()).unwrap().count();
        let file = fs::read_dir(&log).unwrap().next().unwrap().unwrap().path();
        let written = fs::read(&file).unwrap();
        assert!(!written.windows(7).any(|part| part == b"orders:"), "the log is encrypted");

        fs::write(&file, &written[..written.len() - 1]).unwrap();
        restore(&mut site, "forced").await;
        wait_problem(&site, "corrupt or truncated", true).await;
        assert!(site.cli("cluster release --yes").failed(4).contains("recovery log"));
        let before = files();
        assert!(
            site.cli("cluster backups --now").code != 0 && files() == before,
            "a held cluster saves no backups"
        );
        site.operator.run("peat-gateway cluster release --force --yes");
        assert!(site.cli("audit list -o json").stdout.contains("force_release"));

        fs::write(&file, written).unwrap();
        restore(&mut site, "replayed").await;
        assert_eq!(site.json("certificate get lost --formation field")["revoked"], true);
        assert_eq!(shared_key(&site), secret);
        // No delivery has started that could confirm the stop.
        site.operator.run("peat-gateway org move start acme moved.snapshot --yes; peat-gateway org move cancel acme");
        site.operator.run("peat-gateway cluster release --yes");
        site.json("certificate confirm steady --formation field");
        let mut steady = site.join("steady", "");
        site.receives(&mut steady, "orders:later").await;
        site.until("formation completeness field", |all| all.to_string().contains(r#""complete""#))
            .await;
        for id in ["old", "new"] {
            assert_eq!(
                site.json(&format!("document status field orders:{id}"))["reason"],
                "erased"
            );
        }
        assert!(!site.cli("journal tail -n 1000 --org acme -o json").stdout.contains(SECRET));
    });
}

#[test]
fn without_a_log_a_restore_keeps_the_new_secret_from_a_lost_device() {
    run(async || {
        let mut site = Site::start(1, Vec::new()).await;
        let [mut steady, mut lost] = ["steady", "lost"].map(|name| site.join(name, ""));
        site.receives(&mut lost, "orders:lost").await;
        site.receives(&mut steady, "orders:steady").await;
        drop((steady, lost));
        site.json("formation rotate field --yes");
        site.operator.run("peat-gateway snapshot save night.snapshot");

        restore_without_log(&mut site, "restored").await;
        assert!(site.cli("cluster status").stdout.contains("acme/field"));
        assert!(site.cli("cluster release --yes").failed(4).contains("rotations"));
        site.json("formation rotate field --finish --yes");
        site.operator.run("peat-gateway cluster release --force --yes");
        wait_problem(&site, "restored_rotation", true).await;

        let secret = |name: &str| {
            fs::read(site.operator.folder.join(name).join("formation.secret")).unwrap()
        };
        let old = secret("lost");
        let _lost = site.join("lost", "--renew");
        site.until("certificate get lost --formation field", |one| one["generation"] == 2).await;
        site.json("certificate confirm steady --formation field");
        site.receives(&mut site.join("steady", "--renew"), "orders:later").await;
        assert!(secret("lost") == old && secret("steady") != old);
        assert_eq!(site.json("formation rotation field")["unconfirmed"], 1);
        site.json("certificate revoke lost --formation field --yes");
        wait_problem(&site, "restored_rotation", false).await;
    });
}

#[test]
fn a_revocation_is_relearned_although_its_document_is_ignored_or_over_the_quota() {
    run(async || {
        let mut site = Site::start(1, Vec::new()).await;
        let [mut steady, mut lost] = ["steady", "lost"].map(|name| site.join(name, ""));
        site.receives(&mut lost, "orders:lost").await;
        site.receives(&mut steady, "orders:steady").await;
        drop(lost);
        site.operator.run("peat-gateway snapshot save night.snapshot");
        site.json("certificate revoke lost --formation field --yes");
        site.until("document list field", |all| all.to_string().contains("revocations:")).await;
        steady.switch_off();
        for (directory, obstacle) in [
            ("ignored", "formation policy set field revocations --ignore --yes --org acme"),
            ("full", "org update acme --max-documents-per-formation 1"),
        ] {
            restore_without_log(&mut site, directory).await;
            site.operator.run(&format!(
                "peat-gateway {obstacle}; peat-gateway cluster release --force --yes"
            ));
            let _steady = site.join("steady", "");
            site.until("certificate get lost --formation field", |one| one["revoked"] == true)
                .await;
            assert!(!site.has("revocations:"));
        }
    });
}

#[test]
fn a_replay_leaves_a_node_id_alone_whose_revocation_an_operator_has_lifted() {
    run(async || {
        let backups = tempfile::tempdir().unwrap();
        let mut site =
            Site::start(1, vec![("PEAT_BACKUP_DIR", text(backups.path()).to_owned())]).await;
        let sizes = || {
            let files =
                fs::read_dir(backups.path().join(".recovery")).into_iter().flatten().flatten();
            let logs = files.filter(|file| file.path().extension().is_some_and(|one| one == "log"));
            Vec::from_iter(logs.filter_map(|file| Some(file.metadata().ok()?.len())))
        };
        let wait_sizes = async |is_wanted: &dyn Fn(&[u64]) -> bool| {
            let check =
                || std::future::ready(Some(sizes()).filter(|all| is_wanted(all)).ok_or_else(sizes));
            wait_for("the log", TIMEOUT, check).await.iter().sum::<u64>()
        };
        wait_sizes(&|all| all.len() == 1).await;
        site.operator.run("peat-gateway snapshot save night.snapshot");
        restore(&mut site, "first").await;
        site.operator.run("peat-gateway cluster release --yes");
        let empty = wait_sizes(&|all| all.len() == 2).await;
        site.json("certificate revoke unknown --formation field --yes");
        let revoked = wait_sizes(&|all| all.iter().sum::<u64>() > empty).await;
        site.json("certificate certify unknown --formation field");
        wait_sizes(&|all| all.iter().sum::<u64>() < revoked).await;

        site.operator.run("rm night.snapshot; peat-gateway snapshot save night.snapshot");
        restore(&mut site, "second").await;
        site.operator.run("peat-gateway cluster release --yes");
        assert_eq!(site.json("certificate get unknown --formation field")["revoked"], false);
    });
}
