//! A cluster whose state may be older than its recovery log replays what it lacks, or says that it can't (INV-19).

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use serde_json::Value;

use super::{Site, TIMEOUT, run};
use crate::support::cli::text;
use crate::support::cluster::KEK;
use crate::support::wait_for;

const NEW_KEK: &str = "00112233445566778899aabbccddeeff00112233445566778899aabbccddeeff";

/// A single node with the device `lost`, and a directory for its backups.
struct Scene {
    site: Site,
    backups: PathBuf,
    _directory: tempfile::TempDir,
}

impl Scene {
    async fn start() -> Self {
        let directory = tempfile::tempdir().expect("a directory");
        let backups = directory.path().join("backups");
        let site = Site::start(1, vec![("PEAT_BACKUP_DIR", text(&backups).to_owned())]).await;
        site.json("certificate certify lost --formation field");
        let scene = Self { site, backups, _directory: directory };
        scene.wait_logs(|logs| logs.len() == 1).await;
        scene
    }

    fn shell(&self, commands: &str) {
        let data = text(&self.site.cluster.nodes[0].data);
        let backups = text(&self.backups);
        self.site.operator.run(&format!("data={data}; backups={backups}; {commands}"));
    }

    async fn restart(&mut self, while_stopped: &str) {
        self.site.cluster.nodes[0].kill();
        self.shell(while_stopped);
        self.site.cluster.start_all();
        self.site.cluster.wait_ready().await;
    }

    /// Replaces the node with a restore of `night.snapshot`.
    async fn restore(&mut self) {
        self.restart("rm -r $data; peat-gateway snapshot restore night.snapshot --data-dir $data")
            .await;
    }

    /// Returns the content of each file of the log, by name.
    fn logs(&self) -> BTreeMap<String, Vec<u8>> {
        let files = fs::read_dir(self.backups.join(".recovery")).into_iter().flatten().flatten();
        let read = |file: fs::DirEntry| {
            let name = file.file_name().into_string().ok().filter(|one| one.ends_with(".log"))?;
            Some((name, fs::read(file.path()).ok()?))
        };
        files.filter_map(read).collect()
    }

    async fn wait_logs(&self, condition: impl Fn(&BTreeMap<String, Vec<u8>>) -> bool) {
        let check = || std::future::ready(condition(&self.logs()).then_some(()).ok_or("no change"));
        wait_for("the log", TIMEOUT, check).await;
    }

    /// Runs a command that adds one record, and waits until the log has it.
    async fn log(&self, command: &str) {
        let size = |logs: &BTreeMap<String, Vec<u8>>| logs.values().map(Vec::len).sum::<usize>();
        let before = size(&self.logs());
        self.site.json(command);
        self.wait_logs(|logs| size(logs) > before).await;
    }

    async fn revoke(&self) {
        self.log("certificate revoke lost --formation field --yes").await;
    }

    fn is_revoked(&self) -> bool {
        self.site.json("certificate get lost --formation field")["revoked"] == true
    }

    async fn wait_revoked(&self) {
        self.site
            .until("certificate get lost --formation field", |one| one["revoked"] == true)
            .await;
    }

    fn secret(&self) -> Value {
        self.site.json("formation credentials field")["shared_key"].clone()
    }

    /// Waits until `/health` has the problem `recovery_log` with a text, or doesn't have it at all.
    async fn wait_problem(&self, expected: Option<&str>) {
        wait_for("the problem", TIMEOUT, || async {
            let health = self.site.cluster.api(0).get("/health").await?.body;
            let is_expected = match expected {
                Some(text) => health.contains("recovery_log") && health.contains(text),
                None => !health.contains("recovery_log"),
            };
            if is_expected { Ok(()) } else { Err(health) }
        })
        .await;
    }

    fn assert_release_is_blocked(&self, reason: &str) {
        for option in ["--dry-run", "--yes"] {
            let output = self.site.cli(&format!("cluster release {option}"));
            assert!(output.code == 4 && output.stderr.contains(reason), "{option}: {output:?}");
        }
    }
}

const RECOVER: &str = r#"rm -r $data; cp -a image $data
    hash=$(peat-gateway cluster recover --data-dir $data -o json | sed -n 's/.*"kept_hash": "\(............\).*/\1/p')
    peat-gateway cluster recover --data-dir $data --keep-unconfirmed-entries --i-accept-data-loss=$hash"#;

