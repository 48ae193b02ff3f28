//! Reading the log and the state.

use futures_util::{StreamExt, TryStreamExt};
use openraft::RaftLogReader;
use openraft::storage::RaftLogStorage;
use peat_gateway_state::Space;
use peat_gateway_state::codec::Key;
use peat_gateway_state::space::Reader;

use super::{append, apply, create_organization, filled, open, organization_id, populate, vote};
use crate::wire::stored::log_id;

const MIB: usize = 1 << 20;

#[tokio::test]
async fn reads_are_bounded_and_the_same_from_memory_and_from_disk() {
    let directory = tempfile::tempdir().unwrap();
    let small: Vec<_> = (1..=600).map(|index| filled(index, 10)).collect();
    let large: Vec<_> = (601..=606).map(|index| filled(index, 400 << 10)).collect();
    let huge = filled(607, 3 * MIB);
    let all: Vec<_> = small.into_iter().chain(large).chain([huge]).collect();
    {
        let store = open(directory.path());
        // On a leader, a missing entry counts as corruption.
        store.log().save_vote(&vote(1, store.identity().node_id)).await.unwrap();
        append(&mut store.log(), all.clone()).await;
        check_reads(&store, &all).await;
    }
    check_reads(&open(directory.path()), &all).await;
}

async fn check_reads(store: &crate::store::Store, all: &[crate::raft::Entry]) {
    let mut reader = store.log().get_log_reader().await;
    assert_eq!(reader.try_get_log_entries(..).await.unwrap(), all);
    assert_eq!(reader.limited_get_log_entries(1, 601).await.unwrap(), all[..512]);
    assert_eq!(reader.limited_get_log_entries(601, 608).await.unwrap(), all[600..602]);
    assert_eq!(reader.limited_get_log_entries(607, 608).await.unwrap(), all[606..]);
    assert!(reader.limited_get_log_entries(608, 609).await.is_err());
    assert!(reader.limited_get_log_entries(0, 5).await.is_err());
    let streamed: Vec<_> = reader.entries_stream(..).await.try_collect().await.unwrap();
    assert_eq!(streamed, all);
}

#[tokio::test]
async fn a_published_view_counts_as_applied_before_watchers_are_notified() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let mut position = store.view().position().clone();
    position.applied = Some(log_id(1, 7));
    store.core.publish(position).unwrap();
    assert_eq!((store.view().applied_index(), store.applied_index()), (7, 7));
}

#[tokio::test]
async fn reading_purged_entries_returns_an_error_and_never_an_empty_or_partial_result() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let mut log = store.log();
    append(&mut log, (1..=10).map(|index| filled(index, 10))).await;
    log.purge(log_id(1, 4)).await.unwrap();
    let mut reader = log.get_log_reader().await;
    assert!(reader.limited_get_log_entries(4, 8).await.is_err());
    assert_eq!(reader.limited_get_log_entries(5, 8).await.unwrap().len(), 3);
    let first = reader.entries_stream(3..8).await.boxed().next().await.unwrap();
    assert!(first.is_err());
}

#[tokio::test]
async fn read_that_a_truncation_overtakes_is_neither_empty_nor_an_error() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let own = store.identity().node_id;
    let mut log = store.log();
    append(&mut log, (1..=10).map(|index| filled(index, 10))).await;
    let mut reader = log.get_log_reader().await;
    log.save_vote(&vote(2, own)).await.unwrap();
    assert!(reader.limited_get_log_entries(11, 12).await.is_err(), "a leader has what it sends");
    log.save_vote(&vote(3, own ^ 1)).await.unwrap();
    log.truncate_after(Some(log_id(1, 5))).await.unwrap();
    assert_eq!(reader.limited_get_log_entries(6, 9).await.unwrap(), [filled(6, 10)]);
    assert_eq!(reader.limited_get_log_entries(9, 11).await.unwrap(), [filled(9, 10)]);
    assert!(reader.try_get_log_entries(6..9).await.unwrap().is_empty(), "they have left the log");
    log.save_vote(&vote(4, own)).await.unwrap();
    assert!(reader.limited_get_log_entries(6, 9).await.is_err(), "a leader never sends them");
}

#[tokio::test]
async fn a_leaders_stream_ends_with_its_leadership() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    let mut log = store.log();
    append(&mut log, (1..=1000).map(|index| filled(index, 10))).await;
    log.save_vote(&vote(2, 7)).await.unwrap();
    let mut reader = log.get_log_reader().await;
    let mut stream = reader.leader_bounded_stream(vote(2, 7).leader_id, 1..1001).await.boxed();
    assert!(stream.next().await.unwrap().is_ok());
    log.save_vote(&vote(3, 8)).await.unwrap();
    let rest: Vec<_> = stream.collect().await;
    assert!(rest.len() < 999, "only entries that were already read may still be returned");
    assert!(rest.last().unwrap().is_err());
}

#[tokio::test]
async fn a_view_is_unchanged_while_entries_are_applied() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    populate(&store, 5).await;
    let old = store.view();
    apply(&mut store.machine(), [create_organization(6)]).await;
    let new = store.view();
    let key = Key::new().text(organization_id(6).as_str()).into_bytes();
    assert_eq!((old.applied_index(), new.applied_index()), (5, 6));
    assert_eq!(old.get(Space::Organization, &key).unwrap(), None);
    assert!(new.get(Space::Organization, &key).unwrap().is_some());
    assert_eq!(
        *store.changes().borrow(),
        crate::Changes { applied: 6, configuration: 6, settings: 2, ..Default::default() }
    );
}

#[tokio::test]
async fn scans_stay_within_their_space_and_range_in_both_directions() {
    let directory = tempfile::tempdir().unwrap();
    let store = open(directory.path());
    populate(&store, 8).await;
    let view = store.view();
    let scan = |start: &[u8], end: &[u8], reverse: bool, limit: usize| {
        let mut keys = Vec::new();
        view.scan(Space::Organization, start, end, reverse, &mut |key, value| {
            assert!(!value.is_empty());
            keys.push(key.to_vec());
            keys.len() < limit
        })
        .unwrap();
        keys
    };
    let all: Vec<_> = (3..=8)
        .map(|index| Key::new().text(organization_id(index).as_str()).into_bytes())
        .collect();
    assert_eq!(scan(b"", b"\xff", false, 100), all);
    let backwards: Vec<_> = all.iter().rev().cloned().collect();
    assert_eq!(scan(b"", b"\xff", true, 100), backwards);
    assert_eq!(scan(&all[1], &all[4], false, 100), all[1..4]);
    assert_eq!(scan(&all[1], &all[4], true, 2), [all[3].clone(), all[2].clone()]);
    assert!(scan(&all[4], &all[1], false, 100).is_empty());
}
