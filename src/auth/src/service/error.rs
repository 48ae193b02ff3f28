//! Service errors. Each has a stable code, listed in `docs/reference/errors.md`.

use std::borrow::Cow;

use peat_gateway_cluster::{MembershipError, ProposeError, ReadIndexError};
use peat_gateway_documents as documents;
use peat_gateway_identity as identity;
use peat_gateway_keys::KeyError;
use peat_gateway_scim as scim;
use peat_gateway_state::outcome::code;
use peat_gateway_state::{ReadError, Rejection, RejectionKind};
use thiserror::Error;

use super::access_failure::{AccessFailure, Denial, NeededApproval};

/// The class of an error. A single table in the API maps each kind to a status code.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    /// The request is invalid and can't succeed unmodified.
    Invalid,
    /// The request is well-formed, but a field is unknown or has the wrong type.
    Unprocessable,
    /// The caller's credentials are missing or invalid.
    Unauthenticated,
    /// The caller lacks permission for the operation.
    Forbidden,
    /// A resource that the request refers to doesn't exist.
    NotFound,
    /// The path exists but doesn't support this method.
    MethodNotAllowed,
    /// The request conflicts with the current state.
    Conflict,
    /// `If-Match` doesn't match the current revision.
    PreconditionFailed,
    /// The body is too large.
    TooLarge,
    /// The body's content type is not supported.
    UnsupportedMediaType,
    /// A quota or limit has been reached.
    TooMany,
    /// The request had no effect and can be retried.
    Unavailable,
    /// The disks are nearly full. The request had no effect, and a retry succeeds only after space is freed.
    NoSpace,
    /// The change may have been applied. Retrying is safe only with the same idempotency key.
    UnknownOutcome,
    /// An internal error in the gateway.
    Internal,
}

/// A failed operation, as reported to the client.
#[derive(Debug, Error)]
#[error("{detail}")]
pub struct Error {
    /// The class of the error, which determines how the caller should react.
    pub kind: Kind,
    /// A stable snake_case identifier for scripts to match on.
    pub code: Cow<'static, str>,
    /// Distinguishes errors that share a code.
    pub subcode: Option<&'static str>,
    /// A human-readable message: what was attempted, what went wrong and what to do.
    pub detail: String,
    /// The JSON pointer of the invalid field, if a single field caused the error.
    pub pointer: Option<String>,
    /// Whether the state machine rejected the command, in which case it is already in the audit log.
    pub audited: bool,
    /// Why access failed, if it did.
    pub access: Option<Box<AccessFailure>>,
    /// The underlying error. Logged, but never sent to the client.
    #[source]
    pub source: Option<Box<dyn std::error::Error + Send + Sync>>,
}

impl Error {
    /// Builds an error.
    pub fn new(kind: Kind, code: impl Into<Cow<'static, str>>, detail: impl Into<String>) -> Self {
        Self {
            kind,
            code: code.into(),
            subcode: None,
            detail: detail.into(),
            pointer: None,
            audited: false,
            access: None,
            source: None,
        }
    }

    /// Builds an error for one field of the request body.
    pub fn field(
        code: impl Into<Cow<'static, str>>,
        pointer: &str,
        detail: impl Into<String>,
    ) -> Self {
        let pointer = Some(pointer.to_owned());
        Self { pointer, ..Self::new(Kind::Invalid, code, detail) }
    }

    /// Builds a `not_found` error from a resource type and ID.
    pub fn not_found(what: &str, id: &str) -> Self {
        Self::new(Kind::NotFound, "not_found", format!("there is no {what} '{}'", truncate(id)))
    }

