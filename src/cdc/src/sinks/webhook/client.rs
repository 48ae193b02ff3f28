//! Posts events and classifies the responses.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures_util::future::BoxFuture;
use peat_gateway_config::{Environment, Process};
use peat_gateway_host::causes::chain;
use peat_gateway_net::guard::Guard;
use peat_gateway_net::proxy;
use peat_gateway_state::ids::OrgId;
use reqwest::header::{CONTENT_TYPE, HeaderMap, HeaderValue, RETRY_AFTER};
use reqwest::{Client, Response, StatusCode, Url};
use zeroize::Zeroizing;

use super::body::Body;
use super::{WebhookSink, headers, response_headers, signature};
use crate::sinks::credentials::SinkCredentials;
use crate::sinks::tls::Tls;
use crate::sinks::{
    Delivery, DeliveryLimits, Destination, Failure, FailureClass, Invalid, Open, OpenContext,
    Receipt, outbound, retry_after, server_url,
};

/// Timeouts for reading a response body: to get the reason for an error, and to drain a successful response so
/// that the connection can be reused. Endpoints may keep a response open indefinitely.
const ERROR_BODY_TIMEOUT: Duration = Duration::from_secs(1);
const DRAIN_BODY_TIMEOUT: Duration = Duration::from_millis(50);
/// Maximum bytes read from a response body, after which the connection is closed.
const RESPONSE_BYTES_MAX: usize = 64 << 10;
/// Maximum number of characters kept of an error response body.
const EXCERPT_CHARACTERS: usize = 200;
/// Maximum bytes of events per batch. Even with CloudEvents envelopes, the body stays below 1 MiB, a common
/// server limit.
const BATCH_BYTES_MAX: usize = 512 << 10;
/// Number of lanes without batching. It exceeds the default number of concurrent requests, so that parked
/// lanes don't reduce concurrency.
const LANES: usize = 256;

/// An HTTP endpoint.
struct WebhookDestination {
    client: Client,
    url: Url,
    settings: WebhookSink,
    org: OrgId,
    /// The secrets to mask in a response before it is truncated.
    credentials: SinkCredentials,
    signing_keys: Vec<Zeroizing<Vec<u8>>>,
    /// The headers that are sent with every request.
    headers: HeaderMap,
    guard: Guard,
}

impl Open for WebhookSink {
    fn open(&self, context: &OpenContext<'_>) -> Result<Arc<dyn Destination>, Invalid> {
        let url = server_url::parse(&self.url, &["http", "https"])?;
        let mut headers = headers::of(context.credentials)?;
        headers.insert("x-peat-epoch", HeaderValue::from(context.epoch.0));
        // A sink may already set this header itself, to serve a receiver of the single-node gateway.
        if let Ok(org) = HeaderValue::from_str(context.org.as_str()) {
            headers.entry("x-peat-org-id").or_insert(org);
        }
        let (client, guard) = WebhookDestination::client(&url, context)?;
        let credentials = context.credentials.with_secrets_in(Some(&url));
        Ok(Arc::new(WebhookDestination {
            client,
            url,
            settings: self.clone(),
            org: context.org.clone(),
            credentials,
            signing_keys: signature::keys(context.credentials)?,
            headers,
            guard,
        }))
    }
}

impl WebhookDestination {
    fn client(url: &Url, context: &OpenContext<'_>) -> Result<(Client, Guard), Invalid> {
        let tls = Tls::read(context.credentials)?.rustls();
        let proxy = context.node.webhook_proxy.as_ref();
        let proxy = proxy.map(|proxy| proxy::for_webhooks(proxy.expose(), &Process.variables()));
        let proxy = proxy.transpose().map_err(|error| Invalid::new("", error.to_string()))?;
        // A sink must not be able to bypass the check by using the proxy itself as its endpoint.
        let proxy_host = proxy
            .as_ref()
            .map(|(host, _)| host.clone())
            .filter(|host| url.host_str() != Some(host));
        let guard = context.node.webhook_guard(context.org.as_str()).through(proxy_host);
        let client = outbound::http_client(url, tls, &guard);
        let client = match proxy {
            Some((_, proxy)) => client.proxy(proxy),
            None => client,
        };
        client
            .build()
            .map(|client| (client, guard))
            .map_err(|error| Invalid::new("", format!("could not build the HTTP client: {error}")))
    }

