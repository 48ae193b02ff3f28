//! API type for job requests.

use peat_gateway_control::jobs::JobKind;
use serde::Deserialize;
use utoipa::ToSchema;

/// A job to start.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct JobBody {
    /// The kind of job to start: `verify` or `backup`.
    pub(crate) kind: JobKind,
    /// The organization whose audit chain to verify. Default: the cluster's chain.
    pub(crate) org_id: Option<String>,
}
