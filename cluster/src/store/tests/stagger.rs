//! Nodes that apply the same rows flush and compact them at different times.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use openraft::{EntryPayload, Membership};
use peat_gateway_state::command::CreateOrganization;
use peat_gateway_state::ids::DISPLAY_NAME_BYTES_MAX;
use peat_gateway_state::record::OrganizationQuotas;
use peat_gateway_state::{Command, Family};
use rocksdb::properties::CUR_SIZE_ACTIVE_MEM_TABLE;

use super::{apply, command, initialize, open, organization_id};
use crate::raft::Entry;
use crate::store::Store;
use crate::store::compaction_stagger::NEW_FILES_DUE;
use crate::store::layout::{MEMTABLE_BYTES, state_column};
use crate::wire::stored::log_id;

/// Number of organizations created between size checks, which is about a megabyte.
const STEP: u64 = 700;

fn memtable(store: &Store) -> u64 {
    let database = &store.core.database;
    let column = database.column(&state_column(Family::Records, 0)).unwrap();
    database.db.property_int_value_cf(&column, CUR_SIZE_ACTIVE_MEM_TABLE).unwrap().unwrap()
}

fn create(index: u64) -> Entry {
    let create = CreateOrganization {
        org_id: organization_id(index),
        display_name: "n".repeat(DISPLAY_NAME_BYTES_MAX),
        quotas: OrganizationQuotas::default(),
    };
    command(index, Command::CreateOrganization(create))
}

/// Opens the initialized store of the voter at this position of three.
async fn voter(data: &Path, rank: u64) -> Store {
    let store = open(data);
    let others = (1..=rank).chain((rank..2).map(|above| u64::MAX - above));
    let voters: BTreeSet<u64> = others.chain([store.identity().node_id]).collect();
    assert_eq!(voters.len(), 3);
    let members = Membership::new_with_defaults(vec![voters], []);
    let members = Entry { log_id: log_id(1, 1), payload: EntryPayload::Membership(members) };
    apply(&mut store.machine(), [members, initialize(2)]).await;
    store
}

/// Returns the sizes at which that voter's first two memtables were flushed.
async fn written_at(rank: u64) -> [f64; 2] {
    let data = tempfile::tempdir().unwrap();
    let store = voter(data.path(), rank).await;
    let mut machine = store.machine();
    let mut next = 3;
    let mut written = [0.0; 2];
    for written in &mut written {
        let mut before = 0;
        while memtable(&store) >= before {
            before = memtable(&store);
            apply(&mut machine, (next..next + STEP).map(create)).await;
            next += STEP;
        }
        *written = before as f64 / MEMTABLE_BYTES as f64;
    }
    written
}

#[tokio::test]
async fn voters_stagger_their_first_memtable_flush_and_flush_later_ones_when_full() {
    for (rank, part) in [1.0 / 3.0, 2.0 / 3.0, 1.0].into_iter().enumerate() {
        let [first, second] = written_at(rank as u64).await;
        assert!((first - part).abs() < 0.12, "voter {rank}: {first}, not {part}");
        assert!((second - 1.0).abs() < 0.12, "voter {rank}: {second}, not full");
    }
}

#[tokio::test]
async fn voters_with_the_same_files_compact_them_in_turn() {
    for rank in 0..3 {
        let data = tempfile::tempdir().unwrap();
        let store = voter(data.path(), rank).await;
        for index in (3..).take(NEW_FILES_DUE as usize) {
            assert_eq!(store.compaction_delay().unwrap(), None);
            apply(&mut store.machine(), [create(index)]).await;
            store.core.database.flush_memtables(0, true).unwrap();
        }
        assert_eq!(store.compaction_delay().unwrap(), Some(Duration::from_secs(10 * (rank + 1))));
        store.set_early_compaction(true).unwrap();
        let started = Instant::now();
        while store.compaction_delay().unwrap().is_some() {
            assert!(started.elapsed() < Duration::from_secs(60), "nothing was compacted");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}
