//! Routes for each member's machine status, backups and diagnostics.

use axum::extract::State;
use axum::http::StatusCode;
use peat_gateway_api_types::{
    AskedMember, BackupStatus, MemberBackups, MemberDiagnostics, MemberHealth, MemberVitals,
};
use peat_gateway_cluster::MemberResponse;
use peat_gateway_control::cluster::vitals::Survey;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::request::{Empty, ReadRequest, WriteRequest};
use super::response::{ApiResponse, HandlerResult};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(list_vitals))
        .routes(routes!(list_member_health))
        .routes(routes!(list_backups, back_up_now))
        .routes(routes!(list_diagnostics))
}

fn respond<T, V>(survey: Survey<T>, view: fn(AskedMember, Option<T>) -> V) -> ApiResponse<Vec<V>> {
    let to_view = |MemberResponse { node_id, name, answer }: MemberResponse<T>| {
        let problem = answer.as_ref().err().cloned();
        view(AskedMember { node_id: node_id.to_string(), name, problem }, answer.ok())
    };
    ApiResponse::of(survey, |members| members.into_iter().map(to_view).collect())
}

fn respond_with_backups(survey: Survey<Option<BackupStatus>>) -> ApiResponse<Vec<MemberBackups>> {
    respond(survey, |member, backups| MemberBackups { member, backups: backups.flatten() })
}

/// Returns each member's uptime, disk, clock and certificates. Does not require a quorum.
#[utoipa::path(get, path = "/cluster/vitals", tag = "cluster", responses((status = 200, body = [MemberVitals])))]
async fn list_vitals(
    State(api): State<Api>,
    request: ReadRequest<()>,
) -> HandlerResult<Vec<MemberVitals>> {
    Ok(respond(api.service.nodes.vitals(&request.call).await?, |member, vitals| MemberVitals {
        member,
        vitals,
    }))
}

/// Returns each member's readiness, alarms and problems. Does not require a quorum.
#[utoipa::path(get, path = "/cluster/health", tag = "cluster", responses((status = 200, body = [MemberHealth])))]
async fn list_member_health(
    State(api): State<Api>,
    request: ReadRequest<()>,
) -> HandlerResult<Vec<MemberHealth>> {
    let survey = api.service.nodes.health(&request.call).await?;
    Ok(respond(survey, |member, health| MemberHealth { member, health }))
}

/// Returns each member's health, redacted configuration, metrics and recent problems. Does not require a quorum.
#[utoipa::path(
    get,
    path = "/cluster/diagnostics",
    tag = "cluster",
    responses((status = 200, body = [MemberDiagnostics]))
)]
async fn list_diagnostics(
    State(api): State<Api>,
    request: ReadRequest<()>,
) -> HandlerResult<Vec<MemberDiagnostics>> {
    let survey = api.service.nodes.diagnostics(&request.call).await?;
    Ok(respond(survey, |member, diagnostics| MemberDiagnostics { member, diagnostics }))
}

/// Returns each member's saved snapshots, next scheduled backup, and last failure. Does not require a quorum.
#[utoipa::path(get, path = "/cluster/backups", tag = "cluster", responses((status = 200, body = [MemberBackups])))]
async fn list_backups(
    State(api): State<Api>,
    request: ReadRequest<()>,
) -> HandlerResult<Vec<MemberBackups>> {
    Ok(respond_with_backups(api.service.nodes.backups(&request.call).await?))
}

/// Saves a snapshot on each member that has a backup directory.
///
/// With the admin token, this does not require a quorum.
#[utoipa::path(
    post,
    path = "/cluster/backups",
    tag = "cluster",
    responses((status = 202, body = [MemberBackups], description = "Started; a member is done when its `saving` is false"))
)]
async fn back_up_now(
    State(api): State<Api>,
    request: WriteRequest<Empty>,
) -> HandlerResult<Vec<MemberBackups>> {
    Ok(respond_with_backups(api.service.nodes.start_backup(&request.call).await?)
        .with_status(StatusCode::ACCEPTED))
}
