//! `/orgs/{org_id}/idps` and `/access/idps`: the same routes for an organization and for the platform.

use axum::extract::State;
use peat_gateway_api_types::{ProviderBody, ProviderCheckView, ProviderView};
use peat_gateway_control::Reply;
use peat_gateway_control::providers::StoredProvider;
use serde::Deserialize;
use utoipa::openapi::Paths;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::path::ProviderPath;
use crate::Api;
use crate::convert::providers::{provider_changes, provider_view};
use crate::request::{Empty, Ids, LargeBody, ReadRequest, WriteRequest};
use crate::response::{ApiResponse, HandlerResult};

pub(super) fn routes() -> OpenApiRouter<Api> {
    let of_organization = [
        routes!(create_provider, list_providers),
        routes!(get_provider, update_provider, delete_provider),
        routes!(check_provider),
        routes!(validate_provider),
    ];
    let of_organization: Vec<_> =
        of_organization.into_iter().chain(super::crls::routes()).collect();
    let of_platform = of_organization
        .clone()
        .into_iter()
        .map(|(schemas, documented, handlers)| (schemas, for_platform(documented), handlers));
    of_organization.into_iter().chain(of_platform).fold(OpenApiRouter::new(), OpenApiRouter::routes)
}

/// Moves routes to the platform's path. Nesting would hide the owner from the digest of an idempotent request.
fn for_platform(mut documented: Paths) -> Paths {
    for (path, mut item) in std::mem::take(&mut documented.paths) {
        let operations = [&mut item.get, &mut item.post, &mut item.patch, &mut item.delete];
        for id in operations.into_iter().flatten().filter_map(|one| one.operation_id.as_mut()) {
            id.push_str("_of_platform");
        }
        documented.paths.insert(path.replace("/orgs/{org_id}", "/access"), item);
    }
    documented
}

/// The owner in a path; `None` is the platform.
#[derive(Deserialize)]
struct Owner {
    org_id: Option<String>,
}

/// Adds an identity provider without contacting it. Use the `check` endpoint to test the provider.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/idps",
    tag = "providers",
    request_body = ProviderBody,
    responses((status = 201, body = ProviderView))
)]
async fn create_provider(
    State(api): State<Api>,
    Ids(owner): Ids<Owner>,
    request: WriteRequest<LargeBody<ProviderBody>>,
) -> HandlerResult<ProviderView> {
    let WriteRequest { call, body: LargeBody(mut body), .. } = request;
    let id = body.idp_id.take();
    let kind = body.kind.take().unwrap_or_default();
    let reply = api
        .service
        .providers
        .create(&call, owner.org_id.as_deref(), id, kind, provider_changes(body)?)
        .await?;
    let base = owner.org_id.map_or_else(|| "/access".to_owned(), |org| format!("/orgs/{org}"));
    let location = format!("{base}/idps/{}", reply.value.record.name.id);
    Ok(respond(&api, reply).created(&location))
}

/// Validates an identity provider without saving or contacting it. An organization need not exist yet.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/validate/idp",
    tag = "providers",
    request_body = ProviderBody,
    responses((status = 204))
)]
async fn validate_provider(
    State(api): State<Api>,
    Ids(owner): Ids<Owner>,
    request: WriteRequest<LargeBody<ProviderBody>>,
) -> HandlerResult<()> {
    let WriteRequest { call, body: LargeBody(mut body), .. } = request;
    let id = body.idp_id.take();
    let kind = body.kind.take().unwrap_or_default();
    let org = owner.org_id.as_deref();
    let changes = provider_changes(body)?;
    Ok(ApiResponse::no_content(api.service.providers.validate(&call, org, id, kind, &changes)?))
}

/// Lists the identity providers; there are at most 16.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/idps",
    tag = "providers",
    responses((status = 200, body = [ProviderView]))
)]
async fn list_providers(
    State(api): State<Api>,
    Ids(owner): Ids<Owner>,
    request: ReadRequest<()>,
) -> HandlerResult<Vec<ProviderView>> {
    let reply = api.service.providers.list(&request.call, owner.org_id.as_deref()).await?;
    Ok(ApiResponse::of(reply, |all| {
        all.into_iter().map(|one| provider_view(&api.service, one)).collect()
    }))
}

/// Returns an identity provider, without its secret.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/idps/{idp_id}",
    tag = "providers",
    responses((status = 200, body = ProviderView))
)]
async fn get_provider(
    State(api): State<Api>,
    Ids(named): Ids<ProviderPath>,
    request: ReadRequest<()>,
) -> HandlerResult<ProviderView> {
    Ok(respond(
        &api,
        api.service.providers.get(&request.call, named.org_id.as_deref(), &named.idp_id).await?,
    ))
}

/// Updates the specified fields of an identity provider.
#[utoipa::path(
    patch,
    path = "/orgs/{org_id}/idps/{idp_id}",
    tag = "providers",
    request_body = ProviderBody,
    responses((status = 200, body = ProviderView))
)]
async fn update_provider(
    State(api): State<Api>,
    Ids(named): Ids<ProviderPath>,
    request: WriteRequest<LargeBody<ProviderBody>>,
) -> HandlerResult<ProviderView> {
    let WriteRequest { call, body: LargeBody(body), expected_revision } = request;
    let org = named.org_id.as_deref();
    let id = &named.idp_id;
    Ok(respond(
        &api,
        api.service
            .providers
            .update(&call, org, id, provider_changes(body)?, expected_revision)
            .await?,
    ))
}

/// Deletes an identity provider, with the roles and sessions of its users.
#[utoipa::path(
    delete,
    path = "/orgs/{org_id}/idps/{idp_id}",
    tag = "providers",
    responses((status = 204))
)]
async fn delete_provider(
    State(api): State<Api>,
    Ids(named): Ids<ProviderPath>,
    request: WriteRequest<Empty>,
) -> HandlerResult<()> {
    let org = named.org_id.as_deref();
    let id = &named.idp_id;
    let reply =
        api.service.providers.delete(&request.call, org, id, request.expected_revision).await?;
    Ok(ApiResponse::no_content(reply))
}

/// Tests an identity provider from this node, and describes any problems.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/idps/{idp_id}/check",
    tag = "providers",
    responses((status = 200, body = ProviderCheckView))
)]
async fn check_provider(
    State(api): State<Api>,
    Ids(named): Ids<ProviderPath>,
    request: WriteRequest<Empty>,
) -> HandlerResult<ProviderCheckView> {
    let reply =
        api.service.providers.check(&request.call, named.org_id.as_deref(), &named.idp_id).await?;
    Ok(ApiResponse::of(reply, Into::into))
}

fn respond(api: &Api, reply: Reply<StoredProvider>) -> ApiResponse<ProviderView> {
    let revision = reply.value.record.stamp.revision;
    ApiResponse::of(reply, |provider| provider_view(&api.service, provider)).tagged(revision)
}
