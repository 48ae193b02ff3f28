//! Which encoded content a sink receives as JSON. (ADR 0063)

use peat_gateway_state::command::{Command, SetSinkDecoding};
use peat_gateway_state::query;
use peat_gateway_state::record::Decoding;

use super::{Sinks, existing_sink, sink_id};
use crate::access::{Operation, Resource, authorize};
use crate::{Call, Error, Reply, org_id};

impl Sinks {
    /// Returns a sink's decoding.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn decoding(&self, call: &Call, ids: (&str, &str)) -> Result<Reply<Decoding>, Error> {
        let (org, sink) = ids;
        authorize(&call.caller, Operation::ReadSink, Resource::Organization(org))?;
        let org = org_id(org)?;
        let sink = sink_id(sink)?;
        let snapshot = self.store.read(call).await?;
        existing_sink(&snapshot, &org, &sink)?;
        Ok(Reply {
            value: query::sink_decoding(snapshot.reader(), &org, &sink)?,
            index: snapshot.index(),
        })
    }

    /// Sets a sink's decoding, which applies to the events that it hasn't received yet.
    ///
    /// # Errors
    /// `not_found`, `version_not_enabled`. Decryption needs the permission to export credentials, and a change to a
    /// sink that redacts needs that to remove the redaction. Both fall under the two-person rule.
    pub async fn set_decoding(
        &self,
        call: &Call,
        ids: (&str, &str),
        decoding: Decoding,
    ) -> Result<Reply<Decoding>, Error> {
        let (org, sink) = ids;
        authorize(&call.caller, Operation::UpdateSink, Resource::Organization(org))?;
        let command = SetSinkDecoding::new(org_id(org)?, sink_id(sink)?, decoding);
        Ok(self.store.propose(call, Command::SetSinkDecoding(command)).await?.map(|_| decoding))
    }
}
