//! Enrollment through OAuth: token exchange (RFC 8693) and the device code grant (RFC 8628).

use std::sync::Arc;

use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::{Extension, Json};
use peat_gateway_api_types::{DeviceEnrollmentForm, ExchangeForm, ExchangedView, OauthError};
use peat_gateway_control::enrollment::Admission;
use peat_gateway_control::{Error, Kind, Reply};
use peat_gateway_identity::DeviceCode;
use serde::de::DeserializeOwned;
use serde::de::value::{Error as FormError, MapDeserializer};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::enrollment::check_not_denied;
use super::problem::{Failed, Failure};
use super::request::{FromBody, Ids, TolerantBody, WriteRequest, is_json};
use super::request_context::RequestContext;
use super::response::{ApiResponse, HandlerResult};
use crate::convert::token_exchange::{
    DEVICE_GRANT, applicant, exchanged_view, non_empty, oauth_error,
};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new().routes(routes!(exchange_token)).routes(routes!(begin_device_enrollment))
}

/// A form, or the same fields as JSON. As RFC 6749 §3.2 requires, empty and unknown parameters are ignored and
/// duplicate ones are rejected.
struct Form<T>(T);

impl<T: DeserializeOwned> FromBody for Form<T> {
    fn read(headers: &HeaderMap, bytes: &Bytes) -> Result<Self, Error> {
        if is_json(headers) {
            return TolerantBody::read(headers, bytes).map(|TolerantBody(value)| Self(value));
        }
        let pairs = form_urlencoded::parse(bytes).filter(|(_, value)| !value.is_empty());
        let read = T::deserialize(MapDeserializer::<_, FormError>::new(pairs));
        read.map(Self).map_err(|why| {
            oauth_error("invalid_request", format!("failed to parse the form: {why}"))
        })
    }
}

fn oauth_response(error: &str, code: &str, detail: &str) -> Response {
    let allowed = |character: char| match character {
        '"' | '\\' => '\'',
        ' '..='~' => character,
        _ => '?',
    };
    let error_description = detail.chars().map(allowed).collect();
    let body = OauthError { error: error.to_owned(), error_description, code: code.to_owned() };
    (StatusCode::BAD_REQUEST, [(header::CACHE_CONTROL, "no-store")], Json(body)).into_response()
}

/// Converts a rejection into an OAuth error. Server-side and limit errors keep their status and problem
/// document, so that clients retry.
fn error_response(error: Error, is_device_grant: bool) -> Response {
    let word = match (error.kind, &*error.code) {
        (_, "too_many_attempts") if is_device_grant => "slow_down",
        (
            Kind::TooMany
            | Kind::TooLarge
            | Kind::Unavailable
            | Kind::NoSpace
            | Kind::UnknownOutcome
            | Kind::Internal,
            _,
        ) => {
            return Failure(error).into_response();
        }
        (_, "unsupported_grant_type") => "unsupported_grant_type",
        (Kind::NotFound, _) | (_, "invalid_target") => "invalid_target",
        (Kind::Forbidden, _) if is_device_grant => "access_denied",
        (Kind::Unauthenticated | Kind::Conflict, _) if is_device_grant => "invalid_grant",
        // RFC 8693 §2.2.2 uses this one code for tokens that are invalid or unacceptable by policy.
        _ => "invalid_request",
    };
    let mut response = oauth_response(word, &error.code, &error.detail);
    response.extensions_mut().insert(Failed(Arc::new(error)));
    response
}

/// Exchanges a provider's token, a SAML assertion or an approved device code for a mesh certificate.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations/{app_id}/token",
    tag = "enrollment",
    request_body(content = ExchangeForm, content_type = "application/x-www-form-urlencoded"),
    responses(
        (status = 200, body = ExchangedView),
        (status = 400, body = OauthError, description = "Rejected, or not approved yet")
    )
)]
async fn exchange_token(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    Extension(context): Extension<RequestContext>,
    request: Result<WriteRequest<Form<ExchangeForm>>, Failure>,
) -> Response {
    let form = request.map(|request| request.body.0).map_err(|Failure(error)| error);
    let is_device_grant = form.as_ref().is_ok_and(|form| form.grant_type == DEVICE_GRANT);
    let exchange = async {
        let (applicant, proof) = form
            .and_then(|form| applicant(form, &org, &app, &context.source, &context.request_id))
            .inspect_err(|_| api.service.enrollment.count_rejection(&context.source, &org))?;
        let Reply { value, index } =
            api.service.enrollment.enroll_with_proof(applicant, &proof).await?;
        let word = match value {
            Admission::Enrolled(enrolled) => {
                let response = ApiResponse::of(Reply { value: *enrolled, index }, exchanged_view);
                return Ok(response.secret().into_response());
            }
            Admission::Waiting(pending) => {
                check_not_denied(&pending).map(|()| "authorization_pending")?
            }
            Admission::Unapproved { slow_down: false } => "authorization_pending",
            Admission::Unapproved { slow_down: true } => "slow_down",
        };
        Ok(oauth_response(word, word, "the device has not been approved yet; retry later"))
    };
    exchange.await.unwrap_or_else(|error| error_response(error, is_device_grant))
}

/// Returns a device code, which a device without a keyboard displays to a user. The device then polls `enroll`
/// or `token` with the code.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/formations/{app_id}/device-code",
    tag = "enrollment",
    request_body(content = DeviceEnrollmentForm, content_type = "application/x-www-form-urlencoded"),
    responses((status = 200, body = DeviceCode))
)]
async fn begin_device_enrollment(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: WriteRequest<Form<DeviceEnrollmentForm>>,
) -> HandlerResult<DeviceCode> {
    let idp_id = non_empty(&request.body.0.idp_id);
    let reply = api
        .service
        .enrollment
        .begin_device_code(&request.call.source, (&org, &app), idp_id.as_deref())
        .await?;
    Ok(ApiResponse::of(reply, |code| code).secret())
}
