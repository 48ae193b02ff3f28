//! API types for encryption keys and rewraps.

use peat_gateway_state::record::KeyRewrap;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The maximum number of secrets that a rewrap examines per second, unless the request specifies one.
pub const REWRAP_ROWS_PER_SECOND_DEFAULT: u32 = 100;

/// The keys that encrypt secrets. A key name consists of the provider and the key's ID at that provider,
/// and reveals no key material.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct KeysView {
    /// The name of the key that the cluster uses to encrypt new secrets.
    pub sealing: String,
    /// The name of the encryption key in the responding node's configuration.
    pub configured: String,
    /// The keys that each member has reported.
    pub nodes: Vec<NodeKeysView>,
    /// The most recent rewrap of all secrets; null if there has been none.
    pub rewrap: Option<RewrapView>,
    /// Problems with the responding node's key providers.
    pub problems: Vec<String>,
}

/// The keys that a member can use.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct NodeKeysView {
    /// The member's node ID.
    pub node_id: String,
    /// The member's configured name.
    pub name: String,
    /// The member's keys; the first is its configured encryption key. Empty until the member has
    /// reported its keys.
    pub keys: Vec<String>,
}

/// The phase of a rewrap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum RewrapState {
    /// The leader is rewrapping all secrets.
    Rewrapping,
    /// The leader waits for late writes, then scans all secrets again.
    Checking,
    /// The rewrap has finished. Only the secrets counted in `failed` still need an old key.
    Finished,
}

/// The progress of a rewrap, which migrates all encrypted secrets to one key.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct RewrapView {
    /// The name of the target key.
    pub key: String,
    /// The current phase of the rewrap.
    pub state: RewrapState,
    /// The number of encrypted secrets when the rewrap started.
    pub total: u64,
    /// The number of secrets that the current pass has examined.
    pub looked_at: u64,
    /// The number of secrets that were rewrapped, in all passes.
    pub rewrapped: u64,
    /// The number of secrets that the current pass has failed to rewrap so far. These secrets still
    /// need their old key.
    pub failed: u64,
    /// Why the first failed secret can't be rewrapped; null if none failed.
    pub failure: Option<String>,
    /// The maximum number of secrets examined per second.
    pub rows_per_second: u32,
    /// Unix time in ms at which the rewrap started.
    pub began_at: u64,
    /// Unix time in ms at which the rewrap finished; null while it runs.
    pub finished_at: Option<u64>,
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

/// The rate limit of a rewrap or a key rotation.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct RewrapOrder {
    /// The maximum number of secrets examined per second: 1 to 10000.
    pub rows_per_second: u32,
}

impl Default for RewrapOrder {
    fn default() -> Self {
        Self { rows_per_second: REWRAP_ROWS_PER_SECOND_DEFAULT }
    }
}
