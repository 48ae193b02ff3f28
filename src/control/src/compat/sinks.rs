//! The sink requests that preceded [`SinkSpec`].

#![expect(deprecated, reason = "these are the conversions of the deprecated types")]

use peat_gateway_api_types::{SinkSpec, Start};
use peat_gateway_cdc::sinks::credentials::SinkCredentials;
use peat_gateway_state::record::{
    Attempt, DeliveryOrder, Payload, Redaction, SinkFilter, SinkKind, SinkStart,
};

use crate::sinks::request::SinkRequest;
use crate::sinks::{Sinks, WrittenSink};
use crate::{Call, Error, Reply};

#[doc(hidden)]
#[derive(Clone, Debug)]
#[deprecated = "use `SinkSpec`"]
pub struct NewSink {
    pub sink_type: SinkKind,
    pub filter: SinkFilter,
    pub start: SinkStart,
    pub credentials: Option<SinkCredentials>,
    pub order: Option<DeliveryOrder>,
    pub attempts_max: Option<u32>,
    pub name: Option<String>,
    pub unwrap_value: Option<bool>,
    pub payload: Option<Payload>,
    pub redaction: Option<Redaction>,
}

#[doc(hidden)]
#[derive(Clone, Debug, Default)]
#[deprecated = "use `SinkSpec`"]
pub struct SinkChanges {
    pub enabled: Option<bool>,
    pub sink_type: Option<SinkKind>,
    pub filter: Option<SinkFilter>,
    pub credentials: Option<SinkCredentials>,
    pub order: Option<DeliveryOrder>,
    pub attempts_max: Option<u32>,
    pub name: Option<String>,
    pub unwrap_value: Option<bool>,
    pub payload: Option<Payload>,
    pub redaction: Option<Redaction>,
}

impl NewSink {
    fn into_request(self) -> SinkRequest {
        let mut request = SinkChanges {
            enabled: None,
            sink_type: Some(self.sink_type),
            filter: Some(self.filter),
            credentials: self.credentials,
            order: self.order,
            attempts_max: self.attempts_max,
            name: self.name,
            unwrap_value: self.unwrap_value,
            payload: self.payload,
            redaction: self.redaction,
        }
        .into_request();
        request.spec.start = Some(match self.start {
            SinkStart::Now => Start::Now,
            SinkStart::Earliest => Start::Earliest,
            SinkStart::Snapshot => Start::Snapshot,
        });
        request
    }
}

impl SinkChanges {
    fn into_request(self) -> SinkRequest {
        let mut spec = SinkSpec::default();
        spec.name = self.name;
        spec.enabled = self.enabled;
        spec.order = self.order.map(Into::into);
        spec.attempts_max = self.attempts_max;
        spec.unwrap_value = self.unwrap_value;
        spec.payload = self.payload.map(Into::into);
        spec.redact = self.redaction.map(Into::into);
        let Self { sink_type, filter, credentials, .. } = self;
        SinkRequest { sink_type, filter, credentials, spec }
    }
}

#[doc(hidden)]
impl Sinks {
    pub async fn create(
        &self,
        call: &Call,
        org: &str,
        new: NewSink,
    ) -> Result<Reply<WrittenSink>, Error> {
        self.create_parsed(call, org, new.into_request()).await
    }

    pub async fn update(
        &self,
        call: &Call,
        org: &str,
        sink: &str,
        expected_revision: Option<u64>,
        changes: SinkChanges,
    ) -> Result<Reply<WrittenSink>, Error> {
        self.update_parsed(call, org, sink, expected_revision, changes.into_request()).await
    }

    pub async fn test_new(
        &self,
        call: &Call,
        org: &str,
        new: NewSink,
    ) -> Result<Reply<Attempt>, Error> {
        self.test_parsed(call, org, new.into_request()).await
    }
}
