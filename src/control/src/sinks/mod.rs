//! Sink management. A sink's credentials are encrypted before they are proposed, and are never shown again.

mod coverage;
pub mod dead_letters;
pub(crate) mod decoding;
pub(super) mod encryption;
pub(crate) mod erasure;
mod filter;
mod imported;
pub(super) mod kept_credentials;
pub(super) mod ownership;
pub(super) mod payload;
mod preview;
mod recent;
pub(crate) mod request;
mod responses;
mod seek;
mod similar_fields;
pub mod status;
mod test_delivery;
mod update;
mod validation;

use std::sync::Arc;

use peat_gateway_api_types::invisible_chars::has_invisible;
use peat_gateway_api_types::{SinkSpec, SpecUsage};
use peat_gateway_cdc::sinks::credentials::SecretText;
use peat_gateway_cdc::sinks::{NodeSettings, Settings};
use peat_gateway_keys::Keyring;
use peat_gateway_state::command::{CreateSink, DeleteSink};
use peat_gateway_state::ids::{NAME_BYTES_MAX, OrgId, SinkId};
use peat_gateway_state::record::{EventKind, Payload, Redaction, Sink, SinkFilter, SinkStart};
use peat_gateway_state::version_gates::SAFE_DEFAULTS_FROM;
use peat_gateway_state::{Command, Outcome, Reader, query};

use crate::access::{Operation, Resource, authorize};
use crate::audit::accesses::AccessLog;
use crate::store::Store;
use crate::{Call, Error, Page, Reply, Snapshot, org_id, unexpected};
use encryption::{checked_settings, complete_with_hash_key};
use payload::PayloadSettings;
use request::SinkRequest;
pub use request::sink_credentials;
pub use seek::Seek;
use similar_fields::Selection;

/// The result of creating or updating a sink. A generated signing secret is shown only here.
#[derive(Clone, Debug)]
pub struct WrittenSink {
    /// The sink's record as it was committed.
    pub sink: Sink,
    /// The secret that a webhook receiver uses to verify signatures.
    pub signing_secret: Option<SecretText>,
    /// The number of documents that a new sink starts with, if it starts with snapshots.
    pub initial_documents: Option<u64>,
}

/// Manages and tests sinks, and reports their progress.
#[derive(Clone)]
pub struct Sinks {
    store: Store,
    keyring: Keyring,
    sink_settings: Arc<NodeSettings>,
    access_log: AccessLog,
}

impl Sinks {
    pub(crate) fn new(
        store: Store,
        keyring: Keyring,
        sink_settings: Arc<NodeSettings>,
        access_log: AccessLog,
    ) -> Self {
        Self { store, keyring, sink_settings, access_log }
    }

    /// Creates a sink. For a webhook without a signing secret, generates one and returns it only in this
    /// response. A retry with the same idempotency key returns it again.
    ///
    /// # Errors
    /// `invalid_body`, `invalid_sink_type`, `invalid_filter`, `invalid_payload`, `invalid_redaction`,
    /// `invalid_credentials`, `organization_not_found`, `quota_exceeded`, `key_provider_unavailable`.
    pub async fn create(
        &self,
        call: &Call,
        org: &str,
        spec: SinkSpec,
    ) -> Result<Reply<WrittenSink>, Error> {
        let new = SinkRequest::parse(spec, SpecUsage::Create)?;
        authorize(&call.caller, Operation::CreateSink, Resource::Organization(org))?;
        let sink_id = SinkId::from_trusted(ulid::Ulid::generate().to_string());
        let (command, generated) = self.creation(call, &org_id(org)?, &sink_id, new).await?;
        let has_snapshots =
            matches!(&command, Command::CreateSink(new) if new.start == SinkStart::Snapshot);
        let Reply { value: sink, index } = sink(self.store.propose(call, command).await?)?;
        // The sink exists, so a failure to count must not fail the request.
        let initial_documents =
            if has_snapshots { self.count_documents(&sink, index).await.ok() } else { None };
        let signing_secret = match generated {
            // This is a retry, so the sink and its secret come from the first attempt.
            Some(_) if sink.sink_id != sink_id => self.initial_secret(&sink, index).await?,
            generated => generated,
        };
        Ok(Reply { value: WrittenSink { sink, signing_secret, initial_documents }, index })
    }

    async fn count_documents(&self, sink: &Sink, index: u64) -> Result<u64, Error> {
        let sink = sink.clone();
        let count = move |reader: &dyn Reader| snapshot_documents(reader, &sink);
        Ok(self.store.read_since(index).await?.read_long(count).await?.value)
    }

    /// Returns where a sink starts unless the request says so. Without the current documents, its consumer would get
    /// patches to documents that it never had.
    fn default_start(filter: &SinkFilter) -> SinkStart {
        let has_snapshots =
            filter.kinds.as_ref().is_none_or(|kinds| kinds.contains(&EventKind::Snapshot));
        if has_snapshots { SinkStart::Snapshot } else { SinkStart::Now }
    }

    /// Omits a `device_time` that is off anyway, so that saying so works before an upgrade is finished, too.
    fn device_time_option(&self, given: Option<bool>) -> Option<bool> {
        given.filter(|is_on| *is_on || self.store.cluster_version() >= SAFE_DEFAULTS_FROM)
    }

