//! Sinks: destinations whose credentials are sealed before they are proposed and never shown again.

mod filter;
pub mod letters;
mod sealing;
pub mod status;
mod trial;

use peat_gateway_state::command::{CreateSink, DeleteSink, SeekSink, SeekTarget, UpdateSink};
use peat_gateway_state::ids::{OrgId, SinkId};
use peat_gateway_state::record::{DeliveryOrder, Sink, SinkFilter, SinkKind, SinkStart};
use peat_gateway_state::{Command, Outcome, query};

use crate::cdc::sinks::SinkType;
use crate::cdc::sinks::credentials::{SecretText, SinkCredentials};
use crate::service::access::{Operation, authorize};
use crate::service::{Call, Error, Page, Reply, Service, Snapshot, org_id, unexpected};
use sealing::complete;

/// What a new sink is made of.
#[derive(Clone, Debug)]
pub struct NewSink {
    /// Where and how.
    pub sink_type: SinkKind,
    /// Which events.
    pub filter: SinkFilter,
    /// Where it begins.
    pub start: SinkStart,
    /// What it needs to get in, and signs with.
    pub credentials: Option<SinkCredentials>,
    /// What happens behind an event that it refuses; `None` is strict.
    pub order: Option<DeliveryOrder>,
    /// After how many failed tries an event becomes a dead letter.
    pub attempts_max: Option<u32>,
}

/// What to change in a sink; `None` stays.
#[derive(Clone, Debug, Default)]
pub struct SinkChanges {
    /// Starts or stops delivery.
    pub enabled: Option<bool>,
    /// Another destination of the same kind.
    pub sink_type: Option<SinkKind>,
    /// Which events, from now on.
    pub filter: Option<SinkFilter>,
    /// All credentials anew; only a signing secret that isn't given stays.
    pub credentials: Option<SinkCredentials>,
    /// What happens behind an event that it refuses.
    pub order: Option<DeliveryOrder>,
    /// After how many failed tries an event becomes a dead letter; 0 takes the limit away.
    pub attempts_max: Option<u32>,
}

/// Where a sink is to go on.
#[derive(Clone, Copy, Debug)]
pub enum Seek {
    /// At a place that `apply` finds.
    To(SeekTarget),
    /// With the journal's first event that was observed at this Unix time in ms or later.
    Time(u64),
}

/// A sink that was written, and the signing secret if it was made for it: shown this once.
#[derive(Clone, Debug)]
pub struct WrittenSink {
    /// The sink.
    pub sink: Sink,
    /// The secret that a webhook's receiver verifies with.
    pub signing_secret: Option<SecretText>,
}

impl Service {
    /// Creates a sink; a webhook without a signing secret gets one, shown in this answer only. A
    /// retry with the same idempotency key shows it again.
    ///
    /// # Errors
    /// `invalid_sink_type`, `invalid_filter`, `invalid_credentials`, `organization_not_found`,
    /// `quota_exceeded`, `key_provider_unavailable`.
    pub async fn create_sink(
        &self,
        call: &Call,
        org: &str,
        mut new: NewSink,
    ) -> Result<Reply<WrittenSink>, Error> {
        authorize(call.principal, Operation::CreateSink)?;
        let org_id = org_id(org)?;
        let settings = self.checked_type(&new.sink_type, &mut new.credentials)?;
        self.check_filter(call, &org_id, None, &new.filter).await?;
        let (credentials, made) = complete(new.credentials, Vec::new(), &settings)?;
        let sink_id = SinkId::from_trusted(ulid::Ulid::generate().to_string());
        let sealed = match &credentials {
            Some(credentials) => Some(self.seal(call, &org_id, &sink_id, 1, credentials).await?),
            None => None,
        };
        let command = Command::CreateSink(CreateSink {
            org_id: org_id.clone(),
            sink_id: sink_id.clone(),
            sink_type: settings.stored(),
            filter: new.filter,
            start: new.start,
            credentials: sealed,
            order: new.order,
            attempts_max: new.attempts_max,
        });
        let Reply { value: sink, index } = sink(self.propose(call, command).await?)?;
        let signing_secret = match made {
            // The answer to a retry: the sink, and so the secret, are those of the first attempt.
            Some(_) if sink.sink_id != sink_id => self.first_secret(&sink, index).await?,
            made => made,
        };
        Ok(Reply { value: WrittenSink { sink, signing_secret }, index })
    }

