//! The JSON of sealing keys and re-wraps.

use peat_gateway_control::keys::{KeysStatus, REWRAP_ROWS_PER_SECOND_DEFAULT};
use peat_gateway_state::record::KeyRewrap;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The keys that seal secrets. A key's name consists of its provider and its id at that provider,
/// and reveals no key material.
#[derive(Serialize, ToSchema)]
pub(crate) struct KeysView {
    /// The name of the key with which the cluster seals new secrets.
    pub(crate) sealing: String,
    /// The name of the sealing key in the answering node's configuration.
    pub(crate) configured: String,
    /// The keys that each member has reported.
    pub(crate) nodes: Vec<NodeKeysView>,
    /// The newest re-wrap of all secrets; null before the first.
    pub(crate) rewrap: Option<RewrapView>,
    /// What is wrong with the key providers of the node that answers.
    pub(crate) problems: Vec<String>,
}

/// Which keys a member can use.
#[derive(Serialize, ToSchema)]
pub(crate) struct NodeKeysView {
    /// The member's node id.
    pub(crate) node_id: String,
    /// The member's configured name.
    pub(crate) name: String,
    /// The member's keys; the first is the key that its configuration would seal with. Empty until
    /// the member has reported.
    pub(crate) keys: Vec<String>,
}

/// The phase that a re-wrap is in.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum RewrapState {
    /// The leader goes through all secrets.
    Rewrapping,
    /// The leader waits for late writes, and looks through everything once more.
    Checking,
    /// The re-wrap has ended. Only the secrets counted in `failed` still need an old key.
    Finished,
}

/// The progress of a re-wrap, which moves all sealed secrets to one key.
#[derive(Serialize, ToSchema)]
pub(crate) struct RewrapView {
    /// The name of the key that the secrets move to.
    pub(crate) key: String,
    /// The phase that a re-wrap is in.
    pub(crate) state: RewrapState,
    /// The number of sealed secrets when the move began.
    pub(crate) total: u64,
    /// The number of secrets that the current pass has examined.
    pub(crate) looked_at: u64,
    /// The number of secrets that were re-wrapped, in all passes.
    pub(crate) rewrapped: u64,
    /// The number of secrets that the current pass couldn't re-wrap so far. These secrets still
    /// need their old key.
    pub(crate) failed: u64,
    /// Why the first failed secret can't be re-wrapped; null if none failed.
    pub(crate) failure: Option<String>,
    /// The maximum number of secrets examined per second.
    pub(crate) rows_per_second: u32,
    /// Unix time in ms at which the re-wrap began.
    pub(crate) began_at: u64,
    /// Unix time in ms at which the re-wrap finished; null while it runs.
    pub(crate) finished_at: Option<u64>,
}

impl From<KeyRewrap> for RewrapView {
    fn from(rewrap: KeyRewrap) -> Self {
        let state = match (rewrap.finished_at, rewrap.pass) {
            (Some(_), _) => RewrapState::Finished,
            (None, 0 | 1) => RewrapState::Rewrapping,
            (None, _) => RewrapState::Checking,
        };
        Self {
            key: rewrap.key,
            state,
            total: rewrap.total,
            looked_at: rewrap.looked_at,
            rewrapped: rewrap.rewrapped,
            failed: rewrap.failed,
            failure: rewrap.failure,
            rows_per_second: rewrap.rows_per_second,
            began_at: rewrap.began_at,
            finished_at: rewrap.finished_at,
        }
    }
}

impl From<KeysStatus> for KeysView {
    fn from(status: KeysStatus) -> Self {
        let nodes = status.nodes.into_iter().map(|(member, keys)| NodeKeysView {
            node_id: member.node_id.to_string(),
            name: member.name,
            keys,
        });
        Self {
            sealing: status.sealing,
            configured: status.configured,
            nodes: nodes.collect(),
            rewrap: status.rewrap.map(RewrapView::from),
            problems: status.problems,
        }
    }
}

/// The rate limit of a re-wrap or a key rotation.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct RewrapOrder {
    /// The maximum number of secrets examined per second: 1 to 10000.
    pub(crate) rows_per_second: u32,
}

impl Default for RewrapOrder {
    fn default() -> Self {
        Self { rows_per_second: REWRAP_ROWS_PER_SECOND_DEFAULT }
    }
}
