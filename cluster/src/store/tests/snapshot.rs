//! Snapshots are installed completely or not at all.

use std::fs;
use std::time::{Duration, Instant};

use openraft::RaftSnapshotBuilder;
use openraft::storage::{RaftLogStorage, RaftStateMachine};
use peat_gateway_state::codec::Key;
use peat_gateway_state::space::Reader;
use peat_gateway_state::{Family, Space};

use super::{
    CLUSTER, apply, blank, copy, create_organization, membership, open, organization_id, populate,
};
use crate::store::layout::state_column;
use crate::store::{SnapshotData, Store, StoreError};
use crate::wire::stored::log_id;

pub(super) async fn build(store: &Store) -> SnapshotData {
    let mut builder = store.machine().try_create_snapshot_builder(true).await.unwrap();
    builder.build_snapshot().await.unwrap().snapshot
}

pub(super) async fn bytes_of(data: &SnapshotData) -> Vec<u8> {
    let SnapshotData::Held(held) = data else { panic!("the snapshot was received") };
    let mut bytes = Vec::new();
    held.write(&mut bytes).unwrap();
    bytes
}

pub(super) async fn receive(store: &Store, bytes: &[u8]) -> Result<SnapshotData, StoreError> {
    store.receive_snapshot_file(std::io::Cursor::new(bytes.to_vec()), 0).await
}

pub(super) async fn install(store: &Store, data: SnapshotData) {
    let meta = data.meta();
    store.machine().install_snapshot(&meta, data).await.unwrap();
}

fn has_organization(store: &Store, index: u64) -> bool {
    let key = Key::new().text(organization_id(index).as_str()).into_bytes();
    store.view().get(Space::Organization, &key).unwrap().is_some()
}

pub(super) fn files(data: &std::path::Path) -> Vec<String> {
    let mut names: Vec<String> = fs::read_dir(data.join("snapshots"))
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    names.sort();
    names
}

/// Returns a leader with organizations up to `last`, and its snapshot's bytes.
async fn leader(last: u64) -> (tempfile::TempDir, Store, Vec<u8>) {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    store.adopt(CLUSTER).unwrap();
    populate(&store, last).await;
    let data = build(&store).await;
    assert_eq!(data.applied(), Some(log_id(1, last)));
    let bytes = bytes_of(&data).await;
    (directory, store, bytes)
}

#[tokio::test]
async fn the_state_hash_is_equal_after_a_transfer_and_a_restart() {
    let (_leader_dir, leader, bytes) = leader(400).await;
    let directory = tempfile::tempdir().unwrap();
    let follower = open(directory.path());
    follower.adopt(CLUSTER).unwrap();
    // The follower has a different state, which the snapshot replaces.
    apply(&mut follower.machine(), [blank(1), membership(2)]).await;
    let old_view = follower.view();
    install(&follower, receive(&follower, &bytes).await.unwrap()).await;
    follower.log().purge(log_id(1, 400)).await.unwrap();
    assert_eq!(follower.state_hash(), leader.state_hash());
    assert!(has_organization(&follower, 400));
    assert_eq!(follower.changes().borrow().configuration, 400);
    assert_eq!(old_view.applied_index(), 2);
    assert_eq!(old_view.get(Space::Cluster, &[1]).unwrap(), None, "old views stay readable");
    // Both continue from there and stay equal.
    apply(&mut follower.machine(), [create_organization(401)]).await;
    apply(&mut leader.machine(), [create_organization(401)]).await;
    assert_eq!(follower.state_hash(), leader.state_hash());
    drop((follower, old_view));

    let follower = open(directory.path());
    assert_eq!(follower.state_hash(), leader.state_hash());
    assert_eq!(follower.last_log_index(), 400);
    let current = follower.machine().get_current_snapshot().await.unwrap().unwrap();
    assert_eq!(current.meta.last_log_id, Some(log_id(1, 401)));
    assert_eq!(bytes_of(&current.snapshot).await, bytes_of(&build(&leader).await).await);
    assert!(files(directory.path()).is_empty());
}

