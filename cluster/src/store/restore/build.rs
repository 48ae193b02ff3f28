//! Builds the data directory of a single-node cluster from rows.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::sync::Arc;

use openraft::Membership;
use openraft::impls::leader_id_std::LeaderId;
use peat_gateway_state::apply::restore::{Facts, Restoration};
use peat_gateway_state::apply::{Overlay, transit};
use peat_gateway_state::hash::StateHash;
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::{ReadError, Space, codec};
use prost::Message;
use rocksdb::WriteBatch;

use crate::error::StartError;
use crate::raft::{Member, StoredMembership, Vote};
use crate::store::NodeIdentity;
use crate::store::directory::{Directory, UNFINISHED};
use crate::store::error::{OpenError, StoreError};
use crate::store::layout::{ColumnOptions, Database, META, key, state_column};
use crate::store::open::{self, open_database};
use crate::store::snapshot::{AddRow, load_rows};
use crate::store::synced::{SyncedFile, SyncedMark};
use crate::store::view::{Position, View, cluster_version, full_key};
use crate::wire::stored::{log_id, log_id_to_stored, stored_membership_to_stored, vote_to_stored};

/// Entries that don't count as a node's data: the volume's `lost+found`, our marker files, the key of a
/// single-node cluster, the output of file sinks, and the backup that is being restored. A marker file still has its temporary name if its
/// writer was killed.
const NO_DATA: [&str; 9] = [
    "lost+found",
    "LOCK",
    UNFINISHED,
    "UNFINISHED.tmp",
    "new",
    "kek",
    "sinks",
    "download",
    "decrypted.tmp",
];

/// The new cluster and its only node.
pub(crate) struct Plan {
    /// Metadata about the old state that the new cluster is created from.
    pub(crate) facts: Facts,
    /// The node's ID, which has never been used before.
    pub(crate) node_id: u64,
    /// The state's cluster version, if it is known before the rows are read.
    pub(crate) version: Option<u16>,
}

/// The position and size of a restored state.
pub(crate) struct Built {
    /// The log index of the new cluster's initial state.
    pub(crate) index: u64,
    /// The hash of the new cluster's initial state.
    pub(crate) state_hash: Hash32,
    /// Number of rows read.
    pub(crate) rows: u64,
}

/// Why the build failed.
pub(crate) enum BuildError {
    /// The rows are invalid, or the disk failed.
    Store(StoreError),
    /// The data directory can't be used.
    Start(StartError),
}

impl From<StoreError> for BuildError {
    fn from(error: StoreError) -> Self {
        BuildError::Store(error)
    }
}

impl From<StartError> for BuildError {
    fn from(error: StartError) -> Self {
        BuildError::Start(error)
    }
}

/// Generates a node ID.
pub(crate) fn new_node_id(directory: &Directory) -> Result<u64, StartError> {
    open::new_node_id(directory)
}

/// Rejects a directory that contains anything that a restore would hide or mix with the restored data.
pub(crate) fn check_empty(directory: &Directory) -> Result<(), StartError> {
    let entries = directory.check(fs::read_dir(directory.root()), "list it")?;
    for entry in entries {
        let name = directory.check(entry, "list it")?.file_name();
        if !NO_DATA.iter().any(|allowed| name == *allowed) {
            return Err(directory.error(format!(
                "it contains {}; a restore requires a directory with no data: choose an empty one, or \
                 move the existing files elsewhere",
                name.display()
            )));
        }
    }
    Ok(())
}

