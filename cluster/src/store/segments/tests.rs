//! Tests of segments on real files.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use openraft::EntryPayload;
use tempfile::TempDir;

use super::*;
use crate::raft::{Entry, LogCommand};
use crate::store::error::FlushError;
use crate::store::tests::copy;
use crate::wire::stored::log_id;

/// Size of a command, chosen so that about thirty entries fill a segment.
const COMMAND_BYTES: usize = 100;

impl Segments {
    /// Returns the newest segment's file and the end offset of its records.
    pub(in crate::store) fn tail(&self) -> (PathBuf, u64) {
        let files = self.files();
        let tail = files.live.back().unwrap();
        (tail.file.path.clone(), tail.records.end.into())
    }
}

/// Opens the log and makes it durable, as a node does at startup.
fn start(folder: &Path) -> Segments {
    let segments = Segments::open(folder).unwrap();
    segments.make_durable(0).unwrap();
    segments
}

fn entry(term: u64, index: u64) -> Entry {
    let envelope = vec![(term * 31 + index) as u8; COMMAND_BYTES].into();
    let payload = EntryPayload::Normal(LogCommand { time_ms: index, envelope });
    Entry { log_id: log_id(term, index), payload }
}

fn append(segments: &Segments, entries: &[Entry]) {
    segments.write(&LogWrite { entries, ..LogWrite::default() }).unwrap();
}

fn purge(segments: &Segments, id: LogId) {
    segments.write(&LogWrite { purged: Some(id), ..LogWrite::default() }).unwrap();
}

fn read(segments: &Segments, start: u64, end: u64) -> Vec<Entry> {
    let mut rows = segments.rows(start, end).unwrap();
    std::iter::from_fn(|| rows.next().unwrap()).map(|(entry, _)| entry).collect()
}

/// Reads all entries of the log.
fn everything(segments: &Segments) -> Vec<Entry> {
    let LogBounds { first, last, .. } = segments.bounds();
    first.zip(last).map_or(Vec::new(), |(first, last)| read(segments, first, last.index + 1))
}

fn names(folder: &TempDir) -> usize {
    fs::read_dir(folder.path()).unwrap().count()
}

#[test]
fn files_of_purged_entries_are_reused_and_the_log_keeps_its_size() {
    let folder = tempfile::tempdir().unwrap();
    let segments = Segments::open(folder.path()).unwrap();
    for index in 1..=3_000 {
        append(&segments, &[entry(1, index)]);
        if index % 50 == 0 {
            purge(&segments, log_id(1, index - 40));
            segments.sync().unwrap();
        }
    }
    let wanted: Vec<_> = (2_961..=3_000).map(|index| entry(1, index)).collect();
    assert_eq!(everything(&segments), wanted);
    // Live segments, segments that the next sync frees, spare files, and one file that is being created.
    assert!(names(&folder) <= 8, "{} files for 40 entries", names(&folder));
    drop(segments);
    assert_eq!(everything(&Segments::open(folder.path()).unwrap()), wanted);
}

#[test]
fn reader_sees_a_stable_log_while_its_segments_are_truncated_and_purged() {
    let folder = tempfile::tempdir().unwrap();
    let segments = Segments::open(folder.path()).unwrap();
    let old: Vec<_> = (1..=200).map(|index| entry(1, index)).collect();
    append(&segments, &old);
    let mut rows = segments.rows(1, 201).unwrap();
    assert_eq!(rows.next().unwrap().unwrap().0, old[0]);
    segments.truncate(Some(log_id(1, 50))).unwrap();
    for index in 51..=2_000 {
        append(&segments, &[entry(2, index)]);
        if index % 100 == 0 {
            purge(&segments, log_id(2, index - 10));
            segments.sync().unwrap();
        }
    }
    let rest: Vec<_> =
        std::iter::from_fn(|| rows.next().unwrap()).map(|(entry, _)| entry).collect();
    assert_eq!(rest, old[1..]);
}

/// The model of the log's written and synced content.
struct Written {
    log: Vec<Entry>,
    purged: Option<LogId>,
    synced: Vec<Entry>,
    synced_purged: Option<LogId>,
    /// A copy of the files at the last sync.
    disk: TempDir,
    /// All entries and purges ever written, even if lost in a crash.
    ever: BTreeSet<LogId>,
    ever_purged: BTreeSet<LogId>,
}

impl Written {
    fn synced(&mut self, segments: &Segments) {
        self.synced.clone_from(&self.log);
        self.synced_purged = self.purged;
        self.disk = tempfile::tempdir().unwrap();
        copy(&segments.folder, self.disk.path());
    }
}

