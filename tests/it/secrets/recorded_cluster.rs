//! A cluster that records everything that could contain a secret.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use serde_json::Value;

use super::canary::{self, Canary, NEW_KEK};
use super::search::{Found, Search};
use super::tap::Tap;
use crate::support::certificates::{CA, CERT, KEY};
use crate::support::cli::{self, CommandOutput, text};
use crate::support::cluster::{Cluster, KEK, NodeProcess};
use crate::support::wait_for;

/// Timeout for any step, sized for a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(60);
/// The log filter: debug level, except for the repetitive consensus logs.
pub const LOG: &str = "debug,openraft=info";
/// The log file of the device that enrolls over the mesh.
pub const DEVICE_LOG: &str = "device.log";
/// The name of the file that `snapshot save` writes.
pub const SAVED: &str = "saved.snapshot";
/// The name of the file that `org move start` writes.
pub const MOVED: &str = "moved.snapshot";
/// The peer TLS variables and the files that they point to.
const TLS: [(&str, &str); 3] =
    [("PEAT_PEER_CA", CA), ("PEAT_PEER_CERT", CERT), ("PEAT_PEER_KEY", KEY)];
/// Exit code of a client command when no node was available, so the command had no effect.
const UNAVAILABLE: i32 = 6;

/// The cluster with its recorded output and traffic.
pub struct RecordedCluster {
    /// The three gateway nodes being recorded.
    pub cluster: Cluster,
    /// The secrets that are in use.
    pub canaries: Vec<Canary>,
    /// Contains operator and device files, and backups.
    pub folder: tempfile::TempDir,
    /// Placeholders in paths, with their values.
    pub ids: Vec<(&'static str, String)>,
    /// Each request with its response.
    pub responses: Vec<(String, String)>,
    tap: Tap,
}

impl RecordedCluster {
    /// Prepares nodes that save scheduled snapshots and don't use peer TLS.
    pub async fn prepare() -> Self {
        let folder = tempfile::tempdir().expect("a folder");
        let mut cluster = Cluster::prepare(3);
        cluster.set("PEAT_LOG", LOG);
        cluster.set("PEAT_BACKUP_INTERVAL_S", "2");
        cluster.set("PEAT_IDP_ALLOW_PRIVATE", "true");
        cluster.set("PEAT_BACKUP_KEEP", "1");
        for node in &mut cluster.nodes {
            TLS.iter().for_each(|(variable, _)| node.unset(variable));
            let backups = backups_of(&folder, node);
            node.set("PEAT_BACKUP_DIR", text(&backups));
        }
        let tap = Tap::before(&mut cluster).await;
        let ids = vec![("org_id", "acme".to_owned()), ("app_id", "field".to_owned())];
        Self { cluster, canaries: canary::known(), folder, ids, responses: Vec::new(), tap }
    }

    /// Starts the nodes and waits until they serve.
    pub async fn start(&mut self) {
        self.cluster.start_all();
        self.cluster.wait_ready().await;
    }

    /// Restarts the nodes as in production: with peer TLS, and with a new key to replace the first.
    pub async fn restart_with_tls_and_another_key(&mut self) {
        self.stop();
        for (variable, file) in TLS {
            let file = self.cluster.directory().join(file);
            self.cluster.set(variable, text(&file));
        }
        self.cluster.set("PEAT_KEK", NEW_KEK);
        self.cluster.set("PEAT_KEK_PREVIOUS", KEK);
        self.start().await;
    }

    /// Writes an operator or device file, and returns its path.
    pub fn file(&self, name: &str, bytes: impl AsRef<[u8]>) -> String {
        let path = self.folder.path().join(name);
        fs::write(&path, bytes).expect("a file");
        text(&path).to_owned()
    }

