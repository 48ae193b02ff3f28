//! The route behind `peat-gateway import`.

use axum::extract::State;
use peat_gateway_api_types::{ImportBatch, ImportResult};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::request::{TolerantBody, WriteRequest};
use super::response::{ApiResponse, HandlerResult};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new().routes(routes!(import_records))
}

/// Imports records of the single-node gateway.
///
/// Returns one result per record, in the same order. A record that was imported before is never imported again, so
/// the request can be repeated without an idempotency key.
#[utoipa::path(
    post,
    path = "/cluster/import",
    tag = "cluster",
    request_body = ImportBatch,
    responses((status = 200, body = [ImportResult]))
)]
async fn import_records(
    State(api): State<Api>,
    request: WriteRequest<TolerantBody<ImportBatch>>,
) -> HandlerResult<Vec<ImportResult>> {
    let TolerantBody(batch) = request.body;
    let reply = api.service.imports.import(&request.call, batch).await?;
    Ok(ApiResponse::of(reply, |results| results))
}
