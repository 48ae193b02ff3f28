//! The server span of a request, with OpenTelemetry's conventional HTTP attributes.
//!
//! Paths, query strings, headers and bodies may contain secrets or document content, so a span has only the route.

use axum::extract::{MatchedPath, Request};
use axum::response::Response;
use peat_gateway_host::trace::{self as trace, Span, SpanKind, TraceContext};

use super::metrics::method_label;
use super::problem::Failed;
use super::request_context::REQUEST_ID;

/// Routes that are polled by machines, and are traced only if the request has a `traceparent`.
const PROBES: [&str; 4] = ["/health", "/livez", "/metrics", "/readyz"];

/// Starts the span of a request.
pub(super) fn start(request: &Request) -> Span {
    if !trace::is_enabled() {
        return Span::default();
    }
    let mut headers = request.headers().get_all("traceparent").iter();
    let parent = match (headers.next(), headers.next()) {
        (Some(only), None) => TraceContext::parse(only.as_bytes()),
        _ => None,
    };
    let route = request.extensions().get::<MatchedPath>().map(MatchedPath::as_str);
    if parent.is_none() && route.is_some_and(|route| PROBES.contains(&route)) {
        return Span::default();
    }
    let method = method_label(request.method());
    let name = route.map_or_else(|| method.to_owned(), |route| format!("{method} {route}"));
    let mut span = Span::start(name, SpanKind::Server, parent, None);
    span.text("http.request.method", method);
    if let Some(route) = route {
        span.text("http.route", route);
    }
    span
}

/// Ends the span of a request. Only a server error marks it as failed.
pub(super) fn end(mut span: Span, response: &Response) {
    if span.context().is_none() {
        return;
    }
    let status = response.status();
    span.number("http.response.status_code", status.as_u16().into());
    if let Some(id) = response.headers().get(REQUEST_ID).and_then(|id| id.to_str().ok()) {
        span.text("peat.request.id", id);
    }
    if let Some(Failed(error)) = response.extensions().get::<Failed>() {
        span.text("peat.error.code", &error.code);
    }
    if status.is_server_error() {
        span.fail(status.as_str());
    }
}
