//! Routes for listing devices: a formation's peers, and certificates across formations.

use axum::extract::State;
use axum::http::Uri;
use peat_gateway_api_types::query::{DevicesQuery, ListQuery, PageQuery, PeersQuery, ScopeQuery};
use peat_gateway_api_types::{DeviceView, PeerView};
use peat_gateway_control::Error;
use peat_gateway_control::devices::presence::{Device, DeviceFilter};
use peat_gateway_control::requests::scope::PageCursor;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::paging::{Paging, decode_cursor, page_limit};
use super::request::{Ids, ReadRequest};
use super::response::HandlerResult;
use super::scope::{paged, parse_scope};
use super::selection::{ROWS_MAX, Selection};
use crate::convert::presence::{device_view, peer_view};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new().routes(routes!(list_peers)).routes(routes!(list_all_certificates))
}

/// Lists a formation's connected and most recently seen mesh nodes.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/peers",
    tag = "formations",
    params(PeersQuery, ListQuery),
    responses((status = 200, body = [PeerView]))
)]
async fn list_peers(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    uri: Uri,
    request: ReadRequest<(PeersQuery, ListQuery)>,
) -> HandlerResult<Vec<PeerView>> {
    let (page, list) = request.parameters;
    let (cursor, limit) = peer_paging(page)?;
    if let Some(selection) = Selection::parse(list, cursor.as_deref(), limit)? {
        let presence = &api.service.presence;
        let all = presence.list_peers(&request.call, (&org, &app), None, ROWS_MAX).await?;
        return selection.respond(&uri, all, move |entry| peer_view(&app, entry)).await;
    }
    let reply = api.service.presence.list_peers(&request.call, (&org, &app), cursor, limit).await?;
    let to_view = |entry| peer_view(&app, entry);
    Ok(paged(&uri, reply, |entry| entry.peer.peer_id.clone(), to_view))
}

/// Returns the cursor and the size of a page of peers.
pub(super) fn peer_paging(page: PeersQuery) -> Result<(Option<String>, usize), Error> {
    let limit = page.limit.map_or(Ok(ROWS_MAX), |limit| page_limit(Some(limit)))?;
    Ok((decode_cursor(page.cursor)?, limit))
}

/// Lists the certificates of all formations that the caller can read, by organization, formation and node ID.
#[utoipa::path(
    get,
    path = "/certificates",
    tag = "certificates",
    params(ScopeQuery, DevicesQuery, PageQuery, ListQuery),
    responses((status = 200, body = [DeviceView]))
)]
async fn list_all_certificates(
    State(api): State<Api>,
    uri: Uri,
    request: ReadRequest<(ScopeQuery, DevicesQuery, PageQuery, ListQuery)>,
) -> HandlerResult<Vec<DeviceView>> {
    let (scope, DevicesQuery { name, expiring_within_ms }, page, list) = request.parameters;
    let page = Paging::try_from(page)?;
    let filter =
        DeviceFilter { name: name.unwrap_or_default().trim_start().to_owned(), expiring_within_ms };
    if let Some(selection) = Selection::parse(list, page.cursor.as_deref(), page.limit)? {
        let scope = parse_scope(scope);
        let start = PageCursor::read(None);
        let all = api
            .service
            .presence
            .list_devices(&request.call, scope, filter, start, ROWS_MAX)
            .await?;
        return selection.respond(&uri, all, device_view).await;
    }
    let reply = api
        .service
        .presence
        .list_devices(
            &request.call,
            parse_scope(scope),
            filter,
            PageCursor::read(page.cursor.as_deref()),
            page.limit,
        )
        .await?;
    let key = |Device { certificate: last, .. }: &Device| {
        PageCursor::write(&last.org_id, &last.app_id, &last.node_id)
    };
    Ok(paged(&uri, reply, key, device_view))
}
