//! Finds the keys of devices that have a node ID but no certificate for it.
//!
//! ```text
//!   heartbeats, static peers, inventory ──► node IDs ──(shared key, once per new ID)──► public keys ──► Roster
//! ```
//!
//! A connection reveals only a key, but peat-node derives that from the shared key and its node ID. Any holder of the
//! shared key can claim any node ID, so these names serve presence and display, and never admission. Only public keys
//! are cached.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;
use peat_gateway_host::blocking::spawn_blocking;
use peat_gateway_keys::Keyring;
use peat_gateway_mesh::genesis::Genesis;
use peat_gateway_mesh::identity::endpoint_id;
use peat_gateway_state::ids::{MeshNodeId, PublicKey};
use peat_gateway_state::record::{Formation, MeshAccess};
use peat_gateway_state::{ReadError, Reader, query};
use tokio::time::{Instant, timeout};

use crate::Error;
use crate::genesis::{decrypt_genesis, former_geneses};
use crate::store::Store;

/// Maximum number of a formation's heartbeat documents that are searched for node IDs. The rest count only for
/// certified devices.
const HEARTBEATS_MAX: usize = 10_000;
/// How long a reader waits for the key provider. It then continues with the names that are already known.
const DERIVE_TIMEOUT: Duration = Duration::from_secs(2);
/// Minimum time between a failed or slow request to the key provider and the next one for the same formation.
const RETRY_DELAY: Duration = Duration::from_secs(30);
/// How long the names of a formation that nobody reads stay cached.
const UNUSED_AGE_MAX: Duration = Duration::from_secs(3600);

/// The derived keys of one formation's node IDs.
#[derive(Clone, Debug, Default)]
pub(crate) struct Names {
    /// Each node ID's key under the current shared key, and then under the previous one if there was a rotation.
    pub(super) keys: BTreeMap<MeshNodeId, Vec<PublicKey>>,
    /// False if the keys of some node IDs are unknown, because the shared key couldn't be decrypted.
    pub(super) is_complete: bool,
}

/// The names of several formations, by mesh ID.
pub(crate) type NamesByMesh = HashMap<String, Arc<Names>>;

/// The node IDs that a formation's heartbeats, static peers and inventory mention, except for the certified ones.
struct Mentions {
    formation: Formation,
    secret_generation: u64,
    node_ids: BTreeSet<MeshNodeId>,
    is_truncated: bool,
}

struct Entry {
    secret_generation: u64,
    names: Arc<Names>,
    used_at: Instant,
    retry_at: Instant,
    is_truncated: bool,
}

/// Derives and caches the names of all formations. Cheap to clone.
#[derive(Clone)]
pub(crate) struct NameCache {
    store: Store,
    keyring: Keyring,
    by_mesh: Arc<Mutex<HashMap<String, Entry>>>,
}

impl NameCache {
    pub(crate) fn new(store: Store, keyring: Keyring) -> Self {
        Self { store, keyring, by_mesh: Arc::default() }
    }

    /// Returns a formation's names according to this node's state.
    pub(super) async fn of(&self, formation: Formation) -> Result<Arc<Names>, Error> {
        let read = move |reader: &dyn Reader| Ok(Mentions::read(reader, formation)?);
        let mentions = self.store.read_local().await?.read_long(read).await?.value;
        Ok(self.resolve(mentions).await)
    }

    /// Returns the names of all active formations.
    pub(super) async fn of_active_formations(&self) -> Result<NamesByMesh, Error> {
        let read = |reader: &dyn Reader| {
            let formations = query::active_formations(reader)?.into_iter();
            let all = formations.map(|formation| Mentions::read(reader, formation));
            Ok(all.collect::<Result<Vec<_>, _>>()?)
        };
        let all = self.store.read_local().await?.read_long(read).await?.value;
        self.lock().retain(|_, entry| entry.used_at.elapsed() < UNUSED_AGE_MAX);
        let resolving = all.into_iter().map(|mentions| async {
            (mentions.formation.mesh_id.clone(), self.resolve(mentions).await)
        });
        Ok(join_all(resolving).await.into_iter().collect())
    }

    /// Whether a key had a name when the formation's names were last read. Every node reads them every few seconds.
    pub(crate) fn has_name(&self, formation: &Formation, key: &PublicKey) -> bool {
        let names = self.lock().get(&formation.mesh_id).map(|entry| entry.names.clone());
        names.is_some_and(|names| names.keys.values().any(|keys| keys.contains(key)))
    }

    async fn resolve(&self, mentions: Mentions) -> Arc<Names> {
        let known = self.update(&mentions, BTreeMap::new());
        let mesh_id = mentions.formation.mesh_id.clone();
        let is_waiting =
            self.lock().get(&mesh_id).is_some_and(|entry| Instant::now() < entry.retry_at);
        if known.is_complete || is_waiting {
            return known;
        }
        let org = mentions.formation.org_id.clone();
        let app = mentions.formation.app_id.clone();
        // A task of its own fills the cache even if the provider is slower than the timeout.
        let deriving = tokio::spawn(self.clone().derive(mentions, known.clone()));
        match timeout(DERIVE_TIMEOUT, deriving).await {
            Ok(Ok(Ok(names))) => return names,
            Ok(Ok(Err(error))) => {
                tracing::warn!(%org, %app, %error, "failed to match node IDs to devices; retrying");
            }
            Ok(Err(_)) | Err(_) => {}
        }
        if let Some(entry) = self.lock().get_mut(&mesh_id) {
            entry.retry_at = Instant::now() + RETRY_DELAY;
        }
        known
    }

