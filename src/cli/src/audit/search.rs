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

/// All that is shown of one entry; a list shows the first [`LISTED_COLUMNS`].
pub(super) const ENTRY_COLUMNS: &[Column] = &[
    ("NUMBER", "/number"),
    ("TIME", "/timestamp_ms"),
    ("WHO", "/actor/principal"),
    ("FROM", "/actor/source"),
    ("WHAT", "/action"),
    ("ON", "/target"),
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
    /// Only entries about this formation, its certificates, tokens and documents
    #[arg(long = "formation", value_name = "APP")]
    app_id: Option<String>,
    /// A part of the caller's name
    #[arg(long, value_name = "NAME")]
    actor: Option<String>,
    /// Actions, separated by commas, as read_document,export_credentials
    #[arg(long, value_name = "ACTIONS")]
    action: Option<String>,
    /// This target and all below, as certificate/acme/field
    #[arg(long)]
    target: Option<String>,
    /// `done`, `refused`, or a refusal's code
    #[arg(long)]
    result: Option<String>,
    /// The id of the request
    #[arg(long, value_name = "ID")]
    request_id: Option<String>,
    /// A part of the target or of a detail, such as a key or a reason
    #[arg(long)]
    text: Option<String>,
    /// Written at this time or later, as 2026-03-01 or '2026-03-01 14:30' (UTC)
    #[arg(long, value_name = "TIME", value_parser = amount::moment)]
    from: Option<u64>,
    /// Written before this time
    #[arg(long, value_name = "TIME", value_parser = amount::moment)]
    until: Option<u64>,
    /// Only entries after this one
    #[arg(long, value_name = "NUMBER")]
    after: Option<u64>,
}

#[derive(Args, Debug)]
pub(super) struct List {
    #[command(flatten)]
    conditions: Box<Conditions>,
    /// How many entries to list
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
    /// `jsonl` can be verified; `csv` is for spreadsheets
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
            entries.into_iter().map(|entry| for_people(session.format, entry)).collect();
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

/// Prepares an entry for a table: details as one line, and a download of the whole state under its own name.
pub(super) fn for_people(format: Format, mut entry: Value) -> Value {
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