#[test]
fn crash_after_any_write_leaves_what_was_synced_and_at_most_what_was_written() {
    let seed = getrandom::u64().unwrap();
    eprintln!("seed {seed}");
    let mut random = fastrand::Rng::with_seed(seed);
    for _ in 0..40 {
        let mut folder = tempfile::tempdir().unwrap();
        let mut segments = Segments::open(folder.path()).unwrap();
        let mut known = Written {
            log: vec![],
            purged: None,
            synced: vec![],
            synced_purged: None,
            disk: tempfile::tempdir().unwrap(),
            ever: BTreeSet::new(),
            ever_purged: BTreeSet::new(),
        };
        let mut term = 1;
        for _ in 0..60 {
            let next = known.log.last().map(|entry| entry.log_id).or(known.purged);
            let next = next.map_or(1, |id| id.index + 1);
            match random.u64(..8) {
                0 if known.log.len() > 1 => {
                    // A new leader's entries replace the last ones.
                    let kept = known.log.len() - 1 - random.usize(..known.log.len() - 1);
                    known.log.truncate(kept);
                    // Entries need not survive once their truncation has begun.
                    known.synced.retain(|entry| known.log.contains(entry));
                    segments.truncate(known.log.last().map(|entry| entry.log_id)).unwrap();
                    term += 1;
                }
                1 if known.log.len() > 2 => {
                    let id = known.log[random.usize(..known.log.len())].log_id;
                    known.log.retain(|entry| entry.log_id.index > id.index);
                    known.purged = Some(id);
                    known.ever_purged.insert(id);
                    purge(&segments, id);
                }
                2 => {
                    segments.sync().unwrap();
                    known.synced(&segments);
                }
                3 => segments.write_buffered().unwrap(),
                4 => {
                    (segments, folder) = crashed(&segments, &known, &mut random);
                    known.log = everything(&segments);
                    known.purged = segments.bounds().metadata.purged;
                    known.synced(&segments);
                }
                _ => {
                    let count = random.u64(1..=20);
                    let added: Vec<_> =
                        (next..next + count).map(|index| entry(term, index)).collect();
                    append(&segments, &added);
                    known.ever.extend(added.iter().map(|entry| entry.log_id));
                    known.log.extend(added);
                }
            }
        }
        crashed(&segments, &known, &mut random);
        drop((segments, folder));
    }
}

/// Opens a possible state of the files after a crash, and checks the log.
fn crashed(
    segments: &Segments,
    known: &Written,
    random: &mut fastrand::Rng,
) -> (Segments, TempDir) {
    if random.bool() {
        segments.write_buffered().unwrap();
    }
    let left = tempfile::tempdir().unwrap();
    copy(&segments.folder, left.path());
    if random.u64(..3) > 0 {
        lose_power(left.path(), known.disk.path(), random);
    }
    let found = start(left.path());
    let purged = found.bounds().metadata.purged;
    let log = everything(&found);
    assert!(purged >= known.synced_purged);
    assert!(purged.is_none_or(|id| known.ever_purged.contains(&id)));
    assert!(log.iter().all(|entry| known.ever.contains(&entry.log_id)));
    let purged = purged.map_or(0, |id| id.index);
    assert!(
        log.iter().map(|entry| entry.log_id.index).eq(purged + 1..purged + 1 + log.len() as u64)
    );
    for entry in known.synced.iter().filter(|entry| entry.log_id.index > purged) {
        assert!(log.contains(entry), "{:?} was synced but is missing", entry.log_id);
    }
    (found, left)
}

/// Randomly reverts sectors that were written since the files were copied to `disk`.
fn lose_power(folder: &Path, disk: &Path, random: &mut fastrand::Rng) {
    for file in fs::read_dir(folder).unwrap().map(|file| file.unwrap().path()) {
        let synced = fs::read(disk.join(file.file_name().unwrap()));
        if synced.is_err() && random.bool() {
            // The file's directory entry wasn't synced either.
            fs::remove_file(&file).unwrap();
            continue;
        }
        let mut left = fs::read(&file).unwrap();
        let mut synced = synced.unwrap_or_default();
        synced.resize(left.len(), 0);
        for (left, synced) in left.chunks_mut(512).zip(synced.chunks(512)) {
            if random.bool() {
                left.copy_from_slice(synced);
            }
        }
        fs::write(&file, left).unwrap();
    }
}

