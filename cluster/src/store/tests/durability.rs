//! Synced data survives a restart, and lost data is reported.

use std::fs::OpenOptions;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use openraft::RaftLogReader;
use openraft::storage::{RaftLogStorage, RaftStateMachine};

use super::{
    append, apply, blank, copy, filled, last_index, log_tail, lose_end, membership, open, populate,
    vote,
};
use crate::error::StartError;
use crate::store::OpenError;
use crate::store::Store;
use crate::store::flusher::MarkChange;
use crate::wire::stored::log_id;

#[tokio::test]
async fn restart_keeps_vote_log_committed_applied_membership_and_hash() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let identity = store.identity();
    populate(&store, 20).await;
    let mut log = store.log();
    log.save_vote(&vote(4, 9)).await.unwrap();
    log.save_committed(Some(log_id(1, 18))).await.unwrap();
    log.purge(log_id(1, 5)).await.unwrap();
    let hash = store.state_hash();
    let state = log.get_log_state().await.unwrap();
    let applied = store.machine().applied_state().await.unwrap();
    drop((store, log));

    let opened = Store::open(directory.path()).unwrap();
    assert!(!opened.was_new);
    let store = opened.store.clone();
    let mut log = opened.store.log();
    assert_eq!(store.identity(), identity);
    assert_eq!(store.state_hash(), hash);
    assert_eq!(store.changes().borrow().applied, 20);
    assert_eq!(store.last_log_index(), 20);
    assert_eq!(log.get_log_state().await.unwrap(), state);
    assert_eq!(log.read_committed().await.unwrap(), Some(log_id(1, 18)));
    assert_eq!(store.machine().applied_state().await.unwrap(), applied);
    assert_eq!(applied.1.log_id(), &Some(log_id(1, 1)));
    let mut reader = log.get_log_reader().await;
    assert_eq!(reader.read_vote().await.unwrap(), Some(vote(4, 9)));
    assert_eq!(reader.try_get_log_entries(..).await.unwrap().len(), 15);
}

#[tokio::test]
async fn a_failed_entry_stops_the_machine_and_reports_why() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let entries = futures_util::stream::iter([Ok((filled(1, 30), None))]);
    assert!(store.machine().apply(entries).await.is_err());
    let failure = store.failure().borrow().clone().unwrap();
    assert!(failure.contains("could not apply log entry 1"), "{failure}");
    assert_eq!(store.view().applied_index(), 0);
}

#[tokio::test]
async fn an_entry_is_never_applied_twice() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    apply(&mut store.machine(), [blank(1), membership(2)]).await;
    let again = futures_util::stream::iter([Ok((blank(2), None))]);
    assert!(store.machine().apply(again).await.is_err());
}

/// Size of an entry's command, chosen so that thirty entries fit into one test segment.
const BYTES: usize = 80;

/// Appends 20 synced entries, each with its own sync.
async fn twenty_synced(path: &Path) -> Store {
    let store = open(path);
    let mut log = store.log();
    for index in 1..=20 {
        append(&mut log, [filled(index, BYTES)]).await;
    }
    store
}

#[tokio::test]
async fn torn_tail_is_cut_and_synced_records_survive() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    let store = twenty_synced(&data).await;
    for index in 21..=30 {
        store.log().write_entries([filled(index, BYTES)].into_iter()).unwrap();
    }
    store.write_unsynced();
    for cut in [0, 1, 50, 200, 700] {
        let crashed = directory.path().join(format!("cut{cut}"));
        copy(&data, &crashed);
        lose_end(&crashed, cut);
        let reopened = open(&crashed);
        let last = last_index(&mut reopened.log()).await.unwrap();
        assert!((20..=30).contains(&last), "cut {cut}: {last}");
        assert_eq!(last == 30, cut == 0, "cut {cut}: {last}");
        // The log continues from there.
        append(&mut reopened.log(), [filled(last + 1, 10)]).await;
    }
}

#[tokio::test]
async fn a_corrupt_page_in_the_unsynced_tail_does_not_prevent_startup() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    let store = twenty_synced(&data).await;
    let counts = store.counts();
    assert_eq!((counts.append_batches, counts.apply_batches), (20, 0));
    assert!(counts.fsyncs == 20 && counts.append_bytes > 2000, "{counts:?}");
    let (_, synced_bytes) = log_tail(&data);
    for index in 21..=30 {
        store.log().write_entries([filled(index, BYTES)].into_iter()).unwrap();
    }
    store.write_unsynced();
    let crashed = directory.path().join("crashed");
    copy(&data, &crashed);
    let log = OpenOptions::new().write(true).open(log_tail(&crashed).0).unwrap();
    log.write_all_at(&[0; 64], synced_bytes + 300).unwrap();
    let last = last_index(&mut open(&crashed).log()).await.unwrap();
    assert!((20..30).contains(&last), "{last}");
}

