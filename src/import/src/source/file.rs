//! Reads `gateway.redb`. Keys are the organization and the record's ID, separated by NUL.

use std::fs::{File, TryLockError};
use std::io::ErrorKind;
use std::ops::Bound::Unbounded;
use std::path::Path;

use peat_gateway_cli::progress::ProgressMeter;
use peat_gateway_cli::{Exit, Failure};
use peat_gateway_cluster::backup::Progress;
use redb::backends::FileBackend;
use redb::{
    Database, ReadTransaction, ReadableDatabase, ReadableTable, ReadableTableMetadata,
    StorageBackend, TableDefinition, TableHandle,
};

use super::copy_on_write::CopyOnWrite;
use super::{Store, Table};

/// The file's name in the old gateway's data directory.
const FILE_NAME: &str = "gateway.redb";
/// The size of redb's page cache in bytes. Every page is read about once, and the default is 1 GiB.
const CACHE_BYTES: usize = 16 << 20;

/// Reads the file at `path`, or the one in that directory.
pub(super) fn read(path: &Path) -> Result<Store, Failure> {
    let path = if path.is_dir() { path.join(FILE_NAME) } else { path.to_owned() };
    let failure =
        |exit, why: &str| Failure::new(exit, format!("could not read {}: {why}", path.display()));
    let file = File::open(&path).map_err(|error| match error.kind() {
        ErrorKind::NotFound => failure(
            Exit::NotFound,
            "it doesn't exist; look in the old gateway's PEAT_GATEWAY_DATA_DIR",
        ),
        ErrorKind::PermissionDenied => {
            failure(Exit::Failed, "permission denied; run the import as the old gateway's user")
        }
        _ => failure(Exit::Failed, &error.to_string()),
    })?;
    // redb 4.2 and earlier lock the whole file, and later versions lock byte ranges. The shared locks also keep the
    // old gateway from starting until the file is read. A file system without locks can't report a writer.
    let ranges = FileBackend::new(file.try_clone()?);
    if matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock))
        || matches!(ranges.try_lock_shared_range(Unbounded, Unbounded), Ok(false))
    {
        return Err(failure(
            Exit::Rejected,
            "the old gateway still has it open; stop that gateway, then run the import again",
        ));
    }
    let store = read_tables(file).map_err(|error| {
        failure(
            Exit::Failed,
            &format!("it isn't an intact redb file ({error}); name the old gateway's {FILE_NAME}, or a backup of it"),
        )
    })?;
    store.ok_or_else(|| {
        failure(Exit::Failed, "it has no table `orgs`, so it isn't the single-node gateway's store")
    })
}

/// Returns `None` for another program's database.
fn read_tables(file: File) -> Result<Option<Store>, redb::Error> {
    let database = Database::builder()
        .set_cache_size(CACHE_BYTES)
        .set_check_integrity_on_open(true)
        .create_with_backend(CopyOnWrite::new(file)?)?;
    let view = database.begin_read()?;
    let mut store = Store::default();
    let mut tables = Vec::new();
    let mut progress = Progress { rows: 0, rows_total: 0 };
    for handle in view.list_tables()? {
        match Table::ALL.into_iter().find(|table| table.name() == handle.name()) {
            Some(table) => {
                tables.push(table);
                progress.rows_total += view.open_untyped_table(handle)?.len()?;
            }
            None => store.unknown_tables.push(handle.name().to_owned()),
        }
    }
    if !tables.contains(&Table::Organizations) {
        return Ok(None);
    }
    let mut meter = ProgressMeter::new("reading");
    for table in tables {
        scan(&view, table, &mut |key, value| {
            let org = key.split('\0').next();
            let id = key.rsplit('\0').next();
            store.add(table, org.unwrap_or(key), id.unwrap_or(key), value.to_vec());
            progress.rows += 1;
            meter.show(progress);
        })?;
    }
    Ok(Some(store))
}

fn scan(
    view: &ReadTransaction,
    table: Table,
    visit: &mut dyn FnMut(&str, &[u8]),
) -> Result<(), redb::Error> {
    if table == Table::Cursors {
        for row in view.open_table(TableDefinition::<&str, &str>::new(table.name()))?.iter()? {
            visit(row?.0.value(), &[]);
        }
        return Ok(());
    }
    for row in view.open_table(TableDefinition::<&str, &[u8]>::new(table.name()))?.iter()? {
        let (key, value) = row?;
        visit(key.value(), value.value());
    }
    Ok(())
}