    /// Derives the keys that aren't known. The shared keys are zeroized when it returns.
    async fn derive(self, mentions: Mentions, known: Arc<Names>) -> Result<Arc<Names>, Error> {
        let org = &mentions.formation.org_id;
        let app = &mentions.formation.app_id;
        let snapshot = self.store.read_local().await?;
        let (_, current) = decrypt_genesis(&self.keyring, snapshot, org, app).await?.value;
        let former = former_geneses(&self.store, &self.keyring, org, app).await?;
        let derive = move || {
            let secrets: Vec<_> = [&current].into_iter().chain(&former).collect();
            let missing = mentions.node_ids.iter().filter(|id| !known.keys.contains_key(*id));
            let derived = missing.map(|id| (id.clone(), keys_of(id, &secrets))).collect();
            self.update(&mentions, derived)
        };
        spawn_blocking(derive).await.map_err(Error::internal)
    }

    /// Reduces a formation's entry to the mentioned node IDs, adds newly derived keys, and returns the result.
    fn update(
        &self,
        mentions: &Mentions,
        mut derived: BTreeMap<MeshNodeId, Vec<PublicKey>>,
    ) -> Arc<Names> {
        let Mentions { formation, secret_generation, node_ids, is_truncated } = mentions;
        let now = Instant::now();
        let mut by_mesh = self.lock();
        let entry = by_mesh.entry(formation.mesh_id.clone()).or_insert_with(|| Entry {
            secret_generation: *secret_generation,
            names: Arc::default(),
            used_at: now,
            retry_at: now,
            is_truncated: false,
        });
        if *is_truncated && !entry.is_truncated {
            tracing::warn!(
                org = %formation.org_id, app = %formation.app_id, limit = HEARTBEATS_MAX,
                "too many heartbeat documents; those beyond the limit count only for certified devices"
            );
        }
        entry.is_truncated = *is_truncated;
        entry.used_at = now;
        if entry.secret_generation != *secret_generation {
            entry.secret_generation = *secret_generation;
            entry.names = Arc::default();
        }
        let cached = &entry.names.keys;
        if !entry.names.is_complete || !cached.keys().eq(node_ids) {
            let mut find = |id| derived.remove(id).or_else(|| cached.get(id).cloned());
            let keys: BTreeMap<_, _> =
                node_ids.iter().filter_map(|id| Some((id.clone(), find(id)?))).collect();
            let is_complete = keys.len() == node_ids.len();
            entry.names = Arc::new(Names { keys, is_complete });
        }
        entry.names.clone()
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Entry>> {
        self.by_mesh.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn keys_of(node_id: &MeshNodeId, secrets: &[&Genesis]) -> Vec<PublicKey> {
    let ids = secrets.iter().map(|genesis| endpoint_id(&genesis.shared_key(), node_id.as_str()));
    ids.map(|id| PublicKey(*id.as_bytes())).collect()
}

impl Mentions {
    fn read(reader: &dyn Reader, formation: Formation) -> Result<Self, ReadError> {
        let org = &formation.org_id;
        let app = &formation.app_id;
        let mut texts = Vec::new();
        let mut is_truncated = false;
        if let Some(collection) = query::presence_settings(reader, org, app)?.heartbeat_collection {
            let prefix = format!("{collection}:");
            query::scan_documents(reader, (org, app), &prefix, None, &mut |key, _| {
                is_truncated = texts.len() == HEARTBEATS_MAX;
                let id = key.as_str().strip_prefix(&prefix).filter(|_| !is_truncated);
                texts.extend(id.map(str::to_owned));
                !is_truncated
            })?;
        }
        texts.extend(static_peer_ids(&formation).map(str::to_owned));
        if formation.enrollment_settings().mesh_access == Some(MeshAccess::Secret) {
            let listed = query::listed_devices(reader, org, app)?.into_iter();
            texts.extend(listed.map(|device| device.name.to_string()));
        }
        let mut node_ids = BTreeSet::new();
        for text in texts.iter().filter(|text| PublicKey::from_hex(text).is_none()) {
            if let Ok(node_id) = MeshNodeId::parse(text)
                && query::certificate(reader, org, app, &node_id)?.is_none()
            {
                node_ids.insert(node_id);
            }
        }
        let secret_generation = query::rotation(reader, org, app)?.secret_generation;
        Ok(Self { formation, secret_generation, node_ids, is_truncated })
    }
}

/// Returns the node IDs or endpoint IDs of a formation's static peers.
pub(super) fn static_peer_ids(formation: &Formation) -> impl Iterator<Item = &str> {
    formation.static_peers.iter().filter_map(|peer| Some(peer.split_once('@')?.0))
}
