//! Opens a data directory: the lock, format, RocksDB and identity, and the check for lost synced records.

use std::path::Path;
use std::sync::{Arc, Mutex, RwLock};
use std::time::Duration;
use std::{fs, io};

use peat_gateway_crypto::random;
use peat_gateway_proto::stored as proto;
use peat_gateway_state::{Family, codec};
use prost::Message;
use rocksdb::{ColumnFamilyDescriptor, Options, WriteBatch};
use tokio::sync::watch;

use super::changes::Changes;
use super::core::Core;
use super::directory::{Directory, DirectoryLock};
use super::error::{OpenError, StoreError};
use super::flusher::{Counters, Failure, Flusher};
use super::identity::NodeIdentity;
use super::layout::{
    ColumnOptions, DEFAULT, Database, Db, META, database_options, generation_of, key, state_column,
};
use super::log::write_vote;
use super::log_state::Log;
use super::manifest;
use super::segments::Segments;
use super::snapshot::drop_generation;
use super::snapshot_work::remove_unfinished;
use super::steps::step;
use super::synced::SyncedFile;
use super::view::{Position, View, cluster_version};
use crate::error::StartError;
use crate::wire::stored::{log_id_from_stored, stored_membership_from_stored};

/// Timeout for reading the list of column families, which is only a few kilobytes.
const LIST_COLUMNS_LIMIT: Duration = Duration::from_secs(20);

/// Opens a data directory, and also returns whether the directory was new.
pub(super) fn open(data_dir: &Path) -> Result<(Core, bool), OpenError> {
    let directory = Directory::create(data_dir)?;
    let lock = directory.lock()?;
    step!(DirectoryLocked);
    directory.check_finished()?;
    directory.check_format()?;
    directory.check_not_removed()?;
    directory.check_in_service()?;
    check_database_exists(&directory)?;
    directory.free_ballast_if_full();
    let snapshots = directory.snapshots();
    directory.check(fs::create_dir_all(&snapshots), "create its snapshots directory")?;
    step!(SnapshotFolderMade);
    let columns = ColumnOptions::new();
    let (database, names) = open_database(&directory, &columns, lock)?;
    let database = Arc::new(database);
    step!(DatabaseOpened);
    let corrupt = |error: StoreError| directory.unreadable(error);
    let (identity, mut synced, was_new) = identify(&directory, &database)?;
    let position = recover_position(&database, &columns, &names).map_err(corrupt)?;
    let log = Log::load(&database, &synced.mark()).map_err(corrupt)?;
    check_synced(&directory, &database, &log, &synced)?;
    check_state(&log, &position).map_err(corrupt)?;
    // Consensus treats every entry that it finds as durable.
    database.log.make_durable(synced.mark().log_end).map_err(corrupt)?;
    directory.check(synced.make_durable(), "write its `synced` file")?;
    step!(MarkSettled);
    #[cfg(test)]
    database.report_simulated_sync();
    if let Some(vote) = &log.vote {
        // The vote may exist only in the mark, which is overwritten once the log is synced.
        write_vote(&database, vote).map_err(corrupt)?;
    }
    remove_unfinished(&snapshots).map_err(corrupt)?;

    let failure = Failure::new();
    let counters = Arc::new(Counters::default());
    let flushed = database.clone();
    let flusher = Flusher::start(synced, failure.clone(), counters.clone(), move || {
        step!(HalfWritten, flushed.write_buffered());
        let synced = flushed.sync();
        #[cfg(test)]
        flushed.report_simulated_sync();
        synced
    });
    let flusher = directory.check(flusher, "start its flusher thread")?;
    let applied = position.applied.map_or(0, |id| id.index);
    let changes = Changes::all_at(applied);
    let view = View::take(&database, position).map_err(corrupt)?;
    let version = cluster_version(&view).map_err(corrupt)?;
    directory.check_cluster(version)?;
    directory.check(directory.mark_version(version), "write FORMAT")?;
    let core = Core {
        flusher,
        log: Mutex::new(log),
        newest: RwLock::new(view),
        identity: Mutex::new(identity),
        node_id: identity.node_id,
        changes: watch::Sender::new(changes),
        applied: watch::Sender::new(applied),
        checkpoints: Default::default(),
        failure,
        counters,
        columns,
        directory: directory.clone(),
        database,
    };
    Ok((core, was_new))
}

