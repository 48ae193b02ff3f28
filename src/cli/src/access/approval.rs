//! `approval`: a second person's consent to what is dangerous.

use clap::Subcommand;
use peat_gateway_config::Process;
use reqwest::Method;
use serde_json::json;

use super::Arguments;
use crate::output::{self, Column};
use crate::{Call, Failure, required_formation, required_org};

#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Show whether dangerous acts take two people, or switch the rule on or off
    Rule {
        /// The rule's new state. Switching it off takes two people
        #[arg(value_parser = ["on", "off"])]
        state: Option<String>,
    },
    /// Ask for a second person's consent; do the act yourself once it is approved
    Request {
        /// What you want to do
        #[arg(value_parser = ["delete-organization", "export-credentials", "eject-node", "lift-rule"])]
        act: String,
        /// The formation whose credentials are shown, or whose node is ejected
        #[arg(long)]
        formation: Option<String>,
        /// The mesh node to eject
        #[arg(long, required_if_eq("act", "eject-node"))]
        node: Option<String>,
        /// The reason, for the second person and the audit log
        #[arg(long)]
        reason: String,
    },
    /// List the open requests
    List,
    /// Consent to another person's request
    Approve {
        /// The request's id, as `approval list` shows it
        id: String,
    },
    /// Deny a request, or withdraw your own
    Deny {
        /// The request's id, as `approval list` shows it
        id: String,
    },
}

const COLUMNS: &[Column] = &[
    ("APPROVAL", "/approval_id"),
    ("ACT", "/description"),
    ("REASON", "/reason"),
    ("ASKED BY", "/requested_by"),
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
            session.record(&[("TWO PEOPLE", "/enabled")], &session.client.call(call).await?.body)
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
