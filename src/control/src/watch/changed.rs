//! The notice of one change, as watchers get it.

use serde::Serialize;
use utoipa::ToSchema;

/// A path whose answer may have changed.
#[derive(Clone, Debug, Default, Serialize, ToSchema)]
pub struct ChangedPath {
    /// A path of this API, without a query.
    pub(super) path: String,
    /// True if the paths below `path` may have changed too; otherwise absent.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) below: bool,
    /// True if the object at `path` was deleted; otherwise absent.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) deleted: bool,
    /// The new revision of an organisation, formation or sink.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) revision: Option<u64>,
    /// The principal that wrote `revision`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) by: Option<String>,
    /// The fields that differ; left out for a new object.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(super) fields: Vec<&'static str>,
}
