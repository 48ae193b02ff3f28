//! `role`: permissions of users and groups.

use clap::Subcommand;
use peat_gateway_config::Process;
use reqwest::Method;
use serde_json::json;

use super::{Arguments, listing};
use crate::output::{self, Column};
use crate::{Call, Exit, Failure};

#[derive(Subcommand, Debug)]
pub enum Verb {
    /// List the available roles; JSON output includes their permissions
    List,
    /// List the role bindings of users and groups
    Bindings,
    /// Grant a role to a user or a group
    Grant {
        /// The role, such as org-operator
        role: String,
        /// User name at the provider, or group name with --group
        name: String,
        /// Identity provider: ORG:ID, or ID for a platform provider
        #[arg(long)]
        provider: String,
        /// Treat the name as a group name
        #[arg(long)]
        group: bool,
        /// Restrict the role to this formation
        #[arg(long)]
        formation: Option<String>,
        /// Show what the role would allow without granting it
        #[arg(long)]
        dry_run: bool,
    },
    /// Revoke a role
    #[command(alias = "withdraw")]
    Revoke {
        /// Binding ID, as shown by `role bindings`
        binding: String,
    },
    /// Check whether a user has a permission, and why; fails if access is denied
    Try {
        /// User name at the provider
        name: String,
        /// Permission to check, such as certificate:revoke
        permission: String,
        /// Identity provider: ORG:ID, or ID for a platform provider
        #[arg(long)]
        provider: String,
        /// Group that the user belongs to; can be repeated. Defaults to the groups of the user's latest session
        #[arg(long = "group")]
        groups: Option<Vec<String>>,
        /// Formation in which to check the permission
        #[arg(long)]
        formation: Option<String>,
    },
}

const ROLES: &[Column] = &[("ROLE", "/role"), ("SCOPE", "/scope"), ("DESCRIPTION", "/description")];

const BINDINGS: &[Column] = &[
    ("BINDING", "/binding_id"),
    ("KIND", "/subject/kind"),
    ("NAME", "/subject/name"),
    ("PROVIDER", "/subject/provider"),
    ("ROLE", "/role"),
    ("ORG", "/org_id"),
    ("FORMATION", "/app_id"),
    ("CHANGED BY", "/changed_by"),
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
            session.record(&[BINDINGS, &[("PERMISSIONS", "/permissions")]].concat(), &made.body)
        }
        Verb::Revoke { binding } => {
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
                    ["reason", "roles"].map(|name| output::full_cell(verdict.get(name)));
                return Err(Failure::new(
                    Exit::Failed,
                    format!("{reason}; roles with this permission: {roles}"),
                ));
            }
            session.record(&[("ALLOWED", "/allowed"), ("REASON", "/reason")], &verdict)
        }
    };
    Ok(output::write(&text)?)
}
