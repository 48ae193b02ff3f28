//! `token`: the tokens that devices use to enroll.

use clap::{Args, Subcommand};
use peat_gateway_api_types::{TokenBody, TokenView};
use peat_gateway_client::requests;
use peat_gateway_config::Process;
use peat_gateway_host::clock::unix_ms;

use super::fields::{columns, field};
use super::grant::Grant;
use super::output::{Column, Format};
use super::{Connection, Failure, amount, output};

/// Arguments of `token`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// Organization ID
    #[arg(long, global = true)]
    org: Option<String>,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// Create a token and print its secret, which is shown only once
    Create {
        /// Formation that the token admits devices to
        formation: String,
        /// Description of the token
        #[arg(long)]
        label: String,
        /// Maximum number of devices that can enroll with the token; unlimited by default
        #[arg(long, value_name = "COUNT")]
        uses: Option<u32>,
        /// Token lifetime, such as 7d or 12h; by default, the token is valid until revoked
        #[arg(long, value_name = "TIME", value_parser = amount::days)]
        expires_in: Option<u64>,
        #[command(flatten)]
        grant: Grant,
    },
    /// List a formation's tokens
    List {
        /// Formation ID
        formation: String,
    },
    /// Show a token, without its secret
    Get {
        /// Token ID
        #[arg(value_name = "TOKEN")]
        id: String,
    },
    /// Revoke a token, so that no more devices can enroll with it
    Revoke {
        /// Token ID
        #[arg(value_name = "TOKEN")]
        id: String,
    },
    /// Delete a token
    Delete {
        /// Token ID
        #[arg(value_name = "TOKEN")]
        id: String,
    },
}

const COLUMNS: &[Column] = columns! { TokenView:
    ("TOKEN", token_id),
    ("FORMATION", app_id),
    ("LABEL", label),
    ("USES", uses),
    ("MAX USES", max_uses),
    ("EXPIRES", expires_at),
    ("REVOKED", revoked),
    ("TIER", (rights).tier),
    ("PERMISSIONS", (rights).permissions),
    ("CREATED BY", created_by),
};

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let context = arguments.connection.connect(&Process)?;
    let org = super::required_org(arguments.org.as_deref())?;
    match arguments.verb {
        Verb::Create { formation, label, uses, expires_in, grant } => {
            let body = TokenBody {
                app_id: formation,
                label,
                max_uses: uses,
                expires_at: expires_in.map(|lifetime| unix_ms().saturating_add(lifetime)),
                tier: grant.tier,
                permissions: grant.permission_bits(),
                certificate_validity_ms: grant.valid_for,
            };
            let created =
                context.client.send(requests::create_token(org, &body)).await?.into_json();
            let text = match (context.format, field!(TokenView: token).decode(&created).flatten()) {
                (Format::Table, Some(token)) => format!("{token}\n"),
                _ => output::json(&created),
            };
            Ok(output::write(&text)?)
        }
        Verb::List { formation } => {
            context.list(requests::list_tokens(org, formation), COLUMNS).await
        }
        Verb::Delete { id } => context.execute(requests::delete_token(org, id)).await,
        Verb::Get { id } => context.show(requests::get_token(org, id), COLUMNS).await,
        Verb::Revoke { id } => context.show(requests::revoke_token(org, id), COLUMNS).await,
    }
}
