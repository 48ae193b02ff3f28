//! Column families, their options, and the keys of `raft_meta`.
//!
//! ```text
//!  raft_meta       identity; applied ID, membership, state hash, generation; and the start of the log after a
//!                  restore: vote, last purged, committed
//!  records.gN      ┐
//!  journal.gN      ├ space byte ‖ key → record     (N: the generation; a snapshot install increments it)
//!  documents.gN    ┘
//! ```

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use peat_gateway_host::open_files::sst_files_max;
use peat_gateway_state::Family;
use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, BoundColumnFamily, Cache, DBCompressionType,
    DBRecoveryMode, LogLevel, Options, WriteBatch, WriteOptions,
};
use rustix::process::{Resource, getrlimit};

use super::compaction_pace::CompactionPace;
use super::directory::DirectoryLock;
use super::error::StoreError;
use super::quarantine::CorruptionSignal;
use super::segments::Segments;

/// A RocksDB instance whose column families can be created and dropped while it is shared.
pub(super) type Db = rocksdb::DBWithThreadMode<rocksdb::MultiThreaded>;

/// The column family of the node's identity and the state's position.
pub(super) const META: &str = "raft_meta";
/// The column family that RocksDB requires. Always empty.
pub(super) const DEFAULT: &str = "default";

/// Keys of `raft_meta`.
pub(super) mod key {
    /// The node's vote, as `stored.v1.Vote`.
    pub(crate) const VOTE: &[u8] = b"vote";
    /// `stored.v1.LogId` of the last purged entry.
    pub(crate) const PURGED: &[u8] = b"last_purged";
    /// `stored.v1.LogId` of the last entry known to be committed.
    pub(crate) const COMMITTED: &[u8] = b"committed";
    /// The IDs of the node and its cluster, as `stored.v1.NodeIdentity`.
    pub(crate) const IDENTITY: &[u8] = b"identity";
    /// `stored.v1.LogId` of the last applied entry.
    pub(crate) const APPLIED: &[u8] = b"applied";
    /// `stored.v1.StoredMembership` as applied.
    pub(crate) const MEMBERSHIP: &[u8] = b"membership";
    /// CBOR sums of the state hash.
    pub(crate) const STATE_HASH: &[u8] = b"state_hash";
    /// be64 generation of the state's column families.
    pub(crate) const GENERATION: &[u8] = b"generation";
}

/// The size of the block cache that all column families share.
const BLOCK_CACHE_BYTES: usize = 64 << 20;
/// Maximum total size of all memtables. Beyond it, RocksDB flushes the oldest one.
const MEMTABLES_BYTES_MAX: usize = 96 << 20;
/// The size of one memtable. Each memtable becomes an SST file, and fewer, larger files need less
/// frequent compaction.
pub(super) const MEMTABLE_BYTES: usize = 32 << 20;
/// Maximum number of memtables per column family. RocksDB throttles writes when all but one are waiting to
/// be flushed, and stalls writes when all are. With two, each burst of changes waited for the previous one.
/// All families have the same limit because they are flushed together. If the disk can't keep up, each
/// family uses up to 128 MiB of memory.
const MEMTABLES_MAX: i32 = 4;
/// Maximum size of the WAL, which also bounds how much a restart reads. Beyond it, memtables are flushed
/// so that old WAL files can be deleted.
const WAL_BYTES_MAX: u64 = 128 << 20;
/// Maximum number of concurrent background jobs. RocksDB splits two into one flush and one compaction.
const BACKGROUND_JOBS_MAX: i32 = 2;
/// Number of level-0 SST files that triggers a compaction of a family. A compaction rewrites all
/// overlapping files, which is nearly all of them when writes are scattered. Each uncompacted file adds
/// one filter check to a read.
pub(super) const NEW_FILES_MERGED: i32 = 8;
/// Number of level-0 SST files from which compactions run without pauses.
pub(super) const NEW_FILES_URGENT: i32 = 14;
/// The numbers at which RocksDB slows down and stops writes. They are as far from that as its defaults are from the trigger.
const NEW_FILES_SLOWING: i32 = NEW_FILES_URGENT + 12;
const NEW_FILES_STOPPING: i32 = NEW_FILES_URGENT + 28;
/// Share of deletions at which an SST file of documents is compacted right away. Otherwise, the space of a
/// trimmed history would stay in use until later writes push the deletions down to its level. Steady
/// trimming deletes at most half of the keys that are written, and is left to the regular compactions.
const DELETIONS_COMPACTED_RATIO: f64 = 0.6;
/// Bloom filter bits per key, for a 1% false positive rate.
const BLOOM_BITS_PER_KEY: f64 = 10.0;
/// Fraction of a state family's memtable used for a bloom filter. Most lookups are for keys that are stored
/// elsewhere or don't exist, and a memtable miss costs as much as an insertion.
const MEMTABLE_BLOOM_RATIO: f64 = 0.01;
/// Size of one partition of an SST file's index or filter. With 4 KiB partitions, finding the right
/// partition took three times as long as searching it.
const INDEX_PART_BYTES: usize = 32 << 10;
/// The first cluster version whose builds can read SST files that are compressed with Zstandard.
const ZSTD_FROM: u16 = 9;
/// Size of a data block of changes and events before compression. A change repeats its predecessor's hash, actor and
/// keys, so small blocks compress poorly.
const HISTORY_BLOCK_BYTES: usize = 16 << 10;
/// Maximum number of RocksDB info log files.
const TEXT_LOG_FILES_MAX: usize = 4;
/// Maximum size of one RocksDB info log file.
const TEXT_LOG_BYTES_MAX: usize = 4 << 20;
/// Number of bytes that RocksDB writes back at a time while writing SST files, so that a sync of the log
/// never waits for an entire file.
const WRITE_BACK_BYTES: u64 = 1 << 20;
/// Makes RocksDB wait for one chunk of an SST file to reach the disk before submitting the next.
/// Otherwise the entire file is queued at the disk, and a log sync queued after it took up to 150 ms.
/// The crate has no setter for this option.
const WAIT_FOR_WRITE_BACK: &str = "strict_bytes_per_sync=true";