    /// Returns the command that creates a sink, and the signing secret if one was generated.
    async fn creation(
        &self,
        call: &Call,
        org_id: &OrgId,
        sink_id: &SinkId,
        mut new: SinkRequest,
    ) -> Result<(Command, Option<SecretText>), Error> {
        let (settings, generated) = self.prepare(call, org_id, &mut new).await?;
        if let Some(selection) = Selection::unaccepted(&new, &settings) {
            self.check_similar_fields(call, org_id, selection, None).await?;
        }
        let sealed = match &new.credentials {
            Some(credentials) => Some(self.encrypt(call, org_id, sink_id, 1, credentials).await?),
            None => None,
        };
        let spec = new.spec;
        let filter = new.filter.unwrap_or_default();
        let is_default = Some(self.store.cluster_version() >= SAFE_DEFAULTS_FROM);
        let command = Command::CreateSink(CreateSink {
            org_id: org_id.clone(),
            sink_id: sink_id.clone(),
            sink_type: settings.stored(),
            start: spec.start.map_or_else(|| Self::default_start(&filter), Into::into),
            filter,
            credentials: sealed,
            order: spec.order.map(Into::into),
            attempts_max: spec.attempts_max,
            name: checked_name(spec.name)?.filter(|name| !name.is_empty()),
            unwrap_value: spec.unwrap_value.or(Some(true)),
            device_time: self.device_time_option(spec.device_time.or(is_default)),
            // The defaults are omitted, so that each setting has one stored form.
            payload: spec.payload.map(Payload::from).filter(|payload| *payload != Payload::Patches),
            redaction: spec.redact.map(Redaction::from).filter(|fields| !fields.is_empty()),
        });
        Ok((command, generated))
    }

    /// Validates a new sink and completes its credentials. Returns its normalized settings, and the signing secret
    /// if one was generated.
    async fn prepare(
        &self,
        call: &Call,
        org: &OrgId,
        new: &mut SinkRequest,
    ) -> Result<(Settings, Option<SecretText>), Error> {
        // The outbound list may have just been changed through another node.
        self.store.read_linearizable(call.consistency.min_index).await?;
        let node = &self.sink_settings;
        let given = new.take_destination();
        let options = new.spec.options.take().unwrap_or_default();
        let settings =
            checked_settings(node, call, org.as_str(), given, options, None, &mut new.credentials)?;
        ownership::require_own(&self.store, node, call, Some(org), &settings).await?;
        self.check_filter(call, org, None, new.filter.get_or_insert_default()).await?;
        let payload = PayloadSettings::of_new(&new.spec);
        payload.check(&settings)?;
        let hashes = payload.hashes();
        let (credentials, generated) =
            complete_with_hash_key(new.credentials.take(), None, &settings, hashes)?;
        new.credentials = credentials;
        Ok((settings, generated))
    }

    /// Lists an organization's sinks, ordered by ID, starting after `after`.
    ///
    /// # Errors
    /// `not_found` if the organization doesn't exist.
    pub async fn list(
        &self,
        call: &Call,
        org: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Reply<Page<Sink>>, Error> {
        let access = (call, Operation::ReadSink);
        let page = (after.map(SinkId::from_trusted), limit);
        self.store.page_of_organization(access, org, page, query::sinks).await
    }

    /// Returns a sink.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn get(&self, call: &Call, org: &str, sink: &str) -> Result<Reply<Sink>, Error> {
        authorize(&call.caller, Operation::ReadSink, Resource::Organization(org))?;
        let org = org_id(org)?;
        let sink = sink_id(sink)?;
        let snapshot = self.store.read(call).await?;
        let value = existing_sink(&snapshot, &org, &sink)?;
        Ok(Reply { value, index: snapshot.index() })
    }

    /// Deletes a sink with its credentials and cursor.
    ///
    /// # Errors
    /// `not_found`, `precondition_failed`.
    pub async fn delete(
        &self,
        call: &Call,
        org: &str,
        sink: &str,
        expected_revision: Option<u64>,
    ) -> Result<Reply<()>, Error> {
        authorize(&call.caller, Operation::DeleteSink, Resource::Organization(org))?;
        let command =
            DeleteSink { org_id: org_id(org)?, sink_id: sink_id(sink)?, expected_revision };
        let reply = self.store.propose(call, Command::DeleteSink(command)).await?;
        Ok(reply.map(|_| ()))
    }
}

/// Counts the live documents of which a sink's filter passes a snapshot.
fn snapshot_documents(reader: &dyn Reader, sink: &Sink) -> Result<u64, Error> {
    let Sink { org_id: org, filter, .. } = sink;
    let mut count = 0;
    for formation in query::formations(reader, org, None, usize::MAX)? {
        let app = &formation.app_id;
        query::scan_documents(reader, (org, app), "", None, &mut |key, head| {
            count += u64::from(!head.deleted && filter.matches(app, &key, EventKind::Snapshot));
            filter.has_formation(app)
        })?;
    }
    Ok(count)
}

/// Validates a sink's name and trims surrounding whitespace.
fn checked_name(given: Option<String>) -> Result<Option<String>, Error> {
    let Some(name) = given.as_deref().map(str::trim) else { return Ok(None) };
    if name.len() > NAME_BYTES_MAX || has_invisible(name) {
        let detail = format!(
            "a sink's name must have at most {NAME_BYTES_MAX} bytes and no invisible characters"
        );
        return Err(Error::field("invalid_name", "/name", detail));
    }
    Ok(Some(name.to_owned()))
}

/// Parses a sink's ID. A malformed ID is reported as not found.
pub(crate) fn sink_id(text: &str) -> Result<SinkId, Error> {
    SinkId::parse(text).map_err(|_| Error::not_found("sink", text))
}

fn existing_sink(snapshot: &Snapshot, org: &OrgId, sink: &SinkId) -> Result<Sink, Error> {
    query::sink(snapshot.reader(), org, sink)?
        .ok_or_else(|| Error::not_found("sink", sink.as_str()))
}

fn sink(reply: Reply<Outcome>) -> Result<Reply<Sink>, Error> {
    match reply.value {
        Outcome::Sink(sink) => Ok(Reply { value: *sink, index: reply.index }),
        other => Err(unexpected(&other)),
    }
}
