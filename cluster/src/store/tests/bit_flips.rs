//! A bit flip on the disk of a stopped node is rejected at startup, detected on read, or provably harmless.
//! A wrong value is never served, and a synced entry is never missing (INV-1, INV-10).

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use peat_gateway_state::{Family, Space};
use tempfile::TempDir;

use super::{append, apply, copy, create_organization, open, populate};
use crate::raft::Entry;
use crate::store::layout::{Db, database_options};
use crate::store::scrub::{ScrubFailure, ScrubStats, ScrubThrottle};
use crate::store::{LogStore, Store};

/// Default number of flips per kind of file. Set `PEAT_TEST_FLIPS` to run more.
const FLIPS: u64 = 40;
/// Number of entries in the directory. Half are in SST files, and half are only in the write-ahead log.
const LAST: u64 = 400;

/// The outcome of a flipped bit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum FlipOutcome {
    Rejected,
    Found,
    Harmless,
}

/// The content of a data directory.
struct DirectoryContents {
    entries: Vec<Entry>,
    rows: BTreeMap<(Space, Vec<u8>), Vec<u8>>,
    hash: (u64, peat_gateway_state::ids::Hash32),
}

fn scrub(store: &Store) -> Result<ScrubStats, ScrubFailure> {
    store.scrub(&mut ScrubThrottle::new(u64::MAX, &|| false))
}

async fn entries(log: &mut LogStore) -> Result<Vec<Entry>, std::io::Error> {
    use openraft::RaftLogReader;
    use openraft::storage::RaftLogStorage;
    log.get_log_reader().await.try_get_log_entries(0..u64::MAX).await
}

async fn contents(store: &Store) -> DirectoryContents {
    let mut rows = BTreeMap::new();
    let view = store.view();
    for family in Family::ALL {
        let collected = view.each_row(family, |key, value| {
            let space = Space::from_byte(key[0]).unwrap();
            rows.insert((space, key[1..].to_vec()), value.to_vec());
            Ok(())
        });
        collected.unwrap();
    }
    let entries = entries(&mut store.log()).await.unwrap();
    DirectoryContents { entries, rows, hash: store.state_hash() }
}

/// Creates a directory with SST files and a log, as a killed node would leave it.
async fn original(path: &Path) -> DirectoryContents {
    let live = TempDir::new().unwrap();
    let store = open(live.path());
    store.adopt(super::CLUSTER).unwrap();
    populate(&store, LAST / 2).await;
    drop(store);
    // The shutdown flushed everything to SST files.
    let store = open(live.path());
    let more = || (LAST / 2 + 1..=LAST).map(create_organization);
    append(&mut store.log(), more()).await;
    apply(&mut store.machine(), more()).await;
    let expected = contents(&store).await;
    assert_eq!(expected.entries.len() as u64, LAST);
    store.write_unsynced();
    copy(live.path(), path);
    expected
}

fn files(root: &Path, of_kind: &dyn Fn(&str) -> bool) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for directory in [root.to_owned(), root.join("db"), root.join("log")] {
        for entry in fs::read_dir(directory).unwrap() {
            let entry = entry.unwrap();
            let name = entry.file_name().into_string().unwrap();
            if entry.metadata().unwrap().len() > 0
                && entry.file_type().unwrap().is_file()
                && of_kind(&name)
            {
                found.push(entry.path());
            }
        }
    }
    found.sort();
    found
}

fn flip(path: &Path, random: &mut fastrand::Rng) -> String {
    let mut bytes = fs::read(path).unwrap();
    let at = random.usize(..bytes.len());
    let bit = random.u64(..8);
    bytes[at] ^= 1 << bit;
    fs::write(path, bytes).unwrap();
    format!("bit {bit} of byte {at} of {}", path.file_name().unwrap().display())
}

