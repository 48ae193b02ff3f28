//! Routes for API tokens. A secret is returned only when the token is created or rotated.

use axum::extract::State;
use axum::http::Uri;
use peat_gateway_api_types::query::{ListQuery, OwnerQuery, PageQuery};
use peat_gateway_api_types::{ApiTokenBody, ApiTokenRotation, ApiTokenView};
use peat_gateway_control::Reply;
use peat_gateway_control::access::api_tokens::{CreatedApiToken, NewApiToken};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::listing;
use crate::Api;
use crate::convert::api_tokens::{api_token_view, api_token_with_secret};
use crate::convert::grants::grant;
use crate::request::{Body, Empty, Ids, OptionalBody, ReadRequest, WriteRequest};
use crate::response::{ApiResponse, HandlerResult};
use crate::selection::Selection;

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(list_api_tokens, create_api_token))
        .routes(routes!(rotate_api_token))
        .routes(routes!(delete_api_token))
}

async fn with_secret(api: &Api, reply: Reply<CreatedApiToken>) -> ApiResponse<ApiTokenView> {
    let token = &reply.value.0;
    let revision = reply.value.0.stamp.revision;
    // A failed read must not cost the caller the secret.
    let standings =
        api.service.api_tokens.standings(std::slice::from_ref(token), reply.index).await;
    let standings = standings.unwrap_or_default();
    let response =
        ApiResponse::of(reply, |(token, secret)| api_token_with_secret(token, secret, &standings));
    response.tagged(revision).secret()
}

/// Lists API tokens, without their secrets.
#[utoipa::path(
    get,
    path = "/access/tokens",
    tag = "access",
    params(OwnerQuery, PageQuery, ListQuery),
    responses((status = 200, body = [ApiTokenView]))
)]
async fn list_api_tokens(
    State(api): State<Api>,
    uri: Uri,
    request: ReadRequest<(OwnerQuery, PageQuery, ListQuery)>,
) -> HandlerResult<Vec<ApiTokenView>> {
    let (owner, page, list) = request.parameters;
    let listing = listing::parse(owner, page)?;
    if let Some(selection) = Selection::parse(list, listing.after.as_deref(), listing.limit)? {
        let all = api.service.api_tokens.list(&request.call, &listing::all(listing)).await?;
        let standings = api.service.api_tokens.standings(&all.value.items, all.index).await?;
        return selection.respond(&uri, all, move |token| api_token_view(token, &standings)).await;
    }
    let reply = api.service.api_tokens.list(&request.call, &listing).await?;
    let standings = api.service.api_tokens.standings(&reply.value.items, reply.index).await?;
    let view = |token| api_token_view(token, &standings);
    Ok(listing::page("/access/tokens", &listing, reply, |token| token.id.clone(), view))
}

/// Creates an API token. The caller must have all permissions of the token's role.
#[utoipa::path(
    post,
    path = "/access/tokens",
    tag = "access",
    request_body = ApiTokenBody,
    responses((status = 201, body = ApiTokenView))
)]
async fn create_api_token(
    State(api): State<Api>,
    request: WriteRequest<Body<ApiTokenBody>>,
) -> HandlerResult<ApiTokenView> {
    let WriteRequest { call, body: Body(body), .. } = request;
    let new = NewApiToken {
        grant: grant(&body.role, body.org_id.as_deref(), body.app_id.as_deref())?,
        name: body.name,
        networks: body.networks.unwrap_or_default(),
        valid_for_ms: body.valid_for_ms,
    };
    let reply = api.service.api_tokens.create(&call, new).await?;
    let location = format!("/access/tokens/{}", reply.value.0.id);
    Ok(with_secret(&api, reply).await.created(&location))
}

/// Rotates an API token's secret. The old secret remains valid during the overlap period.
#[utoipa::path(
    post,
    path = "/access/tokens/{api_token_id}/rotate",
    tag = "access",
    request_body = Option<ApiTokenRotation>,
    responses((status = 200, body = ApiTokenView))
)]
async fn rotate_api_token(
    State(api): State<Api>,
    Ids(id): Ids<String>,
    request: WriteRequest<OptionalBody<ApiTokenRotation>>,
) -> HandlerResult<ApiTokenView> {
    let WriteRequest { call, body: OptionalBody(body), expected_revision, .. } = request;
    let rotated = api.service.api_tokens.rotate(
        &call,
        &id,
        expected_revision,
        body.valid_for_ms,
        body.overlap_ms,
    );
    Ok(with_secret(&api, rotated.await?).await)
}

/// Deletes an API token and revokes the sessions that were created with it.
#[utoipa::path(
    delete,
    path = "/access/tokens/{api_token_id}",
    tag = "access",
    responses((status = 204))
)]
async fn delete_api_token(
    State(api): State<Api>,
    Ids(id): Ids<String>,
    request: WriteRequest<Empty>,
) -> HandlerResult<()> {
    Ok(ApiResponse::no_content(api.service.api_tokens.delete(&request.call, &id).await?))
}
