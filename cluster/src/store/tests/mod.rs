//! Tests of the store's guarantees, on real files.

mod background_faults;
mod bit_flips;
mod checkpoints;
mod crash;
mod directory;
mod durability;
mod flusher;
mod inspect;
mod persist;
mod reading;
mod reclaim;
mod replay;
mod snapshot;
mod stagger;
mod steps;
mod suite;
mod tap;
mod traced;

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use futures_util::stream;
use openraft::impls::leader_id_std::LeaderId;
use openraft::storage::{RaftLogStorage, RaftLogStorageExt, RaftStateMachine};
use openraft::{EntryPayload, Membership};
use peat_gateway_state::command::{CreateOrganization, InitializeCluster};
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::{ClusterSettings, OrganizationQuotas};
use peat_gateway_state::version_gates::FIRST_VERSION;
use peat_gateway_state::{Actor, Command, Envelope, codec};

use super::segments::Segments;
use super::{LogStore, Machine, Store};
use crate::raft::{Entry, LogCommand, Vote};
use crate::wire::stored::log_id;

/// The cluster ID used in these tests.
const CLUSTER: [u8; 16] = *b"cluster of tests";

fn open(path: &Path) -> Store {
    Store::open(path).unwrap().store
}

fn vote(term: u64, node: u64) -> Vote {
    Vote { leader_id: LeaderId { term, voted_for: node }, committed: true }
}

fn blank(index: u64) -> Entry {
    Entry { log_id: log_id(1, index), payload: EntryPayload::Blank }
}

/// Returns an entry whose bytes are derived from its index. It must never be applied.
fn filled(index: u64, bytes: usize) -> Entry {
    let envelope = Bytes::from(vec![index as u8; bytes]);
    let command = LogCommand { time_ms: index, envelope };
    Entry { log_id: log_id(1, index), payload: EntryPayload::Normal(command) }
}

fn command(index: u64, command: Command) -> Entry {
    let actor = Actor {
        principal: "admin".to_owned(),
        source: "127.0.0.1".to_owned(),
        request_id: String::new(),
        method: None,
    };
    let envelope = codec::encode(&Envelope::new(actor, command)).into();
    let command = LogCommand { time_ms: 1_700_000_000_000 + index, envelope };
    Entry { log_id: log_id(1, index), payload: EntryPayload::Normal(command) }
}

fn initialize(index: u64) -> Entry {
    let settings = ClusterSettings {
        cluster_id: CLUSTER,
        seal_domain: [2; 16],
        version: FIRST_VERSION,
        idempotency_retention_ms: 600_000,
        journal_retention_ms: 0,
        key_check: vec![],
        upgrade: None,
    };
    command(index, Command::InitializeCluster(InitializeCluster { term: 1, settings }))
}

fn organization_id(index: u64) -> OrgId {
    OrgId::from_trusted(format!("org{index}"))
}

fn create_organization(index: u64) -> Entry {
    let create = CreateOrganization {
        org_id: organization_id(index),
        display_name: "An organisation".to_owned(),
        quotas: OrganizationQuotas::default(),
    };
    command(index, Command::CreateOrganization(create))
}

fn membership(index: u64) -> Entry {
    let members = Membership::new_with_defaults(vec![BTreeSet::from([1, 2, 3])], []);
    Entry { log_id: log_id(1, index), payload: EntryPayload::Membership(members) }
}

async fn append(log: &mut LogStore, entries: impl IntoIterator<Item = Entry>) {
    let entries: Vec<Entry> = entries.into_iter().collect();
    log.blocking_append(entries).await.unwrap();
}

async fn apply(machine: &mut Machine, entries: impl IntoIterator<Item = Entry>) {
    let entries: Vec<_> = entries.into_iter().map(|entry| Ok((entry, None))).collect();
    machine.apply(stream::iter(entries)).await.unwrap();
}

/// Fills a store: entry 1 is the membership, entry 2 initializes the cluster, and the entries up to `last`
/// create organizations.
async fn populate(store: &Store, last: u64) {
    let entries =
        || [membership(1), initialize(2)].into_iter().chain((3..=last).map(create_organization));
    append(&mut store.log(), entries()).await;
    apply(&mut store.machine(), entries()).await;
}

async fn last_index(log: &mut LogStore) -> Option<u64> {
    log.get_log_state().await.unwrap().last_log_id.map(|id| id.index)
}

/// Copies a data directory as a crash at this moment would leave it.
pub(crate) fn copy(from: &Path, to: &Path) {
    assert!(from.is_dir(), "{} is not a directory", from.display());
    loop {
        match copy_if_unchanged(from, to) {
            Ok(true) => return,
            Ok(false) => {}
            Err(error) => assert_eq!(error.kind(), std::io::ErrorKind::NotFound, "{error}"),
        }
        if to.exists() {
            fs::remove_dir_all(to).unwrap();
        }
    }
}

/// Returns `false` if a file was added, extended or removed meanwhile. RocksDB flushes and compacts in the background,
/// so such a copy may have a MANIFEST that names an SST file that it lacks.
fn copy_if_unchanged(from: &Path, to: &Path) -> std::io::Result<bool> {
    let before = file_sizes(from)?;
    try_copy(from, to)?;
    Ok(file_sizes(from)? == before)
}

fn file_sizes(directory: &Path) -> std::io::Result<BTreeMap<PathBuf, u64>> {
    let mut sizes = BTreeMap::new();
    for entry in fs::read_dir(directory)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            sizes.extend(file_sizes(&entry.path())?);
        } else {
            sizes.insert(entry.path(), entry.metadata()?.len());
        }
    }
    Ok(sizes)
}

fn try_copy(from: &Path, to: &Path) -> std::io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            try_copy(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

/// Returns the newest log file of a data directory, and the end offset of its records.
fn log_tail(data: &Path) -> (PathBuf, u64) {
    Segments::load(&data.join("log")).unwrap().tail()
}

/// Zeroes the last bytes of the log.
fn lose_end(data: &Path, bytes: u64) {
    let (path, end) = log_tail(data);
    let log = fs::OpenOptions::new().write(true).open(path).unwrap();
    log.write_all_at(&vec![0; bytes as usize], end - bytes).unwrap();
}