    /// Returns an organisation's sinks by id, those after `after`.
    ///
    /// # Errors
    /// `not_found` where there is no such organisation.
    pub async fn sinks(
        &self,
        call: &Call,
        org: &str,
        after: Option<&str>,
        limit: usize,
    ) -> Result<Reply<Page<Sink>>, Error> {
        let asked = (call, Operation::ReadSink);
        let page = (after.map(SinkId::from_trusted), limit);
        self.page_of_organization(asked, org, page, query::sinks).await
    }

    /// Returns a sink.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn sink(&self, call: &Call, org: &str, sink: &str) -> Result<Reply<Sink>, Error> {
        authorize(call.principal, Operation::ReadSink)?;
        let (org, sink) = (org_id(org)?, sink_id(sink)?);
        let snapshot = self.read(call).await?;
        let value = existing_sink(&snapshot, &org, &sink)?;
        Ok(Reply { value, index: snapshot.index() })
    }

    /// Changes, pauses or resumes a sink.
    ///
    /// # Errors
    /// `not_found`, `precondition_failed`, `invalid_sink_type`, `invalid_filter`,
    /// `invalid_credentials`; `record_version_conflict` where another request changed the credentials
    /// at the same time; `credentials_required` where it moves to another server.
    pub async fn update_sink(
        &self,
        call: &Call,
        org: &str,
        sink_text: &str,
        expected_revision: Option<u64>,
        mut changes: SinkChanges,
    ) -> Result<Reply<WrittenSink>, Error> {
        authorize(call.principal, Operation::UpdateSink)?;
        let (org_id, sink_id) = (org_id(org)?, sink_id(sink_text)?);
        let settings = changes
            .sink_type
            .map(|given| self.checked_type(&given, &mut changes.credentials))
            .transpose()?;
        let mut command = UpdateSink {
            org_id: org_id.clone(),
            sink_id: sink_id.clone(),
            expected_revision,
            enabled: changes.enabled,
            sink_type: settings.as_ref().map(SinkType::stored),
            filter: changes.filter,
            credentials: None,
            order: changes.order,
            attempts_max: changes.attempts_max,
        };
        let mut made = None;
        if let Some(filter) = &command.filter {
            self.check_filter(call, &org_id, Some(&sink_id), filter).await?;
        }
        if command.sink_type.is_some() || changes.credentials.is_some() {
            // Where the sink is gone, `apply` says so, or gives the answer that it gave before.
            let stored = self.stored(call, &org_id, &sink_id).await?;
            if let Some(stored) = stored {
                let (sealed, secret) = self
                    .new_credentials(call, &stored, settings.as_ref(), changes.credentials)
                    .await?;
                (command.credentials, made) = (sealed, secret);
            }
        }
        let Reply { value: sink, index } =
            sink(self.propose(call, Command::UpdateSink(command)).await?)?;
        Ok(Reply { value: WrittenSink { sink, signing_secret: made }, index })
    }

    /// Sets a sink's cursor.
    ///
    /// # Errors
    /// `not_found`, `precondition_failed`, `invalid_position`, `version_not_enabled`.
    pub async fn seek_sink(
        &self,
        call: &Call,
        of: (&str, &str),
        expected_revision: Option<u64>,
        seek: Seek,
    ) -> Result<Reply<Sink>, Error> {
        authorize(call.principal, Operation::UpdateSink)?;
        let (org_id, sink_id) = (org_id(of.0)?, sink_id(of.1)?);
        let to = match seek {
            Seek::To(target) => target,
            Seek::Time(time_ms) => {
                let snapshot = self.read_newest(call.consistency.min_index).await?;
                SeekTarget::Sequence(query::sequence_at(snapshot.reader(), &org_id, time_ms)?)
            }
        };
        let command = SeekSink { org_id, sink_id, expected_revision, to };
        sink(self.propose(call, Command::SeekSink(command)).await?)
    }

    /// Deletes a sink with its credentials and cursor.
    ///
    /// # Errors
    /// `not_found`, `precondition_failed`.
    pub async fn delete_sink(
        &self,
        call: &Call,
        org: &str,
        sink: &str,
        expected_revision: Option<u64>,
    ) -> Result<Reply<()>, Error> {
        authorize(call.principal, Operation::DeleteSink)?;
        let command =
            DeleteSink { org_id: org_id(org)?, sink_id: sink_id(sink)?, expected_revision };
        let reply = self.propose(call, Command::DeleteSink(command)).await?;
        Ok(reply.map(|_| ()))
    }
}

fn sink_id(text: &str) -> Result<SinkId, Error> {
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
