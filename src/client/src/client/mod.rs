//! Sends requests: failover between nodes, retries and pagination.

mod builder;

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use backon::{BackoffBuilder, ExponentialBuilder};
use peat_gateway_api_types::RequiredApproval;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::header::{CONTENT_TYPE, IF_MATCH, LOCATION, RETRY_AFTER};
use reqwest::{StatusCode, Url};
use serde::Deserialize as _;
use serde::de::DeserializeOwned;
use serde_json::Value;
use zeroize::Zeroizing;

pub use self::builder::Builder;
use crate::error::{connection_failure, root_cause, wrong_scheme};
use crate::request::Parts;
use crate::response::{Content, read, unexpected};
use crate::{Error, Request, Response, Stream};

/// Timeout for one attempt. The server's own timeouts are shorter.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for one attempt to upload a file.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(3 * 3600);
/// Delay before the first retry. It doubles for each further retry, and jitter adds up to the same amount.
const RETRY_DELAY_MIN: Duration = Duration::from_millis(100);
/// Maximum delay between retries, before jitter.
const RETRY_DELAY_MAX: Duration = Duration::from_secs(2);
/// Maximum `Retry-After` that the client waits for. A response that requests a longer wait is returned as an error.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(5);

/// A client for the nodes of one cluster. Cheap to clone.
#[derive(Clone)]
pub struct Client {
    pub(crate) http: reqwest::Client,
    pub(crate) urls: Vec<Url>,
    pub(crate) token: Option<Zeroizing<String>>,
    pub(crate) reason: Option<String>,
    pub(crate) retries: usize,
    pub(crate) on_required_approval: Option<Arc<dyn Fn(RequiredApproval) + Send + Sync>>,
}

/// The error of one pass over the URLs.
struct PassError {
    error: Error,
    /// The minimum delay before a retry, or `None` if a retry can't succeed.
    retry_after: Option<Duration>,
}

impl Client {
    /// Starts configuring a client for `http(s)://host:port` URLs, which are tried in order.
    pub fn builder(urls: impl IntoIterator<Item = impl AsRef<str>>) -> Builder {
        Builder::new(urls.into_iter().map(|url| url.as_ref().to_owned()).collect())
    }

    /// Returns the nodes' URLs.
    pub fn urls(&self) -> &[Url] {
        &self.urls
    }

    /// Returns one client per URL, for requests whose response depends on the node.
    pub fn per_node(&self) -> impl Iterator<Item = Self> {
        self.urls.iter().map(|url| Self { urls: vec![url.clone()], ..self.clone() })
    }

    /// Returns the same client with another bearer token, or with none.
    #[must_use]
    pub fn with_token(self, token: Option<&str>) -> Self {
        Self { token: token.map(|token| Zeroizing::new(token.to_owned())), ..self }
    }

    /// Returns the same client, which calls `handler` with the approval to request whenever the two-person rule rejects
    /// a request. The request still fails with `approval_required`.
    #[must_use]
    pub fn on_required_approval(
        self,
        handler: impl Fn(RequiredApproval) + Send + Sync + 'static,
    ) -> Self {
        Self { on_required_approval: Some(Arc::new(handler)), ..self }
    }

    /// Sends a request to the first node that responds.
    ///
    /// The request is retried with exponential backoff if no node is reachable, if the response has a `Retry-After` of
    /// at most 5 s, or if the outcome of a write is unknown. All attempts use one `Idempotency-Key`, so the gateway
    /// replays the result of a write that it has already applied. A write under `/cluster` and a sink's test event
    /// are not sent again after an unknown outcome.
    ///
    /// # Errors
    /// See [`Error`]. If any attempt may have been applied and none got a definite result, the error is one for which
    /// [`Error::is_outcome_unknown`] is true.
    pub async fn send<T>(&self, request: Request<T>) -> Result<Response<T>, Error> {
        self.send_parts(request.parts).await.map(Response::new)
    }

