//! Query parameters that many routes share.

use serde::{Deserialize, Serialize};
use utoipa::IntoParams;

/// The log index that a read or a write must reflect. Every authenticated route accepts it.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct MinIndexQuery {
    /// Minimum log index that the response must reflect, from an earlier x-peat-index header
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_index: Option<u64>,
}

/// The consistency of a read. Every authenticated `GET` route accepts it.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ConsistencyQuery {
    /// stale reads this node's local state without contacting the leader
    #[param(value_type = Option<String>)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consistency: Option<ReadConsistency>,
    /// For stale reads: fail unless the response includes all writes older than this many ms
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_staleness_ms: Option<u64>,
}

/// The guarantee that a read provides.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ReadConsistency {
    /// The response reflects every write that completed before the request.
    #[default]
    Linearizable,
    /// The response reflects the node's local state.
    Stale,
}

/// Pagination parameters for a listing.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct PageQuery {
    /// The maximum number of items on a page: 1 to 1000.
    #[param(default = 100, minimum = 1, maximum = 1000)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub limit: Option<usize>,
    /// The opaque position at which the page begins, from the previous page's `Link` header.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cursor: Option<String>,
}

/// Search, filters and order for a listing. With any of them, the response has an `x-peat-total` header.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ListQuery {
    /// Only items whose names contain each of these words, ignoring case.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub q: Option<String>,
    /// Only items that meet all of these `field:value` conditions, separated by commas.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub filter: Option<String>,
    /// The field to sort by, with a leading `-` for descending order.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sort: Option<String>,
    /// Returns the number of items on all pages in the `x-peat-total` header. `q`, `filter` and `sort` imply it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub total: Option<bool>,
}

impl ListQuery {
    /// Returns whether the request searches, filters, sorts or counts.
    pub fn is_given(&self) -> bool {
        self.q.is_some() || self.filter.is_some() || self.sort.is_some() || self.total == Some(true)
    }
}

/// Filters a listing by formation. Without a filter, it covers all formations that the caller can read.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct ScopeQuery {
    /// Only formations of this organization.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub org_id: Option<String>,
    /// Only formations with this ID.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app_id: Option<String>,
}

/// Whether a request is a dry run.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct DryRunQuery {
    /// Changes nothing, and returns 200 with the request's `effects`. It needs the same permissions, but no approval.
    #[param(default = false)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dry_run: Option<bool>,
}

/// Options of a formation's deletion.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub struct FormationDeletionQuery {
    /// Returns 200 with what would be removed, without deleting anything.
    #[param(default = false)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dry_run: Option<bool>,
    /// Sends the sinks a deletion for each document, instead of the events that they are still owed.
    #[param(default = false)]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub send_deletions: Option<bool>,
}

/// Options of a bootstrap.
#[derive(Clone, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct InitQuery {
    /// Declares this node's cluster to be separate from the clusters that its problem `other_cluster` names: their IDs,
    /// separated by commas. The node needs no `PEAT_BOOTSTRAP=wait` for this, and may already belong to a cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ignore_cluster: Option<String>,
}

/// Options of a reset of the cluster's clock.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct ClockResetQuery {
    /// Sets the clock back even if no forward jump explains why it is ahead. Every expired credential stays expired.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub force: Option<bool>,
}

/// Options of a restored cluster's release.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[non_exhaustive]
pub struct ReleaseQuery {
    /// Releases the cluster although its recovery log hasn't been replayed. This is audited as `force_release`.
    /// A recovered cluster, which isn't held, stops waiting for its log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub force: Option<bool>,
    /// Also replays the recovery logs of clusters that may have been either a rehearsal or a replacement.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replay_ambiguous_logs: Option<bool>,
}
