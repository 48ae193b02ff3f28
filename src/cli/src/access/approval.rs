//! `approval`: two-person approval of dangerous actions.

use clap::Subcommand;
use peat_gateway_config::Process;
use reqwest::Method;
use serde_json::json;

use super::Arguments;
use crate::output::{self, Column};
use crate::{Call, Failure, required_formation, required_org};

#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Show, enable or disable the two-person rule for dangerous actions
    Rule {
        /// New state of the rule. Disabling it requires a second person's approval
        #[arg(value_parser = ["on", "off"])]
        state: Option<String>,
    },
    /// Request a second person's approval; once approved, perform the action yourself
    Request {
        /// Action to request approval for
        #[arg(value_parser = ["delete-organization", "export-credentials", "eject-node", "lift-rule"])]
        act: String,
        /// Formation to export credentials from, or to eject a device from
        #[arg(long)]
        formation: Option<String>,
        /// Device to eject
        #[arg(long, required_if_eq("act", "eject-node"))]
        node: Option<String>,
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

const COLUMNS: &[Column] = &[
    ("APPROVAL", "/approval_id"),
    ("ACTION", "/description"),
    ("REASON", "/reason"),
    ("REQUESTED BY", "/requested_by"),
    ("APPROVED BY", "/approved_by"),
    ("EXPIRES", "/expires_at"),
];

pub(crate) async fn run(
    Arguments { connection, org, verb }: Arguments<Verb>,
) -> Result<(), Failure> {
    let session = connection.open(&Process)?;
    let org = required_org(org.as_deref())?;
    let text = match verb {
        Verb::Rule { state } => {
            let path = ["orgs", org, "two-person-rule"];
            let call = match state {
                Some(state) => {
                    Call::new(Method::PUT, &path).body(json!({ "enabled": state == "on" }))
                }
                None => Call::get(&path),
            };
            session
                .record(&[("TWO-PERSON RULE", "/enabled")], &session.client.call(call).await?.body)
        }
        Verb::Request { act, formation, node, reason } => {
            let mut body = json!({ "act": { "kind": act.replace('-', "_") }, "reason": reason });
            if matches!(act.as_str(), "export-credentials" | "eject-node") {
                body["act"]["app_id"] = required_formation(formation.as_deref())?.into();
            }
            if let Some(node) = node {
                body["act"]["node_id"] = node.into();
            }
            let call = Call::new(Method::POST, &["orgs", org, "approvals"]).body(body);
            session.record(COLUMNS, &session.client.call(call).await?.body)
        }
        Verb::List => session
            .rows(COLUMNS, &session.client.page(Call::get(&["orgs", org, "approvals"])).await?.0),
        Verb::Approve { id } => {
            let call = Call::new(Method::POST, &["orgs", org, "approvals", &id, "approve"]);
            session.record(COLUMNS, &session.client.call(call).await?.body)
        }
        Verb::Deny { id } => {
            session
                .client
                .call(Call::new(Method::DELETE, &["orgs", org, "approvals", &id]))
                .await?;
            String::new()
        }
    };
    Ok(output::write(&text)?)
}
