//! Routes for search, event flow, completeness and quota usage.

use axum::extract::State;
use axum::http::Uri;
use peat_gateway_api_types::query::{
    FlowHistoryQuery, FlowQuery, ListQuery, PageQuery, ScopeQuery, SearchQuery,
};
use peat_gateway_api_types::{
    FlowHistoryView, FlowSeries, FormationCompleteness, FormationSummary, SearchHit, Usage,
};
use peat_gateway_control::monitoring::flow_history::RANGE_MS_MAX;
use peat_gateway_control::requests::scope::Scope;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::paging::Paging;
use super::query::invalid_parameter;
use super::request::{Ids, ReadRequest};
use super::response::{ApiResponse, HandlerResult};
use super::scope::{paged, parse_scope};
use super::selection::{ROWS_MAX, Selection};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(search))
        .routes(routes!(get_flow))
        .routes(routes!(get_flow_history))
        .routes(routes!(list_all_formations))
        .routes(routes!(list_completeness))
        .routes(routes!(get_usage))
}

/// Searches by ID, name or key. Returns at most 20 hits that the caller can read, exact matches
/// first.
#[utoipa::path(get, path = "/search", tag = "overview", params(SearchQuery), responses((status = 200, body = [SearchHit])))]
async fn search(
    State(api): State<Api>,
    request: ReadRequest<SearchQuery>,
) -> HandlerResult<Vec<SearchHit>> {
    Ok(ApiResponse::of(
        api.service.search.find(&request.call, &request.parameters.q.unwrap_or_default()).await?,
        |hits| hits,
    ))
}

/// Returns journal heads and sink cursors for the last 15 minutes, or since this node started.
#[utoipa::path(
    get,
    path = "/flow",
    tag = "overview",
    params(FlowQuery, PageQuery),
    responses((status = 200, body = [FlowSeries]))
)]
async fn get_flow(
    State(api): State<Api>,
    uri: Uri,
    request: ReadRequest<(FlowQuery, PageQuery)>,
) -> HandlerResult<Vec<FlowSeries>> {
    let (FlowQuery { org_id, since }, page) = request.parameters;
    let Paging { limit, cursor } = page.try_into()?;
    let scope = Scope { org: org_id, app: None };
    let reply = api
        .service
        .flow
        .list(&request.call, scope, since.unwrap_or(0), cursor.as_deref(), limit)
        .await?;
    Ok(paged(&uri, reply, |series| series.org_id.clone(), |series| series))
}

/// Returns throughput, lag and errors for up to 24 hours, as the responding node recorded them.
#[utoipa::path(
    get,
    path = "/flow/history",
    tag = "overview",
    params(FlowHistoryQuery),
    responses((status = 200, body = FlowHistoryView))
)]
async fn get_flow_history(
    State(api): State<Api>,
    request: ReadRequest<FlowHistoryQuery>,
) -> HandlerResult<FlowHistoryView> {
    let FlowHistoryQuery { org_id, sink_id, range_ms } = request.parameters;
    let range_ms = range_ms.unwrap_or(RANGE_MS_MAX);
    if !(1..=RANGE_MS_MAX).contains(&range_ms) {
        return Err(invalid_parameter("range_ms", &format!("must be 1 to {RANGE_MS_MAX}")).into());
    }
    let scope = Scope { org: org_id, app: None };
    let reply = api.service.flow_history.get(&request.call, scope, sink_id, range_ms).await?;
    Ok(ApiResponse::of(reply, |history| history))
}

/// Lists the status and size of all formations that the caller can read.
#[utoipa::path(
    get,
    path = "/formations",
    tag = "overview",
    params(ScopeQuery, PageQuery, ListQuery),
    responses((status = 200, body = [FormationSummary]))
)]
async fn list_all_formations(
    State(api): State<Api>,
    uri: Uri,
    request: ReadRequest<(ScopeQuery, PageQuery, ListQuery)>,
) -> HandlerResult<Vec<FormationSummary>> {
    let (scope, page, list) = request.parameters;
    let Paging { limit, cursor } = page.try_into()?;
    let selection = Selection::<FormationSummary>::new(list, cursor.as_deref(), limit)?;
    let all = api.service.quotas.formations(&request.call, parse_scope(scope), ROWS_MAX).await?;
    selection.respond(&uri, all, |summary| summary).await
}

/// Lists each active formation's completeness, with the document, device, reason and remedy of
/// anything that is missing. The data comes from the leader and is about a second old.
#[utoipa::path(
    get,
    path = "/completeness",
    tag = "overview",
    params(ScopeQuery, PageQuery),
    responses((status = 200, body = [FormationCompleteness]))
)]
async fn list_completeness(
    State(api): State<Api>,
    uri: Uri,
    request: ReadRequest<(ScopeQuery, PageQuery)>,
) -> HandlerResult<Vec<FormationCompleteness>> {
    let (scope, page) = request.parameters;
    let Paging { limit, cursor } = page.try_into()?;
    let reply = api
        .service
        .completeness
        .list(&request.call, parse_scope(scope), cursor.as_deref(), limit)
        .await?;
    Ok(paged(&uri, reply, |one| format!("{}/{}", one.org_id, one.app_id), |one| one))
}

/// Returns an organization's usage of each quota.
#[utoipa::path(get, path = "/orgs/{org_id}/usage", tag = "organizations", responses((status = 200, body = Usage)))]
async fn get_usage(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    request: ReadRequest<()>,
) -> HandlerResult<Usage> {
    Ok(ApiResponse::of(api.service.quotas.usage(&request.call, &org).await?, |usage| usage))
}
