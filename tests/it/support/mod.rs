//! What scenarios share: processes, ports, clients, receivers, waiting.

pub mod api;
pub mod browser;
pub mod certificates;
pub mod cli;
pub mod cluster;
pub mod cutter;
pub mod deliveries;
pub mod device;
pub mod disks;
pub mod field;
pub mod history;
pub mod key_servers;
pub mod kubernetes_mock;
pub mod load;
pub mod net;
pub mod port_range;
#[path = "../../../cluster/tests/it/support/ports.rs"]
pub mod ports;
pub mod previous;
pub mod provider;
pub mod proxy;
pub mod random;
pub mod registers;
pub mod sink_servers;
pub mod steady;
pub mod trace;
pub mod webhook;

use std::fmt::Debug;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal};

/// This repository's folder, of the clone that runs the test. The macro `env!` would give the clone
/// that compiled the test, which differs where clones share a target directory.
pub fn root() -> PathBuf {
    std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo names it when it runs tests").into()
}

static ALONE: Mutex<()> = Mutex::new(());

/// Keeps other heavy scenarios of this process waiting while the guard lives. Under `cargo-nextest` each test is a
/// process, and only `.config/nextest.toml` makes a test run alone.
pub fn alone() -> MutexGuard<'static, ()> {
    ALONE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// This machine's clock, Unix ms.
pub fn now_ms() -> u64 {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    now.expect("it is after 1970").as_millis().try_into().expect("and before the year 584 million")
}

/// Says that a scenario can't be run on this machine, and why: in the captured output, and past the
/// capture.
pub fn not_run(what: &str, reason: &str) {
    println!("NOT RUN on this machine: {what} ({reason})");
    eprintln!("NOT RUN on this machine: {what} ({reason})");
}

/// How long a process may take to stand still; a thread that waits for a disk stops only after the disk answers.
const FREEZE_LIMIT: Duration = Duration::from_secs(10);

/// Freezes a process, and returns when all its threads stand still: the signal alone only asks them to.
pub fn freeze(pid: Pid) {
    rustix::process::kill_process(pid, Signal::STOP).expect("the process can be signalled");
    let threads = format!("/proc/{}/task", pid.as_raw_nonzero());
    let stands = |thread: std::io::Result<std::fs::DirEntry>| {
        let status = thread.and_then(|thread| std::fs::read_to_string(thread.path().join("stat")));
        // A thread that has ended stands still too.
        status.map_or(true, |status| {
            let state = status.rsplit_once(") ").and_then(|(_, rest)| rest.chars().next());
            matches!(state, Some('T' | 't' | 'Z' | 'X'))
        })
    };
    let asked = Instant::now();
    while !std::fs::read_dir(&threads).expect("it runs").all(stands) {
        assert!(asked.elapsed() < FREEZE_LIMIT, "{threads} has threads that don't stand still");
        std::thread::yield_now();
    }
}

/// Returns the last 40 lines of a log file, or nothing if the file can't be read.
pub fn log_tail(log: &Path) -> String {
    let text = std::fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<_> = text.lines().collect();
    lines[lines.len().saturating_sub(40)..].join("\n")
}

/// Builds the runtime of a scenario.
pub fn runtime() -> tokio::runtime::Runtime {
    rustls::crypto::ring::default_provider().install_default().ok();
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .expect("a runtime starts")
}

/// Waits until `probe` gives `Ok`, and returns it; fails with the last status after `limit`.
pub async fn wait_for<T, E, F, Fut>(what: &str, limit: Duration, mut probe: F) -> T
where
    E: Debug,
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<T, E>>,
{
    let start = Instant::now();
    loop {
        match probe().await {
            Ok(value) => return value,
            Err(status) if start.elapsed() > limit => {
                panic!("waited {limit:?} for {what}; last status: {status:?}")
            }
            Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
        }
    }
}

/// The pause between two checks of a condition.
pub const POLL_INTERVAL: Duration = Duration::from_millis(50);
