//! Routes for listing devices: a formation's peers, and certificates across formations.

use axum::extract::State;
use axum::http::{HeaderMap, Uri};
use peat_gateway_control::Error;
use peat_gateway_control::presence::{Device, DeviceFilter};
use peat_gateway_control::reach::Bookmark;
use peat_gateway_state::record::PEERS_PER_FORMATION_MAX;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::request::{Ids, PageQuery, Parameters, QueryPairs, ReadRequest};
use super::response::HandlerResult;
use super::scope::{ScopeQuery, paged};
use crate::shapes::presence::{DeviceView, PeerView};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new().routes(routes!(list_peers)).routes(routes!(list_all_certificates))
}

/// Pagination for a formation's peers.
#[derive(utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct PeersQuery {
    /// The maximum number of peers on a page: 1 to 1000. If omitted, up to 1024 are listed.
    limit: Option<usize>,
    /// The opaque position at which the page begins, from the previous page's `Link` header.
    cursor: Option<String>,
}

impl Parameters for PeersQuery {
    fn take(pairs: &mut QueryPairs, headers: &HeaderMap) -> Result<Self, Error> {
        let is_limited = pairs.has("limit");
        let PageQuery { limit, cursor } = PageQuery::take(pairs, headers)?;
        Ok(Self { limit: is_limited.then_some(limit), cursor })
    }
}

/// Lists a formation's connected and most recently seen mesh nodes.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/peers",
    tag = "formations",
    params(PeersQuery),
    responses((status = 200, body = [PeerView]))
)]
async fn list_peers(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    uri: Uri,
    ask: ReadRequest<PeersQuery>,
) -> HandlerResult<Vec<PeerView>> {
    let PeersQuery { limit, cursor } = ask.parameters;
    let reply = api
        .service
        .peers(&ask.call, (&org, &app), cursor, limit.unwrap_or(PEERS_PER_FORMATION_MAX))
        .await?;
    let show = |met| PeerView::of(&app, met);
    Ok(paged(&uri, reply, |met| met.peer.peer_id.clone(), show))
}

/// Filters for a device listing.
#[derive(utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct DevicesQuery {
    /// Only devices whose node ID begins with this text.
    name: Option<String>,
    /// Only valid certificates that expire within this many ms.
    expiring_within_ms: Option<u64>,
}

impl Parameters for DevicesQuery {
    fn take(pairs: &mut QueryPairs, _: &HeaderMap) -> Result<Self, Error> {
        Ok(Self {
            name: pairs.take("name"),
            expiring_within_ms: pairs.number("expiring_within_ms")?,
        })
    }
}

/// Lists the certificates of all formations that the caller can read, by organization, formation and node ID.
#[utoipa::path(
    get,
    path = "/certificates",
    tag = "certificates",
    params(ScopeQuery, DevicesQuery, PageQuery),
    responses((status = 200, body = [DeviceView]))
)]
async fn list_all_certificates(
    State(api): State<Api>,
    uri: Uri,
    ask: ReadRequest<(ScopeQuery, DevicesQuery, PageQuery)>,
) -> HandlerResult<Vec<DeviceView>> {
    let (reach, DevicesQuery { name, expiring_within_ms }, page) = ask.parameters;
    let filter =
        DeviceFilter { name: name.unwrap_or_default().trim_start().to_owned(), expiring_within_ms };
    let reply = api
        .service
        .devices(
            &ask.call,
            reach.into(),
            filter,
            Bookmark::read(page.cursor.as_deref()),
            page.limit,
        )
        .await?;
    let key = |Device { certificate: last, .. }: &Device| {
        Bookmark::write(&last.org_id, &last.app_id, &last.node_id)
    };
    Ok(paged(&uri, reply, key, DeviceView::from))
}
