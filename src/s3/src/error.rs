//! Takes a server's error apart. `object_store` exposes the status and the body only as text.

use std::fmt;

use object_store::client::{HttpError, HttpErrorKind};
use peat_gateway_host::causes::chain;
use peat_gateway_host::redaction::summarize;
use reqwest::StatusCode;

/// Maximum number of characters that are kept of a server's message.
const MESSAGE_CHARACTERS_MAX: usize = 400;

/// The error codes that may be logged.
const KNOWN_CODES: &[&str] = &[
    "AccessDenied",
    "AccountProblem",
    "AllAccessDisabled",
    "AuthorizationHeaderMalformed",
    "BadDigest",
    "EntityTooLarge",
    "EntityTooSmall",
    "ExpiredToken",
    "InternalError",
    "InvalidAccessKeyId",
    "InvalidArgument",
    "InvalidBucketName",
    "InvalidObjectState",
    "InvalidPart",
    "InvalidRequest",
    "InvalidToken",
    "KeyTooLongError",
    "KMS.DisabledException",
    "KMS.NotFoundException",
    "KMS.ThrottlingException",
    "MethodNotAllowed",
    "MissingContentMD5",
    "NoSuchBucket",
    "NoSuchKey",
    "NoSuchUpload",
    "NotImplemented",
    "PermanentRedirect",
    "QuotaExceeded",
    "RequestTimeout",
    "RequestTimeTooSkewed",
    "ServiceUnavailable",
    "SignatureDoesNotMatch",
    "SlowDown",
    "TokenRefreshRequired",
    "XMinioStorageFull",
];
/// The library's errors about a response without an error status that may be logged.
const KNOWN_ERRORS: &[&str] = &[
    "invalid list response",
    "invalid multipart response",
    "missing from response",
    "received redirect",
];

/// The node has no credentials to sign a request with.
#[derive(Debug)]
pub(crate) struct NoCredentials(pub(crate) peat_gateway_keys::NoAwsCredentials);

impl fmt::Display for NoCredentials {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let remedy = "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use an IAM role";
        write!(formatter, "could not load AWS credentials: {}; {remedy}", self.0)
    }
}

impl std::error::Error for NoCredentials {}

/// Why a request failed, as far as that decides the remedy or the retry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// No connection was established.
    Unreachable,
    /// The server asks for fewer requests.
    Busy,
    /// The bucket doesn't exist.
    NoBucket,
    /// The object doesn't exist.
    NoObject,
    /// The bucket is in another region.
    WrongRegion,
    /// The server doesn't know the access key ID.
    UnknownKey,
    /// The secret access key is wrong.
    WrongSecret,
    /// The session token is no longer valid.
    Expired,
    /// A policy denies the request.
    Denied,
    /// The server-side encryption is missing or wrong, or its key can't be used.
    Encryption,
    /// The upload needs a checksum, as it does with Object Lock.
    NoChecksum,
    /// Anything else, which the request itself may have caused.
    Other,
}

/// A failed request.
#[derive(Clone, Debug)]
pub struct Error {
    /// What went wrong.
    pub cause: Cause,
    /// A well-known error code, or else the status or the transport's error. It has no text from the server.
    pub summary: String,
    /// The server's own words, without the credentials. Never logged.
    pub message: Option<String>,
    /// The HTTP status, if there was a response.
    pub status: Option<u16>,
    /// The response's `Retry-After` header.
    pub retry_after: Option<String>,
}

impl Error {
    pub(crate) fn new(error: &object_store::Error, secrets: &[&str]) -> Self {
        let first = error as &dyn std::error::Error;
        let causes = || std::iter::successors(Some(first), |&cause| cause.source());
        if let Some(error) = causes().find_map(|cause| cause.downcast_ref::<NoCredentials>()) {
            return Self::without_response(Cause::Other, error.to_string());
        }
        match causes().find_map(|cause| cause.downcast_ref::<HttpError>()) {
            Some(error) if error.kind() == HttpErrorKind::Connect => {
                Self::without_response(Cause::Unreachable, chain(error))
            }
            Some(error) => Self::without_response(Cause::Other, chain(error)),
            None => Self::parse(&error.to_string(), secrets),
        }
    }

    fn without_response(cause: Cause, summary: String) -> Self {
        Self { cause, summary, message: None, status: None, retry_after: None }
    }