/// An open database, and the lock that keeps other processes out.
///
/// Fields drop in order: the lock is released once RocksDB is closed.
pub(crate) struct Database {
    pub(super) db: Db,
    pub(super) log: Segments,
    /// Whether the database's write-ahead log was written to since the last sync.
    pub(super) wal_written: AtomicBool,
    /// Where readers report corruption.
    pub(super) corruption: CorruptionSignal,
    _lock: DirectoryLock,
}

impl Database {
    pub(super) fn new(db: Db, log: Segments, lock: DirectoryLock) -> Self {
        let wal_written = AtomicBool::new(false);
        Self { db, log, wal_written, corruption: CorruptionSignal::new(), _lock: lock }
    }

    /// The handle of a column family.
    pub(super) fn column(&self, name: &str) -> Result<Arc<BoundColumnFamily<'_>>, StoreError> {
        self.db.cf_handle(name).ok_or_else(|| StoreError::Decode {
            what: "column families",
            reason: format!("there is no {name}"),
        })
    }

    /// The value under a key of `raft_meta`.
    pub(super) fn meta(&self, key: &[u8]) -> Result<Option<Vec<u8>>, StoreError> {
        self.db.get_cf(&self.column(META)?, key).map_err(StoreError::database("read raft_meta"))
    }

    /// Writes a batch to the memtables and the WAL. It is readable immediately and durable after the next sync.
    pub(super) fn write(&self, batch: WriteBatch, doing: &'static str) -> Result<(), StoreError> {
        let written = self.db.write_opt(batch, &WriteOptions::default());
        self.wal_written.store(true, Ordering::Release);
        written.map_err(StoreError::database(doing))
    }
}

/// The name of a family's column family in a generation.
pub(super) fn state_column(family: Family, generation: u64) -> String {
    format!("{}.g{generation}", family.name())
}

/// Parses the generation from a column family's name. Returns `None` if it isn't a state column family.
pub(super) fn generation_of(column: &str) -> Option<u64> {
    Family::ALL
        .iter()
        .find_map(|family| column.strip_prefix(family.name())?.strip_prefix(".g")?.parse().ok())
}

/// Returns the database-wide options.
///
/// `manual_wal_flush`: writes go to RocksDB's buffer, and the flusher persists the entire buffer with one
/// write and one sync. Killing the process therefore loses the same data as a power failure, so tests that
/// kill the process also verify durability.
///
/// `PointInTime` recovery keeps the longest intact prefix of the WAL, so a tail torn by a power failure
/// doesn't prevent startup. The synced mark (see `synced`), which is stored outside the WAL, detects whether
/// more than the torn tail was lost. `TolerateCorruptedTailRecords` would fail to start if the disk wrote
/// the pages of an unsynced tail out of order.
///
/// `atomic_flush`: applied rows bypass the WAL, so all memtables are flushed to SST files together.
/// Otherwise a crash could leave only some of an entry's rows, or an applied ID without its rows.
pub(super) fn database_options() -> Options {
    let mut options = Options::default()
        .get_options_from_string(WAIT_FOR_WRITE_BACK)
        .expect("RocksDB supports this option");
    options.create_if_missing(true);
    options.create_missing_column_families(true);
    options.set_paranoid_checks(true);
    options.set_manual_wal_flush(true);
    options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    options.set_track_and_verify_wals_in_manifest(true);
    options.set_max_total_wal_size(WAL_BYTES_MAX);
    options.set_atomic_flush(true);
    options.set_db_write_buffer_size(MEMTABLES_BYTES_MAX);
    options.set_max_background_jobs(BACKGROUND_JOBS_MAX);
    let open_file_limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    options.set_max_open_files(sst_files_max(open_file_limit).into());
    options.set_bytes_per_sync(WRITE_BACK_BYTES);
    options.set_skip_stats_update_on_db_open(true);
    options.set_stats_dump_period_sec(0);
    options.set_log_level(LogLevel::Warn);
    options.set_keep_log_file_num(TEXT_LOG_FILES_MAX);
    options.set_max_log_file_size(TEXT_LOG_BYTES_MAX);
    // The simulation keeps its files in memory, where reserving space means zeroing pages.
    #[cfg(test)]
    if crate::simulation::active() {
        return options.get_options_from_string("allow_fallocate=false").unwrap();
    }
    options
}

