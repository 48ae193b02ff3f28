//! The JSON of failures (RFC 9457).

use serde::Serialize;
use utoipa::ToSchema;

/// A problem document (RFC 9457), which says why a request failed.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct Problem {
    /// Names the kind of problem: `urn:peat-gateway:problem:<code>`.
    pub(crate) r#type: String,
    /// The HTTP status in words.
    pub(crate) title: &'static str,
    /// The HTTP status.
    pub(crate) status: u16,
    /// What was attempted, what is wrong, what to do.
    pub(crate) detail: String,
    /// The stable error code in snake_case, for programs to compare.
    pub(crate) code: String,
    /// The request's id, as in the header `x-request-id`.
    pub(crate) request_id: String,
    /// The wrong fields, where the problem is in the request's body.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) errors: Vec<FieldProblem>,
}

/// What is wrong with a field.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct FieldProblem {
    /// JSON pointer of the field.
    pub(crate) pointer: String,
    /// What is wrong with the field's value, in words.
    pub(crate) detail: String,
}
