//! Tests of the file sink.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use peat_gateway_state::ids::{AppId, DocumentKey, Epoch, Hash32};
use serde_json::json;
use tempfile::TempDir;

use super::writer::{Writer, file_name, parse_file_name};
use super::{Delivery, Destination, FileDestination};
use crate::sinks::NodeSettings;
use crate::tests::{Received, Target, check_contract, open};

/// Returns all complete lines in a directory, reading its files in creation order.
pub(crate) fn read_lines(directory: &Path) -> Vec<Received> {
    let Ok(entries) = fs::read_dir(directory) else { return Vec::new() };
    let mut files: Vec<_> = entries
        .map(|entry| entry.unwrap().path())
        .filter_map(|path| Some((parse_file_name(path.file_name()?.to_str()?)?, path)))
        .collect();
    files.sort();
    let mut lines = Vec::new();
    for (_, path) in files {
        let text = fs::read(path).unwrap();
        let complete = text.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
        let complete =
            text[..complete].split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
        lines.extend(complete.map(Received::parse));
    }
    lines
}

struct Files(TempDir);

impl Target for Files {
    fn destination(&self, epoch: Epoch) -> Arc<dyn Destination> {
        let node =
            NodeSettings { file_sink_root: self.0.path().to_owned(), ..NodeSettings::default() };
        open(json!({ "File": { "name": "all" } }), None, epoch, &node).unwrap()
    }

    fn received(&self) -> BoxFuture<'_, Vec<Received>> {
        async { read_lines(&self.0.path().join("acme/all")) }.boxed()
    }
}

#[tokio::test]
async fn file_sink_honors_the_contract() {
    check_contract("file", async || Files(tempfile::tempdir().unwrap())).await;
}

pub(super) fn delivery(sequence: u64) -> Delivery {
    Delivery {
        sequence,
        event_id: Hash32([sequence as u8; 32]),
        app: AppId::from_trusted("alpha"),
        document: DocumentKey::from_trusted("a:1"),
        observed_at: 0,
        body: format!("{{\"n\":{sequence}}}").into(),
        is_dead_letter: false,
        kind: "change",
        unjournaled: None,
        location: Default::default(),
    }
}

fn writer(directory: &TempDir, epoch: u64) -> Writer {
    Writer::new(directory.path().join("acme/all"), Epoch(epoch), "sink".to_owned())
}

fn path(directory: &TempDir, epoch: u64, number: u64) -> PathBuf {
    directory.path().join("acme/all").join(file_name(Epoch(epoch), number))
}

#[test]
fn partial_last_lines_are_truncated_and_complete_ones_survive() {
    let directory = tempfile::tempdir().unwrap();
    writer(&directory, 5).append(b"one\ntwo\n").unwrap();
    writer(&directory, 6).append(b"three\n").unwrap();
    for (epoch, complete) in [(5, "one\ntwo\n"), (6, "three\n")] {
        let torn = format!("{complete}{}", "x".repeat(200_000));
        fs::write(path(&directory, epoch, 0), torn).unwrap();
    }
    writer(&directory, 6).append(b"four\n").unwrap();
    assert_eq!(fs::read(path(&directory, 6, 0)).unwrap(), b"three\nfour\n");
    assert_eq!(fs::read(path(&directory, 5, 0)).unwrap(), b"one\ntwo\n", "earlier epoch's file");
    fs::write(path(&directory, 6, 0), "no line at all").unwrap();
    writer(&directory, 6).append(b"five\n").unwrap();
    assert_eq!(fs::read(path(&directory, 6, 0)).unwrap(), b"five\n");
}

#[test]
fn file_locked_by_another_writer_is_neither_truncated_nor_written() {
    let directory = tempfile::tempdir().unwrap();
    let mut first = writer(&directory, 5);
    first.append(b"one\n").unwrap();
    let error = writer(&directory, 5).append(b"two\n").unwrap_err();
    assert!(error.to_string().contains("another sink writes to it"), "{error}");
    // Simulate a deposed leader that is partway through writing a line in a shared directory.
    fs::write(path(&directory, 5, 0), "one\nhalf").unwrap();
    writer(&directory, 6).append(b"three\n").unwrap();
    assert_eq!(fs::read(path(&directory, 5, 0)).unwrap(), b"one\nhalf");
}

#[test]
fn full_file_is_rotated() {
    let directory = tempfile::tempdir().unwrap();
    let mut writer = writer(&directory, 5).with_rotation(Some(10), None);
    for line in ["12345\n", "1234567890123\n", "1\n", "2\n"] {
        writer.append(line.as_bytes()).unwrap();
    }
    let read = |number| fs::read_to_string(path(&directory, 5, number)).unwrap();
    assert_eq!([read(0), read(1), read(2)], ["12345\n", "1234567890123\n", "1\n2\n"]);
    drop(writer);
    self::writer(&directory, 5).append(b"3\n").unwrap();
    assert_eq!(read(2), "1\n2\n3\n", "a reopened epoch continues with its newest file");
}

