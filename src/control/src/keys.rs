//! Use cases that show the sealing keys and move secrets to another key.

use std::collections::BTreeMap;

use peat_gateway_cluster::NodeStatus;
use peat_gateway_keys::KeyError;
use peat_gateway_keys::check::{KEY_CHECK_TEXT, key_check_binding};
use peat_gateway_keys::ring::sealed_with;
use peat_gateway_state::command::{BeginRewrap, ReportKeys};
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::{KeyRewrap, NodeKeys};
use peat_gateway_state::{Command, Outcome, query};

use super::access::{Operation, Resource, authorize};
use super::{Call, Error, Kind, Reply, Service, Snapshot, unexpected};

/// How long members may take to report their status.
const MEMBERS_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(1);
/// The default rate of a re-wrap, in secrets per second.
pub const REWRAP_ROWS_PER_SECOND_DEFAULT: u32 = 100;

/// The status of a cluster's sealing keys.
#[derive(Clone, Debug)]
pub struct KeysStatus {
    /// The name of the key that seals new secrets.
    pub sealing: String,
    /// The key to which [`Service::rotate_keys`] on this node moves.
    pub configured: String,
    /// Which keys each member can use; empty where it hasn't said so.
    pub nodes: Vec<(NodeStatus, Vec<String>)>,
    /// The newest re-wrapping.
    pub rewrap: Option<KeyRewrap>,
    /// The current failures of this node's key providers.
    pub problems: Vec<String>,
}

impl Service {
    /// Returns the known problems of this node's key providers, a sentence each. No provider is
    /// contacted.
    pub fn key_problems(&self) -> Vec<String> {
        self.keyring.problems()
    }

    /// Returns which key seals, which nodes have it, and how far a re-wrapping is.
    ///
    /// # Errors
    /// `not_initialized`.
    pub async fn keys(&self, call: &Call) -> Result<Reply<KeysStatus>, Error> {
        authorize(&call.caller, Operation::ReadKeys, Resource::Platform)?;
        let members = self.cluster.members(MEMBERS_TIMEOUT).await;
        let snapshot = self.read(call).await?;
        let reported = query::node_keys(snapshot.reader())?;
        let value = KeysStatus {
            sealing: sealing(&snapshot)?.0,
            configured: self.configured(),
            nodes: members.into_iter().map(|member| with_keys(member, &reported)).collect(),
            rewrap: query::key_rewrap(snapshot.reader())?,
            problems: self.key_problems(),
        };
        Ok(Reply { value, index: snapshot.index() })
    }

    /// Counts sealed secrets by their sealing key. Reads every sealed secret.
    ///
    /// # Errors
    /// `internal` where the state can't be read.
    pub async fn keys_in_use(&self, call: &Call) -> Result<Reply<BTreeMap<String, u64>>, Error> {
        authorize(&call.caller, Operation::ReadKeys, Resource::Platform)?;
        let snapshot = self.read(call).await?;
        count(snapshot).await
    }

    /// Makes this node's configured key the sealing key, and re-wraps every secret. If that key
    /// already seals, its provider first makes a new version. A rotation that is under way is
    /// returned unchanged.
    ///
    /// # Errors
    /// `key_missing` where a member can't use that key; `key_has_no_versions` where it seals already and has but one;
    /// `key_provider_unavailable`.
    pub async fn rotate_keys(
        &self,
        call: &Call,
        rows_per_second: u32,
    ) -> Result<Reply<KeyRewrap>, Error> {
        authorize(&call.caller, Operation::RotateKeys, Resource::Platform)?;
        let key = self.configured();
        let (seals_already, under_way) = {
            let snapshot = self.read_newest(call.consistency.min_index).await?;
            let under_way = query::key_rewrap(snapshot.reader())?
                .filter(|rewrap| rewrap.key == key && rewrap.finished_at.is_none())
                .map(|value| Reply { value, index: snapshot.index() });
            (sealing(&snapshot)?.0 == key, under_way)
        };
        if seals_already {
            // A repeated request, as after a lost answer, gets the running rotation.
            if let Some(under_way) = under_way {
                return Ok(under_way);
            }
            self.make_version(&key).await?;
        }
        self.begin_rewrap(call, key, rows_per_second).await
    }

