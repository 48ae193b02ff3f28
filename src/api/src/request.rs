//! Request parsing shared by all routes: path IDs, query parameters, bodies and preconditions.

use std::time::Duration;

use axum::body::Bytes;
use axum::extract::{FromRequest, FromRequestParts, Path, Request};
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, header};
use http_body_util::LengthLimitError;
use peat_gateway_api_types::Checked;
use peat_gateway_api_types::query::{
    ConsistencyQuery, DocumentKeyQuery, MinIndexQuery, ReadConsistency,
};
use peat_gateway_cluster::Consistency;
use peat_gateway_control::requests::limits::BODY_BYTES_MAX;
use peat_gateway_control::{Call, Error, Kind};
use peat_gateway_crypto::sha256;
use peat_gateway_state::command::{IDEMPOTENCY_KEY_BYTES_MAX, Idempotency};
use peat_gateway_state::ids::Hash32;
use peat_gateway_state::record::REASON_BYTES_MAX;
use serde::de::DeserializeOwned;

use super::problem::Failure;
use super::query::{QueryString, invalid_parameter};
use super::request_context::RequestContext;
use super::{Api, json};

/// The header with the minimum log index that a request requires.
const MIN_INDEX: HeaderName = HeaderName::from_static("x-peat-min-index");
/// The idempotency key header.
const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
/// The header with which a client resumes a stream of server-sent events.
const LAST_EVENT_ID: HeaderName = HeaderName::from_static("last-event-id");

/// IDs from the path.
pub(super) struct Ids<T>(pub(super) T);

impl<T: DeserializeOwned + Send> FromRequestParts<Api> for Ids<T> {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, Failure> {
        let ids = Path::from_request_parts(parts, api).await;
        ids.map(|Path(ids)| Self(ids)).map_err(|rejection| {
            Failure(Error::new(Kind::Invalid, "invalid_path", rejection.body_text()))
        })
    }
}

/// Returns a document's key, from the path or from the query that stands in for it.
pub(super) fn document_key(in_path: String, query: DocumentKeyQuery) -> Result<String, Error> {
    match query.document_id {
        None => Ok(in_path),
        Some(key) if in_path == DocumentKeyQuery::PLACEHOLDER => Ok(key),
        Some(_) => {
            Err(invalid_parameter("document_id", "requires `-` in place of the key in the path"))
        }
    }
}

/// A read request: the caller, the required consistency, and the route's own parameters.
///
/// `P` is `()`, a group of query parameters, or a tuple of groups.
pub(super) struct ReadRequest<P> {
    pub(super) call: Call,
    pub(super) parameters: P,
}

impl<P: DeserializeOwned> FromRequestParts<Api> for ReadRequest<P> {
    type Rejection = Failure;

    async fn from_request_parts(parts: &mut Parts, _: &Api) -> Result<Self, Failure> {
        let mut query = QueryString::new(&parts.uri)?;
        let consistency = consistency(&mut query, &parts.headers)?;
        let parameters = query.parse()?;
        query.finish()?;
        Ok(Self { call: call(parts, consistency, None), parameters })
    }
}

/// A write request: the caller, the body, and the precondition.
pub(super) struct WriteRequest<B> {
    pub(super) call: Call,
    pub(super) body: B,
    /// The revision in `If-Match`; `None` if there is no precondition.
    pub(super) expected_revision: Option<u64>,
}

/// A write request with its own query parameters.
pub(super) struct WriteRequestWithQuery<B, P>(pub(super) WriteRequest<B>, pub(super) P);

impl<B: FromBody> FromRequest<Api> for WriteRequest<B> {
    type Rejection = Failure;

    async fn from_request(request: Request, api: &Api) -> Result<Self, Failure> {
        <WriteRequestWithQuery<B, ()> as FromRequest<Api>>::from_request(request, api)
            .await
            .map(|with| with.0)
    }
}

impl<B: FromBody, P: DeserializeOwned> FromRequest<Api> for WriteRequestWithQuery<B, P> {
    type Rejection = Failure;

    async fn from_request(request: Request, _: &Api) -> Result<Self, Failure> {
        let (mut parts, body) = request.into_parts();
        let bytes = axum::body::to_bytes(body, B::BYTES_MAX).await;
        let bytes = bytes.map_err(|error| Failure(unreadable(&error, B::BYTES_MAX)))?;
        let mut query = QueryString::new(&parts.uri)?;
        let min_index = min_index(&mut query, &parts.headers)?;
        let parameters = query.parse()?;
        query.finish()?;
        let expected_revision = if_match(&parts.headers)?;
        let idempotency = idempotency(&parts, &bytes)?;
        let body = B::read(&parts.headers, &bytes)?;
        let consistency = Consistency { min_index, ..Consistency::default() };
        let call =
            Call { reason: reason(&parts.headers)?, ..call(&mut parts, consistency, idempotency) };
        Ok(Self(WriteRequest { call, body, expected_revision }, parameters))
    }
}

