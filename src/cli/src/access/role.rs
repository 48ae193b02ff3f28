//! `role`: what people and groups may do.

use clap::Subcommand;
use peat_gateway_config::Process;
use reqwest::Method;
use serde_json::json;

use super::{Arguments, listing};
use crate::output::{self, Column};
use crate::{Call, Exit, Failure};

#[derive(Subcommand, Debug)]
pub enum Verb {
    /// List the roles that there are; JSON output has their permissions too
    List,
    /// List which people and groups have which roles
    Bindings,
    /// Give a role to a person or a group
    Grant {
        /// The role, such as org-operator
        role: String,
        /// The person's name at the provider, or with --group the group's
        name: String,
        /// The identity provider: ORG:ID, or ID for one of the platform
        #[arg(long)]
        provider: String,
        /// The name is a group's
        #[arg(long)]
        group: bool,
        /// Give the role for this formation only
        #[arg(long)]
        formation: Option<String>,
        /// Only show what the role would allow
        #[arg(long)]
        dry_run: bool,
    },
    /// Take a role away
    Withdraw {
        /// The binding's id, as `role bindings` shows it
        binding: String,
    },
    /// Say whether a person may do something, and why; fails where the answer is no
    Try {
        /// The person's name at the provider
        name: String,
        /// What the person would do, such as certificate:revoke
        permission: String,
        /// The identity provider: ORG:ID, or ID for one of the platform
        #[arg(long)]
        provider: String,
        /// A group of the person; may be given several times. Without it, the groups of the newest session
        #[arg(long = "group")]
        groups: Option<Vec<String>>,
        /// The formation in which the person would act
        #[arg(long)]
        formation: Option<String>,
    },
}

const ROLES: &[Column] = &[("ROLE", "/role"), ("SCOPE", "/scope"), ("PURPOSE", "/description")];

const BINDINGS: &[Column] = &[
    ("BINDING", "/binding_id"),
    ("KIND", "/subject/kind"),
    ("NAME", "/subject/name"),
    ("PROVIDER", "/subject/provider"),
    ("ROLE", "/role"),
    ("ORG", "/org_id"),
    ("FORMATION", "/app_id"),
    ("BY", "/changed_by"),
];

pub(crate) async fn run(
    Arguments { connection, org, verb }: Arguments<Verb>,
) -> Result<(), Failure> {
    let session = connection.open(&Process)?;
    let text = match verb {
        Verb::List => session.rows(ROLES, &session.client.page(listing("roles", None)).await?.0),
        Verb::Bindings => {
            session.rows(BINDINGS, &session.client.list(listing("bindings", org.as_deref())).await?)
        }
        Verb::Grant { role, name, provider, group, formation, dry_run } => {
            let kind = if group { "group" } else { "person" };
            let body = json!({
                "subject": { "kind": kind, "provider": provider, "name": name },
                "role": role, "org_id": org, "app_id": formation, "dry_run": dry_run,
            });
            let made = session
                .client
                .call(Call::new(Method::POST, &["access", "bindings"]).body(body))
                .await?;
            session.record(&[BINDINGS, &[("MAY", "/permissions")]].concat(), &made.body)
        }
        Verb::Withdraw { binding } => {
            session
                .client
                .call(Call::new(Method::DELETE, &["access", "bindings", &binding]))
                .await?;
            String::new()
        }
        Verb::Try { name, permission, provider, groups, formation } => {
            let body = json!({
                "provider": provider, "name": name, "groups": groups,
                "permission": permission, "org_id": org, "app_id": formation,
            });
            let verdict = session
                .client
                .call(Call::new(Method::POST, &["access", "check"]).body(body))
                .await?
                .body;
            if verdict["allowed"] != true {
                let [reason, roles] =
                    ["reason", "roles"].map(|name| output::cell_whole(verdict.get(name)));
                return Err(Failure::new(
                    Exit::Failed,
                    format!("{reason}; roles that have it: {roles}"),
                ));
            }
            session.record(&[("ALLOWED", "/allowed"), ("BECAUSE", "/reason")], &verdict)
        }
    };
    Ok(output::write(&text)?)
}
