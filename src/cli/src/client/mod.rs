//! The HTTP client used by the client commands and by `dev`.
//!
//! URLs are tried in order. A write uses the same `Idempotency-Key` for all attempts, so that retrying on the
//! next node after a lost connection can't apply it twice.

use std::time::Duration;

use bytes::Bytes;
use peat_gateway_api_types::exact_json::ExactJson;
use peat_gateway_config::Secret;
use peat_gateway_host::exit::Exit;
use peat_gateway_net as net;
use reqwest::header::{HeaderMap, HeaderValue};
use reqwest::{Method, Url};
use rustls::pki_types::CertificateDer;
use serde_json::Value;
use thiserror::Error;

/// Connection timeout, after which the next URL is tried.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for one request. The server's own timeouts are shorter.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Idle timeout for a streamed response. It is long because the node counts rows before it starts sending.
pub const STREAM_STALL_TIMEOUT: Duration = Duration::from_secs(300);
/// Maximum size of a response body. A larger response is rejected.
const BODY_BYTES_MAX: usize = 64 << 20;

/// A failed API call.
#[derive(Debug, Error)]
pub enum CallError {
    /// The URL or the token is invalid.
    #[error("{0}")]
    Usage(String),
    /// No node was reachable, so the request had no effect.
    #[error("could not reach {urls}: {reason}")]
    Unreachable {
        /// The URLs that were tried.
        urls: String,
        /// The error from the last URL that was tried.
        reason: String,
    },
    /// The connection was lost after a write was sent, so the write may have been applied.
    #[error("the connection to {url} was lost; the outcome is unknown: {reason}")]
    Lost {
        /// The URL that the write was sent to.
        url: String,
        /// A description of the connection error.
        reason: String,
    },
    /// The gateway responded with a problem document.
    #[error("{detail} ({code})")]
    Problem {
        /// The HTTP status code of the response.
        status: u16,
        /// The stable error code.
        code: String,
        /// The human-readable reason.
        detail: String,
    },
    /// The response doesn't conform to the API.
    #[error("unexpected response from {url}: {reason}")]
    Unexpected {
        /// The URL that returned the response.
        url: String,
        /// What is wrong with the response.
        reason: String,
    },
}

impl CallError {
    /// Returns the exit code for a command that fails with this error.
    pub fn exit(&self) -> Exit {
        match self {
            CallError::Usage(_) => Exit::Usage,
            CallError::Unreachable { .. } => Exit::Unavailable,
            CallError::Lost { .. } => Exit::UnknownOutcome,
            CallError::Problem { code, .. } if code == "unknown_outcome" => Exit::UnknownOutcome,
            CallError::Problem { status, .. } => Exit::of_status(*status),
            CallError::Unexpected { .. } => Exit::Failed,
        }
    }
}

/// The body of a successful response, and the link to its next page.
#[derive(Clone, Debug)]
pub struct Answer {
    /// The JSON body, or `Null` if there is none.
    pub body: Value,
    /// Target of the `Link` header with `rel="next"`.
    pub next: Option<String>,
    /// The body as received.
    bytes: Vec<u8>,
}

impl Answer {
    /// Returns the body with its numbers exactly as received; `body` rounds them to 64 bits.
    pub(super) fn exact(&self) -> ExactJson {
        ExactJson::parse(&self.bytes).unwrap_or(ExactJson::Plain(Value::Null))
    }

    /// Returns a query parameter of the next page's URL.
    pub fn next_parameter(&self, name: &str) -> Option<String> {
        let base = Url::parse("http://localhost").ok()?;
        let next = base.join(self.next.as_deref()?).ok()?;
        next.query_pairs().find(|(found, _)| found == name).map(|(_, value)| value.into_owned())
    }
}

/// A request that has not been sent yet.
#[derive(Clone, Debug)]
pub struct Call {
    method: Method,
    segments: Vec<String>,
    query: Vec<(String, String)>,
    body: Option<Value>,
    revision: Option<u64>,
}

