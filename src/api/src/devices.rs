//! Routes for the presence of a formation's devices.

use axum::extract::State;
use axum::http::Uri;
use axum::response::{IntoResponse, Response};
use peat_gateway_api_types::query::{ListQuery, PeersQuery, SelectorQuery, UnitsQuery};
use peat_gateway_api_types::{
    DeviceDetail, DevicePresenceView, FormationPresence, InventoryUpdate, PresenceUpdate, RelayView,
};
use peat_gateway_control::documents::devices_csv;
use peat_gateway_control::documents::queries::Format;
use peat_gateway_control::{Call, Error, Page, Reply};
use peat_gateway_host::blocking::spawn_blocking;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::document_queries::file_headers;
use super::presence::peer_paging;
use super::problem::Failure;
use super::request::{Body, Empty, Ids, ReadRequest, WriteRequest};
use super::response::{ApiResponse, HandlerResult};
use super::selection::Selection;

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(get_presence, update_presence))
        .routes(routes!(list_devices, update_inventory))
        .routes(routes!(export_devices))
        .routes(routes!(get_device, update_device, remove_device))
        .routes(routes!(list_relays))
}

/// Returns what is expected of the formation's devices, and how many are in each state.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/presence",
    tag = "formations",
    responses((status = 200, body = FormationPresence))
)]
async fn get_presence(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<FormationPresence> {
    let reply = api.service.devices.summary(&request.call, (&org, &app)).await?;
    Ok(ApiResponse::of(reply, |summary| summary))
}

/// Sets the formation's contact interval or heartbeat collection, or mutes its devices. A selector narrows the interval and the muting.
#[utoipa::path(
    patch,
    path = "/orgs/{org_id}/formations/{app_id}/presence",
    tag = "formations",
    request_body = PresenceUpdate,
    responses((status = 200, body = FormationPresence))
)]
async fn update_presence(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: WriteRequest<Body<PresenceUpdate>>,
) -> HandlerResult<FormationPresence> {
    let reply =
        api.service.devices.update_formation(&request.call, (&org, &app), request.body.0).await?;
    Ok(ApiResponse::of(reply, |summary| summary))
}

/// Lists the devices that are in the inventory, have been connected, or have a valid certificate or a heartbeat. Revoked ones are omitted.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/devices",
    tag = "formations",
    params(PeersQuery, ListQuery, SelectorQuery, UnitsQuery),
    responses((status = 200, body = [DevicePresenceView]))
)]
async fn list_devices(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    uri: Uri,
    request: ReadRequest<(PeersQuery, ListQuery, SelectorQuery, UnitsQuery)>,
) -> HandlerResult<Vec<DevicePresenceView>> {
    let (page, list, selector, units) = request.parameters;
    let all = all_devices(&api, &request.call, &org, &app, selector, units).await?;
    let (cursor, limit) = peer_paging(page)?;
    Selection::new(list, cursor.as_deref(), limit)?.respond(&uri, all, |device| device).await
}

/// Adds devices to the formation's inventory, and changes their labels.
#[utoipa::path(
    patch,
    path = "/orgs/{org_id}/formations/{app_id}/devices",
    tag = "formations",
    request_body = InventoryUpdate,
    responses((status = 200, body = FormationPresence))
)]
async fn update_inventory(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: WriteRequest<Body<InventoryUpdate>>,
) -> HandlerResult<FormationPresence> {
    let reply =
        api.service.devices.update_inventory(&request.call, (&org, &app), request.body.0).await?;
    Ok(ApiResponse::of(reply, |summary| summary))
}

/// Returns the devices that match a search as a CSV file, which `enrollment import` accepts.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/device-export",
    tag = "formations",
    params(ListQuery, SelectorQuery, UnitsQuery),
    responses((status = 200, content((String = "text/csv"))))
)]
async fn export_devices(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: ReadRequest<(ListQuery, SelectorQuery, UnitsQuery)>,
) -> Result<Response, Failure> {
    let (list, selector, units) = request.parameters;
    let Reply { value: all, index } =
        all_devices(&api, &request.call, &org, &app, selector, units).await?;
    let selection = Selection::new(list, None, usize::MAX)?;
    let banner = api.service.settings.banner().await?.map(|banner| banner.text);
    let write = move || {
        let devices = selection.rows(all.items);
        devices_csv(&devices, units.units == Some(true), banner.as_deref())
    };
    let file = spawn_blocking(write).await.map_err(Error::internal)?.map_err(Error::internal)?;
    Ok((file_headers(&format!("{org}-{app}-devices"), Format::Csv, index), file).into_response())
}

async fn all_devices(
    api: &Api,
    call: &Call,
    org: &str,
    app: &str,
    SelectorQuery { selector }: SelectorQuery,
    query: UnitsQuery,
) -> Result<Reply<Page<DevicePresenceView>>, Error> {
    let mut all = api.service.devices.list(call, (org, app), selector.as_deref()).await?;
    if query.units == Some(true) {
        api.service.documents.add_units(call, org, app, &mut all.value.items).await?;
    }
    Ok(all)
}

/// Returns a device, by any of its node IDs or endpoint IDs, with its link and a week of contacts.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/devices/{device}",
    tag = "formations",
    params(UnitsQuery),
    responses((status = 200, body = DeviceDetail))
)]
async fn get_device(
    State(api): State<Api>,
    Ids((org, app, device)): Ids<(String, String, String)>,
    request: ReadRequest<UnitsQuery>,
) -> HandlerResult<DeviceDetail> {
    let mut reply = api.service.devices.get(&request.call, (&org, &app), &device).await?;
    if request.parameters.units == Some(true) {
        let devices = std::slice::from_mut(&mut reply.value.presence);
        api.service.documents.add_units(&request.call, &org, &app, devices).await?;
    }
    Ok(ApiResponse::of(reply, |detail| detail))
}

/// Sets a device's labels or its own contact interval, mutes or retires it, or says which device it replaces.
#[utoipa::path(
    patch,
    path = "/orgs/{org_id}/formations/{app_id}/devices/{device}",
    tag = "formations",
    request_body = PresenceUpdate,
    responses((status = 200, body = DeviceDetail))
)]
async fn update_device(
    State(api): State<Api>,
    Ids((org, app, device)): Ids<(String, String, String)>,
    request: WriteRequest<Body<PresenceUpdate>>,
) -> HandlerResult<DeviceDetail> {
    let reply = api
        .service
        .devices
        .update_device(&request.call, (&org, &app), &device, request.body.0)
        .await?;
    Ok(ApiResponse::of(reply, |detail| detail))
}

/// Removes a device from the inventory, with its labels. It keeps its certificate, and is listed as long as that is valid.
#[utoipa::path(
    delete,
    path = "/orgs/{org_id}/formations/{app_id}/devices/{device}",
    tag = "formations",
    responses((status = 204))
)]
async fn remove_device(
    State(api): State<Api>,
    Ids((org, app, device)): Ids<(String, String, String)>,
    request: WriteRequest<Empty>,
) -> HandlerResult<()> {
    let reply = api.service.devices.remove(&request.call, (&org, &app), &device).await?;
    Ok(ApiResponse::no_content(reply))
}

/// Lists the devices that reach the gateway through others, as far as the keys of their documents show.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/relays",
    tag = "formations",
    responses((status = 200, body = [RelayView]))
)]
async fn list_relays(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<Vec<RelayView>> {
    let reply = api.service.devices.relays(&request.call, (&org, &app)).await?;
    Ok(ApiResponse::of(reply, |relays| relays))
}
