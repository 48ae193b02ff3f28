//! Routes for the retention of audit chains.

use axum::extract::State;
use peat_gateway_api_types::{AuditRetentionBody, AuditRetentionView};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::{ChainPath, for_both_chains};
use crate::Api;
use crate::request::{Body, Ids, ReadRequest, WriteRequest};
use crate::response::{ApiResponse, HandlerResult};

pub(super) fn routes() -> OpenApiRouter<Api> {
    for_both_chains(routes!(get_audit_retention, set_audit_retention))
}

/// Returns how long the audit chain's entries are kept, and which have been removed.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/audit/retention",
    tag = "audit",
    responses((status = 200, body = AuditRetentionView))
)]
async fn get_audit_retention(
    State(api): State<Api>,
    Ids(path): Ids<ChainPath>,
    request: ReadRequest<()>,
) -> HandlerResult<AuditRetentionView> {
    let reply = api.service.audit.retention(&request.call, path.org_id.as_deref()).await?;
    Ok(ApiResponse::of(reply, |view| view))
}

/// Sets the age at which the audit chain's entries are removed. An entry stays until it has been forwarded, and the
/// remaining chain stays verifiable. A shorter age falls under the two-person rule.
#[utoipa::path(
    put,
    path = "/orgs/{org_id}/audit/retention",
    tag = "audit",
    request_body = AuditRetentionBody,
    responses((status = 200, body = AuditRetentionView))
)]
async fn set_audit_retention(
    State(api): State<Api>,
    Ids(path): Ids<ChainPath>,
    request: WriteRequest<Body<AuditRetentionBody>>,
) -> HandlerResult<AuditRetentionView> {
    let reply = api
        .service
        .audit
        .set_retention(&request.call, path.org_id.as_deref(), request.body.0.max_age_ms)
        .await?;
    Ok(ApiResponse::of(reply, |view| view))
}
