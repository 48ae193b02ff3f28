//! Checks the order of the store's system calls, as seen by the kernel.

use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use bytes::Bytes;
use openraft::storage::RaftLogStorage;
use openraft::{EntryPayload, RaftLogReader};

use super::{append, copy, open};
use crate::raft::{Entry, LogCommand};
use crate::store::steps::{FAULT, is_injected};
use crate::wire::stored::log_id;

#[expect(unreachable_pub, reason = "the tests of the whole gateway use this file too")]
#[path = "../../../../tests/it/support/trace.rs"]
mod trace;

/// The environment variable that passes the data directory to the child.
const CHILD: &str = "PEAT_STORE_TEST_TRACED_DIRECTORY";
const ENTRIES: usize = 40;
/// The injected fault that acknowledges before the sync. The sync is delayed, so the trace shows the ack
/// first.
const FAULT_NAME: &str = "AcknowledgesFirst";
/// Delay between the faulty child's entries, so that the late sync of one entry doesn't cover the next.
const APART: Duration = Duration::from_millis(60);

#[tokio::test]
async fn append_is_acknowledged_only_after_fdatasync_and_an_injected_fault_is_detected() {
    if let Ok(data) = std::env::var(CHILD) {
        return acknowledge(Path::new(&data)).await;
    }
    let traced = |fault| {
        let name = "append_is_acknowledged_only_after_fdatasync_and_an_injected_fault_is_detected";
        traced(name, tempfile::tempdir().unwrap().path(), fault)
    };
    match traced(None) {
        None => {}
        Some(checked) => {
            assert_eq!(checked, Ok(ENTRIES));
            let early = traced(Some(FAULT_NAME)).unwrap().expect_err("the injected fault");
            assert!(early.len() > ENTRIES / 2, "{} of {ENTRIES}: {early:?}", early.len());
        }
    }
}

/// Consensus acknowledges entries that it finds, without writing them again.
#[tokio::test]
async fn unsynced_entries_of_a_killed_node_are_synced_before_the_next_start_reports_them() {
    if let Ok(data) = std::env::var(CHILD) {
        let store = open(Path::new(&data));
        let found = store.log().get_log_reader().await.try_get_log_entries(0..u64::MAX).await;
        return (0..found.unwrap().len()).for_each(report);
    }
    let folder = tempfile::tempdir().unwrap();
    let store = open(&folder.path().join("running"));
    store.log().write_entries((0..ENTRIES).map(entry)).unwrap();
    store.core.database.write_buffered().unwrap();
    copy(&folder.path().join("running"), &folder.path().join("data"));
    let name = "unsynced_entries_of_a_killed_node_are_synced_before_the_next_start_reports_them";
    if let Some(checked) = traced(name, folder.path(), None) {
        assert_eq!(checked, Ok(ENTRIES));
    }
}

fn entry(number: usize) -> Entry {
    let marker = trace::marker(number);
    // Include the marker twice, so that a block boundary in the log never splits both copies.
    let envelope = Bytes::from(format!("{marker} and again {marker}"));
    let payload = EntryPayload::Normal(LogCommand { time_ms: 1, envelope });
    Entry { log_id: log_id(1, number as u64), payload }
}

fn report(number: usize) {
    let line = format!("acknowledged {}\n", trace::marker(number));
    std::io::stdout().lock().write_all(line.as_bytes()).unwrap();
}

/// Appends entries one at a time, and prints an acknowledgment after each.
async fn acknowledge(data: &Path) {
    let store = open(data);
    for number in 0..ENTRIES {
        append(&mut store.log(), [entry(number)]).await;
        report(number);
        if is_injected(FAULT_NAME) {
            tokio::time::sleep(APART).await;
        }
    }
}

/// Runs a test's child under a tracer, on `data` in `folder`. Returns `None` if tracing is unavailable.
fn traced(test: &str, folder: &Path, fault: Option<&str>) -> Option<Result<usize, Vec<String>>> {
    let path = folder.join("trace");
    let strace = trace::strace(&path, &[]);
    let possible = Command::new(&strace[0]).args(&strace[1..]).arg("true").output();
    if !possible.is_ok_and(|output| output.status.success()) {
        writeln!(
            std::io::stderr(),
            "NOT RUN on this machine: the trace of the store (strace can't trace here)"
        )
        .ok();
        return None;
    }
    let mut command = Command::new(&strace[0]);
    command
        .args(&strace[1..])
        .arg(std::env::current_exe().unwrap())
        .args(["--exact", &format!("store::tests::traced::{test}"), "--nocapture"])
        .env(CHILD, folder.join("data"))
        .env_remove(FAULT)
        .stdout(Stdio::piped());
    if let Some(fault) = fault {
        command.env(FAULT, fault);
    }
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    // The tracer exits shortly after the traced process.
    let end = Instant::now() + Duration::from_secs(30);
    let text = loop {
        let text = String::from_utf8_lossy(&std::fs::read(&path).unwrap()).into_owned();
        if text.ends_with("+++ exited with 0 +++\n") {
            break text;
        }
        assert!(Instant::now() < end, "timed out waiting for the trace to finish");
        std::thread::sleep(Duration::from_millis(20));
    };
    let is_acknowledgement = |target: &str, bytes: &str| {
        target.starts_with("pipe:") && bytes.contains("acknowledged mark-")
    };
    Some(trace::check(&[trace::Trace::parse(&text)], 1, is_acknowledgement))
}
