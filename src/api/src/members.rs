//! Routes for membership changes. Each request may include `If-Match` with the entity tag from
//! `GET /cluster`.

use axum::extract::State;
use peat_gateway_api_types::query::InitQuery;
use peat_gateway_api_types::{
    JoinRequest, MembershipChangedView, NewMember, Promotion, Removal, Transfer,
};
use peat_gateway_cluster::MembershipCommand;
use peat_gateway_control::cluster::members::node_id;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::request::{Body, Empty, Ids, OptionalBody, WriteRequest, WriteRequestWithQuery};
use super::response::{ApiResponse, HandlerResult};
use crate::convert::members::membership_changed_view;

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(add_member))
        .routes(routes!(remove_member))
        .routes(routes!(promote_member))
        .routes(routes!(transfer_leadership))
        .routes(routes!(init_cluster))
        .routes(routes!(join_cluster))
}

/// Adds the node waiting at the given address as a learner. The learner is promoted once it has caught up.
#[utoipa::path(
    post,
    path = "/cluster/members",
    tag = "cluster",
    request_body = NewMember,
    responses((status = 201, body = MembershipChangedView))
)]
async fn add_member(
    State(api): State<Api>,
    request: WriteRequest<Body<NewMember>>,
) -> HandlerResult<MembershipChangedView> {
    let Body(NewMember { peer_address, learner_only }) = request.body;
    let add = MembershipCommand::Add { peer_address, learner_only };
    let reply = api.service.members.change(&request.call, add, request.expected_revision).await?;
    let membership = reply.value.membership;
    let location = format!("/cluster/members/{}", reply.value.node);
    Ok(ApiResponse::of(reply, membership_changed_view).created(&location).tagged(membership))
}

/// Promotes a learner that has caught up to a voter, optionally replacing another member.
#[utoipa::path(
    post,
    path = "/cluster/members/{node_id}/promote",
    tag = "cluster",
    params(("node_id" = String, Path, description = "16 hexadecimal digits")),
    request_body = Option<Promotion>,
    responses((status = 200, body = MembershipChangedView))
)]
async fn promote_member(
    State(api): State<Api>,
    Ids(id): Ids<String>,
    request: WriteRequest<OptionalBody<Promotion>>,
) -> HandlerResult<MembershipChangedView> {
    let node = node_id(&id)?;
    let replaces = request.body.0.replaces.as_deref().map(node_id).transpose()?;
    let promote = MembershipCommand::Promote { node, replaces };
    let reply =
        api.service.members.change(&request.call, promote, request.expected_revision).await?;
    let membership = reply.value.membership;
    Ok(ApiResponse::of(reply, membership_changed_view).tagged(membership))
}

/// Removes a member permanently. Its process exits, and its ID can never rejoin.
#[utoipa::path(
    delete,
    path = "/cluster/members/{node_id}",
    tag = "cluster",
    params(("node_id" = String, Path, description = "16 hexadecimal digits")),
    request_body = Option<Removal>,
    responses((status = 200, body = MembershipChangedView))
)]
async fn remove_member(
    State(api): State<Api>,
    Ids(id): Ids<String>,
    request: WriteRequest<OptionalBody<Removal>>,
) -> HandlerResult<MembershipChangedView> {
    let node = node_id(&id)?;
    let OptionalBody(Removal { force, reason }) = request.body;
    let forced = force.then(|| reason.unwrap_or_default());
    let remove = MembershipCommand::Remove { node, forced };
    let reply =
        api.service.members.change(&request.call, remove, request.expected_revision).await?;
    let membership = reply.value.membership;
    Ok(ApiResponse::of(reply, membership_changed_view).tagged(membership))
}

/// Transfers leadership to another voter, and waits until that voter is the leader.
#[utoipa::path(
    post,
    path = "/cluster/transfer",
    tag = "cluster",
    request_body = Option<Transfer>,
    responses((status = 200, body = MembershipChangedView))
)]
async fn transfer_leadership(
    State(api): State<Api>,
    request: WriteRequest<OptionalBody<Transfer>>,
) -> HandlerResult<MembershipChangedView> {
    let to = request.body.0.to.as_deref().map(node_id).transpose()?;
    let transfer = MembershipCommand::Transfer { to };
    let reply =
        api.service.members.change(&request.call, transfer, request.expected_revision).await?;
    Ok(ApiResponse::of(reply, membership_changed_view))
}

/// Bootstraps the cluster described by this node's configuration. For a node with `PEAT_BOOTSTRAP=wait`.
#[utoipa::path(post, path = "/cluster/init", tag = "cluster", params(InitQuery), responses((status = 204)))]
async fn init_cluster(
    State(api): State<Api>,
    WriteRequestWithQuery(request, query): WriteRequestWithQuery<Empty, InitQuery>,
) -> HandlerResult<()> {
    let members = &api.service.members;
    Ok(ApiResponse::no_content(match query.ignore_cluster {
        Some(ignored) => members.bootstrap_ignoring(&request.call, &ignored).await?,
        None => members.bootstrap(&request.call).await?,
    }))
}

/// Joins this node to a cluster. For a node with `PEAT_BOOTSTRAP=wait`.
#[utoipa::path(
    post,
    path = "/cluster/join",
    tag = "cluster",
    request_body = JoinRequest,
    responses((status = 204))
)]
async fn join_cluster(
    State(api): State<Api>,
    request: WriteRequest<Body<JoinRequest>>,
) -> HandlerResult<()> {
    let Body(JoinRequest { addresses }) = request.body;
    Ok(ApiResponse::no_content(api.service.members.join(&request.call, &addresses).await?))
}
