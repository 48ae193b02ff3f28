//! `document query` and `document history`: documents by their content, now or in the past.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Write as _};

use clap::Args;
use peat_gateway_api_types::invisible_chars::replace_invisible;
use peat_gateway_api_types::query::{
    AsOfQuery, ContentQuery, PageQuery, QueryFormatQuery, VersionsQuery,
};
use peat_gateway_api_types::{ObservedVersion, natural_key};
use peat_gateway_client::requests;
use serde_json::{Value, json};

use super::device_time::{self, ClockOption};
use super::leading::FormationArgument;
use super::newest::{PAGE_ITEMS_MAX, note_cut_short};
use super::output::{self, Column, Format};
use super::{Context, Failure, amount};

const INCOMPLETE: &str = "warning: matches may be missing, because some documents can't be decoded, or their versions \
                          of that time weren't kept; see `formation policy update --keep-versions`";
/// The filter of a query without conditions. Devices publish their certificates as documents, which would come first.
const DEFAULT_FILTER: &str = "@collection != \"certificates\"";

/// Arguments of `document query`.
#[derive(Args, Debug)]
pub(super) struct Query {
    #[command(flatten)]
    app: FormationArgument,
    /// Only this collection. A query without any condition leaves out `certificates`, which holds devices' certificates
    #[arg(long, value_name = "NAME")]
    collection: Option<String>,
    /// Only keys with this prefix; with --collection, only IDs with this prefix
    #[arg(long, value_name = "TEXT")]
    prefix: Option<String>,
    /// Condition on fields, such as 'battery < 20 and status = "active"'; the operators are =, !=, <, <=, >, >=,
    /// co (contains), sw (starts with), ew (ends with) and pr (present)
    #[arg(long, visible_alias = "where", value_name = "CONDITION", value_parser = amount::filter)]
    filter: Option<String>,
    /// Only documents of the devices whose labels match, such as 'team = "north"'
    #[arg(long, value_name = "CONDITION")]
    selector: Option<String>,
    /// Only documents whose key or values contain each of these words
    #[arg(long, value_name = "WORDS")]
    text: Option<String>,
    /// Only documents with a position in this box, in degrees
    #[arg(long, value_name = "WEST,SOUTH,EAST,NORTH", allow_hyphen_values = true)]
    bbox: Option<String>,
    /// Comma-separated dotted paths to show instead of the whole content
    #[arg(long, value_name = "PATHS")]
    fields: Option<String>,
    /// Comma-separated fields to sort by, each with a leading `-` for descending order [default: the key]
    #[arg(long, value_name = "PATHS", allow_hyphen_values = true)]
    sort: Option<String>,
    /// Query the documents as of this time, such as '2026-03-01 14:30 UTC', or this long ago, such as 24h
    #[arg(long, value_name = "TIME", value_parser = amount::past)]
    at: Option<u64>,
    #[command(flatten)]
    clock: ClockOption,
    /// Maximum number of documents to list [default: all]
    #[arg(short = 'n', long, conflicts_with = "format")]
    lines: Option<usize>,
    /// Write all matches to stdout in this format
    #[arg(long, value_parser = ["csv", "ndjson", "geojson"], ignore_case = true)]
    format: Option<String>,
}

/// The options of `document history`.
#[derive(Args, Debug)]
pub(super) struct VersionOptions {
    /// Only versions that were current at this time or later, such as '2026-03-01 14:30 UTC', or 24h
    #[arg(long, value_name = "TIME", value_parser = amount::past)]
    from: Option<u64>,
    /// Only versions up to this time
    #[arg(long, value_name = "TIME", value_parser = amount::past)]
    until: Option<u64>,
    #[command(flatten)]
    clock: ClockOption,
    /// Comma-separated dotted paths to show instead of the whole content
    #[arg(long, value_name = "PATHS")]
    fields: Option<String>,
    /// Maximum number of versions to list
    #[arg(short = 'n', long, default_value_t = 50)]
    pub(super) lines: usize,
    /// Write all versions to stdout in this format, oldest first
    #[arg(long, value_parser = ["csv", "ndjson", "geojson"], ignore_case = true, conflicts_with = "lines")]
    format: Option<String>,
}

