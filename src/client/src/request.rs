//! A request that has not been sent yet.

use std::fmt;
use std::marker::PhantomData;
use std::path::PathBuf;

use peat_gateway_api_types::query::DocumentKeyQuery;
use reqwest::{Method, Url};
use serde::Serialize;
use serde_json::Value;
use zeroize::Zeroizing;

use crate::Error;

/// A request whose response has the type `T`. The functions in [`crate::requests`] create them.
#[must_use]
pub struct Request<T = Value> {
    pub(crate) parts: Parts,
    response: PhantomData<fn() -> T>,
}

/// The untyped part of a request, which keeps the sending code from being compiled once per response type.
#[derive(Clone)]
pub(crate) struct Parts {
    pub(crate) method: Method,
    segments: Vec<String>,
    /// Encoded `name=value` groups.
    query: Vec<String>,
    pub(crate) body: Option<Body>,
    /// A file that is streamed as the body.
    pub(crate) file: Option<PathBuf>,
    pub(crate) revision: Option<u64>,
    pub(crate) idempotency_key: Option<String>,
    /// The first serialization error. It is reported on sending, so that requests can be built by chaining.
    invalid: Option<String>,
}

/// An encoded body, which may contain secrets.
#[derive(Clone)]
pub(crate) struct Body {
    pub(crate) content_type: &'static str,
    pub(crate) text: Zeroizing<String>,
}

impl<T> Request<T> {
    /// Returns a request for the path with these segments, which are escaped.
    pub fn new(method: Method, segments: &[&str]) -> Self {
        let parts = Parts {
            method,
            segments: segments.iter().map(|segment| (*segment).to_owned()).collect(),
            query: Vec::new(),
            body: None,
            file: None,
            revision: None,
            idempotency_key: None,
            invalid: None,
        };
        Self { parts, response: PhantomData }
    }

    /// Returns a request for a path template, with each `{name}` replaced by the next of `ids`.
    pub(crate) fn from_template(method: Method, template: &str, ids: &[String]) -> Self {
        let mut ids = ids.iter();
        let mut query = Vec::new();
        let mut fill = |segment| {
            if !str::starts_with(segment, '{') {
                return segment;
            }
            let id = ids.next().expect("an operation has an argument for each path parameter");
            if segment == "{document_id}" && is_changed_by_proxies(id) {
                query.push(("document_id", id));
                return DocumentKeyQuery::PLACEHOLDER;
            }
            id.as_str()
        };
        let segments: Vec<&str> = template.split('/').skip(1).map(&mut fill).collect();
        Self::new(method, &segments).query(&query)
    }

    /// Adds query parameters: a struct from [`crate::types::query`], or a slice of pairs.
    pub fn query(mut self, parameters: &(impl Serialize + ?Sized)) -> Self {
        match serde_urlencoded::to_string(parameters) {
            Ok(encoded) if encoded.is_empty() => {}
            Ok(encoded) => self.parts.query.push(encoded),
            Err(error) => self.parts.invalid = Some(format!("could not encode the query: {error}")),
        }
        self
    }

    /// Sets a JSON body.
    pub fn body<B: Serialize>(mut self, body: &B) -> Self {
        self.parts.set_body("application/json", serde_json::to_string(body));
        self
    }

    /// Streams a file as the body, as `import_crls` expects. Each attempt reads the file again.
    pub fn file(mut self, path: impl Into<PathBuf>) -> Self {
        self.parts.file = Some(path.into());
        self
    }

    /// Sets a form body, as the OAuth endpoints expect.
    pub(crate) fn form<F: Serialize>(mut self, form: &F) -> Self {
        self.parts.set_body("application/x-www-form-urlencoded", serde_urlencoded::to_string(form));
        self
    }

    /// Makes the request conditional on a revision (`If-Match`).
    pub fn if_match(mut self, revision: Option<u64>) -> Self {
        self.parts.revision = revision;
        self
    }

    /// Sets the idempotency key, so that a write can also be retried safely after the program restarts. By default,
    /// each [`crate::Client::send`] generates a key.
    pub fn idempotency_key(mut self, key: impl Into<String>) -> Self {
        self.parts.idempotency_key = Some(key.into());
        self
    }
}

impl Parts {
    fn set_body(&mut self, content_type: &'static str, encoded: Result<String, impl fmt::Display>) {
        match encoded {
            Ok(text) => self.body = Some(Body { content_type, text: Zeroizing::new(text) }),
            Err(error) => self.invalid = Some(format!("could not encode the body: {error}")),
        }
    }

    pub(crate) fn is_write(&self) -> bool {
        self.method != Method::GET
    }

    /// Whether the gateway recognizes a retry by its idempotency key. Membership changes and leadership transfers are
    /// not deduplicated, so an operator must check the cluster's status after an unknown outcome. Neither is a
    /// sink's test event, because it stores nothing.
    pub(crate) fn is_deduplicated(&self) -> bool {
        let segments: Vec<&str> = self.segments.iter().map(String::as_str).collect();
        !matches!(segments[..], ["cluster", ..] | ["orgs", _, "sinks", .., "test"])
    }

    pub(crate) fn url(&self, base: &Url) -> Result<Url, Error> {
        if let Some(reason) = &self.invalid {
            return Err(Error::Usage(reason.clone()));
        }
        // URL normalization removes these segments, which would address a different resource.
        if let Some(id) = self.segments.iter().find(|id| matches!(id.as_str(), "." | "..")) {
            return Err(Error::Usage(format!("{id:?} can't be used as an ID in a URL")));
        }
        let mut url = base.clone();
        url.path_segments_mut()
            .map_err(|()| Error::Usage(format!("{base} can't be used as a base URL")))?
            .pop_if_empty()
            .extend(&self.segments);
        let query: Vec<&str> =
            base.query().into_iter().chain(self.query.iter().map(String::as_str)).collect();
        if !query.is_empty() {
            url.set_query(Some(&query.join("&")));
        }
        Ok(url)
    }
}

/// Whether a path with this segment may arrive as another path. Other keys stay in the path, where every gateway
/// accepts them.
fn is_changed_by_proxies(segment: &str) -> bool {
    segment.contains(['/', '\\', '%', ';']) || matches!(segment, "." | "..")
}

impl<T> Clone for Request<T> {
    fn clone(&self) -> Self {
        Self { parts: self.parts.clone(), response: PhantomData }
    }
}

impl<T> fmt::Debug for Request<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} /{}", self.parts.method, self.parts.segments.join("/"))
    }
}
