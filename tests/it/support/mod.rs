//! Shared test support: processes, ports, clients, receivers and polling.

pub mod api;
pub mod browser;
#[cfg(feature = "s3")]
pub mod bucket_front;
pub mod certificates;
pub mod cli;
pub mod cluster;
pub mod deliveries;
pub mod device;
pub mod device_fleet;
pub mod disks;
pub mod history;
pub mod key_servers;
pub mod kubernetes_mock;
pub mod load;
pub mod mosquitto;
pub mod net;
#[cfg(feature = "s3")]
pub mod object_store;
pub mod previous;
pub mod provider;
pub mod proxy;
pub mod random;
pub mod registers;
pub mod response_dropper;
pub mod reverse_proxy;
pub mod runbook;
pub mod sink_servers;
pub mod site;
pub mod slow_link;
pub mod steady;
pub mod trace;
pub mod wall_clock;
pub mod webhook;

use std::fmt::Debug;
use std::future::Future;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

pub use peat_gateway_harness::ports;
use rustix::process::{Pid, Signal};

/// Returns the root of the clone that is running the test. The `env!` macro would return the clone
/// that compiled the test, which can differ if clones share a target directory.
pub fn root() -> PathBuf {
    std::env::var_os("CARGO_MANIFEST_DIR").expect("cargo sets it when it runs tests").into()
}

static EXCLUSIVE: Mutex<()> = Mutex::new(());

/// Blocks other heavy scenarios in this process until the guard is dropped. Under `cargo-nextest` each test is
/// its own process, and only `.config/nextest.toml` makes a test run alone.
pub fn exclusive() -> MutexGuard<'static, ()> {
    EXCLUSIVE.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns the current time in Unix milliseconds.
pub fn now_ms() -> u64 {
    let now = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH);
    now.expect("it is after 1970").as_millis().try_into().expect("and before the year 584 million")
}

/// The message for a program that fails to start.
pub const NOT_INSTALLED: &str =
    "a program that this test needs is missing: run tests/servers/install";

/// Reports that a scenario can't run on this machine, and why.
pub fn not_run(what: &str, reason: &str) {
    // `cargo test` hides what a passing test prints with `eprintln!`.
    writeln!(std::io::stderr(), "NOT RUN on this machine: {what} ({reason})").ok();
}

/// Timeout for a process to stop. A thread that is blocked on disk I/O stops only after the I/O completes.
const FREEZE_TIMEOUT: Duration = Duration::from_secs(10);

/// Freezes a process and waits until all its threads have stopped, because the signal is asynchronous.
pub fn freeze(pid: Pid) {
    rustix::process::kill_process(pid, Signal::STOP).expect("the process can be signaled");
    let threads = format!("/proc/{}/task", pid.as_raw_nonzero());
    let is_stopped = |thread: std::io::Result<std::fs::DirEntry>| {
        let status = thread.and_then(|thread| std::fs::read_to_string(thread.path().join("stat")));
        // A thread that has exited counts as stopped.
        status.map_or(true, |status| {
            let state = status.rsplit_once(") ").and_then(|(_, rest)| rest.chars().next());
            matches!(state, Some('T' | 't' | 'Z' | 'X'))
        })
    };
    let start = Instant::now();
    while !std::fs::read_dir(&threads).expect("it runs").all(is_stopped) {
        assert!(start.elapsed() < FREEZE_TIMEOUT, "{threads} has threads that didn't stop");
        std::thread::yield_now();
    }
}

/// Returns the last 40 lines of a log file, or nothing if the file can't be read.
pub fn log_tail(log: &Path) -> String {
    peat_gateway_harness::log_tail(log, 40)
}

/// Builds the runtime for a scenario.
pub fn runtime() -> tokio::runtime::Runtime {
    peat_gateway_crypto::tls::install_provider();
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .expect("a runtime starts")
}

/// Polls `probe` until it returns `Ok`, and returns the value. Panics with the last status after `limit`.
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

/// The interval between checks of a condition.
pub const POLL_INTERVAL: Duration = Duration::from_millis(50);
