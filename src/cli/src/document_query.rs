//! `document query` and `document versions`: documents by their content, now or in the past.

use std::io::{self, Write as _};

use clap::Args;
use peat_gateway_api_types::ObservedVersion;
use peat_gateway_api_types::query::{
    AsOfQuery, ContentQuery, PageQuery, QueryFormatQuery, VersionsQuery,
};
use peat_gateway_client::requests;
use serde_json::{Value, json};

use super::names::FormationArgument;
use super::output::{self, Column, Format};
use super::{Context, Failure, amount};

/// The API's maximum page size.
const PAGE_LIMIT_MAX: usize = 1000;
const INCOMPLETE: &str = "warning: matches may be missing, because some documents can't be decoded, or their versions \
                          of that time weren't kept; see `formation policy update --keep-versions`";

/// Arguments of `document query`.
#[derive(Args, Debug)]
pub(super) struct Query {
    #[command(flatten)]
    app: FormationArgument,
    /// Only this collection
    #[arg(long, value_name = "NAME")]
    collection: Option<String>,
    /// Only keys with this prefix; with --collection, only IDs with this prefix
    #[arg(long, value_name = "TEXT")]
    prefix: Option<String>,
    /// Condition on fields, such as 'battery lt 20 and status eq "active"'; the operators are eq, ne, lt, le, gt, ge,
    /// co (contains), sw (starts with), ew (ends with) and pr (present)
    #[arg(long, visible_alias = "where", value_name = "CONDITION")]
    filter: Option<String>,
    /// Only documents whose key or values contain each of these words
    #[arg(long, value_name = "WORDS")]
    text: Option<String>,
    /// Only documents with a position in this box, in degrees
    #[arg(long, value_name = "WEST,SOUTH,EAST,NORTH", allow_hyphen_values = true)]
    bbox: Option<String>,
    /// Comma-separated dotted paths to show instead of the whole content
    #[arg(long, value_name = "PATHS")]
    fields: Option<String>,
    /// Field to sort by, with a leading `-` for descending order [default: the key]
    #[arg(long, value_name = "PATH", allow_hyphen_values = true)]
    sort: Option<String>,
    /// Query the documents as of this time, such as '2026-03-01 14:30' (UTC), or this long ago, such as 24h
    #[arg(long, value_name = "TIME", value_parser = amount::past)]
    at: Option<u64>,
    /// Maximum number of documents to list [default: all]
    #[arg(short = 'n', long, conflicts_with = "format")]
    lines: Option<usize>,
    /// Write all matches to stdout in this format
    #[arg(long, value_parser = ["csv", "ndjson", "geojson"], ignore_case = true)]
    format: Option<String>,
}

/// The options of `document versions`.
#[derive(Args, Debug)]
pub(super) struct VersionOptions {
    /// Only versions that were current at this time or later, such as '2026-03-01 14:30' (UTC), or 24h
    #[arg(long, value_name = "TIME", value_parser = amount::past)]
    from: Option<u64>,
    /// Only versions that were observed by this time
    #[arg(long, value_name = "TIME", value_parser = amount::past)]
    until: Option<u64>,
    /// Comma-separated dotted paths to show instead of the whole content
    #[arg(long, value_name = "PATHS")]
    fields: Option<String>,
    /// Maximum number of versions to list
    #[arg(short = 'n', long, default_value_t = 50)]
    lines: usize,
}

impl Query {
    pub(super) async fn run(self, context: &Context, org: &str) -> Result<(), Failure> {
        let (app, as_of, mut query) =
            (self.app.id(), AsOfQuery::new(self.at), ContentQuery::default());
        (query.collection, query.prefix, query.filter, query.q) =
            (self.collection, self.prefix, self.filter, self.text);
        (query.bbox, query.fields, query.sort) = (self.bbox, self.fields, self.sort);
        if self.format.is_some() {
            let mut format = QueryFormatQuery::default();
            format.format = self.format;
            let request =
                requests::export_documents(org, app).query(&query).query(&as_of).query(&format);
            let export = context.client.stream(request).await?;
            if export.header("x-peat-complete") == Some("false") {
                eprintln!("{INCOMPLETE}");
            }
            return copy_to_stdout(export).await;
        }
        let (lines, mut rows, mut cursor, mut is_complete) =
            (self.lines.unwrap_or(usize::MAX), Vec::new(), None, true);
        while rows.len() < lines {
            let page = PageQuery { limit: Some((lines - rows.len()).min(PAGE_LIMIT_MAX)), cursor };
            let request =
                requests::query_documents(org, &app).query(&query).query(&as_of).query(&page);
            let result = context.client.call(request).await?;
            rows.extend(result.documents);
            (cursor, is_complete) = (result.next_cursor, is_complete && result.complete);
            if cursor.is_none() {
                break;
            }
        }
        if !is_complete {
            eprintln!("{INCOMPLETE}");
        }
        print(context, ("DOCUMENT", "/doc_id"), query.fields.as_deref(), &rows)
    }
}

impl VersionOptions {
    pub(super) async fn run(
        self,
        context: &Context,
        (org, app, key): (&str, &str, &str),
    ) -> Result<(), Failure> {
        let (mut query, mut rows, mut cursor) = (VersionsQuery::default(), Vec::new(), None);
        (query.from, query.until, query.fields) = (self.from, self.until, self.fields);
        while rows.len() < self.lines {
            let page =
                PageQuery { limit: Some((self.lines - rows.len()).min(PAGE_LIMIT_MAX)), cursor };
            let request =
                requests::list_document_versions(org, app, key).query(&query).query(&page);
            let response = context.client.send(request).await?;
            rows.extend(response.decode()?);
            cursor = response.next_parameter("cursor");
            if cursor.is_none() {
                break;
            }
        }
        print(context, ("FROM", "/received_from"), query.fields.as_deref(), &rows)
    }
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
    let mut columns: Vec<Column> =
        [first, ("OBSERVED", "/last_modified")].into_iter().chain(paths.map(column)).collect();
    let is_whole = columns.len() == 2;
    columns.extend(is_whole.then_some(("CONTENT", "/content")));
    let row = |version: &ObservedVersion| {
        let content = match is_whole {
            true => json!(version.content.get()),
            false => serde_json::from_str(version.content.get()).unwrap_or_default(),
        };
        let ObservedVersion { doc_id, last_modified, received_from, .. } = version;
        json!({"doc_id": doc_id, "last_modified": last_modified, "received_from": received_from, "content": content})
    };
    context.print_rows(&columns, &rows.iter().map(row).collect::<Vec<Value>>())
}
