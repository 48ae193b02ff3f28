//! Runs mesh nodes that write documents, and collects their writes.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, bail};
use automerge::AutoCommit;
use serde_json::Value;

use super::isolation;
use super::network::{self, Network};
use super::webhook::content_hash;
use crate::history::{VersionsWritten, Written};

const FIRST_PORT: u16 = 11_300;
/// Collections that sync every change. Other collections sync only the latest state.
const FULL_HISTORY: [&str; 2] = ["sensors:", "messages:"];
/// The latest-only collection whose documents are never deleted.
const LATEST_ONLY: [&str; 1] = ["platforms:"];
/// The kind of a saved frame that contains a whole document.
const WHOLE_DOCUMENT: u8 = 1;

/// One mesh node's copy of a document.
struct Saved {
    node: String,
    key: String,
    content: AutoCommit,
}

/// Mesh nodes of one formation.
pub struct MeshNodes {
    nodes: Vec<MeshNode>,
}

struct MeshNode {
    name: String,
    state: PathBuf,
    log: PathBuf,
    child: Child,
}

/// The workload of a run's mesh nodes.
pub struct MeshWorkload<'w> {
    /// The binary whose `mesh-node` command is run.
    pub binary: &'w Path,
    /// The formation's mesh credentials, in base64.
    pub credentials: &'w str,
    /// How many changes each node writes per second.
    pub rate: u32,
    /// How many changes each node writes.
    pub changes: u64,
    /// The seed that determines what the nodes write.
    pub seed: u64,
    /// The directory for the mesh nodes' logs.
    pub directory: &'w Path,
}

/// Returns the mesh nodes' addresses, for the `static_peers` of their formation.
#[must_use]
pub fn peers(network: &Network, count: usize) -> Vec<String> {
    (0..count).map(|number| format!("unit-{number}@{}", bind(network, number))).collect()
}

fn bind(network: &Network, number: usize) -> SocketAddr {
    let port = FIRST_PORT + u16::try_from(number).unwrap_or(0);
    SocketAddr::new(network::address(network.mesh()), port)
}

impl MeshNodes {
    /// Starts `count` mesh nodes.
    ///
    /// # Errors
    /// A process can't be started.
    pub fn start(network: &Network, count: usize, work: &MeshWorkload<'_>) -> Result<Self> {
        let credentials = Path::new(isolation::MOUNT_ROOT).join("credentials");
        std::fs::write(&credentials, work.credentials).context("write the credentials")?;
        let through = network.enter(network.mesh());
        let mut nodes = Vec::new();
        for number in 0..count {
            let name = format!("unit-{number}");
            let state = Path::new(isolation::MOUNT_ROOT).join(&name);
            let log = work.directory.join(format!("{name}.log"));
            let out = std::fs::File::create(&log)?;
            // Nodes with the `gentle` profile keep the gateway busy. Nodes that emulate released peat-mesh forget
            // the gateway and wait, and without `--failures` would give up on it permanently during a partition.
            let like: &[&str] = match number % 2 {
                0 => &["--like", "gentle"],
                _ => &["--like", "peat-mesh-0.6", "--failures", "1000000"],
            };
            let child = Command::new(&through[0])
                .args(&through[1..])
                .arg(work.binary)
                .args(["mesh-node", "-o", "json", "--documents", "12", "--name", &name])
                .args(["--bind", &bind(network, number).to_string()])
                .args(like)
                .args(["--rate", &work.rate.to_string()])
                .args(["--changes", &work.changes.to_string()])
                .args(["--seed", &(work.seed + number as u64).to_string()])
                .arg("--credentials")
                .arg(&credentials)
                .arg("--state")
                .arg(&state)
                .arg("--log-writes")
                .arg(state.with_extension("writes"))
                .stdin(Stdio::null())
                .stdout(out.try_clone()?)
                .stderr(out)
                .spawn()
                .context("start a mesh node")?;
            nodes.push(MeshNode { name, state, log, child });
        }
        Ok(Self { nodes })
    }

