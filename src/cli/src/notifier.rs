//! `notifier` and `problems`: what is wrong, and the webhooks that are told about it.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use peat_gateway_api_types::query::ScopeQuery;
use peat_gateway_api_types::{NotifierBody, NotifierView, OpenProblem, SecretText};
use peat_gateway_client::requests;
use peat_gateway_config::Process;
use serde_json::{Value, json};

use super::amount::{format_duration, format_timestamp};
use super::durations;
use super::fields::{columns, items};
use super::input::{from_secret_json, invalid, json_problem};
use super::kept_credentials::GivenCredentials;
use super::output::{self, Column, Format};
use super::{Connection, Context, Exit, Failure, credential_files};

/// Arguments of `notifier`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    /// Organization ID or display name [default: the context's]
    #[arg(long, global = true)]
    org: Option<String>,
    /// Manage the platform's notifiers, which are told about the cluster, its nodes and all organizations
    #[arg(long, global = true, conflicts_with = "org")]
    platform: bool,
    #[command(subcommand)]
    verb: Verb,
}

/// Arguments of `problems`.
#[derive(Args, Debug)]
pub struct ProblemsArguments {
    #[command(flatten)]
    connection: Connection,
    /// Only this organization [default: all that you can read]
    #[arg(long)]
    org: Option<String>,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// List the notifiers, with their last delivery and any failure
    List,
    /// Create a notifier, or change one; omitted options stay as they are
    Set(Set),
    /// Send a test message
    Test {
        /// Name of the notifier
        name: String,
    },
    /// Delete a notifier
    Delete {
        /// Name of the notifier
        name: String,
    },
}

#[derive(Args, Debug)]
#[command(group = clap::ArgGroup::new("address"))]
struct Set {
    /// Name of the notifier
    name: String,
    /// URL of the webhook
    #[arg(long, value_name = "URL", group = "address")]
    webhook: Option<String>,
    /// File with the URL, which keeps a secret URL out of the shell's history
    #[arg(long, value_name = "FILE", group = "address")]
    webhook_file: Option<PathBuf>,
    /// JSON file with the webhook's credentials, as for a sink; replaces all stored ones, so `{}` removes them
    #[arg(long, value_name = "FILE", requires = "address")]
    credentials_file: Option<PathBuf>,
    /// Format of the messages: signed `json`, or `slack` for Slack and Mattermost [default: json]
    #[arg(long, value_parser = ["json", "slack"], ignore_case = true)]
    format: Option<String>,
    /// How long a problem must last before it is sent, and be gone before its resolution is [default: 30s]
    #[arg(long, value_name = "DURATION", value_parser = durations::MILLISECONDS)]
    delay: Option<u64>,
    /// Send a heartbeat after this long without a message; 0s turns it off
    #[arg(long, value_name = "DURATION", value_parser = durations::MILLISECONDS)]
    heartbeat: Option<u64>,
    /// Send only the problems of the devices whose labels match, such as 'team = "harbor"'; '' sends all again
    #[arg(long, value_name = "CONDITION")]
    selector: Option<String>,
}

const COLUMNS: &[Column] = &[
    ("NAME", "/name"),
    ("WEBHOOK", "/origin"),
    ("FORMAT", "/format"),
    ("DELAY", "/delay"),
    ("HEARTBEAT", "/heartbeat"),
    ("SELECTOR", "/selector"),
    ("OPEN PROBLEMS", "/open_problems"),
    ("LAST DELIVERY", "/delivered"),
    ("FAILURE", "/failure"),
];
const PROBLEM_COLUMNS: &[Column] = columns! { OpenProblem:
    ("ORGANIZATION", org_id),
    ("NODE", node),
    ("KIND", kind),
    ("SINCE", since),
    ("PROBLEM", message),
};

/// Lists the current problems.
///
/// # Errors
/// The gateway rejects the request or is unreachable.
pub(super) async fn problems(arguments: ProblemsArguments) -> Result<(), Failure> {
    let context = arguments.connection.connect(&Process)?;
    let mut scope = ScopeQuery::default();
    if arguments.org.is_some() {
        scope.org_id = Some(context.org(arguments.org).await?);
    }
    let response = context.client.send(requests::list_problems().query(&scope)).await?;
    context.print_rows_in_full(PROBLEM_COLUMNS, items(response.json()))
}

