//! Routes for admission rules, which determine what a device is granted for an identity provider's credential.

mod simulation;

use axum::extract::State;
use peat_gateway_api_types::{RuleBody, RuleView};
use peat_gateway_control::Reply;
use peat_gateway_control::enrollment::rules::Rule;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::request::{Body, Empty, Ids, ReadRequest, WriteRequest};
use super::response::{ApiResponse, HandlerResult};
use crate::convert::rules::{rule_terms, rule_view};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(create_rule, list_rules))
        .routes(routes!(get_rule, replace_rule, delete_rule))
        .routes(routes!(simulation::simulate_rules))
}

fn respond(reply: Reply<Rule>) -> ApiResponse<RuleView> {
    let revision = reply.value.stored.stamp.revision;
    ApiResponse::of(reply, rule_view).tagged(revision)
}

/// Creates an admission rule.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/policy-rules",
    tag = "rules",
    request_body = RuleBody,
    responses((status = 201, body = RuleView))
)]
async fn create_rule(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    request: WriteRequest<Body<RuleBody>>,
) -> HandlerResult<RuleView> {
    let reply =
        api.service.rules.put(&request.call, &org, None, rule_terms(request.body.0)?, None).await?;
    let location = format!("/orgs/{org}/policy-rules/{}", reply.value.stored.id.id);
    Ok(respond(reply).created(&location))
}

/// Lists all admission rules in evaluation order.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/policy-rules",
    tag = "rules",
    responses((status = 200, body = [RuleView]))
)]
async fn list_rules(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    request: ReadRequest<()>,
) -> HandlerResult<Vec<RuleView>> {
    let reply = api.service.rules.list(&request.call, &org).await?;
    Ok(ApiResponse::of(reply, |rules| rules.into_iter().map(rule_view).collect()))
}

/// Returns an admission rule.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/policy-rules/{rule_id}",
    tag = "rules",
    responses((status = 200, body = RuleView))
)]
async fn get_rule(
    State(api): State<Api>,
    Ids((org, id)): Ids<(String, String)>,
    request: ReadRequest<()>,
) -> HandlerResult<RuleView> {
    Ok(respond(api.service.rules.get(&request.call, &org, &id).await?))
}

/// Replaces an entire admission rule.
#[utoipa::path(
    put,
    path = "/orgs/{org_id}/policy-rules/{rule_id}",
    tag = "rules",
    request_body = RuleBody,
    responses((status = 200, body = RuleView))
)]
async fn replace_rule(
    State(api): State<Api>,
    Ids((org, id)): Ids<(String, String)>,
    request: WriteRequest<Body<RuleBody>>,
) -> HandlerResult<RuleView> {
    let WriteRequest { call, body: Body(body), expected_revision } = request;
    Ok(respond(
        api.service.rules.put(&call, &org, Some(&id), rule_terms(body)?, expected_revision).await?,
    ))
}

/// Deletes an admission rule. Devices that the rule admitted keep their certificates.
#[utoipa::path(
    delete,
    path = "/orgs/{org_id}/policy-rules/{rule_id}",
    tag = "rules",
    responses((status = 204))
)]
async fn delete_rule(
    State(api): State<Api>,
    Ids((org, id)): Ids<(String, String)>,
    request: WriteRequest<Empty>,
) -> HandlerResult<()> {
    Ok(ApiResponse::no_content(
        api.service.rules.delete(&request.call, &org, &id, request.expected_revision).await?,
    ))
}
