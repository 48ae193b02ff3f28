//! Real processes on disks that stall, fill up or corrupt data (INV-1, INV-10, INV-11).

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use fastrand::Rng;
use reqwest::Method;
use serde_json::{Value, json};

use crate::support::cluster::{self, ADMIN_TOKEN, Cluster};
use crate::support::disks::{self, Disk, FileSystem};
use crate::support::load::Load;
use crate::support::random::seeded_rng;
use crate::support::{self, not_run, wait_for};

/// Number of concurrent writers while the disks fail.
const WRITERS: usize = 8;
/// Timeout for any state change.
const TIMEOUT: Duration = Duration::from_secs(60);
/// A sync delay that simulates a hung disk.
const STUCK: Duration = Duration::from_secs(60);
/// A sync delay that makes a node slow, but stays below the stall threshold.
const SLOW: Duration = Duration::from_millis(1_500);
/// Number of sequential writes while one node is slow.
const SERIAL_WRITES: u32 = 100;
/// Size of the disks that fill up, in MiB. Each fits a write-ahead log and little else.
const SMALL_DISK_MIB: u64 = 768;

/// Delays every sync of a process until dropped.
struct DelayedSyncs(Child);

impl DelayedSyncs {
    /// Returns once strace has attached to all of the process's current threads.
    async fn of(pid: u32, by: Duration) -> Self {
        let threads = std::fs::read_dir(format!("/proc/{pid}/task")).expect("the node runs");
        let threads: Vec<_> = threads.flatten().map(|thread| thread.path()).collect();
        let delay = format!("inject=fdatasync,fsync:delay_enter={}ms", by.as_millis());
        let child = Command::new("strace")
            .args(["-f", "-q", "-o", "/dev/null", "-p", &pid.to_string()])
            .args(["-e", "trace=fdatasync,fsync"])
            .args(["-e", &delay])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .spawn();
        let syncs = Self(child.expect("strace starts"));
        wait_for("strace to attach", TIMEOUT, || std::future::ready(all_traced(&threads))).await;
        syncs
    }
}

fn all_traced(threads: &[PathBuf]) -> Result<(), String> {
    for thread in threads {
        // A thread that has exited in the meantime has no status.
        let status = std::fs::read_to_string(thread.join("status")).unwrap_or_default();
        if status.contains("TracerPid:\t0\n") {
            return Err(format!("{} has no tracer", thread.display()));
        }
    }
    Ok(())
}

impl Drop for DelayedSyncs {
    fn drop(&mut self) {
        // On SIGTERM, strace detaches from the node.
        let pid = rustix::process::Pid::from_raw(self.0.id() as i32).expect("a process id");
        rustix::process::kill_process(pid, rustix::process::Signal::TERM).ok();
        self.0.wait().ok();
    }
}

/// Checks whether strace can attach to a process on this machine.
fn strace_available() -> Result<(), String> {
    let mut probe = Command::new("sleep").arg("30").spawn().map_err(|error| error.to_string())?;
    let attached = Command::new("timeout")
        .args(["1", "strace", "-q", "-o", "/dev/null", "-p", &probe.id().to_string()])
        .output();
    probe.kill().ok();
    probe.wait().ok();
    let output = attached.map_err(|error| format!("strace: {error}"))?;
    let message = String::from_utf8_lossy(&output.stderr).trim().to_owned();
    // Exit code 124 means that strace stayed attached until the timeout.
    match output.status.code() {
        Some(124) => Ok(()),
        _ => Err(format!("strace can't attach: {message}")),
    }
}

/// Returns the alarms of the named node, as reported by another node.
fn alarms(cluster: &Value, name: &str) -> Vec<String> {
    let nodes = cluster["nodes"].as_array().cloned().unwrap_or_default();
    let node = nodes.into_iter().find(|node| node["name"] == name).unwrap_or(Value::Null);
    let alarms = node["alarms"].as_array().cloned().unwrap_or_default();
    alarms.iter().filter_map(|alarm| alarm["code"].as_str().map(str::to_owned)).collect()
}

async fn progress(load: &Load, what: &str) {
    let goal = load.acknowledged() + 20;
    wait_for(what, TIMEOUT, || async {
        match load.acknowledged() {
            now if now >= goal => Ok(()),
            now => Err(format!("{now} of {goal}")),
        }
    })
    .await;
}

