//! Errors as RFC 9457 problem documents, and the single table that maps error kinds to HTTP statuses.
//!
//! A handler fails with a [`Failure`]. The outermost layer, which knows the request ID, converts it into
//! a problem document and logs the details that only the operator should see.

use std::any::Any;
use std::sync::Arc;

use axum::body::Body;
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use peat_gateway_api_types::{FieldProblem, Problem, RequiredApproval};
use peat_gateway_control::{Error, Kind};
use peat_gateway_host::causes::chain;

/// The content type of problem documents.
pub(super) const CONTENT_TYPE: &str = "application/problem+json";

/// A failed request.
#[derive(Debug)]
pub(super) struct Failure(pub(super) Error);

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self(error)
    }
}

/// A response extension that carries the error to the outer layers.
#[derive(Clone)]
pub(super) struct Failed(pub(super) Arc<Error>);

/// Returns the HTTP status for an error kind.
pub(super) fn status(kind: Kind) -> StatusCode {
    match kind {
        Kind::Invalid => StatusCode::BAD_REQUEST,
        Kind::Unauthenticated => StatusCode::UNAUTHORIZED,
        Kind::Forbidden => StatusCode::FORBIDDEN,
        Kind::NotFound => StatusCode::NOT_FOUND,
        Kind::MethodNotAllowed => StatusCode::METHOD_NOT_ALLOWED,
        Kind::Conflict => StatusCode::CONFLICT,
        Kind::PreconditionFailed => StatusCode::PRECONDITION_FAILED,
        Kind::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        Kind::UnsupportedMediaType => StatusCode::UNSUPPORTED_MEDIA_TYPE,
        Kind::Unprocessable => StatusCode::UNPROCESSABLE_ENTITY,
        Kind::TooMany => StatusCode::TOO_MANY_REQUESTS,
        Kind::Internal => StatusCode::INTERNAL_SERVER_ERROR,
        Kind::Unavailable => StatusCode::SERVICE_UNAVAILABLE,
        Kind::NoSpace => StatusCode::INSUFFICIENT_STORAGE,
        Kind::UnknownOutcome => StatusCode::GATEWAY_TIMEOUT,
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        let mut response = status(self.0.kind).into_response();
        response.extensions_mut().insert(Failed(Arc::new(self.0)));
        response
    }
}

/// Adds the problem document to an error response, and logs internal errors.
pub(super) fn describe(response: Response, request_id: &str) -> Response {
    let Some(Failed(error)) = response.extensions().get().cloned() else { return response };
    log_fault(&error, request_id);
    if response.headers().contains_key(header::CONTENT_TYPE) {
        // The handler has already written an HTML error page or an OAuth error response.
        return response;
    }
    let status = status(error.kind);
    let pointer = error.pointer.clone();
    let approval = error.needed_approval().and_then(|needed| {
        Some(RequiredApproval::new(
            needed.org_id.as_ref()?.to_string(),
            needed.action.clone().into(),
        ))
    });
    let problem = Problem {
        r#type: format!("urn:peat-gateway:problem:{}", error.code),
        title: status.canonical_reason().unwrap_or("Error").to_owned(),
        status: status.as_u16(),
        detail: error.detail.clone(),
        code: error.code.to_string(),
        request_id: request_id.to_owned(),
        errors: pointer
            .map(|pointer| FieldProblem { pointer, detail: error.detail.clone() })
            .into_iter()
            .collect(),
        approval,
        subcode: error.subcode.map(str::to_owned),
    };
    let body = serde_json::to_vec(&problem);
    let body = body.expect("a problem has only strings and numbers");
    let (mut parts, _) = response.into_parts();
    let headers = &mut parts.headers;
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(CONTENT_TYPE));
    headers.remove(header::CONTENT_LENGTH);
    if let Some(seconds) = error.retry_after_seconds() {
        headers.insert(header::RETRY_AFTER, seconds.into());
    }
    if error.kind == Kind::TooLarge {
        // The rest of the body is not read, so the connection closes and the client must not reuse it.
        headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    if error.kind == Kind::Unauthenticated {
        let challenge = HeaderValue::from_static("Bearer realm=\"peat-gateway\"");
        headers.insert(header::WWW_AUTHENTICATE, challenge);
    }
    Response::from_parts(parts, Body::from(body))
}

pub(super) async fn unknown_path() -> Failure {
    Failure(Error::new(
        Kind::NotFound,
        "unknown_path",
        "unknown path; /openapi.json lists all paths",
    ))
}

pub(super) async fn wrong_method(method: Method) -> Failure {
    let detail =
        format!("{method} is not allowed on this path; the Allow header lists the allowed methods");
    Failure(Error::new(Kind::MethodNotAllowed, "method_not_allowed", detail))
}

pub(super) fn panicked(panic: &(dyn Any + Send)) -> Response {
    let text = panic
        .downcast_ref::<String>()
        .map(String::as_str)
        .or_else(|| panic.downcast_ref::<&str>().copied())
        .unwrap_or("no message");
    Failure(Error::internal(format!("a handler panicked: {text}"))).into_response()
}

/// Logs an internal error, including the causes that are hidden from clients.
pub(super) fn log_fault(error: &Error, request_id: &str) {
    if error.kind == Kind::Internal {
        tracing::error!(request_id, error = chain(error), "request failed");
    }
}
