//! Kills the process right after each storage step, and restarts it (see `store::steps`).
//!
//! A child process works on a data directory and prints each write that it acknowledges. The child is killed
//! at one step, after which the directory must contain every acknowledged write. The parent first applies the
//! same log entry by entry, so the expected state at any applied index is known without trusting the child.

mod child;
mod verify;

use std::io::{BufRead, BufReader};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use peat_gateway_state::ids::Hash32;

use super::{apply, open};
use crate::raft::Entry;
use crate::store::steps::{KILL_AT, Step};

/// The environment variable that passes the data directory to the child.
const CHILD: &str = "PEAT_STORE_TEST_STEPS_DIRECTORY";
/// The environment variable that passes the directory of the leader's snapshots to the child.
const SNAPSHOTS: &str = "PEAT_STORE_TEST_STEPS_SNAPSHOTS";
/// The child's seed.
const SEED: &str = "PEAT_STORE_TEST_STEPS_SEED";
/// Default number of kills per step. Set `PEAT_TEST_STEP_ROUNDS` to run more.
const ROUNDS: u64 = 1;
/// The last entry of the log: three children in a row write at most 60 each beyond the last snapshot.
const LAST: u64 = 600;
/// The indexes of the leader's snapshots.
const SNAPSHOT_AT: [u64; 4] = [100, 200, 300, 400];
/// SIGKILL, which can't be caught and allows no cleanup.
const SIGKILL: i32 = 9;

#[tokio::test]
async fn killed_after_any_storage_step_a_node_has_what_it_acknowledged() {
    if let Ok(data) = std::env::var(CHILD) {
        return child::work(Path::new(&data)).await;
    }
    let number = |name: &str| std::env::var(name).ok().and_then(|text| text.parse().ok());
    let seed = number("PEAT_TEST_SEED").unwrap_or_else(|| getrandom::u64().unwrap());
    let rounds = number("PEAT_TEST_STEP_ROUNDS").unwrap_or(ROUNDS);
    eprintln!("seed {seed}; repeat with PEAT_TEST_SEED={seed}");
    let mut random = fastrand::Rng::with_seed(seed);
    let reference = ReferenceLog::build().await;

    // A first run without a kill counts how often each step is reached.
    let directory = in_memory();
    let mut ledger = Ledger::default();
    let run = reference.run(directory.path(), random.u64(..), None, &mut ledger);
    assert!(run.ended, "the child failed without being killed:\n{}", run.output);
    verify::all(directory.path(), &ledger, &reference).await;
    let missed: Vec<_> = Step::ALL.iter().filter(|step| run.hits(**step) == 0).collect();
    assert!(missed.is_empty(), "never reached, so never tested: {missed:?}");

    let mut kills = 0;
    for _ in 0..rounds {
        for step in Step::ALL {
            let directory = in_memory();
            let mut ledger = Ledger::default();
            let hit = 1 + random.u64(..run.hits(*step));
            let child_seed = random.u64(..);
            let mut killed =
                reference.run(directory.path(), child_seed, Some((*step, hit)), &mut ledger);
            if killed.ended {
                // Group commit varies, so this run reached the step less often. Kill at the first
                // hit instead.
                let directory = directory.path();
                std::fs::remove_dir_all(directory).unwrap();
                ledger = Ledger::default();
                killed = reference.run(directory, child_seed, Some((*step, 1)), &mut ledger);
            }
            eprintln!("{step:?} at hit {hit}: {ledger:?}");
            assert!(killed.killed, "{step:?} at {hit}: not killed there:\n{}", killed.output);
            kills += 1;
            // Half of the runs are killed again during recovery, before the test has inspected the
            // directory.
            if random.bool() {
                let step = Step::ALL[random.usize(..Step::ALL.len())];
                let at = Some((step, 1 + random.u64(..2)));
                let again = reference.run(directory.path(), child_seed ^ 1, at, &mut ledger);
                assert!(again.killed || again.ended, "then {step:?}:\n{}", again.output);
                kills += u64::from(again.killed);
            }
            verify::all(directory.path(), &ledger, &reference).await;
            // A last child must be able to finish its work on the recovered directory.
            let last = reference.run(directory.path(), child_seed ^ 2, None, &mut ledger);
            assert!(last.ended, "after {step:?}:\n{}", last.output);
            verify::all(directory.path(), &ledger, &reference).await;
        }
    }
    eprintln!("{kills} kills after {} different steps", Step::ALL.len());
}

/// Creates a directory in memory if possible. SIGKILL doesn't lose the page cache, so a real disk would
/// only slow the test down.
fn in_memory() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap()
}