    /// Builds an internal error. The cause is logged and hidden from the client.
    pub fn internal(cause: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> Self {
        let detail = "internal error; search the gateway's log for this request ID for details";
        let source = Some(cause.into());
        Self { source, ..Self::new(Kind::Internal, "internal", detail) }
    }

    /// Records why access failed.
    #[must_use]
    pub(crate) fn with_access(self, failure: AccessFailure) -> Self {
        Self { access: Some(Box::new(failure)), ..self }
    }

    /// Returns what the audit log records about a denial.
    pub(crate) fn denial(&self) -> Option<&Denial> {
        match self.access.as_deref()? {
            AccessFailure::Denied(denial) => Some(denial),
            AccessFailure::Unapproved(_) => None,
        }
    }

    /// Returns the approval whose absence caused the error.
    pub fn needed_approval(&self) -> Option<&NeededApproval> {
        match self.access.as_deref()? {
            AccessFailure::Unapproved(needed) => Some(needed),
            AccessFailure::Denied(_) => None,
        }
    }

    /// Returns how many seconds a client should wait before retrying, if a retry alone can succeed.
    pub fn retry_after_seconds(&self) -> Option<u32> {
        match self.kind {
            Kind::Unavailable => Some(1),
            // Freeing disk space takes longer than a second.
            Kind::NoSpace => Some(10),
            Kind::TooMany if matches!(&*self.code, "overloaded" | "organization_overloaded") => {
                Some(1)
            }
            // Rejected attempts are counted per minute.
            Kind::TooMany if self.code == "too_many_attempts" => Some(60),
            _ => None,
        }
    }

    /// Returns the error for a provider's credential that is invalid.
    pub fn credential_rejected(why: impl Into<String>) -> Self {
        Self::new(Kind::Unauthenticated, "proof_refused", why)
    }
}

/// Truncates client input for use in a message.
fn truncate(text: &str) -> &str {
    const INPUT_BYTES_MAX: usize = 128;
    text.get(..text.floor_char_boundary(INPUT_BYTES_MAX)).unwrap_or_default()
}

/// Returns the JSON pointer of the body field that a rejection code refers to.
fn pointer_of(code: &str) -> Option<&'static str> {
    Some(match code {
        "invalid_org_id" => "/org_id",
        "invalid_app_id" => "/app_id",
        "invalid_display_name" => "/display_name",
        "invalid_node_id" => "/node_id",
        "invalid_reason" => "/reason",
        "invalid_filter" => "/filter",
        "invalid_sink_type" | "sink_type_immutable" => "/sink_type",
        "invalid_static_peers" => "/static_peers",
        _ => return None,
    })
}

impl From<Rejection> for Error {
    fn from(rejection: Rejection) -> Self {
        let kind = match rejection.kind {
            RejectionKind::Invalid => Kind::Invalid,
            RejectionKind::NotFound => Kind::NotFound,
            RejectionKind::Conflict => Kind::Conflict,
            RejectionKind::PreconditionFailed => Kind::PreconditionFailed,
            RejectionKind::TooMany => Kind::TooMany,
            // Retrying doesn't help until an operator finishes the upgrade.
            RejectionKind::Unavailable if rejection.code == code::VERSION_NOT_ENABLED => {
                Kind::Conflict
            }
            RejectionKind::Fenced | RejectionKind::Unavailable => Kind::Unavailable,
        };
        let pointer = pointer_of(&rejection.code).map(str::to_owned);
        Self { pointer, audited: true, ..Self::new(kind, rejection.code, rejection.detail) }
    }
}

impl From<ProposeError> for Error {
    fn from(error: ProposeError) -> Self {
        match &error {
            ProposeError::Unavailable(_) | ProposeError::NotLeader => Self::new(
                Kind::Unavailable,
                "unavailable",
                format!("{error}; the request had no effect, try again"),
            ),
            ProposeError::Unknown(_) => Self::new(
                Kind::UnknownOutcome,
                "unknown_outcome",
                format!(
                    "{error}: the request may have been applied; retry with the same Idempotency-Key, \
                     or check the current state before retrying"
                ),
            ),
            ProposeError::Behind { .. } => Self::new(
                Kind::Unavailable,
                "behind",
                format!("{error}; the request had no effect, try again"),
            ),
            ProposeError::OverShare { .. } => Self::new(
                Kind::TooMany,
                "organization_overloaded",
                format!("{error}; the request had no effect, retry with fewer concurrent requests"),
            ),
            ProposeError::Overloaded => Self::new(
                Kind::TooMany,
                "overloaded",
                format!("{error}; the request had no effect, try again"),
            ),
            ProposeError::TooNew { .. } => {
                Self::new(Kind::Conflict, code::VERSION_NOT_ENABLED, error.to_string())
            }
            ProposeError::NoSpace(_) => {
                Self::new(Kind::NoSpace, "no_space", format!("{error}; the request had no effect"))
            }
            ProposeError::TooLarge { .. } => {
                Self::new(Kind::TooLarge, "too_large", error.to_string())
            }
        }
    }
}

