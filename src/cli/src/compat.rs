//! The untyped client that earlier releases exported, as wrappers around [`peat_gateway_client`].

#![expect(deprecated, reason = "these are the conversions of the deprecated types")]

use std::fmt;
use std::time::Duration;

use peat_gateway_client::{Error, Request, Response, Stream};
use peat_gateway_config::{Environment, Secret};
use peat_gateway_net::trust;
use reqwest::{Method, Url};
use rustls::pki_types::CertificateDer;
use serde_json::Value;

use crate::connection::client_builder;
use crate::output::{self, Column};
use crate::{Connection, Context, Exit, Format, exit_of};

#[doc(hidden)]
pub const STREAM_STALL_TIMEOUT: Duration = peat_gateway_client::STREAM_STALL_TIMEOUT;

/// The former [`Error`], which also had an exit code.
#[doc(hidden)]
#[derive(Clone, Debug)]
#[deprecated = "use `peat_gateway_client`"]
pub enum CallError {
    Usage(String),
    Unreachable { urls: String, reason: String },
    Lost { url: String, reason: String },
    Problem { status: u16, code: String, detail: String },
    Unexpected { url: String, reason: String },
}

impl CallError {
    /// Returns the exit code for a command that fails with this error.
    pub fn exit(&self) -> Exit {
        exit_of(&self.to_error())
    }

    fn to_error(&self) -> Error {
        match self.clone() {
            Self::Usage(reason) => Error::Usage(reason),
            Self::Unreachable { urls, reason } => Error::Unreachable { urls, reason },
            Self::Lost { url, reason } => Error::Lost { url, reason },
            Self::Problem { status, code, detail } => Error::Problem { status, code, detail },
            Self::Unexpected { url, reason } => Error::Unexpected { url, reason },
        }
    }
}

impl fmt::Display for CallError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.to_error(), formatter)
    }
}

impl std::error::Error for CallError {}

impl From<Error> for CallError {
    fn from(error: Error) -> Self {
        match error {
            Error::Usage(reason) => Self::Usage(reason),
            Error::Unreachable { urls, reason } => Self::Unreachable { urls, reason },
            Error::Lost { url, reason } => Self::Lost { url, reason },
            Error::Problem { status, code, detail } => Self::Problem { status, code, detail },
            Error::Unexpected { url, reason } => Self::Unexpected { url, reason },
        }
    }
}

impl From<CallError> for crate::Failure {
    fn from(error: CallError) -> Self {
        error.to_error().into()
    }
}

/// The former [`Response`].
#[doc(hidden)]
#[derive(Clone, Debug)]
#[deprecated = "use `peat_gateway_client`"]
pub struct Answer {
    pub body: Value,
    pub next: Option<String>,
}

impl Answer {
    fn new(response: Response<Value>) -> Self {
        Self { next: response.next().map(str::to_owned), body: response.into_json() }
    }

    /// Returns a query parameter of the next page's URL.
    pub fn next_parameter(&self, name: &str) -> Option<String> {
        let next = Url::parse("http://localhost").ok()?.join(self.next.as_deref()?).ok()?;
        next.query_pairs().find(|(found, _)| found == name).map(|(_, value)| value.into_owned())
    }
}

/// The former [`Request`].
#[doc(hidden)]
#[derive(Clone, Debug)]
#[deprecated = "use `peat_gateway_client`"]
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
    pub fn body(self, body: Value) -> Self {
        Self { body: Some(body), ..self }
    }

    /// Makes the request conditional on a revision (`If-Match`).
    #[must_use]
    pub fn revision(self, revision: Option<u64>) -> Self {
        Self { revision, ..self }
    }

    fn into_request<T>(self) -> Request<T> {
        let segments: Vec<&str> = self.segments.iter().map(String::as_str).collect();
        let request =
            Request::new(self.method, &segments).query(&self.query).if_match(self.revision);
        self.body.iter().fold(request, Request::body)
    }
}

/// The former [`Stream`].
#[doc(hidden)]
#[deprecated = "use `peat_gateway_client`"]
pub struct Streamed(Stream);

impl Streamed {
    /// Waits for the next chunk. Returns `None` at the end of the stream.
    pub async fn chunk(&mut self) -> Result<Option<bytes::Bytes>, CallError> {
        Ok(self.0.chunk().await?)
    }
}

