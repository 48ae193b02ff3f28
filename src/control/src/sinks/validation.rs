//! Validates a sink without storing it or contacting its destination.

use peat_gateway_api_types::{SinkSpec, SpecUsage};
use peat_gateway_cdc::sinks::SinkType;

use super::encryption::{check_basic_auth, check_destination, complete_with_hash_key, normalized};
use super::filter::check_collections;
use super::payload::PayloadSettings;
use super::request::SinkRequest;
use super::{Sinks, checked_name};
use crate::access::{Operation, Resource, authorize};
use crate::{Call, Error, Reply};

impl Sinks {
    /// Runs the checks of [`Sinks::create_from_spec`] that don't depend on other records, and returns the normalized
    /// settings. The organization and the filter's formations need not exist. `keep_destination` skips the settings
    /// and the credentials.
    ///
    /// # Errors
    /// `invalid_body`, `invalid_sink_type`, `invalid_name`, `invalid_filter`, `invalid_payload`, `invalid_redaction`,
    /// `invalid_credentials`.
    pub fn validate_spec(
        &self,
        call: &Call,
        org: &str,
        spec: SinkSpec,
        keep_destination: bool,
    ) -> Result<Reply<SinkType>, Error> {
        let new = SinkRequest::parse(spec, SpecUsage::Create)?;
        self.validate_parsed(call, org, new, keep_destination)
    }

    pub(crate) fn validate_parsed(
        &self,
        call: &Call,
        org: &str,
        mut new: SinkRequest,
        keep_destination: bool,
    ) -> Result<Reply<SinkType>, Error> {
        authorize(&call.caller, Operation::CreateSink, Resource::Organization(org))?;
        checked_name(new.spec.name.take())?;
        check_collections(new.filter.get_or_insert_default())?;
        let given = new.take_destination();
        let mut credentials = new.credentials.take();
        let settings =
            normalized(&given, new.spec.options.take().unwrap_or_default(), &mut credentials)?;
        let payload = PayloadSettings::of_new(&new.spec);
        payload.check(&settings)?;
        if !keep_destination {
            check_destination(&self.sink_settings, org, &settings)?;
            check_basic_auth(
                self.store.cluster_version(),
                &settings.sink_type,
                credentials.as_ref(),
            )?;
            complete_with_hash_key(credentials, None, &settings, payload.hashes())?;
        }
        Ok(Reply { value: settings.sink_type, index: self.store.applied_index() })
    }
}
