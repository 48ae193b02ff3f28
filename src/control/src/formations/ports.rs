//! The UDP ports that formations actually have, if the configuration doesn't determine them (ADR 0030).
//!
//! ```text
//!   the leader binds a port ──► record ──► table ◄── followers poll the leader
//!                                            └─────► mesh-ports.json, so that the port survives a restart
//! ```

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use peat_gateway_host::private_file;
use peat_gateway_state::record::{Formation, FormationStatus};
use serde::{Deserialize, Serialize};
use tokio::time::{sleep, timeout};

use crate::cluster::vitals::{MemberQuery, Nodes};
use crate::store::Store;

/// The name of the table's file in the data directory.
const FILE_NAME: &str = "mesh-ports.json";
/// How often a follower fetches the leader's table.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a request waits for the leader to bind a new formation's port. After that, the response has the
/// port that the formation is expected to get, if any.
const BIND_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a waiting request checks whether the port is bound.
const BIND_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The port of the formation that last had a slot.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    mesh_id: String,
    port: u16,
}

/// Keyed by slot, so that a new formation replaces a deleted one and the size is bounded.
type Table = BTreeMap<u16, Entry>;

/// How formations get their ports.
enum Mode {
    /// `PEAT_MESH_BIND` has port 0.
    Ephemeral,
    /// A formation falls back to a free port, which is saved in this file.
    Fallback(PathBuf),
}

#[derive(Default)]
struct Shared {
    /// Unset if the configuration determines every port.
    mode: OnceLock<Mode>,
    table: Mutex<Table>,
    /// Keeps an older table from overwriting a newer one.
    saving: Mutex<()>,
}

impl Shared {
    fn table(&self) -> MutexGuard<'_, Table> {
        self.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes the table to its file, if it has one. Blocks.
    fn save(&self) {
        let Some(Mode::Fallback(file)) = self.mode.get() else { return };
        let _saving = self.saving.lock().unwrap_or_else(PoisonError::into_inner);
        let json = serde_json::to_vec(&*self.table()).expect("numbers and strings serialize");
        if let Err(error) = private_file::replace(file, &json) {
            let file = file.display();
            tracing::warn!(%file, %error, "failed to save the mesh ports; they may change after a restart");
        }
    }
}

/// The ports that the leader has bound. Clones share the table.
#[derive(Clone)]
pub struct BoundPorts {
    store: Store,
    nodes: Nodes,
    shared: Arc<Shared>,
}

impl BoundPorts {
    pub(crate) fn new(store: Store, nodes: Nodes) -> Self {
        Self { store, nodes, shared: Arc::default() }
    }

    /// Tracks ports that the operating system picks at every startup. Call it once, at startup.
    pub fn track_ephemeral(&self) {
        self.shared.mode.get_or_init(|| Mode::Ephemeral);
    }

    /// Lets a new formation fall back to a free port, and loads the saved ports. Blocks; call it once, at
    /// startup.
    pub fn enable_fallback(&self, data_dir: &Path) {
        let file = data_dir.join(FILE_NAME);
        match std::fs::read(&file).and_then(|json| Ok(serde_json::from_slice(&json)?)) {
            Ok(saved) => *self.shared.table() = saved,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => {
                let file = file.display();
                tracing::warn!(%file, %error, "failed to read the saved mesh ports; choosing them again");
            }
        }
        self.shared.mode.get_or_init(|| Mode::Fallback(file));
    }

    /// Whether a new formation falls back to a free port.
    pub fn has_fallback(&self) -> bool {
        matches!(self.shared.mode.get(), Some(Mode::Fallback(_)))
    }

    /// Returns the port that a formation last had.
    pub fn of(&self, formation: &Formation) -> Option<u16> {
        let table = self.shared.table();
        let entry = table.get(&formation.mesh_slot?)?;
        (entry.mesh_id == formation.mesh_id).then_some(entry.port)
    }

    /// Returns the port that was last bound for a slot, possibly by a formation that has been deleted.
    pub fn of_slot(&self, slot: u16) -> Option<u16> {
        self.shared.table().get(&slot).map(|entry| entry.port)
    }

    /// Records the port that this node has bound for a formation.
    pub async fn record(&self, formation: &Formation, port: u16) {
        if let Some(slot) = formation.mesh_slot.filter(|_| self.shared.mode.get().is_some()) {
            self.merge(Table::from([(slot, Entry { mesh_id: formation.mesh_id.clone(), port })]))
                .await;
        }
    }

    /// Returns the response to [`MemberQuery::MeshPorts`].
    pub fn report(&self) -> Option<String> {
        serde_json::to_string(&*self.shared.table()).ok()
    }

    /// Follows the leader's table for as long as it is polled. Returns immediately if ports are fixed.
    pub async fn follow(self) {
        while self.shared.mode.get().is_some() {
            self.fetch(None).await;
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits briefly until the leader has bound the port of a formation that may have just been created.
    pub(super) async fn wait_for(&self, formation: &Formation) {
        let gets_port =
            formation.status == FormationStatus::Active && formation.mesh_slot.is_some();
        if !gets_port || self.shared.mode.get().is_none() {
            return;
        }
        let bound = async {
            // This node's own entry may come from a previous leader, whose port the current one never learned.
            let is_bound = |entry: Entry| entry.mesh_id == formation.mesh_id;
            while !self.fetch(formation.mesh_slot).await.is_some_and(is_bound) {
                sleep(BIND_POLL_INTERVAL).await;
            }
        };
        if timeout(BIND_TIMEOUT, bound).await.is_err() {
            tracing::debug!(app = %formation.app_id, "timed out waiting for the formation's port");
        }
    }

    /// Merges the leader's table into this node's, and returns the leader's entry for a slot.
    async fn fetch(&self, slot: Option<u16>) -> Option<Entry> {
        let leader = self.store.leader()?;
        if leader == self.store.node_id() {
            return self.shared.table().get(&slot?).cloned();
        }
        let table: Option<Table> = self.nodes.query_leader(MemberQuery::MeshPorts).await;
        // A deposed leader's table may be outdated.
        let table = table.filter(|_| self.store.leader() == Some(leader))?;
        let entry = slot.and_then(|slot| table.get(&slot).cloned());
        self.merge(table).await;
        entry
    }

    async fn merge(&self, mut newer: Table) {
        {
            let mut table = self.shared.table();
            newer.retain(|slot, entry| table.get(slot) != Some(&*entry));
            if newer.is_empty() {
                return;
            }
            table.extend(newer);
        }
        let shared = self.shared.clone();
        // A panic has been printed where it happened.
        drop(tokio::task::spawn_blocking(move || shared.save()).await);
    }
}