    /// Runs a client command once, and records the output under the command's first two words.
    pub fn run(&mut self, line: &str) -> CommandOutput {
        let urls: Vec<_> = self.cluster.nodes.iter().map(NodeProcess::url).collect();
        let urls = urls.join(",");
        let mut arguments: Vec<_> = line.split_whitespace().collect();
        let request = arguments[..2].join(" ");
        arguments.extend(["-o", "json", "--url", &urls]);
        let ended = cli::run(&arguments);
        self.responses.push((request, format!("{}{}", ended.stdout, ended.stderr)));
        ended
    }

    /// Retries a client command until a node is available, and expects success.
    pub async fn run_ok(&mut self, line: &str) -> Value {
        wait_for(line, TIMEOUT, || {
            let ended = self.run(line);
            let taken = ended.code != UNAVAILABLE;
            std::future::ready(if taken { Ok(ended.json()) } else { Err(ended.stderr) })
        })
        .await
    }

    /// Returns the directory for a node's scheduled snapshots.
    pub fn backups(&self, node: &NodeProcess) -> PathBuf {
        backups_of(&self.folder, node)
    }

    /// Returns the number of bytes that the nodes exchanged in plaintext and over TLS.
    pub fn traffic_bytes(&self) -> (usize, usize) {
        let (plain, tls) = self.tap.captured();
        (plain.iter().map(Vec::len).sum(), tls.iter().map(Vec::len).sum())
    }

    /// Stops the nodes, and searches everything for all secrets.
    pub fn search(&mut self) -> Found {
        self.stop();
        let mut search = Search::new(&self.canaries);
        for (request, response) in &self.responses {
            search.scan(&shown_by(request), response.as_bytes());
        }
        for node in &self.cluster.nodes {
            let name = name(node);
            search.scan_directory(&format!("data of {name}"), &node.data);
            search.scan_directory(&format!("backups of {name}"), &self.backups(node));
            search.scan(&format!("log of {name}"), &fs::read(&node.log).expect("its log"));
        }
        search.scan_directory("file sinks", &self.cluster.sinks);
        for file in [SAVED, MOVED, DEVICE_LOG] {
            search.scan(file, &fs::read(self.folder.path().join(file)).expect("it was written"));
        }
        let (plain, tls) = self.tap.captured();
        plain.iter().for_each(|bytes| search.scan("traffic between nodes", bytes));
        tls.iter().for_each(|bytes| search.scan("traffic under TLS", bytes));
        search.found
    }

    /// Returns the matches that are not leaks: secrets in the responses whose purpose is to return them.
    pub fn may_be_shown(&self) -> Found {
        let shown = self.canaries.iter().flat_map(|canary| {
            canary.shown_by.iter().map(|request| (shown_by(request), canary.name))
        });
        shown.collect()
    }

    /// Returns where each normally encrypted secret must be found if encryption is off. Each location is a prefix,
    /// because file names vary.
    pub fn expected_unsealed(&self) -> Found {
        let mut locations = [SAVED, MOVED, "traffic between nodes"].map(str::to_owned).to_vec();
        for node in &self.cluster.nodes {
            locations.extend(["data", "backups"].map(|what| format!("{what} of {}/", name(node))));
        }
        let sealed = self.canaries.iter().filter(|canary| canary.sealed);
        let all = sealed.flat_map(|canary| locations.iter().map(|at| (at.clone(), canary.name)));
        // Sessions stay behind in a move.
        all.filter(|(at, name)| (at.as_str(), *name) != (MOVED, "a refresh token")).collect()
    }

    fn stop(&mut self) {
        for node in &mut self.cluster.nodes {
            let ended = node.stop();
            assert!(ended.is_some_and(|ended| ended.success()), "{}", node.log_tail());
        }
    }
}

fn shown_by(request: &str) -> String {
    format!("response to {request}")
}

fn name(node: &NodeProcess) -> String {
    node.data.file_name().expect("a name").to_string_lossy().into_owned()
}

fn backups_of(folder: &tempfile::TempDir, node: &NodeProcess) -> PathBuf {
    folder.path().join(format!("backups-{}", name(node)))
}
