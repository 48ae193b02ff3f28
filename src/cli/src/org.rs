//! `org`: manages organizations and their quotas.

use clap::{Args, Subcommand};
use peat_gateway_config::Process;
use reqwest::Method;
use serde_json::{Map, json};

use super::confirm::Confirm;
use super::output::Column;
use super::overview::DryRun;
use super::{Call, Connection, Failure, Format, Session, amount, output};

/// Arguments of `org`.
#[derive(Args, Debug)]
pub struct Arguments {
    #[command(flatten)]
    connection: Connection,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// Create an organization
    Create {
        /// Organization ID: 1-128 letters, digits, '_' and '-'; can't be changed later
        org: String,
        /// Display name; defaults to the ID
        #[arg(long)]
        display_name: Option<String>,
    },
    /// List all organizations
    List,
    /// Show an organization's quota usage
    Usage {
        /// Organization ID
        org: String,
    },
    /// Show an organization
    Get {
        /// Organization ID
        org: String,
    },
    /// Update an organization's name or quotas; omitted settings are left unchanged
    Update {
        /// Organization ID
        org: String,
        /// Display name
        #[arg(long)]
        display_name: Option<String>,
        #[command(flatten)]
        quotas: Quotas,
        /// Fail unless the current revision matches
        #[arg(long, value_name = "REVISION")]
        if_match: Option<u64>,
    },
    /// Delete an organization with its formations, sinks, documents and journal
    Delete {
        /// Organization ID
        org: String,
        /// Fail unless the current revision matches
        #[arg(long, value_name = "REVISION")]
        if_match: Option<u64>,
        #[command(flatten)]
        dry_run: DryRun,
        #[command(flatten)]
        confirm: Confirm,
    },
}

#[derive(Args, Debug)]
struct Quotas {
    /// Maximum number of formations
    #[arg(long, value_name = "N")]
    max_formations: Option<u32>,
    /// Maximum number of valid certificates per formation
    #[arg(long, value_name = "N")]
    max_peers_per_formation: Option<u32>,
    /// Maximum number of documents per formation
    #[arg(long, value_name = "N")]
    max_documents_per_formation: Option<u32>,
    /// Maximum number of sinks
    #[arg(long, value_name = "N")]
    max_cdc_sinks: Option<u32>,
    /// Maximum number of enrollments per hour
    #[arg(long, value_name = "N")]
    max_enrollments_per_hour: Option<u32>,
    /// Maximum size of the undelivered journal, such as 512MiB or 4GiB
    #[arg(long, value_name = "SIZE", value_parser = amount::bytes)]
    max_journal_bytes: Option<u64>,
}

const COLUMNS: &[Column] = &[
    ("ORG", "/org_id"),
    ("NAME", "/display_name"),
    ("MAX FORMATIONS", "/quotas/max_formations"),
    ("MAX SINKS", "/quotas/max_cdc_sinks"),
    ("CREATED", "/created_at"),
    ("REVISION", "/revision"),
];

/// Runs the subcommand.
///
/// # Errors
/// The gateway rejects a request or is unreachable.
pub(super) async fn run(arguments: Arguments) -> Result<(), Failure> {
    let session = arguments.connection.open(&Process)?;
    let call = match arguments.verb {
        Verb::List => {
            let orgs = session.client.list(Call::get(&["orgs"])).await?;
            return Ok(output::write(&session.rows(COLUMNS, &orgs))?);
        }
        Verb::Create { org, display_name } => {
            let display_name = display_name.unwrap_or_else(|| org.clone());
            Call::new(Method::POST, &["orgs"])
                .body(json!({"org_id": org, "display_name": display_name}))
        }
        Verb::Usage { org } => return usage(&session, &org).await,
        Verb::Get { org } => Call::get(&["orgs", &org]),
        Verb::Update { org, display_name, quotas, if_match } => {
            let mut body = Map::new();
            if let Some(name) = display_name {
                body.insert("display_name".into(), name.into());
            }
            let quotas = quotas.given();
            if !quotas.is_empty() {
                body.insert("quotas".into(), quotas.into());
            }
            Call::new(Method::PATCH, &["orgs", &org]).body(body.into()).revision(if_match)
        }
        Verb::Delete { org, if_match, dry_run, confirm } => {
            let call = Call::new(Method::DELETE, &["orgs", &org]).revision(if_match);
            return dry_run.delete_confirmed(&session, call, &confirm).await;
        }
    };
    let org = session.client.call(call).await?.body;
    Ok(output::write(&session.record(COLUMNS, &org))?)
}

async fn usage(session: &Session, org: &str) -> Result<(), Failure> {
    let usage = session.client.call(Call::get(&["orgs", org, "usage"])).await?.body;
    if session.format == Format::Json {
        return Ok(output::write(&output::json(&usage))?);
    }
    let mut rows = Vec::new();
    for owner in [&usage].into_iter().chain(usage["by_formation"].as_array().into_iter().flatten())
    {
        let quotas = owner.as_object().into_iter().flatten().filter(|(_, value)| value.is_object());
        rows.extend(quotas.map(|(name, quota)| json!([name, owner["app_id"], quota])));
    }
    let columns =
        [("QUOTA", "/0"), ("FORMATION", "/1"), ("USED", "/2/used"), ("LIMIT", "/2/allowed")];
    Ok(output::write(&session.rows(&columns, &rows))?)
}

impl Quotas {
    fn given(&self) -> Map<String, serde_json::Value> {
        [
            ("max_formations", self.max_formations.map(u64::from)),
            ("max_peers_per_formation", self.max_peers_per_formation.map(u64::from)),
            ("max_documents_per_formation", self.max_documents_per_formation.map(u64::from)),
            ("max_cdc_sinks", self.max_cdc_sinks.map(u64::from)),
            ("max_enrollments_per_hour", self.max_enrollments_per_hour.map(u64::from)),
            ("max_journal_bytes", self.max_journal_bytes),
        ]
        .into_iter()
        .filter_map(|(name, value)| Some((name.to_owned(), value?.into())))
        .collect()
    }
}
