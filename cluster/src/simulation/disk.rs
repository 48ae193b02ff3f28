//! Simulated disks: sync latency, durability, and what survives a crash.
//!
//! A crash copies a data directory as a power failure could leave it. Synced bytes survive. Each sector
//! written since may or may not survive, regardless of the order of writes. This applies to the log, the
//! synced mark and RocksDB's WAL. Buffers are first written to the operating system, so that buffered bytes
//! can survive too. Completed files of RocksDB and the store are synced before they get their final names,
//! and always survive.
//!
//! Some crashes kill only the process. All written bytes survive then, but the next crash can still
//! lose the unsynced bytes.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::time::Duration;

use super::random::Random;
use crate::raft::LogId;

tokio::task_local! {
    /// The index of the host that the task runs on.
    pub(super) static HOST_INDEX: usize;
}

/// Number of bytes that a disk writes atomically.
const SECTOR: usize = 4096;

thread_local! {
    static DISKS: RefCell<Vec<Disk>> = const { RefCell::new(Vec::new()) };
    static DURABLE: RefCell<BTreeMap<PathBuf, LogId>> = const { RefCell::new(BTreeMap::new()) };
    /// The length of each WAL file at its last sync.
    static LENGTHS: RefCell<BTreeMap<PathBuf, usize>> = const { RefCell::new(BTreeMap::new()) };
    /// The content at the last sync of each file that is written in place.
    static CONTENTS: RefCell<BTreeMap<PathBuf, Vec<u8>>> = const { RefCell::new(BTreeMap::new()) };
}

struct Disk {
    random: Random,
    /// The current maximum sync latency in milliseconds.
    sync_ms_max: u64,
}

/// Creates the disks of all hosts.
pub(super) fn create(count: usize, random: &mut Random) {
    DISKS.with_borrow_mut(|disks| {
        disks.clear();
        disks.extend(
            (0..count).map(|_| Disk { random: Random::new(random.next()), sync_ms_max: 2 }),
        );
    });
}

/// Sets a host's maximum sync latency to `ms_max`.
pub(super) fn set_speed(host_index: usize, ms_max: u64) {
    DISKS.with_borrow_mut(|disks| disks[host_index].sync_ms_max = ms_max);
}

/// How long the next sync takes.
pub(super) fn sync_delay(host_index: usize) -> Duration {
    DISKS.with_borrow_mut(|disks| {
        let disk = &mut disks[host_index];
        Duration::from_millis(disk.random.of(0..disk.sync_ms_max + 1))
    })
}

/// Records all writes so far to the database at `path` as durable. `last` is its last log entry.
pub(crate) fn synced(path: PathBuf, last: Option<LogId>) {
    LENGTHS.with_borrow_mut(|lengths| {
        for (file, length) in wal_files(&path).expect("could not list a database") {
            lengths.insert(file, length);
        }
    });
    if let Some(last) = last {
        DURABLE.with_borrow_mut(|durable| durable.insert(path, last));
    }
}

/// Records the current content of a file written in place as durable.
pub(crate) fn file_synced(file: &File) {
    if super::active() {
        let path = fs::read_link(format!("/proc/self/fd/{}", file.as_raw_fd()));
        let path = path.expect("/proc provides the path of an open file");
        let content = fs::read(&path).expect("could not read a file");
        CONTENTS.with_borrow_mut(|contents| contents.insert(path, content));
    }
}

fn wal_files(database: &Path) -> io::Result<Vec<(PathBuf, usize)>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(database)? {
        let path = entry?.path();
        if path.extension().is_some_and(|extension| extension == "log") {
            let length = fs::metadata(&path)?.len() as usize;
            files.push((path, length));
        }
    }
    files.sort();
    Ok(files)
}

/// The last entry that was durable in a data directory at its last sync.
pub(super) fn durable(data_dir: &Path) -> Option<LogId> {
    DURABLE.with_borrow(|durable| durable.get(&data_dir.join("db")).copied())
}

