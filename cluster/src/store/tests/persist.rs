//! Applied rows may exist only in memory as long as the log still has their entries.

use std::time::Duration;

use openraft::storage::{RaftLogStorage, RaftStateMachine};
use openraft::{RaftLogReader, RaftSnapshotBuilder};
use tempfile::TempDir;

use super::{apply, copy, create_organization, open, populate};
use crate::store::Store;
use crate::store::directory::Directory;
use crate::store::flusher::MarkChange;
use crate::store::restore::{Keep, Survivor};
use crate::wire::stored::log_id;

const LAST: u64 = 50;

/// Returns the best case after a kill: the operating system has received every write.
fn killed(store: &Store, data: &TempDir) -> (TempDir, Store) {
    store.write_unsynced();
    let left = tempfile::tempdir().unwrap();
    copy(data.path(), left.path());
    let reopened = open(left.path());
    (left, reopened)
}

#[tokio::test]
async fn rows_lost_in_a_kill_are_reapplied_from_the_log() {
    let data = tempfile::tempdir().unwrap();
    let store = open(data.path());
    populate(&store, LAST).await;
    let (_left, reopened) = killed(&store, &data);
    let applied = reopened.view().applied_index();
    assert_eq!(applied, 0, "rows are written once, without a write-ahead log");
    let mut reader = reopened.log().get_log_reader().await;
    let unapplied = reader.try_get_log_entries(applied + 1..).await.unwrap();
    apply(&mut reopened.machine(), unapplied).await;
    assert_eq!(reopened.state_hash(), store.state_hash());
}

#[tokio::test]
async fn a_killed_last_surviving_node_knows_what_was_acknowledged() {
    let data = tempfile::tempdir().unwrap();
    let store = open(data.path());
    store.adopt([7; 16]).unwrap();
    populate(&store, LAST).await;
    store.log().save_committed(Some(log_id(1, LAST))).await.unwrap();
    store.persist_committed().await.unwrap();
    let left = tempfile::tempdir().unwrap();
    copy(data.path(), left.path());
    let directory = Directory::create(left.path()).unwrap();
    let survivor = Survivor::open(&directory, directory.lock().unwrap()).unwrap();
    assert_eq!((survivor.applied, survivor.last), (None, log_id(1, LAST)));
    assert_eq!(survivor.kept(Keep::Committed), LAST);
    assert_eq!(survivor.kept_hash(Keep::Committed).unwrap(), store.state_hash().1);
    let members = store.machine().applied_state().await.unwrap().1;
    assert_eq!(survivor.membership().unwrap(), members);
}

#[tokio::test]
async fn the_log_purges_no_entry_whose_rows_a_kill_could_lose() {
    let data = tempfile::tempdir().unwrap();
    let store = open(data.path());
    populate(&store, LAST).await;
    store.log().purge(log_id(1, LAST - 10)).await.unwrap();
    let (_left, reopened) = killed(&store, &data);
    assert_eq!(reopened.state_hash(), store.state_hash());

    // Deleting entries without persisting their rows does lose data, so this test can fail.
    apply(&mut store.machine(), [create_organization(LAST + 1)]).await;
    store.log().delete_to(log_id(1, LAST + 1)).unwrap();
    store.core.flusher.flush(MarkChange::None).await.unwrap();
    let left = tempfile::tempdir().unwrap();
    copy(data.path(), left.path());
    let error = Store::open(left.path()).err().unwrap().to_string();
    assert!(error.contains("entry 51 is not in the log"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_gives_memtables_time_to_fill_and_then_flushes_them() {
    let data = tempfile::tempdir().unwrap();
    let store = open(data.path());
    populate(&store, LAST).await;
    let mut builder = store.machine().try_create_snapshot_builder(false).await.unwrap();
    let build = builder.build_snapshot();
    tokio::pin!(build);
    let early = tokio::time::timeout(Duration::from_secs(3), &mut build).await;
    assert!(early.is_err());
    assert_eq!(store.core.database.persisted().unwrap(), 0);
    assert_eq!(build.await.unwrap().meta.last_log_id, Some(log_id(1, LAST)));
    assert_eq!(store.core.database.persisted().unwrap(), LAST);
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_on_a_stopping_node_finishes_immediately_and_releases_the_store() {
    let data = tempfile::tempdir().unwrap();
    let store = open(data.path());
    populate(&store, LAST).await;
    let mut builder = store.machine().try_create_snapshot_builder(false).await.unwrap();
    let build = tokio::spawn(async move { builder.build_snapshot().await.map(drop) });
    tokio::task::yield_now().await;
    let begin = tokio::time::Instant::now();
    store.finish_snapshots().await;
    assert!(begin.elapsed() < Duration::from_secs(1), "{:?}", begin.elapsed());
    assert_eq!(store.core.database.persisted().unwrap(), LAST);
    build.await.unwrap().unwrap();
}