/// A new log with entries from 1 up to `last`, all synced.
fn synced(folder: &Path, last: u64) -> (Segments, Vec<Entry>) {
    let segments = Segments::open(folder).unwrap();
    let all: Vec<_> = (1..=last).map(|index| entry(1, index)).collect();
    append(&segments, &all);
    segments.sync().unwrap();
    (segments, all)
}

#[test]
fn segment_that_was_dropped_never_comes_back() {
    let folder = tempfile::tempdir().unwrap();
    let (segments, all) = synced(folder.path(), 60);
    let files = segments.files();
    let first = &files.live[0];
    let kept = first.records.starts.len() - 2;
    let lost = first.records.starts.len();
    // A power failure lost the end of the first segment, but kept the second.
    first.file.file.write_all_at(&[0; 300], first.records.starts[kept].into()).unwrap();
    drop(files);
    let segments = start(folder.path());
    assert_eq!(everything(&segments), all[..kept]);
    // The leader resends the lost entries, and the log grows beyond the start of the dropped segment.
    let mut wanted = all[..lost].to_vec();
    append(&segments, &all[kept..lost]);
    wanted.push(entry(2, lost as u64 + 1));
    append(&segments, &wanted[lost..]);
    segments.sync().unwrap();
    assert_eq!(everything(&start(folder.path())), wanted);
}

#[test]
fn records_cut_off_by_a_crash_reappear_only_if_all_earlier_records_are_rewritten() {
    for term in [1, 2] {
        let folder = tempfile::tempdir().unwrap();
        let (segments, _) = synced(folder.path(), 10);
        let at = segments.tail().1;
        append(&segments, &[entry(1, 11), entry(1, 12)]);
        purge(&segments, log_id(1, 5));
        segments.sync().unwrap();
        segments.files().live[0].file.file.write_all_at(&[0; 100], at).unwrap();
        let segments = start(folder.path());
        assert_eq!((everything(&segments).len(), segments.bounds().metadata.purged), (10, None));
        append(&segments, &[entry(term, 11)]);
        segments.sync().unwrap();
        let found = start(folder.path());
        // Records reappear only after their original predecessors, so the result is a log that
        // once existed.
        let back = (7, Some(log_id(1, 5)));
        let gone = (11, None);
        let expected = if term == 1 { back } else { gone };
        assert_eq!((everything(&found).len(), found.bounds().metadata.purged), expected);
    }
}

#[test]
fn log_starts_after_the_purged_position_if_only_the_header_reached_the_disk() {
    let folder = tempfile::tempdir().unwrap();
    let segments = start(folder.path());
    append(&segments, &(1..=10).map(|index| entry(1, index)).collect::<Vec<_>>());
    segments.sync().unwrap();
    // A snapshot extends past the end of the log.
    purge(&segments, log_id(1, 50));
    append(&segments, &[entry(1, 51)]);
    segments.sync().unwrap();
    let (path, end) = segments.tail();
    let file = fs::OpenOptions::new().write(true).open(path).unwrap();
    file.write_all_at(&vec![0; end as usize - 4096], 4096).unwrap();
    let found = start(folder.path());
    assert_eq!(found.bounds().metadata.purged, Some(log_id(1, 50)));
    append(&found, &[entry(1, 51)]);
    assert_eq!(everything(&found), [entry(1, 51)]);
}

#[test]
fn every_flipped_bit_of_the_log_is_found_by_reading_all_of_it() {
    let folder = tempfile::tempdir().unwrap();
    let segments = start(folder.path());
    append(&segments, &(1..=60).map(|index| entry(1, index)).collect::<Vec<_>>());
    segments.write(&LogWrite { committed: Some(log_id(1, 50)), ..LogWrite::default() }).unwrap();
    segments.sync().unwrap();
    let expected = segments.expected_segments().unwrap();
    let entries: u64 = expected.iter().map(|segment| segment.check().unwrap().entries).sum();
    assert!(expected.len() >= 2 && entries == 60);
    let (path, end) = segments.tail();
    let intact = fs::read(&path).unwrap();
    // The rest of the header's sector is unused.
    for at in (0..100).chain(4096..end as usize) {
        let file = fs::OpenOptions::new().write(true).open(&path).unwrap();
        file.write_all_at(&[intact[at] ^ (1 << (at % 8))], at as u64).unwrap();
        assert!(expected.last().unwrap().check().is_err(), "byte {at}");
        file.write_all_at(&[intact[at]], at as u64).unwrap();
    }
    assert!(expected.last().unwrap().check().is_ok());
}

