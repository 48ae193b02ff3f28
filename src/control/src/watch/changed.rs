//! The change notification that watchers receive.

use serde::Serialize;
use utoipa::ToSchema;

/// An API path whose response may have changed.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct ChangedPath {
    /// An API path, without a query string.
    pub(super) path: String,
    /// True if the paths under `path` may also have changed; otherwise absent.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) below: bool,
    /// True if the object at `path` was deleted; otherwise absent.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) deleted: bool,
    /// The new revision of an organization, formation or sink.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) revision: Option<u64>,
    /// The principal that wrote `revision`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) by: Option<String>,
    /// The fields that changed; absent for a new object.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) fields: Vec<&'static str>,
}
