//! Routes for enrollment tokens. A token's secret is returned only when the token is created.

use axum::extract::State;
use axum::http::Uri;
use peat_gateway_api_types::query::{ListQuery, PageQuery};
use peat_gateway_api_types::{TokenBody, TokenView};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::paging::{Paging, cursor_after};
use super::request::{Body, Empty, Ids, ReadRequest, WriteRequest};
use super::response::{ApiResponse, HandlerResult};
use super::selection::{ROWS_MAX, Selection};
use crate::convert::tokens::{new_token, token_with_secret};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(create_token))
        .routes(routes!(list_tokens))
        .routes(routes!(get_token, delete_token))
        .routes(routes!(revoke_token))
}

/// Creates an enrollment token.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/tokens",
    tag = "tokens",
    request_body = TokenBody,
    responses((status = 201, body = TokenView))
)]
async fn create_token(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    request: WriteRequest<Body<TokenBody>>,
) -> HandlerResult<TokenView> {
    let WriteRequest { call, body: Body(body), .. } = request;
    let new = new_token(body)?;
    let reply = api.service.enrollment_tokens.create(&call, &org, new).await?;
    let location = format!("/orgs/{org}/tokens/{}", reply.value.token.token_id);
    let join = api.service.formations.join_string(&reply).await;
    let response = ApiResponse::of(reply, |created| token_with_secret(created, join));
    Ok(response.created(&location).secret())
}

/// Lists a formation's enrollment tokens, without their secrets.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/tokens",
    tag = "tokens",
    params(PageQuery, ListQuery),
    responses((status = 200, body = [TokenView]))
)]
async fn list_tokens(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    uri: Uri,
    request: ReadRequest<(PageQuery, ListQuery)>,
) -> HandlerResult<Vec<TokenView>> {
    let (page, list) = request.parameters;
    let Paging { limit, cursor } = page.try_into()?;
    if let Some(selection) = Selection::parse(list, cursor.as_deref(), limit)? {
        let tokens = &api.service.enrollment_tokens;
        let all = tokens.list(&request.call, &org, &app, None, ROWS_MAX).await?;
        return selection.respond(&uri, all, TokenView::from).await;
    }
    let reply = api
        .service
        .enrollment_tokens
        .list(&request.call, &org, &app, cursor.as_deref(), limit)
        .await?;
    let page = &reply.value;
    let next = page.items.last().filter(|_| page.more).map(|last| {
        let cursor = cursor_after(last.token_id.as_str());
        format!("/orgs/{org}/formations/{app}/tokens?limit={limit}&cursor={cursor}")
    });
    let response = ApiResponse::of(reply, |page| page.items.into_iter().map(Into::into).collect());
    Ok(response.with_next_page(next))
}

/// Returns an enrollment token, without its secret.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/tokens/{token_id}",
    tag = "tokens",
    responses((status = 200, body = TokenView))
)]
async fn get_token(
    State(api): State<Api>,
    Ids((org, token)): Ids<(String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<TokenView> {
    Ok(ApiResponse::of(
        api.service.enrollment_tokens.get(&request.call, &org, &token).await?,
        Into::into,
    ))
}

/// Revokes an enrollment token, so that no more devices can enroll with it. Enrolled devices keep their
/// certificates.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/tokens/{token_id}/revoke",
    tag = "tokens",
    responses((status = 200, body = TokenView))
)]
async fn revoke_token(
    State(api): State<Api>,
    Ids((org, token)): Ids<(String, String)>,
    request: WriteRequest<Empty>,
) -> HandlerResult<TokenView> {
    Ok(ApiResponse::of(
        api.service.enrollment_tokens.revoke(&request.call, &org, &token).await?,
        Into::into,
    ))
}

/// Deletes an enrollment token.
#[utoipa::path(
    delete,
    path = "/orgs/{org_id}/tokens/{token_id}",
    tag = "tokens",
    responses((status = 204))
)]
async fn delete_token(
    State(api): State<Api>,
    Ids((org, token)): Ids<(String, String)>,
    request: WriteRequest<Empty>,
) -> HandlerResult<()> {
    Ok(ApiResponse::no_content(
        api.service.enrollment_tokens.delete(&request.call, &org, &token).await?,
    ))
}
