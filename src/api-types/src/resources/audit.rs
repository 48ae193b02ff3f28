//! API types for an audit chain's status, verification, counts and forwarding.

use peat_gateway_api_types::audit::entry::{action_word, actions};
use peat_gateway_cdc::sinks::SinkType;
use peat_gateway_control::audit::Chain;
use peat_gateway_control::audit::forwarding::ForwardingStatus;
use peat_gateway_control::audit::search::AuditCount;
use peat_gateway_state::audit::chain_name;
use peat_gateway_state::query::{AuditFault, AuditVerdict};
use peat_gateway_state::record::{Checkpoint, Forwarding};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::sinks::Credentials;

/// The first and last entries of an audit chain, and how far the chain is signed.
#[derive(Serialize, ToSchema)]
pub(crate) struct ChainStatusView {
    /// The audit chain's name: the organization's ID, or `cluster`.
    pub(crate) chain: String,
    /// The lowest entry number that the caller can read. Earlier entries belong to a deleted
    /// organization with the same ID.
    pub(crate) first: u64,
    /// Number of the newest entry.
    pub(crate) last: u64,
    /// Hash of the newest entry, in hexadecimal.
    pub(crate) head: String,
    /// The number of the last entry that the newest checkpoint covers; null without a checkpoint.
    pub(crate) signed_through: Option<u64>,
    /// Unix time in ms of the newest checkpoint; null without a checkpoint.
    pub(crate) signed_at: Option<u64>,
    /// The Ed25519 public key that verifies the newest checkpoint, in hexadecimal; null without a
    /// checkpoint.
    pub(crate) public_key: Option<String>,
    /// The actions that can be searched for.
    pub(crate) actions: Vec<AuditActionView>,
}

/// An audit action supported by this build.
#[derive(Serialize, ToSchema)]
pub(crate) struct AuditActionView {
    /// The action's name, as in an audit entry's `action`.
    pub(crate) action: String,
    /// The number that represents the action when an entry's hash is computed.
    pub(crate) number: u8,
}

/// The result of verifying an audit chain.
#[derive(Default, Serialize, ToSchema)]
pub(crate) struct ReportView {
    /// Whether every entry is present and unmodified.
    pub(crate) intact: bool,
    /// The number of entries that passed verification, counting from the first.
    pub(crate) entries: u64,
    /// Hash of the newest entry, in hexadecimal; absent if the chain is broken. Keep a copy: rewriting
    /// the chain changes this hash.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) head: String,
    /// Number of the first entry that fails verification; absent if the chain is intact.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) broken_at: Option<u64>,
    /// What is wrong with the entry `broken_at`; absent if the chain is intact.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) fault: Option<ChainFault>,
}

/// The reason that a chain failed verification.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ChainFault {
    Missing,
    Unlinked,
    Altered,
    WrongHead,
}

/// The number of entries that match a search.
#[derive(Serialize, ToSchema)]
pub(crate) struct AuditCountView {
    /// The number of matches; a lower bound unless `exact`.
    pub(crate) count: u64,
    /// Whether all entries were scanned.
    pub(crate) exact: bool,
    /// Repeat the request with this value as `before` to count the older entries. Absent if the
    /// count is exact.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) before: Option<u64>,
}

impl From<AuditCount> for AuditCountView {
    fn from(AuditCount { matches, before }: AuditCount) -> Self {
        Self { count: matches, exact: before.is_none(), before }
    }
}

/// The settings for forwarding an audit chain to a destination.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ForwardingBody {
    /// The destination, in the same format as for a sink. All types except Postgres are supported.
    pub(crate) sink_type: SinkType,
    /// The credentials for the destination, which replace all existing ones. If `signing_secret` is
    /// omitted, a webhook keeps its secret, or one is generated.
    pub(crate) credentials: Option<Credentials>,
    /// Whether only checkpoints are forwarded, and no other entries.
    #[serde(default)]
    pub(crate) checkpoints_only: bool,
    /// For the cluster's chain: also forwards the chains of all organizations.
    #[serde(default)]
    pub(crate) all_chains: bool,
}

/// The forwarding status of an audit chain.
#[derive(Serialize, ToSchema)]
pub(crate) struct ForwardingAnswer {
    /// The forwarding settings and progress; null if the chain is not forwarded.
    pub(crate) forwarding: Option<ForwardingView>,
    /// The webhook signing secret. Returned only by the request that generated it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) signing_secret: Option<String>,
}

/// The forwarding settings and progress of an audit chain, without credentials.
#[derive(Serialize, ToSchema)]
pub(crate) struct ForwardingView {
    /// The destination of the entries.
    #[schema(value_type = SinkType)]
    pub(crate) sink_type: Value,
    /// Whether only checkpoints are forwarded, and no other entries.
    pub(crate) checkpoints_only: bool,
    /// Whether the chains of all organizations are forwarded too.
    pub(crate) all_chains: bool,
    /// The number of this chain's last entry that the destination has acknowledged.
    pub(crate) forwarded_through: u64,
    /// Why the last attempt failed; null after a success.
    pub(crate) failure: Option<String>,
    /// The revision of the forwarding settings, for `If-Match`.
    pub(crate) revision: u64,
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

impl From<(Chain, Option<Checkpoint>)> for ChainStatusView {
    fn from((chain, newest): (Chain, Option<Checkpoint>)) -> Self {
        Self {
            chain: chain_name(chain.org.as_ref()).to_owned(),
            first: chain.first,
            last: chain.head.number,
            head: chain.head.hash.to_string(),
            signed_through: newest.as_ref().map(|checkpoint| checkpoint.head.number),
            signed_at: newest.as_ref().map(|checkpoint| checkpoint.signed_at),
            public_key: newest.map(|checkpoint| checkpoint.public_key.to_string()),
            actions: actions()
                .map(|(number, action)| AuditActionView { action: action_word(action), number })
                .collect(),
        }
    }
}

impl From<ForwardingStatus> for ForwardingAnswer {
    fn from(status: ForwardingStatus) -> Self {
        Self {
            forwarding: status.forwarding.map(
                |Forwarding { settings, revision, failure, .. }| ForwardingView {
                    sink_type: SinkType::shown(&settings.sink_type),
                    checkpoints_only: settings.checkpoints_only,
                    all_chains: settings.all_chains,
                    forwarded_through: status.through,
                    failure,
                    revision,
                },
            ),
            signing_secret: status.signing_secret.map(|secret| secret.expose().to_owned()),
        }
    }
}