#[test]
fn leader_whose_disk_stalls_steps_down_and_recovers_automatically() {
    if let Err(reason) = strace_available() {
        not_run("a leader whose disk stalls", &reason);
        return;
    }
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut cluster = Cluster::prepare(3);
        cluster.set("PEAT_DISK_STALL_MS", "1000");
        cluster.start_all();
        cluster.wait_ready().await;
        let load = Load::start(&cluster.any(), WRITERS).await;
        let stuck = cluster.leader().await;
        let api = cluster.api(stuck);
        let others = cluster.api((stuck + 1) % 3);
        let pid = cluster.nodes[stuck].pid().expect("it runs");
        let syncs = DelayedSyncs::of(pid, STUCK).await;
        let name = format!("node-{}", stuck + 1);
        wait_for("the node to report its stalled disk", TIMEOUT, || async {
            let response = api.get("/readyz").await?;
            let message = response.json()["detail"].as_str().unwrap_or_default().to_owned();
            match (response.status, message.contains("a sync of the data directory")) {
                (503, true) => Ok(()),
                _ => Err(format!("{response:?}")),
            }
        })
        .await;
        wait_for("a new leader that reports the alarm", TIMEOUT, || async {
            let seen = others.get_json("/cluster").await?;
            let address = cluster.nodes[stuck].url();
            let nodes = seen["nodes"].as_array().cloned().unwrap_or_default();
            let leads = nodes
                .iter()
                .any(|node| node["role"] == "leader" && node["address"] != address.as_str());
            if leads && alarms(&seen, &name) == ["disk_stalled"] {
                Ok(())
            } else {
                Err(format!("{seen}"))
            }
        })
        .await;
        let livez = api.get("/livez").await.expect("the process responds");
        assert_eq!(livez.status, 200, "a restart wouldn't help yet: {livez:?}");
        let metrics = api.get("/metrics").await.expect("the process responds").body;
        assert!(metrics.contains("\npeat_storage_stalled 1\n"), "{metrics}");
        progress(&load, "writes without the stalled node").await;
        drop(syncs);
        cluster.wait_ready().await;
        progress(&load, "writes with the recovered node").await;
        load.check(&cluster.any()).await;
        load.stop().await;
        cluster.wait_equal().await;
        let metrics = api.get("/metrics").await.expect("the process responds").body;
        assert!(metrics.contains("\npeat_storage_stalled 0\n"), "{metrics}");
        assert!(metrics.contains("peat_storage_sync_seconds_bucket{le=\"0.01\"}"), "{metrics}");
    });
}

#[test]
fn slow_follower_delays_no_write_and_catches_up() {
    if let Err(reason) = strace_available() {
        not_run("a slow follower", &reason);
        return;
    }
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let cluster = Cluster::start_relaxed(3).await;
        let leader = cluster.leader().await;
        let api = cluster.api(leader);
        api.create("/orgs", &json!({ "org_id": "acme", "display_name": "0" })).await;
        let slow = (leader + 1) % 3;
        let pid = cluster.nodes[slow].pid().expect("it runs");
        let syncs = DelayedSyncs::of(pid, SLOW).await;
        let begun = std::time::Instant::now();
        let mut last = 0;
        for number in 1..=SERIAL_WRITES {
            let body = json!({ "display_name": number.to_string() });
            last = wait_for("a write", TIMEOUT, || async {
                let response = api.send(Method::PATCH, "/orgs/acme", Some(&body), &[]).await?;
                let index =
                    response.header("x-peat-index").and_then(|text| text.parse::<u64>().ok());
                let index = index.filter(|_| response.status == 200);
                index.ok_or_else(|| format!("{response:?}"))
            })
            .await;
        }
        // Had every write waited for the slow disk, the writes would have taken twice this limit.
        let took = begun.elapsed();
        assert!(took < SLOW * SERIAL_WRITES / 2, "{SERIAL_WRITES} writes took {took:?}");
        let synced = matched_of(&api.read("/cluster").await, slow);
        println!("{SERIAL_WRITES} writes took {took:?}, up to {last}; the slow node has {synced}");
        assert!(synced < last, "the node was not slow: it already has {synced} of {last}");
        drop(syncs);
        cluster.wait_equal().await;
        // The follower applies entries that were committed without it before the leader learns of its
        // last sync.
        wait_for("the leader to see the follower's progress", TIMEOUT, || async {
            let matched = matched_of(&api.get_json("/cluster").await?, slow);
            if matched >= last { Ok(()) } else { Err(format!("{matched} of {last}")) }
        })
        .await;
    });
}

