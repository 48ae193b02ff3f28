//! Tests a sink by sending one event through the real client, from the node that received the request.

use std::time::Instant;

use peat_gateway_api_types::{SinkSpec, SpecUsage};
use peat_gateway_cdc::sinks::credentials::SinkCredentials;
use peat_gateway_cdc::sinks::{Failure, OpenContext, Settings};
use peat_gateway_cdc::{attempt_log, test_event};
use peat_gateway_state::audit::destination;
use peat_gateway_state::audit_text::AuditTarget;
use peat_gateway_state::ids::{AppId, OrgId};
use peat_gateway_state::query;
use peat_gateway_state::record::{Attempt, AuditAction, Payload, SinkFilter};

use super::request::SinkRequest;
use super::{Sinks, sink_id};
use crate::access::{Operation, Resource, authorize};
use crate::{Call, Error, Reply, existing_organization, org_id};

/// The sink that a test event is made for, which may not be stored yet.
struct TestedSink<'a> {
    org: &'a OrgId,
    sink: &'a str,
    filter: &'a SinkFilter,
    payload: Payload,
}

impl Sinks {
    /// Sends a test event to a sink, even if it is disabled. A failed delivery is a result, not an error.
    ///
    /// # Errors
    /// `not_found`, `key_provider_unavailable`.
    pub async fn test(&self, call: &Call, ids: (&str, &str)) -> Result<Reply<Attempt>, Error> {
        let (org, sink) = ids;
        authorize(&call.caller, Operation::UpdateSink, Resource::Organization(org))?;
        let org = org_id(org)?;
        let stored = self.read_stored(call, &org, &sink_id(sink)?).await?;
        let stored = stored.ok_or_else(|| Error::not_found("sink", sink))?;
        let mut settings = Settings::read(&stored.sink.sink_type).map_err(Error::internal)?;
        settings.keep_route(self.store.read_local().await?.reader(), &stored.sink)?;
        let credentials = self.decrypt(&stored).await?;
        let tested = TestedSink {
            org: &org,
            sink,
            filter: &stored.sink.filter,
            payload: stored.sink.payload.unwrap_or_default(),
        };
        self.send_test(call, tested, &settings, credentials).await
    }

    /// Validates a sink as if creating it and sends it a test event, without storing it.
    ///
    /// # Errors
    /// `invalid_body`, `not_found`, `invalid_sink_type`, `invalid_filter`, `invalid_payload`, `invalid_redaction`,
    /// `invalid_credentials`.
    pub async fn test_new(
        &self,
        call: &Call,
        org: &str,
        spec: SinkSpec,
    ) -> Result<Reply<Attempt>, Error> {
        let mut new = SinkRequest::parse(spec, SpecUsage::Create)?;
        authorize(&call.caller, Operation::CreateSink, Resource::Organization(org))?;
        let org = org_id(org)?;
        let (settings, _) = self.prepare(call, &org, &mut new).await?;
        let tested = TestedSink {
            org: &org,
            sink: "new",
            filter: &new.filter.unwrap_or_default(),
            payload: new.spec.payload.unwrap_or_default().into(),
        };
        self.send_test(call, tested, &settings, new.credentials).await
    }

    async fn send_test(
        &self,
        call: &Call,
        tested: TestedSink<'_>,
        settings: &Settings,
        credentials: Option<SinkCredentials>,
    ) -> Result<Reply<Attempt>, Error> {
        let TestedSink { org, sink, filter, payload } = tested;
        let snapshot = self.store.read_linearizable(call.consistency.min_index).await?;
        existing_organization(&snapshot, org)?;
        let target =
            AuditTarget::with_note(&format!("sink/{org}/{sink}"), destination(&settings.stored()));
        self.access_log.record(
            call,
            snapshot.reader(),
            Some(org),
            AuditAction::TestSink,
            target,
        )?;
        // Use a real formation, so that the event goes to a topic or subject that real events use.
        let first = query::formations(snapshot.reader(), org, None, 1)?
            .pop()
            .map(|formation| formation.app_id);
        let app = filter
            .app_ids
            .first()
            .cloned()
            .or(first)
            .unwrap_or_else(|| AppId::from_trusted("test"));
        let index = snapshot.index();
        drop(snapshot);
        let events = [test_event(org, app, payload)];
        let began = Instant::now();
        let credentials = credentials.unwrap_or_default();
        let opened = settings.open(&OpenContext {
            payload,
            ..OpenContext::standalone(org, &credentials, &self.sink_settings)
        });
        let result = match opened {
            Ok(destination) => destination.deliver(&events).await,
            Err(invalid) => Err(Failure::down(invalid.why)),
        };
        let attempt = attempt_log::attempt(&events, &result, began.elapsed());
        Ok(Reply { value: Attempt { request: settings.kind().request(), ..attempt }, index })
    }
}