#[test]
fn failed_sync_rotates_the_file_and_discards_its_unsynced_lines() {
    let directory = tempfile::tempdir().unwrap();
    let fails = Arc::new(AtomicBool::new(false));
    let should_fail = Arc::clone(&fails);
    let mut writer = writer(&directory, 5).with_sync(Box::new(move |file| {
        if should_fail.swap(false, Ordering::SeqCst) {
            return Err(std::io::Error::other("injected"));
        }
        file.sync_data()
    }));
    writer.append(b"one\n").unwrap();
    fails.store(true, Ordering::SeqCst);
    writer.append(b"two\n").unwrap_err();
    writer.append(b"two\n").unwrap();
    assert_eq!(fs::read(path(&directory, 5, 0)).unwrap(), b"one\n");
    assert_eq!(fs::read(path(&directory, 5, 1)).unwrap(), b"two\n", "the retry uses a new file");
}

#[test]
fn removed_or_renamed_file_is_replaced_by_a_new_one() {
    let directory = tempfile::tempdir().unwrap();
    let mut writer = writer(&directory, 5);
    writer.append(b"one\n").unwrap();
    fs::remove_file(path(&directory, 5, 0)).unwrap();
    writer.append(b"two\n").unwrap();
    assert_eq!(fs::read(path(&directory, 5, 1)).unwrap(), b"two\n");
    let rotated = directory.path().join("acme/all/rotated");
    fs::rename(path(&directory, 5, 1), &rotated).unwrap();
    writer.append(b"three\n").unwrap();
    assert_eq!(fs::read(&rotated).unwrap(), b"two\n");
    assert_eq!(fs::read(path(&directory, 5, 2)).unwrap(), b"three\n");
    fs::remove_dir_all(directory.path().join("acme")).unwrap();
    writer.append(b"four\n").unwrap();
    assert_eq!(fs::read(path(&directory, 5, 3)).unwrap(), b"four\n");
}

#[test]
fn lines_are_rewritten_if_the_file_is_removed_during_the_write() {
    let directory = tempfile::tempdir().unwrap();
    let mut removals = vec![path(&directory, 5, 0)];
    let mut writer = writer(&directory, 5).with_sync(Box::new(move |file| {
        file.sync_data()?;
        removals.pop().map_or(Ok(()), fs::remove_file)
    }));
    writer.append(b"one\n").unwrap();
    assert_eq!(fs::read(path(&directory, 5, 1)).unwrap(), b"one\n");
}

#[test]
fn file_names_sort_in_creation_order() {
    let created = [(4, 0), (5, 0), (5, 1), (5, 2), (5, 10), (6, 0), (10, 0)];
    let names = created.map(|(epoch, number)| file_name(Epoch(epoch), number));
    assert!(names.is_sorted(), "{names:?}");
    assert_eq!(created.map(|(e, n)| Some((Epoch(e), n))), names.map(|name| parse_file_name(&name)));
    let earlier = ["00000000000000000042.ndjson", "00000000000000000042-7.ndjson"];
    assert_eq!(earlier.map(parse_file_name), [Some((Epoch(42), 0)), Some((Epoch(42), 7))]);
}

#[tokio::test]
async fn batch_is_acknowledged_only_after_its_sync() {
    let directory = tempfile::tempdir().unwrap();
    let (reached, at_sync) = mpsc::channel();
    let (release, released) = mpsc::channel::<()>();
    let file = path(&directory, 5, 0);
    let syncs = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&syncs);
    let writer = writer(&directory, 5).with_sync(Box::new(move |open| {
        reached.send(fs::read(&file).unwrap()).unwrap();
        released.recv().unwrap();
        count.fetch_add(1, Ordering::SeqCst);
        open.sync_data()
    }));
    let destination = Arc::new(FileDestination::new(writer));
    let delivering =
        tokio::spawn(async move { destination.deliver(&[delivery(1), delivery(2)]).await });
    let written = tokio::task::spawn_blocking(move || at_sync.recv().unwrap()).await.unwrap();
    assert_eq!(written, b"{\"n\":1}\n{\"n\":2}\n", "written before the sync");
    assert!(!delivering.is_finished(), "not acknowledged before the sync");
    release.send(()).unwrap();
    delivering.await.unwrap().unwrap();
    assert_eq!(syncs.load(Ordering::SeqCst), 1);
}

#[test]
fn names_that_escape_the_directory_are_rejected() {
    for name in ["..", "a/b", "", "a.b", "/tmp"] {
        assert!(
            open(json!({ "File": { "name": name } }), None, Epoch(1), &NodeSettings::default())
                .is_err(),
            "{name}"
        );
    }
}

#[tokio::test]
async fn files_are_rotated_at_the_configured_size_and_age() {
    let directory = tempfile::tempdir().unwrap();
    let node =
        NodeSettings { file_sink_root: directory.path().to_owned(), ..NodeSettings::default() };
    for (name, setting, limit, files) in
        [("a", "rotate_bytes", 10, 2), ("b", "rotate_ms", 0, 2), ("c", "rotate_ms", 3_600_000, 1)]
    {
        let destination =
            open(json!({ "File": { "name": name, setting: limit } }), None, Epoch(1), &node)
                .unwrap();
        destination.deliver(&[delivery(1)]).await.unwrap();
        destination.deliver(&[delivery(2)]).await.unwrap();
        assert_eq!(
            fs::read_dir(directory.path().join("acme").join(name)).unwrap().count(),
            files,
            "{name}"
        );
    }
}
