//! Successful responses, complete or streaming.

use std::fmt;
use std::marker::PhantomData;
use std::time::Duration;

use bytes::Bytes;
use peat_gateway_api_types::exact_json::ExactJson;
use reqwest::Url;
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_json::value::RawValue;

use crate::Error;
use crate::error::root_cause;

/// Idle timeout for a streamed response. It is long because the node counts rows before it starts sending.
pub const STREAM_STALL_TIMEOUT: Duration = Duration::from_secs(300);
/// Maximum size of a response body. A larger response is rejected.
const BODY_BYTES_MAX: usize = 64 << 20;

/// A successful response whose body has the type `T`.
///
/// The JSON is kept as received, so a program can pass on fields that were added after it was built.
pub struct Response<T = Value> {
    content: Content,
    body: PhantomData<fn() -> T>,
}

/// An object from a gateway that may be newer than this client.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Decoded<T> {
    /// The object has the type `T`.
    Known(T),
    /// `T` can't represent the object, for example because it has an enum value that this client doesn't know.
    Unknown(Value),
}

/// The untyped part of a response.
#[derive(Clone)]
pub(crate) struct Content {
    /// The base URL of the node that responded.
    pub(crate) url: Url,
    pub(crate) json: Value,
    pub(crate) bytes: Vec<u8>,
    /// Target of the `Link` header with `rel="next"`.
    pub(crate) next: Option<String>,
}

impl<T> Response<T> {
    pub(crate) fn new(content: Content) -> Self {
        Self { content, body: PhantomData }
    }

    /// Returns the body as a `T`.
    ///
    /// # Errors
    /// The body doesn't have that type, for example because of an unknown enum value. See [`Response::decode_tolerant`].
    pub fn decode(&self) -> Result<T, Error>
    where
        T: DeserializeOwned,
    {
        // Not from `json`, which has rounded the numbers in documents.
        let bytes = if self.content.bytes.is_empty() { b"null" } else { &self.content.bytes[..] };
        serde_json::from_slice(bytes).map_err(|error| unexpected(&self.content.url, error))
    }

    /// Returns the body as a `T` if it has that type, and otherwise as JSON.
    pub fn decode_tolerant(&self) -> Decoded<T>
    where
        T: DeserializeOwned,
    {
        self.decode().map_or_else(|_| Decoded::Unknown(self.json().clone()), Decoded::Known)
    }

    /// Returns the body as JSON, or `Null` if there is none.
    pub fn json(&self) -> &Value {
        &self.content.json
    }

    /// Like [`Response::json`], but consumes the response.
    pub fn into_json(self) -> Value {
        self.content.json
    }

    /// Returns the body with its numbers exactly as received; [`Response::json`] rounds them to 64 bits.
    pub fn exact(&self) -> ExactJson {
        ExactJson::parse(&self.content.bytes).unwrap_or(ExactJson::Plain(Value::Null))
    }

    /// Returns the path and query of the next page, if there is one.
    pub fn next(&self) -> Option<&str> {
        self.content.next.as_deref()
    }

    /// Returns a query parameter of the next page's URL.
    pub fn next_parameter(&self, name: &str) -> Option<String> {
        self.content.next_parameter(name)
    }
}

impl<T: DeserializeOwned> Response<Vec<T>> {
    /// Decodes each item of a list separately, so that an unknown value in one item doesn't affect the others.
    ///
    /// # Errors
    /// The body isn't a list.
    pub fn decode_items(&self) -> Result<Vec<Decoded<T>>, Error> {
        let items: Vec<&RawValue> = serde_json::from_slice(&self.content.bytes)
            .map_err(|error| unexpected(&self.content.url, error))?;
        let decode = |(index, item): (usize, &RawValue)| match serde_json::from_str(item.get()) {
            Ok(known) => Decoded::Known(known),
            Err(_) => Decoded::Unknown(self.json()[index].clone()),
        };
        Ok(items.into_iter().enumerate().map(decode).collect())
    }
}

impl Content {
    /// Returns the parameter that selects the next page; `None` on the last page.
    pub(crate) fn next_position(&self) -> Result<Option<(&'static str, String)>, Error> {
        let mut names = ["cursor", "after", "before"].into_iter();
        let position = names.find_map(|name| Some((name, self.next_parameter(name)?)));
        if position.is_none() && self.next.is_some() {
            return Err(unexpected(&self.url, "the link to the next page has no known position"));
        }
        Ok(position)
    }

    pub(crate) fn next_parameter(&self, name: &str) -> Option<String> {
        let next = self.url.join(self.next.as_deref()?).ok()?;
        next.query_pairs().find(|(found, _)| found == name).map(|(_, value)| value.into_owned())
    }
}

impl<T> Clone for Response<T> {
    fn clone(&self) -> Self {
        Self::new(self.content.clone())
    }
}

/// Omits the body, which may contain secrets.
impl<T> fmt::Debug for Response<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Response({} bytes from {})", self.content.bytes.len(), self.content.url)
    }
}

/// A streaming response, such as an export, a snapshot or server-sent events.
#[derive(Debug)]
pub struct Stream {
    pub(crate) response: reqwest::Response,
    pub(crate) url: Url,
}

impl Stream {
    /// Returns a header of the response, if it is text.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.response.headers().get(name)?.to_str().ok()
    }

    /// Waits for the next chunk. Returns `None` at the end of the stream.
    ///
    /// # Errors
    /// The connection was lost, or no data arrived for [`STREAM_STALL_TIMEOUT`].
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, Error> {
        let reason = match tokio::time::timeout(STREAM_STALL_TIMEOUT, self.response.chunk()).await {
            Ok(Ok(chunk)) => return Ok(chunk),
            Ok(Err(error)) => format!("the stream was interrupted: {}", root_cause(&error)),
            Err(_) => format!("no data received for {} s", STREAM_STALL_TIMEOUT.as_secs()),
        };
        Err(unexpected(&self.url, reason))
    }
}

/// Reads a whole JSON response.
pub(crate) async fn read(base: &Url, mut response: reqwest::Response) -> Result<Content, Error> {
    let status = response.status();
    let next = response.headers().get("link").and_then(|link| next_link(link.to_str().ok()?));
    let mut bytes = Vec::new();
    while let Some(chunk) =
        response.chunk().await.map_err(|error| unexpected(base, root_cause(&error)))?
    {
        if bytes.len() + chunk.len() > BODY_BYTES_MAX {
            return Err(unexpected(base, format!("more than {BODY_BYTES_MAX} bytes")));
        }
        bytes.extend_from_slice(&chunk);
    }
    let json = if bytes.is_empty() {
        Value::Null
    } else {
        serde_json::from_slice(&bytes).map_err(|error| {
            let remedy =
                "a proxy or another server probably sent it, so check the URL and the proxy's log";
            unexpected(base, format!("status {status}, and not JSON ({error}); {remedy}"))
        })?
    };
    Ok(Content { url: base.clone(), json, bytes, next })
}

/// Returns the target of `rel="next"` in a `Link` header.
fn next_link(header: &str) -> Option<String> {
    header.split('<').skip(1).find_map(|link| {
        let (target, parameters) = link.split_once('>')?;
        parameters.contains("rel=\"next\"").then(|| target.to_owned())
    })
}

pub(crate) fn unexpected(url: &Url, reason: impl fmt::Display) -> Error {
    Error::Unexpected { url: url.to_string(), reason: reason.to_string() }
}
