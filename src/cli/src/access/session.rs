//! `session`: sign-in sessions.

use clap::Subcommand;
use peat_gateway_api_types::query::{MineQuery, OwnerQuery};
use peat_gateway_api_types::{HeldGrantView, OpenSessionView, SessionView};
use peat_gateway_client::requests;
use peat_gateway_config::Process;

use super::Arguments;
use crate::Failure;
use crate::confirm::Confirm;
use crate::dry_run::DryRun;
use crate::fields::{columns, field};
use crate::output::{self, Column, Format};

#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Show your identity and roles
    Show,
    /// List active sessions
    List {
        /// List only your own sessions
        #[arg(long)]
        mine: bool,
    },
    /// Revoke a session on all nodes; another person's API tokens are suspended until they sign in again
    End {
        /// Session ID as shown by `session list`, or the name of a user who has one session
        id: String,
        #[command(flatten)]
        dry_run: DryRun,
        #[command(flatten)]
        confirm: Confirm,
    },
}

const HOLDER: &[Column] = columns! { SessionView:
    ("NAME", (holder).principal),
    ("METHOD", (holder).method),
    ("GROUPS", (holder).groups),
    ("EXPIRES", expires_at),
};

const GRANTS: &[Column] = columns! { HeldGrantView:
    ("ROLE", (grant).role),
    ("ORG", (grant).org_id),
    ("FORMATION", (grant).app_id),
};

const SESSIONS: &[Column] = columns! { OpenSessionView:
    ("SESSION", session_id),
    ("NAME", (holder).principal),
    ("METHOD", (holder).method),
    ("SOURCE", source),
    ("LAST USED", last_used_at),
};

pub(crate) async fn run(
    Arguments { connection, org, verb }: Arguments<Verb>,
) -> Result<(), Failure> {
    let context = connection.connect(&Process)?;
    let org = context.optional_org(org).await?;
    match verb {
        Verb::Show => {
            context.check_org(org.as_deref()).await?;
            let session = context.client.send(requests::get_session()).await?.into_json();
            let mut text = context.record(HOLDER, &session);
            if context.format == Format::Table {
                text.push('\n');
                text.push_str(&context.rows(GRANTS, field!(SessionView: grants).items(&session)));
            }
            Ok(output::write(&text)?)
        }
        Verb::List { mine } => {
            // The caller's own sessions are listed whatever the organization.
            context.check_org(org.as_deref().filter(|_| mine)).await?;
            let request = requests::list_sessions()
                .query(&OwnerQuery { org_id: org })
                .query(&MineQuery { mine: Some(mine) });
            context.list(request, SESSIONS).await
        }
        Verb::End { id, dry_run, confirm } => {
            let request = requests::end_session(context.session_id(org, &id).await?);
            dry_run.delete(&context, request, &confirm).await.map(drop)
        }
    }
}
