//! Enrollment routes. Devices send requests without an account, and operators approve or deny them.

use axum::Extension;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use peat_gateway_api_types::query::PageQuery;
use peat_gateway_api_types::{
    ApprovalBody, CertificateView, Decision, DenialBody, EnrollBody, EnrolledView,
    EnrollmentRequestView, RenewBody, RenewedView,
};
use peat_gateway_control::enrollment::Admission;
use peat_gateway_control::enrollment::certificates::Renewal;
use peat_gateway_control::enrollment::proof::Proof;
use peat_gateway_control::{Error, Kind, Reply};
use peat_gateway_state::record::EnrollmentRequest;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::applicant::{EnrollRequest, applicant, explain_ignored_bearer};
use super::client_certificate::ClientChain;
use super::paging::{Paging, cursor_after};
use super::problem::Failure;
use super::request::{Body, Ids, OptionalBody, ReadRequest, WriteRequest};
use super::request_context::RequestContext;
use super::response::{ApiResponse, HandlerResult};
use crate::convert::applicant::signature;
use crate::convert::certificates::certificate_bytes;
use crate::convert::enrollment::{approval, enrolled_view};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(enroll))
        .routes(routes!(renew_certificate))
        .routes(routes!(list_enrollment_requests))
        .routes(routes!(approve_enrollment))
        .routes(routes!(deny_enrollment))
}

/// Rejects a device whose request an operator has denied.
pub(super) fn check_not_denied(request: &EnrollmentRequest) -> Result<(), Error> {
    let Some(reason) = &request.denied else { return Ok(()) };
    Err(Error::new(
        Kind::Forbidden,
        "enrollment_denied",
        format!("an operator denied this device: {reason}"),
    ))
}

/// Enrolls a device in a formation, or records its request as pending operator approval (202). The device
/// retries with the same key until there is a decision, and after a lost response. A retry returns the
/// same certificate, or a new one once `renew_after` is reached. Until the formation's `unsigned_until`, a request
/// may omit both `timestamp_ms` and `signature`; each such request consumes its credential, and gets no formation secret.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations/{app_id}/enroll",
    tag = "enrollment",
    request_body = EnrollBody,
    responses((status = 200, body = EnrolledView), (status = 202, body = EnrolledView))
)]
async fn enroll(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    Extension(context): Extension<RequestContext>,
    handshake: Option<Extension<ClientChain>>,
    headers: HeaderMap,
    request: Result<WriteRequest<EnrollRequest>, Failure>,
) -> HandlerResult<EnrolledView> {
    let (applicant, proof) = request
        .and_then(|request| Ok(applicant(&org, &app, &headers, handshake.as_deref(), request)?))
        .inspect_err(|_| api.service.enrollment.count_rejection(&context.source, &org))?;
    let admitted = match proof {
        Some(proof) => api.service.enrollment.enroll_with_proof(applicant, &proof).await,
        None => api.service.enrollment.enroll_unsigned(applicant).await,
    };
    let Reply { value, index } =
        admitted.map_err(|error| explain_ignored_bearer(error, &headers))?;
    let pending = match value {
        Admission::Enrolled(enrolled) => {
            let gateway = api.service.formations.gateway_for(&enrolled, index).await;
            let value = EnrolledView { gateway, ..enrolled_view(*enrolled) };
            return Ok(ApiResponse::of(Reply { value, index }, |view| view).secret());
        }
        Admission::Waiting(pending) => {
            check_not_denied(&pending)?;
            EnrolledView::pending(Decision::Pending, pending.revision)
        }
        Admission::Unapproved { slow_down: false } => EnrolledView::pending(Decision::Pending, 0),
        Admission::Unapproved { slow_down: true } => EnrolledView::pending(Decision::SlowDown, 0),
    };
    Ok(ApiResponse::of(Reply { value: pending, index }, |view| view)
        .with_status(StatusCode::ACCEPTED))
}

