//! Nodes that apply the same rows flush them at different times, and compact them slowly while they can.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use openraft::{EntryPayload, Membership};
use peat_gateway_state::command::CreateOrganization;
use peat_gateway_state::ids::DISPLAY_NAME_BYTES_MAX;
use peat_gateway_state::record::OrganizationQuotas;
use peat_gateway_state::{Command, Family};
use rocksdb::IteratorMode;
use rocksdb::properties::{CUR_SIZE_ACTIVE_MEM_TABLE, num_files_at_level};

use super::{apply, command, initialize, open, organization_id};
use crate::raft::Entry;
use crate::store::Store;
use crate::store::layout::{MEMTABLE_BYTES, NEW_FILES_MERGED, NEW_FILES_URGENT, state_column};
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
async fn compactions_pause_less_as_files_pile_up_and_never_if_space_or_a_caller_needs_them() {
    let data = tempfile::tempdir().unwrap();
    let store = voter(data.path(), 0).await;
    let database = &store.core.database;
    let pace = &store.core.columns.pace;
    let column = database.column(&state_column(Family::Records, 0)).unwrap();
    let files = || database.db.property_int_value_cf(&column, num_files_at_level(0)).unwrap();
    let hold =
        |is_held| database.db.set_options_cf(&column, &[("disable_auto_compactions", is_held)]);
    hold("true").unwrap();
    let mut pauses = Vec::new();
    for index in (3..).take(NEW_FILES_URGENT as usize) {
        apply(&mut store.machine(), [create(index)]).await;
        database.flush_memtables(0, true).unwrap();
        store.pace_compactions(true);
        assert_eq!(pace.pause(), Duration::ZERO);
        store.pace_compactions(false);
        assert_eq!(pace.without_pauses(|| pace.pause()), Duration::ZERO);
        pauses.push(pace.pause());
    }
    let from_trigger = &pauses[NEW_FILES_MERGED as usize - 1..];
    assert!(from_trigger.is_sorted_by(|one, next| one > next), "{pauses:?}");
    assert_eq!(pauses.last(), Some(&Duration::ZERO));

    let rows = || database.db.iterator_cf(&column, IteratorMode::Start).count();
    let before = rows();
    pace.set(u64::MAX);
    hold("false").unwrap();
    let started = Instant::now();
    while files() >= Some(NEW_FILES_MERGED as u64) {
        assert!(started.elapsed() < Duration::from_secs(60), "nothing was compacted");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(rows(), before);
}
