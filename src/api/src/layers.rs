//! The middleware around every handler: tracing, request ID, limits, authentication, metrics and common headers.

use std::net::SocketAddr;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::Arc;
use std::time::Instant;

use axum::RequestExt as _;
use axum::extract::{ConnectInfo, MatchedPath, Path, Request, State};
use axum::http::{HeaderName, HeaderValue, Method, Version, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use futures_util::FutureExt;
use peat_gateway_control::rejections::{FailedRequest, RequestIds};
use peat_gateway_control::requests::limits::Effect;
use peat_gateway_control::{Caller, Error, Kind};
use peat_gateway_host::trace::scoped;

use super::auth::{DEVICES, authenticate};
use super::client_certificate::use_forwarded;
use super::etag_and_gzip::ResponseOptions;
use super::marking::mark;
use super::metrics::method_label;
use super::origin::Origin;
use super::path_ids::PathIds;
use super::problem::{self, Failed, Failure};
use super::request_context::{REQUEST_ID, RequestContext};
use super::security_headers::protect;
use super::{Api, spans};

/// The header with the log index that a response reflects.
pub(super) const INDEX: HeaderName = HeaderName::from_static("x-peat-index");
/// Maximum length of a request ID in bytes. A longer ID is replaced.
const REQUEST_ID_BYTES_MAX: usize = 128;
/// The sign-in routes that accept a client certificate.
const CERTIFICATE_SIGN_IN: [&str; 2] = ["/session/login/{provider}", "/session/token/{provider}"];

/// Returns the client's request ID if it is safe to log, or else generates one.
fn request_id(request: &Request) -> String {
    let harmless = |text: &&str| {
        (1..=REQUEST_ID_BYTES_MAX).contains(&text.len())
            && text.bytes().all(|b| b.is_ascii_alphanumeric() || b"-_.:/+=@".contains(&b))
    };
    let given = request.headers().get(REQUEST_ID).and_then(|value| value.to_str().ok());
    match given.filter(harmless) {
        Some(given) => given.to_owned(),
        None => ulid::Ulid::generate().to_string(),
    }
}

/// Runs around every request, and makes the request's span current.
pub(super) async fn middleware(State(api): State<Api>, request: Request, next: Next) -> Response {
    let span = spans::start(&request);
    let response = scoped(span.context(), pin!(respond(api, request, next))).await;
    spans::end(span, &response);
    response
}

/// Handles a request, in this order: request ID; concurrency permit and timeout; authentication;
/// the handler; then rejection counting, the cause of `not_found`, the problem document, the index header, and metrics.
///
/// This is one function instead of a layer per step, because every layer is boxed and cloned for each request.
async fn respond(api: Api, mut request: Request, next: Next) -> Response {
    let start = Instant::now();
    let method = request.method().clone();
    let version = request.version();
    let uri = request.uri().clone();
    let options = ResponseOptions::of(&request);
    let route = request.extensions().get::<MatchedPath>().cloned();
    let origin = Origin::of(&request, &api.trusted_proxies.current());
    let mut context = RequestContext {
        caller: Caller::Anonymous,
        source: origin.source(),
        request_id: request_id(&request),
    };
    let is_device = route.as_ref().is_some_and(|route| DEVICES.contains(&route.as_str()));
    let formation: Option<Path<(String, String)>> =
        if is_device { request.extract_parts().await.ok() } else { None };
    let matched = route.as_ref().map_or("", MatchedPath::as_str);
    let takes_certificate = is_device || CERTIFICATE_SIGN_IN.contains(&matched);
    let is_upload = method == Method::POST && matched.ends_with("/idps/{idp_id}/crls");
    let handler = with_limits(&api, &method, is_upload, async {
        let (mut parts, body) = request.into_parts();
        context.caller = match authenticate(&api, route.as_ref(), &parts, &origin).await {
            Ok(caller) => caller,
            Err(error) => return Failure(error).into_response(),
        };
        if takes_certificate
            && let Some(ConnectInfo(sender)) = parts.extensions.get::<ConnectInfo<SocketAddr>>()
            && let Some(name) = api.trusted_proxies.certificate_header(sender.ip().to_canonical())
            && let Err(error) = use_forwarded(&mut parts, name)
        {
            return Failure(error).into_response();
        }
        parts.extensions.insert(context.clone());
        parts.extensions.insert(origin);
        next.run(Request::from_parts(parts, body)).await
    });
    let mut response = mark(&api, handler.await).await;
    if let Some((options, route)) = options.zip(route.as_ref()) {
        response = options.apply(route.as_str(), response).await;
    }
    let status = response.status();
    let route = route.as_ref().map_or("unknown", MatchedPath::as_str);
    if let Some(Failed(error)) = response.extensions().get::<Failed>() {
        let failed = FailedRequest {
            source: &context.source,
            caller: &context.caller,
            asked: format!("{} {route}", method_label(&method)),
            is_device,
            formation: formation.as_ref().map(|Path((org, app))| (org.as_str(), app.as_str())),
        };
        let ids = PathIds::of(route, uri.path());
        api.service.rejections.report_with(failed, ids.with(&context.request_id), error).await;
        if error.kind == Kind::NotFound {
            let ids = ids.with(&context.request_id);
            // Boxed, because few of the requests that pass through here need the room.
            let cause = Box::pin(missing_parent(&api, &context.caller, &method, &ids)).await;
            // The code stays, because clients match on it.
            let cause = cause.map(|cause| Error { code: error.code.clone(), ..cause });
            if let Some(cause) = cause {
                response.extensions_mut().insert(Failed(Arc::new(cause)));
            }
        }
    }
    response = problem::describe(response, &context.request_id);
    let headers = response.headers_mut();
    protect(&method, headers);
    if headers.get(header::CONTENT_TYPE).is_some_and(|kind| kind == "text/event-stream") {
        // A proxy that buffers or compresses a stream holds its messages back.
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store, no-transform"));
        headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
    }
    if !headers.contains_key(INDEX) {
        // The response can't reflect anything newer than this node's current applied index.
        headers.insert(INDEX, api.service.status.applied_index().into());
    }
    if !method.is_safe()
        && let Some(index) = headers.get_mut(INDEX)
    {
        // Each write has a new index, which would only evict useful entries from the HTTP/2 header table.
        index.set_sensitive(true);
    }
    // HTTP/2 has no such header; its connections get a GOAWAY when the server drains.
    if version <= Version::HTTP_11 && api.draining.is_cancelled() {
        headers.insert(header::CONNECTION, HeaderValue::from_static("close"));
    }
    if let Ok(mut value) = HeaderValue::from_str(&context.request_id) {
        // Request IDs never repeat, so they stay out of HTTP/2's header table too.
        value.set_sensitive(true);
        headers.insert(REQUEST_ID, value);
    }
    api.metrics.observe(route, &method, status, start.elapsed());
    tracing::debug!(
        request_id = context.request_id,
        method = method_label(&method),
        route,
        status = status.as_u16(),
        "request completed"
    );
    response
}

/// Returns the error for the organization or formation in a request's path, if it doesn't exist.
async fn missing_parent(
    api: &Api,
    caller: &Caller,
    method: &Method,
    ids: &RequestIds<'_>,
) -> Option<Error> {
    api.service.organizations.missing_parent(caller, ids.org?, ids.app, effect(method)).await
}

fn effect(method: &Method) -> Effect {
    if matches!(*method, Method::GET | Method::HEAD) { Effect::Read } else { Effect::Write }
}

/// Runs a handler within the node's capacity limits, and converts a panic into an internal error.
async fn with_limits(
    api: &Api,
    method: &Method,
    is_upload: bool,
    handler: impl Future<Output = Response>,
) -> Response {
    // Pinned here, so that the large future isn't copied into each future that wraps it.
    let handler = pin!(AssertUnwindSafe(handler).catch_unwind());
    let result = if is_upload {
        // An upload outlasts the request timeout, and has its own limits on duration and concurrency.
        Ok(handler.await)
    } else {
        api.service.capacity.run(effect(method), handler).await
    };
    match result {
        Ok(Ok(response)) => response,
        Ok(Err(panic)) => problem::panicked(&*panic),
        Err(error) => Failure(error).into_response(),
    }
}
