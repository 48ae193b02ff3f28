//! API types for errors (RFC 9457).

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::RequiredApproval;

/// A problem document (RFC 9457), which describes why a request failed.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct Problem {
    /// Identifies the problem type: `urn:peat-gateway:problem:<code>`.
    pub r#type: String,
    /// The reason phrase of the HTTP status.
    pub title: String,
    /// The HTTP status.
    pub status: u16,
    /// A human-readable description of what was attempted, what went wrong and what to do.
    pub detail: String,
    /// The stable, machine-readable error code, in snake_case.
    pub code: String,
    /// The request ID, as in the `x-request-id` header.
    pub request_id: String,
    /// The invalid fields, if the problem is in the request body.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub errors: Vec<FieldProblem>,
    /// The approval that the request lacked, in an `approval_required` error.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub approval: Option<RequiredApproval>,
    /// Distinguishes errors that share a `code`: `unknown_parameter` or `unknown_credential`. More may be added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub subcode: Option<String>,
}

/// A validation error for one field.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct FieldProblem {
    /// JSON pointer of the field.
    pub pointer: String,
    /// Why the field's value is invalid.
    pub detail: String,
}