#[test]
fn a_recovered_cluster_replays_the_log_or_reports_that_it_is_missing() {
    run(async || {
        let mut scene = Scene::start().await;
        scene.site.cluster.nodes[0].stop();
        scene.restart("cp -a $data image").await;
        scene.revoke().await;

        scene.restart(&format!("mv $backups/.recovery kept; {RECOVER}")).await;
        scene.wait_problem(Some("there is no log of cluster")).await;
        assert!(!scene.is_revoked());
        scene.site.operator.run("peat-gateway cluster release --force --yes");
        scene.wait_problem(None).await;
        assert!(scene.site.json("audit list").to_string().contains("force_release"));

        scene
            .restart(&format!(
                "rm -rf $backups; mkdir $backups; mv kept $backups/.recovery; {RECOVER}"
            ))
            .await;
        scene.wait_revoked().await;
        scene.wait_problem(None).await;
        assert!(scene.site.cli("cluster status").stdout.contains("recovery log: read up to 2"));
    });
}

#[test]
fn a_node_with_an_older_disk_image_serves_and_replays_its_log_once_that_is_readable() {
    run(async || {
        let mut scene = Scene::start().await;
        scene.restart("cp -a $data image").await;
        scene.shell("for n in $(seq 20); do peat-gateway org update acme --display-name $n; done");
        scene.log("formation rotate field --emergency --yes").await;
        scene.revoke().await;
        let rotated = scene.secret();

        scene.restart("rm -r $data; mv image $data; mv $backups away; touch $backups").await;
        scene.wait_problem(Some("could not replay")).await;
        assert!(!scene.is_revoked());
        scene.shell("rm $backups; mv away $backups");
        scene.wait_revoked().await;
        scene.wait_problem(None).await;
        assert_eq!(scene.secret(), rotated);

        // The next rotation has a lower log index than the replayed one had, and must still win.
        let old_logs = scene.logs();
        scene.site.json("formation rotate field --emergency --yes");
        let latest = scene.secret();
        scene.site.cluster.nodes[0].kill();
        for (name, content) in old_logs {
            fs::write(scene.backups.join(".recovery").join(name), content).unwrap();
        }
        scene.restart(":").await;
        let has_read = || {
            let status = scene.site.cli("cluster status").stdout;
            std::future::ready(if status.contains("read up to") { Ok(()) } else { Err(status) })
        };
        wait_for("the replay", TIMEOUT, has_read).await;
        assert!(scene.secret() == latest && latest != rotated);
    });
}

#[test]
fn a_standby_is_released_only_with_the_latest_log_of_every_destination() {
    run(async || {
        let mut scene = Scene::start().await;
        scene.shell("peat-gateway snapshot save night.snapshot");
        scene
            .restart(
                "mv $data original; peat-gateway snapshot restore night.snapshot --data-dir $data",
            )
            .await;
        scene.site.operator.run("peat-gateway cluster release --dry-run");

        // The original continues with another destination, which only the standby's settings name.
        scene.backups.set_file_name("new");
        scene.site.cluster.set("PEAT_BACKUP_DIR", text(&scene.backups));
        scene.restart("mv $data standby; mv original $data").await;
        scene.wait_logs(|logs| logs.len() == 1).await;
        scene.revoke().await;

        scene.restart("rm -r $data; mv standby $data; mv $backups away; touch $backups").await;
        scene.wait_problem(Some("could not replay")).await;
        scene.assert_release_is_blocked(text(&scene.backups));
        scene.site.operator.run("peat-gateway cluster release --dry-run --force");
        scene.shell("rm $backups; mv away $backups; peat-gateway cluster release --yes");
        assert!(scene.is_revoked());

        // The time that it spent beside the original doesn't make it a rehearsal.
        scene.wait_logs(|logs| logs.len() == 2).await;
        scene.log("formation rotate field --emergency --yes").await;
        let rotated = scene.secret();
        scene.restore().await;
        scene.site.operator.run("peat-gateway cluster release --yes");
        assert_eq!(scene.secret(), rotated);
        scene.wait_problem(None).await;
    });
}

