//! `audit list`, `audit count` and `audit export`.

use std::io::{self, Write as _};

use clap::Args;
use peat_gateway_api_types::audit::entry::{AuditDetailView, summary};
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::of_chain;
use crate::connection::Session;
use crate::newest::newest;
use crate::output::{self, Column, Format};
use crate::{Call, Failure, amount, required_org};

/// The columns for a single entry. A list shows the first [`LISTED_COLUMNS`].
pub(super) const ENTRY_COLUMNS: &[Column] = &[
    ("NUMBER", "/number"),
    ("TIME", "/timestamp_ms"),
    ("ACTOR", "/actor/principal"),
    ("SOURCE", "/actor/source"),
    ("ACTION", "/action"),
    ("TARGET", "/target"),
    ("RESULT", "/result"),
    ("COUNT", "/count"),
    ("METHOD", "/actor/method"),
    ("DETAILS", "/details"),
    ("REQUEST", "/actor/request_id"),
    ("PREVIOUS", "/previous"),
    ("HASH", "/hash"),
];
const LISTED_COLUMNS: usize = 10;

// Each field is the API's query parameter of the same name.
#[derive(Args, Debug, Serialize)]
struct Conditions {
    /// Only entries for this formation and its certificates, tokens and documents
    #[arg(long = "formation", value_name = "APP")]
    app_id: Option<String>,
    /// Only entries whose caller name contains this text
    #[arg(long, value_name = "NAME")]
    actor: Option<String>,
    /// Only these comma-separated actions, such as read_document,export_credentials
    #[arg(long, value_name = "ACTIONS")]
    action: Option<String>,
    /// Only this target and everything under it, such as certificate/acme/field
    #[arg(long)]
    target: Option<String>,
    /// Only this result: `done`, `refused`, or an error code
    #[arg(long)]
    result: Option<String>,
    /// Only entries with this request ID
    #[arg(long, value_name = "ID")]
    request_id: Option<String>,
    /// Only entries whose target or details contain this text, such as a key or a reason
    #[arg(long)]
    text: Option<String>,
    /// Only entries written at or after this time, such as 2026-03-01 or '2026-03-01 14:30' (UTC)
    #[arg(long, value_name = "TIME", value_parser = amount::timestamp)]
    from: Option<u64>,
    /// Only entries written before this time
    #[arg(long, value_name = "TIME", value_parser = amount::timestamp)]
    until: Option<u64>,
    /// Only entries after this entry number
    #[arg(long, value_name = "NUMBER")]
    after: Option<u64>,
}

#[derive(Args, Debug)]
pub(super) struct List {
    #[command(flatten)]
    conditions: Box<Conditions>,
    /// Maximum number of entries to list
    #[arg(short = 'n', long, default_value_t = 50)]
    lines: usize,
}

#[derive(Args, Debug)]
pub(super) struct Count {
    #[command(flatten)]
    conditions: Box<Conditions>,
}

#[derive(Args, Debug)]
pub(super) struct Export {
    #[command(flatten)]
    conditions: Box<Conditions>,
    /// Export format: `jsonl` can be verified; `csv` is for spreadsheets
    #[arg(long, value_parser = ["jsonl", "csv"], default_value = "jsonl", ignore_case = true)]
    format: String,
}

impl Conditions {
    fn call(&self, org: Option<&str>, path: &[&str]) -> Result<Call, Failure> {
        if self.app_id.is_some() {
            required_org(org)?;
        }
        let mut call = of_chain(Method::GET, org, path);
        for (name, value) in json!(self).as_object().into_iter().flatten() {
            call = call.query_if(name, value.as_str()).query_if(name, value.as_u64());
        }
        Ok(call)
    }
}

impl List {
    pub(super) async fn run(
        self,
        session: &Session,
        org: Option<&str>,
        path: &[&str],
    ) -> Result<(), Failure> {
        let entries =
            newest(&session.client, self.conditions.call(org, path)?, "before", self.lines).await?;
        let entries: Vec<_> =
            entries.into_iter().map(|entry| prepare_for_table(session.format, entry)).collect();
        Ok(output::write(&session.rows(&ENTRY_COLUMNS[..LISTED_COLUMNS], &entries))?)
    }
}

impl Count {
    pub(super) async fn run(self, session: &Session, org: Option<&str>) -> Result<(), Failure> {
        let (mut count, mut before) = (0, None::<u64>);
        loop {
            let call = self.conditions.call(org, &["count"])?.query_if("before", before);
            let part = session.client.call(call).await?.body;
            count += part["count"].as_u64().unwrap_or_default();
            before = part["before"].as_u64();
            if before.is_none() {
                let total = json!({ "count": count });
                return Ok(output::write(&session.record(&[("COUNT", "/count")], &total))?);
            }
        }
    }
}

impl Export {
    pub(super) async fn run(self, session: &Session, org: Option<&str>) -> Result<(), Failure> {
        let call =
            self.conditions.call(org, &["export"])?.query("format", self.format.to_lowercase());
        let mut export = session.client.stream(call).await?;
        while let Some(chunk) = export.chunk().await? {
            match io::stdout().write_all(&chunk) {
                Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(()),
                written => written?,
            }
        }
        Ok(io::stdout().flush()?)
    }
}

/// Prepares an entry for table output: joins its details into one line, and labels a snapshot download as such.
pub(super) fn prepare_for_table(format: Format, mut entry: Value) -> Value {
    if format == Format::Table {
        if entry["action"] == "refused" && entry["result"] == "done" {
            entry["action"] = "save_snapshot".into();
        }
        if let Ok(details) = Vec::<AuditDetailView>::deserialize(&entry["details"]) {
            entry["details"] = summary(&details).into();
        }
    }
    entry
}
