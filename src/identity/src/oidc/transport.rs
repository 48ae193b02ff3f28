//! The HTTP client of `openidconnect`, which sends its requests through the [`Fetcher`] and so applies the outbound
//! policy, the timeout and the size limit.

use std::pin::Pin;

use openidconnect::{AsyncHttpClient, HttpRequest, HttpResponse, RequestTokenError};
use reqwest::header::AUTHORIZATION;
use reqwest::{Method, StatusCode};

use super::discovery::RESPONSE_BYTES_MAX;
use super::responses::Expected;
use super::token::text;
use crate::{Claims, Error, Fetcher};

/// The error codes of RFC 6749, 6750, 7009, 8628 and 8707, of OpenID Connect, and of Ory.
const KNOWN_CODES: &[&str] = &[
    "access_denied",
    "authorization_pending",
    "consent_required",
    "expired_token",
    "insufficient_scope",
    "interaction_required",
    "invalid_client",
    "invalid_grant",
    "invalid_request",
    "invalid_scope",
    "invalid_target",
    "invalid_token",
    "login_required",
    "server_error",
    "slow_down",
    "temporarily_unavailable",
    "token_inactive",
    "unauthorized_client",
    "unsupported_grant_type",
    "unsupported_token_type",
];

/// Sends one request to one of a provider's endpoints.
///
/// Neither it nor its futures borrow anything, or the compiler couldn't prove that the library's futures are `Send`.
#[derive(Clone)]
pub(super) struct Transport {
    fetcher: Fetcher,
    url: String,
    expected: Expected,
    /// Form parameters for the ways of authenticating the client that the library lacks.
    pub(super) parameters: Vec<(&'static str, String)>,
}

/// Why a request didn't succeed.
#[derive(Debug, thiserror::Error)]
pub(super) enum RequestError {
    /// The provider sent an error response (RFC 6749 §5.2).
    #[error("{code}")]
    Rejected { code: &'static str },
    #[error(transparent)]
    Failed(#[from] Error),
}

impl RequestError {
    pub(super) fn has_code(&self, expected: &str) -> bool {
        matches!(self, Self::Rejected { code } if *code == expected)
    }

    /// Whether the provider rejected the client, rather than the request.
    pub(super) fn rejects_client(&self) -> bool {
        self.has_code("invalid_client") || self.has_code("unauthorized_client")
    }
}

impl From<RequestError> for Error {
    fn from(error: RequestError) -> Self {
        if let RequestError::Failed(error) = error {
            return error;
        }
        if error.rejects_client() {
            Self::Misconfigured(format!(
                "the provider rejected the gateway with {error}: check client_id, client_secret and the client's flows"
            ))
        } else {
            Self::Rejected(format!("the provider returned {error}; its log has the details"))
        }
    }
}

impl Transport {
    pub(super) fn new(fetcher: &Fetcher, url: &str, expected: Expected) -> Self {
        let fetcher = fetcher.clone();
        let url = url.to_owned();
        Self { fetcher, url, expected, parameters: Vec::new() }
    }

    /// Converts the library's error. Its own messages are dropped, because they can quote tokens.
    pub(super) fn error(
        &self,
        error: RequestTokenError<RequestError, impl openidconnect::ErrorResponse>,
    ) -> RequestError {
        match error {
            RequestTokenError::Request(error) => error,
            _ => self.unexpected_response(),
        }
    }

    pub(super) fn unexpected_response(&self) -> RequestError {
        Error::Misconfigured(format!("{} did not return {}", self.url, self.expected.name())).into()
    }

    async fn send(&self, request: HttpRequest) -> Result<(StatusCode, Vec<u8>), Error> {
        let (mut head, mut form) = request.into_parts();
        if let Some(credential) = head.headers.get_mut(AUTHORIZATION) {
            credential.set_sensitive(true);
        }
        for (name, value) in &self.parameters {
            let value: String = form_urlencoded::byte_serialize(value.as_bytes()).collect();
            form.extend(format!("&{name}={value}").bytes());
        }
        let request = match head.method {
            Method::GET => self.fetcher.get(&self.url),
            _ => self.fetcher.post(&self.url).body(form),
        };
        self.fetcher.send(request.headers(head.headers), RESPONSE_BYTES_MAX).await
    }

    /// Returns the members of a successful response, whatever its content type is.
    fn read(&self, status: StatusCode, body: &[u8]) -> Result<Claims, RequestError> {
        let url = &self.url;
        if status.is_server_error() || status == StatusCode::TOO_MANY_REQUESTS {
            return Err(Error::Unavailable(format!("{url} returned {status}")).into());
        }
        match (self.expected, serde_json::from_slice::<Claims>(body)) {
            (Expected::UserInfo, Ok(info)) if status == StatusCode::OK => Ok(info),
            // This endpoint's errors need no body (RFC 6750 §3).
            (Expected::UserInfo, error) => Err(rejection(&error.unwrap_or_default())),
            // Some providers send errors with the status 200.
            (_, Ok(members)) if status.is_success() && !members.contains_key("error") => {
                Ok(members)
            }
            (_, Ok(error)) => Err(rejection(&error)),
            (_, Err(_)) => {
                Err(Error::Misconfigured(format!("{url} returned {status} without JSON")).into())
            }
        }
    }
}

/// Keeps only the constants that an error response matches. Its text may repeat the request's credentials, and the
/// error is logged and shown to unauthenticated callers.
fn rejection(response: &Claims) -> RequestError {
    let code = text(response, "error").unwrap_or_default();
    let code = KNOWN_CODES.iter().copied().find(|known| *known == code);
    RequestError::Rejected { code: code.unwrap_or("an unrecognized error") }
}

impl AsyncHttpClient<'_> for Transport {
    type Error = RequestError;
    type Future = Pin<Box<dyn Future<Output = Result<HttpResponse, RequestError>> + Send>>;

    fn call(&self, request: HttpRequest) -> Self::Future {
        let this = self.clone();
        Box::pin(async move {
            let (status, body) = this.send(request).await?;
            let normalized = this.expected.normalize(this.read(status, &body)?);
            Ok(HttpResponse::new(normalized.to_string().into_bytes()))
        })
    }
}
