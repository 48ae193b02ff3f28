//! Commands about sealing keys: the nodes' reports of their keys, and re-wrapping under another
//! key.

use minicbor::{Decode, Encode};

use super::Fence;
use crate::ids::{AppId, Hash32, NodeId, OrgId};

/// How many secrets a re-wrapping may look at in a second.
pub const REWRAP_ROWS_PER_SECOND: std::ops::RangeInclusive<u32> = 1..=10_000;
/// How long after a re-wrapping began a write may still arrive that was sealed with the old key, ms: a node
/// seals, proposes for up to ten seconds, and the proposal travels. The last pass begins later than that.
pub const REWRAP_LATE_WRITES_MS: u64 = 15_000;

/// Says which keys a node can use. Proposed by the node itself when that has changed.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ReportKeys {
    /// The gateway node that has these keys.
    #[n(0)]
    pub node: NodeId,
    /// The keys' names; the first is the key that the node's configuration would seal with.
    #[n(1)]
    pub keys: Vec<String>,
}

/// Seals with a key from now on, and begins to re-wrap under it everything that is sealed already.
///
/// A re-wrapping that is under way ends. Refused: `invalid_settings`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct BeginRewrap {
    /// The key's name.
    #[n(0)]
    pub key: String,
    /// The cluster's key check, sealed with it: where a node reads which key to seal with.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub key_check: Vec<u8>,
    /// Most secrets that are looked at in a second.
    #[n(2)]
    pub rows_per_second: u32,
    /// The number of sealed secrets, by which progress is shown.
    #[n(3)]
    pub total: u64,
}

/// Audits the export of a mesh's credentials. The credentials are shown only after this command is
/// committed. Refused: `not_found`.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct ExportCredentials {
    /// The organisation that owns the formation.
    #[n(0)]
    pub org_id: OrgId,
    /// The formation whose credentials are shown.
    #[n(1)]
    pub app_id: AppId,
}

/// Replaces envelopes by envelopes under the new key, and advances the re-wrapping's position.
///
/// Refused with `stale_rewrap` where another re-wrapping has begun since.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RewrapSecrets {
    /// The proposer's leadership; a deposed leader's command is refused.
    #[n(0)]
    pub fence: Fence,
    /// The re-wrapping that this step belongs to, by its [`crate::record::KeyRewrap::index`].
    #[n(1)]
    pub rewrap: u64,
    /// The re-wrapped rows. A row that changed since being read is left for the next pass.
    #[n(2)]
    pub rows: Vec<RewrappedRow>,
    /// The last secret that was looked at: its space's byte and its key. Empty: the pass is at its end.
    #[cbor(n(3), with = "minicbor::bytes")]
    pub after: Vec<u8>,
    /// Secrets that were looked at since the last command.
    #[n(4)]
    pub looked_at: u32,
    /// How many of the rows that were looked at can't be re-wrapped.
    #[n(5)]
    pub failed: u32,
    /// Why the first of the failed secrets can't be re-wrapped.
    #[n(6)]
    pub failure: Option<String>,
}

/// One secret under its new key.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RewrappedRow {
    /// The byte of its space: one of [`crate::space::SEALED`].
    #[n(0)]
    pub space: u8,
    /// The row's key within its space.
    #[cbor(n(1), with = "minicbor::bytes")]
    pub key: Vec<u8>,
    /// SHA-256 of the envelope that was read.
    #[n(2)]
    pub before: Hash32,
    /// The envelope that takes its place; the record version stays.
    #[cbor(n(3), with = "minicbor::bytes")]
    pub envelope: Vec<u8>,
}
