//! `api-token`: credentials for programs.

use clap::Subcommand;
use peat_gateway_api_types::query::OwnerQuery;
use peat_gateway_api_types::{ApiTokenBody, ApiTokenRotation, ApiTokenView};
use peat_gateway_client::requests;
use peat_gateway_config::Process;

use super::Arguments;
use crate::fields::{columns, field};
use crate::output::{self, Column};
use crate::{Exit, Failure, durations};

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
        #[arg(long, value_name = "TIME", value_parser = durations::DAYS)]
        valid_for: Option<u64>,
    },
    /// List API tokens, without their secrets
    List,
    /// Rotate an API token's secret and print the new secret
    Rotate {
        /// Token ID or name, as shown by `api-token list`
        id: String,
        /// How long the old secret remains valid, such as 10m or 0s; defaults to 1 hour
        #[arg(long, value_name = "TIME", value_parser = durations::MILLISECONDS)]
        overlap: Option<u64>,
        /// Lifetime of the secret, such as 30d or 12h; defaults to 90 days
        #[arg(long, value_name = "TIME", value_parser = durations::DAYS)]
        valid_for: Option<u64>,
    },
    /// Delete an API token
    Delete {
        /// Token ID or name, as shown by `api-token list`
        id: String,
    },
}

const COLUMNS: &[Column] = columns! { ApiTokenView:
    ("TOKEN", api_token_id),
    ("NAME", name),
    ("ROLE", (grant).role),
    ("FORMATION", (grant).app_id),
    ("NETWORKS", networks),
    ("EXPIRES", expires_at),
    ("LAST USED", last_used_at),
    ("SUSPENDED", suspended),
    ("CHANGED BY", (stamp).changed_by),
};

pub(crate) async fn run(
    Arguments { connection, org, verb }: Arguments<Verb>,
) -> Result<(), Failure> {
    let context = connection.connect(&Process)?;
    let org = context.optional_org(org).await?;
    let request = match verb {
        Verb::Create { name, role, formation, networks, valid_for } => {
            requests::create_api_token(&ApiTokenBody {
                name,
                role,
                org_id: context.org_of(org, formation.as_deref()).await?,
                app_id: formation,
                networks: Some(networks),
                valid_for_ms: valid_for,
            })
        }
        Verb::Rotate { id, overlap, valid_for } => requests::rotate_api_token(
            context.api_token_id(org, &id).await?,
            &ApiTokenRotation { overlap_ms: overlap, valid_for_ms: valid_for },
        ),
        Verb::List => {
            let request = requests::list_api_tokens().query(&OwnerQuery { org_id: org });
            return context.list(request, COLUMNS).await;
        }
        Verb::Delete { id } => {
            return context
                .execute(requests::delete_api_token(context.api_token_id(org, &id).await?))
                .await;
        }
    };
    let token = context.client.send(request).await?.into_json();
    let text = match (context.format, field!(ApiTokenView: secret).decode(&token).flatten()) {
        (output::Format::Table, Some(secret)) => format!("{secret}\n"),
        (_, Some(_)) => output::json(&token),
        (_, None) => {
            let id = field!(ApiTokenView: api_token_id).text(&token);
            let message = format!(
                "the response with the secret was lost; to get a new secret, run: api-token rotate {id}"
            );
            return Err(Failure::new(Exit::Failed, message));
        }
    };
    Ok(output::write(&text)?)
}
