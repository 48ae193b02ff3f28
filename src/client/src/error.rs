//! The ways in which a request fails.

use hyper_util::client::proxy::matcher::Matcher;
use thiserror::Error;

/// A failed request.
#[derive(Clone, Debug, Error)]
pub enum Error {
    /// The URL, the token or the request is invalid, so nothing was sent.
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
    /// The connection was lost after a write was sent, or its response was incomplete, so the write may have been applied.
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
        /// The stable error code, as listed in `docs/reference/errors.md`.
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

impl Error {
    /// Returns the gateway's error code, if the gateway rejected the request.
    pub fn code(&self) -> Option<&str> {
        match self {
            Self::Problem { code, .. } => Some(code),
            _ => None,
        }
    }

    /// Returns whether a write may have been applied despite this error.
    pub fn is_outcome_unknown(&self) -> bool {
        match self {
            Self::Lost { .. } => true,
            // An internal error (500) can occur after the commit. A proxy returns 502 or 504 if it has forwarded the
            // request and got no response.
            Self::Problem { status, code, .. } => {
                code == "unknown_outcome" || matches!(status, 500 | 502 | 504)
            }
            _ => false,
        }
    }
}

/// Explains an error that means that the server speaks the other one of HTTP and HTTPS, and so has read no request.
pub(crate) fn wrong_scheme(error: &reqwest::Error) -> Option<String> {
    let url = error.url()?;
    // reqwest doesn't expose the kinds of these errors from rustls and hyper.
    let (symptom, problem, scheme) = match url.scheme() {
        "https" => ("corrupt message of type InvalidContentType", "doesn't use TLS", "http"),
        _ => ("invalid HTTP version parsed", "doesn't respond with plain HTTP", "https"),
    };
    let address = format!("{}:{}", url.host_str()?, url.port_or_known_default()?);
    root_cause(error).contains(symptom).then(|| {
        format!(
            "the server {problem}, so the URL's scheme is probably wrong; try {scheme}://{address}"
        )
    })
}

/// Explains why a request got no response, and names the proxy that the environment sets for its URL.
pub(crate) fn connection_failure(error: &reqwest::Error) -> String {
    let cause = root_cause(error);
    let proxy =
        error.url().and_then(|url| Matcher::from_env().intercept(&url.as_str().parse().ok()?));
    // The address comes without the proxy's user and password.
    match proxy.as_ref().and_then(|proxy| proxy.uri().authority()) {
        Some(proxy) => format!(
            "{cause}; the environment sends this request through the proxy {proxy}, so allow it there, or add the host to NO_PROXY"
        ),
        None => cause,
    }
}

/// Returns the root cause. reqwest's own message reports only that a request failed, and its URL.
pub(crate) fn root_cause(error: &reqwest::Error) -> String {
    let mut cause: &dyn std::error::Error = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}
