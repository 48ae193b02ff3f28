//! A follower that has fallen behind the purged log receives a snapshot, and crashes while installing it.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use serde_json::json;

use super::{TIMEOUT, finish, leader_of, other, scenario, start, status_of};
use crate::support::api::{Api, WriteOutcome};
use crate::support::cluster::Cluster;
use crate::support::random::seeded_rng;
use crate::support::registers::Registers;
use crate::support::wait_for;

/// Log entries that the leader retains before a snapshot. The follower must lag by more than this.
const ENTRIES_KEPT: u64 = 1_000;
/// Entries between two snapshots.
const SNAPSHOT_ENTRIES: u64 = 200;
/// Writers that fill the log.
const FILLERS: usize = 64;
/// Number of times the follower is killed while catching up.
const KILLS: u64 = 4;
/// System calls with which an installation modifies the disk.
const CALLS: [&str; 4] = ["fdatasync", "fsync", "unlink", "rename"];

#[test]
fn a_follower_killed_while_installing_a_snapshot_eventually_catches_up() {
    let test = "a_follower_killed_while_installing_a_snapshot_eventually_catches_up";
    scenario(&format!("{}::{test}", module_path!()), 3, |network| async move {
        let mut rng = seeded_rng(test);
        let mut cluster = start(&network, |cluster| {
            cluster.set("PEAT_SNAPSHOT_ENTRIES", &SNAPSHOT_ENTRIES.to_string());
            cluster.set("PEAT_LOG_ENTRIES_KEPT", &ENTRIES_KEPT.to_string());
        })
        .await;
        let (leader, _) = leader_of(&cluster, &[1, 2, 3]).await;
        let lagging = other(&network, leader, &mut rng);
        let behind = status_of(&cluster, lagging).await.expect("it responds").applied;
        cluster.nodes[lagging - 1].kill();
        let running: Vec<_> = (1..=3).filter(|node| *node != lagging).collect();
        let api = Api::new(running.iter().map(|node| cluster.nodes[node - 1].url()).collect());
        fill(&api, ENTRIES_KEPT + 5 * SNAPSHOT_ENTRIES).await;
        let registers = Registers::start(&cluster, &mut rng).await;

        let wrapper = cluster.nodes[lagging - 1].wrapper.clone();
        for _ in 0..KILLS {
            let call = CALLS[rng.usize(0..CALLS.len())];
            let when = rng.u64(1..12);
            let probe = cluster.nodes[lagging - 1].data.with_extension("strace");
            let inject = format!("inject={call}:signal=SIGKILL:when={when}");
            let strace = ["strace", "-D", "-f", "-qq", "-o"].map(str::to_owned);
            let rest = ["-e".to_owned(), format!("trace={call}"), "-e".to_owned(), inject];
            let strace = strace.into_iter().chain([probe.display().to_string()]).chain(rest);
            cluster.nodes[lagging - 1].wrapper = wrapper.iter().cloned().chain(strace).collect();
            cluster.nodes[lagging - 1].start();
            // The node dies at that call, or catches up with fewer such calls.
            let died = died_or_caught_up(&mut cluster, lagging, &running).await;
            println!("killed at {call} {when}: {died}");
            cluster.nodes[lagging - 1].kill();
        }
        cluster.nodes[lagging - 1].wrapper = wrapper;
        cluster.nodes[lagging - 1].start();
        cluster.wait_ready().await;
        registers.progress(50, TIMEOUT).await;
        let now = status_of(&cluster, lagging).await.expect("it responds").applied;
        assert!(now > behind + ENTRIES_KEPT, "it is at {now} and was at {behind}");
        finish(&cluster, registers).await;
        let log = std::fs::read_to_string(&cluster.nodes[lagging - 1].log).expect("its log");
        assert!(!log.contains("panicked"), "{}", cluster.nodes[lagging - 1].log_tail());
        // The node may be writing a snapshot right now, so wait. A file left by a crash would never disappear.
        wait_for("no unfinished snapshot", TIMEOUT, || async {
            let left = unfinished(&cluster.nodes[lagging - 1].data);
            if left.is_empty() { Ok(()) } else { Err(left) }
        })
        .await;
    });
}

/// Appends the given number of log entries.
async fn fill(api: &Api, entries: u64) {
    let goal = Arc::new(AtomicU64::new(entries));
    let mut fillers = Vec::new();
    for number in 0..FILLERS {
        let org = format!("filler-{number}");
        api.create("/orgs", &json!({ "org_id": org, "display_name": "0" })).await;
        let api = api.clone();
        let goal = goal.clone();
        fillers.push(tokio::spawn(async move {
            let path = format!("/orgs/{org}");
            while goal.load(Ordering::Relaxed) > 0 {
                let left = goal.load(Ordering::Relaxed);
                let body = json!({ "display_name": left.to_string() });
                if api.patch_once(&path, &body).await == WriteOutcome::Done {
                    goal.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| {
                        left.checked_sub(1)
                    })
                    .ok();
                }
            }
        }));
    }
    for filler in fillers {
        filler.await.expect("a filler doesn't panic");
    }
}

/// Waits until the node has died, or has reached the other nodes' index as of this call.
async fn died_or_caught_up(cluster: &mut Cluster, node: usize, others: &[usize]) -> bool {
    let goal = status_of(cluster, others[0]).await.map_or(0, |status| status.applied);
    let start = std::time::Instant::now();
    while start.elapsed() < Duration::from_secs(60) {
        if cluster.nodes[node - 1].has_exited() {
            return true;
        }
        if status_of(cluster, node).await.is_ok_and(|status| status.applied >= goal) {
            return false;
        }
        tokio::time::sleep(crate::support::POLL_INTERVAL).await;
    }
    panic!("the node neither died nor caught up:\n{}", cluster.nodes[node - 1].log_tail());
}

/// Returns the temporary snapshot files in a data directory.
fn unfinished(data: &Path) -> Vec<String> {
    let listed = std::fs::read_dir(data.join("snapshots")).into_iter().flatten().flatten();
    let names = listed.map(|entry| entry.file_name().to_string_lossy().into_owned());
    names.filter(|name| name.ends_with(".tmp")).collect()
}
