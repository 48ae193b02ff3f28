//! Routes for the caller's own session, signing in with a token, signing out, and other users' sessions.

use axum::Extension;
use axum::extract::State;
use axum::http::{HeaderMap, Uri};
use peat_gateway_api_types::query::{
    DryRunQuery, ListQuery, MineQuery, NoticeQuery, OwnerQuery, PageQuery,
};
use peat_gateway_api_types::{
    DeletionPreview, OpenSessionView, SessionView, SignOutBody, SignedOutView,
};
use peat_gateway_cluster::Consistency;
use peat_gateway_control::Reply;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::listing;
use crate::auth::BACKGROUND;
use crate::bearer::bearer;
use crate::convert::sessions::session_view;
use crate::deletion::Deletion;
use crate::origin::Origin;
use crate::request::{Empty, Ids, OptionalBody, ReadRequest, WriteRequest, WriteRequestWithQuery};
use crate::response::{ApiResponse, HandlerResult};
use crate::selection::Selection;
use crate::{Api, cookie};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(get_session, create_session, delete_session))
        .routes(routes!(sign_out))
        .routes(routes!(list_sessions))
        .routes(routes!(end_session))
}

/// Returns the caller's identity and permissions.
#[utoipa::path(
    get,
    path = "/session",
    tag = "access",
    responses((status = 200, body = SessionView))
)]
async fn get_session(
    State(api): State<Api>,
    headers: HeaderMap,
    request: ReadRequest<()>,
) -> HandlerResult<SessionView> {
    let reply = Reply { value: request.call.caller, index: api.service.status.applied_index() };
    Ok(ApiResponse::of(reply, |caller| session_view(&caller, !headers.contains_key(BACKGROUND)))
        .secret())
}

/// Exchanges the bearer token for a session cookie, so that scripts in the page don't hold the token.
#[utoipa::path(
    post,
    path = "/session",
    tag = "access",
    params(NoticeQuery),
    responses((status = 201, body = SessionView))
)]
async fn create_session(
    State(api): State<Api>,
    Extension(origin): Extension<Origin>,
    headers: HeaderMap,
    WriteRequestWithQuery(request, notice): WriteRequestWithQuery<Empty, NoticeQuery>,
) -> HandlerResult<SessionView> {
    api.service.settings.require_acceptance(&notice).await?;
    let reply = api
        .service
        .sessions
        .exchange_token(&request.call, bearer(&headers).unwrap_or_default())
        .await?;
    let cookie = cookie::set(&api, &reply.value, &origin);
    let since = Consistency { stale: true, min_index: reply.index, max_staleness: None };
    let caller = api
        .service
        .authenticator
        .identify(&api.credential(reply.value.clone(), &origin), since)
        .await?;
    Ok(ApiResponse::of(reply, |_| session_view(&caller, false))
        .created("/session")
        .with_cookie(&cookie))
}

/// Signs out by revoking the current session, or all of the caller's sessions.
#[utoipa::path(
    delete,
    path = "/session",
    tag = "access",
    request_body = Option<SignOutBody>,
    responses((status = 204))
)]
async fn delete_session(
    State(api): State<Api>,
    Extension(origin): Extension<Origin>,
    request: WriteRequest<OptionalBody<SignOutBody>>,
) -> HandlerResult<()> {
    let reply = api
        .service
        .sessions
        .sign_out(&request.call, request.body.0.everywhere == Some(true))
        .await?;
    Ok(ApiResponse::no_content(reply).with_cookie(&cookie::clear(&api, &origin)))
}

/// Signs out like `DELETE /session`, and returns the URL at which the browser signs out of the identity provider.
#[utoipa::path(
    post,
    path = "/session/logout",
    tag = "access",
    request_body = Option<SignOutBody>,
    responses((status = 200, body = SignedOutView))
)]
async fn sign_out(
    State(api): State<Api>,
    Extension(origin): Extension<Origin>,
    request: WriteRequest<OptionalBody<SignOutBody>>,
) -> HandlerResult<SignedOutView> {
    let everywhere = request.body.0.everywhere == Some(true);
    let reply = api.service.sign_in.sign_out(&request.call, everywhere).await?;
    Ok(ApiResponse::of(reply, |view| view).secret().with_cookie(&cookie::clear(&api, &origin)))
}

/// Lists the active sessions and their principals.
#[utoipa::path(
    get,
    path = "/access/sessions",
    tag = "access",
    params(MineQuery, OwnerQuery, PageQuery, ListQuery),
    responses((status = 200, body = [OpenSessionView]))
)]
async fn list_sessions(
    State(api): State<Api>,
    uri: Uri,
    request: ReadRequest<(MineQuery, OwnerQuery, PageQuery, ListQuery)>,
) -> HandlerResult<Vec<OpenSessionView>> {
    let (MineQuery { mine }, owner, page, list) = request.parameters;
    let listing = listing::parse(owner, page)?;
    if let Some(selection) = Selection::parse(list, listing.after.as_deref(), listing.limit)? {
        let all = match mine {
            Some(true) => api.service.sessions.list_own(&request.call).await?,
            _ => api.service.sessions.list(&request.call, &listing::all(listing)).await?,
        };
        return selection.respond(&uri, all, OpenSessionView::from).await;
    }
    let reply = match mine {
        Some(true) => api.service.sessions.list_own(&request.call).await?,
        _ => api.service.sessions.list(&request.call, &listing).await?,
    };
    Ok(listing::page(
        "/access/sessions",
        &listing,
        reply,
        |session| session.id.clone(),
        OpenSessionView::from,
    ))
}

/// Revokes a session. Takes effect immediately on every node. Revoking another person's session also suspends their API
/// tokens until they sign in again.
#[utoipa::path(
    delete,
    path = "/access/sessions/{session_id}",
    tag = "access",
    params(DryRunQuery),
    responses((status = 204), (status = 200, body = DeletionPreview, description = "With dry_run: what would be removed"))
)]
async fn end_session(
    State(api): State<Api>,
    Ids(id): Ids<String>,
    WriteRequestWithQuery(request, query): Deletion,
) -> HandlerResult<DeletionPreview> {
    let sessions = &api.service.sessions;
    if query.dry_run == Some(true) {
        let reply = sessions.preview_revocation(&request.call, &id).await?;
        let preview = |effects| DeletionPreview { effects, ..DeletionPreview::default() };
        return Ok(ApiResponse::of(reply, preview));
    }
    Ok(ApiResponse::no_content(sessions.revoke(&request.call, &id).await?))
}
