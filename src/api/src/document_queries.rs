//! Routes for finding documents by their content, and for their earlier versions.

use std::io;
use std::time::Duration;

use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderName, Uri, header};
use axum::response::{IntoResponse, Response};
use futures_util::stream;
use peat_gateway_api_types::query::{
    AsOfQuery, ContentQuery, DocumentKeyQuery, PageQuery, QueryFormatQuery, TotalQuery,
    VersionsQuery,
};
use peat_gateway_api_types::{ObservedVersion, QueryResult};
use peat_gateway_control::documents::queries::{Format, QueryExport, QueryPage};
use peat_gateway_control::{Error, Reply};
use tokio::sync::mpsc;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::layers::INDEX;
use super::paging::{Paging, cursor_after, next_page_url};
use super::problem::Failure;
use super::request::{Ids, ReadRequest, document_key};
use super::response::{ApiResponse, HandlerResult};

/// An export is aborted if the client reads nothing for this long.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// Maximum number of warnings in an export's header, and of characters in each. Proxies reject long headers.
const HEADER_WARNINGS_MAX: usize = 3;
const HEADER_WARNING_CHARACTERS_MAX: usize = 160;

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(query_documents))
        .routes(routes!(export_documents))
        .routes(routes!(list_document_versions))
        .routes(routes!(export_document_versions))
}

fn query_page(page: PageQuery, with_total: bool) -> Result<QueryPage, Error> {
    let Paging { limit, cursor } = page.try_into()?;
    Ok(QueryPage::new(limit, cursor, with_total))
}

/// Finds the documents that aren't deleted by their content, at the present or at a time in the past. All pages of a
/// query share one audit entry, and show one view of the documents unless a page warns otherwise.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/query",
    tag = "documents",
    params(ContentQuery, AsOfQuery, TotalQuery, PageQuery),
    responses((status = 200, body = QueryResult))
)]
async fn query_documents(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    uri: Uri,
    request: ReadRequest<(ContentQuery, AsOfQuery, TotalQuery, PageQuery)>,
) -> HandlerResult<QueryResult> {
    let (query, as_of, count, page) = request.parameters;
    let page = query_page(page, count.total == Some(true))?;
    let mut reply =
        api.service.documents.query(&request.call, (&org, &app), (&query, as_of), page).await?;
    reply.value.next_cursor = reply.value.next_cursor.as_deref().map(cursor_after);
    let next = reply.value.next_cursor.as_ref().map(|cursor| next_page_url(&uri, "cursor", cursor));
    Ok(ApiResponse::of(reply, |result| result).with_next_page(next))
}

/// Streams all matches of a query as a file, from one consistent view. The header `x-peat-total` has their number, and
/// `x-peat-complete` is `false` if one may be missing. `x-peat-warnings` has the query's warnings, if any, as a JSON array. A
/// failure during streaming aborts the connection.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/query/export",
    tag = "documents",
    params(ContentQuery, AsOfQuery, QueryFormatQuery),
    responses((
        status = 200,
        content((String = "application/x-ndjson"), (String = "text/csv"), (String = "application/geo+json"))
    ))
)]
async fn export_documents(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: ReadRequest<(ContentQuery, AsOfQuery, QueryFormatQuery)>,
) -> Result<Response, Failure> {
    let (query, as_of, format) = request.parameters;
    let format = Format::parse(format.format.as_deref()).map_err(Error::from)?;
    let Reply { value: mut export, index } =
        api.service.documents.export(&request.call, (&org, &app), (&query, as_of), format).await?;
    if let Some(banner) = api.service.settings.banner().await? {
        export.mark(banner.text);
    }
    let totals = [
        (HeaderName::from_static("x-peat-total"), export.total.to_string()),
        (HeaderName::from_static("x-peat-complete"), export.is_complete.to_string()),
    ];
    let headers = file_headers(&format!("{org}-{app}"), format, index);
    let warnings = warnings_header(export.warnings());
    Ok((headers, totals, warnings, body_of(export)).into_response())
}

