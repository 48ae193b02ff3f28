//! Starts the comparison of a sink's destination with the gateway. `peat_gateway_cdc` runs it.

use peat_gateway_state::command::StartJob;
use peat_gateway_state::query;
use peat_gateway_state::record::Sink;

use super::{JobView, Jobs};
use crate::access::{Operation, Resource, authorize};
use crate::sinks::sink_id;
use crate::{Call, Error, Kind, Reply, org_id};

impl Jobs {
    /// Starts a job that compares a sink's destination with the gateway's documents. With `repair`, the job also
    /// corrects the documents that differ.
    ///
    /// # Errors
    /// `not_found`, `sink_not_verifiable`, `version_not_enabled`; `already_exists` if the sink is being verified.
    pub async fn verify_sink(
        &self,
        call: &Call,
        ids: (&str, &str),
        repair: bool,
    ) -> Result<Reply<JobView>, Error> {
        let (org, sink) = ids;
        authorize(&call.caller, Operation::UpdateSink, Resource::Organization(org))?;
        let org_id = org_id(org)?;
        let sink_id = sink_id(sink)?;
        let snapshot = self.store.read_linearizable(call.consistency.min_index).await?;
        // If the sink doesn't exist, `apply` rejects the request or, for a retry, returns the earlier result.
        if let Some(detail) =
            query::sink(snapshot.reader(), &org_id, &sink_id)?.as_ref().and_then(obstacle)
        {
            return Err(Error::new(Kind::Conflict, "sink_not_verifiable", detail));
        }
        drop(snapshot);
        self.propose(call, Some(org), StartJob::VerifySink { org_id, sink_id, repair }).await
    }
}

/// Returns why a sink can't be verified, if it can't.
fn obstacle(sink: &Sink) -> Option<&'static str> {
    if matches!(sink.sink_type.name(), "Webhook" | "File" | "Mqtt") {
        return Some(
            "the gateway can't read back what a webhook, file or MQTT sink has delivered; to deliver every document \
             again, run `sink backfill --all`",
        );
    }
    sink.filter.kinds.as_ref().map(|_| {
        "a sink that filters on event kinds skips changes, so its destination isn't expected to match the \
         documents; remove 'kinds' from its filter"
    })
}
