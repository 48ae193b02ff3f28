//! Reads a stopped node's data directory without modifying it.

use std::sync::Arc;

use openraft::EntryPayload;
use peat_gateway_state::apply::Overlay;
use peat_gateway_state::apply::restore::each_row;
use peat_gateway_state::hash::StateHash;
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::{EntryPosition, Envelope, Family, ReadError, Space, codec, query};
use rocksdb::ColumnFamilyDescriptor;

use crate::error::StartError;
use crate::raft::{Entry, LogId, StoredMembership, Vote};
use crate::store::NodeIdentity;
use crate::store::directory::{Directory, DirectoryLock};
use crate::store::error::{OpenError, StoreError};
use crate::store::layout::{ColumnOptions, DEFAULT, Database, Db, META, database_options, key};
use crate::store::log_state::Log;
use crate::store::open::{check_state, list_columns, read_position};
use crate::store::segments::Segments;
use crate::store::snapshot::AddRow;
use crate::store::synced::SyncedFile;
use crate::store::view::{View, full_key};
use peat_gateway_host::causes::chain;

/// A stopped node's data. No other process can open the directory while this value exists.
pub(crate) struct Survivor {
    /// The IDs of the stopped node and its cluster.
    pub(crate) identity: NodeIdentity,
    /// The last applied entry on disk, or `None` if the node died before its first memtable flush.
    pub(crate) applied: Option<LogId>,
    /// The last entry that the node knew to be committed.
    pub(crate) committed: Option<LogId>,
    /// The ID of the last entry in the node's log.
    pub(crate) last: LogId,
    /// The node's last vote, if it ever voted.
    pub(crate) vote: Option<Vote>,
    /// Index of the last entry that the node had acknowledged as durable. Greater than `last` if the disk
    /// lost entries.
    pub(crate) acknowledged: Option<u64>,
    /// Index of the first unapplied entry.
    pending_first: u64,
    view: View,
    database: Arc<Database>,
}

/// A log entry that has not been applied.
pub(crate) struct Pending {
    /// The entry's position in the old log.
    pub(crate) id: LogId,
    /// Whether the node knew that the entry is committed.
    pub(crate) committed: bool,
    /// A description of the entry's kind, for the operator.
    pub(crate) what: String,
}

/// Which unapplied entries become part of the state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Keep {
    /// Only entries that are known to be committed.
    Committed,
    /// All entries in the log, committed or not.
    All,
}

impl Survivor {
    /// Opens a directory.
    ///
    /// # Errors
    /// The directory is in use, is not a data directory, doesn't belong to a cluster, or can't be read.
    pub(crate) fn open(directory: &Directory, lock: DirectoryLock) -> Result<Self, StartError> {
        let explain = |error: OpenError| {
            match error {
            OpenError::Corrupt(reason) | OpenError::Unresponsive(reason) => directory.error(format!(
                "{reason}; recover from another node's directory, or from a snapshot: --from-snapshot FILE"
            )),
            OpenError::Other(error) => error,
        }
        };
        let unreadable = |error: StoreError| explain(directory.unreadable(error));
        let columns = ColumnOptions::new();
        let path = directory.database();
        let mut options = database_options();
        options.create_if_missing(false);
        options.create_missing_column_families(false);
        let names = list_columns(directory, &path).map_err(explain)?;
        if [DEFAULT, META].iter().any(|name| !names.iter().any(|other| other == name)) {
            return Err(directory.error("it contains no node data".to_owned()));
        }
        let descriptors =
            names.iter().map(|name| ColumnFamilyDescriptor::new(name, columns.of(name)));
        let db = Db::open_cf_descriptors_read_only(&options, &path, descriptors, false);
        let db = db.map_err(StoreError::database("open its database")).map_err(unreadable)?;
        let log = Segments::salvage(&directory.log()).map_err(unreadable)?;
        let database = Arc::new(Database::new(db, log, lock));
        let identity = database
            .meta(key::IDENTITY)
            .and_then(|bytes| NodeIdentity::from_stored(&bytes.unwrap_or_default()))
            .map_err(unreadable)?;
        let position = read_position(&database).map_err(unreadable)?;
        let mark = SyncedFile::open(&directory.synced()).ok().map(|file| file.mark());
        let log = Log::load(&database, &mark.unwrap_or_default()).map_err(unreadable)?;
        check_state(&log, &position).map_err(unreadable)?;
        let applied = position.applied;
        let newer = |id: &LogId| applied.is_none_or(|applied| id.index > applied.index);
        let last = log.last_id().filter(newer).or(applied);
        let Some(last) = last.filter(|_| identity.cluster_id.is_some()) else {
            let reason = "the node never belonged to a cluster, or has lost all its data";
            return Err(explain(OpenError::Corrupt(reason.to_owned())));
        };
        let acknowledged = mark.and_then(|mark| mark.log_end.checked_sub(1));
        let view = View::take(&database, position).map_err(unreadable)?;
        Ok(Self {
            identity,
            applied,
            committed: log.committed.filter(newer).or(applied),
            pending_first: applied.map(|id| id.index + 1).or(log.first).unwrap_or_default(),
            last,
            vote: log.vote,
            acknowledged,
            view,
            database,
        })
    }