#[tokio::test]
async fn a_directory_that_lost_a_synced_record_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    let store = twenty_synced(&data).await;
    let open_error = |name: &str, corrupt: &dyn Fn(&Path)| {
        let crashed = directory.path().join(name);
        copy(&data, &crashed);
        corrupt(&crashed);
        for attempt in 0..2 {
            match Store::open(&crashed) {
                Err(OpenError::Other(StartError::LostSyncedRecords { found, synced: 20 })) => {
                    assert!(found < 20)
                }
                Err(other) => panic!("{name}, attempt {attempt}: {other}"),
                Ok(_) => panic!("{name}, attempt {attempt}: opened"),
            }
        }
    };
    open_error("flipped", &|data| {
        let (path, end) = log_tail(data);
        let log = OpenOptions::new().read(true).write(true).open(&path).unwrap();
        let middle = 4096 + (end - 4096) / 2;
        let mut byte = [0];
        log.read_exact_at(&mut byte, middle).unwrap();
        log.write_all_at(&[byte[0] ^ 0x10], middle).unwrap();
    });
    open_error("cut", &|data| lose_end(data, 3));
    open_error("without a log", &|data| {
        std::fs::remove_dir_all(data.join("log")).unwrap();
    });
    open_error("emptied", &|data| {
        std::fs::remove_dir_all(data.join("db")).unwrap();
    });
    drop(store);
}

#[tokio::test]
async fn a_vote_survives_without_the_log() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    let store = open(&data);
    let before = directory.path().join("before");
    copy(&data, &before);
    store.log().save_vote(&vote(3, 5)).await.unwrap();
    std::fs::copy(data.join("synced"), before.join("synced")).unwrap();
    for _ in 0..2 {
        let opened = open(&before);
        let mut reader = opened.log().get_log_reader().await;
        assert_eq!(reader.read_vote().await.unwrap(), Some(vote(3, 5)));
    }
}

/// Once a vote is saved, openraft treats all entries appended before it as durable.
#[tokio::test]
async fn a_saved_vote_means_that_earlier_entries_are_synced() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    let store = open(&data);
    let mut log = store.log();
    let mut granted = vote(2, 1);
    log.save_vote(&granted).await.unwrap();
    for index in 1..=50 {
        let synced = Arc::new(AtomicBool::new(false));
        let done = synced.clone();
        log.write_entries([filled(index, BYTES)].into_iter()).unwrap();
        store.core.flusher.submit(
            MarkChange::LogEnd(index + 1),
            Box::new(move |result| done.store(result.is_ok(), Ordering::SeqCst)),
        );
        // Alternates between a vote in a new term and the same vote as committed.
        granted.committed = !granted.committed;
        granted.leader_id.term += u64::from(!granted.committed);
        log.save_vote(&granted).await.unwrap();
        assert!(synced.load(Ordering::SeqCst), "entry {index}");
    }
}

#[tokio::test]
async fn a_directory_without_its_synced_mark_is_rejected() {
    let directory = tempfile::tempdir().unwrap();
    drop(twenty_synced(directory.path()).await);
    std::fs::remove_file(directory.path().join("synced")).unwrap();
    let error = Store::open(directory.path()).err().unwrap().to_string();
    assert!(error.contains("must not vote"), "{error}");
}

#[tokio::test]
async fn a_truncated_log_opens_after_a_crash_at_any_point() {
    let directory = tempfile::tempdir().unwrap();
    let data = directory.path().join("data");
    let store = twenty_synced(&data).await;
    let mut log = store.log();
    // The truncation itself stays unsynced, so the mark must already have been lowered.
    log.truncate_after(Some(log_id(1, 8))).await.unwrap();
    let before = directory.path().join("before");
    copy(&data, &before);
    assert_eq!(last_index(&mut open(&before).log()).await, Some(20));
    append(&mut log, [filled(9, 10)]).await;
    let after = directory.path().join("after");
    copy(&data, &after);
    let mut log = open(&after).log();
    assert_eq!(last_index(&mut log).await, Some(9));
    let entries = log.get_log_reader().await.try_get_log_entries(1..).await.unwrap();
    assert_eq!(entries.len(), 9);
    assert_eq!(entries[8], filled(9, 10));
}

#[tokio::test]
async fn entries_that_leave_a_gap_are_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    append(&mut store.log(), [filled(1, 10)]).await;
    assert!(store.log().write_entries([filled(3, 10)].into_iter()).is_err());
    store.log().purge(log_id(1, 7)).await.unwrap();
    assert!(store.log().write_entries([filled(2, 10)].into_iter()).is_err());
    append(&mut store.log(), [filled(8, 10)]).await;
}
