//! API types for errors (RFC 9457).

use serde::Serialize;
use utoipa::ToSchema;

/// A problem document (RFC 9457), which describes why a request failed.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Problem {
    /// Identifies the problem type: `urn:peat-gateway:problem:<code>`.
    pub(crate) r#type: String,
    /// The reason phrase of the HTTP status.
    pub(crate) title: &'static str,
    /// The HTTP status.
    pub(crate) status: u16,
    /// A human-readable description of what was attempted, what went wrong and what to do.
    pub(crate) detail: String,
    /// The stable, machine-readable error code, in snake_case.
    pub(crate) code: String,
    /// The request ID, as in the `x-request-id` header.
    pub(crate) request_id: String,
    /// The invalid fields, if the problem is in the request body.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) errors: Vec<FieldProblem>,
}

/// A validation error for one field.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct FieldProblem {
    /// JSON pointer of the field.
    pub(crate) pointer: String,
    /// Why the field's value is invalid.
    pub(crate) detail: String,
}
