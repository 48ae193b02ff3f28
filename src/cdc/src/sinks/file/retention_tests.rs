//! Tests the retention with real destinations and files, in folders that sinks share, enter and leave.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::time::{Duration, UNIX_EPOCH};

use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::ids::{Epoch, OrgId, SinkId};
use peat_gateway_state::record::{LastChange, Sink, SinkFilter};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::folders::Folders;
use super::retention::{Pass, State};
use super::tests::delivery;
use super::writer::file_name;
use crate::sinks::credentials::SinkCredentials;
use crate::sinks::shared_folder::shared_folder_warning;
use crate::sinks::{NodeSettings, OpenContext, Settings};

const HOUR_MS: u64 = 3_600_000;

fn sink(id: &str, folder: &str, file_options: &Value) -> Sink {
    let sink_type = serde_json::from_value(json!({ "File": { "name": folder } })).unwrap();
    let options = serde_json::from_value(json!({ "file": file_options })).unwrap();
    Sink {
        sink_id: SinkId::parse(id).unwrap(),
        org_id: OrgId::from_trusted("acme"),
        sink_type: Settings::new(sink_type, options).unwrap().stored(),
        enabled: true,
        created_at: 1000,
        revision: 1,
        filter: SinkFilter::default(),
        order: None,
        attempts_max: None,
        halt: None,
        changed: None,
        name: None,
        credentials_set_at: None,
        unwrap_value: None,
        device_time: None,
        payload: None,
        redaction: None,
    }
}

fn short(id: &str, folder: &str) -> Sink {
    sink(id, folder, &json!({ "retention_ms": 1000 }))
}

/// A cluster an hour from now.
struct Later<'s> {
    local: &'s [Sink],
    /// `None` if there is no quorum.
    current: Option<&'s [Sink]>,
}

impl State for Later<'_> {
    fn local_sinks(&self) -> io::Result<Vec<Sink>> {
        Ok(self.local.to_vec())
    }

    fn current_sinks(&self) -> io::Result<Vec<Sink>> {
        self.current.map(<[Sink]>::to_vec).ok_or_else(|| io::Error::other("no quorum"))
    }

    fn now(&self) -> u64 {
        unix_ms() + HOUR_MS
    }
}

struct Node {
    root: TempDir,
    folders: Folders,
}

impl Node {
    fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        Self { folders: Folders::new(root.path().to_owned()), root }
    }

    fn restart(&mut self) {
        self.folders = Folders::new(self.root.path().to_owned());
    }

    fn path(&self, folder: &str) -> PathBuf {
        self.root.path().join("acme").join(folder)
    }

    async fn deliver(&self, sink: &Sink, epoch: u64) {
        let file_sink_root = self.root.path().to_owned();
        let node = NodeSettings { file_sink_root, ..NodeSettings::default() };
        let credentials = SinkCredentials::default();
        let context = OpenContext {
            writer: format!("{}/0", sink.sink_id),
            epoch: Epoch(epoch),
            ..OpenContext::standalone(&sink.org_id, &credentials, &node)
        };
        let destination = Settings::read(&sink.sink_type).unwrap().open(&context).unwrap();
        destination.deliver(&[delivery(epoch)]).await.unwrap();
    }

    /// Creates a file without a record of its authors.
    fn plant(&self, folder: &str, name: &str, modified_ms: u64) {
        fs::create_dir_all(self.path(folder)).unwrap();
        let file = File::create(self.path(folder).join(name)).unwrap();
        file.set_modified(UNIX_EPOCH + Duration::from_millis(modified_ms)).unwrap();
    }

    /// Runs a pass, and returns the number of files that remain.
    fn expire(&mut self, sinks: &[Sink]) -> usize {
        self.expire_with(&Later { local: sinks, current: Some(sinks) })
    }

    fn expire_with(&mut self, state: &Later<'_>) -> usize {
        Pass { state, folders: &mut self.folders }.run();
        count(self.root.path())
    }
}

fn count(directory: &Path) -> usize {
    let files_in = |entry: fs::DirEntry| {
        let kind = entry.file_type().unwrap();
        if kind.is_dir() { count(&entry.path()) } else { usize::from(kind.is_file()) }
    };
    fs::read_dir(directory).unwrap().flatten().map(files_in).sum()
}

#[tokio::test]
async fn the_longest_retention_applies_even_if_its_sink_is_disabled() {
    for partitioned in [false, true] {
        let with = |id: &str, retention_ms: Option<u64>| {
            sink(id, "all", &json!({ "partitioned": partitioned, "retention_ms": retention_ms }))
        };
        let mut node = Node::new();
        node.deliver(&with("a", None), 1).await;
        node.deliver(&with("b", Some(1000)), 2).await;
        for (retention_ms, left) in [(None, 2), (Some(2 * HOUR_MS), 2), (Some(HOUR_MS / 2), 0)] {
            let disabled = Sink { enabled: false, ..with("a", retention_ms) };
            assert_eq!(node.expire(&[disabled, with("b", Some(1000))]), left);
        }
    }
}