/// Returns a node's matched index, as seen by the leader.
fn matched_of(cluster: &Value, node: usize) -> u64 {
    let name = format!("node-{}", node + 1);
    let nodes = cluster["nodes"].as_array().expect("nodes");
    let row = nodes.iter().find(|row| row["name"] == name.as_str()).expect("the node");
    row["matched_index"].as_u64().unwrap_or(0)
}

struct SmallDisks {
    cluster: Cluster,
    disks: Vec<Disk>,
    _mounts: tempfile::TempDir,
}

impl SmallDisks {
    /// Prepares three nodes, each on its own small disk.
    fn prepare() -> Self {
        let mounts = tempfile::tempdir().expect("a temporary directory");
        let disks = (1..=3)
            .map(|number| {
                let name = format!("disk-{number}");
                Disk::make_sized(mounts.path(), &name, FileSystem::Ext4, SMALL_DISK_MIB)
                    .expect("a disk")
            })
            .collect();
        let cluster = Cluster::prepare_with(3, |_, number| {
            mounts.path().join(format!("disk-{number}")).join("data")
        });
        Self { cluster, disks, _mounts: mounts }
    }
}

#[test]
fn writes_are_rejected_while_the_disks_are_nearly_full_and_accepted_again_afterwards() {
    if let Err(reason) = disks::available(FileSystem::Ext4) {
        not_run("nearly full disks", &reason);
        return;
    }
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut small = SmallDisks::prepare();
        small.cluster.start_all();
        small.cluster.wait_ready().await;
        let any = small.cluster.any();
        any.create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
        // Excluding the file system's reserved blocks, 5% of the usable space is about 35 MiB.
        small.disks.iter().for_each(|disk| disk.fill_up_to(20));
        let body = json!({ "display_name": "Larger" });
        for node in 0..3 {
            let api = small.cluster.api(node);
            let rejected = wait_for("a rejection for lack of space", TIMEOUT, || async {
                let response = api.send(Method::PATCH, "/orgs/acme", Some(&body), &[]).await?;
                if response.status == 507 { Ok(response) } else { Err(format!("{response:?}")) }
            })
            .await;
            assert_eq!(rejected.json()["code"], "no_space", "{rejected:?}");
            assert!(rejected.header("retry-after").is_some(), "{rejected:?}");
            let org = api.read("/orgs/acme").await;
            assert!(org["display_name"].is_string());
        }
        // Two full disks are enough to reject writes, so the third node may not have checked its disk yet.
        wait_for("the alarm of each node", TIMEOUT, || async {
            let seen = any.get_json("/cluster").await?;
            let short = |number| alarms(&seen, &format!("node-{number}"));
            let all = (1..=3).all(|number| short(number).contains(&"no_space".to_owned()));
            if all { Ok(()) } else { Err(format!("{seen}")) }
        })
        .await;
        let shown = client(&small.cluster, &["cluster", "status"]);
        assert!(shown.contains("no_space") && shown.contains("MiB free"), "{shown}");
        small.disks.iter().for_each(Disk::free);
        wait_for("a write", TIMEOUT, || async {
            let response = any.send(Method::PATCH, "/orgs/acme", Some(&body), &[]).await?;
            if response.status == 200 { Ok(()) } else { Err(format!("{response:?}")) }
        })
        .await;
        small.cluster.wait_ready().await;
        let ballast = small.disks[0].mount.join("data/ballast");
        wait_for("the ballast", TIMEOUT, || async { ballast.metadata().map(drop) }).await;
        small.cluster.wait_equal().await;
        drop(small.cluster);
    });
}