impl Call {
    /// Returns a request for the path with these segments, which are escaped.
    pub fn new(method: Method, segments: &[&str]) -> Self {
        let segments = segments.iter().map(|segment| (*segment).to_owned()).collect();
        Self { method, segments, query: Vec::new(), body: None, revision: None }
    }

    /// Returns a GET of the path with these segments.
    pub fn get(segments: &[&str]) -> Self {
        Self::new(Method::GET, segments)
    }

    /// Adds a query parameter.
    #[must_use]
    pub fn query(mut self, name: &str, value: impl ToString) -> Self {
        self.query.push((name.to_owned(), value.to_string()));
        self
    }

    /// Adds a query parameter if `value` is present.
    #[must_use]
    pub fn query_if(self, name: &str, value: Option<impl ToString>) -> Self {
        value.into_iter().fold(self, |call, value| call.query(name, value))
    }

    /// Adds a JSON body.
    #[must_use]
    pub fn body(mut self, body: Value) -> Self {
        self.body = Some(body);
        self
    }

    /// Makes the request conditional on a revision (`If-Match`).
    #[must_use]
    pub fn revision(mut self, revision: Option<u64>) -> Self {
        self.revision = revision;
        self
    }

    fn url(&self, base: &Url) -> Result<Url, CallError> {
        let mut url = base.clone();
        url.path_segments_mut()
            .map_err(|()| CallError::Usage(format!("{base} can't be used as a base URL")))?
            .pop_if_empty()
            .extend(&self.segments);
        if !self.query.is_empty() {
            url.query_pairs_mut().extend_pairs(&self.query);
        }
        Ok(url)
    }
}

/// A client for the nodes of one cluster. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Client {
    http: reqwest::Client,
    urls: Vec<Url>,
    /// The percent-encoded reason that is recorded in the audit log for this client's writes.
    pub(super) reason: Option<String>,
    token: Option<Secret>,
}

/// A streaming response.
pub struct Streamed {
    response: reqwest::Response,
    url: String,
}

impl Streamed {
    /// Waits for the next chunk. Returns `None` at the end of the stream.
    ///
    /// # Errors
    /// The connection was lost, or no data arrived for [`STREAM_STALL_TIMEOUT`].
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, CallError> {
        let broken = |reason| CallError::Unexpected { url: self.url.clone(), reason };
        match tokio::time::timeout(STREAM_STALL_TIMEOUT, self.response.chunk()).await {
            Ok(Ok(chunk)) => Ok(chunk),
            Ok(Err(error)) => {
                Err(broken(format!("the stream was interrupted: {}", reason(&error))))
            }
            Err(_) => {
                let seconds = STREAM_STALL_TIMEOUT.as_secs();
                Err(broken(format!("no data received for {seconds} s")))
            }
        }
    }
}

impl Client {
    /// Builds a client for `http(s)://host:port` URLs, which are tried in order. `authorities` are the only
    /// CAs trusted to sign the nodes' certificates; `None` uses the system trust store.
    ///
    /// # Errors
    /// A URL is malformed, or TLS can't be initialized.
    pub fn new(
        urls: &[String],
        token: Option<Secret>,
        authorities: Option<Vec<CertificateDer<'static>>>,
    ) -> Result<Self, CallError> {
        Self::with_tls(urls, token, net::trust::settings(authorities))
    }

    /// Like [`Client::new`], but verifies the nodes' certificates according to `tls`.
    pub(super) fn with_tls(
        urls: &[String],
        token: Option<Secret>,
        tls: rustls::ClientConfig,
    ) -> Result<Self, CallError> {
        let urls = urls
            .iter()
            .map(|text| match Url::parse(text) {
                Ok(url) if matches!(url.scheme(), "http" | "https") && url.has_host() => Ok(url),
                _ => Err(CallError::Usage(format!("{text:?} is not an http or https URL"))),
            })
            .collect::<Result<Vec<_>, _>>()?;
        let http = net::builder(None)
            .map_err(CallError::Usage)?
            .tls_backend_preconfigured(tls)
            .connect_timeout(CONNECT_TIMEOUT)
            .redirect(reqwest::redirect::Policy::none())
            .build()
            .map_err(|error| CallError::Usage(format!("could not initialize TLS: {error}")))?;
        Ok(Self { http, urls, reason: None, token })
    }

