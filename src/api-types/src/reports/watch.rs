//! The change notification that watchers receive.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// An API path whose response may have changed.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ChangedPath {
    /// An API path, without a query string.
    pub path: String,
    /// True if the paths under `path` may also have changed; otherwise absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub below: bool,
    /// True if the object at `path` was deleted; otherwise absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub deleted: bool,
    /// True if a document was erased, so a client must drop the content that it has read; otherwise absent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub erased: bool,
    /// The new revision of an organization, formation or sink.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<u64>,
    /// The principal that wrote `revision`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// The fields that changed; absent for a new object.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fields: Vec<String>,
}
