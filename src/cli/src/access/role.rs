//! `role`: permissions of users and groups.

use clap::Subcommand;
use peat_gateway_api_types::query::OwnerQuery;
use peat_gateway_api_types::{
    AccessQuestion, AccessRoleView, AccessVerdict, BindingBody, BindingSubject, BindingView,
    SubjectKind,
};
use peat_gateway_client::requests;
use peat_gateway_config::Process;

use super::Arguments;
use crate::fields::{columns, field};
use crate::output::Column;
use crate::{Exit, Failure};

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
    Revoke {
        /// Binding ID as shown by `role bindings`, or the name of a user or group that has one binding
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

const ROLES: &[Column] = columns! { AccessRoleView:
    ("ROLE", role),
    ("SCOPE", scope),
    ("DESCRIPTION", description),
};

const BINDINGS: &[Column] = columns! { BindingView:
    ("BINDING", binding_id),
    ("KIND", subject.kind),
    ("NAME", subject.name),
    ("PROVIDER", subject.provider),
    ("ROLE", (grant).role),
    ("ORG", (grant).org_id),
    ("FORMATION", (grant).app_id),
    ("CHANGED BY", (stamp).changed_by),
};

const PERMISSIONS: &[Column] = columns! { BindingView: ("PERMISSIONS", (grant).permissions) };

const VERDICT: &[Column] = columns! { AccessVerdict: ("ALLOWED", allowed), ("REASON", reason) };

pub(crate) async fn run(
    Arguments { connection, org, verb }: Arguments<Verb>,
) -> Result<(), Failure> {
    let context = connection.connect(&Process)?;
    let org = context.optional_org(org).await?;
    match verb {
        Verb::List => {
            context.check_org(org.as_deref()).await?;
            context.list_in_order(requests::list_roles(), ROLES).await
        }
        Verb::Bindings => {
            context
                .list(requests::list_bindings().query(&OwnerQuery { org_id: org }), BINDINGS)
                .await
        }
        Verb::Grant { role, name, provider, group, formation, dry_run } => {
            let provider = context.scoped_provider_id(org.as_deref(), &provider).await?;
            let kind = if group { SubjectKind::Group } else { SubjectKind::Person };
            let body = BindingBody {
                subject: BindingSubject { kind, provider, name },
                role,
                org_id: context.org_of(org, formation.as_deref()).await?,
                app_id: formation,
                dry_run: Some(dry_run),
            };
            context.show(requests::create_binding(&body), &[BINDINGS, PERMISSIONS].concat()).await
        }
        Verb::Revoke { binding } => {
            context
                .execute(requests::delete_binding(context.binding_id(org, &binding).await?))
                .await
        }
        Verb::Try { name, permission, provider, groups, formation } => {
            let body = AccessQuestion {
                provider: context.scoped_provider_id(org.as_deref(), &provider).await?,
                name,
                groups,
                permission,
                org_id: context.org_of(org, formation.as_deref()).await?,
                app_id: formation,
            };
            // The gateway also evaluates roles for a scope that doesn't exist.
            match body.org_id.as_deref().zip(body.app_id.as_deref()) {
                Some((org, formation)) => context.check_formation(org, formation).await?,
                None => context.check_org(body.org_id.as_deref()).await?,
            }
            let verdict = context.client.send(requests::check_access(&body)).await?;
            if !verdict.decode()?.allowed {
                let reason = field!(AccessVerdict: reason).text(verdict.json());
                let roles = field!(AccessVerdict: roles).text(verdict.json());
                return Err(Failure::new(
                    Exit::Failed,
                    format!("{reason}; roles with this permission: {roles}"),
                ));
            }
            context.print_record(VERDICT, verdict.json())
        }
    }
}
