//! Validates a sink without storing it or contacting its destination.

use peat_gateway_api_types::{SinkSpec, SinkType, SpecUsage};
use peat_gateway_cdc::sinks::Settings;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::query;
use peat_gateway_state::record::Sink;

use super::encryption::{
    authorize_servers, check_destination, complete_with_hash_key, normalized, secure_by_default,
};
use super::filter::check_collections;
use super::payload::PayloadSettings;
use super::request::SinkRequest;
use super::similar_fields::Selection;
use super::{Sinks, checked_name};
use crate::access::{Operation, Resource, authorize};
use crate::{Call, Error, Reply};

impl Sinks {
    /// Runs the checks of [`Sinks::create`] without storing anything, and returns the normalized
    /// settings. The organization and the filter's formations need not exist. `keep_destination` skips the settings
    /// and the credentials.
    ///
    /// # Errors
    /// `invalid_body`, `invalid_sink_type`, `invalid_name`, `invalid_filter`, `invalid_payload`, `invalid_redaction`,
    /// `invalid_credentials`.
    pub async fn validate_spec(
        &self,
        call: &Call,
        org: &str,
        spec: SinkSpec,
        keep_destination: bool,
    ) -> Result<Reply<SinkType>, Error> {
        let mut new = SinkRequest::parse(spec, SpecUsage::Create)?;
        authorize(&call.caller, Operation::CreateSink, Resource::Organization(org))?;
        let name = checked_name(new.spec.name.take())?;
        check_collections(new.filter.get_or_insert_default())?;
        let given = new.take_destination();
        let mut credentials = new.credentials.take();
        let mut settings =
            normalized(given, new.spec.options.take().unwrap_or_default(), &mut credentials)?;
        let payload = PayloadSettings::of_new(&new.spec);
        payload.check(&settings)?;
        let stored = self.replaced_sink(call, org, name.as_deref(), &settings).await?;
        if let Some(selection) = Selection::unaccepted(&new, &settings)
            && let Ok(org) = OrgId::parse(org)
        {
            let old = stored.as_ref().and_then(|sink| sink.redaction.as_ref());
            self.check_similar_fields(call, &org, selection, old).await?;
        }
        if !keep_destination {
            secure_by_default(&mut settings, stored.as_ref().map(|sink| &sink.sink_type))?;
            if stored.is_none_or(|sink| !has_target(&sink, &settings)) {
                authorize_servers(&self.sink_settings, call, org, &settings)?;
            }
            check_destination(&self.sink_settings, org, &settings)?;
            complete_with_hash_key(credentials, None, &settings, payload.hashes())?;
        }
        Ok(Reply { value: settings.sink_type(), index: self.store.applied_index() })
    }

    /// Returns the sink that a file's entry would update: the one with its name, or an unnamed one with its destination.
    async fn replaced_sink(
        &self,
        call: &Call,
        org: &str,
        name: Option<&str>,
        settings: &Settings,
    ) -> Result<Option<Sink>, Error> {
        let Ok(org) = OrgId::parse(org) else { return Ok(None) };
        let snapshot = self.store.read(call).await?;
        let sinks = query::sinks(snapshot.reader(), &org, None, usize::MAX)?;
        let has_name = |sink: &&Sink| name.is_some() && sink.name.as_deref() == name;
        let has_destination = |sink: &&Sink| {
            let stored = Settings::read(&sink.sink_type);
            sink.name.is_none() && stored.is_ok_and(|stored| stored == *settings)
        };
        Ok(sinks.iter().find(has_name).or_else(|| sinks.iter().find(has_destination)).cloned())
    }
}

fn has_target(sink: &Sink, settings: &Settings) -> bool {
    Settings::read(&sink.sink_type).is_ok_and(|stored| stored.target == settings.target)
}