/// Rejects a used directory whose database has no `CURRENT` file. RocksDB would create a new database there, and
/// delete the SST files of the old one.
fn check_database_exists(directory: &Directory) -> Result<(), OpenError> {
    let path = directory.database();
    if directory.check(path.join("CURRENT").try_exists(), "access its database")? {
        return Ok(());
    }
    let mut files = fs::read_dir(&path).into_iter().flatten().flatten();
    if files.any(|file| file.path().extension().is_some_and(|extension| extension == "sst")) {
        return Err(OpenError::Corrupt("its database has no CURRENT file".to_owned()));
    }
    check_nothing_synced(directory)
}

/// Rejects a directory without an identity whose node has synced entries or a vote.
fn check_nothing_synced(directory: &Directory) -> Result<(), OpenError> {
    match SyncedFile::open(&directory.synced()).map(|synced| synced.mark()) {
        Ok(mark) if mark.log_end > 0 || mark.vote.is_some() => {
            let synced = mark.log_end.saturating_sub(1);
            Err(StartError::LostSyncedRecords { found: 0, synced }.into())
        }
        Ok(_) => Ok(()),
        Err(error)
            if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::InvalidData) =>
        {
            Ok(())
        }
        Err(error) => Err(directory.unreadable(StoreError::io("read synced")(error))),
    }
}

/// Reads which column families a database has.
///
/// RocksDB loops indefinitely on some corrupt MANIFEST files, so the read runs on a thread with a timeout.
pub(super) fn list_columns(directory: &Directory, path: &Path) -> Result<Vec<String>, OpenError> {
    let (sender, listed) = std::sync::mpsc::sync_channel(1);
    let own_path = path.to_owned();
    let reading = std::thread::Builder::new().name("list-columns".into()).spawn(move || {
        let names = Db::list_cf(&Options::default(), &own_path);
        // The receiver is gone after a timeout.
        sender.send(names).ok();
    });
    directory.check(reading, "start the thread that reads its column families")?;
    match listed.recv_timeout(LIST_COLUMNS_LIMIT) {
        Ok(names) => names.map_err(|error| {
            directory.unreadable(StoreError::database("read its column families")(error))
        }),
        Err(_) => Err(OpenError::Unresponsive(format!(
            "could not read its column families within {} s: its MANIFEST is corrupt, or the disk \
             is not responding",
            LIST_COLUMNS_LIMIT.as_secs()
        ))),
    }
}

pub(super) fn open_database(
    directory: &Directory,
    columns: &ColumnOptions,
    lock: DirectoryLock,
) -> Result<(Database, Vec<String>), OpenError> {
    let path = directory.database();
    let options = database_options();
    // RocksDB writes CURRENT when a new database is complete.
    let mut names = match path.join("CURRENT").try_exists() {
        Ok(true) => {
            let corruption = manifest::corruption(&path).map_err(|error| {
                directory.unreadable(StoreError::io("read its MANIFEST")(error))
            })?;
            if let Some(corruption) = corruption {
                return Err(OpenError::Corrupt(corruption));
            }
            list_columns(directory, &path)?
        }
        Ok(false) => Vec::new(),
        Err(error) => return Err(directory.unreadable(StoreError::io("access it")(error))),
    };
    for name in [DEFAULT, META] {
        if !names.iter().any(|other| other == name) {
            names.push(name.to_owned());
        }
    }
    let descriptors = names.iter().map(|name| ColumnFamilyDescriptor::new(name, columns.of(name)));
    let db = Db::open_cf_descriptors(&options, &path, descriptors)
        .map_err(|error| directory.unreadable(StoreError::database("open its database")(error)))?;
    let log = Segments::open(&directory.log()).map_err(|error| directory.unreadable(error))?;
    Ok((Database::new(db, log, lock), names))
}

/// Reads the directory's node and cluster IDs. For a new directory, generates and persists a node ID.
fn identify(
    directory: &Directory,
    database: &Database,
) -> Result<(NodeIdentity, SyncedFile, bool), OpenError> {
    let unreadable = |error: StoreError| directory.unreadable(error);
    let path = directory.synced();
    if let Some(bytes) = database.meta(key::IDENTITY).map_err(unreadable)? {
        let identity = NodeIdentity::from_stored(&bytes).map_err(unreadable)?;
        let synced = SyncedFile::open(&path).map_err(|error| {
            let doing = "read its `synced` file, without which this node must not vote";
            unreadable(StoreError::io(doing)(error))
        })?;
        return Ok((identity, synced, false));
    }
    // Either the directory is new, or the database lost everything.
    check_nothing_synced(directory)?;
    let synced = directory.check(SyncedFile::create(&path), "create its `synced` file")?;
    directory.sync()?;
    step!(MarkCreated);
    let identity = NodeIdentity { node_id: new_node_id(directory)?, cluster_id: None };
    let mut batch = WriteBatch::default();
    let meta = database.column(META).map_err(unreadable)?;
    batch.put_cf(&meta, key::IDENTITY, identity.to_stored().encode_to_vec());
    database.write(batch, "write the identity").map_err(unreadable)?;
    step!(IdentityWritten);
    directory.check(database.db.flush_wal(true), "sync its database")?;
    step!(IdentitySynced);
    #[cfg(test)]
    database.report_simulated_sync();
    Ok((identity, synced, true))
}