    /// Sends a request like [`Client::send`], and decodes the response.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn call<T: DeserializeOwned>(&self, request: Request<T>) -> Result<T, Error> {
        self.send(request).await?.decode()
    }

    /// Fetches every page of a list, and returns all items as one response. The audit log, the journal and document
    /// changes can be too long to hold in memory: follow [`Response::next_parameter`] for those.
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn list<T>(&self, request: Request<Vec<T>>) -> Result<Response<Vec<T>>, Error> {
        let mut items = Vec::new();
        let mut page = request.clone();
        loop {
            let content = self.send_parts(page.parts).await?;
            let position = content.next_position()?;
            let Value::Array(found) = content.json else {
                return Err(unexpected(&content.url, "expected a list"));
            };
            items.extend(found);
            let Some(position) = position else {
                let json = Value::Array(items);
                let bytes = json.to_string().into_bytes();
                return Ok(Response::new(Content { json, bytes, ..content }));
            };
            page = request.clone().query(&[position]);
        }
    }

    /// Opens a stream on the first node that responds, without retries. The stream has no overall timeout, as long as
    /// data arrives at least every [`crate::STREAM_STALL_TIMEOUT`].
    ///
    /// # Errors
    /// See [`Error`].
    pub async fn stream(&self, request: Request<Stream>) -> Result<Stream, Error> {
        let mut reason = None;
        for base in &self.urls {
            let sending = self.prepare(base, &request.parts)?.send();
            match tokio::time::timeout(REQUEST_TIMEOUT, sending).await {
                Ok(Ok(response)) if response.status().is_success() => {
                    return Ok(Stream { response, url: base.clone() });
                }
                Ok(Ok(response)) => return Err(self.read_error(base, response).await),
                Ok(Err(error)) => {
                    reason = wrong_scheme(&error).or_else(|| Some(connection_failure(&error)))
                }
                Err(_) => reason = Some("the request timed out".to_owned()),
            }
        }
        Err(self.unreachable(reason))
    }

    async fn send_parts(&self, mut parts: Parts) -> Result<Content, Error> {
        if parts.is_write() {
            parts.idempotency_key.get_or_insert_with(|| ulid::Ulid::generate().to_string());
        }
        let mut delays = ExponentialBuilder::new()
            .with_min_delay(RETRY_DELAY_MIN)
            .with_max_delay(RETRY_DELAY_MAX)
            .with_max_times(self.retries)
            .with_jitter()
            .build();
        let mut unknown = None;
        loop {
            let PassError { error, retry_after } = match self.pass(&parts, &mut unknown).await {
                Ok(content) => return Ok(content),
                Err(failed) => failed,
            };
            let Some(retry_after) = retry_after else {
                return Err(unknown.filter(|_| !is_result(&error)).unwrap_or(error));
            };
            let safe = unknown.is_none() || parts.is_deduplicated();
            match delays.next() {
                Some(delay) if safe && retry_after <= RETRY_AFTER_MAX => {
                    tokio::time::sleep(delay.max(retry_after)).await;
                }
                // The last error may claim that the request had no effect, which is true only of its own attempt.
                _ => return Err(unknown.unwrap_or(error)),
            }
        }
    }

    /// Tries the URLs in order until a node responds. Records an attempt with an unknown outcome in `unknown`.
    async fn pass(&self, parts: &Parts, unknown: &mut Option<Error>) -> Result<Content, PassError> {
        let permanent = |error| PassError { error, retry_after: None };
        let mut reason = None;
        for base in &self.urls {
            let timeout = if parts.file.is_some() { UPLOAD_TIMEOUT } else { REQUEST_TIMEOUT };
            let request = self.prepare(base, parts).map_err(permanent)?.timeout(timeout);
            match request.send().await {
                Ok(response) if response.status().is_success() => {
                    match read(base, response).await {
                        Err(Error::Unexpected { url, reason }) if parts.is_write() => {
                            *unknown = Some(Error::Lost { url, reason });
                        }
                        content => return content.map_err(permanent),
                    }
                }
                Ok(response) => {
                    let retry_after = retry_after(&response);
                    let error = self.read_error(base, response).await;
                    if parts.is_write() && error.is_outcome_unknown() {
                        *unknown = Some(error.clone());
                    }
                    return Err(PassError { error, retry_after });
                }
                Err(error) if error.is_builder() => {
                    return Err(permanent(Error::Usage(root_cause(&error))));
                }
                Err(error) if let Some(why) = wrong_scheme(&error) => reason = Some(why),
                // Otherwise, a write is known to have had no effect only if the connection was never established.
                Err(error) if error.is_connect() || !parts.is_write() => {
                    reason = Some(connection_failure(&error));
                }
                Err(error) => {
                    let url = base.to_string();
                    let reason = root_cause(&error);
                    *unknown = Some(Error::Lost { url, reason });
                }
            }
            if unknown.is_some() && !parts.is_deduplicated() {
                break;
            }
        }
        Err(PassError { error: self.unreachable(reason), retry_after: Some(Duration::ZERO) })
    }

    fn prepare(&self, base: &Url, parts: &Parts) -> Result<reqwest::RequestBuilder, Error> {
        let mut request = self.http.request(parts.method.clone(), parts.url(base)?);
        if let Some(token) = &self.token {
            request = request.bearer_auth(token.as_str());
        }
        if let Some(body) = &parts.body {
            request = request.header(CONTENT_TYPE, body.content_type).body(body.text.to_string());
        }
        if let Some(path) = &parts.file {
            let file = std::fs::File::open(path).map_err(|error| {
                Error::Usage(format!("could not read {}: {error}", path.display()))
            })?;
            let file = tokio::fs::File::from_std(file);
            request = request.header(CONTENT_TYPE, "application/octet-stream").body(file);
        }
        if let Some(reason) = &self.reason {
            let reason = utf8_percent_encode(reason, NON_ALPHANUMERIC).to_string();
            request = request.header("x-peat-reason", reason);
        }
        if let Some(key) = &parts.idempotency_key {
            request = request.header("idempotency-key", key);
        }
        if let Some(revision) = parts.revision {
            request = request.header(IF_MATCH, format!("\"{revision}\""));
        }
        Ok(request)
    }

    fn unreachable(&self, reason: Option<String>) -> Error {
        Error::Unreachable {
            urls: self.urls.iter().map(Url::as_str).collect::<Vec<_>>().join(", "),
            reason: reason.unwrap_or_else(|| "no URL was given".to_owned()),
        }
    }

    /// Reads the problem document of a failed request.
    async fn read_error(&self, base: &Url, response: reqwest::Response) -> Error {
        let status = response.status();
        if let Some(target) = response.headers().get(LOCATION).filter(|_| status.is_redirection()) {
            // A sign-in page's query may have a secret.
            let target = target.to_str().unwrap_or_default().split('?').next().unwrap_or_default();
            let why = "redirects aren't followed, because they would reveal the token, so use the gateway's own URL";
            return unexpected(base, format!("{status} to {target}; {why}"));
        }
        let json = match read(base, response).await {
            Ok(content) => content.json,
            // A proxy's error page isn't JSON, but its status still shows whether a write may have been applied.
            Err(_) if matches!(status.as_u16(), 500 | 502 | 504) => Value::Null,
            Err(error) => return error,
        };
        if let Some(handler) = &self.on_required_approval
            && let Ok(approval) = RequiredApproval::deserialize(&json[RequiredApproval::FIELD])
        {
            handler(approval);
        }
        let text = |field: &str| json.get(field).and_then(Value::as_str).map(str::to_owned);
        Error::Problem {
            status: status.as_u16(),
            code: text("code").unwrap_or_else(|| status.as_str().to_owned()),
            detail: text("detail")
                .or_else(|| text("title"))
                .unwrap_or_else(|| format!("a proxy or load balancer returned {status}; check its log, and that it reaches the nodes")),
        }
    }
}

/// Whether the gateway evaluated the write. That also settles its earlier attempts, whose result would be replayed.
fn is_result(error: &Error) -> bool {
    matches!(error, Error::Problem { status: 400 | 404 | 409 | 412 | 422, .. })
}

/// Returns the minimum delay before retrying a failed request, or `None` if the failure is permanent.
fn retry_after(response: &reqwest::Response) -> Option<Duration> {
    let header = response.headers().get(RETRY_AFTER);
    let requested = header.and_then(|value| value.to_str().ok()?.parse().ok());
    // A load balancer responds with these statuses, and without the header, while a node restarts.
    let transient = matches!(
        response.status(),
        StatusCode::BAD_GATEWAY | StatusCode::SERVICE_UNAVAILABLE | StatusCode::GATEWAY_TIMEOUT
    );
    requested.map(Duration::from_secs).or_else(|| transient.then_some(Duration::ZERO))
}

/// Omits the token.
impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Client").field("urls", &self.urls).finish_non_exhaustive()
    }
}
