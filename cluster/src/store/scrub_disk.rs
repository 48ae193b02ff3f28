//! Reads the database's files from the disk itself.
//!
//! The running database reads through its block cache and the kernel's page cache, which may both hold good copies of a
//! bad block. A secondary instance with direct I/O sees what a restart would see, and evicts nothing.

use std::fs::{self, File};
use std::path::Path;

use peat_gateway_state::Family;
use rocksdb::{BlockBasedOptions, ColumnFamilyDescriptor, LogLevel, Options, ReadOptions};
use rustix::fs::{Mode, OFlags};

use super::Store;
use super::error::StoreError;
use super::layout::{DEFAULT, Db, META, state_column};
use super::page_cache::forget_cached;
use super::scrub::{ScrubFailure, ScrubThrottle, failed};

/// Size of one read. Without the page cache, nothing else reads ahead.
const READ_BYTES: usize = 1 << 20;

impl Store {
    /// Verifies the checksum of every block that holds a row.
    pub(super) fn scrub_files(&self, throttle: &mut ScrubThrottle<'_>) -> Result<(), ScrubFailure> {
        match self.read_files(throttle) {
            // The running database may have changed its list of files at that moment. A bad block is still bad afterward.
            Err(ScrubFailure::Corrupt(_) | ScrubFailure::Failed(_)) => self.read_files(throttle),
            result => result,
        }
    }

    fn read_files(&self, throttle: &mut ScrubThrottle<'_>) -> Result<(), ScrubFailure> {
        let generation = self.view().position().generation;
        let names: Vec<String> = Family::ALL
            .iter()
            .map(|family| state_column(*family, generation))
            .chain([META, DEFAULT].map(str::to_owned))
            .collect();
        let own_files = self.snapshots.temporary_directory(&self.core.directory).map_err(failed)?;
        let secondary = match self.open_secondary(&names, &own_files.0) {
            // An installed snapshot has replaced the files.
            Err(_) if self.view().position().generation != generation => return Ok(()),
            opened => opened.map_err(failed)?,
        };
        for column in names.iter().filter_map(|name| secondary.cf_handle(name)) {
            let mut options = ReadOptions::default();
            options.set_readahead_size(READ_BYTES);
            let mut rows = secondary.raw_iterator_cf_opt(&column, options);
            rows.seek_to_first();
            while let Some((key, value)) = rows.item() {
                throttle.read((key.len() + value.len()) as u64)?;
                rows.next();
            }
            rows.status()
                .map_err(StoreError::database("read all rows from the disk"))
                .map_err(failed)?;
        }
        Ok(())
    }

    /// Opens all files. They stay readable if a compaction deletes them afterward.
    fn open_secondary(&self, names: &[String], own_files: &Path) -> Result<Db, StoreError> {
        let path = self.core.directory.database();
        let primary = &self.core.database.db;
        let is_direct =
            rustix::fs::open(path.join("CURRENT"), OFlags::DIRECT | OFlags::CLOEXEC, Mode::empty())
                .is_ok();
        for entry in fs::read_dir(&path).map_err(StoreError::file("list", &path))?.flatten() {
            // Direct I/O applies only to SST files.
            let is_table = entry.path().extension().is_some_and(|extension| extension == "sst");
            // Closing the lock file would release this process's lock.
            if !(is_direct && is_table)
                && entry.file_name() != "LOCK"
                && let Ok(file) = File::open(entry.path())
            {
                forget_cached(&file);
            }
        }
        let mut tables = BlockBasedOptions::default();
        tables.disable_cache();
        let mut options = Options::default();
        options.set_block_based_table_factory(&tables);
        options.set_use_direct_reads(is_direct);
        options.set_max_open_files(-1);
        options.set_max_file_opening_threads(1);
        options.set_stats_dump_period_sec(0);
        options.set_log_level(LogLevel::Header);
        let columns = names.iter().map(|name| ColumnFamilyDescriptor::new(name, options.clone()));
        primary
            .disable_file_deletions()
            .map_err(StoreError::database("keep the database's files"))?;
        let opened =
            Db::open_cf_descriptors_as_secondary(&options, path.as_path(), own_files, columns);
        primary
            .enable_file_deletions()
            .map_err(StoreError::database("release the database's files"))?;
        opened.map_err(StoreError::database("open the database's files"))
    }
}