    async fn post(&self, events: &[Delivery]) -> Result<Receipt, Failure> {
        self.guard.check_url(&self.url).map_err(|denied| Failure::down(denied.to_string()))?;
        let body = Body::of(&self.settings, &self.org, events);
        let timestamp = unix_seconds();
        let mut request = self
            .client
            .post(self.url.clone())
            .headers(self.headers.clone())
            .header(CONTENT_TYPE, body.content_type)
            .header("webhook-id", &body.id)
            .header("webhook-timestamp", timestamp);
        for (name, value) in body.headers {
            request = request.header(name, value);
        }
        if let Some(trace) = peat_gateway_host::trace::current()
            && !self.headers.contains_key("traceparent")
        {
            request = request.header("traceparent", trace.to_string());
        }
        if !self.signing_keys.is_empty() {
            let signature = signature::sign(&self.signing_keys, &body.id, timestamp, &body.bytes);
            request = request.header("webhook-signature", signature);
        }
        let response = request.body(body.bytes).send().await;
        let response = response.map_err(|error| transport_failure(&error.without_url()))?;
        classify_response(response, &self.credentials).await
    }
}

impl Destination for WebhookDestination {
    fn limits(&self) -> DeliveryLimits {
        let batch_max = self.settings.batch_max;
        let attempts_max = self.settings.effective_requests_max() as usize;
        // A batch contains events from one lane, so additional lanes would only make batches smaller.
        let lanes = batch_max.map_or(LANES, |_| attempts_max);
        DeliveryLimits {
            lanes,
            attempts_max,
            batch_events: batch_max.unwrap_or(1) as usize,
            batch_bytes: BATCH_BYTES_MAX,
            writes_objects: false,
        }
    }

    fn deliver<'a>(&'a self, batch: &'a [Delivery]) -> BoxFuture<'a, Result<Receipt, Failure>> {
        Box::pin(self.post(batch))
    }
}

/// Reads a bounded part of the response and classifies it.
async fn classify_response(
    mut response: Response,
    credentials: &SinkCredentials,
) -> Result<Receipt, Failure> {
    let status = response.status();
    let header = response.headers().get(RETRY_AFTER).and_then(|value| value.to_str().ok());
    let retry_after = header.and_then(|text| retry_after::parse(text, SystemTime::now()));
    if status.is_success() {
        read_bounded(&mut response, DRAIN_BODY_TIMEOUT).await;
        return Ok(Receipt {
            duplicates: 0,
            status: Some(status.as_u16()),
            detail: status.to_string(),
        });
    }
    let body = read_bounded(&mut response, ERROR_BODY_TIMEOUT).await;
    let class = match status {
        StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS => FailureClass::Transient,
        // Unlike these, 403 is what a firewall responds to one request's content.
        StatusCode::UNAUTHORIZED | StatusCode::PROXY_AUTHENTICATION_REQUIRED => FailureClass::Down,
        StatusCode::GONE => FailureClass::Gone,
        _ if status.is_server_error() => FailureClass::Transient,
        _ => FailureClass::Rejected,
    };
    let hint = if status.is_redirection() { " (redirects are not followed)" } else { "" };
    let text = credentials.redact(&String::from_utf8_lossy(&body));
    let excerpt = text.chars().take(EXCERPT_CHARACTERS).collect();
    let reason = format!("the endpoint returned {status}{hint}");
    let headers = Some(response_headers::sanitize(response.headers(), credentials));
    Err(Failure {
        status: Some(status.as_u16()),
        headers,
        retry_after,
        is_ambiguous: true,
        is_rate_limit: status == StatusCode::TOO_MANY_REQUESTS,
        ..Failure::new(class, reason).with_response(excerpt)
    })
}

/// Reads at most [`RESPONSE_BYTES_MAX`] of the body within `time`. An unfinished body doesn't
/// change the attempt's result.
async fn read_bounded(response: &mut Response, time: Duration) -> Vec<u8> {
    let mut body = Vec::new();
    let end = tokio::time::Instant::now() + time;
    while let Ok(Ok(Some(chunk))) = tokio::time::timeout_at(end, response.chunk()).await {
        let room = RESPONSE_BYTES_MAX - body.len();
        body.extend_from_slice(&chunk[..chunk.len().min(room)]);
        if body.len() >= RESPONSE_BYTES_MAX {
            break;
        }
    }
    body
}

/// Classifies the failure of a request that got no response.
fn transport_failure(error: &reqwest::Error) -> Failure {
    let class = if error.is_connect() { FailureClass::Down } else { FailureClass::Transient };
    Failure::new(class, chain(error))
}

fn unix_seconds() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}
