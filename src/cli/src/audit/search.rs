//! `audit list`, `audit count` and `audit export`.

use clap::Args;
use clap::builder::TypedValueParser;
use peat_gateway_api_types::audit::entry::{AuditEntryView, summary};
use peat_gateway_api_types::audit::export::ExportFormat;
use peat_gateway_api_types::query::{AuditFormatQuery, AuditLimitQuery, AuditSearchQuery};
use peat_gateway_client::{Request, requests};
use peat_gateway_state::record::AuditDetail;
use serde::Deserialize as _;
use serde_json::{Value, json};

use crate::fields::{columns, field};
use crate::input::one_of;
use crate::leading::{self, FormationFilter};
use crate::newest::Pages;
use crate::output::{Column, Format};
use crate::{Context, Failure, amount, required_org, words};

/// The columns for a single entry. A list shows the first [`LISTED_COLUMNS`].
pub(super) const ENTRY_COLUMNS: &[Column] = columns! { AuditEntryView:
    ("NUMBER", number),
    ("TIME", timestamp_ms),
    ("ACTOR", actor.principal),
    ("SOURCE", actor.source),
    ("ACTION", action),
    ("TARGET", target),
    ("RESULT", result),
    ("COUNT", count),
    ("METHOD", actor.method),
    ("DETAILS", details),
    ("REQUEST", actor.request_id),
    ("PREVIOUS", previous),
    ("HASH", hash),
};
const FORMATION_HELP: &str =
    "Only entries for this formation and its certificates, tokens and documents";
const LISTED_COLUMNS: usize = 10;
/// The details whose values can contain JSON.
const JSON_DETAILS: [&str; 3] = ["destination", "settings", "when"];

#[derive(Args, Debug)]
#[command(mut_arg(leading::FIRST, leading::help(FORMATION_HELP)))]
pub(super) struct Conditions {
    #[command(flatten)]
    formation: FormationFilter,
    /// Only entries whose caller name contains this text
    #[arg(long, value_name = "NAME")]
    actor: Option<String>,
    /// Only these comma-separated actions, such as read_document,erase_document
    #[arg(long, value_name = "ACTIONS")]
    action: Option<String>,
    /// Only this target and everything under it, such as certificate/acme/field or sink/acme/NAME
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
    /// Only entries written at or after this time, such as '2026-03-01 14:30 UTC'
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
    pub(super) conditions: Box<Conditions>,
    /// Maximum number of entries to list
    #[arg(short = 'n', long, default_value_t = 50)]
    lines: usize,
}

#[derive(Args, Debug)]
pub(super) struct Count {
    #[command(flatten)]
    pub(super) conditions: Box<Conditions>,
}

#[derive(Args, Debug)]
pub(super) struct Export {
    #[command(flatten)]
    pub(super) conditions: Box<Conditions>,
    /// Export format: `jsonl` can be verified; `csv` is for spreadsheets
    #[arg(long, value_parser = export_format(), default_value = "jsonl", ignore_case = true)]
    format: ExportFormat,
}

fn export_format() -> impl TypedValueParser<Value = ExportFormat> {
    one_of([("jsonl", ExportFormat::Jsonl), ("csv", ExportFormat::Csv)])
}

impl Conditions {
    pub(super) fn formation(&self) -> Option<&str> {
        self.formation.0.as_deref()
    }

    fn query(self, org: Option<&str>) -> Result<AuditSearchQuery, Failure> {
        if self.formation.0.is_some() {
            required_org(org)?;
        }
        Ok(AuditSearchQuery {
            app_id: self.formation.0,
            actor: self.actor,
            action: self.action,
            target: self.target,
            result: self.result,
            request_id: self.request_id,
            text: self.text,
            from: self.from,
            until: self.until,
            after: self.after,
            before: None,
        })
    }
}

impl List {
    pub(super) async fn run(
        self,
        context: &Context,
        org: Option<&str>,
        list: Request<Vec<AuditEntryView>>,
    ) -> Result<(), Failure> {
        let search = self.conditions.query(org)?;
        let page = |limit, before| {
            list.clone()
                .query(&AuditSearchQuery { before, ..search.clone() })
                .query(&AuditLimitQuery { limit })
        };
        let pages =
            Pages::fetch(&context.client, self.lines, field!(AuditSearchQuery: before), page)
                .await?;
        let entries: Vec<_> = pages
            .into_rows()
            .into_iter()
            .map(|entry| prepare_for_table(context.format, entry))
            .collect();
        context.print_rows(&ENTRY_COLUMNS[..LISTED_COLUMNS], &entries)
    }
}

impl Count {
    pub(super) async fn run(self, context: &Context, org: Option<&str>) -> Result<(), Failure> {
        let mut count = 0;
        let mut search = self.conditions.query(org)?;
        loop {
            let request = org.map_or_else(requests::count_cluster_audit, requests::count_audit);
            let part = context.client.call(request.query(&search)).await?;
            count += part.count;
            search.before = part.before;
            if search.before.is_none() {
                return context.print_record(&[("COUNT", "/count")], &json!({ "count": count }));
            }
        }
    }
}

impl Export {
    pub(super) async fn run(self, context: &Context, org: Option<&str>) -> Result<(), Failure> {
        let request = (org.map_or_else(requests::export_cluster_audit, requests::export_audit))
            .query(&self.conditions.query(org)?)
            .query(&AuditFormatQuery { format: Some(self.format) });
        crate::document_query::copy_to_stdout(context.client.stream(request).await?).await
    }
}

/// Prepares an entry for table output: shows its true name as the action, and joins its details into one line.
pub(super) fn prepare_for_table(format: Format, mut entry: Value) -> Value {
    if format == Format::Table {
        let action = field!(AuditEntryView: action);
        let details = field!(AuditEntryView: details);
        if let Ok(view) = AuditEntryView::deserialize(&entry) {
            entry[action.name()] = view.operation().into();
        }
        if let Some(mut decoded) = details.decode(&entry).flatten() {
            decoded.retain(|detail| detail.name != AuditDetail::OPERATION);
            let as_json =
                decoded.iter_mut().filter(|one| JSON_DETAILS.contains(&one.name.as_str()));
            for text in as_json.flat_map(|one| one.before.iter_mut().chain([&mut one.value])) {
                *text = words::of_json_text(text);
            }
            entry[details.name()] = summary(&decoded).into();
        }
    }
    entry
}
