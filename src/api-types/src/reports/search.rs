//! Search results.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The kind of resource that a search found. Hits are listed in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum HitKind {
    /// An organization.
    Organization,
    /// A formation.
    Formation,
    /// A sink.
    Sink,
    /// A cluster member.
    Member,
    /// A device's certificate.
    Certificate,
    /// An enrollment request.
    Enrollment,
    /// An enrollment token.
    Token,
    /// A document.
    Document,
}

/// A resource that matches a search.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct SearchHit {
    /// Whether only a part matched. Not serialized; it comes first so that exact matches sort first.
    #[serde(skip)]
    pub is_partial: bool,
    /// The kind of resource that was found.
    pub kind: HitKind,
    /// The resource's name, or its ID if it has no name.
    pub name: String,
    /// The API path that returns or lists the resource.
    pub path: String,
    /// The resource's organization; null for a cluster member.
    pub org_id: Option<String>,
    /// The resource's formation, if it has one.
    pub app_id: Option<String>,
}
