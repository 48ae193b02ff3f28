//! Routes for searching and exporting an audit chain.

use std::io;

use axum::body::Body;
use axum::extract::State;
use axum::http::{Uri, header};
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt, stream};
use peat_gateway_api_types::AuditCountView;
use peat_gateway_api_types::audit::entry::AuditEntryView;
use peat_gateway_api_types::audit::export::ExportFormat;
use peat_gateway_api_types::query::{AuditFormatQuery, AuditLimitQuery, AuditSearchQuery};
use peat_gateway_control::audit::search::{AuditPage, COUNTED_ENTRIES_MAX, Search};
use peat_gateway_control::{Error, Reply};
use peat_gateway_host::saved_text::trim;
use peat_gateway_state::audit::CLUSTER_CHAIN;
use peat_gateway_state::ids::AppId;
use peat_gateway_state::record::AuditAction;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::{ChainPath, for_both_chains};
use crate::Api;
use crate::convert::audit::{audit_count_view, operations};
use crate::layers::INDEX;
use crate::paging::{next_page_url, page_limit};
use crate::problem::Failure;
use crate::query::invalid_parameter;
use crate::request::{Ids, ReadRequest};
use crate::response::{ApiResponse, HandlerResult};

pub(super) fn routes() -> OpenApiRouter<Api> {
    for_both_chains(routes!(get_audit))
        .merge(for_both_chains(routes!(count_audit)))
        .merge(for_both_chains(routes!(export_audit)))
        .routes(routes!(get_refused_devices))
}

/// Validates the filters. Whitespace around a text is ignored, and an empty text doesn't filter.
fn parse_search(query: AuditSearchQuery) -> Result<Search, Error> {
    if query.app_id.as_deref().is_some_and(|app| AppId::parse(app).is_err()) {
        return Err(invalid_parameter("app_id", "is not a valid formation ID"));
    }
    let trimmed = |text: Option<String>| {
        text.map(|text| trim(&text).to_owned()).filter(|text| !text.is_empty())
    };
    let lowercase = |text| trimmed(text).as_deref().map(str::to_lowercase);
    let mut actions = Vec::new();
    for text in trimmed(query.action).iter().flat_map(|names| names.split(',')) {
        let word = trim(text).to_lowercase().replace([' ', '-'], "_");
        actions.push(action(&word)?);
    }
    Ok(Search {
        app: query.app_id,
        actor: lowercase(query.actor),
        actions,
        target: trimmed(query.target),
        result: lowercase(query.result),
        request_id: trimmed(query.request_id),
        text: lowercase(query.text),
        from: query.from,
        until: query.until,
        after: query.after,
        before: query.before,
    })
}

/// Parses an action. A misspelled one is rejected, because an empty result would suggest it never occurred.
fn action(word: &str) -> Result<AuditAction, Error> {
    AuditAction::parse(word).ok_or_else(|| {
        invalid_parameter("action", &format!("must be one of {}", operations().join(", ")))
    })
}

fn views(AuditPage { chain, entries, .. }: AuditPage) -> impl Iterator<Item = AuditEntryView> {
    entries.into_iter().map(move |entry| AuditEntryView::from_entry(chain.as_ref(), entry))
}

fn respond(uri: &Uri, reply: Reply<AuditPage>) -> ApiResponse<Vec<AuditEntryView>> {
    let left = &reply.value.left;
    let next = (!left.is_empty()).then(|| next_page_url(uri, "before", left.end));
    ApiResponse::of(reply, |page| views(page).collect()).with_next_page(next)
}

