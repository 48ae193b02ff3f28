//! Routes that list, count, and batch-approve or deny pending devices across formations.

use axum::extract::State;
use axum::http::{StatusCode, Uri};
use futures_util::{StreamExt, stream};
use peat_gateway_api_types::query::{EnrollmentStateQuery, ListQuery, PageQuery, ScopeQuery};
use peat_gateway_api_types::{
    ApprovalOrDenial, DecisionResult, DecisionsBody, DeviceDecision, EnrollmentRequestView,
    InboxCounts, InboxEntry,
};
use peat_gateway_control::enrollment::inbox::InboxRequest;
use peat_gateway_control::rejections::{FailedRequest, RequestIds};
use peat_gateway_control::requests::scope::{PageCursor, Scope};
use peat_gateway_control::{Call, Error, Operation, Reply};
use peat_gateway_crypto::sha256;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::paging::Paging;
use super::request::{Body, Empty, Ids, ReadRequest, WriteRequest};
use super::response::{ApiResponse, HandlerResult};
use super::scope::{paged, parse_scope};
use super::selection::{ROWS_MAX, Selection};
use super::{Api, problem};
use crate::convert::enrollment::approval;

/// Maximum number of decisions in one request. Larger requests are rejected.
const DECISIONS_MAX: usize = 100;

/// Maximum number of a request's decisions that are processed concurrently.
const CONCURRENT_DECISIONS_MAX: usize = 8;

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(list_all_enrollments))
        .routes(routes!(count_enrollments))
        .routes(routes!(decide_enrollments))
        .routes(routes!(reopen_enrollment))
}

/// Lists the pending and denied devices in all formations that the caller can read.
#[utoipa::path(
    get,
    path = "/enrollments",
    tag = "enrollment",
    params(ScopeQuery, EnrollmentStateQuery, PageQuery, ListQuery),
    responses((status = 200, body = [InboxEntry]))
)]
async fn list_all_enrollments(
    State(api): State<Api>,
    uri: Uri,
    request: ReadRequest<(ScopeQuery, EnrollmentStateQuery, PageQuery, ListQuery)>,
) -> HandlerResult<Vec<InboxEntry>> {
    let (scope, EnrollmentStateQuery { state }, page, list) = request.parameters;
    let page = Paging::try_from(page)?;
    if let Some(selection) = Selection::parse(list, page.cursor.as_deref(), page.limit)? {
        let scope = parse_scope(scope);
        let start = PageCursor::read(None);
        let all = api.service.inbox.list(&request.call, scope, state, start, ROWS_MAX).await?;
        return selection.respond(&uri, all, InboxEntry::from).await;
    }
    let reply = api
        .service
        .inbox
        .list(
            &request.call,
            parse_scope(scope),
            state,
            PageCursor::read(page.cursor.as_deref()),
            page.limit,
        )
        .await?;
    let key = |(org, app, last): &InboxRequest| PageCursor::write(org, app, &last.subject);
    Ok(paged(&uri, reply, key, InboxEntry::from))
}

/// Counts the pending and denied devices, by formation.
#[utoipa::path(
    get,
    path = "/enrollments/counts",
    tag = "enrollment",
    params(ScopeQuery),
    responses((status = 200, body = InboxCounts))
)]
async fn count_enrollments(
    State(api): State<Api>,
    request: ReadRequest<ScopeQuery>,
) -> HandlerResult<InboxCounts> {
    Ok(ApiResponse::of(
        api.service.inbox.count(&request.call, parse_scope(request.parameters)).await?,
        |counts| counts,
    ))
}

/// Approves or denies several devices. Each decision succeeds or fails independently, and the results are
/// returned in request order.
#[utoipa::path(
    post,
    path = "/enrollments/decisions",
    tag = "enrollment",
    request_body = DecisionsBody,
    responses((status = 200, body = [DecisionResult]))
)]
async fn decide_enrollments(
    State(api): State<Api>,
    request: WriteRequest<Body<DecisionsBody>>,
) -> HandlerResult<Vec<DecisionResult>> {
    let WriteRequest { call, body: Body(DecisionsBody { decisions }), .. } = request;
    Scope::default().authorize(&call.caller, Operation::DecideEnrollment)?;
    if decisions.len() > DECISIONS_MAX {
        let detail = format!(
            "a request can contain at most {DECISIONS_MAX} decisions, not {}; send them in smaller batches",
            decisions.len()
        );
        return Err(Error::field("too_many_decisions", "/decisions", detail).into());
    }
    let deciding = stream::iter(decisions)
        .enumerate()
        .map(|(number, one)| decide(&api, part_of(&call, number), one));
    let (indexes, value): (Vec<u64>, Vec<_>) =
        deciding.buffered(CONCURRENT_DECISIONS_MAX).unzip().await;
    let index = indexes.into_iter().fold(api.service.status.applied_index(), u64::max);
    Ok(ApiResponse::of(Reply { value, index }, |results| results))
}

/// Derives a separate idempotency key for each decision, so that a retry applies only the remaining ones.
fn part_of(call: &Call, number: usize) -> Call {
    let mut part = call.clone();
    if let Some(idempotency) = &mut part.idempotency {
        idempotency.key = format!("{}/{number}", hex::encode(sha256::digest(&idempotency.key)));
    }
    part
}

/// Applies a decision. Returns its log index (0 on failure) and the result.
async fn decide(api: &Api, call: Call, one: DeviceDecision) -> (u64, DecisionResult) {
    let DeviceDecision { org_id, app_id, public_key, decision } = one;
    let service = &api.service;
    let org = &org_id;
    let app = &app_id;
    let key = &public_key;
    let deciding = async {
        Ok::<_, Error>(match decision {
            ApprovalOrDenial::Approve(body) => {
                service
                    .enrollment_requests
                    .approve(&call, org, app, key, approval(body)?)
                    .await?
                    .index
            }
            ApprovalOrDenial::Deny(body) => {
                service.enrollment_requests.deny(&call, org, app, key, body.reason).await?.index
            }
        })
    };
    let (index, status, code, detail) = match deciding.await {
        Ok(index) => (index, StatusCode::OK, None, None),
        Err(error) => {
            problem::log_fault(&error, &call.request_id);
            // The response as a whole succeeds, so the middleware doesn't see this failure.
            let failed = FailedRequest {
                source: &call.source,
                caller: &call.caller,
                asked: "POST /enrollments/decisions".to_owned(),
                is_device: false,
                formation: None,
            };
            let ids = RequestIds { request_id: &call.request_id, ..RequestIds::default() };
            service.rejections.report_with(failed, ids, &error).await;
            (0, problem::status(error.kind), Some(error.code.into_owned()), Some(error.detail))
        }
    };
    (index, DecisionResult { org_id, app_id, public_key, status: status.as_u16(), code, detail })
}

/// Reverses a denial, so that the device is pending again.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations/{app_id}/enrollments/{public_key}/reopen",
    tag = "enrollment",
    responses((status = 200, body = EnrollmentRequestView))
)]
async fn reopen_enrollment(
    State(api): State<Api>,
    Ids((org, app, key)): Ids<(String, String, String)>,
    request: WriteRequest<Empty>,
) -> HandlerResult<EnrollmentRequestView> {
    Ok(ApiResponse::of(
        api.service.enrollment_requests.reopen(&request.call, &org, &app, &key).await?,
        Into::into,
    ))
}