/// Starts as a node would, and reads everything as clients and other nodes would.
async fn examine(path: &Path, wanted: &DirectoryContents) -> (FlipOutcome, String) {
    let store = match Store::open(path) {
        Ok(opened) => opened.store,
        Err(error) => return (FlipOutcome::Rejected, error.to_string()),
    };
    // Each row must read unchanged or fail. A state at an earlier index is acceptable, because the
    // log is applied before anything is served.
    let behind = store.state_hash().0 < wanted.hash.0;
    let view = store.view();
    if !behind {
        use peat_gateway_state::Reader;
        for ((space, key), value) in &wanted.rows {
            if let Ok(found) = view.get(*space, key) {
                assert_eq!(found.as_ref(), Some(value), "a wrong row would be served");
            }
        }
    }
    drop(view);
    let log = entries(&mut store.log()).await;
    if let Ok(log) = &log {
        assert!(*log == wanted.entries, "a wrong log would be sent");
    }
    match scrub(&store) {
        Ok(_) => {
            let log = log.expect("a log that passed the scrub is readable");
            if behind {
                let applied = store.state_hash().0;
                let rest = log.into_iter().filter(|entry| entry.log_id.index > applied);
                apply(&mut store.machine(), rest).await;
            }
            assert_eq!(store.state_hash(), wanted.hash);
            assert!(contents(&store).await.rows == wanted.rows, "harmless, but rows differ");
            (FlipOutcome::Harmless, String::new())
        }
        Err(ScrubFailure::Corrupt(what)) => (FlipOutcome::Found, what),
        Err(other) => panic!("the scrub neither passed nor found corruption: {other:?}"),
    }
}

async fn assert_flips_are_safe(
    kind: &str,
    of_kind: &dyn Fn(&str) -> bool,
    expected: &[FlipOutcome],
) {
    let seed = std::env::var("PEAT_TEST_SEED").ok().and_then(|text| text.parse().ok());
    let seed: u64 = seed.unwrap_or_else(|| getrandom::u64().unwrap());
    let flips = std::env::var("PEAT_TEST_FLIPS").ok().and_then(|text| text.parse().ok());
    let flips: u64 = flips.unwrap_or(FLIPS);
    eprintln!("{kind}: {flips} flips; reproduce with PEAT_TEST_SEED={seed}");
    let mut random = fastrand::Rng::with_seed(seed);
    let root = TempDir::new().unwrap();
    let wanted = original(&root.path().join("original")).await;
    let mut ends: BTreeMap<FlipOutcome, u64> = BTreeMap::new();
    for number in 0..flips {
        let path = root.path().join(format!("flip-{number}"));
        copy(&root.path().join("original"), &path);
        let files = files(&path, of_kind);
        let file = &files[random.usize(..files.len())];
        let what = flip(file, &mut random);
        eprintln!("{kind}: {what}");
        let (end, detail) = examine(&path, &wanted).await;
        eprintln!("{kind}: {end:?} {detail}");
        *ends.entry(end).or_default() += 1;
        fs::remove_dir_all(&path).unwrap();
    }
    eprintln!("{kind}: {ends:?}");
    for end in expected {
        assert!(ends.contains_key(end), "no flip of {kind} was {end:?}: {ends:?}");
    }
}

#[tokio::test]
async fn bit_flips_in_sst_files_are_rejected_detected_or_harmless() {
    assert_flips_are_safe("SST files", &|name| name.ends_with(".sst"), &[FlipOutcome::Found]).await;
}

#[tokio::test]
async fn bit_flips_in_the_log_are_rejected_or_harmless() {
    assert_flips_are_safe("log", &|name| name.ends_with(".segment"), &[FlipOutcome::Rejected])
        .await;
}

#[tokio::test]
async fn bit_flips_in_the_manifest_are_rejected_or_harmless() {
    assert_flips_are_safe(
        "manifest",
        &|name| name.starts_with("MANIFEST"),
        &[FlipOutcome::Rejected],
    )
    .await;
}

