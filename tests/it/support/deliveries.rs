//! Compares what sinks received with the journal and with what was written (INV-3, INV-4).

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::api::Api;
use super::webhook::Receiver;

/// Creates a file sink and a webhook sink that the receiver trusts, in acme. Returns their IDs by name.
pub async fn create_file_and_webhook(
    any: &Api,
    receiver: &Receiver,
) -> BTreeMap<&'static str, String> {
    let secret = format!("whsec_{}", STANDARD.encode([7u8; 32]));
    receiver.trust(&secret);
    let id = |sink: Value| text(&sink, "sink_id");
    let path = "/orgs/acme/sinks";
    let file = json!({ "sink_type": { "File": { "name": "events" } } });
    let webhook = json!({
        "sink_type": { "Webhook": { "url": receiver.url } },
        "credentials": { "signing_secret": secret },
    });
    BTreeMap::from([
        ("file", id(any.create(path, &file).await)),
        ("webhook", id(any.create(path, &webhook).await)),
    ])
}

/// Checks that every change appears exactly once, without sequence gaps, and in write order per document.
pub fn check_journal(journal: &[Value], expected_changes: &BTreeMap<String, Vec<String>>) {
    let mut by_document: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut ids = BTreeSet::new();
    for (index, event) in journal.iter().enumerate() {
        assert_eq!(event["sequence"], index as u64 + 1, "the sequence has a gap");
        assert!(ids.insert(text(event, "event_id")), "an event is journaled twice: {event}");
        let document = by_document.entry(text(event, "document_id")).or_default();
        document.push(text(event, "change_hash"));
        assert_eq!(event["document_sequence"], document.len() as u64, "{event}");
    }
    assert_eq!(by_document.keys().collect::<Vec<_>>(), expected_changes.keys().collect::<Vec<_>>());
    for (document, written) in expected_changes {
        assert_eq!(&by_document[document], written, "{document}");
    }
}

/// Checks that every event was delivered at least once, that first deliveries are in order per document, and
/// that redeliveries are byte-identical.
pub fn check_sink(
    name: &str,
    deliveries: &[Vec<u8>],
    expected: &BTreeMap<String, String>,
    bodies: &mut BTreeMap<String, Vec<u8>>,
) {
    let mut seen = BTreeSet::new();
    let mut newest: BTreeMap<String, u64> = BTreeMap::new();
    for body in deliveries {
        let event: Value = serde_json::from_slice(body).expect("every delivery is JSON");
        let id = text(&event, "event_id");
        let document = text(&event, "document_id");
        assert_eq!(expected.get(&id), Some(&document), "{name}: unexpected event: {event}");
        let first = bodies.entry(id.clone()).or_insert_with(|| body.clone());
        assert!(first == body, "{name}: {id} was redelivered with different bytes");
        let sequence = event["document_sequence"].as_u64().expect("a number");
        if seen.insert(id) {
            let newest = newest.entry(document.clone()).or_default();
            assert_eq!(sequence, *newest + 1, "{name}: {document} is out of order");
            *newest = sequence;
        }
    }
    assert_eq!(seen.len(), expected.len(), "{name}: events are missing");
}

/// Returns the file sink's files, in the order of the epochs that wrote them. A sink creates its
/// directory some time after the sink itself is created, so a missing directory has no files.
pub fn sink_files(root: &Path) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut open = vec![root.to_path_buf()];
    while let Some(next) = open.pop() {
        let entries = match std::fs::read_dir(next) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => continue,
            entries => entries.expect("a directory"),
        };
        for entry in entries.flatten() {
            match entry.path() {
                path if path.is_dir() => open.push(path),
                path => files.push(path),
            }
        }
    }
    files.sort();
    files
}

/// Returns the complete lines in part of a file. A killed leader may leave a torn last line, which
/// was never acknowledged.
pub fn lines(bytes: &[u8]) -> Vec<Vec<u8>> {
    bytes
        .split_inclusive(|byte| *byte == b'\n')
        .filter_map(|line| line.strip_suffix(b"\n").map(<[u8]>::to_vec))
        .collect()
}

/// Returns the lines of all the file sink's files, in the order of the epochs that wrote them.
pub fn file_lines(root: &Path) -> Vec<Vec<u8>> {
    let files = sink_files(root);
    files.iter().flat_map(|file| lines(&std::fs::read(file).expect("a readable file"))).collect()
}

/// Returns a required string field.
pub fn text(value: &Value, field: &str) -> String {
    value[field].as_str().unwrap_or_else(|| panic!("no {field} in {value}")).to_owned()
}

/// A watch must take more cursor samples than this to be meaningful.
const SAMPLES_MIN: u64 = 10;

/// Polls sink cursors, and fails if one moves backward.
pub struct CursorWatch {
    running: Arc<AtomicBool>,
    task: tokio::task::JoinHandle<u64>,
}

impl CursorWatch {
    /// Starts polling the cursors of these `acme` sinks.
    pub fn start(any: Api, sinks: Vec<String>) -> Self {
        let running = Arc::new(AtomicBool::new(true));
        let is_running = running.clone();
        let task = tokio::spawn(async move {
            let mut newest: BTreeMap<String, u64> = BTreeMap::new();
            let mut samples = 0;
            while is_running.load(Ordering::SeqCst) {
                for sink in &sinks {
                    let path = format!("/orgs/acme/sinks/{sink}/cursor");
                    let Ok(cursor) = any.get_json(&path).await else { continue };
                    let now = cursor["acknowledged"].as_u64().expect("a number");
                    let before = newest.entry(sink.clone()).or_default();
                    assert!(now >= *before, "the cursor of {sink} went from {before} to {now}");
                    *before = now;
                    samples += 1;
                }
                tokio::time::sleep(super::POLL_INTERVAL).await;
            }
            samples
        });
        Self { running, task }
    }

    /// Stops the watch. Fails if a cursor moved backward, or if there were too few samples.
    pub async fn finish(self) {
        self.running.store(false, Ordering::SeqCst);
        let samples = self.task.await.expect("no cursor moved backward");
        assert!(samples > SAMPLES_MIN, "cursors were sampled only {samples} times");
    }
}