/// Runs a subcommand of `notifier`.
///
/// # Errors
/// A file can't be read, a test message isn't acknowledged, or the gateway rejects a request or is unreachable.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let context = arguments.connection.connect(&Process)?;
    let org = if arguments.platform { None } else { Some(context.org(arguments.org).await?) };
    let client = &context.client;
    let org = org.as_deref();
    let list =
        || client.call(org.map_or_else(requests::list_cluster_notifiers, requests::list_notifiers));
    match arguments.verb {
        Verb::List => {
            let rows: Vec<Value> = list().await?.iter().map(|one| row(&context, one)).collect();
            context.print_rows_in_full(COLUMNS, &context.by_name(COLUMNS, &rows))
        }
        Verb::Set(set) => {
            let stored = list()
                .await?
                .into_iter()
                .find(|one| one.name.eq_ignore_ascii_case(set.name.trim()));
            let name = set.name.clone();
            let revision = stored.as_ref().map(|stored| stored.revision);
            let is_complete = set.credentials_file.is_some();
            let mut body = set.body(stored)?;
            // Without a URL, the gateway keeps all credentials.
            if revision.is_some() && body.url.is_some() {
                let given =
                    GivenCredentials { credentials: body.credentials.as_ref(), is_complete };
                let names = match org {
                    Some(org) => requests::get_notifier_credential_names(org, &name),
                    None => requests::get_cluster_notifier_credential_names(&name),
                };
                body.keep_credentials = given.to_keep(client, names).await?;
            }
            let request = match org {
                Some(org) => requests::set_notifier(org, name, &body),
                None => requests::set_cluster_notifier(name, &body),
            };
            let notifier = client.call(request.if_match(revision)).await?;
            let secret =
                notifier.signing_secret.iter().map(|_| ("NEW SIGNING SECRET", "/signing_secret"));
            context.print_record(
                &COLUMNS.iter().copied().chain(secret).collect::<Vec<_>>(),
                &row(&context, &notifier),
            )
        }
        Verb::Test { name } => {
            let request = org.map_or_else(
                || requests::test_cluster_notifier(&name),
                |org| requests::test_notifier(org, &name),
            );
            match client.call(request).await?.failure {
                Some(why) => Err(Failure::new(
                    Exit::Failed,
                    format!("failed to send the test message: {why}"),
                )),
                None if context.format == Format::Json => {
                    Ok(output::write(&output::json(&json!({"failure": null})))?)
                }
                None => Ok(output::write("the webhook has acknowledged the test message\n")?),
            }
        }
        Verb::Delete { name } => {
            let request = org.map_or_else(
                || requests::delete_cluster_notifier(&name),
                |org| requests::delete_notifier(org, &name),
            );
            context.execute(request).await
        }
    }
}

impl Set {
    fn body(self, stored: Option<NotifierView>) -> Result<NotifierBody, Failure> {
        let mut body = NotifierBody::default();
        let from_file = self.webhook_file.as_deref().map(credential_files::text).transpose()?;
        body.url =
            from_file.as_deref().or(self.webhook.as_ref()).map(|url| SecretText::new(url.trim()));
        if let Some(path) = &self.credentials_file {
            let json = serde_json::from_str(&credential_files::text(path)?);
            let json = json.map_err(|error| {
                invalid(format!("--credentials-file: {}", json_problem(&error)))
            })?;
            body.credentials = Some(from_secret_json("--credentials-file", json)?);
        }
        body.delay_ms = self.delay.or_else(|| Some(stored.as_ref()?.delay_ms));
        body.heartbeat_interval_ms =
            self.heartbeat.or_else(|| stored.as_ref()?.heartbeat_interval_ms);
        body.selector = self.selector.or_else(|| stored.as_ref()?.selector.clone());
        body.format = self.format.or_else(|| Some(stored?.format));
        Ok(body)
    }
}

fn row(context: &Context, notifier: &NotifierView) -> Value {
    let mut row = json!(notifier);
    if context.format == Format::Table {
        row["delay"] = json!((notifier.delay_ms > 0).then(|| format_duration(notifier.delay_ms)));
        row["heartbeat"] = json!(notifier.heartbeat_interval_ms.map(format_duration));
        row["delivered"] = json!(notifier.delivered_at.map(format_timestamp));
    }
    row
}