/// Returns the record ends in the first block of a file in RocksDB's log format. A flipped length
/// makes the rest of the file look like a torn write.
fn record_ends(bytes: &[u8]) -> Vec<usize> {
    const HEADER_BYTES: usize = 7;
    let mut ends = vec![];
    let mut at = 0;
    while let Some(header) = bytes.get(at..at + HEADER_BYTES) {
        at += HEADER_BYTES + usize::from(u16::from_le_bytes([header[4], header[5]]));
        ends.push(at);
    }
    assert_eq!(ends.last(), Some(&bytes.len()), "expected one block of complete records");
    ends
}

#[tokio::test]
async fn a_truncated_manifest_is_rejected_or_harmless() {
    let root = TempDir::new().unwrap();
    let original = root.path().join("original");
    let wanted = self::original(&original).await;
    let manifest = files(&original, &|name| name.starts_with("MANIFEST")).pop().unwrap();
    let bytes = fs::read(&manifest).unwrap();
    let mut ends = BTreeMap::new();
    for end in record_ends(&bytes) {
        let path = root.path().join(format!("end-{end}"));
        copy(&original, &path);
        let file = path.join("db").join(manifest.file_name().unwrap());
        fs::write(file, &bytes[..end]).unwrap();
        eprintln!("manifest: {end} of {} bytes", bytes.len());
        let (found, detail) = examine(&path, &wanted).await;
        eprintln!("manifest: {found:?} {detail}");
        *ends.entry(found).or_insert(0) += 1;
    }
    eprintln!("manifest: {ends:?}");
    assert!(
        ends.contains_key(&FlipOutcome::Rejected) && ends.contains_key(&FlipOutcome::Harmless),
        "{ends:?}"
    );
}

/// Number of records at the end of a MANIFEST whose length is corrupted.
const LENGTHS: usize = 6;

#[tokio::test]
async fn flipped_manifest_lengths_are_rejected_or_harmless_whichever_family_was_flushed_last() {
    let root = TempDir::new().unwrap();
    let original = root.path().join("original");
    let wanted = self::original(&original).await;
    let columns = Db::list_cf(&database_options(), original.join("db")).unwrap();
    let mut ends = BTreeMap::new();
    for last in &columns {
        // This family's rows are flushed to an SST file last, after which their write-ahead log is removed.
        let base = root.path().join(format!("last-{last}"));
        copy(&original, &base);
        let store = open(&base);
        for column in columns.iter().filter(|column| *column != last).chain([last]) {
            let column = store.core.database.column(column).unwrap();
            store.core.database.db.flush_cf(&column).unwrap();
        }
        drop(store);
        let manifest = files(&base, &|name| name.starts_with("MANIFEST")).pop().unwrap();
        let bytes = fs::read(&manifest).unwrap();
        let record_offsets = record_ends(&bytes);
        let begins = record_offsets.iter().rev().skip(1);
        for begin in begins.take(LENGTHS) {
            let path = root.path().join("flipped");
            copy(&base, &path);
            let mut flipped = bytes.clone();
            // Make the record longer than the rest of the file, like one torn by a power failure.
            flipped[begin + 5] ^= 0x40;
            fs::write(path.join("db").join(manifest.file_name().unwrap()), flipped).unwrap();
            eprintln!("{last} was flushed last; flipping the length at {begin} of {}", bytes.len());
            let (found, detail) = examine(&path, &wanted).await;
            eprintln!("{found:?} {detail}");
            *ends.entry(found).or_insert(0) += 1;
            fs::remove_dir_all(&path).unwrap();
        }
        fs::remove_dir_all(&base).unwrap();
    }
    eprintln!("manifest: {ends:?}");
    assert!(ends.contains_key(&FlipOutcome::Rejected), "{ends:?}");
}

#[tokio::test]
async fn bit_flips_in_small_files_are_rejected_or_harmless() {
    let small = |name: &str| {
        matches!(name, "CURRENT" | "FORMAT" | "synced" | "IDENTITY") || name.starts_with("OPTIONS")
    };
    assert_flips_are_safe("small files", &small, &[FlipOutcome::Rejected, FlipOutcome::Harmless])
        .await;
}