#[tokio::test]
async fn files_of_a_deleted_or_moved_sink_stay_while_the_others_expire() {
    for partitioned in [false, true] {
        let options = json!({ "partitioned": partitioned, "retention_ms": 1000 });
        let [a, b] = ["a", "b"].map(|id| sink(id, "all", &options));
        let mut node = Node::new();
        node.deliver(&a, 1).await;
        // Both sinks write to the second file.
        node.deliver(&a, 2).await;
        node.deliver(&b, 2).await;
        node.deliver(&b, 3).await;
        assert_eq!(node.expire(&[short("a", "elsewhere"), b.clone()]), 2);
        node.restart();
        assert_eq!(node.expire(std::slice::from_ref(&b)), 2);
        assert_eq!(node.expire(&[a, b]), 0);
    }
}

#[test]
fn a_file_without_a_record_expires_only_for_a_sink_that_had_the_folder() {
    let mut node = Node::new();
    node.plant("all", &file_name(Epoch(1), 0), 5000);
    let created_later = Sink { created_at: 6000, ..short("new", "all") };
    assert_eq!(node.expire(&[created_later]), 1);

    let mut node = Node::new();
    node.plant("all", &file_name(Epoch(1), 0), 5000);
    node.expire(&[short("old", "elsewhere")]);
    let changed = Some(LastChange { by: "admin".to_owned(), at: 6000 });
    let moved = [Sink { changed, ..short("old", "all") }];
    assert_eq!(node.expire(&moved), 1);
    node.restart();
    assert_eq!(node.expire(&moved), 1);

    // After an upgrade, a sink's own files still expire, although it was updated since it wrote them.
    let mut node = Node::new();
    node.plant("all", &file_name(Epoch(1), 0), 5000);
    node.plant("all", "00000000000000000001.ndjson", 5000);
    node.plant("all/date=2027-01-01", ".0123456789abcdef.partial", 5000);
    let others = ["2026.ndjson", "export.ndjson.gz", "download.partial"];
    others.iter().for_each(|name| node.plant("all", name, 5000));
    assert_eq!(node.expire(&moved), others.len());
}

#[tokio::test]
async fn sinks_share_a_folder_through_links() {
    for target in ["all", "all/collection=a"] {
        let mut node = Node::new();
        node.plant("all/collection=a", &file_name(Epoch(1), 0), 5000);
        fs::create_dir(node.root.path().join("beta")).unwrap();
        symlink(node.path(target), node.root.path().join("beta/link")).unwrap();
        let linked = Sink { org_id: OrgId::from_trusted("beta"), ..short("b", "link") };
        node.deliver(&linked, 2).await;
        assert_eq!(node.expire(&[sink("a", "all", &json!({})), linked.clone()]), 2);
        assert_eq!(node.expire(&[short("a", "all"), linked]), 0);
    }
}

#[tokio::test]
async fn a_node_with_an_outdated_state_deletes_nothing() {
    let mut node = Node::new();
    let local = &[short("a", "all")];
    node.deliver(&local[0], 1).await;
    let extended = [sink("a", "all", &json!({}))];
    let joined = [short("a", "all"), sink("b", "all", &json!({}))];
    for current in [None, Some(&extended[..]), Some(&joined[..]), Some(&[][..])] {
        assert_eq!(node.expire_with(&Later { local, current }), 1);
    }
    assert_eq!(node.expire(local), 0);
}

#[test]
fn a_sink_is_warned_if_its_retention_is_overridden() {
    let of_collection = |id: &str, retention_ms: Option<u64>| {
        let options = json!({ "partitioned": true, "retention_ms": retention_ms });
        let filter = SinkFilter { collections: vec![id.to_owned()], ..SinkFilter::default() };
        Sink { filter, ..sink(id, "all", &options) }
    };
    for longer in [None, Some(2000)] {
        let sinks = [of_collection("a", Some(1000)), of_collection("b", longer)];
        let warning = shared_folder_warning(&sinks[0], &sinks).unwrap();
        assert!(warning.contains("the sink b") && warning.contains("retention"), "{warning}");
        assert_eq!(shared_folder_warning(&sinks[1], &sinks), None);
    }
    let sinks = [short("a", "all"), sink("b", "all", &json!({}))];
    let warning = shared_folder_warning(&sinks[0], &sinks).unwrap();
    assert!(warning.contains("lines mix") && warning.contains("retention"), "{warning}");
}