/// Copies a host's data directory as a crash would leave it. RocksDB keeps running in the old directory,
/// which is never read again.
pub(super) fn copy_after_crash(host_index: usize, from: &Path, to: &Path) -> io::Result<()> {
    DISKS.with_borrow_mut(|disks| {
        let random = &mut disks[host_index].random;
        let has_power = random.chance(30);
        copy(random, has_power, from, to)
    })?;
    DURABLE.with_borrow_mut(|all| {
        if let Some(last) = all.remove(&from.join("db")) {
            all.insert(to.join("db"), last);
        }
    });
    Ok(())
}

/// Copies the whole data directory of a stopped node.
pub(super) fn copy_stopped(host_index: usize, from: &Path, to: &Path) -> io::Result<()> {
    DISKS.with_borrow_mut(|disks| copy(&mut disks[host_index].random, true, from, to))
}

fn copy(random: &mut Random, has_power: bool, from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    // Only the newest WAL file can lose bytes, because older files were written out when it was created.
    let current_wal = wal_files(from)?.pop().map(|(path, _)| path);
    let mut entries = fs::read_dir(from)?.collect::<Result<Vec<_>, _>>()?;
    entries.sort_by_key(fs::DirEntry::file_name);
    for entry in entries {
        let old = entry.path();
        let new = to.join(entry.file_name());
        let name = entry.file_name();
        let name = name.to_string_lossy();
        let mut content = CONTENTS.with_borrow(|contents| contents.get(&old).cloned());
        if content.is_none() && name.ends_with(".segment") {
            // The file was created after the last sync, so its durable content is zeros.
            content = Some(vec![0; fs::metadata(&old)?.len() as usize]);
        }
        if entry.file_type()?.is_dir() {
            copy(random, has_power, &old, &new)?;
        } else if current_wal.as_ref() == Some(&old) {
            let length = LENGTHS.with_borrow(|lengths| lengths.get(&old).copied());
            let mut left = fs::read(&old)?;
            if !has_power {
                cut(random, &mut left, length.unwrap_or(0));
            }
            LENGTHS.with_borrow_mut(|lengths| lengths.insert(new.clone(), left.len()));
            fs::write(&new, left)?;
        } else if let Some(content) = content {
            let mut left = fs::read(&old)?;
            if has_power {
                fs::write(&new, left)?;
                CONTENTS.with_borrow_mut(|contents| contents.insert(new, content));
                continue;
            }
            for (written, synced) in left.chunks_mut(SECTOR).zip(content.chunks(SECTOR)) {
                if written.len() == synced.len() && random.chance(50) {
                    written.copy_from_slice(synced);
                }
            }
            CONTENTS.with_borrow_mut(|contents| contents.insert(new.clone(), left.clone()));
            fs::write(&new, left)?;
        } else if name.ends_with(".sst") || name.ends_with(".snapshot") {
            // Finished files are never written again.
            ignore_not_found(fs::hard_link(&old, &new))?;
        } else if !name.starts_with("LOG") && name != "LOCK" {
            ignore_not_found(fs::copy(&old, &new).map(drop))?;
        }
    }
    Ok(())
}

/// Ignores a missing file, because RocksDB's threads delete obsolete files at any time.
fn ignore_not_found(copied: io::Result<()>) -> io::Result<()> {
    copied.or_else(|error| match error.kind() {
        io::ErrorKind::NotFound => Ok(()),
        _ => Err(error),
    })
}

/// Discards a random part of a file's content after the first `synced` bytes.
fn cut(random: &mut Random, content: &mut Vec<u8>, synced: usize) {
    match random.of(0..4) {
        0 => content.truncate(synced),
        1 => {}
        2 => {
            let unsynced = content.len().saturating_sub(synced) as u64;
            content.truncate(synced + random.of(0..unsynced + 1) as usize);
        }
        _ => {
            // The file keeps its length, but some sectors read as zeros.
            let mut at = synced;
            while at < content.len() {
                let end = content.len().min((at / SECTOR + 1) * SECTOR);
                if random.chance(50) {
                    content[at..end].fill(0);
                }
                at = end;
            }
        }
    }
}
