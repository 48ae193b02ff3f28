//! API types for the two-person rule and its approvals.

use peat_gateway_state::record::{Approval, GuardedAction};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::HistoryRetentionBody;

/// An organization's two-person rule: whether dangerous actions require a second person's approval.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TwoPersonRule {
    /// Whether deleting the organization, exporting mesh credentials, ejecting a device and limiting document
    /// history require approval.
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
    /// Unix time in ms at which the request expires if unused.
    pub expires_at: u64,
}

impl From<Approval> for ApprovalView {
    fn from(approval: Approval) -> Self {
        let (expires_at, description) = (approval.expires_at(), approval.act.to_string());
        let Approval { id, act, reason, requested_by, requested_at, approved_by } = approval;
        let act = match act {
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
        };
        Self {
            approval_id: id.id,
            act,
            description,
            reason,
            requested_by,
            requested_at,
            approved_by,
            expires_at,
        }
    }
}
