//! `token`: the tokens that devices use to enroll.

use std::io::{self, IsTerminal as _};

use clap::{Args, Subcommand};
use peat_gateway_api_types::{TokenBody, TokenView};
use peat_gateway_client::requests;
use peat_gateway_config::duration::Unit;
use peat_gateway_config::{Process, duration};
use peat_gateway_host::clock::unix_ms;
use serde_json::Value;

use super::fields::{columns, field};
use super::grant::Grant;
use super::leading::FormationArgument;
use super::output::{Column, Format};
use super::{Connection, Context, Exit, Failure, output};

/// Arguments of `token`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// Organization ID or display name [default: the context's]
    #[arg(long, global = true)]
    org: Option<String>,
    #[command(subcommand)]
    verb: Verb,
}

/// The value that stands for `unlimited` and `never`, as in the API. Typed as a number, it would mean the opposite.
const NO_LIMIT: u64 = 0;

fn uses(text: &str) -> Result<u32, &'static str> {
    if text.trim().eq_ignore_ascii_case("unlimited") {
        return Ok(0);
    }
    let count = text.trim().parse().ok().filter(|count| *count > 0);
    count.ok_or("expected a number from 1, or unlimited")
}

fn lifetime(text: &str) -> Result<u64, String> {
    if text.trim().eq_ignore_ascii_case("never") {
        return Ok(NO_LIMIT);
    }
    match duration::parse_or(text, Unit::Days) {
        Ok(0) => {
            Err("the token would expire at once; for one that doesn't expire, write never"
                .to_owned())
        }
        parsed => parsed.map_err(|error| error.to_string()),
    }
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// Create a token and print its secret, which is shown only once
    Create {
        #[command(flatten)]
        formation: FormationArgument,
        /// Enroll only this node ID, and list the device now
        #[arg(long, value_name = "NODE_ID")]
        device: Option<String>,
        /// Description of the token
        #[arg(long)]
        label: String,
        /// Maximum number of devices that can enroll with the token, or unlimited
        #[arg(long, value_name = "COUNT", value_parser = uses, default_value = "1")]
        uses: u32,
        /// Token lifetime, such as 30d or 12h, or never
        #[arg(long, value_name = "TIME", value_parser = lifetime, default_value = "7d")]
        expires_in: u64,
        /// Print the join string for `mesh-node --join` instead: the secret with the gateway's identity and addresses
        #[arg(long)]
        join: bool,
        #[command(flatten)]
        grant: Grant,
    },
    /// List a formation's tokens
    List {
        #[command(flatten)]
        formation: FormationArgument,
    },
    /// Show a token, without its secret
    Get(Target),
    /// Revoke a token, so that no more devices can enroll with it
    Revoke(Target),
    /// Delete a token
    Delete(Target),
}

#[derive(Args, Debug)]
struct Target {
    /// Token ID or label
    #[arg(value_name = "TOKEN")]
    id: String,
    /// Look for the token only in this formation
    #[arg(long)]
    formation: Option<String>,
}

impl Target {
    async fn id(self, context: &Context, org: &str) -> Result<String, Failure> {
        context.token_id(org, self.formation, &self.id).await
    }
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
    let org = &*context.org(arguments.org).await?;
    match arguments.verb {
        Verb::Create { formation, device, label, uses, expires_in, join, grant } => {
            let body = TokenBody {
                node_id: device,
                app_id: formation.id(),
                label,
                max_uses: Some(uses),
                expires_at: Some(match expires_in {
                    NO_LIMIT => 0,
                    ms => unix_ms().saturating_add(ms),
                }),
                tier: grant.tier,
                permissions: grant.permission_bits(),
                certificate_validity_ms: grant.valid_for,
            };
            let created =
                context.client.send(requests::create_token(org, &body)).await?.into_json();
            Ok(output::write(&created_text(&created, context.format, join)?)?)
        }
        Verb::List { formation } => {
            context.list(requests::list_tokens(org, formation.id()), COLUMNS).await
        }
        Verb::Delete(target) => {
            context.execute(requests::delete_token(org, target.id(&context, org).await?)).await
        }
        Verb::Get(target) => {
            context.show(requests::get_token(org, target.id(&context, org).await?), COLUMNS).await
        }
        Verb::Revoke(target) => {
            context
                .show(requests::revoke_token(org, target.id(&context, org).await?), COLUMNS)
                .await
        }
    }
}

/// Formats a new token. Scripts get exactly one secret; a person also gets the command that uses it.
fn created_text(created: &Value, format: Format, wants_join: bool) -> Result<String, Failure> {
    let token = field!(TokenView: token).decode(created).flatten();
    let Some(token) = token.filter(|_| matches!(format, Format::Table)) else {
        return Ok(output::json(created));
    };
    match field!(TokenView: join).decode(created).flatten() {
        Some(join) if wants_join => Ok(format!("{join}\n")),
        Some(join) if io::stdout().is_terminal() => Ok(format!(
            "{token}\n\nTo connect a simulated device, run:\n  peat-gateway mesh-node --name unit-1 --join {join}\n"
        )),
        None if wants_join => {
            let id = field!(TokenView: token_id).text(created);
            let message = format!(
                "created token {id}, but the gateway returned no join string: it runs an older version, the \
                 formation has no address (see `formation get`), or its key provider is unavailable; revoke the \
                 token and try again"
            );
            Err(Failure::new(Exit::Failed, message))
        }
        _ => Ok(format!("{token}\n")),
    }
}