pub(super) fn new_node_id(directory: &Directory) -> Result<u64, StartError> {
    loop {
        let id = directory.check(random::u64(), "get random bytes for the node ID")?;
        if id != 0 {
            return Ok(id);
        }
    }
}

/// Reads the state's applied ID, membership, hash and generation.
pub(super) fn read_position(database: &Database) -> Result<Position, StoreError> {
    let generation = match database.meta(key::GENERATION)? {
        None => 0,
        Some(bytes) => u64::from_be_bytes(bytes.as_slice().try_into().map_err(|_| {
            StoreError::Decode { what: "generation", reason: "it is not 8 bytes long".to_owned() }
        })?),
    };
    let applied = match database.meta(key::APPLIED)? {
        None => None,
        Some(bytes) => Some(log_id_from_stored(
            &proto::LogId::decode(&*bytes).map_err(StoreError::decode("applied position"))?,
        )),
    };
    let membership = match database.meta(key::MEMBERSHIP)? {
        None => Default::default(),
        Some(bytes) => {
            let stored = proto::StoredMembership::decode(&*bytes)
                .map_err(StoreError::decode("membership"))?;
            stored_membership_from_stored(stored).map_err(StoreError::decode("membership"))?
        }
    };
    let hash = match database.meta(key::STATE_HASH)? {
        None => Default::default(),
        Some(bytes) => codec::decode_exact(&bytes).map_err(StoreError::decode("state hash"))?,
    };
    Ok(Position { applied, membership, hash, generation })
}

/// Reads the state's position, drops the column families of an interrupted install, and creates any
/// that are missing after an interrupted first startup.
fn recover_position(
    database: &Database,
    columns: &ColumnOptions,
    names: &[String],
) -> Result<Position, StoreError> {
    let position = read_position(database)?;
    let generation = position.generation;
    for other in names.iter().filter_map(|name| generation_of(name)) {
        if other != generation {
            drop_generation(database, other)?;
        }
    }
    for family in Family::ALL {
        let name = state_column(family, generation);
        if database.db.cf_handle(&name).is_some() {
            continue;
        }
        if generation > 0 || position.applied.is_some() {
            let reason = format!("there is no {name}");
            return Err(StoreError::Decode { what: "column families", reason });
        }
        database
            .db
            .create_cf(&name, &columns.of(&name))
            .map_err(StoreError::database("create column families"))?;
        step!(StateColumnCreated);
    }
    Ok(position)
}

/// Rejects a directory that has lost synced entries.
fn check_synced(
    directory: &Directory,
    database: &Database,
    log: &Log,
    synced: &SyncedFile,
) -> Result<(), OpenError> {
    #[cfg(any(test, feature = "mutants"))]
    if crate::bugs::is_injected(crate::bugs::Bug::LossIgnored) {
        return Ok(());
    }
    let mark = synced.mark();
    if log.end() < mark.log_end {
        return Err(StartError::LostSyncedRecords {
            found: log.end().saturating_sub(1),
            synced: mark.log_end - 1,
        }
        .into());
    }
    // The mark is a lower bound. Entries after it may belong to a torn tail, but must have no gaps.
    check_gapless(database, log, mark.log_end).map_err(|error| directory.unreadable(error))
}

fn check_gapless(database: &Database, log: &Log, from: u64) -> Result<(), StoreError> {
    let Some(first) = log.first else { return Ok(()) };
    let Some(last) = log.last else { return Ok(()) };
    let purged_end = log.purged.map_or(first, |id| id.index + 1);
    let start = from.max(first);
    let end = last.index + 1;
    if purged_end != first {
        return Err(StoreError::MissingEntry { start: purged_end, end, missing: purged_end });
    }
    let mut rows = database.log_rows(start, end)?;
    while rows.next()?.is_some() {}
    Ok(())
}

/// Rejects a state that ends before the log begins, because the missing entries can't be reapplied.
pub(super) fn check_state(log: &Log, position: &Position) -> Result<(), StoreError> {
    let applied = position.applied.map_or(0, |id| id.index);
    match log.purged.filter(|purged| purged.index > applied) {
        None => Ok(()),
        Some(purged) => {
            let start = applied + 1;
            let end = purged.index + 1;
            Err(StoreError::MissingEntry { start, end, missing: start })
        }
    }
}
