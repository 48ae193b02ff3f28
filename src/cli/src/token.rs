//! `token`: the tokens that devices use to enroll.

use clap::{Args, Subcommand};
use peat_gateway_config::Process;
use peat_gateway_host::clock::unix_ms;
use reqwest::Method;
use serde_json::Value;

use super::grant::Grant;
use super::output::Column;
use super::{Call, Connection, Failure, amount, output};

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

const COLUMNS: &[Column] = &[
    ("TOKEN", "/token_id"),
    ("FORMATION", "/app_id"),
    ("LABEL", "/label"),
    ("USES", "/uses"),
    ("MAX USES", "/max_uses"),
    ("EXPIRES", "/expires_at"),
    ("REVOKED", "/revoked"),
    ("TIER", "/tier"),
    ("PERMISSIONS", "/permissions"),
    ("CREATED BY", "/created_by"),
];

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let session = arguments.connection.open(&Process)?;
    let org = super::required_org(arguments.org.as_deref())?;
    let call = match arguments.verb {
        Verb::Create { formation, label, uses, expires_in, grant } => {
            let mut body = grant.fields();
            body.insert("app_id".into(), formation.into());
            body.insert("label".into(), label.into());
            let now = unix_ms();
            let optional = [
                ("max_uses", uses.map(u64::from)),
                ("expires_at", expires_in.map(|end| now.saturating_add(end))),
            ];
            for (name, value) in optional {
                body.extend(value.map(|value| (name.to_owned(), value.into())));
            }
            let call = Call::new(Method::POST, &["orgs", org, "tokens"]).body(Value::Object(body));
            let made = session.client.call(call).await?.body;
            let text = match (session.format, made.get("token").and_then(Value::as_str)) {
                (output::Format::Table, Some(token)) => format!("{token}\n"),
                _ => output::json(&made),
            };
            return Ok(output::write(&text)?);
        }
        Verb::List { formation } => {
            let call = Call::get(&["orgs", org, "formations", &formation, "tokens"]);
            let tokens = session.client.list(call).await?;
            return Ok(output::write(&session.rows(COLUMNS, &tokens))?);
        }
        Verb::Delete { id } => {
            let call = Call::new(Method::DELETE, &["orgs", org, "tokens", &id]);
            session.client.call(call).await?;
            return Ok(());
        }
        Verb::Get { id } => Call::get(&["orgs", org, "tokens", &id]),
        Verb::Revoke { id } => Call::new(Method::POST, &["orgs", org, "tokens", &id, "revoke"]),
    };
    let token = session.client.call(call).await?.body;
    Ok(output::write(&session.record(COLUMNS, &token))?)
}