impl Query {
    pub(super) async fn run(self, context: &Context, org: &str) -> Result<(), Failure> {
        let app = self.app.id();
        let as_of = AsOfQuery::new(self.at, self.clock.clock);
        let mut query = ContentQuery::default();
        query.collection = self.collection;
        query.prefix = self.prefix;
        query.filter = self.filter;
        query.selector = self.selector;
        query.q = self.text;
        query.bbox = self.bbox;
        query.fields = self.fields;
        query.sort = self.sort;
        let conditions = [&query.collection, &query.prefix, &query.filter, &query.q, &query.bbox];
        if conditions.into_iter().all(Option::is_none) {
            query.filter = Some(DEFAULT_FILTER.to_owned());
        }
        if self.format.is_some() {
            let mut format = QueryFormatQuery::default();
            format.format = self.format;
            let request =
                requests::export_documents(org, app).query(&query).query(&as_of).query(&format);
            let export = context.client.stream(request).await?;
            if export.header("x-peat-complete") == Some("false") {
                eprintln!("{INCOMPLETE}");
            }
            let warnings =
                export.header("x-peat-warnings").and_then(|json| serde_json::from_str(json).ok());
            warn(warnings.unwrap_or_default());
            return copy_to_stdout(export).await;
        }
        let lines = self.lines.unwrap_or(usize::MAX);
        let mut rows = Vec::new();
        let mut cursor = None;
        let mut is_complete = true;
        let mut warnings = BTreeSet::new();
        while rows.len() < lines {
            let page = PageQuery { limit: Some((lines - rows.len()).min(PAGE_ITEMS_MAX)), cursor };
            let request =
                requests::query_documents(org, &app).query(&query).query(&as_of).query(&page);
            let result = context.client.call(request).await?;
            rows.extend(result.documents);
            warnings.extend(result.warnings);
            cursor = result.next_cursor;
            is_complete = is_complete && result.complete;
            if cursor.is_none() {
                break;
            }
        }
        warn(warnings);
        if cursor.is_some() {
            note_cut_short(lines);
        }
        if !is_complete {
            eprintln!("{INCOMPLETE}");
        }
        if self.at.is_some() {
            self.clock.note(rows.iter().map(|row| &row.device_time));
        }
        if query.sort.is_none() && context.format == Format::Table {
            rows.sort_by_cached_key(|row| natural_key(&row.doc_id));
        }
        print(context, ("DOCUMENT", "/doc_id"), query.fields.as_deref(), &rows)
    }
}

fn warn(warnings: BTreeSet<String>) {
    warnings.iter().for_each(|warning| eprintln!("warning: {}", replace_invisible(warning)));
}

/// The document that a command is about.
#[derive(Clone, Copy)]
pub(super) struct DocumentRef<'t> {
    pub(super) org: &'t str,
    pub(super) app: &'t str,
    pub(super) key: &'t str,
}

impl VersionOptions {
    /// Prints each version's content.
    async fn print_contents(
        self,
        context: &Context,
        target: DocumentRef<'_>,
    ) -> Result<(), Failure> {
        if self.format.is_some() {
            let mut format = QueryFormatQuery::default();
            format.format = self.format.clone();
            let request = requests::export_document_versions(target.org, target.app, target.key);
            let request = request.query(&self.query()).query(&format);
            return copy_to_stdout(context.client.stream(request).await?).await;
        }
        let mut rows = self.fetch(context, target).await?;
        rows.truncate(self.lines);
        print(context, ("FROM", "/received_from"), self.fields.as_deref(), &rows)
    }

    /// Prints what each version has changed, unless the content is asked for.
    pub(super) async fn history(
        self,
        context: &Context,
        target: DocumentRef<'_>,
    ) -> Result<(), Failure> {
        if context.format == Format::Json || self.fields.is_some() || self.format.is_some() {
            return self.print_contents(context, target).await;
        }
        let versions = self.fetch(context, target).await?;
        if versions.len() == 1 && self.from.is_none() && self.until.is_none() {
            eprintln!(
                "no earlier version is known; a latest-only document needs `formation policy update --keep-versions`"
            );
        }
        let contents = Vec::from_iter(
            versions.iter().map(|one| serde_json::from_str(one.content.get()).unwrap_or_default()),
        );
        let rows = versions.iter().take(self.lines).enumerate().map(|(at, version)| {
            let changed = difference(contents.get(at + 1).unwrap_or(&Value::Null), &contents[at]);
            let mut row = summary(version);
            row["changed"] = changed.into();
            row
        });
        let mut columns = time_columns(&versions);
        columns.extend([("FROM", "/received_from"), ("CHANGED", "/changed")]);
        context.print_rows(&columns, &rows.collect::<Vec<Value>>())
    }

    fn query(&self) -> VersionsQuery {
        let mut query = VersionsQuery::default();
        query.from = self.from;
        query.until = self.until;
        query.clock = self.clock.clock;
        query.fields = self.fields.clone();
        query
    }

