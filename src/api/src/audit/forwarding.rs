//! Routes for forwarding an audit chain to a SIEM or to files.

use axum::extract::State;
use peat_gateway_api_types::{CredentialNames, ForwardingAnswer, ForwardingBody, ForwardingPatch};
use peat_gateway_cdc::sinks::Settings;
use peat_gateway_control::Reply;
use peat_gateway_control::audit::forwarding::ForwardingStatus;
use peat_gateway_control::sinks::sink_credentials;
use peat_gateway_state::record::ForwardingSettings;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::{ChainPath, for_both_chains};
use crate::Api;
use crate::convert::audit::forwarding_response;
use crate::request::{Body, Empty, Ids, ReadRequest, WriteRequest};
use crate::response::{ApiResponse, HandlerResult};

pub(super) fn routes() -> OpenApiRouter<Api> {
    for_both_chains(routes!(
        get_audit_forwarding,
        set_audit_forwarding,
        update_audit_forwarding,
        end_audit_forwarding
    ))
    .merge(for_both_chains(routes!(get_audit_forwarding_credential_names)))
}

fn respond(reply: Reply<ForwardingStatus>) -> ApiResponse<ForwardingAnswer> {
    ApiResponse::of(reply, forwarding_response)
}

/// Returns the audit chain's forwarding destination and progress.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/audit/forwarding",
    tag = "audit",
    responses((status = 200, body = ForwardingAnswer))
)]
async fn get_audit_forwarding(
    State(api): State<Api>,
    Ids(path): Ids<ChainPath>,
    request: ReadRequest<()>,
) -> HandlerResult<ForwardingAnswer> {
    Ok(respond(api.service.audit_forwarding.get(&request.call, path.org_id.as_deref()).await?))
}

/// Returns the names of the credentials with which the audit chain is forwarded.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/audit/forwarding/credentials",
    tag = "audit",
    responses((status = 200, body = CredentialNames))
)]
async fn get_audit_forwarding_credential_names(
    State(api): State<Api>,
    Ids(path): Ids<ChainPath>,
    request: ReadRequest<()>,
) -> HandlerResult<CredentialNames> {
    let forwarding = &api.service.audit_forwarding;
    let org = path.org_id.as_deref();
    let reply = forwarding.credential_names(&request.call, org).await?;
    Ok(ApiResponse::of(reply, |names| CredentialNames {
        fields: names.into_iter().map(str::to_owned).collect(),
        set_at: None,
    }))
}

/// Forwards the audit chain, starting with its first entry. Replacing existing settings keeps the position.
#[utoipa::path(
    put,
    path = "/orgs/{org_id}/audit/forwarding",
    tag = "audit",
    request_body = ForwardingBody,
    responses((status = 200, body = ForwardingAnswer))
)]
async fn set_audit_forwarding(
    State(api): State<Api>,
    Ids(path): Ids<ChainPath>,
    request: WriteRequest<Body<ForwardingBody>>,
) -> HandlerResult<ForwardingAnswer> {
    let Body(ForwardingBody { sink_type, credentials, checkpoints_only, all_chains }) =
        request.body;
    let settings = ForwardingSettings {
        sink_type: Settings::from(sink_type).stored(),
        checkpoints_only,
        all_chains,
    };
    let org = path.org_id.as_deref();
    let credentials = credentials.map(sink_credentials);
    let reply = api
        .service
        .audit_forwarding
        .set(&request.call, org, settings, credentials, request.expected_revision)
        .await?;
    Ok(respond(reply).secret())
}

/// Changes the forwarding of the audit chain, and keeps the omitted settings.
#[utoipa::path(
    patch,
    path = "/orgs/{org_id}/audit/forwarding",
    tag = "audit",
    request_body = ForwardingPatch,
    responses((status = 200, body = ForwardingAnswer))
)]
async fn update_audit_forwarding(
    State(api): State<Api>,
    Ids(path): Ids<ChainPath>,
    request: WriteRequest<Body<ForwardingPatch>>,
) -> HandlerResult<ForwardingAnswer> {
    let resource = &api.service.audit_forwarding;
    let org = path.org_id.as_deref();
    let reply = resource.update(&request.call, org, request.body.0, request.expected_revision);
    Ok(respond(reply.await?).secret())
}

/// Stops forwarding the audit chain, and deletes the forwarding credentials and positions.
#[utoipa::path(delete, path = "/orgs/{org_id}/audit/forwarding", tag = "audit", responses((status = 204)))]
async fn end_audit_forwarding(
    State(api): State<Api>,
    Ids(path): Ids<ChainPath>,
    request: WriteRequest<Empty>,
) -> HandlerResult<()> {
    let org = path.org_id.as_deref();
    Ok(ApiResponse::no_content(
        api.service.audit_forwarding.delete(&request.call, org, request.expected_revision).await?,
    ))
}
