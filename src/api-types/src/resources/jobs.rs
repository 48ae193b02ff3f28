//! API type for job requests.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::JobKind;

/// A job to start.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct JobBody {
    /// The kind of job to start: `verify` or `backup`.
    pub kind: JobKind,
    /// The organization whose audit chain to verify. Default: the cluster's chain.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub org_id: Option<String>,
}

/// A request to compare a sink's destination with the gateway's documents.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct VerifySinkBody {
    /// Whether to deliver the documents that differ again, and to delete those that the gateway doesn't have.
    pub repair: bool,
}