/// Builds the directory `target` from the old cluster's rows, which `fill` adds unmodified.
///
/// All data is durable on return, except the directory entry of `target`.
pub(crate) fn build(
    target: &Path,
    plan: Plan,
    fill: impl FnOnce(&mut AddRow<'_>) -> Result<(), StoreError>,
) -> Result<Built, BuildError> {
    let directory = Directory::create(target)?;
    let lock = directory.lock()?;
    let columns = ColumnOptions::new();
    columns.allow(plan.version.unwrap_or_default());
    let (database, _) = open_database(&directory, &columns, lock).map_err(|error| match error {
        OpenError::Corrupt(reason) | OpenError::Unresponsive(reason) => directory.error(reason),
        OpenError::Other(error) => error,
    })?;
    let database = Arc::new(database);
    let tables = target.join("tables");
    fs::create_dir(&tables).map_err(StoreError::file("create", &tables))?;
    let mut hash = StateHash::default();
    let mut rows = 0;
    let mut carried = None;
    let mut restoration = Restoration::new(plan.facts.clone());
    load_rows(&database, &columns, 0, &tables, |add| {
        fill(&mut |family, key, value| {
            let unknown = || StoreError::Snapshot("a row has an unknown key space".to_owned());
            let (byte, own_key) = key.split_first().ok_or_else(unknown)?;
            let space = Space::from_byte(*byte).ok_or_else(unknown)?;
            carried = carried.take().or_else(|| transit::announced(space, own_key, value));
            let value = match carried {
                Some(_) => value.into(),
                None => restoration.convert(space, own_key, value).map_err(unreadable)?,
            };
            hash.add(space, own_key, &value);
            rows += 1;
            add(family, key, &value)
        })
    })?;
    fs::remove_dir_all(&tables).map_err(StoreError::file("remove", &tables))?;
    let Plan { facts, node_id, .. } = plan;
    let cluster_id = facts.cluster_id;
    let term = facts.term;
    let index = restoration.index();
    finish_rows(&database, &mut hash, |overlay| match carried.take() {
        Some(carried) => transit::arrive(overlay, carried, &facts, index).map(|()| false),
        None => restoration.step(overlay),
    })?;
    let version = cluster_version(&View::take(&database, Position::default())?)?;
    directory.check_cluster(version)?;
    directory.write_format(version)?;
    let identity = NodeIdentity { node_id, cluster_id: Some(cluster_id) };
    write_meta(&database, identity, term, index, &hash)?;
    let flushed = database.db.flush_wal(true);
    flushed.map_err(StoreError::database("sync the new database"))?;
    let mark = SyncedMark { log_end: index + 1, vote: Some(vote(term, node_id)) };
    let synced = SyncedFile::create(&directory.synced()).and_then(|mut file| {
        file.record(mark)?;
        file.sync()
    });
    synced.map_err(StoreError::file("write", directory.synced()))?;
    directory.sync()?;
    Ok(Built { index, state_hash: hash.digest(), rows })
}

fn vote(term: u64, node_id: u64) -> Vote {
    Vote { leader_id: LeaderId { term, voted_for: node_id }, committed: false }
}

/// Runs the restore's remaining steps after all rows are loaded, each in its own write, while `step` returns `true`.
fn finish_rows(
    database: &Arc<Database>,
    hash: &mut StateHash,
    mut step: impl FnMut(&mut Overlay<'_>) -> Result<bool, ReadError>,
) -> Result<(), StoreError> {
    loop {
        let view = View::take(database, Position::default())?;
        let mut overlay = Overlay::new(&view);
        let more = step(&mut overlay).map_err(unreadable)?;
        let mut batch = WriteBatch::default();
        for (space, key, value) in overlay.finish(hash) {
            let column = database.column(&state_column(space.family(), 0))?;
            match value {
                Some(value) => batch.put_cf(&column, full_key(space, &key), value),
                None => batch.delete_cf(&column, full_key(space, &key)),
            }
        }
        database.write(batch, "complete the restored rows")?;
        if !more {
            return Ok(());
        }
    }
}

/// Writes the node's identity and the start of its log, which is empty and begins right after the state.
///
/// The member has no addresses yet. The node adds them when it first starts.
fn write_meta(
    database: &Database,
    identity: NodeIdentity,
    term: u64,
    index: u64,
    hash: &StateHash,
) -> Result<(), StoreError> {
    let node_id = identity.node_id;
    let position = log_id(term, index);
    let stored_position = log_id_to_stored(&position).encode_to_vec();
    let members = BTreeMap::from([(node_id, Member::default())]);
    let alone = Membership::new(vec![BTreeSet::from([node_id])], members)
        .map_err(StoreError::decode("membership"))?;
    let membership = StoredMembership::new(Some(position), alone);
    let meta = database.column(META)?;
    let mut batch = WriteBatch::default();
    batch.put_cf(&meta, key::IDENTITY, identity.to_stored().encode_to_vec());
    for position in [key::APPLIED, key::PURGED, key::COMMITTED] {
        batch.put_cf(&meta, position, &stored_position);
    }
    let membership = stored_membership_to_stored(&membership).encode_to_vec();
    batch.put_cf(&meta, key::MEMBERSHIP, membership);
    batch.put_cf(&meta, key::STATE_HASH, codec::encode(hash));
    batch.put_cf(&meta, key::VOTE, vote_to_stored(&vote(term, node_id)).encode_to_vec());
    database.write(batch, "write the new node's identity")
}

/// Reports a row that can't be read or decoded as a snapshot error.
fn unreadable(error: ReadError) -> StoreError {
    StoreError::Snapshot(peat_gateway_host::causes::chain(&error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restore_killed_while_writing_its_marker_does_not_block_the_next() {
        let folder = tempfile::tempdir().unwrap();
        let directory = Directory::create(folder.path()).unwrap();
        check_empty(&directory).unwrap();
        directory.write_marker(UNFINISHED, "restore\nbuild\n").unwrap();
        let marker = folder.path().join(UNFINISHED);
        fs::rename(&marker, marker.with_extension("tmp")).unwrap();
        check_empty(&directory).unwrap();
        fs::write(folder.path().join("db"), "data").unwrap();
        assert!(check_empty(&directory).unwrap_err().to_string().contains("it contains db"));
    }
}