    /// Returns the versions to list and, if there is one, the version before them.
    async fn fetch(
        &self,
        context: &Context,
        DocumentRef { org, app, key }: DocumentRef<'_>,
    ) -> Result<Vec<ObservedVersion>, Failure> {
        let lines = self.lines.saturating_add(1);
        let query = self.query();
        let mut rows = Vec::new();
        let mut cursor = None;
        while rows.len() < lines {
            let page = PageQuery { limit: Some((lines - rows.len()).min(PAGE_ITEMS_MAX)), cursor };
            let request =
                requests::list_document_versions(org, app, key).query(&query).query(&page);
            let response = match context.client.send(request).await {
                Err(error) if !rows.is_empty() && error.code() == Some("history_too_long") => {
                    eprintln!("warning: earlier versions are missing: {error}");
                    break;
                }
                response => response?,
            };
            rows.extend(response.decode()?);
            cursor = response.next_parameter("cursor");
            if cursor.is_none() {
                break;
            }
        }
        self.clock.note(rows.iter().map(|row: &ObservedVersion| &row.device_time));
        if rows.len() > self.lines {
            note_cut_short(self.lines);
        }
        Ok(rows)
    }
}

/// Lists the fields in which a version differs from its predecessor. Null is a deleted or an unknown version.
fn difference(old: &Value, new: &Value) -> String {
    fn add<'v>(all: &mut BTreeMap<String, &'v Value>, path: &str, value: &'v Value) {
        match value.as_object().filter(|members| !members.is_empty()) {
            Some(members) => members.iter().for_each(|(name, inner)| {
                add(
                    all,
                    &if path.is_empty() { name.clone() } else { format!("{path}.{name}") },
                    inner,
                )
            }),
            None if path.is_empty() => {
                all.extend((!value.is_null()).then(|| ("value".to_owned(), value)))
            }
            None => drop(all.insert(path.to_owned(), value)),
        }
    }
    if new.is_null() {
        return "(deleted)".to_owned();
    }
    let mut before = BTreeMap::new();
    let mut after = BTreeMap::new();
    add(&mut before, "", old);
    add(&mut after, "", new);
    let changed = after.iter().filter(|(path, value)| before.get(*path) != Some(value));
    let removed = before.keys().filter(|path| !after.contains_key(*path));
    let all = changed
        .map(|(path, value)| format!("{path}={value}"))
        .chain(removed.map(|path| format!("{path} removed")));
    all.collect::<Vec<_>>().join(", ")
}

/// Copies a download to stdout.
pub(super) async fn copy_to_stdout(mut stream: peat_gateway_client::Stream) -> Result<(), Failure> {
    while let Some(chunk) = stream.chunk().await? {
        match io::stdout().write_all(&chunk) {
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => return Ok(()),
            written => written?,
        }
    }
    Ok(io::stdout().flush()?)
}

/// Prints versions with a column for each chosen field, or else one for the content.
fn print(
    context: &Context,
    first: Column,
    fields: Option<&str>,
    rows: &[ObservedVersion],
) -> Result<(), Failure> {
    if context.format == Format::Json {
        // The content is copied as text, so that its numbers keep all their digits.
        return Ok(output::write(&format!(
            "{}\n",
            serde_json::to_string_pretty(rows).map_err(io::Error::other)?
        ))?);
    }
    let paths =
        fields.unwrap_or_default().split(',').map(str::trim).filter(|path| !path.is_empty());
    // Columns are static, and the process ends after this table.
    let column = |path: &str| -> Column {
        (
            path.to_uppercase().leak(),
            format!("/content/{}", path.replace('~', "~0").replace('/', "~1")).leak(),
        )
    };
    let chosen: Vec<Column> = paths.map(column).collect();
    let is_whole = chosen.is_empty();
    let mut columns = [vec![first], time_columns(rows), chosen].concat();
    columns.extend(is_whole.then_some(("CONTENT", "/content")));
    let row = |version: &ObservedVersion| {
        let content = if is_whole {
            json!(version.content.get())
        } else {
            serde_json::from_str(version.content.get()).unwrap_or_default()
        };
        let mut row = summary(version);
        row["content"] = content;
        row
    };
    context.print_rows(&columns, &rows.iter().map(row).collect::<Vec<Value>>())
}

/// Returns the cells that describe a version.
fn summary(version: &ObservedVersion) -> Value {
    let ObservedVersion { doc_id, last_modified, received_from, .. } = version;
    let device_time = version.device_time.as_ref().map(device_time::cell);
    json!({"doc_id": doc_id, "last_modified": last_modified, "device_time": device_time, "received_from": received_from})
}

/// Returns the columns of the versions' times. The device's is left out if no device has reported any.
fn time_columns(versions: &[ObservedVersion]) -> Vec<Column> {
    let is_reported =
        versions.iter().flat_map(|one| &one.device_time).any(device_time::is_reported);
    let device = is_reported.then_some(("DEVICE TIME", "/device_time"));
    device.into_iter().chain([("OBSERVED", "/last_modified")]).collect()
}
