//! Routes for audit chains. Each route for an organization's chain also exists for the cluster's chain.

mod forwarding;
mod retention;
mod search;

use axum::extract::State;
use peat_gateway_api_types::audit::entry::AuditEntryView;
use peat_gateway_api_types::{ChainStatusView, DeviceAdmission, ReportView};
use serde::Deserialize;
use utoipa_axum::router::{OpenApiRouter, UtoipaMethodRouter};
use utoipa_axum::routes;

use super::Api;
use super::request::{Empty, Ids, ReadRequest, WriteRequest};
use super::response::{ApiResponse, HandlerResult};
use crate::convert::audit::chain_status_view;

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .merge(for_both_chains(routes!(get_audit_entry)))
        .merge(for_both_chains(routes!(get_audit_status)))
        .merge(for_both_chains(routes!(verify_audit)))
        .merge(for_both_chains(routes!(sign_audit)))
        .routes(routes!(get_admission))
        .merge(search::routes())
        .merge(forwarding::routes())
        .merge(retention::routes())
}

/// Serves and documents the routes under `/orgs/{org_id}/audit` under `/cluster/audit` as well.
fn for_both_chains(routes: UtoipaMethodRouter<Api>) -> OpenApiRouter<Api> {
    crate::scope::also_for_cluster("audit", routes)
}

/// The chain identified by a path. Without an organization, it is the cluster's chain.
#[derive(Deserialize)]
struct ChainPath {
    org_id: Option<String>,
}

#[derive(Deserialize)]
struct EntryPath {
    org_id: Option<String>,
    number: u64,
}

/// Returns one entry of the audit chain.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/audit/entries/{number}",
    tag = "audit",
    responses((status = 200, body = AuditEntryView))
)]
async fn get_audit_entry(
    State(api): State<Api>,
    Ids(path): Ids<EntryPath>,
    request: ReadRequest<()>,
) -> HandlerResult<AuditEntryView> {
    let reply = api.service.audit.get(&request.call, path.org_id.as_deref(), path.number).await?;
    Ok(ApiResponse::of(reply, |entry| entry))
}

/// Returns the audit chain's first and last entry numbers and its latest checkpoint.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/audit/status",
    tag = "audit",
    responses((status = 200, body = ChainStatusView))
)]
async fn get_audit_status(
    State(api): State<Api>,
    Ids(path): Ids<ChainPath>,
    request: ReadRequest<()>,
) -> HandlerResult<ChainStatusView> {
    let reply = api.service.audit.status(&request.call, path.org_id.as_deref()).await?;
    Ok(ApiResponse::of(reply, |(chain, newest)| chain_status_view(chain, newest)))
}

/// Verifies the audit chain from its first entry to its head. For a very long chain, start a job
/// instead.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/audit/verify",
    tag = "audit",
    responses((status = 200, body = ReportView))
)]
async fn verify_audit(
    State(api): State<Api>,
    Ids(path): Ids<ChainPath>,
    request: ReadRequest<()>,
) -> HandlerResult<ReportView> {
    let reply = api.service.audit.verify(&request.call, path.org_id.as_deref()).await?;
    Ok(ApiResponse::of(reply, ReportView::from))
}

/// Signs the audit chain immediately and returns the checkpoint. If all entries are already signed,
/// returns the latest checkpoint.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/audit/checkpoints",
    tag = "audit",
    responses((status = 200, body = AuditEntryView))
)]
async fn sign_audit(
    State(api): State<Api>,
    Ids(path): Ids<ChainPath>,
    request: WriteRequest<Empty>,
) -> HandlerResult<AuditEntryView> {
    Ok(ApiResponse::of(
        api.service.checkpoints.create(&request.call, path.org_id.as_deref()).await?,
        |entry| entry,
    ))
}

/// Returns who admitted a device, and when.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/certificates/{node_id}/admission",
    tag = "audit",
    params(("node_id" = String, Path, description = "The device's node ID, percent-encoded")),
    responses((status = 200, body = DeviceAdmission))
)]
async fn get_admission(
    State(api): State<Api>,
    Ids((org, app, node)): Ids<(String, String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<DeviceAdmission> {
    Ok(ApiResponse::of(
        api.service.audit.device_admission(&request.call, (&org, &app), &node).await?,
        |admission| admission,
    ))
}
