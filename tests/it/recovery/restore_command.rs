//! The commands that save and restore a snapshot change nothing if they are killed, or given unusable input.

use std::path::Path;
use std::time::Duration;

use serde_json::json;

use super::TIMEOUT;
use crate::backup::one_node_on;
use crate::support::cli::{self, run, text};
use crate::support::cluster::{Cluster, KEK, command};
use crate::support::random::seeded_rng;
use crate::support::{self, wait_for};

#[test]
fn a_killed_restore_leaves_no_partial_cluster_and_can_be_rerun() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut rng = seeded_rng("killed restores");
        let folder = tempfile::tempdir().expect("a folder");
        let mut cluster = Cluster::start(1).await;
        let any = cluster.any();
        for number in 0..50 {
            let name = "x".repeat(1_000);
            let body = json!({ "org_id": format!("org-{number}"), "display_name": name });
            any.create("/orgs", &body).await;
        }
        let file = folder.path().join("a.snapshot");
        let url = cluster.nodes[0].url();
        assert_eq!(run(&["snapshot", "save", text(&file), "--url", &url]).code, 0);
        cluster.nodes[0].kill();
        let mut interrupted = 0;
        for round in 0..8 {
            let data = folder.path().join(format!("restored-{round}"));
            let mut restoring = command();
            restoring.args(["snapshot", "restore", text(&file), "--data-dir", text(&data)]);
            restoring.stdout(std::process::Stdio::null()).stderr(std::process::Stdio::null());
            let mut child = restoring.spawn().expect("the restore starts");
            // The marker file exists while the restore runs. On a busy machine, a round may miss it.
            while !data.join("UNFINISHED").exists() && matches!(child.try_wait(), Ok(None)) {
                std::thread::yield_now();
            }
            std::thread::sleep(Duration::from_micros(round * rng.u64(0..10_000)));
            child.kill().expect("it can be killed");
            let ended = child.wait().expect("the restore exits");
            assert!(matches!(ended.code(), None | Some(0)), "round {round}: {ended}");
            if data.join("UNFINISHED").exists() {
                interrupted += 1;
                let mut node = one_node_on(&data);
                node.start_all();
                let status = node.nodes[0].wait_exit(TIMEOUT).await;
                assert_eq!(status.code(), Some(1));
                let log = node.nodes[0].log_tail();
                assert!(log.contains("run `peat-gateway snapshot restore` on it again"), "{log}");
            }
            if data.join("UNFINISHED").exists() || !data.join("FORMAT").exists() {
                let again = run(&["snapshot", "restore", text(&file), "--data-dir", text(&data)]);
                assert_eq!(again.code, 0, "round {round}: {again:?}");
            }
            let mut node = one_node_on(&data);
            node.start_all();
            node.wait_ready().await;
            let api = node.any();
            let orgs = wait_for("orgs", TIMEOUT, || api.get_json("/orgs?limit=1000")).await;
            assert_eq!(orgs.as_array().map(Vec::len), Some(50));
        }
        println!("{interrupted} of 8 restores were interrupted");
        assert!(interrupted > 0, "no restore was interrupted");
    });
}

#[test]
fn the_commands_reject_unusable_input_and_change_nothing() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let folder = tempfile::tempdir().expect("a folder");
        let cluster = Cluster::start(1).await;
        let url = cluster.nodes[0].url();
        let file = folder.path().join("a.snapshot");
        let mut save = command();
        save.args(["snapshot", "save", text(&file), "--url", &url, "--token", "wrong"]);
        assert!(cli::finish(save).failed(5).contains("unauthenticated"));
        assert!(!file.exists());
        assert_eq!(run(&["snapshot", "save", text(&file), "--url", "http://127.0.0.1:9"]).code, 6);
        let nowhere = folder.path().join("none/a.snapshot");
        let stderr = run(&["snapshot", "save", text(&nowhere), "--url", &url]).failed(1);
        assert!(stderr.contains("could not write"), "{stderr}");
        assert_eq!(run(&["snapshot", "save", text(&file), "--url", &url]).code, 0);
        assert!(run(&["snapshot", "inspect", text(&file)]).stdout.contains("audit_head"));

        let mut bytes = std::fs::read(&file).expect("the snapshot");
        let middle = (128 << 10) + 100;
        bytes[middle] ^= 1;
        let corrupt = folder.path().join("damaged.snapshot");
        std::fs::write(&corrupt, &bytes).expect("a file");
        assert!(run(&["snapshot", "inspect", text(&corrupt)]).failed(4).contains("corrupt"));
        let data = folder.path().join("data");
        let restore = |file: &Path, data: &Path| {
            run(&["snapshot", "restore", text(file), "--data-dir", text(data)])
        };
        assert!(restore(&corrupt, &data).failed(4).contains("corrupt"));
        assert!(!data.exists(), "a rejected restore creates nothing");
        let used = restore(&file, &cluster.nodes[0].data).failed(4);
        assert!(used.contains("another process is using it"), "{used}");
        let none = run(&["cluster", "recover", "--data-dir", text(&data)]).failed(4);
        assert!(none.contains("data directory") && none.contains("does not exist"), "{none}");
        assert_eq!(run(&["snapshot", "restore", text(&file)]).code, 2);

        // Folders that have the names of temporary ones used to be emptied.
        let theirs = [data.join("new/old.snapshot"), data.join("download/old.snapshot")];
        for path in &theirs {
            std::fs::create_dir_all(path.parent().expect("a folder")).expect("a folder");
            std::fs::write(path, "mine").expect("a file");
        }
        assert!(restore(&file, &data).failed(4).contains("it contains new"));
        std::fs::write(&corrupt, "PBAK, the start of an encrypted backup").expect("a file");
        let mut decrypt = command();
        decrypt.args(["snapshot", "restore", text(&corrupt), "--data-dir", text(&data)]);
        decrypt.env("PEAT_KEK", KEK);
        assert!(cli::finish(decrypt).failed(1).contains("could not read the backup"));
        assert!(theirs.iter().all(|path| path.exists()));
    });
}

#[test]
fn without_a_configuration_the_offline_commands_ask_for_their_paths() {
    let home = tempfile::tempdir().expect("a directory");
    let config = home.path().join("config.toml");
    std::fs::write(&config, "").expect("a file");
    for (line, missing) in [
        ("snapshot restore night.snapshot", "--data-dir"),
        ("cluster recover", "--data-dir"),
        ("snapshot inspect", "backup.dir"),
    ] {
        let options = ["--config", text(&config)];
        let error = run(&Vec::from_iter(line.split(' ').chain(options))).failed(2);
        assert!(error.contains(missing), "{line}: {error}");
    }
}