#[tokio::test]
async fn a_snapshot_is_unchanged_while_the_state_advances() {
    let (directory, store, bytes) = leader(10).await;
    let old = store.machine().get_current_snapshot().await.unwrap().unwrap().snapshot;
    apply(&mut store.machine(), [create_organization(11)]).await;
    assert_eq!(build(&store).await.applied(), Some(log_id(1, 11)));
    assert_eq!(bytes_of(&old).await, bytes);
    assert!(files(directory.path()).is_empty());
}

#[tokio::test]
async fn parts_of_any_size_add_up_to_the_state_and_a_missing_part_is_detected() {
    let (_leader_dir, leader, _) = leader(60).await;
    let SnapshotData::Held(held) = build(&leader).await else { unreachable!() };
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    for part_bytes in [1, 700, 1 << 20] {
        let mut incoming = store.receive_snapshot(&held.header().unwrap(), 0).await.unwrap();
        loop {
            let rows = held.rows_after(incoming.last_key(), part_bytes).unwrap();
            incoming.add_rows(&rows.encoded).unwrap();
            if rows.is_last {
                break;
            }
        }
        assert_eq!(incoming.bytes(), held.measure().unwrap());
        install(&store, incoming.finish().unwrap()).await;
        assert_eq!(store.state_hash(), leader.state_hash());
    }
    let mut incoming = store.receive_snapshot(&held.header().unwrap(), 0).await.unwrap();
    let first = held.rows_after(&[], 700).unwrap().encoded;
    incoming.add_rows(&first).unwrap();
    assert!(incoming.add_rows(&first).is_err(), "a part can't be added twice");
    assert!(incoming.finish().is_err());
}

#[tokio::test]
async fn a_snapshot_that_an_install_overtook_replaces_nothing() {
    let (_leader_dir, _leader, bytes) = leader(30).await;
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    store.adopt(CLUSTER).unwrap();
    populate(&store, 10).await;
    let mut late = store.machine().try_create_snapshot_builder(true).await.unwrap();
    install(&store, receive(&store, &bytes).await.unwrap()).await;
    let built = late.build_snapshot().await.unwrap();
    assert_eq!(built.meta.last_log_id, Some(log_id(1, 10)));
    let current = store.machine().get_current_snapshot().await.unwrap().unwrap();
    assert_eq!(current.meta.last_log_id, Some(log_id(1, 30)));
    assert!(files(directory.path()).is_empty());
}

#[tokio::test]
async fn foreign_and_corrupt_snapshots_are_rejected_with_the_old_state_intact() {
    let (_leader_dir, _leader, bytes) = leader(50).await;
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    store.adopt([7; 16]).unwrap();
    populate(&store, 6).await;
    let hash = store.state_hash();
    let error = receive(&store, &bytes).await.err().unwrap().to_string();
    assert!(error.contains("another cluster"), "{error}");
    let mut longer = bytes.clone();
    longer.push(0);
    for corrupt in [&[][..], &bytes[..100], &bytes[..bytes.len() - 1], &longer] {
        assert!(matches!(receive(&store, corrupt).await, Err(StoreError::Snapshot(_))));
    }
    assert_eq!(store.state_hash(), hash);
    assert!(store.failure().borrow().is_none(), "a bad snapshot is the sender's failure");
    assert!(files(directory.path()).is_empty());
}

#[tokio::test]
async fn every_corrupt_byte_of_a_snapshot_is_detected() {
    let (_leader_dir, _leader, bytes) = leader(20).await;
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let seed = getrandom::u64().unwrap();
    eprintln!("seed {seed}");
    let mut random = fastrand::Rng::with_seed(seed);
    let end = Instant::now() + Duration::from_secs(2);
    while Instant::now() < end {
        let mut corrupt = bytes.clone();
        // Most of the file is header padding, so pick from the rest more often.
        let from = if random.u64(..4) == 0 { 0 } else { 128 << 10 };
        let at = (from + random.u64(..bytes.len() as u64 - from)) as usize;
        corrupt[at] ^= 1 << random.u64(..8);
        if random.u64(..3) == 0 {
            corrupt.truncate(at + 1);
        }
        assert!(receive(&store, &corrupt).await.is_err(), "byte {at}");
    }
}

