//! Routes for cluster status and settings.

use axum::extract::State;
use peat_gateway_api_types::query::{ClockResetQuery, ReleaseQuery};
use peat_gateway_api_types::{
    ClusterView, RecoveryLogView, ReleaseEffect, SecuritySettings, SettingsPatch, SettingsView,
};
use peat_gateway_state::command::{ChangeClock, UpdateSettings};
use serde_json::{Map, Value};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::request::{Body, Empty, ReadRequest, WriteRequest, WriteRequestWithQuery};
use super::response::{ApiResponse, HandlerResult};
use crate::convert::cluster::cluster_view;

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(get_cluster))
        .routes(routes!(preview_release, release_cluster))
        .routes(routes!(check_release))
        .routes(routes!(get_recovery_log))
        .routes(routes!(confirm_clock))
        .routes(routes!(reset_clock))
        .routes(routes!(get_settings, update_settings))
        .routes(routes!(get_security_settings, update_security_settings))
}

/// Returns the nodes and the leader. Queries every node; one that doesn't respond within 1 s is `down`.
#[utoipa::path(get, path = "/cluster", tag = "cluster", responses((status = 200, body = ClusterView)))]
async fn get_cluster(
    State(api): State<Api>,
    request: ReadRequest<()>,
) -> HandlerResult<ClusterView> {
    let reply = api.service.status.cluster(&request.call).await?;
    let index = reply.value.membership.index;
    let restored = api.service.restore.get(&request.call).await?;
    Ok(ApiResponse::of(reply, |status| cluster_view(status, restored)).tagged(index))
}

/// Confirms that the time is right after the alarm `clock_jumped`. Data is deleted by its age again.
#[utoipa::path(post, path = "/cluster/clock/confirm", tag = "cluster", responses((status = 204)))]
async fn confirm_clock(State(api): State<Api>, request: WriteRequest<Empty>) -> HandlerResult<()> {
    Ok(ApiResponse::no_content(
        api.service.settings.change_clock(&request.call, ChangeClock::Confirm).await?,
    ))
}

/// Sets the cluster's clock back to the leader's after the alarm `clock_ahead`. No credential that was revoked, used up or
/// expired before the jump becomes valid again. Fails with `clock_conflict` unless a forward jump explains the difference.
#[utoipa::path(post, path = "/cluster/clock/reset", tag = "cluster", params(ClockResetQuery), responses((status = 204)))]
async fn reset_clock(
    State(api): State<Api>,
    WriteRequestWithQuery(request, query): WriteRequestWithQuery<Empty, ClockResetQuery>,
) -> HandlerResult<()> {
    let change =
        if query.force == Some(true) { ChangeClock::ForceReset } else { ChangeClock::Reset };
    Ok(ApiResponse::no_content(api.service.settings.change_clock(&request.call, change).await?))
}

/// Lists what releasing a restored cluster does to each sink's destination. Empty unless the cluster is held.
#[utoipa::path(
    get,
    path = "/cluster/release",
    tag = "cluster",
    responses((status = 200, body = [ReleaseEffect]))
)]
async fn preview_release(
    State(api): State<Api>,
    request: ReadRequest<()>,
) -> HandlerResult<Vec<ReleaseEffect>> {
    Ok(ApiResponse::of(api.service.restore.preview(&request.call).await?, |effects| effects))
}

/// Allows a restored cluster to deliver events and observe meshes. A restored cluster waits for this
/// request because its backup lacks later revocations and deliveries. The request is idempotent.
#[utoipa::path(post, path = "/cluster/release", tag = "cluster", params(ReleaseQuery), responses((status = 204)))]
async fn release_cluster(
    State(api): State<Api>,
    WriteRequestWithQuery(request, query): WriteRequestWithQuery<Empty, ReleaseQuery>,
) -> HandlerResult<()> {
    Ok(ApiResponse::no_content(api.service.restore.release(&request.call, query).await?))
}

/// Fails as a release with the same parameters would, but changes nothing.
#[utoipa::path(get, path = "/cluster/release/check", tag = "cluster", params(ReleaseQuery), responses((status = 204)))]
async fn check_release(
    State(api): State<Api>,
    request: ReadRequest<ReleaseQuery>,
) -> HandlerResult<()> {
    let checked = api.service.restore.check_release(&request.call, request.parameters).await?;
    Ok(ApiResponse::no_content(checked))
}

/// Returns how far the responding node has read the recovery log.
#[utoipa::path(get, path = "/cluster/recovery-log", tag = "cluster", responses((status = 200, body = RecoveryLogView)))]
async fn get_recovery_log(
    State(api): State<Api>,
    request: ReadRequest<()>,
) -> HandlerResult<RecoveryLogView> {
    Ok(ApiResponse::of(api.service.restore.recovery_log(&request.call).await?, |view| view))
}

/// Returns the cluster-wide settings.
#[utoipa::path(
    get,
    path = "/cluster/settings",
    tag = "cluster",
    responses((status = 200, body = SettingsView))
)]
async fn get_settings(
    State(api): State<Api>,
    request: ReadRequest<()>,
) -> HandlerResult<SettingsView> {
    Ok(ApiResponse::of(api.service.settings.get(&request.call).await?, SettingsView::from))
}

/// Updates the cluster settings. Omitted fields keep their values.
#[utoipa::path(
    patch,
    path = "/cluster/settings",
    tag = "cluster",
    request_body = SettingsPatch,
    responses((status = 200, body = SettingsView))
)]
async fn update_settings(
    State(api): State<Api>,
    request: WriteRequest<Body<SettingsPatch>>,
) -> HandlerResult<SettingsView> {
    let Body(patch) = request.body;
    let changes = UpdateSettings {
        idempotency_retention_ms: patch.idempotency_retention_ms,
        journal_retention_ms: patch.journal_retention_ms,
        upgrade: patch.upgrade.map(Into::into),
        releases_restored: None,
    };
    let reply = api.service.settings.update(&request.call, changes).await?;
    Ok(ApiResponse::of(reply, SettingsView::from))
}

/// Returns the security settings.
#[utoipa::path(
    get,
    path = "/cluster/settings/security",
    tag = "cluster",
    responses((status = 200, body = SecuritySettings))
)]
async fn get_security_settings(
    State(api): State<Api>,
    request: ReadRequest<()>,
) -> HandlerResult<SecuritySettings> {
    Ok(ApiResponse::of(api.service.settings.security(&request.call).await?, |view| view))
}

/// Changes the security settings. An omitted one keeps its value, and null resets it. A new timeout also applies to the
/// open sessions.
#[utoipa::path(
    patch,
    path = "/cluster/settings/security",
    tag = "cluster",
    request_body = SecuritySettings,
    responses((status = 200, body = SecuritySettings))
)]
async fn update_security_settings(
    State(api): State<Api>,
    request: WriteRequest<Body<Map<String, Value>>>,
) -> HandlerResult<SecuritySettings> {
    let reply = api.service.settings.update_security(&request.call, request.body.0).await?;
    Ok(ApiResponse::of(reply, |view| view))
}