/// Builds the call by removing the request context from the request, so a route can do this only once.
pub(super) fn call(
    parts: &mut Parts,
    consistency: Consistency,
    idempotency: Option<Idempotency>,
) -> Call {
    let RequestContext { caller, source, request_id } =
        parts.extensions.remove().unwrap_or_else(RequestContext::anonymous);
    Call { caller, source, request_id, idempotency, reason: None, consistency }
}

/// Builds the call of a write whose body is streamed. It has no idempotency key, which would need the whole body.
pub(super) fn streamed_call(parts: &mut Parts) -> Result<Call, Error> {
    let mut query = QueryString::new(&parts.uri)?;
    let min_index = min_index(&mut query, &parts.headers)?;
    query.finish()?;
    let consistency = Consistency { min_index, ..Consistency::default() };
    Ok(Call { reason: reason(&parts.headers)?, ..call(parts, consistency, None) })
}

/// A type that can be parsed from a request body.
pub(super) trait FromBody: Sized {
    /// Maximum size of the body. A larger one is rejected with `too_large`.
    const BYTES_MAX: usize = BODY_BYTES_MAX;

    fn read(headers: &HeaderMap, bytes: &Bytes) -> Result<Self, Error>;
}

/// No body, or an empty object.
pub(super) struct Empty;

impl FromBody for Empty {
    fn read(_: &HeaderMap, bytes: &Bytes) -> Result<Self, Error> {
        match bytes.trim_ascii() {
            b"" | b"{}" => Ok(Self),
            _ => Err(Error::new(
                Kind::Invalid,
                "unexpected_body",
                "this request takes no body; leave it empty",
            )),
        }
    }
}

/// A JSON body without unknown fields.
pub(super) struct Body<T>(pub(super) T);

impl<T: DeserializeOwned> FromBody for Body<T> {
    fn read(headers: &HeaderMap, bytes: &Bytes) -> Result<Self, Error> {
        let TolerantBody(Checked(result)) = TolerantBody::read(headers, bytes)?;
        result.map(Self).map_err(|field| json::unknown_field(&field))
    }
}

/// A JSON body that may have unknown fields where its type ignores them, for a route that was released that way.
pub(super) struct TolerantBody<T>(pub(super) T);

impl<T: DeserializeOwned> FromBody for TolerantBody<T> {
    fn read(headers: &HeaderMap, bytes: &Bytes) -> Result<Self, Error> {
        if !is_json(headers) {
            return Err(Error::new(
                Kind::UnsupportedMediaType,
                "unsupported_media_type",
                "the body must be JSON: send `Content-Type: application/json`",
            ));
        }
        json::parse(bytes).map(Self)
    }
}

/// A JSON body that may contain CRLs.
pub(super) struct LargeBody<T>(pub(super) T);

impl<T: DeserializeOwned> FromBody for LargeBody<T> {
    const BYTES_MAX: usize = 8 << 20;

    fn read(headers: &HeaderMap, bytes: &Bytes) -> Result<Self, Error> {
        Body::read(headers, bytes).map(|Body(value)| Self(value))
    }
}

/// An optional JSON body. An empty body yields the type's default.
pub(super) struct OptionalBody<T>(pub(super) T);

impl<T: DeserializeOwned + Default> FromBody for OptionalBody<T> {
    fn read(headers: &HeaderMap, bytes: &Bytes) -> Result<Self, Error> {
        if bytes.trim_ascii().is_empty() {
            return Ok(Self(T::default()));
        }
        Body::read(headers, bytes).map(|Body(value)| Self(value))
    }
}

pub(super) fn is_json(headers: &HeaderMap) -> bool {
    let value = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let essence = value.and_then(|value| value.split(';').next()).unwrap_or_default();
    let essence = essence.trim().to_ascii_lowercase();
    essence == "application/json"
        || (essence.starts_with("application/") && essence.ends_with("+json"))
}

