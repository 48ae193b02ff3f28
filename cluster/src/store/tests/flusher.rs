//! Tests of group commit, with syncs that complete only when the test allows.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use crate::store::error::FlushError;
use crate::store::flusher::{Counters, Failure, Flusher, MarkChange};
use crate::store::synced::SyncedFile;
use peat_gateway_host::causes::chain;

const WAIT_TIMEOUT: Duration = Duration::from_secs(20);

/// A flusher whose syncs each signal that they have started, then wait for the test to supply a result.
///
/// Fields drop in order: dropping `results` lets the flusher's final sync succeed.
struct Held {
    results: Sender<Result<(), FlushError>>,
    flusher: Flusher,
    failure: Failure,
    began: Receiver<()>,
    syncs: Arc<AtomicU64>,
    directory: tempfile::TempDir,
}

fn held() -> Held {
    let directory = tempfile::tempdir().unwrap();
    let synced = SyncedFile::create(&directory.path().join("synced")).unwrap();
    let failure = Failure::new();
    let (begin, began) = channel();
    let (results, result) = channel::<Result<(), FlushError>>();
    let syncs = Arc::new(AtomicU64::new(0));
    let count = syncs.clone();
    let counters = Arc::new(Counters::default());
    let flusher = Flusher::start(synced, failure.clone(), counters, move || {
        count.fetch_add(1, Ordering::SeqCst);
        // Once the test has dropped the sender, every sync succeeds.
        begin.send(()).ok();
        result.recv().unwrap_or(Ok(()))
    })
    .unwrap();
    Held { results, flusher, failure, began, syncs, directory }
}

impl Held {
    fn submit(
        &self,
        change: MarkChange,
        name: u64,
        completions: &Sender<(u64, Result<(), String>)>,
    ) {
        let completions = completions.clone();
        self.flusher.submit(
            change,
            Box::new(move |result| {
                completions.send((name, result.map_err(|error| chain(&error)))).unwrap()
            }),
        );
    }

    fn mark_on_disk(&self) -> u64 {
        SyncedFile::open(&self.directory.path().join("synced")).unwrap().mark().log_end
    }
}

#[test]
fn append_callback_fires_only_after_the_wal_is_synced() {
    let held = held();
    let (sender, completions) = channel();
    held.submit(MarkChange::LogEnd(7), 1, &sender);
    held.began.recv_timeout(WAIT_TIMEOUT).unwrap();
    assert!(completions.try_recv().is_err(), "the sync has not completed");
    assert_eq!(held.mark_on_disk(), 0, "nothing is known to be synced yet");
    held.results.send(Ok(())).unwrap();
    assert_eq!(completions.recv_timeout(WAIT_TIMEOUT).unwrap(), (1, Ok(())));
    assert_eq!(held.mark_on_disk(), 7);
}

#[test]
fn pending_jobs_share_one_sync_and_complete_in_order() {
    let held = held();
    let (sender, completions) = channel();
    held.submit(MarkChange::LogEnd(1), 0, &sender);
    held.began.recv_timeout(WAIT_TIMEOUT).unwrap();
    for name in 1..=50 {
        held.submit(MarkChange::LogEnd(name), name, &sender);
    }
    held.results.send(Ok(())).unwrap();
    assert_eq!(completions.recv_timeout(WAIT_TIMEOUT).unwrap().0, 0);
    held.began.recv_timeout(WAIT_TIMEOUT).unwrap();
    assert!(completions.try_recv().is_err(), "the first sync began before these were queued");
    held.results.send(Ok(())).unwrap();
    for name in 1..=50 {
        assert_eq!(completions.recv_timeout(WAIT_TIMEOUT).unwrap(), (name, Ok(())));
    }
    assert_eq!(held.syncs.load(Ordering::SeqCst), 2);
    assert_eq!(held.mark_on_disk(), 50);
}

#[test]
fn a_failed_sync_fails_all_later_jobs_and_is_never_retried() {
    let held = held();
    let (sender, completions) = channel();
    held.submit(MarkChange::LogEnd(3), 1, &sender);
    held.began.recv_timeout(WAIT_TIMEOUT).unwrap();
    let source = Arc::new(std::io::Error::other("the disk is gone"));
    held.results.send(Err(FlushError::SyncLog { folder: "log".into(), source })).unwrap();
    let reason = "could not sync the log in log: the disk is gone";
    let failed = Err(reason.to_owned());
    assert_eq!(completions.recv_timeout(WAIT_TIMEOUT).unwrap(), (1, failed.clone()));
    held.submit(MarkChange::LogEnd(4), 2, &sender);
    assert_eq!(completions.recv_timeout(WAIT_TIMEOUT).unwrap(), (2, failed));
    assert_eq!(held.failure.watch().borrow().as_deref(), Some(reason));
    assert_eq!(held.mark_on_disk(), 0);
    let syncs = held.syncs.clone();
    drop(held);
    assert_eq!(syncs.load(Ordering::SeqCst), 1, "the sync is not retried at shutdown either");
}