    /// Re-wraps everything that isn't sealed with the newest version of the key that seals.
    ///
    /// # Errors
    /// `key_provider_unavailable`.
    pub async fn rewrap_keys(
        &self,
        call: &Call,
        rows_per_second: u32,
    ) -> Result<Reply<KeyRewrap>, Error> {
        authorize(&call.caller, Operation::RotateKeys, Resource::Platform)?;
        let (key, _) = sealing(&self.read_newest(call.consistency.min_index).await?)?;
        self.begin_rewrap(call, key, rows_per_second).await
    }

    /// The key that this node's configuration would seal with.
    fn configured(&self) -> String {
        self.keyring.key_names().into_iter().next().unwrap_or_default()
    }

    async fn make_version(&self, key: &str) -> Result<(), Error> {
        if key.starts_with("vault:") {
            return Ok(self.keyring.rotate(key).await?);
        }
        let how = match key.split(':').next() {
            Some("local") => {
                "give every node the new key as PEAT_KEK and this one as PEAT_KEK_PREVIOUS"
            }
            Some("aws-kms") => {
                "AWS rotates its material by itself; for another key give every node its ARN as \
                 PEAT_KMS_KEY_ARN and this one as PEAT_KMS_KEY_ARN_PREVIOUS"
            }
            _ => "give every node a key, and PEAT_KEY_ACCEPT_PLAINTEXT=true",
        };
        let detail =
            format!("the cluster seals with {key} already, and it has but one version: {how}");
        Err(Error::new(Kind::Conflict, "key_has_no_versions", detail))
    }

    /// Refuses while the cluster's version is too old for nodes to report their keys.
    fn check_version(&self) -> Result<(), Error> {
        let report = ReportKeys { node: self.cluster.node_id(), keys: Vec::new() };
        let needed = Command::ReportKeys(report).minimum_version();
        if needed <= self.cluster.cluster_version() {
            return Ok(());
        }
        let detail = format!(
            "moving secrets to another key needs cluster version {needed}; finish the upgrade: peat-gateway \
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
        let members = self.cluster.members(MEMBERS_TIMEOUT).await;
        let snapshot = self.read_newest(call.consistency.min_index).await?;
        let reported = query::node_keys(snapshot.reader())?;
        let without: Vec<String> = members
            .into_iter()
            .map(|member| with_keys(member, &reported))
            .filter(|(_, keys)| !keys.contains(&key))
            .map(|(member, _)| format!("{} ({})", member.name, member.node_id))
            .collect();
        if !without.is_empty() {
            let detail = format!(
                "these nodes don't have the key {key}, or haven't said so yet: {}; configure it on every node \
                 and restart them, one after another",
                without.join(", ")
            );
            return Err(Error::new(Kind::Conflict, "key_missing", detail));
        }
        let (_, seal_domain) = sealing(&snapshot)?;
        let total = count(snapshot).await?.value.values().sum();
        let binding = key_check_binding(seal_domain);
        let key_check = self.keyring.seal_with(&key, &binding, KEY_CHECK_TEXT).await?;
        let command = BeginRewrap { key, key_check, rows_per_second, total };
        let reply = self.propose(call, Command::BeginRewrap(command)).await?;
        match reply.value {
            Outcome::Rewrap(value) => Ok(Reply { value, index: reply.index }),
            other => Err(unexpected(&other)),
        }
    }
}

/// The name of the key that seals, and the seal domain.
fn sealing(snapshot: &Snapshot) -> Result<(String, [u8; 16]), Error> {
    let settings = query::settings(snapshot.reader())?.ok_or_else(|| {
        Error::new(Kind::Unavailable, "not_initialized", "the cluster is not initialized yet")
    })?;
    let name = sealed_with(&settings.key_check).ok_or_else(|| {
        Error::from(KeyError::Refused {
            kind: "key check",
            record: "cluster".to_owned(),
            reason: "it is no envelope".to_owned(),
        })
    })?;
    Ok((name, settings.seal_domain))
}

fn with_keys(member: NodeStatus, reported: &[NodeKeys]) -> (NodeStatus, Vec<String>) {
    let keys = reported.iter().find(|keys| keys.node == member.node_id);
    let keys = keys.map(|keys| keys.keys.clone()).unwrap_or_default();
    (member, keys)
}

/// Counts sealed secrets by key; on a thread of its own, since there may be many.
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