/// The former [`peat_gateway_client::Client`], which doesn't retry.
#[doc(hidden)]
#[derive(Clone, Debug)]
#[deprecated = "use `peat_gateway_client`"]
pub struct Client(peat_gateway_client::Client);

impl Client {
    /// Builds a client. `authorities` are the only trusted CAs; `None` uses the system trust store.
    pub fn new(
        urls: &[String],
        token: Option<Secret>,
        authorities: Option<Vec<CertificateDer<'static>>>,
    ) -> Result<Self, CallError> {
        let client = client_builder(urls, trust::settings(authorities))?.retries(0).build()?;
        Ok(Self(client).with_token(token))
    }

    /// Returns the nodes' URLs.
    pub fn urls(&self) -> &[Url] {
        self.0.urls()
    }

    /// Returns the same client with another bearer token, or with none.
    #[must_use]
    pub fn with_token(self, token: Option<Secret>) -> Self {
        Self(self.0.with_token(token.as_ref().map(Secret::expose)))
    }

    /// Sends a request to the first node that responds.
    pub async fn call(&self, call: Call) -> Result<Answer, CallError> {
        Ok(Answer::new(self.0.send(call.into_request()).await?))
    }

    /// Returns a streaming response from the first node that responds.
    pub async fn stream(&self, call: Call) -> Result<Streamed, CallError> {
        Ok(Streamed(self.0.stream(call.into_request()).await?))
    }

    /// Returns the items of one page of a list, and the rest of the response.
    pub async fn page(&self, call: Call) -> Result<(Vec<Value>, Answer), CallError> {
        let mut response = self.call(call).await?;
        let Value::Array(items) = response.body.take() else {
            let url = self.urls().first().map(Url::to_string).unwrap_or_default();
            return Err(CallError::Unexpected { url, reason: "expected a list".into() });
        };
        Ok((items, response))
    }

    /// Fetches every page of a list and returns all items.
    pub async fn list(&self, call: Call) -> Result<Vec<Value>, CallError> {
        Ok(self.0.list(call.into_request::<Vec<Value>>()).await?.decode()?)
    }
}

/// The former [`Context`].
#[doc(hidden)]
#[deprecated = "use `peat_gateway_client`"]
pub struct Session {
    pub client: Client,
    pub format: Format,
}

impl Session {
    /// Renders rows in the selected format.
    pub fn rows(&self, columns: &[Column], rows: &[Value]) -> String {
        output::rows(self.format, columns, rows)
    }

    /// Renders one record in the selected format.
    pub fn record(&self, columns: &[Column], record: &Value) -> String {
        output::record(self.format, columns, record)
    }
}

impl Connection {
    /// The former [`Connection::connect`].
    #[doc(hidden)]
    pub fn open(self, environment: &dyn Environment) -> Result<Session, CallError> {
        let Context { client, format, .. } = self.connect(environment)?;
        Ok(Session { client: Client(client), format })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use axum::http::{HeaderMap, Uri};
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn untyped_client_sends_every_part_of_a_call() {
        peat_gateway_crypto::internal::tls::install_provider();
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let echo = |uri: Uri, headers: HeaderMap, body: String| async move {
            let headers: BTreeMap<_, _> =
                headers.iter().map(|(name, value)| (name.as_str(), value.to_str().ok())).collect();
            axum::Json(json!([
                uri.to_string(),
                headers["authorization"],
                headers["if-match"],
                body
            ]))
        };
        let router = axum::Router::new().fallback(echo);
        let server = tokio::spawn(async move { axum::serve(listener, router).await });
        let client = Client::new(&[url], Some(Secret::new("t")), None).unwrap();
        let call =
            Call::new(Method::PUT, &["orgs", "a/b"]).query("n", 5).revision(Some(3)).body(json!(1));
        assert_eq!(client.list(call).await.unwrap(), ["/orgs/a%2Fb?n=5", "Bearer t", "\"3\"", "1"]);
        server.abort();
    }

    #[test]
    fn error_keeps_its_message_and_exit_code() {
        let error = CallError::Problem { status: 404, code: "gone".into(), detail: "no".into() };
        assert_eq!((error.to_string().as_str(), error.exit()), ("no (gone)", Exit::NotFound));
    }
}