impl From<MembershipError> for Error {
    fn from(error: MembershipError) -> Self {
        match error {
            MembershipError::Rejected(rejection) => rejection.into(),
            MembershipError::Unavailable(_) => Self::new(
                Kind::Unavailable,
                "unavailable",
                format!("{error}; the request had no effect, try again"),
            ),
            MembershipError::Unknown(_) => Self::new(
                Kind::UnknownOutcome,
                "unknown_outcome",
                format!("{error}; check the cluster status before retrying"),
            ),
        }
    }
}

impl From<ReadIndexError> for Error {
    fn from(error: ReadIndexError) -> Self {
        let code = match &error {
            ReadIndexError::Unavailable(_) => "unavailable",
            ReadIndexError::OutOfService(_) => "out_of_service",
            ReadIndexError::Behind { .. } => "behind",
            ReadIndexError::Stale { .. } => "too_stale",
        };
        Self::new(Kind::Unavailable, code, error.to_string())
    }
}

impl From<ReadError> for Error {
    fn from(error: ReadError) -> Self {
        // This prefix is RocksDB's, whose error type only the cluster crate may name. By now, the node has already
        // taken itself out of service.
        if let ReadError::Store { source, .. } = &error
            && source.to_string().starts_with("Corruption")
        {
            let detail = "this node's data is corrupt; send the request to another node";
            let source = Some(error.into());
            return Self { source, ..Self::new(Kind::Unavailable, "out_of_service", detail) };
        }
        Self::internal(error)
    }
}

impl From<KeyError> for Error {
    fn from(error: KeyError) -> Self {
        match error {
            KeyError::Unavailable(_) => {
                let detail =
                    "the key provider is unreachable; the request had no effect, try again";
                let source = Some(error.into());
                Self { source, ..Self::new(Kind::Unavailable, "key_provider_unavailable", detail) }
            }
            KeyError::TooLarge { .. } => Self::new(Kind::TooLarge, "too_large", error.to_string()),
            KeyError::Rejected { .. } | KeyError::WrongKey { .. } => Self::internal(error),
        }
    }
}

impl From<documents::query::InvalidQuery> for Error {
    fn from(error: documents::query::InvalidQuery) -> Self {
        Self::new(Kind::Invalid, "invalid_query", error.to_string())
    }
}

impl From<documents::Error> for Error {
    fn from(error: documents::Error) -> Self {
        match error {
            documents::Error::UnknownVersion(heads) => {
                Self::not_found("version of this document with the heads", &heads)
            }
            documents::Error::TrimmedVersion(_) => {
                Self::new(Kind::NotFound, "not_found", error.to_string())
            }
            documents::Error::HistoryTooLong => {
                Self::new(Kind::Conflict, "history_too_long", error.to_string())
            }
            documents::Error::Read(error) => error.into(),
            documents::Error::Internal(cause) => Self::internal(cause),
        }
    }
}

impl From<identity::Error> for Error {
    fn from(error: identity::Error) -> Self {
        match error {
            identity::Error::Rejected(why) => Self::credential_rejected(why),
            identity::Error::Unavailable(why) => {
                Self::new(Kind::Unavailable, "provider_unavailable", why)
            }
            identity::Error::Misconfigured(why) => {
                Self::new(Kind::Conflict, "provider_misconfigured", why)
            }
        }
    }
}

impl From<scim::Error> for Error {
    fn from(error: scim::Error) -> Self {
        let source = Some(error.clone().into());
        Self { source, ..Self::new(Kind::Invalid, "invalid_scim_request", error.detail) }
    }
}
