//! Reports encryption key status and re-wraps secrets under another key.

mod before_fips;
pub mod rewrap;

use std::collections::BTreeMap;

use peat_gateway_cluster::NodeStatus;
use peat_gateway_host::problems::Problem;
use peat_gateway_keys::check::{KEY_CHECK_TEXT, key_check_binding};
use peat_gateway_keys::ring::sealed_with;
use peat_gateway_keys::{KeyError, Keyring};
use peat_gateway_state::command::{BeginRewrap, ReportKeys};
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{KeyRewrap, NodeKeys};
use peat_gateway_state::{Command, Outcome, query};

use crate::access::{Operation, Resource, authorize};
use crate::store::Store;
use crate::{Call, Error, Kind, Reply, Snapshot, unexpected};

/// Timeout for members to report their status.
const MEMBERS_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(1);

/// The status of a cluster's encryption keys.
#[derive(Clone, Debug)]
pub struct KeysStatus {
    /// The name of the active key, which encrypts new secrets.
    pub sealing: String,
    /// The key that [`Keys::rotate`] would rotate to on this node.
    pub configured: String,
    /// The keys that each member can use. Empty for a member that hasn't reported its keys.
    pub nodes: Vec<(NodeStatus, Vec<String>)>,
    /// The most recent re-wrap.
    pub rewrap: Option<KeyRewrap>,
    /// The current failures of this node's key providers.
    pub problems: Vec<String>,
}

/// Reports on and rotates encryption keys.
#[derive(Clone)]
pub struct Keys {
    store: Store,
    keyring: Keyring,
}

impl Keys {
    pub(crate) fn new(store: Store, keyring: Keyring) -> Self {
        Self { store, keyring }
    }

    /// Returns the known problems of this node's key providers, one sentence each, without contacting them.
    pub fn problems(&self) -> Vec<String> {
        self.keyring.problems()
    }

    pub(crate) fn outages(&self) -> Vec<Problem> {
        self.keyring.outages()
    }

    /// Returns the active key, the nodes that have it, and the progress of any re-wrap.
    ///
    /// # Errors
    /// `not_initialized`.
    pub async fn status(&self, call: &Call) -> Result<Reply<KeysStatus>, Error> {
        authorize(&call.caller, Operation::ReadKeys, Resource::Platform)?;
        let members = self.store.members(MEMBERS_TIMEOUT).await;
        let snapshot = self.store.read(call).await?;
        let reported = query::node_keys(snapshot.reader())?;
        let value = KeysStatus {
            sealing: sealing(&snapshot)?.0,
            configured: self.configured(),
            nodes: members.into_iter().map(|member| with_keys(member, &reported)).collect(),
            rewrap: query::key_rewrap(snapshot.reader())?,
            problems: self.problems(),
        };
        Ok(Reply { value, index: snapshot.index() })
    }

    /// Counts the secrets encrypted with each key. Scans all encrypted secrets.
    ///
    /// # Errors
    /// `internal` if the state can't be read.
    pub async fn usage(&self, call: &Call) -> Result<Reply<BTreeMap<String, u64>>, Error> {
        authorize(&call.caller, Operation::ReadKeys, Resource::Platform)?;
        let snapshot = self.store.read(call).await?;
        count(snapshot).await
    }

    /// Activates this node's configured key and re-wraps every secret. If that key is already active, its
    /// provider first creates a new version. A rotation that is already in progress is returned unchanged.
    ///
    /// # Errors
    /// `key_missing` if a member can't use the key; `key_has_no_versions` if the key is already active and
    /// isn't versioned; `key_provider_unavailable`.
    pub async fn rotate(
        &self,
        call: &Call,
        rows_per_second: u32,
    ) -> Result<Reply<KeyRewrap>, Error> {
        authorize(&call.caller, Operation::RotateKeys, Resource::Platform)?;
        let key = self.configured();
        let (is_active, in_progress) = {
            let snapshot = self.store.read_linearizable(call.consistency.min_index).await?;
            let in_progress = query::key_rewrap(snapshot.reader())?
                .filter(|rewrap| rewrap.key == key && rewrap.finished_at.is_none())
                .map(|value| Reply { value, index: snapshot.index() });
            (sealing(&snapshot)?.0 == key, in_progress)
        };
        if is_active {
            // A retried request, for example after a lost response, returns the rotation in progress.
            if let Some(in_progress) = in_progress {
                return Ok(in_progress);
            }
            self.create_version(&key).await?;
        }
        self.begin_rewrap(call, key, rows_per_second).await
    }

    /// Re-wraps every secret that isn't encrypted with the newest version of the active key.
    ///
    /// # Errors
    /// `key_provider_unavailable`.
    pub async fn rewrap(
        &self,
        call: &Call,
        rows_per_second: u32,
    ) -> Result<Reply<KeyRewrap>, Error> {
        authorize(&call.caller, Operation::RotateKeys, Resource::Platform)?;
        let (key, _) = sealing(&self.store.read_linearizable(call.consistency.min_index).await?)?;
        let key = self.keyring.own_name(&key).unwrap_or(&key).to_owned();
        self.begin_rewrap(call, key, rows_per_second).await
    }

