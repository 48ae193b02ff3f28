//! `approval`: two-person approval of dangerous actions.

use clap::{Subcommand, ValueEnum};
use peat_gateway_api_types::{ActApprovalBody, ApprovalAct, ApprovalView, TwoPersonRule};
use peat_gateway_client::requests;
use peat_gateway_config::Process;

use super::Arguments;
use crate::fields::columns;
use crate::history::Limits;
use crate::input::{invalid, one_of};
use crate::output::Column;
use crate::{Failure, required_formation};

/// The actions that apply to a sink.
const SINK_ACTIONS: [&str; 3] = ["delete-sink", "discard-dead-letters", "skip-events"];

#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Show, enable or disable the two-person rule for dangerous actions
    Rule {
        /// New state of the rule. Disabling it requires a second person's approval
        #[arg(value_parser = one_of([("on", true), ("off", false)]))]
        state: Option<bool>,
    },
    /// Request a second person's approval; once approved, perform the action yourself
    Request {
        /// Action to request approval for
        #[arg(value_enum)]
        act: Action,
        /// Formation to delete, to export credentials from, or to eject a device from
        #[arg(long)]
        formation: Option<String>,
        /// Device to eject
        #[arg(long, required_if_eq("act", "eject-node"))]
        node: Option<String>,
        /// Sink to delete, to discard dead letters of, or to skip events of: its ID or name
        #[arg(long, required_if_eq_any(SINK_ACTIONS.map(|action| ("act", action))))]
        sink: Option<String>,
        /// Change to approve, as the `approval_required` error describes it between backticks
        #[arg(long, required_if_eq("act", "change"))]
        description: Option<String>,
        #[command(flatten)]
        limits: Limits,
        /// Reason, shown to the approver and recorded in the audit log
        #[arg(long)]
        reason: String,
    },
    /// List open requests
    List,
    /// Approve another person's request
    Approve {
        /// Request ID, as shown by `approval list`
        id: String,
    },
    /// Deny a request, or withdraw your own
    Deny {
        /// Request ID, as shown by `approval list`
        id: String,
    },
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub enum Action {
    DeleteOrganization,
    ExportCredentials,
    EjectNode,
    LiftRule,
    LimitHistory,
    DeleteFormation,
    DeleteSink,
    DiscardDeadLetters,
    SkipEvents,
    Change,
}

impl Action {
    /// Returns the action together with what it applies to.
    fn with_target(
        self,
        formation: Option<&str>,
        node: Option<String>,
        sink_id: Option<String>,
        description: Option<String>,
        limits: &Limits,
    ) -> Result<ApprovalAct, Failure> {
        if limits.body().is_some() && !matches!(self, Self::LimitHistory) {
            return Err(invalid("--max-age and --max-bytes apply only to limit-history"));
        }
        let app_id = || required_formation(formation).map(str::to_owned);
        Ok(match (self, node, sink_id, description) {
            (Self::DeleteOrganization, None, None, None) => ApprovalAct::DeleteOrganization,
            (Self::ExportCredentials, None, None, None) => {
                ApprovalAct::ExportCredentials { app_id: app_id()? }
            }
            (Self::EjectNode, Some(node_id), None, None) => {
                ApprovalAct::EjectNode { app_id: app_id()?, node_id }
            }
            (Self::LiftRule, None, None, None) => ApprovalAct::LiftRule,
            (Self::LimitHistory, None, None, None) => {
                ApprovalAct::LimitHistory { retention: limits.required()? }
            }
            (Self::DeleteFormation, None, None, None) => {
                ApprovalAct::DeleteFormation { app_id: app_id()? }
            }
            (Self::DeleteSink, None, Some(sink_id), None) => ApprovalAct::DeleteSink { sink_id },
            (Self::DiscardDeadLetters, None, Some(sink_id), None) => {
                ApprovalAct::DiscardDeadLetters { sink_id }
            }
            (Self::SkipEvents, None, Some(sink_id), None) => ApprovalAct::SkipEvents { sink_id },
            (Self::Change, None, None, Some(description)) => ApprovalAct::Change { description },
            _ => {
                return Err(invalid(format!(
                    "--node applies only to eject-node, --description only to change, and --sink only to {}",
                    SINK_ACTIONS.join(", ")
                )));
            }
        })
    }
}

const RULE_COLUMNS: &[Column] = columns! { TwoPersonRule: ("TWO-PERSON RULE", enabled) };

const COLUMNS: &[Column] = columns! { ApprovalView:
    ("APPROVAL", approval_id),
    ("ACTION", description),
    ("REASON", reason),
    ("REQUESTED BY", requested_by),
    ("APPROVED BY", approved_by),
    ("EXPIRES", expires_at),
};

pub(crate) async fn run(
    Arguments { connection, org, verb }: Arguments<Verb>,
) -> Result<(), Failure> {
    let context = connection.connect(&Process)?;
    let org = &*context.org(org).await?;
    match verb {
        Verb::Rule { state } => {
            let request = match state {
                Some(enabled) => requests::set_two_person_rule(org, &TwoPersonRule { enabled }),
                None => requests::get_two_person_rule(org),
            };
            context.show(request, RULE_COLUMNS).await
        }
        Verb::Request { act, formation, node, sink, description, limits, reason } => {
            let sink_id = match sink {
                Some(sink) => Some(context.sink_id(org, &sink).await?),
                None => None,
            };
            let body = ActApprovalBody {
                act: act.with_target(formation.as_deref(), node, sink_id, description, &limits)?,
                reason,
            };
            context.show(requests::request_approval(org, &body), COLUMNS).await
        }
        Verb::List => context.list_in_order(requests::list_approvals(org), COLUMNS).await,
        Verb::Approve { id } => context.show(requests::approve_act(org, id), COLUMNS).await,
        Verb::Deny { id } => context.execute(requests::delete_approval(org, id)).await,
    }
}