/// Options per column family; clones share the block cache.
#[derive(Clone)]
pub(super) struct ColumnOptions {
    cache: Cache,
    /// Whether the last level of changes and events is compressed with Zstandard, which a rollback couldn't read.
    uses_zstd: Arc<AtomicBool>,
    pub(super) pace: CompactionPace,
}

impl ColumnOptions {
    pub(super) fn new() -> Self {
        // With 0, the cache adapts to the size of its entries.
        Self {
            cache: Cache::new_hyper_clock_cache(BLOCK_CACHE_BYTES, 0),
            uses_zstd: Arc::default(),
            pace: CompactionPace::default(),
        }
    }

    /// Uses what every build of this cluster version can read, in the column families that are created from now on.
    pub(super) fn allow(&self, version: u16) {
        self.uses_zstd.fetch_or(version >= ZSTD_FROM, Ordering::Relaxed);
    }

    /// Like [`ColumnOptions::allow`], and also changes the column families of a generation.
    pub(super) fn upgrade(
        &self,
        database: &Database,
        generation: u64,
        version: u16,
    ) -> Result<(), StoreError> {
        self.allow(version);
        for family in
            [Family::Journal, Family::Documents].into_iter().filter(|_| version >= ZSTD_FROM)
        {
            let column = database.column(&state_column(family, generation))?;
            let changed =
                database.db.set_options_cf(&column, &[("bottommost_compression", "kZSTD")]);
            changed.map_err(StoreError::database("change the compression"))?;
        }
        Ok(())
    }

    /// Returns the options for the named column family.
    pub(super) fn of(&self, column: &str) -> Options {
        let mut tables = BlockBasedOptions::default();
        tables.set_block_cache(&self.cache);
        tables.set_cache_index_and_filter_blocks(true);
        // The index is partitioned. As a single block, the index of a large SST file exceeds a cache shard
        // and would be reread and decompressed for every absent key.
        tables.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
        tables.set_metadata_block_size(INDEX_PART_BYTES);
        tables.set_pin_l0_filter_and_index_blocks_in_cache(true);
        let mut options = Options::default();
        options.set_write_buffer_size(MEMTABLE_BYTES);
        options.set_max_write_buffer_number(MEMTABLES_MAX);
        options.set_level_zero_file_num_compaction_trigger(NEW_FILES_MERGED);
        options.set_level_zero_slowdown_writes_trigger(NEW_FILES_SLOWING);
        options.set_level_zero_stop_writes_trigger(NEW_FILES_STOPPING);
        options.set_compaction_filter_factory(self.pace.clone());
        // New files are soon rewritten by compaction, so compressing them would double the work.
        options.set_compression_per_level(&[DBCompressionType::None, DBCompressionType::Lz4]);
        if generation_of(column).is_some() {
            options.set_memtable_whole_key_filtering(true);
            options.set_memtable_prefix_bloom_ratio(MEMTABLE_BLOOM_RATIO);
            tables.set_bloom_filter(BLOOM_BITS_PER_KEY, false);
            tables.set_partition_filters(true);
        }
        if [Family::Journal, Family::Documents]
            .iter()
            .any(|family| column.starts_with(family.name()))
        {
            tables.set_block_size(HISTORY_BLOCK_BYTES);
            if self.uses_zstd.load(Ordering::Relaxed) {
                options.set_bottommost_compression_type(DBCompressionType::Zstd);
            }
        }
        if column.starts_with(Family::Documents.name()) {
            // A window of 0 leaves only the ratio as a trigger.
            options.add_compact_on_deletion_collector_factory(0, 0, DELETIONS_COMPACTED_RATIO);
        }
        options.set_block_based_table_factory(&tables);
        // The simulation copies the files of a running database, and the result must be reproducible.
        #[cfg(test)]
        options.set_disable_auto_compactions(crate::simulation::active());
        options
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generations_are_read_from_the_names_of_state_columns_only() {
        assert_eq!(generation_of(&state_column(Family::Journal, 12)), Some(12));
        assert_eq!(generation_of(META), None);
        assert_eq!(generation_of("records"), None);
        assert_eq!(generation_of("records.gx"), None);
    }
}
