//! Routes for the links between the gateway and a formation's devices.

use axum::extract::State;
use axum::http::Uri;
use peat_gateway_api_types::query::{ListQuery, PeersQuery, SelectorQuery};
use peat_gateway_api_types::{LinkBudget, LinkSelection, LinkView, WaitingTransfer};
use peat_gateway_state::command::LinkChange;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::presence::peer_paging;
use super::request::{Body, Ids, OptionalBody, ReadRequest, WriteRequest};
use super::response::{ApiResponse, HandlerResult};
use super::scope::paged;
use super::selection::{ROWS_MAX, Selection};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(list_links))
        .routes(routes!(get_link_budget, set_link_budget))
        .routes(routes!(check_links))
        .routes(routes!(dismiss_outstanding))
        .routes(routes!(list_waiting_transfers))
}

/// Lists the links to a formation's connected and most recently seen devices, with their traffic, quality and
/// outstanding documents.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/links",
    tag = "formations",
    params(PeersQuery, ListQuery, SelectorQuery),
    responses((status = 200, body = [LinkView]))
)]
async fn list_links(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    uri: Uri,
    request: ReadRequest<(PeersQuery, ListQuery, SelectorQuery)>,
) -> HandlerResult<Vec<LinkView>> {
    let (page, list, SelectorQuery { selector }) = request.parameters;
    let selector = selector.as_deref();
    let links = &api.service.links;
    let (cursor, limit) = peer_paging(page)?;
    if let Some(selection) = Selection::parse(list, cursor.as_deref(), limit)? {
        let all = links.list(&request.call, (&org, &app), selector, None, ROWS_MAX).await?;
        return selection.respond(&uri, all, |link| link).await;
    }
    let reply = links.list(&request.call, (&org, &app), selector, cursor, limit).await?;
    Ok(paged(&uri, reply, |link| link.endpoint_id.clone(), |link| link))
}

/// Returns the budget of the formation's devices that have none of their own.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/links/budget",
    tag = "formations",
    responses((status = 200, body = LinkBudget))
)]
async fn get_link_budget(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<LinkBudget> {
    let reply = api.service.links.budget(&request.call, (&org, &app)).await?;
    Ok(ApiResponse::of(reply, |budget| budget))
}

/// Sets or removes the hourly budget of one device, or of each device without its own.
#[utoipa::path(
    put,
    path = "/orgs/{org_id}/formations/{app_id}/links/budget",
    tag = "formations",
    request_body = LinkBudget,
    responses((status = 200, body = LinkBudget))
)]
async fn set_link_budget(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: WriteRequest<Body<LinkBudget>>,
) -> HandlerResult<LinkBudget> {
    let Body(budget) = request.body;
    let device = budget.device.as_deref();
    let change = LinkChange::SetBudget(budget.hourly_bytes);
    let reply = api.service.links.change(&request.call, (&org, &app), device, change).await?;
    Ok(ApiResponse::of(reply, |()| budget))
}

/// Checks all documents of one device or of all devices now, as fast as the link and the budget allow. A disconnected
/// device is checked when it returns. The check has finished when the link's `checking` is false.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations/{app_id}/links/check",
    tag = "formations",
    request_body = Option<LinkSelection>,
    responses((status = 204))
)]
async fn check_links(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: WriteRequest<OptionalBody<LinkSelection>>,
) -> HandlerResult<()> {
    let call = &request.call;
    let device = request.body.0.device.as_deref();
    let reply = api.service.links.change(call, (&org, &app), device, LinkChange::Check).await?;
    Ok(ApiResponse::no_content(reply))
}

/// Stops counting the documents that are outstanding on one disconnected device, or on all. They are still fetched if
/// the device returns.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations/{app_id}/links/dismiss",
    tag = "formations",
    request_body = Option<LinkSelection>,
    responses((status = 204))
)]
async fn dismiss_outstanding(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: WriteRequest<OptionalBody<LinkSelection>>,
) -> HandlerResult<()> {
    let call = &request.call;
    let device = request.body.0.device.as_deref();
    let reply = api.service.links.change(call, (&org, &app), device, LinkChange::Dismiss).await?;
    Ok(ApiResponse::no_content(reply))
}

/// Lists peat-node's file transfers that wait for the gateway, which doesn't fetch files.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/waiting-transfers",
    tag = "formations",
    responses((status = 200, body = [WaitingTransfer]))
)]
async fn list_waiting_transfers(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<Vec<WaitingTransfer>> {
    let reply = api.service.formations.waiting_transfers(&request.call, (&org, &app)).await?;
    Ok(ApiResponse::of(reply, |transfers| transfers))
}
