//! Checks that must hold for a directory, no matter when its process was killed.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use openraft::RaftLogReader;
use openraft::storage::RaftLogStorage;
use peat_gateway_state::hash::StateHash;
use peat_gateway_state::{Family, Space};

use super::{Ledger, ReferenceLog, is_reference};
use crate::store::Store;
use crate::store::layout::{Db, database_options, generation_of};
use crate::store::tests::{CLUSTER, open, snapshot};

/// The files and subdirectories of a data directory.
const NAMES: [&str; 6] = ["FORMAT", "LOCK", "db", "log", "snapshots", "synced"];

/// Checks every acknowledgment in the ledger, and that the state matches a prefix of the log.
pub(super) async fn all(data: &Path, ledger: &Ledger, reference: &ReferenceLog) {
    let store = open(data);
    let identity = store.identity();
    assert!(ledger.node.is_none_or(|node| node == identity.node_id), "the node ID changed");
    if ledger.adopted {
        assert_eq!(identity.cluster_id, Some(CLUSTER));
    }
    log_and_vote(&store, ledger).await;
    state(&store, ledger, reference);
    files(data, &store);
}

async fn log_and_vote(store: &Store, ledger: &Ledger) {
    let mut log = store.log();
    let state = log.get_log_state().await.unwrap();
    let index = |id: Option<crate::raft::LogId>| id.map_or(0, |id| id.index);
    let purged = index(state.last_purged_log_id);
    let last = index(state.last_log_id);
    let applied = store.view().applied_index();
    assert!(purged <= applied, "purged {purged} beyond applied {applied}: {ledger:?}");
    // An installed snapshot is as good as the entries in it.
    assert!(last.max(applied) >= ledger.entry, "only {last}, {applied}: {ledger:?}");
    let mut reader = log.get_log_reader().await;
    let entries = reader.try_get_log_entries(..).await.unwrap();
    assert!(
        entries.iter().map(|entry| entry.log_id.index).eq(purged + 1..=last),
        "the log has a gap between {purged} and {last}"
    );
    for entry in &entries {
        let index = entry.log_id.index;
        let known = ledger.entry.max(applied);
        assert!(index > known || is_reference(entry), "entry {index} differs: {ledger:?}");
    }
    if let Some((first, end)) = ledger.foreign {
        let has_foreign =
            |index| entries.iter().any(|e| e.log_id.index == index && !is_reference(e));
        assert!(
            (first..=end).all(has_foreign),
            "the other leader's entries are missing: {ledger:?}"
        );
    }
    let vote = reader.read_vote().await.unwrap().map_or(0, |vote| vote.leader_id.term);
    assert!(vote >= ledger.vote, "found vote {vote}: {ledger:?}");
}

fn state(store: &Store, ledger: &Ledger, reference: &ReferenceLog) {
    let (applied, hash) = store.state_hash();
    assert!(applied >= ledger.opened_at.max(ledger.installed), "applied {applied}: {ledger:?}");
    assert_eq!(hash, reference.hashes[applied as usize], "not the state at {applied}: {ledger:?}");
    assert_eq!(recomputed(store).digest(), hash, "the rows don't match the hash");
}

fn recomputed(store: &Store) -> StateHash {
    let mut hash = StateHash::default();
    for family in Family::ALL {
        let add = |key: &[u8], value: &[u8]| {
            hash.add(Space::from_byte(key[0]).unwrap(), &key[1..], value);
            Ok(())
        };
        store.view().each_row(family, add).unwrap();
    }
    hash
}

/// Checks that only one generation's column families exist, and no unfinished files.
fn files(data: &Path, store: &Store) {
    let columns = Db::list_cf(&database_options(), data.join("db")).unwrap();
    let generations: BTreeSet<_> = columns.iter().filter_map(|name| generation_of(name)).collect();
    let own = store.view().position().generation;
    assert_eq!(generations, BTreeSet::from([own]), "{columns:?}");
    assert_eq!(columns.len(), 2 + Family::ALL.len(), "{columns:?}");

    let mut names: Vec<_> =
        fs::read_dir(data).unwrap().map(|entry| entry.unwrap().file_name()).collect();
    names.sort();
    assert_eq!(names, NAMES);
    assert!(snapshot::files(data).is_empty(), "{:?}", snapshot::files(data));
}

pub(super) fn every_family_has_rows(store: &Store) {
    for family in Family::ALL {
        let mut rows = 0;
        store
            .view()
            .each_row(family, |_, _| {
                rows += 1;
                Ok(())
            })
            .unwrap();
        assert!(rows > 50, "{family:?} has {rows} rows");
    }
}
