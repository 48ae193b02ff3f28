//! Enrollment request counts and the results of admission rules.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The state of a device's enrollment request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum RequestState {
    /// The request is pending an operator's decision.
    Waiting,
    /// An operator denied the device.
    Denied,
}

/// Counts of pending and denied enrollment requests.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct InboxCounts {
    /// The number of devices that are pending approval, across all listed formations.
    pub waiting: usize,
    /// The number of denied requests that are still retained.
    pub denied: usize,
    /// The formations that have requests or the policy `Strict`.
    pub formations: Vec<FormationInbox>,
}

/// Counts of pending and denied enrollment requests in one formation.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct FormationInbox {
    /// The organization's ID.
    pub org_id: String,
    /// The formation's ID.
    pub app_id: String,
    /// The number of devices that are pending approval.
    pub waiting: usize,
    /// The number of denied requests that are still retained.
    pub denied: usize,
    /// Unix time in ms of the oldest pending request; null if there is none.
    pub oldest_requested_at: Option<u64>,
}

/// Whether the rule matches the claims, or why it doesn't.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RuleVerdict {
    /// The claims satisfy the condition.
    Matches,
    /// The claims don't satisfy the condition.
    NoMatch,
    /// The rule doesn't match, because a claim that it tests is missing or can't be compared.
    ClaimMissing,
    /// The rule is limited to another formation.
    OtherFormation,
    /// The rule is limited to another provider.
    OtherProvider,
}
