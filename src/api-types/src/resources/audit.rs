//! API types for an audit chain's status, verification, counts and forwarding.

use peat_gateway_state::query::{AuditFault, AuditVerdict};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::is_default;
use super::secrets::redacted_debug;
use crate::{Credentials, SinkType};

/// The first and last entries of an audit chain, and how far the chain is signed.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ChainStatusView {
    /// The audit chain's name: the organization's ID, or `cluster`.
    pub chain: String,
    /// The lowest entry number that the caller can read. Earlier entries belong to a deleted
    /// organization with the same ID.
    pub first: u64,
    /// Number of the newest entry.
    pub last: u64,
    /// Hash of the newest entry, in hexadecimal.
    pub head: String,
    /// The number of the last entry that the newest checkpoint covers; null without a checkpoint.
    pub signed_through: Option<u64>,
    /// Unix time in ms of the newest checkpoint; null without a checkpoint.
    pub signed_at: Option<u64>,
    /// The Ed25519 public key that verifies the newest checkpoint, in hexadecimal; null without a
    /// checkpoint.
    pub public_key: Option<String>,
    /// The actions that entries are stored under.
    pub actions: Vec<AuditActionView>,
    /// Everything that `action` can search for: those actions, and the operations that an entry's details name.
    #[serde(default)]
    pub operations: Vec<String>,
}

/// An audit action supported by this build.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AuditActionView {
    /// The action's name, as in an audit entry's `action`.
    #[schema(schema_with = crate::known_words::action)]
    pub action: String,
    /// The number that represents the action when an entry's hash is computed.
    pub number: u8,
}

/// The result of verifying an audit chain.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ReportView {
    /// Whether every entry is present and unmodified.
    pub intact: bool,
    /// The number of entries that passed verification, counting from the first.
    pub entries: u64,
    /// Hash of the newest entry, in hexadecimal; absent if the chain is broken. Keep a copy: rewriting
    /// the chain changes this hash.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub head: String,
    /// Number of the first entry that fails verification; absent if the chain is intact.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub broken_at: Option<u64>,
    /// What is wrong with the entry `broken_at`; absent if the chain is intact.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fault: Option<ChainFault>,
}

/// The reason that a chain failed verification.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ChainFault {
    /// An entry is missing.
    Missing,
    /// An entry doesn't reference the hash of the previous entry.
    Unlinked,
    /// An entry's hash doesn't match its content.
    Altered,
    /// The last entry doesn't match the recorded head of the chain.
    WrongHead,
}

/// The number of entries that match a search.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AuditCountView {
    /// The number of matches; a lower bound unless `exact`.
    pub count: u64,
    /// Whether all entries were scanned.
    pub exact: bool,
    /// Repeat the request with this value as `before` to count the older entries. Absent if the
    /// count is exact.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub before: Option<u64>,
}

/// The settings for forwarding an audit chain to a destination.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ForwardingBody {
    /// The destination, in the same format as for a sink. All types except Postgres are supported.
    pub sink_type: SinkType,
    /// The credentials for the destination, which replace all existing ones. If `signing_secret` is
    /// omitted, a webhook keeps its secret, or one is generated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials: Option<Credentials>,
    /// Whether only checkpoints are forwarded, and no other entries.
    #[serde(default, skip_serializing_if = "is_default")]
    pub checkpoints_only: bool,
    /// For the cluster's chain: also forwards the chains of all organizations.
    #[serde(default, skip_serializing_if = "is_default")]
    pub all_chains: bool,
}

/// The forwarding status of an audit chain.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
pub struct ForwardingAnswer {
    /// The forwarding settings and progress; null if the chain is not forwarded.
    pub forwarding: Option<ForwardingView>,
    /// The webhook signing secret. Returned only by the request that generated it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub signing_secret: Option<String>,
}

redacted_debug!(ForwardingAnswer { forwarding });

/// The forwarding settings and progress of an audit chain, without credentials.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ForwardingView {
    /// The destination of the entries.
    #[schema(value_type = SinkType)]
    pub sink_type: Value,
    /// Whether only checkpoints are forwarded, and no other entries.
    pub checkpoints_only: bool,
    /// Whether the chains of all organizations are forwarded too.
    pub all_chains: bool,
    /// The number of this chain's last entry that the destination has acknowledged.
    pub forwarded_through: u64,
    /// Why the last attempt failed; null after a success.
    pub failure: Option<String>,
    /// The revision of the forwarding settings, for `If-Match`.
    pub revision: u64,
}

impl From<AuditVerdict> for ReportView {
    fn from(verdict: AuditVerdict) -> Self {
        match verdict {
            AuditVerdict::Intact(head) => Self {
                intact: true,
                entries: head.number,
                head: head.hash.to_string(),
                ..Self::default()
            },
            AuditVerdict::Broken { number, fault } => Self {
                entries: number.saturating_sub(1),
                broken_at: Some(number),
                fault: Some(match fault {
                    AuditFault::Missing => ChainFault::Missing,
                    AuditFault::Unlinked => ChainFault::Unlinked,
                    AuditFault::Altered => ChainFault::Altered,
                    AuditFault::WrongHead => ChainFault::WrongHead,
                }),
                ..Self::default()
            },
        }
    }
}

/// Changes to the forwarding of an audit chain. An omitted field keeps its value.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct ForwardingPatch {
    /// A new destination. It doesn't inherit the credentials, except for a webhook's signing secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sink_type: Option<SinkType>,
    /// Credentials that replace all existing ones, except that an omitted `signing_secret` is kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials: Option<Credentials>,
    /// The names of the stored credentials to keep. The others are replaced by `credentials` or removed, except for
    /// a webhook's `signing_secret`. Credentials that the destination receives can't be kept if its
    /// address, its transport security or `ca` changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_credentials: Option<Vec<String>>,
    /// Whether only checkpoints are forwarded, and no other entries.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checkpoints_only: Option<bool>,
    /// For the cluster's chain: whether the chains of all organizations are forwarded too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub all_chains: Option<bool>,
}

redacted_debug!(ForwardingPatch { checkpoints_only, all_chains });
