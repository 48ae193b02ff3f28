//! Updates a sink, after validating the settings that result from the update.

use peat_gateway_api_types::{EventOptions, SinkOptions, SinkSpec, SinkType, SpecUsage};
use peat_gateway_auth::service::CredentialChanges;
use peat_gateway_cdc::sinks::credentials::{SecretText, SinkCredentials};
use peat_gateway_cdc::sinks::{Settings, Target};
use peat_gateway_state::Command;
use peat_gateway_state::command::UpdateSink;
use peat_gateway_state::ids::OrgId;
use peat_gateway_state::outcome::code;
use peat_gateway_state::record::SinkKind;

use super::encryption::{StoredSink, authorize_destination, checked_settings, parsed};
use super::ownership::require_own;
use super::payload::PayloadSettings;
use super::request::SinkRequest;
use super::similar_fields::Selection;
use super::{Sinks, WrittenSink, checked_name, sink, sink_id};
use crate::access::{Operation, Resource, authorize};
use crate::{Call, Error, Kind, Reply, org_id};

impl Sinks {
    /// Updates, pauses or resumes a sink.
    ///
    /// # Errors
    /// `invalid_body`, `not_found`, `precondition_failed`, `invalid_sink_type`, `invalid_filter`, `invalid_payload`,
    /// `invalid_redaction`, `invalid_credentials`; `record_version_conflict` if another request changed the sink
    /// concurrently; `credentials_required` if the sink moves to another server.
    pub async fn update(
        &self,
        call: &Call,
        ids: (&str, &str),
        expected_revision: Option<u64>,
        changes: SinkSpec,
    ) -> Result<Reply<WrittenSink>, Error> {
        let (org, sink_text) = ids;
        let mut changes = SinkRequest::parse(changes, SpecUsage::Update)?;
        authorize(&call.caller, Operation::UpdateSink, Resource::Organization(org))?;
        let org_id = org_id(org)?;
        let sink_id = sink_id(sink_text)?;
        let spec = changes.spec;
        let is_constrained = spec.payload.is_some()
            || spec.redact.is_some()
            || spec.order.is_some()
            || spec.unwrap_value.is_some()
            || spec.options.is_some()
            || spec.keep_credentials.is_some()
            || changes.sink_type.is_some();
        // If the sink no longer exists, `apply` rejects the request or, for a retry, returns the earlier result.
        let stored = if is_constrained || changes.credentials.is_some() {
            self.read_stored(call, &org_id, &sink_id).await?
        } else {
            None
        };
        let old = stored.as_ref().map(|stored| &stored.sink.sink_type);
        let settings = self
            .updated_settings(
                call,
                &org_id,
                old,
                changes.sink_type,
                spec.options,
                &mut changes.credentials,
            )
            .await?;
        let mut command = UpdateSink {
            org_id: org_id.clone(),
            sink_id: sink_id.clone(),
            expected_revision,
            enabled: spec.enabled,
            sink_type: settings.as_ref().map(Settings::stored),
            filter: changes.filter,
            credentials: None,
            order: spec.order.map(Into::into),
            attempts_max: spec.attempts_max,
            name: checked_name(spec.name)?,
            unwrap_value: spec.unwrap_value,
            device_time: self.device_time_option(spec.device_time),
            payload: spec.payload.map(Into::into),
            redaction: spec.redact.map(Into::into),
        };
        if let Some(filter) = &command.filter {
            self.check_filter(call, &org_id, Some(&sink_id), filter).await?;
        }
        let mut generated = None;
        let mut changed = Vec::new();
        if let Some(stored) = stored {
            if let Some(key) = changes.credentials.as_ref().and_then(|new| new.hash_key.as_ref()) {
                let old_key = self.decrypt(&stored).await?.and_then(|old| old.hash_key);
                changed.extend((old_key.as_ref() != Some(key)).then_some("hash_key"));
            }
            let options = settings.as_ref().map(|new| new.events.clone());
            let keep = spec.keep_credentials.as_deref();
            generated = self
                .resolve(call, &stored, settings, changes.credentials, keep, &mut command)
                .await?;
            if let Some(redaction) = command.redaction.clone()
                && spec.accept_similar_fields != Some(true)
            {
                let old = &stored.sink;
                let selection = Selection {
                    filter: command.filter.clone().unwrap_or_else(|| old.filter.clone()),
                    keep: options.unwrap_or_else(|| EventOptions::of(&old.sink_type)).keep_fields,
                    redaction,
                };
                self.check_similar_fields(call, &org_id, selection, old.redaction.as_ref()).await?;
            }
            if is_constrained {
                // Two updates that are each valid against this revision may be invalid together.
                command.expected_revision.get_or_insert(stored.sink.revision);
            }
        }
        // Of a sink's credentials, only the hash key matters to the review.
        let changed = CredentialChanges::Named(&changed);
        let command = Command::UpdateSink(command);
        let proposed = self.store.propose_with_credentials(call, command, changed).await;
        let Reply { value: sink, index } = sink(proposed.map_err(|error| {
            if expected_revision.is_none() && error.code == code::PRECONDITION_FAILED {
                let detail = "another request changed the sink concurrently; send the update again";
                return Error::new(Kind::Conflict, code::RECORD_VERSION_CONFLICT, detail);
            }
            error
        })?)?;
        Ok(Reply {
            value: WrittenSink { sink, signing_secret: generated, initial_documents: None },
            index,
        })
    }

