//! What an error carries if the caller was denied, or lacks an approval.

use peat_gateway_state::ids::OrgId;
use peat_gateway_state::record::GuardedAction;

/// What stood between a caller and an operation.
#[derive(Debug)]
pub enum AccessFailure {
    /// The caller lacks a permission, or has presented a rejected credential.
    Denied(Denial),
    /// The two-person rule demands an approval.
    Unapproved(NeededApproval),
}

/// The details of an error that denies access. Never sent to the client.
#[derive(Clone, Debug, Default)]
pub struct Denial {
    /// The organization that the request was aimed at, as the client specified it.
    pub org: Option<String>,
    /// The formation that the request was aimed at, as the client specified it.
    pub app: Option<String>,
    /// The permission that the caller lacks.
    pub permission: Option<&'static str>,
    /// The holder of a rejected credential.
    pub holder: Option<String>,
    /// The organization that owns a rejected credential.
    pub holder_org: Option<OrgId>,
}

/// An action that needs an approval if its organization has enabled the two-person rule.
#[derive(Clone, Debug)]
pub struct NeededApproval {
    /// The organization whose rule applies; `None` for the platform, which has no rule.
    pub org_id: Option<OrgId>,
    /// The action to approve.
    pub action: GuardedAction,
    /// Whether `apply` demands the approval by itself, so that the command's origin must not demand it again.
    pub(crate) is_demanded_by_apply: bool,
}
