//! Response building shared by all routes: the JSON body, the index, the entity tag and the next page link.

use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::{IntoResponse, Response};
use peat_gateway_control::{Error, Reply};
use serde::Serialize;

use super::layers::INDEX;
use super::problem::Failure;

/// Initial capacity of a response's header map, including the headers that the middleware and HTTP add.
const HEADERS: usize = 12;

/// The return type of a handler.
pub(super) type HandlerResult<T> = Result<ApiResponse<T>, Failure>;

/// A successful response, before serialization.
#[derive(Debug)]
pub(super) struct ApiResponse<T> {
    status: StatusCode,
    value: Option<T>,
    headers: HeaderMap,
}

impl<T> ApiResponse<T> {
    /// Builds a response from a use case's result.
    pub(super) fn of<V>(reply: Reply<V>, to_view: impl FnOnce(V) -> T) -> Self {
        let mut headers = HeaderMap::with_capacity(HEADERS);
        headers.insert(INDEX, reply.index.into());
        Self { status: StatusCode::OK, value: Some(to_view(reply.value)), headers }
    }

    /// Builds a 204 response with no body.
    pub(super) fn no_content(reply: Reply<()>) -> Self {
        let mut headers = HeaderMap::with_capacity(HEADERS);
        headers.insert(INDEX, reply.index.into());
        Self { status: StatusCode::NO_CONTENT, value: None, headers }
    }

    /// Sets the status to 201, with this `Location`.
    pub(super) fn created(mut self, location: &str) -> Self {
        self.status = StatusCode::CREATED;
        self.header(header::LOCATION, location);
        self
    }

    /// Sets `Location` to the job that the request started, if any.
    pub(super) fn with_job(mut self, job_id: Option<String>) -> Self {
        if let Some(id) = job_id {
            self.header(header::LOCATION, &format!("/jobs/{id}"));
        }
        self
    }

    /// Changes the status.
    pub(super) fn with_status(mut self, status: StatusCode) -> Self {
        self.status = status;
        self
    }

    /// Returns the value of the response body.
    pub(super) fn value(&self) -> Option<&T> {
        self.value.as_ref()
    }

    /// Converts the value of the response body.
    pub(super) fn map<V>(self, convert: impl FnOnce(T) -> V) -> ApiResponse<V> {
        ApiResponse { status: self.status, value: self.value.map(convert), headers: self.headers }
    }

    /// Adds the entity tag.
    pub(super) fn tagged(mut self, revision: u64) -> Self {
        self.header(header::ETAG, &format!("\"{revision}\""));
        self
    }

    /// Forbids caching, because the response contains a secret.
    pub(super) fn secret(mut self) -> Self {
        self.header(header::CACHE_CONTROL, "no-store");
        self
    }

    /// Sets or clears a cookie.
    pub(super) fn with_cookie(mut self, cookie: &str) -> Self {
        self.header(header::SET_COOKIE, cookie);
        self.secret()
    }

    /// Adds a link to the next page, if there is one.
    pub(super) fn with_next_page(mut self, next: Option<String>) -> Self {
        if let Some(next) = next {
            self.header(header::LINK, &format!("<{next}>; rel=\"next\""));
        }
        self
    }

    /// Adds the number of items on all pages.
    pub(super) fn with_total(mut self, total: usize) -> Self {
        self.headers.insert("x-peat-total", total.into());
        self
    }

    fn header(&mut self, name: header::HeaderName, value: &str) {
        // IDs are plain ASCII and cursors are base64. An invalid value is omitted rather than sent malformed.
        if let Ok(value) = HeaderValue::from_str(value) {
            self.headers.insert(name, value);
        }
    }
}

impl<T: Serialize> IntoResponse for ApiResponse<T> {
    fn into_response(self) -> Response {
        json_response(self.status, self.headers, self.value.map(|value| serde_json::to_vec(&value)))
    }
}

/// Not generic, so that it isn't compiled again for each response type.
fn json_response(
    status: StatusCode,
    mut headers: HeaderMap,
    json: Option<serde_json::Result<Vec<u8>>>,
) -> Response {
    let mut response = match json {
        Some(Ok(json)) => {
            headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/json"));
            Response::new(Body::from(json))
        }
        Some(Err(error)) => {
            let error = format!("failed to serialize the response as JSON: {error}");
            return Failure(Error::internal(error)).into_response();
        }
        None => Response::new(Body::empty()),
    };
    *response.status_mut() = status;
    *response.headers_mut() = headers;
    response
}