    /// Returns the primary key in this node's configuration.
    fn configured(&self) -> String {
        self.keyring.key_names().into_iter().next().unwrap_or_default()
    }

    async fn create_version(&self, key: &str) -> Result<(), Error> {
        if key.starts_with("vault:") {
            return Ok(self.keyring.rotate(key).await?);
        }
        let how = match key.split(':').next() {
            Some("local") => {
                "on every node, set PEAT_KEK to the new key and PEAT_KEK_PREVIOUS to the current one"
            }
            Some("aws-kms") => {
                "AWS rotates its key material automatically; to switch keys, set PEAT_KMS_KEY_ARN to the new \
                 ARN and PEAT_KMS_KEY_ARN_PREVIOUS to the current one on every node"
            }
            _ => "configure a key and set PEAT_KEY_ACCEPT_PLAINTEXT=true on every node",
        };
        let detail = format!("{key} is already the active key and has only one version: {how}");
        Err(Error::new(Kind::Conflict, "key_has_no_versions", detail))
    }

    /// Fails if the cluster version is too old for nodes to report their keys.
    fn check_version(&self) -> Result<(), Error> {
        let report = ReportKeys { node: self.store.node_id(), keys: Vec::new() };
        let needed = Command::ReportKeys(report).minimum_version();
        if needed <= self.store.cluster_version() {
            return Ok(());
        }
        let detail = format!(
            "re-wrapping secrets requires cluster version {needed}; finish the upgrade: peat-gateway \
             cluster upgrade"
        );
        Err(Error::new(Kind::Conflict, code::VERSION_NOT_ENABLED, detail))
    }

    async fn begin_rewrap(
        &self,
        call: &Call,
        key: String,
        rows_per_second: u32,
    ) -> Result<Reply<KeyRewrap>, Error> {
        self.check_version()?;
        let members = self.store.members(MEMBERS_TIMEOUT).await;
        let snapshot = self.store.read_linearizable(call.consistency.min_index).await?;
        let reported = query::node_keys(snapshot.reader())?;
        let without: Vec<String> = members
            .into_iter()
            .map(|member| with_keys(member, &reported))
            .filter(|(_, keys)| !keys.contains(&key))
            .map(|(member, _)| format!("{} ({})", member.name, member.node_id))
            .collect();
        if !without.is_empty() {
            let detail = format!(
                "these nodes don't have the key {key}, or haven't reported it yet: {}; configure it on every node \
                 and restart them one at a time",
                without.join(", ")
            );
            return Err(Error::new(Kind::Conflict, "key_missing", detail));
        }
        let (_, seal_domain) = sealing(&snapshot)?;
        let total = count(snapshot).await?.value.values().sum();
        let binding = key_check_binding(seal_domain);
        let key_check = self.keyring.seal_with(&key, &binding, KEY_CHECK_TEXT).await?;
        let command = BeginRewrap { key, key_check, rows_per_second, total };
        let reply = self.store.propose(call, Command::BeginRewrap(command)).await?;
        match reply.value {
            Outcome::Rewrap(value) => Ok(Reply { value, index: reply.index }),
            other => Err(unexpected(&other)),
        }
    }
}

/// Returns the name of the active key, and the seal domain.
fn sealing(snapshot: &Snapshot) -> Result<(String, [u8; 16]), Error> {
    let settings = query::settings(snapshot.reader())?.ok_or_else(|| {
        Error::new(Kind::Unavailable, "not_initialized", "the cluster is not initialized yet")
    })?;
    let name = sealed_with(&settings.key_check).ok_or_else(|| {
        Error::from(KeyError::Rejected {
            kind: "key check",
            record: "cluster".to_owned(),
            reason: "it is not an envelope".to_owned(),
        })
    })?;
    Ok((name, settings.seal_domain))
}

fn with_keys(member: NodeStatus, reported: &[NodeKeys]) -> (NodeStatus, Vec<String>) {
    let keys = reported.iter().find(|keys| keys.node == member.node_id);
    let keys = keys.map(|keys| keys.keys.clone()).unwrap_or_default();
    (member, keys)
}

/// Counts encrypted secrets by key. Runs on a blocking thread because there may be many.
async fn count(snapshot: Snapshot) -> Result<Reply<BTreeMap<String, u64>>, Error> {
    let counting = tokio::task::spawn_blocking(move || {
        let mut keys = BTreeMap::new();
        query::scan_sealed(snapshot.reader(), &[], &mut |row| {
            let key = sealed_with(&row.secret.envelope);
            *keys.entry(key.unwrap_or_else(|| "no envelope".to_owned())).or_default() += 1;
            true
        })?;
        Ok(Reply { value: keys, index: snapshot.index() })
    });
    counting.await.map_err(Error::internal)?
}
