//! The request context: the result of authentication, which the middleware attaches for the handler.

use axum::http::HeaderName;
use peat_gateway_control::Caller;

/// The request ID header.
pub(super) const REQUEST_ID: HeaderName = HeaderName::from_static("x-request-id");

/// The request context: the caller, and the request ID used in logs.
#[derive(Clone, Debug)]
pub(super) struct RequestContext {
    pub(super) caller: Caller,
    /// The client address without the port; empty if unknown.
    pub(super) source: String,
    pub(super) request_id: String,
}

impl RequestContext {
    /// Returns an anonymous context, for a request that did not pass through the authentication layer.
    pub(super) fn anonymous() -> Self {
        Self { caller: Caller::Anonymous, source: String::new(), request_id: String::new() }
    }
}
