//! `api-token`: credentials for programs.

use clap::Subcommand;
use peat_gateway_config::Process;
use reqwest::Method;
use serde_json::json;

use super::{Arguments, listing};
use crate::output::{self, Column};
use crate::{Call, Exit, Failure, amount};

#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Create an API token and print its secret, which is shown only once
    Create {
        /// Name that identifies the token in the audit log
        name: String,
        /// The token's role, such as monitor or org-operator
        #[arg(long)]
        role: String,
        /// Restrict the role to this formation
        #[arg(long)]
        formation: Option<String>,
        /// Accept the token only from this network, such as 10.0.0.0/8; can be repeated
        #[arg(long = "network", value_delimiter = ',')]
        networks: Vec<String>,
        /// Lifetime of the secret, such as 30d or 12h; defaults to 90 days
        #[arg(long, value_name = "TIME", value_parser = amount::days)]
        valid_for: Option<u64>,
    },
    /// List API tokens, without their secrets
    List,
    /// Rotate an API token's secret and print the new secret
    Rotate {
        /// Token ID, as shown by `api-token list`
        id: String,
        /// How long the old secret remains valid, such as 10m or 0s; defaults to 1 hour
        #[arg(long, value_name = "TIME", value_parser = amount::milliseconds)]
        overlap: Option<u64>,
        /// Lifetime of the secret, such as 30d or 12h; defaults to 90 days
        #[arg(long, value_name = "TIME", value_parser = amount::days)]
        valid_for: Option<u64>,
    },
    /// Delete an API token
    Delete {
        /// Token ID, as shown by `api-token list`
        id: String,
    },
}

const COLUMNS: &[Column] = &[
    ("TOKEN", "/api_token_id"),
    ("NAME", "/name"),
    ("ROLE", "/role"),
    ("FORMATION", "/app_id"),
    ("NETWORKS", "/networks"),
    ("EXPIRES", "/expires_at"),
    ("LAST USED", "/last_used_at"),
    ("CHANGED BY", "/changed_by"),
];

pub(crate) async fn run(
    Arguments { connection, org, verb }: Arguments<Verb>,
) -> Result<(), Failure> {
    let session = connection.open(&Process)?;
    let call = match verb {
        Verb::Create { name, role, formation, networks, valid_for } => {
            Call::new(Method::POST, &["access", "tokens"]).body(json!({
                "name": name, "role": role, "org_id": org, "app_id": formation,
                "networks": networks, "valid_for_ms": valid_for,
            }))
        }
        Verb::Rotate { id, overlap, valid_for } => {
            Call::new(Method::POST, &["access", "tokens", &id, "rotate"])
                .body(json!({ "overlap_ms": overlap, "valid_for_ms": valid_for }))
        }
        Verb::List => {
            let tokens = session.client.list(listing("tokens", org.as_deref())).await?;
            return Ok(output::write(&session.rows(COLUMNS, &tokens))?);
        }
        Verb::Delete { id } => {
            session.client.call(Call::new(Method::DELETE, &["access", "tokens", &id])).await?;
            return Ok(());
        }
    };
    let made = session.client.call(call).await?.body;
    let text = match (session.format, made["secret"].as_str()) {
        (output::Format::Table, Some(secret)) => format!("{secret}\n"),
        (_, Some(_)) => output::json(&made),
        (_, None) => {
            let id = output::full_cell(made.get("api_token_id"));
            let message = format!(
                "the response with the secret was lost; to get a new secret, run: api-token rotate {id}"
            );
            return Err(Failure::new(Exit::Failed, message));
        }
    };
    Ok(output::write(&text)?)
}
