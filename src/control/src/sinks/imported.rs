//! Sinks that are imported from the store of the single-node gateway.

use peat_gateway_api_types::{ImportedSink, SinkSpec, SpecUsage};
use peat_gateway_state::Command;
use peat_gateway_state::ids::{OrgId, SinkId};
use peat_gateway_state::outcome::code;

use super::Sinks;
use super::request::SinkRequest;
use crate::{Call, Error};

impl Sinks {
    /// Returns the command that creates an imported sink, with its old ID and the default settings.
    pub(crate) async fn import_command(
        &self,
        call: &Call,
        org: &OrgId,
        given: ImportedSink,
    ) -> Result<Command, Error> {
        let sink_id = SinkId::parse(&given.sink_id)
            .map_err(|invalid| Error::field(code::INVALID_IMPORT, "/sink_id", invalid.0))?;
        let mut spec = SinkSpec::default();
        spec.sink_type = Some(given.sink_type);
        let new = SinkRequest::parse(spec, SpecUsage::Create)?;
        Ok(self.creation(call, org, &sink_id, new).await?.0)
    }
}
