//! Commands for encryption keys: reporting each node's keys, and rewrapping secrets under a new key.

use minicbor::{Decode, Encode};

use super::Fence;
use crate::ids::{AppId, Hash32, NodeId, OrgId};

/// Allowed range for the number of secrets that a rewrap scans per second.
pub const REWRAP_ROWS_PER_SECOND: std::ops::RangeInclusive<u32> = 1..=10_000;
/// How long after a rewrap starts a write encrypted with the old key can still arrive, in ms. This covers
/// encryption, up to ten seconds of proposing, and network delay. The final pass starts after this window.
pub const REWRAP_LATE_WRITES_MS: u64 = 15_000;

/// Reports which keys a node can use. The node proposes this itself whenever its keys change.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReportKeys {
    /// The gateway node that has these keys.
    #[n(0)]
    pub node: NodeId,
    /// The key names. The first is the key that the node is configured to encrypt with.
    #[n(1)]
    pub keys: Vec<String>,
}

/// Switches encryption to a key, and starts rewrapping all existing secrets under it.
///
/// Supersedes any rewrap in progress. Rejected with: `invalid_settings`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct BeginRewrap {
    /// The key's name.
    #[n(0)]
    pub key: String,
    /// The cluster's key check, encrypted with this key. Nodes read it to learn which key to encrypt with.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub key_check: Vec<u8>,
    /// Maximum number of secrets to scan per second.
    #[n(2)]
    pub rows_per_second: u32,
    /// The total number of encrypted secrets, for progress reporting.
    #[n(3)]
    pub total: u64,
}

/// Audits the export of a mesh's credentials. The credentials are shown only after this command is
/// committed. Rejected with: `not_found`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ExportCredentials {
    /// The organization that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation whose credentials are shown.
    #[n(1)]
    pub app_id: AppId,
}

/// Replaces envelopes with envelopes under the new key, and advances the rewrap's position.
///
/// Rejected with `stale_rewrap` if another rewrap has started in the meantime.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RewrapSecrets {
    /// The proposer's fencing token. Commands from a deposed leader are rejected.
    #[n(0)]
    pub fence: Fence,
    /// The rewrap that this step belongs to, by its [`crate::record::KeyRewrap::index`].
    #[n(1)]
    pub rewrap: u64,
    /// The rewrapped rows. A row that changed since being read is left for the next pass.
    #[n(2)]
    pub rows: Vec<RewrappedRow>,
    /// The last secret scanned: its key space byte followed by its key. Empty if the pass is complete.
    #[cbor(n(3), with = "minicbor::bytes")]
    pub after: Vec<u8>,
    /// Number of secrets scanned since the last command.
    #[n(4)]
    pub looked_at: u32,
    /// Number of scanned rows that could not be rewrapped.
    #[n(5)]
    pub failed: u32,
    /// The error for the first secret that could not be rewrapped.
    #[n(6)]
    pub failure: Option<String>,
}

/// One secret under its new key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RewrappedRow {
    /// The row's key space byte: one of [`crate::space::SEALED`].
    #[n(0)]
    pub space: u8,
    /// The row's key within its space.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub key: Vec<u8>,
    /// SHA-256 of the envelope that was read.
    #[n(2)]
    pub before: Hash32,
    /// The replacement envelope. The record version is unchanged.
    #[cbor(n(3), with = "minicbor::bytes")]
    pub envelope: Vec<u8>,
}
