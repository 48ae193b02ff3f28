//! A consistent view of the state at one applied index.
//!
//! After each applied batch the machine takes a RocksDB snapshot and publishes it as the newest
//! view. Readers only clone a pointer, so readers and the writer never wait for each other. A view
//! keeps its generation's column families too, so an installed snapshot doesn't disturb open views.

use std::sync::Arc;

use peat_gateway_state::hash::StateHash;
use peat_gateway_state::space::{ReadError, Reader, Space};
use peat_gateway_state::version_gates::FIRST_VERSION;
use peat_gateway_state::{Family, query};
use rocksdb::{BoundColumnFamily, ReadOptions, SnapshotWithThreadMode};
use self_cell::self_cell;

use super::error::StoreError;
use super::layout::{Database, Db, state_column};
use crate::raft::{LogId, StoredMembership};

/// The state as of one applied index. Cheap to clone. Drop it promptly, because it pins old rows on disk.
#[derive(Clone)]
pub struct View {
    inner: Arc<Inner>,
}

struct Inner {
    position: Position,
    rows: SnapshotCell,
}

/// The metadata of a view, which is stored in `raft_meta` alongside the rows.
#[derive(Clone, Debug, Default)]
pub(super) struct Position {
    pub applied: Option<LogId>,
    pub membership: StoredMembership,
    pub hash: StateHash,
    pub generation: u64,
}

/// A RocksDB snapshot and the column families of its generation.
struct Held<'db> {
    snapshot: SnapshotWithThreadMode<'db, Db>,
    families: [Arc<BoundColumnFamily<'db>>; Family::ALL.len()],
}

self_cell!(
    struct SnapshotCell {
        owner: Arc<Database>,
        #[covariant]
        dependent: Held,
    }
);

impl View {
    /// Takes a view of the database's current contents, which must be the state at `position`.
    pub(super) fn take(database: &Arc<Database>, position: Position) -> Result<Self, StoreError> {
        let generation = position.generation;
        let rows = SnapshotCell::try_new(database.clone(), |database| {
            let [records, journal, documents] = Family::ALL.map(|f| state_column(f, generation));
            Ok(Held {
                snapshot: database.db.snapshot(),
                families: [
                    database.column(&records)?,
                    database.column(&journal)?,
                    database.column(&documents)?,
                ],
            })
        })?;
        Ok(Self { inner: Arc::new(Inner { position, rows }) })
    }

    /// The log index that this view reflects.
    pub fn applied_index(&self) -> u64 {
        self.inner.position.applied.map_or(0, |id| id.index)
    }

    /// Returns the member IDs as of this view.
    pub(crate) fn members(&self) -> impl Iterator<Item = u64> {
        self.inner.position.membership.nodes().map(|(node, _)| *node)
    }

    /// Log index of the membership as of this view; 0 before there is one.
    pub(crate) fn membership_index(&self) -> u64 {
        self.inner.position.membership.log_id().as_ref().map_or(0, |id| id.index)
    }

    /// Returns the applied ID, membership, hash and generation of this view.
    pub(super) fn position(&self) -> &Position {
        &self.inner.position
    }

    /// Looks up a row by its full key and passes its value to `see`. Returns whether the row exists.
    pub(super) fn lookup_full_key(
        &self,
        space: Space,
        key: &[u8],
        see: &mut dyn FnMut(&[u8]),
    ) -> Result<bool, ReadError> {
        let held = self.inner.rows.borrow_dependent();
        let value = held.snapshot.get_pinned_cf(held.family(space.family()), key);
        let value = value.map_err(|source| self.failed(space, source))?;
        Ok(value.as_deref().map(see).is_some())
    }

    /// Corruption takes the node out of service even if the reader ignores the error.
    fn failed(&self, space: Space, source: rocksdb::Error) -> ReadError {
        let doing = format!("read a {} row", space.name());
        self.inner.rows.borrow_owner().corruption.record_if_corrupt(&doing, &source);
        ReadError::Store { space: space.name(), source: Box::new(source) }
    }

    /// Visits all rows of a family in key order, by their full keys, until `visit` fails.
    pub(super) fn each_row(
        &self,
        family: Family,
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        self.rows_after(family, &[], |key, value| visit(key, value).map(|()| true))
    }

    /// Like [`View::each_row`], for the rows whose full keys follow `after`, and while `visit` returns `true`.
    pub(super) fn rows_after(
        &self,
        family: Family,
        after: &[u8],
        mut visit: impl FnMut(&[u8], &[u8]) -> Result<bool, StoreError>,
    ) -> Result<(), StoreError> {
        let held = self.inner.rows.borrow_dependent();
        let mut options = ReadOptions::default();
        // A full scan must not evict the cached blocks that requests use.
        options.fill_cache(false);
        let mut rows = held.snapshot.raw_iterator_cf_opt(held.family(family), options);
        rows.seek([after, &[0]].concat());
        while let Some((key, value)) = rows.item()
            && visit(key, value)?
        {
            rows.next();
        }
        let corruption = &self.inner.rows.borrow_owner().corruption;
        let status =
            rows.status().inspect_err(|error| corruption.record_if_corrupt("read all rows", error));
        status.map_err(StoreError::database("read all rows"))
    }
}

impl<'db> Held<'db> {
    fn family(&self, family: Family) -> &Arc<BoundColumnFamily<'db>> {
        match family {
            Family::Records => &self.families[0],
            Family::Journal => &self.families[1],
            Family::Documents => &self.families[2],
        }
    }
}

impl Reader for View {
    fn look(
        &self,
        space: Space,
        key: &[u8],
        see: &mut dyn FnMut(&[u8]),
    ) -> Result<bool, ReadError> {
        self.lookup_full_key(space, &full_key(space, key), see)
    }

    fn scan(
        &self,
        space: Space,
        start: &[u8],
        end: &[u8],
        reverse: bool,
        visit: &mut dyn FnMut(&[u8], &[u8]) -> bool,
    ) -> Result<(), ReadError> {
        if start >= end {
            return Ok(());
        }
        let held = self.inner.rows.borrow_dependent();
        let mut options = ReadOptions::default();
        options.set_iterate_lower_bound(full_key(space, start));
        options.set_iterate_upper_bound(full_key(space, end));
        let mut rows = held.snapshot.raw_iterator_cf_opt(held.family(space.family()), options);
        if reverse {
            rows.seek_to_last();
        } else {
            rows.seek_to_first();
        }
        // The first byte of a full key is the space.
        while let Some((key, value)) = rows.item() {
            if !visit(&key[1..], value) {
                return Ok(());
            }
            if reverse {
                rows.prev();
            } else {
                rows.next();
            }
        }
        rows.status().map_err(|source| self.failed(space, source))
    }
}

/// A row's key in its column family.
pub(super) fn full_key(space: Space, key: &[u8]) -> Vec<u8> {
    let mut full = Vec::with_capacity(1 + key.len());
    full.push(space.byte());
    full.extend_from_slice(key);
    full
}

/// Prepends the space's byte to an owned key, usually without reallocating.
pub(super) fn into_full_key(space: Space, mut key: Vec<u8>) -> Vec<u8> {
    key.insert(0, space.byte());
    key
}

/// The cluster's version as of a view.
pub(super) fn cluster_version(view: &View) -> Result<u16, StoreError> {
    let settings = query::settings(view)
        .map_err(|error| StoreError::Decode { what: "settings", reason: error.to_string() })?;
    Ok(settings.map_or(FIRST_VERSION, |settings| settings.version))
}