/// The reference log, and the state after each of its entries.
struct ReferenceLog {
    /// The state's hash by applied index; index 0 is the empty state.
    hashes: Vec<Hash32>,
    snapshots: tempfile::TempDir,
}

impl ReferenceLog {
    async fn build() -> Self {
        let directory = in_memory();
        let snapshots = in_memory();
        let store = open(directory.path());
        store.adopt(super::CLUSTER).unwrap();
        let mut hashes = vec![store.state_hash().1];
        for index in 1..=LAST {
            apply(&mut store.machine(), [child::entry(index)]).await;
            hashes.push(store.state_hash().1);
            if SNAPSHOT_AT.contains(&index) {
                let built = super::snapshot::build(&store).await;
                let bytes = super::snapshot::bytes_of(&built).await;
                std::fs::write(snapshot_path(snapshots.path(), index), bytes).unwrap();
            }
        }
        verify::every_family_has_rows(&store);
        Self { hashes, snapshots }
    }

    /// Runs a child on a directory, to completion or to the given hit of a step, and records the child's
    /// acknowledgments.
    fn run(&self, data: &Path, seed: u64, at: Option<(Step, u64)>, ledger: &mut Ledger) -> Run {
        let mut command = Command::new(std::env::current_exe().unwrap());
        command
            .args([
                "--exact",
                "store::tests::steps::killed_after_any_storage_step_a_node_has_what_it_acknowledged",
                "--nocapture",
            ])
            .env(CHILD, data)
            .env(SNAPSHOTS, self.snapshots.path())
            .env(SEED, seed.to_string())
            .env_remove(KILL_AT)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        if let Some((step, hit)) = at {
            command.env(KILL_AT, format!("{step:?}:{hit}"));
        }
        let output = command.output().unwrap();
        let mut run = Run {
            ended: false,
            killed: output.status.signal() == Some(SIGKILL),
            hits: Vec::new(),
            output: String::from_utf8_lossy(&output.stderr).into_owned(),
        };
        for line in BufReader::new(&output.stdout[..]).lines().map_while(Result::ok) {
            let words: Vec<&str> = line.split(' ').collect();
            // A line without its final period was truncated by the kill, and acknowledges nothing.
            match &words[..] {
                ["end", "."] => run.ended = output.status.success(),
                ["hits", step, hits, "."] => {
                    run.hits.push(((*step).to_owned(), hits.parse().unwrap()));
                }
                [word, numbers @ .., "."] => {
                    let numbers: Vec<u64> = numbers.iter().map(|n| n.parse().unwrap()).collect();
                    ledger.record(word, &numbers);
                }
                _ => {}
            }
        }
        run
    }
}

fn snapshot_path(directory: &Path, index: u64) -> PathBuf {
    directory.join(index.to_string())
}

/// The outcome of a child process.
struct Run {
    ended: bool,
    killed: bool,
    hits: Vec<(String, u64)>,
    output: String,
}

impl Run {
    fn hits(&self, step: Step) -> u64 {
        let name = format!("{step:?}");
        self.hits.iter().find(|(other, _)| *other == name).map_or(0, |(_, hits)| *hits)
    }
}

/// What a child has acknowledged.
#[derive(Debug, Default)]
struct Ledger {
    node: Option<u64>,
    adopted: bool,
    /// The last acknowledged entry of the reference log.
    entry: u64,
    /// The range of another leader's entries, which must survive until their truncation begins.
    foreign: Option<(u64, u64)>,
    vote: u64,
    installed: u64,
    /// The applied index when the directory was last opened.
    opened_at: u64,
}

impl Ledger {
    fn record(&mut self, word: &str, numbers: &[u64]) {
        match (word, numbers) {
            ("node", [id]) => {
                assert!(self.node.is_none_or(|node| node == *id), "the node ID changed: {id:016x}");
                self.node = Some(*id);
            }
            ("opened", [applied]) => {
                assert!(*applied >= self.opened_at, "applied regressed to {applied}: {self:?}");
                self.opened_at = *applied;
            }
            ("adopted", []) => self.adopted = true,
            ("entry", [index]) => self.entry = self.entry.max(*index),
            ("foreign", [first, last]) => self.foreign = Some((*first, *last)),
            ("truncating", []) => self.foreign = None,
            ("vote", [term]) => self.vote = *term,
            ("installed", [index]) => {
                self.installed = *index;
                self.entry = self.entry.max(*index);
            }
            other => panic!("unexpected output from the child: {other:?}"),
        }
    }
}

/// Whether an entry belongs to the reference log. Another leader's entry may have the same index.
fn is_reference(entry: &Entry) -> bool {
    *entry == child::entry(entry.log_id.index)
}