#[test]
fn another_clusters_log_is_a_problem_and_only_an_operator_has_it_replayed() {
    run(async || {
        let mut scene = Scene::start().await;
        scene.shell("peat-gateway snapshot save night.snapshot");
        scene
            .restart(
                "mv $data original; peat-gateway snapshot restore night.snapshot --data-dir $data",
            )
            .await;
        scene.site.operator.run("peat-gateway cluster release --yes");
        scene.wait_logs(|logs| logs.len() == 2).await;
        scene.revoke().await;

        let before = scene.logs();
        scene.restart("rm -r $data; mv original $data").await;
        scene.wait_problem(Some("isn't a predecessor")).await;
        scene.wait_logs(|logs| *logs != before).await;
        assert!(!scene.is_revoked());

        scene.restore().await;
        scene.assert_release_is_blocked("--replay-ambiguous-logs");
        assert!(!scene.is_revoked());
        scene.site.operator.run("peat-gateway cluster release --replay-ambiguous-logs --yes");
        assert!(scene.is_revoked());
        scene.wait_problem(None).await;
    });
}

#[test]
fn the_log_follows_a_cleanup_and_a_key_rotation_and_ignores_foreign_files() {
    run(async || {
        let mut scene = Scene::start().await;
        scene.shell("rm -r $backups/.recovery; peat-gateway cluster backups --now");
        scene.wait_logs(|logs| logs.len() == 1).await;
        scene.shell("rm -r $backups/.recovery");
        scene.wait_logs(|logs| logs.len() == 1).await;
        let name = scene.logs().into_keys().next().unwrap();
        let cluster = name.rsplit_once('-').unwrap().0;
        // A former node's file keeps the old key.
        scene.shell(&format!("cd $backups/.recovery; cp {name} {cluster}-{:016x}.log", 1));

        scene.site.cluster.set("PEAT_KEK", NEW_KEK);
        scene.site.cluster.set("PEAT_KEK_PREVIOUS", KEK);
        scene.restart(":").await;
        scene.shell("until peat-gateway keys rotate; do sleep 0.2; done");
        scene.shell("peat-gateway snapshot save night.snapshot");
        scene.shell(&format!(
            "cd $backups/.recovery; echo text | tee notes.txt {name}.bak > {cluster}-notes.log; mkdir {cluster}-{:016x}.log",
            2
        ));

        scene.site.cluster.nodes[0].unset("PEAT_KEK_PREVIOUS");
        scene.restore().await;
        scene.site.operator.run("peat-gateway cluster release --yes");
        scene.wait_problem(None).await;
    });
}

#[test]
fn a_restore_keeps_the_latest_outbound_list() {
    run(async || {
        let mut scene = Scene::start().await;
        let list = |scene: &Scene| {
            scene.site.cli("cluster settings -o json").json()["outbound_allow"].to_string()
        };
        let before = scene.logs();
        scene.shell("peat-gateway cluster settings --outbound-allow 127.0.0.0/8");
        scene.wait_logs(|logs| *logs != before).await;
        scene.shell("peat-gateway snapshot save night.snapshot");
        let before = scene.logs();
        scene.shell("peat-gateway cluster settings --outbound-allow 127.0.0.2");
        scene.wait_logs(|logs| *logs != before).await;
        scene.restore().await;
        assert_eq!(list(&scene), r#"["127.0.0.2"]"#);

        // An operator has the last word.
        scene.shell("peat-gateway cluster settings --outbound-allow 127.0.0.3");
        scene.shell("peat-gateway cluster release --yes");
        scene.restart(":").await;
        assert_eq!(list(&scene), r#"["127.0.0.3"]"#);
    });
}

/// The setting is rejected unless this is the FIPS build.
#[cfg(feature = "fips")]
#[test]
fn a_restore_keeps_the_fips_requirement_and_reports_the_older_keys() {
    run(async || {
        let mut scene = Scene::start().await;
        scene.shell("peat-gateway snapshot save night.snapshot");
        let before = scene.logs();
        scene.shell("peat-gateway cluster settings --require-fips true");
        scene.wait_logs(|logs| *logs != before).await;
        scene.restore().await;
        scene.shell("peat-gateway cluster release --yes");
        let settings = scene.site.cli("cluster settings -o json").json();
        assert_eq!(settings["require_fips"], true);

        let reports = |text: &'static str| move |all: &Value| all.to_string().contains(text);
        scene.site.until("problems", reports("authorities of formations")).await;
        scene.site.json("formation rotate field --secret --authority --emergency --yes");
        scene.site.until("problems", |all| !reports("of formations")(all)).await;

        // An operator has the last word.
        scene.shell("peat-gateway cluster settings --require-fips false");
        scene.restart(":").await;
        scene.shell("peat-gateway cluster backups --now");
        assert_eq!(scene.site.cli("cluster settings -o json").json()["require_fips"], false);
    });
}
