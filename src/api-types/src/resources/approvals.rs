//! API types for the two-person rule and its approvals.

use peat_gateway_state::record::{Approval, GuardedAction};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::HistoryRetentionBody;

/// An organization's two-person rule: whether dangerous actions require a second person's approval.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TwoPersonRule {
    /// Whether destructive actions, exports of mesh credentials and changes that could create another approver
    /// require approval.
    pub enabled: bool,
}

/// An action that requires a second person's approval.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub enum ApprovalAct {
    /// Deleting the organization.
    DeleteOrganization,
    /// Exporting a formation's mesh credentials.
    ExportCredentials { app_id: String },
    /// Revoking a device's certificate and all certificates that the device has signed.
    EjectNode { app_id: String, node_id: String },
    /// Disabling the two-person rule.
    LiftRule,
    /// Setting exactly this history retention, if it is stricter than the current one.
    LimitHistory { retention: HistoryRetentionBody },
    /// Deleting a formation.
    DeleteFormation { app_id: String },
    /// Deleting a sink.
    DeleteSink { sink_id: String },
    /// Discarding dead letters of a sink.
    DiscardDeadLetters { sink_id: String },
    /// Moving a sink's cursor past undelivered events.
    SkipEvents { sink_id: String },
    /// Exactly one change of any other kind. Attempt the change first: the `approval_required` error has this action in
    /// `approval.act`.
    Change { description: String },
}

/// The approval that a request lacked, in an `approval_required` error.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[non_exhaustive]
pub struct RequiredApproval {
    /// The organization in which to request it.
    pub org_id: String,
    /// The action to request it for.
    pub act: ApprovalAct,
}

impl RequiredApproval {
    /// The field of a problem document that holds it.
    pub const FIELD: &str = "approval";

    /// Creates the value.
    pub fn new(org_id: String, act: ApprovalAct) -> Self {
        Self { org_id, act }
    }
}

/// A request for a second person's approval of a dangerous action.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct ActApprovalBody {
    pub act: ApprovalAct,
    /// Why the action is needed; shown to the approver and recorded in the audit log.
    pub reason: String,
}

/// An approval request. Once it is approved, the requester can perform the action once.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct ApprovalView {
    /// The ID used to approve or deny the request.
    pub approval_id: String,
    /// The organization's ID.
    #[serde(default)]
    #[schema(required = true)]
    pub org_id: String,
    pub act: ApprovalAct,
    /// A human-readable description of the action.
    pub description: String,
    /// The requester's reason for the action.
    pub reason: String,
    /// The principal that made the request and can perform the action.
    pub requested_by: String,
    /// Unix time of the request, in ms.
    pub requested_at: u64,
    /// The principal that approved the request; null while it is pending.
    pub approved_by: Option<String>,
    /// The principal that denied the request. Only `GET /approvals` lists such a request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub denied_by: Option<String>,
    /// Unix time in ms at which the request expires if unused.
    pub expires_at: u64,
}

impl From<Approval> for ApprovalView {
    fn from(approval: Approval) -> Self {
        let expires_at = approval.expires_at();
        let description = approval.act.to_string();
        let Approval {
            id, act, reason, requested_by, requested_at, approved_by, denied_by, ..
        } = approval;
        Self {
            approval_id: id.id,
            org_id: id.org.map(|org| org.to_string()).unwrap_or_default(),
            denied_by,
            act: act.into(),
            description,
            reason,
            requested_by,
            requested_at,
            approved_by,
            expires_at,
        }
    }
}

impl From<GuardedAction> for ApprovalAct {
    fn from(action: GuardedAction) -> Self {
        match action {
            GuardedAction::DeleteOrganization => ApprovalAct::DeleteOrganization,
            GuardedAction::ExportCredentials(app) => {
                ApprovalAct::ExportCredentials { app_id: app.to_string() }
            }
            GuardedAction::EjectNode { app_id, node_id } => {
                ApprovalAct::EjectNode { app_id: app_id.to_string(), node_id: node_id.to_string() }
            }
            GuardedAction::LiftRule => ApprovalAct::LiftRule,
            GuardedAction::LimitHistory(retention) => {
                ApprovalAct::LimitHistory { retention: retention.into() }
            }
            GuardedAction::DeleteFormation(app) => {
                ApprovalAct::DeleteFormation { app_id: app.to_string() }
            }
            GuardedAction::DeleteSink(sink) => {
                ApprovalAct::DeleteSink { sink_id: sink.to_string() }
            }
            GuardedAction::DiscardDeadLetters(sink) => {
                ApprovalAct::DiscardDeadLetters { sink_id: sink.to_string() }
            }
            GuardedAction::SkipEvents(sink) => {
                ApprovalAct::SkipEvents { sink_id: sink.to_string() }
            }
            GuardedAction::Change(description) => ApprovalAct::Change { description },
        }
    }
}