#[test]
fn node_whose_sst_files_have_flipped_bits_serves_nothing_and_loses_nothing() {
    let _exclusive = support::exclusive();
    support::runtime().block_on(async {
        let mut rng = seeded_rng("flipped bits");
        let mut cluster = Cluster::prepare(3);
        cluster.set("PEAT_SCRUB_INTERVAL_S", "1");
        cluster.start_all();
        cluster.wait_ready().await;
        let load = Load::start(&cluster.any(), WRITERS).await;
        progress(&load, "writes").await;
        let corrupt = rng.usize(0..3);
        // A graceful shutdown flushes the memtables to SST files.
        cluster.nodes[corrupt].stop();
        let flipped = flip_tables(&cluster.nodes[corrupt].data.join("db"), &mut rng);
        println!("{flipped} bits flipped in the SST files of node {}", corrupt + 1);
        cluster.nodes[corrupt].start();
        // The node detects the corruption either at startup or on a later read.
        let api = cluster.api(corrupt);
        let rejected = wait_for("the corruption to be detected", TIMEOUT, || async {
            match api.get("/readyz").await {
                Ok(response)
                    if response.json()["detail"].to_string().contains("remove this node") =>
                {
                    Ok(true)
                }
                Ok(response) => Err(format!("{response:?}")),
                Err(_) if log_of(&cluster, corrupt).contains("remove") => Ok(false),
                Err(error) => Err(error),
            }
        })
        .await;
        if rejected {
            for path in ["/orgs", "/orgs?consistency=stale"] {
                let response = api.get(path).await.expect("the process responds");
                assert_eq!(response.status, 503, "{response:?}");
                assert_eq!(response.json()["code"], "out_of_service", "{response:?}");
            }
            cluster.nodes[corrupt].kill();
            cluster.nodes[corrupt].start();
        }
        let status = cluster.nodes[corrupt].wait_exit(TIMEOUT).await;
        assert!(!status.success(), "{status:?}");
        assert!(log_of(&cluster, corrupt).contains("remove"), "{}", log_of(&cluster, corrupt));
        progress(&load, "writes without the corrupt node").await;
        load.check(&cluster.any()).await;
        load.stop().await;
    });
}

#[test]
fn scrub_finds_a_bad_block_whose_good_copy_is_cached() {
    if let Err(reason) = disks::available(FileSystem::Ext4) {
        not_run("a bad block behind the page cache", &reason);
        return;
    }
    support::runtime().block_on(async {
        let root = tempfile::tempdir().expect("a temporary directory");
        let disk = Disk::make(root.path(), "disk", FileSystem::Ext4).expect("a disk");
        let mut cluster = Cluster::prepare_with(1, |_, _| disk.mount.join("data"));
        cluster.relax_timeouts();
        cluster.set("PEAT_SCRUB_INTERVAL_S", "1");
        cluster.start_all();
        cluster.any().create("/orgs", &json!({ "org_id": "acme", "display_name": "Acme" })).await;
        // A graceful shutdown flushes the memtables to SST files.
        cluster.nodes[0].stop();
        cluster.start_all();
        cluster.wait_ready().await;
        let data = &cluster.nodes[0].data;
        let files = std::fs::read_dir(data.join("db")).expect("the database").flatten();
        for path in files.map(|file| file.path()) {
            if path.extension().is_some_and(|extension| extension == "sst") {
                disk.corrupt_behind_the_cache(&path);
            }
        }
        let marker = data.join("OUT-OF-SERVICE");
        wait_for("the scrub to find it", TIMEOUT, || async { marker.metadata().map(drop) }).await;
        drop(cluster);
    });
}

fn log_of(cluster: &Cluster, node: usize) -> String {
    cluster.nodes[node].log_tail()
}

/// Flips one bit in every 4 KiB of every SST file, so that whichever block is read first is corrupt.
fn flip_tables(database: &Path, rng: &mut Rng) -> u64 {
    let mut flipped = 0;
    let tables: Vec<PathBuf> = std::fs::read_dir(database)
        .expect("the database is there")
        .map(|entry| entry.expect("an entry").path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "sst"))
        .collect();
    assert!(!tables.is_empty(), "there are no SST files");
    for table in tables {
        let mut bytes = std::fs::read(&table).expect("readable");
        for block in bytes.chunks_mut(4096) {
            let at = rng.usize(0..block.len());
            block[at] ^= 1 << rng.u64(0..8);
            flipped += 1;
        }
        std::fs::write(&table, bytes).expect("writable");
    }
    flipped
}

/// Runs a client command against the first node and returns its output.
fn client(cluster: &Cluster, arguments: &[&str]) -> String {
    let output = cluster::command()
        .args(arguments)
        .env("PEAT_URL", cluster.nodes[0].url())
        .env("PEAT_ADMIN_TOKEN", ADMIN_TOKEN)
        .output()
        .expect("the client runs");
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    text
}

#[test]
fn page_on_disks_runs_as_written() {
    let directory = tempfile::tempdir().expect("a directory");
    support::runbook::run_page_in("alarms.md", directory.path(), &[]);
}
