//! Validates the names in a sink's filter.

use peat_gateway_state::ids::{OrgId, SinkId};
use peat_gateway_state::query;
use peat_gateway_state::record::SinkFilter;

use super::Sinks;
use crate::{Call, Error};

impl Sinks {
    /// Rejects a filter with a name that can never match. A formation already in the sink's filter
    /// is accepted even if it has been deleted since.
    pub(super) async fn check_filter(
        &self,
        call: &Call,
        org: &OrgId,
        sink: Option<&SinkId>,
        filter: &SinkFilter,
    ) -> Result<(), Error> {
        check_collections(filter)?;
        if filter.app_ids.is_empty() {
            return Ok(());
        }
        let snapshot = self.store.read_linearizable(call.consistency.min_index).await?;
        let reader = snapshot.reader();
        if query::organization(reader, org)?.is_none() {
            // `apply` rejects the request or, for a retry, returns the earlier result.
            return Ok(());
        }
        let stored = sink.map(|sink| query::sink(reader, org, sink)).transpose()?.flatten();
        let named = stored.map(|sink| sink.filter.app_ids).unwrap_or_default();
        for (at, app) in filter.app_ids.iter().enumerate() {
            if !named.contains(app) && query::formation(reader, org, app)?.is_none() {
                return invalid("app_ids", at, format!("there is no formation '{app}'"));
            }
        }
        Ok(())
    }
}

/// Rejects a collection that no document can be in.
pub(super) fn check_collections(filter: &SinkFilter) -> Result<(), Error> {
    if let Some(at) = filter.collections.iter().position(|name| name.contains(':')) {
        let why = "a collection can't contain ':'; it is the part of a document's key before the first ':'";
        return invalid("collections", at, why.to_owned());
    }
    Ok(())
}

fn invalid(list: &str, at: usize, why: String) -> Result<(), Error> {
    Err(Error::field("invalid_filter", &format!("/filter/{list}/{at}"), why))
}
