//! `…/idps/{idp_id}/crls`: the revocation lists of a certificate provider.

use axum::extract::{Request, State};
use futures_util::StreamExt;
use peat_gateway_api_types::CrlReport;
use peat_gateway_control::{Error, Kind};
use serde::Deserialize;
use utoipa_axum::router::UtoipaMethodRouter;
use utoipa_axum::routes;

use super::path::ProviderPath;
use crate::Api;
use crate::request::{Empty, Ids, ReadRequest, WriteRequest, streamed_call};
use crate::response::{ApiResponse, HandlerResult};

/// Returns the routes for an organization.
pub(super) fn routes() -> [UtoipaMethodRouter<Api>; 2] {
    [routes!(list_crls, import_crls), routes!(delete_crl)]
}

/// The imported CRL in a path.
#[derive(Deserialize)]
struct CrlPath {
    org_id: Option<String>,
    idp_id: String,
    crl_id: String,
}

/// Returns the state of a certificate provider's revocation lists on every node.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/idps/{idp_id}/crls",
    tag = "providers",
    responses((status = 200, body = CrlReport))
)]
async fn list_crls(
    State(api): State<Api>,
    Ids(named): Ids<ProviderPath>,
    request: ReadRequest<()>,
) -> HandlerResult<CrlReport> {
    let org = named.org_id.as_deref();
    let reply = api.service.providers.list_crls(&request.call, org, &named.idp_id).await?;
    Ok(ApiResponse::of(reply, |report| report))
}

/// Imports a file of DER or PEM revocation lists, each of up to 1 GiB, and reports which nodes have them. The other
/// nodes copy them later. Importing the same file again has the same result.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/idps/{idp_id}/crls",
    tag = "providers",
    request_body(content = String, content_type = "application/octet-stream"),
    responses((status = 200, body = CrlReport))
)]
async fn import_crls(
    State(api): State<Api>,
    Ids(named): Ids<ProviderPath>,
    request: Request,
) -> HandlerResult<CrlReport> {
    let (mut parts, body) = request.into_parts();
    let call = streamed_call(&mut parts)?;
    let chunks = body.into_data_stream().map(|chunk| {
        chunk.map(Vec::from).map_err(|error| {
            Error::new(
                Kind::Invalid,
                "unreadable_body",
                format!("failed to read the body: {error}"),
            )
        })
    });
    let org = named.org_id.as_deref();
    let import = api.service.providers.import_crls(&call, org, &named.idp_id, chunks.boxed());
    Ok(ApiResponse::of(Box::pin(import).await?, |report| report))
}

/// Deletes an imported revocation list.
#[utoipa::path(
    delete,
    path = "/orgs/{org_id}/idps/{idp_id}/crls/{crl_id}",
    tag = "providers",
    responses((status = 204))
)]
async fn delete_crl(
    State(api): State<Api>,
    Ids(named): Ids<CrlPath>,
    request: WriteRequest<Empty>,
) -> HandlerResult<()> {
    let CrlPath { org_id, idp_id, crl_id } = named;
    let providers = &api.service.providers;
    let reply = providers.delete_crl(&request.call, org_id.as_deref(), &idp_id, &crl_id).await?;
    Ok(ApiResponse::no_content(reply))
}
