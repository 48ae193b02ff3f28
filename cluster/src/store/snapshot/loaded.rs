//! The rows of a snapshot, loaded alongside the current state.
//!
//! ```text
//!  rows ──► SST files ──► column families of the next generation ──► installed: they become the state
//!                                                                └─► dropped: they are deleted
//! ```
//!
//! Loading a large state takes minutes, and consensus can't even vote during an installation. So
//! the rows are loaded before the snapshot is handed to consensus.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use peat_gateway_state::Family;
use rocksdb::{IngestExternalFileOptions, Options, SstFileWriter};
use tokio::sync::OwnedMutexGuard;

use crate::store::core::Core;
use crate::store::error::StoreError;
use crate::store::layout::{ColumnOptions, Database, state_column};
use crate::store::steps::step;
use crate::store::view::Position;
use peat_gateway_host::causes::chain;

/// An SST file is finished once it reaches this size.
const TABLE_BYTES: u64 = 64 << 20;

/// A snapshot whose rows are in the database, where nothing reads them yet. Cheap to clone;
/// dropping the last clone removes the rows unless they were installed.
#[derive(Clone)]
pub(crate) struct LoadedSnapshot {
    rows: Arc<LoadedRows>,
}

struct LoadedRows {
    core: Arc<Core>,
    position: Position,
    installed: AtomicBool,
    /// Prevents other snapshots from loading, because they would all use the same next generation.
    _exclusive: OwnedMutexGuard<()>,
}

impl LoadedSnapshot {
    /// Takes ownership of the column families of the position's generation.
    pub(super) fn new(core: Arc<Core>, position: Position, exclusive: OwnedMutexGuard<()>) -> Self {
        let installed = AtomicBool::new(false);
        Self { rows: Arc::new(LoadedRows { core, position, installed, _exclusive: exclusive }) }
    }

    pub(super) fn position(&self) -> &Position {
        &self.rows.position
    }

    /// Keeps the rows when this value is dropped. Call this before the switch to the new
    /// generation: if the switch fails partway, the next startup removes whichever generation is unused.
    pub(super) fn keep_rows(&self) {
        self.rows.installed.store(true, Ordering::Relaxed);
    }
}

impl Drop for LoadedRows {
    fn drop(&mut self) {
        if *self.installed.get_mut() {
            return;
        }
        if let Err(error) = drop_generation(&self.core.database, self.position.generation) {
            let error = chain(&error);
            tracing::warn!(
                error,
                "could not delete the rows of a rejected snapshot; they remain until the next restart"
            );
        }
    }
}

/// Accepts one row. Rows must be sorted by family and key.
pub(crate) type AddRow<'a> = dyn FnMut(Family, &[u8], &[u8]) -> Result<(), StoreError> + 'a;

/// Creates the column families of a generation and loads the rows that `fill` adds.
///
/// The SST files are created in `directory` and then moved into the database.
pub(in crate::store) fn load_rows(
    database: &Database,
    columns: &ColumnOptions,
    generation: u64,
    directory: &Path,
    fill: impl FnOnce(&mut AddRow<'_>) -> Result<(), StoreError>,
) -> Result<(), StoreError> {
    create_columns(database, columns, generation)?;
    ingest_rows(database, columns, generation, directory, fill)
}

pub(super) fn create_columns(
    database: &Database,
    columns: &ColumnOptions,
    generation: u64,
) -> Result<(), StoreError> {
    for name in Family::ALL.map(|family| state_column(family, generation)) {
        let created = database.db.create_cf(&name, &columns.of(&name));
        created.map_err(StoreError::database("create column families for a snapshot"))?;
        step!(InstallColumnCreated);
    }
    Ok(())
}

/// Like [`load_rows`], into column families that exist. The rows are durable on return.
pub(super) fn ingest_rows(
    database: &Database,
    columns: &ColumnOptions,
    generation: u64,
    directory: &Path,
    fill: impl FnOnce(&mut AddRow<'_>) -> Result<(), StoreError>,
) -> Result<(), StoreError> {
    let options = Family::ALL.map(|family| columns.of(&state_column(family, generation)));
    let mut tables = Tables { directory, open: None, finished: Vec::new() };
    fill(&mut |family, key, value| {
        let at = Family::ALL.iter().position(|other| *other == family).unwrap_or_default();
        tables.add(&options[at], family, key, value)
    })?;
    tables.end_table()?;
    let mut ingest = IngestExternalFileOptions::default();
    ingest.set_move_files(true);
    for family in Family::ALL {
        let paths: Vec<&PathBuf> =
            tables.finished.iter().filter(|(f, _)| *f == family).map(|(_, path)| path).collect();
        if paths.is_empty() {
            continue;
        }
        let column = database.column(&state_column(family, generation))?;
        database
            .db
            .ingest_external_file_cf_opts(&column, &ingest, paths)
            .map_err(StoreError::database("load the tables of a snapshot"))?;
        step!(InstallTableLoaded);
    }
    Ok(())
}

/// The SST files that are being written.
struct Tables<'o> {
    directory: &'o Path,
    open: Option<(Family, PathBuf, SstFileWriter<'o>)>,
    finished: Vec<(Family, PathBuf)>,
}

impl<'o> Tables<'o> {
    fn add(
        &mut self,
        options: &'o Options,
        family: Family,
        key: &[u8],
        value: &[u8],
    ) -> Result<(), StoreError> {
        let full = |writer: &SstFileWriter<'_>| writer.file_size() >= TABLE_BYTES;
        if self.open.as_ref().is_some_and(|(f, _, writer)| *f != family || full(writer)) {
            self.end_table()?;
        }
        let (_, _, writer) = match &mut self.open {
            Some(open) => open,
            none => {
                let path = self.directory.join(format!("{}.sst", self.finished.len()));
                let writer = SstFileWriter::create(options);
                writer.open(&path).map_err(StoreError::database("create an SST file"))?;
                step!(InstallTableBegun);
                none.insert((family, path, writer))
            }
        };
        writer.put(key, value).map_err(StoreError::database("write an SST file"))
    }

    fn end_table(&mut self) -> Result<(), StoreError> {
        if let Some((family, path, mut writer)) = self.open.take() {
            writer.finish().map_err(StoreError::database("finish an SST file"))?;
            step!(InstallTableFinished);
            self.finished.push((family, path));
        }
        Ok(())
    }
}

/// Drops any existing column families of a generation. Open views of the generation stay readable.
pub(in crate::store) fn drop_generation(
    database: &Database,
    generation: u64,
) -> Result<(), StoreError> {
    for family in Family::ALL {
        let column = state_column(family, generation);
        if database.db.cf_handle(&column).is_some() {
            database.db.drop_cf(&column).map_err(StoreError::database("drop an old generation"))?;
            step!(ColumnDropped);
        }
    }
    Ok(())
}