/// Searches the audit chain, newest entry first.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/audit",
    tag = "audit",
    params(AuditSearchQuery, AuditLimitQuery),
    responses((status = 200, body = [AuditEntryView]))
)]
async fn get_audit(
    State(api): State<Api>,
    Ids(path): Ids<ChainPath>,
    uri: Uri,
    request: ReadRequest<(AuditSearchQuery, AuditLimitQuery)>,
) -> HandlerResult<Vec<AuditEntryView>> {
    let (search, AuditLimitQuery { limit }) = request.parameters;
    let search = parse_search(search)?;
    let limit = page_limit(limit)?;
    Ok(respond(
        &uri,
        api.service.audit.search(&request.call, path.org_id.as_deref(), search, limit).await?,
    ))
}

/// Counts the entries that match a search.
///
/// The count is always exact if only time and entry number filters are used. With other filters, one request
/// scans at most 100,000 entries.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/audit/count",
    tag = "audit",
    params(AuditSearchQuery),
    responses((status = 200, body = AuditCountView))
)]
async fn count_audit(
    State(api): State<Api>,
    Ids(path): Ids<ChainPath>,
    request: ReadRequest<AuditSearchQuery>,
) -> HandlerResult<AuditCountView> {
    let org = path.org_id.as_deref();
    let search = parse_search(request.parameters)?;
    let reply = api.service.audit.count(&request.call, org, search, COUNTED_ENTRIES_MAX).await?;
    Ok(ApiResponse::of(reply, audit_count_view))
}

/// Lists rejected requests from an organization's devices, newest first, aggregated by source and minute.
/// These are entries of the cluster's chain.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/audit/refused-devices",
    tag = "audit",
    params(AuditSearchQuery, AuditLimitQuery),
    responses((status = 200, body = [AuditEntryView]))
)]
async fn get_refused_devices(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    uri: Uri,
    request: ReadRequest<(AuditSearchQuery, AuditLimitQuery)>,
) -> HandlerResult<Vec<AuditEntryView>> {
    let (search, AuditLimitQuery { limit }) = request.parameters;
    let search = parse_search(search)?;
    let limit = page_limit(limit)?;
    Ok(respond(
        &uri,
        api.service.audit.search_rejected_devices(&request.call, &org, search, limit).await?,
    ))
}

/// Streams the matching entries as a file, oldest first. A failure during streaming aborts the connection.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/audit/export",
    tag = "audit",
    params(AuditSearchQuery, AuditFormatQuery),
    responses((status = 200, content((String = "application/x-ndjson"), (String = "text/csv"))))
)]
async fn export_audit(
    State(api): State<Api>,
    Ids(path): Ids<ChainPath>,
    request: ReadRequest<(AuditSearchQuery, AuditFormatQuery)>,
) -> Result<Response, Failure> {
    let org = path.org_id.as_deref();
    let (search, AuditFormatQuery { format }) = request.parameters;
    let search = parse_search(search)?;
    let format = format.unwrap_or(ExportFormat::Jsonl);
    let permit = api.service.capacity.streams.take()?;
    let Reply { value: export, index } =
        api.service.audit.export(&request.call, org, search).await?;
    let banner = api.service.settings.banner().await?.map(|banner| banner.text);
    let preamble = format.preamble(banner.as_deref());
    let progress = (export, banner, permit);
    let parts = stream::try_unfold(progress, move |(mut export, banner, permit)| async move {
        let page = export.next().await.map_err(io::Error::other)?;
        let lines = page.map(|page| format.lines(views(page), banner.as_deref()));
        lines.map(|lines| lines.map(|lines| (lines, (export, banner, permit)))).transpose()
    });
    let (media_type, extension, _) = format.framing();
    let name = format!("audit-{}-{index}.{extension}", org.unwrap_or(CLUSTER_CHAIN));
    let headers = [
        (INDEX, index.to_string()),
        (header::CONTENT_TYPE, media_type.to_owned()),
        (header::CACHE_CONTROL, "no-store".to_owned()),
        (header::CONTENT_DISPOSITION, format!("attachment; filename=\"{name}\"")),
    ];
    let body = stream::iter([Ok(preamble.into_bytes())]).chain(parts);
    Ok((headers, Body::from_stream(body)).into_response())
}
