//! `session`: sign-in sessions.

use clap::Subcommand;
use peat_gateway_config::Process;
use reqwest::Method;

use super::{Arguments, listing};
use crate::output::{self, Column};
use crate::{Call, Failure};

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
    /// Revoke a session on all nodes
    End {
        /// Session ID, as shown by `session list`
        id: String,
    },
}

const HOLDER: &[Column] = &[
    ("NAME", "/principal"),
    ("METHOD", "/method"),
    ("GROUPS", "/groups"),
    ("EXPIRES", "/expires_at"),
];

const GRANTS: &[Column] = &[("ROLE", "/role"), ("ORG", "/org_id"), ("FORMATION", "/app_id")];

const SESSIONS: &[Column] = &[
    ("SESSION", "/session_id"),
    ("NAME", "/principal"),
    ("METHOD", "/method"),
    ("SOURCE", "/source"),
    ("LAST USED", "/last_used_at"),
];

pub(crate) async fn run(
    Arguments { connection, org, verb }: Arguments<Verb>,
) -> Result<(), Failure> {
    let session = connection.open(&Process)?;
    let text = match verb {
        Verb::Show => {
            let own = session.client.call(Call::get(&["session"])).await?.body;
            match (session.format, own["grants"].as_array()) {
                (output::Format::Table, Some(grants)) => {
                    format!("{}\n{}", session.record(HOLDER, &own), session.rows(GRANTS, grants))
                }
                _ => output::json(&own),
            }
        }
        Verb::List { mine } => session.rows(
            SESSIONS,
            &session.client.list(listing("sessions", org.as_deref()).query("mine", mine)).await?,
        ),
        Verb::End { id } => {
            session.client.call(Call::new(Method::DELETE, &["access", "sessions", &id])).await?;
            String::new()
        }
    };
    Ok(output::write(&text)?)
}