    /// Combines the type and the options of an update with the `stored` ones. Returns `None` if it has neither.
    async fn updated_settings(
        &self,
        call: &Call,
        org: &OrgId,
        stored: Option<&SinkKind>,
        sink_type: Option<SinkType>,
        options: Option<SinkOptions>,
        credentials: &mut Option<SinkCredentials>,
    ) -> Result<Option<Settings>, Error> {
        let old = stored.map(Settings::read).transpose().map_err(Error::internal)?;
        if old.as_ref().is_some_and(|old| matches!(old.target, Target::S3(_)))
            && options.as_ref().is_some_and(|new| new.s3.is_none() && new.file.is_none())
        {
            let detail = "options replace all stored ones, and without s3 the sink would write to the leader's disk; \
                          repeat s3, or confirm the move with the option file, which can be empty";
            return Err(Error::field("invalid_sink_type", "/options/s3", detail));
        }
        let (given, options) = match (sink_type, options, old) {
            (None, None, _) | (None, _, None) => return Ok(None),
            (Some(given), options, None) => (given, options.unwrap_or_default()),
            (Some(given), options, Some(old)) => {
                (old.keep_user(given), options.unwrap_or_else(|| old.options()))
            }
            (None, Some(options), Some(old)) => {
                let new = parsed(old.sink_type(), options.clone())?;
                if new.target == old.target {
                    return Ok(Some(new));
                }
                (old.keep_user(old.sink_type()), options)
            }
        };
        let node = &*self.sink_settings;
        let settings =
            checked_settings(node, call, org.as_str(), given, options, stored, credentials)?;
        require_own(&self.store, node, call, Some(org), &settings).await?;
        Ok(Some(settings))
    }

    /// Validates an update against the stored sink, and adds the resulting credentials to it. Returns the signing
    /// secret, if one was generated.
    async fn resolve(
        &self,
        call: &Call,
        stored: &StoredSink,
        settings: Option<Settings>,
        credentials: Option<SinkCredentials>,
        keep: Option<&[String]>,
        command: &mut UpdateSink,
    ) -> Result<Option<SecretText>, Error> {
        let old = &stored.sink;
        let old_fields = old.redaction.clone().unwrap_or_default();
        // Restating a default must not require a newer cluster version.
        command.payload.take_if(|payload| *payload == old.payload.unwrap_or_default());
        command.redaction.take_if(|fields| *fields == old_fields);
        let result = PayloadSettings::after(old, command);
        // Whoever knows the key can test guesses against the hashes.
        let sets_key = !old_fields.hash.is_empty()
            && credentials.as_ref().is_some_and(|given| given.hash_key.is_some());
        let before = Settings::read(&old.sink_type).map_err(Error::internal)?;
        let after = settings.as_ref().unwrap_or(&before);
        if sets_key {
            authorize_destination(call, old.org_id.as_str(), old.sink_type.name())?;
        }
        result.check(after)?;
        let hashes = result.hashes();
        let starts_hashing = hashes && old_fields.hash.is_empty();
        if settings.is_none() && credentials.is_none() && keep.is_none() && !starts_hashing {
            return Ok(None);
        }
        let (sealed, generated) = self
            .new_credentials(call, stored, settings.as_ref(), credentials, keep, hashes)
            .await?;
        command.credentials = sealed;
        Ok(generated)
    }
}