    fn parse(text: &str, secrets: &[&str]) -> Self {
        let clean = |text: &str| {
            let secrets = secrets.iter().filter(|secret| !secret.is_empty());
            let masked = secrets.fold(unescaped(text), |text, secret| text.replace(secret, "***"));
            let line = masked.trim().chars().map(|one| if one.is_control() { ' ' } else { one });
            line.take(MESSAGE_CHARACTERS_MAX).collect::<String>()
        };
        // The library's text starts with the object's path and URL, which would crowd out the cause.
        let response = text.split_once("status code: ").map(|(_, response)| response);
        let body = response.map_or(text, |all| all.split_once(": ").unwrap_or_default().1);
        let status = response.and_then(|all| all.get(..3)?.parse().ok());
        let is_code =
            |code: &&str| code.chars().all(|one| one.is_ascii_alphanumeric() || one == '.');
        let code = element(text, "Code").filter(is_code);
        // The other elements of S3's errors repeat the request's headers.
        let message = element(text, "Message").or_else(|| code.is_none().then_some(body));
        let message = message.map(clean).filter(|message| !message.is_empty());
        let words = message.as_deref().unwrap_or_default().to_lowercase();
        let cause = match (code.unwrap_or_default(), status) {
            ("NoSuchBucket", _) => Cause::NoBucket,
            ("NoSuchKey", _) => Cause::NoObject,
            ("InvalidAccessKeyId", _) => Cause::UnknownKey,
            ("SignatureDoesNotMatch", _) => Cause::WrongSecret,
            ("ExpiredToken" | "InvalidToken" | "TokenRefreshRequired", _) => Cause::Expired,
            ("AuthorizationHeaderMalformed" | "PermanentRedirect", _) => Cause::WrongRegion,
            ("SlowDown" | "KMS.ThrottlingException", _) | (_, Some(429)) => Cause::Busy,
            (code, Some(400 | 403))
                if code.starts_with("KMS.") || has_any(&words, &["encryption", "kms:"]) =>
            {
                Cause::Encryption
            }
            (_, Some(400 | 411)) if has_any(&words, &["content-md5", "checksum"]) => {
                Cause::NoChecksum
            }
            ("AccessDenied", _) | ("", Some(401 | 403)) => Cause::Denied,
            (_, None) if text.contains("Received redirect") => Cause::WrongRegion,
            _ => Cause::Other,
        };
        let known = KNOWN_CODES.iter().find(|known| code == Some(**known));
        let message = match code.filter(|_| known.is_none()) {
            Some(code) => Some(clean(&format!("{code} {}", message.unwrap_or_default()))),
            None => message,
        };
        let summary = match (known, status.and_then(|status| StatusCode::from_u16(status).ok())) {
            (Some(code), _) => (*code).to_owned(),
            (None, Some(status)) => status.to_string(),
            (None, None) => summarize(text, KNOWN_ERRORS),
        };
        Self { cause, summary, message, status, retry_after: None }
    }
}

fn has_any(text: &str, parts: &[&str]) -> bool {
    parts.iter().any(|part| text.contains(part))
}

fn element<'t>(text: &'t str, name: &str) -> Option<&'t str> {
    Some(text.split_once(&format!("<{name}>"))?.1.split_once(&format!("</{name}>"))?.0)
}

fn unescaped(text: &str) -> String {
    let entities = [
        ("&quot;", "\""),
        ("&#34;", "\""),
        ("&apos;", "'"),
        ("&#39;", "'"),
        ("&lt;", "<"),
        ("&gt;", ">"),
        ("&amp;", "&"),
    ];
    entities.iter().fold(text.to_owned(), |text, (entity, plain)| text.replace(entity, plain))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(status: &str, body: &str) -> Error {
        let text = format!(
            "Error performing PUT a in 1ms - Server returned non-2xx status code: {status}: {body}"
        );
        Error::parse(&text, &["canary", ""])
    }

    /// The messages are those that Amazon S3 and MinIO send.
    #[test]
    fn errors_are_classified_by_code_status_and_message() {
        for (status, code, message, cause) in [
            (
                "400 Bad Request",
                "InvalidRequest",
                "Content-MD5 OR x-amz-checksum- HTTP header is required for Put Object requests with Object Lock parameters",
                Cause::NoChecksum,
            ),
            (
                "400 Bad Request",
                "MissingContentMD5",
                "Missing required header for this request: Content-Md5.",
                Cause::NoChecksum,
            ),
            (
                "403 Forbidden",
                "AccessDenied",
                "not authorized to perform: kms:GenerateDataKey",
                Cause::Encryption,
            ),
            ("400 Bad Request", "KMS.NotFoundException", "Invalid keyId", Cause::Encryption),
            ("403 Forbidden", "AccessDenied", "Access Denied", Cause::Denied),
            ("403 Forbidden", "RequestTimeTooSkewed", "The difference is too large.", Cause::Other),
            ("400 Bad Request", "ExpiredToken", "The provided token has expired.", Cause::Expired),
            (
                "503 Service Unavailable",
                "SlowDown",
                "Please reduce your request rate.",
                Cause::Busy,
            ),
            ("500 Internal Server Error", "InternalError", "Please try again.", Cause::Other),
        ] {
            let error = response(
                status,
                &format!("<Error><Code>{code}</Code><Message>{message}</Message></Error>"),
            );
            assert_eq!(
                (error.cause, &*error.summary, error.message.as_deref()),
                (cause, code, Some(message))
            );
        }
        let error = response("502 Bad Gateway", "no\nupstream");
        assert_eq!((error.status, &*error.summary), (Some(502), "502 Bad Gateway"));
        assert_eq!(error.message.unwrap(), "no upstream");
    }

    #[test]
    fn errors_have_neither_secrets_nor_the_echoed_request() {
        let body = "<Error><Code>InvalidToken</Code><Message>&quot;canary&quot; is bad</Message><Token-0>echo</Token-0></Error>";
        let error = response("400 Bad Request", body);
        assert_eq!(error.message.as_deref(), Some("\"***\" is bad"));
        assert!(!format!("{error:?}").contains("echo"));
    }
}