#[tokio::test]
async fn rows_of_a_snapshot_are_loaded_before_it_is_passed_to_consensus() {
    let (_leader_dir, leader, bytes) = leader(20).await;
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    populate(&store, 6).await;
    let data = receive(&store, &bytes).await.unwrap();
    // Installing must not need the snapshot directory any more.
    fs::remove_dir_all(directory.path().join("snapshots")).unwrap();
    install(&store, data).await;
    assert_eq!(store.state_hash(), leader.state_hash());
}

#[tokio::test]
async fn dropping_an_uninstalled_snapshot_deletes_its_rows() {
    let (_leader_dir, _leader, bytes) = leader(20).await;
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    populate(&store, 6).await;
    let hash = store.state_hash();
    let rows = || store.core.database.column(&state_column(Family::Records, 1)).is_ok();
    let data = receive(&store, &bytes).await.unwrap();
    assert!(rows());
    drop(data);
    assert!(!rows() && files(directory.path()).is_empty());
    assert_eq!(store.state_hash(), hash);
}

#[tokio::test]
async fn a_crash_before_the_switch_leaves_the_old_state() {
    let (directory, store, bytes) = leader(12).await;
    let hash = store.state_hash();
    // The steps before the switch leave loaded column families and partial SST files.
    let _loaded = receive(&store, &bytes).await.unwrap();
    assert!(store.core.database.column(&state_column(Family::Records, 1)).is_ok());
    let snapshots = directory.path().join("snapshots");
    fs::create_dir(snapshots.join("77.tmp")).unwrap();
    fs::write(snapshots.join("77.tmp").join("0.sst"), b"half").unwrap();
    fs::write(snapshots.join("backup.snapshot"), &bytes).unwrap();
    store.core.database.db.flush_wal(true).unwrap();
    let crashed = tempfile::tempdir().unwrap();
    copy(directory.path(), crashed.path());
    let reopened = open(crashed.path());
    assert_eq!(reopened.state_hash(), hash);
    assert!(has_organization(&reopened, 12));
    assert_eq!(files(crashed.path()), ["backup.snapshot"], "only an operator's file stays");
    assert!(reopened.core.database.column(&state_column(Family::Records, 1)).is_err());
    // The install can be retried.
    install(&reopened, receive(&reopened, &bytes).await.unwrap()).await;
    assert_eq!(reopened.state_hash(), hash);
}

#[tokio::test]
async fn a_crash_after_the_switch_leaves_the_new_state() {
    let (_leader_dir, leader, bytes) = leader(12).await;
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    store.adopt(CLUSTER).unwrap();
    populate(&store, 4).await;
    install(&store, receive(&store, &bytes).await.unwrap()).await;
    // The old generation has not been dropped, nor the log purged.
    for family in Family::ALL {
        let column = state_column(family, 0);
        let options = store.core.columns.of(&column);
        store.core.database.db.create_cf(&column, &options).unwrap();
    }
    fs::write(directory.path().join("snapshots/4.tmp"), b"old").unwrap();
    let crashed = tempfile::tempdir().unwrap();
    copy(directory.path(), crashed.path());
    let reopened = open(crashed.path());
    assert_eq!(reopened.state_hash(), leader.state_hash());
    assert!(files(crashed.path()).is_empty());
    assert!(reopened.core.database.column(&state_column(Family::Records, 0)).is_err());
}

#[tokio::test]
async fn a_restarted_node_has_its_state_as_its_snapshot() {
    let (directory, store, _) = leader(5).await;
    drop(store);
    fs::remove_dir_all(directory.path().join("snapshots")).unwrap();
    let store = open(directory.path());
    let current = store.machine().get_current_snapshot().await.unwrap().unwrap();
    assert_eq!(current.meta.last_log_id, Some(log_id(1, 5)));
    assert_eq!(build(&store).await.applied(), Some(log_id(1, 5)));
}