    /// Returns the nodes' URLs.
    pub fn urls(&self) -> &[Url] {
        &self.urls
    }

    /// Returns the same client with another bearer token, or with none.
    #[must_use]
    pub fn with_token(self, token: Option<Secret>) -> Self {
        Self { token, ..self }
    }

    /// Sends a request to the first node that responds.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn call(&self, call: Call) -> Result<Answer, CallError> {
        let key = ulid::Ulid::generate().to_string();
        let mut lost = None;
        let mut unreachable = String::from("no URL was given");
        for base in &self.urls {
            match self.request(base, &call, &key).send().await {
                Ok(response) => return read(base, response).await,
                Err(error) if error.is_builder() => {
                    return Err(CallError::Usage(reason(&error)));
                }
                // A write is known to have had no effect only if the connection was never established.
                Err(error) if error.is_connect() || call.method == Method::GET => {
                    unreachable = reason(&error);
                }
                Err(error) => {
                    lost = Some(CallError::Lost { url: base.to_string(), reason: reason(&error) });
                }
            }
        }
        Err(lost.unwrap_or_else(|| CallError::Unreachable {
            urls: self.urls.iter().map(Url::as_str).collect::<Vec<_>>().join(", "),
            reason: unreachable,
        }))
    }

    /// Returns a streaming response from the first node that responds. The stream has no overall timeout, as
    /// long as data arrives at least every [`STREAM_STALL_TIMEOUT`].
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn stream(&self, call: Call) -> Result<Streamed, CallError> {
        let mut unreachable = String::from("no URL was given");
        for base in &self.urls {
            let url = call.url(base)?;
            let mut request = self.http.get(url);
            if let Some(token) = &self.token {
                request = request.bearer_auth(token.expose());
            }
            match tokio::time::timeout(REQUEST_TIMEOUT, request.send()).await {
                Ok(Ok(response)) if response.status().is_success() => {
                    return Ok(Streamed { response, url: base.to_string() });
                }
                Ok(Ok(response)) => {
                    return Err(match read(base, response).await {
                        Err(error) => error,
                        Ok(_) => CallError::Unexpected {
                            url: base.to_string(),
                            reason: "the status changed".into(),
                        },
                    });
                }
                Ok(Err(error)) => unreachable = reason(&error),
                Err(_) => unreachable = "the request timed out".to_owned(),
            }
        }
        Err(CallError::Unreachable {
            urls: self.urls.iter().map(Url::as_str).collect::<Vec<_>>().join(", "),
            reason: unreachable,
        })
    }

    /// Returns the items of one page of a list, and the rest of the response, which links to the next page.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn page(&self, call: Call) -> Result<(Vec<Value>, Answer), CallError> {
        let mut answer = self.call(call).await?;
        let Some(items) = page_items(&mut answer.body) else {
            let url = self.urls.first().map(Url::to_string).unwrap_or_default();
            return Err(CallError::Unexpected { url, reason: "expected a list".into() });
        };
        Ok((items, answer))
    }

    /// Fetches every page of a list and returns all items.
    ///
    /// # Errors
    /// See [`CallError`].
    pub async fn list(&self, call: Call) -> Result<Vec<Value>, CallError> {
        let mut items = Vec::new();
        let mut cursor: Option<String> = None;
        loop {
            let page = match &cursor {
                Some(cursor) => call.clone().query("cursor", cursor),
                None => call.clone(),
            };
            let (found, answer) = self.page(page).await?;
            items.extend(found);
            cursor = next_cursor(&answer);
            if cursor.is_none() {
                return Ok(items);
            }
        }
    }

    fn request(&self, base: &Url, call: &Call, key: &str) -> reqwest::RequestBuilder {
        // An invalid path surfaces as a builder error when the request is sent.
        let url = call.url(base).map(|url| url.to_string()).unwrap_or_default();
        let mut request = self.http.request(call.method.clone(), url).timeout(REQUEST_TIMEOUT);
        if let Some(token) = &self.token {
            request = request.bearer_auth(token.expose());
        }
        if let Some(body) = &call.body {
            request = request.json(body);
        }
        if let Some(reason) = &self.reason {
            request = request.header("x-peat-reason", reason);
        }
        let mut headers = HeaderMap::new();
        if call.method != Method::GET
            && let Ok(key) = HeaderValue::from_str(key)
        {
            headers.insert("idempotency-key", key);
        }
        if let Some(revision) = call.revision
            && let Ok(tag) = HeaderValue::from_str(&format!("\"{revision}\""))
        {
            headers.insert("if-match", tag);
        }
        request.headers(headers)
    }
}