/// Returns the headers of a file that shows the state at a log index.
pub(super) fn file_headers(stem: &str, format: Format, index: u64) -> [(HeaderName, String); 4] {
    let (media_type, extension) = format.names();
    // A document's key may have any character, and a header may not.
    let stem = stem.replace(|one: char| !one.is_ascii_alphanumeric() && !"._".contains(one), "-");
    [
        (INDEX, index.to_string()),
        (header::CONTENT_TYPE, media_type.to_owned()),
        (header::CACHE_CONTROL, "no-store".to_owned()),
        (
            header::CONTENT_DISPOSITION,
            format!("attachment; filename=\"{stem}-{index}.{extension}\""),
        ),
    ]
}

/// Lists the first warnings as JSON in ASCII, because they quote the request.
fn warnings_header(warnings: &[String]) -> Option<[(HeaderName, String); 1]> {
    let shortened = warnings
        .iter()
        .take(HEADER_WARNINGS_MAX)
        .map(|warning| String::from_iter(warning.chars().take(HEADER_WARNING_CHARACTERS_MAX)));
    let json = serde_json::Value::from_iter(shortened).to_string();
    let ascii = json.encode_utf16().map(|unit| match u8::try_from(unit) {
        Ok(byte @ b' '..=b'~') => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    });
    (!warnings.is_empty()).then(|| [(HeaderName::from_static("x-peat-warnings"), ascii.collect())])
}

/// Writes the parts from a task of their own, so that a client that stops reading can't hold on to the export's view.
fn body_of(mut export: QueryExport) -> Body {
    let (sender, receiver) = mpsc::channel(1);
    tokio::spawn(async move {
        loop {
            let part = export.next().await;
            let is_last = !matches!(part, Ok(Some(_)));
            if sender.send_timeout(part, STALL_TIMEOUT).await.is_err() || is_last {
                break;
            }
        }
    });
    Body::from_stream(stream::try_unfold(receiver, |mut receiver| async move {
        // Only the export's own end may look like the end of the file.
        let part = receiver.recv().await.ok_or(io::ErrorKind::TimedOut)?;
        Ok::<_, io::Error>(part.map_err(io::Error::other)?.map(|part| (part, receiver)))
    }))
}

/// Lists a document's current version and the earlier ones that its history or its collection's policy has, latest first.
/// If the collection has a time field, the device's time selects and orders them, unless `clock` is `gateway`.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/documents/{document_id}/versions",
    tag = "documents",
    params(DocumentKeyQuery, VersionsQuery, PageQuery),
    responses((status = 200, body = [ObservedVersion]))
)]
async fn list_document_versions(
    State(api): State<Api>,
    Ids((org, app, key)): Ids<(String, String, String)>,
    uri: Uri,
    request: ReadRequest<(VersionsQuery, PageQuery, DocumentKeyQuery)>,
) -> HandlerResult<Vec<ObservedVersion>> {
    let (query, page, key_query) = request.parameters;
    let key = document_key(key, key_query)?;
    let reply = api
        .service
        .documents
        .versions(&request.call, (&org, &app), &key, (query, query_page(page, false)?))
        .await?;
    let next =
        reply.value.1.as_deref().map(|cursor| next_page_url(&uri, "cursor", cursor_after(cursor)));
    Ok(ApiResponse::of(reply, |(versions, _)| versions).with_next_page(next))
}

/// Returns a document's known versions as a file, oldest first. In GeoJSON, a unit's track has a point for each version.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/documents/{document_id}/versions/export",
    tag = "documents",
    params(DocumentKeyQuery, VersionsQuery, QueryFormatQuery),
    responses((
        status = 200,
        content((String = "application/x-ndjson"), (String = "text/csv"), (String = "application/geo+json"))
    ))
)]
async fn export_document_versions(
    State(api): State<Api>,
    Ids((org, app, key)): Ids<(String, String, String)>,
    request: ReadRequest<(VersionsQuery, QueryFormatQuery, DocumentKeyQuery)>,
) -> Result<Response, Failure> {
    let (query, format, key_query) = request.parameters;
    let key = document_key(key, key_query)?;
    let format = Format::parse(format.format.as_deref()).map_err(Error::from)?;
    let banner = api.service.settings.banner().await?.map(|banner| banner.text);
    let Reply { value: file, index } = api
        .service
        .documents
        .export_versions(&request.call, (&org, &app), &key, &query, format, banner)
        .await?;
    Ok((file_headers(&format!("{org}-{app}-{key}"), format, index), file).into_response())
}