pub(super) fn unreadable(error: &axum::Error, bytes_max: usize) -> Error {
    let mut cause: Option<&(dyn std::error::Error + 'static)> = Some(error);
    while let Some(error) = cause {
        if error.is::<LengthLimitError>() {
            let detail = format!("the body is larger than {bytes_max} bytes");
            return Error::new(Kind::TooLarge, "too_large", detail);
        }
        cause = error.source();
    }
    Error::new(Kind::Invalid, "unreadable_body", format!("failed to read the body: {error}"))
}

/// Parses `If-Match`: a single entity tag issued by the gateway, or `*`.
fn if_match(headers: &HeaderMap) -> Result<Option<u64>, Error> {
    let mut values = headers.get_all(header::IF_MATCH).iter();
    let Some(value) = values.next() else {
        return Ok(None);
    };
    let malformed = || {
        Error::new(
            Kind::Invalid,
            "invalid_if_match",
            "If-Match must be one entity tag as in the ETag header: a number in double quotes",
        )
    };
    let tag = value.to_str().map_err(|_| malformed())?.trim();
    if values.next().is_some() {
        return Err(malformed());
    }
    if tag == "*" {
        return Ok(None);
    }
    // A proxy that compresses a response marks its tag as weak, but that still names exactly one revision.
    let tag = tag.strip_prefix("W/").unwrap_or(tag);
    let quoted = tag.strip_prefix('"').and_then(|tag| tag.strip_suffix('"'));
    let digits = quoted.filter(|tag| tag.bytes().all(|b| b.is_ascii_digit()));
    let revision: u64 = digits.and_then(|tag| tag.parse().ok()).ok_or_else(malformed)?;
    Ok(Some(revision))
}

/// Parses `x-peat-reason`: UTF-8, with characters that are invalid in a header percent-encoded.
fn reason(headers: &HeaderMap) -> Result<Option<String>, Error> {
    let Some(value) = headers.get("x-peat-reason") else { return Ok(None) };
    match percent_encoding::percent_decode(value.as_bytes()).decode_utf8() {
        Ok(text) if text.len() <= REASON_BYTES_MAX => Ok(Some(text.trim().to_owned())),
        _ => {
            let detail = format!(
                "x-peat-reason must be at most {REASON_BYTES_MAX} bytes of percent-encoded UTF-8"
            );
            Err(Error::new(Kind::Invalid, "invalid_reason", detail))
        }
    }
}

fn idempotency(parts: &Parts, body: &[u8]) -> Result<Option<Idempotency>, Error> {
    let mut values = parts.headers.get_all(IDEMPOTENCY_KEY).iter();
    let Some(value) = values.next() else {
        return Ok(None);
    };
    let key = value.to_str().ok().filter(|_| values.next().is_none());
    let key = key.filter(|key| (1..=IDEMPOTENCY_KEY_BYTES_MAX).contains(&key.len()));
    let Some(key) = key else {
        let detail = format!(
            "Idempotency-Key must be one value of 1 to {IDEMPOTENCY_KEY_BYTES_MAX} printable \
             ASCII characters"
        );
        return Err(Error::new(Kind::Invalid, "invalid_idempotency_key", detail));
    };
    let mut hasher = sha256::Hasher::new();
    let query = form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes());
    let document = query.filter(|(name, _)| name == "document_id").map(|(_, key)| key).next();
    let request = [parts.method.as_str().as_bytes(), parts.uri.path().as_bytes(), body];
    for part in request.into_iter().chain(document.as_deref().map(str::as_bytes)) {
        hasher.update((part.len() as u64).to_be_bytes());
        hasher.update(part);
    }
    let request_digest = Hash32(hasher.finish());
    Ok(Some(Idempotency { key: key.to_owned(), request_digest }))
}

/// Returns the consistency that the request specifies, before a handler has validated the query.
pub(super) fn requested_consistency(parts: &Parts) -> Consistency {
    consistency(&mut QueryString::new(&parts.uri).unwrap_or_default(), &parts.headers)
        .unwrap_or_default()
}

fn consistency(query: &mut QueryString<'_>, headers: &HeaderMap) -> Result<Consistency, Error> {
    let min_index = min_index(query, headers)?;
    let ConsistencyQuery { consistency, max_staleness_ms } = query.parse()?;
    let stale = consistency == Some(ReadConsistency::Stale);
    if max_staleness_ms.is_some() && !stale {
        return Err(invalid_parameter("max_staleness_ms", "requires consistency=stale"));
    }
    Ok(Consistency { stale, max_staleness: max_staleness_ms.map(Duration::from_millis), min_index })
}

fn min_index(query: &mut QueryString<'_>, headers: &HeaderMap) -> Result<u64, Error> {
    let MinIndexQuery { min_index: from_query } = query.parse()?;
    let from_header = number_header(headers, &MIN_INDEX, || {
        Error::new(
            Kind::Invalid,
            "invalid_min_index",
            "the x-peat-min-index header is not a number",
        )
    })?;
    Ok(from_query.max(from_header).unwrap_or_default())
}

/// Parses `Last-Event-ID`. `meaning` describes the stream's message IDs, such as "a log index".
pub(super) fn last_event_id(headers: &HeaderMap, meaning: &str) -> Result<Option<u64>, Error> {
    number_header(headers, &LAST_EVENT_ID, || {
        // The header overrides the `after` parameter, and shares its error code.
        let detail = format!("the Last-Event-ID header is not {meaning}");
        Error::new(Kind::Invalid, "invalid_query", detail)
    })
}

fn number_header(
    headers: &HeaderMap,
    name: &HeaderName,
    malformed: impl FnOnce() -> Error,
) -> Result<Option<u64>, Error> {
    let Some(value) = headers.get(name) else { return Ok(None) };
    value.to_str().ok().and_then(|text| text.parse().ok()).map(Some).ok_or_else(malformed)
}