#[test]
fn log_passes_verification_while_it_grows() {
    let folder = tempfile::tempdir().unwrap();
    let segments = Segments::open(folder.path()).unwrap();
    std::thread::scope(|scope| {
        let growing = scope.spawn(|| {
            for index in 1..=20_000 {
                append(&segments, &[entry(1, index)]);
                if index % 100 == 0 {
                    purge(&segments, log_id(1, index - 50));
                }
            }
        });
        while !growing.is_finished() {
            for segment in segments.expected_segments().unwrap() {
                segment.check().unwrap();
            }
        }
    });
}

#[test]
fn truncated_entries_do_not_reappear_if_a_header_is_corrupt() {
    let folder = tempfile::tempdir().unwrap();
    let (segments, _) = synced(folder.path(), 20);
    segments.truncate(Some(log_id(1, 8))).unwrap();
    append(&segments, &[entry(2, 9)]);
    segments.sync().unwrap();
    let (path, _) = segments.tail();
    drop(segments);
    let intact = fs::read(&path).unwrap();
    for at in 0..100 {
        let mut corrupt = intact.clone();
        corrupt[at] ^= 1 << (at % 8);
        fs::write(&path, corrupt).unwrap();
        let error = Segments::load(folder.path()).err().unwrap().to_string();
        assert!(error.contains("corrupt"), "{error}");
    }
}

#[test]
fn a_newer_segment_is_neither_called_corrupt_nor_skipped() {
    let folder = tempfile::tempdir().unwrap();
    let (path, _) = synced(folder.path(), 1).0.tail();
    let mut bytes = fs::read(&path).unwrap();
    bytes[7] = 2;
    let (body, rest) = bytes.split_at_mut(format::HEADER_BODY_BYTES);
    rest[..4].copy_from_slice(&crc32c::crc32c(body).to_be_bytes());
    fs::write(&path, bytes).unwrap();
    for load in [Segments::load, Segments::salvage] {
        let error = load(folder.path()).err().unwrap();
        let error = crate::store::directory::Directory::at(folder.path()).unreadable(error);
        assert!(matches!(error, crate::store::error::OpenError::Other(_)), "{error}");
        assert!(error.to_string().contains("start the newer version"), "{error}");
    }
}

#[test]
fn segment_that_was_started_but_never_synced_is_not_part_of_the_log() {
    let folder = tempfile::tempdir().unwrap();
    let (segments, all) = synced(folder.path(), 60);
    let files = segments.files();
    assert!(files.live.len() >= 2);
    // The second segment reached the disk, but the end of the first segment didn't.
    let first = &files.live[0];
    let lost = first.records.starts.len() - 3;
    let at = u64::from(first.records.starts[lost]);
    first.file.file.write_all_at(&[0; 200], at).unwrap();
    drop(files);
    let found = start(folder.path());
    assert_eq!(everything(&found), all[..lost]);
    // The log continues from there.
    append(&found, &[entry(2, lost as u64 + 1)]);
    found.sync().unwrap();
    let log = everything(&Segments::load(folder.path()).unwrap());
    assert_eq!((log.len(), log[lost].clone()), (lost + 1, entry(2, lost as u64 + 1)));
}

#[test]
fn segment_after_one_that_never_reached_the_disk_is_not_part_of_the_log() {
    let folder = tempfile::tempdir().unwrap();
    let (segments, all) = synced(folder.path(), 100);
    let files = segments.files();
    assert!(files.live.len() >= 3);
    let kept = files.live[0].records.starts.len();
    files.live[1].file.file.write_all_at(&[0; 4096], 0).unwrap();
    drop(files);
    let found = Segments::load(folder.path()).unwrap();
    assert_eq!(everything(&found), all[..kept]);
    // The segment is also not part of the log if no older segment is left.
    let files = segments.files();
    files.live[0].file.file.write_all_at(&[0; 4096], 0).unwrap();
    drop(files);
    assert!(Segments::load(folder.path()).unwrap().is_new());
}

#[test]
fn failed_write_makes_everything_after_it_fail() {
    let folder = tempfile::tempdir().unwrap();
    let segments = Segments::open(folder.path()).unwrap();
    append(&segments, &[entry(1, 1)]);
    segments.sync().unwrap();
    let (path, _) = segments.tail();
    let read_only = Arc::new(File::open(path).unwrap());
    segments.files().live.back_mut().unwrap().file.file = read_only;
    append(&segments, &[entry(1, 2)]);
    assert!(matches!(segments.sync(), Err(FlushError::WriteLog { .. })));
    assert!(segments.sync().is_err() && segments.write_buffered().is_err());
}
