//! Which encoded content a sink receives as JSON. (ADR 0063)

use peat_gateway_state::command::{Extension, SetSinkDecoding};
use peat_gateway_state::ids::{OrgId, SinkId};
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
    pub async fn decoding(
        &self,
        call: &Call,
        (org, sink): (&str, &str),
    ) -> Result<Reply<Decoding>, Error> {
        authorize(&call.caller, Operation::ReadSink, Resource::Organization(org))?;
        let (org, sink, snapshot) = (org_id(org)?, sink_id(sink)?, self.store.read(call).await?);
        existing_sink(&snapshot, &org, &sink)?;
        Ok(Reply {
            value: query::sink_decoding(snapshot.reader(), &org, &sink)?,
            index: snapshot.index(),
        })
    }

    /// Sets a sink's decoding, which applies to the events that it hasn't received yet.
    ///
    /// # Errors
    /// `not_found`, `version_not_enabled`. Decryption needs the permission to export credentials, and falls under the
    /// two-person rule.
    pub async fn set_decoding(
        &self,
        call: &Call,
        (org, sink): (&str, &str),
        decoding: Decoding,
    ) -> Result<Reply<Decoding>, Error> {
        authorize(&call.caller, Operation::UpdateSink, Resource::Organization(org))?;
        if decoding.decrypt {
            authorize(&call.caller, Operation::ExportCredentials, Resource::Organization(org))?;
        }
        let command = SetSinkDecoding::new(org_id(org)?, sink_id(sink)?, decoding);
        Ok(self
            .store
            .propose(call, Extension::SetSinkDecoding(command).into())
            .await?
            .map(|_| decoding))
    }

    /// Authorizes a change to where a sink delivers, or to what it delivers. If the sink decrypts, anyone who may
    /// update sinks could otherwise send the plaintext to themselves.
    pub(super) async fn authorize_redirection(
        &self,
        call: &Call,
        org: &OrgId,
        sink: &SinkId,
    ) -> Result<(), Error> {
        let resource = Resource::Organization(org.as_str());
        if !call.caller.may(Operation::ExportCredentials, resource)
            && query::sink_decoding(self.store.read_linearizable(0).await?.reader(), org, sink)?
                .decrypt
        {
            authorize(&call.caller, Operation::ExportCredentials, resource)?;
        }
        Ok(())
    }
}