/// Converts a renewal request for the service.
fn renewal(org: &str, app: &str, request: WriteRequest<Body<RenewBody>>) -> Result<Renewal, Error> {
    let WriteRequest { call, body: Body(body), .. } = request;
    Ok(Renewal {
        org: org.to_owned(),
        app: app.to_owned(),
        certificate: certificate_bytes(&body.certificate)?,
        proof: Proof { timestamp_ms: body.timestamp_ms, signature: signature(&body.signature)? },
        source: call.source,
        request_id: call.request_id,
    })
}

/// Renews a certificate for the holder of its key, once two thirds of its lifetime have passed. An earlier
/// request, or one with a superseded certificate, returns the latest existing certificate. After a rotation, a
/// certificate is due at once, and the response has the new credentials. A certificate that has expired beyond the
/// formation's grace becomes a pending enrollment, and the request fails until an operator approves it.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations/{app_id}/renew",
    tag = "enrollment",
    request_body = RenewBody,
    responses((status = 200, body = RenewedView))
)]
async fn renew_certificate(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    Extension(context): Extension<RequestContext>,
    request: Result<WriteRequest<Body<RenewBody>>, Failure>,
) -> HandlerResult<RenewedView> {
    let renewal = request
        .and_then(|request| Ok(renewal(&org, &app, request)?))
        .inspect_err(|_| api.service.enrollment.count_rejection(&context.source, &org))?;
    let Reply { value: certificate, index } = api.service.enrollment.renew(renewal).await?;
    let rotated = api.service.enrollment.rotated_credentials(&certificate, index).await?;
    let mut value = RenewedView::from(CertificateView::renewed(certificate));
    if let Some(enrolled) = rotated {
        value.gateway = api.service.formations.gateway_for(&enrolled, index).await;
        let view = enrolled_view(enrolled);
        value.authority_public_key = view.authority_public_key;
        value.formation_secret = view.formation_secret;
    }
    Ok(ApiResponse::of(Reply { value, index }, |view| view).secret())
}

/// Lists the enrollment requests that are pending approval or were denied.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/enrollments",
    tag = "enrollment",
    params(PageQuery),
    responses((status = 200, body = [EnrollmentRequestView]))
)]
async fn list_enrollment_requests(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: ReadRequest<PageQuery>,
) -> HandlerResult<Vec<EnrollmentRequestView>> {
    let Paging { limit, cursor } = request.parameters.try_into()?;
    let service = &api.service;
    let reply = service
        .enrollment_requests
        .list(&request.call, &org, &app, cursor.as_deref(), limit)
        .await?;
    let page = &reply.value;
    let next = page.items.last().filter(|_| page.more).map(|last| {
        let cursor = cursor_after(&last.subject.to_string());
        format!("/orgs/{org}/formations/{app}/enrollments?limit={limit}&cursor={cursor}")
    });
    let response = ApiResponse::of(reply, |page| page.items.into_iter().map(Into::into).collect());
    Ok(response.with_next_page(next))
}

/// Approves a pending device. The device's next request returns the certificate.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations/{app_id}/enrollments/{public_key}/approve",
    tag = "enrollment",
    request_body = ApprovalBody,
    responses((status = 200, body = CertificateView))
)]
async fn approve_enrollment(
    State(api): State<Api>,
    Ids((org, app, key)): Ids<(String, String, String)>,
    request: WriteRequest<Body<ApprovalBody>>,
) -> HandlerResult<CertificateView> {
    let WriteRequest { call, body: Body(body), .. } = request;
    let reply =
        api.service.enrollment_requests.approve(&call, &org, &app, &key, approval(body)?).await?;
    Ok(ApiResponse::of(reply, Into::into))
}

/// Denies a pending device. The device's requests return the denial for 7 days.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations/{app_id}/enrollments/{public_key}/deny",
    tag = "enrollment",
    request_body = DenialBody,
    responses((status = 200, body = EnrollmentRequestView))
)]
async fn deny_enrollment(
    State(api): State<Api>,
    Ids((org, app, key)): Ids<(String, String, String)>,
    request: WriteRequest<OptionalBody<DenialBody>>,
) -> HandlerResult<EnrollmentRequestView> {
    let WriteRequest { call, body: OptionalBody(body), .. } = request;
    let reply = api.service.enrollment_requests.deny(&call, &org, &app, &key, body.reason).await?;
    Ok(ApiResponse::of(reply, Into::into))
}