fn page_items(body: &mut Value) -> Option<Vec<Value>> {
    match body.take() {
        Value::Array(items) => Some(items),
        Value::Object(mut object) => match object.remove("items") {
            Some(Value::Array(items)) => {
                *body = Value::Object(object);
                Some(items)
            }
            _ => None,
        },
        _ => None,
    }
}

/// Returns the next page's cursor, from the body or the `Link` header.
fn next_cursor(answer: &Answer) -> Option<String> {
    if let Some(cursor) = answer.body.get("next_cursor").and_then(Value::as_str) {
        return Some(cursor.to_owned());
    }
    answer.next_parameter("cursor")
}

async fn read(base: &Url, response: reqwest::Response) -> Result<Answer, CallError> {
    let status = response.status();
    let next = response.headers().get("link").and_then(|link| next_link(link.to_str().ok()?));
    let unexpected = |reason: String| CallError::Unexpected { url: base.to_string(), reason };
    let body = read_body(response).await.map_err(unexpected)?;
    let json: Value = if body.is_empty() {
        Value::Null
    } else {
        match serde_json::from_slice(&body) {
            Ok(json) => json,
            Err(error) => return Err(unexpected(format!("status {status}, {error}"))),
        }
    };
    if status.is_success() {
        return Ok(Answer { body: json, next, bytes: body });
    }
    let text = |field: &str| json.get(field).and_then(Value::as_str).map(str::to_owned);
    Err(CallError::Problem {
        status: status.as_u16(),
        code: text("code").unwrap_or_else(|| status.as_str().to_owned()),
        detail: text("detail")
            .or_else(|| text("title"))
            .unwrap_or_else(|| format!("the gateway returned {status}")),
    })
}

async fn read_body(mut response: reqwest::Response) -> Result<Vec<u8>, String> {
    let mut body = Vec::new();
    while let Some(chunk) = response.chunk().await.map_err(|error| reason(&error))? {
        if body.len() + chunk.len() > BODY_BYTES_MAX {
            return Err(format!("more than {BODY_BYTES_MAX} bytes"));
        }
        body.extend_from_slice(&chunk);
    }
    Ok(body)
}

/// Returns the target of `rel="next"` in a `Link` header.
fn next_link(header: &str) -> Option<String> {
    header.split(',').find_map(|link| {
        let (target, parameters) = link.split_once('>')?;
        parameters
            .contains("rel=\"next\"")
            .then(|| target.trim().trim_start_matches('<').to_owned())
    })
}

/// Returns the root cause. reqwest's own message reports only that a request failed, and its URL.
fn reason(error: &reqwest::Error) -> String {
    let mut cause: &dyn std::error::Error = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

#[cfg(test)]
mod tests;