    /// Recomputes the hash of all rows, and compares it with the stored one.
    ///
    /// # Errors
    /// The rows don't match the stored hash, which means that the disk is corrupt.
    pub(crate) fn verify(&self) -> Result<Hash32, StoreError> {
        let mut hash = StateHash::default();
        for family in Family::ALL {
            self.view.each_row(family, |key, value| {
                let space = key.first().and_then(|byte| Space::from_byte(*byte));
                let space = space.ok_or_else(|| corrupt("a row has an unknown key space"))?;
                hash.add(space, &key[1..], value);
                Ok(())
            })?;
        }
        if hash.digest() != self.view.position().hash.digest() {
            return Err(corrupt("its rows don't match its state hash"));
        }
        Ok(hash.digest())
    }

    /// Returns the unapplied entries in order.
    ///
    /// # Errors
    /// An entry is missing or corrupt.
    pub(crate) fn pending(&self) -> Result<Vec<Pending>, StoreError> {
        let mut pending = Vec::new();
        self.each_pending(self.last.index, |entry| {
            pending.push(Pending {
                id: entry.log_id,
                committed: self.committed.is_some_and(|id| entry.log_id.index <= id.index),
                what: describe(entry),
            });
            Ok(())
        })?;
        Ok(pending)
    }

    /// Returns the latest membership known to the node.
    ///
    /// # Errors
    /// An entry is missing or corrupt.
    pub(crate) fn membership(&self) -> Result<StoredMembership, StoreError> {
        let mut newest = self.view.position().membership.clone();
        self.each_pending(self.last.index, |entry| {
            if let EntryPayload::Membership(members) = &entry.payload {
                newest = StoredMembership::new(Some(entry.log_id), members.clone());
            }
            Ok(())
        })?;
        Ok(newest)
    }

    /// Returns the index of the last entry that is kept, or 0 if there is none.
    pub(crate) fn kept(&self, keep: Keep) -> u64 {
        match keep {
            Keep::Committed => self.committed.map_or(0, |id| id.index.min(self.last.index)),
            Keep::All => self.last.index,
        }
    }

    /// Hash of the state with the kept entries applied.
    ///
    /// # Errors
    /// An entry can't be read or applied.
    pub(crate) fn kept_hash(&self, keep: Keep) -> Result<Hash32, StoreError> {
        let mut hash = self.view.position().hash.clone();
        self.apply(keep)?.finish(&mut hash);
        Ok(hash.digest())
    }

    /// Returns the cluster version with the kept entries applied; `None` if they lack the cluster's settings, which precede
    /// all other data.
    pub(crate) fn cluster_version(&self, keep: Keep) -> Option<u16> {
        Some(query::settings(&self.apply(keep).ok()?).ok()??.version)
    }

    /// Passes all rows of the state to `add` in storage order, with the kept entries applied.
    ///
    /// # Errors
    /// An entry can't be read or applied, or `add` failed.
    pub(crate) fn rows(&self, keep: Keep, add: &mut AddRow<'_>) -> Result<(), StoreError> {
        let overlay = self.apply(keep)?;
        each_row::<RowError>(&overlay, &mut |space, key, value| {
            add(space.family(), &full_key(space, key), value).map_err(RowError)
        })
        .map_err(|RowError(error)| error)
    }

    fn apply(&self, keep: Keep) -> Result<Overlay<'_>, StoreError> {
        let mut overlay = Overlay::new(&self.view);
        self.each_pending(self.kept(keep), |entry| {
            let EntryPayload::Normal(command) = &entry.payload else { return Ok(()) };
            let index = entry.log_id.index;
            let term = entry.log_id.leader_id.term;
            let at = EntryPosition { index, term, time_ms: command.time_ms };
            let applied = peat_gateway_state::apply(&mut overlay, &at, &command.envelope);
            applied.map(drop).map_err(|source| StoreError::Apply { index, source })
        })?;
        Ok(overlay)
    }

    fn each_pending(
        &self,
        last: u64,
        mut visit: impl FnMut(&Entry) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let mut rows = self.database.log_rows(self.pending_first, last + 1)?;
        while let Some((entry, _)) = rows.next()? {
            visit(&entry)?;
        }
        Ok(())
    }
}

/// Carries the errors of both the read and the callback through `each_row`.
struct RowError(StoreError);

impl From<ReadError> for RowError {
    fn from(error: ReadError) -> Self {
        RowError(corrupt(&chain(&error)))
    }
}

fn corrupt(reason: &str) -> StoreError {
    StoreError::Decode { what: "state", reason: reason.to_owned() }
}

/// Describes an entry's kind and actor. The contents are omitted, because they may be confidential to an
/// organization.
fn describe(entry: &Entry) -> String {
    match &entry.payload {
        EntryPayload::Blank => "no command".to_owned(),
        EntryPayload::Membership(_) => "a change of members".to_owned(),
        EntryPayload::Normal(command) => match codec::decode_exact::<Envelope>(&command.envelope) {
            Ok(envelope) => {
                let shown = format!("{:?}", envelope.command);
                let name: String = shown.chars().take_while(|c| c.is_alphanumeric()).collect();
                format!("{name} by {}", envelope.actor.principal)
            }
            Err(_) => "a command of a newer version".to_owned(),
        },
    }
}