    /// Returns the total number of changes written, according to each node's last status line.
    #[must_use]
    pub fn written(&self) -> u64 {
        let last = |node: &MeshNode| {
            let text = std::fs::read_to_string(&node.log).unwrap_or_default();
            let lines = text.lines().rev().filter_map(|line| serde_json::from_str(line).ok());
            let status: Option<Value> = { lines }.next();
            status.and_then(|status| status["written_in_all_runs"].as_u64()).unwrap_or(0)
        };
        self.nodes.iter().map(last).sum()
    }

    /// Returns the changes of all documents with full history, read from the nodes' own saved
    /// files.
    ///
    /// # Errors
    /// A document can't be read.
    pub fn truth(&self) -> Result<Vec<Written>> {
        let written = |Saved { node, key: document, content: mut saved }| {
            let changes = saved.get_changes(&[]).iter().map(|one| one.hash().to_string()).collect();
            Written { node, document, changes }
        };
        Ok(self.saved(&FULL_HISTORY)?.into_iter().map(written).collect())
    }

    /// Returns every write to the documents without full history, from the nodes' own logs.
    pub(crate) fn versions(&self) -> Result<Vec<VersionsWritten>> {
        let mut all: BTreeMap<String, VersionsWritten> = BTreeMap::new();
        for node in &self.nodes {
            let log = std::fs::read_to_string(node.state.with_extension("writes"))?;
            for line in log.split_inclusive('\n').filter(|line| line.ends_with('\n')) {
                let write: Value = serde_json::from_str(line)?;
                let document = write["key"].as_str().context("a write has no key")?.to_owned();
                if FULL_HISTORY.iter().any(|prefix| document.starts_with(prefix)) {
                    continue;
                }
                let written = all
                    .entry(document.clone())
                    .or_insert_with(|| VersionsWritten { document, ..VersionsWritten::default() });
                written
                    .changes
                    .extend(serde_json::from_value::<Vec<String>>(write["heads"].clone())?);
                written.contents.push(content_hash(&write["content"]));
                written.is_deleted |= write["content"].is_null();
            }
        }
        Ok(all.into_values().collect())
    }

    /// Returns the key and the sorted heads of each latest-only document.
    ///
    /// # Errors
    /// A document can't be read.
    pub fn latest(&self) -> Result<Vec<(String, Vec<String>)>> {
        let heads = |Saved { key: document, content: mut saved, .. }| {
            (document, saved.get_heads().iter().map(ToString::to_string).collect())
        };
        Ok(self.saved(&LATEST_ONLY)?.into_iter().map(heads).collect())
    }

    /// Loads the saved documents whose keys have one of the prefixes, ordered by key.
    fn saved(&self, prefixes: &[&str]) -> Result<Vec<Saved>> {
        let mut saved = Vec::new();
        for node in &self.nodes {
            for entry in std::fs::read_dir(node.state.join("documents"))?.flatten() {
                let path = entry.path();
                if path.extension().is_some_and(|extension| extension == "frame") {
                    let read = document(&std::fs::read(&path)?, prefixes);
                    let read = read.with_context(|| format!("read {}", path.display()))?;
                    saved.extend(read.map(|(key, content)| Saved {
                        node: node.name.clone(),
                        key,
                        content,
                    }));
                }
            }
        }
        saved.sort_by(|left, right| left.key.cmp(&right.key));
        Ok(saved)
    }
}

impl Drop for MeshNodes {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            node.child.kill().ok();
            node.child.wait().ok();
        }
    }
}

/// Parses `u16 BE key length │ key │ u8 kind │ u32 BE length │ saved Automerge document`. Returns `None`
/// unless the frame is a whole document whose key has one of the prefixes.
fn document(bytes: &[u8], prefixes: &[&str]) -> Result<Option<(String, AutoCommit)>> {
    let Some((length, rest)) = bytes.split_first_chunk::<2>() else { bail!("truncated frame") };
    let length = usize::from(u16::from_be_bytes(*length));
    let (key, rest) = rest.split_at_checked(length).context("truncated key")?;
    let key = String::from_utf8(key.to_vec())?;
    let (head, saved) = rest.split_at_checked(5).context("truncated header")?;
    if head[0] != WHOLE_DOCUMENT || !prefixes.iter().any(|begin| key.starts_with(begin)) {
        return Ok(None);
    }
    Ok(Some((key, AutoCommit::load(saved).context("read a document")?)))
}
