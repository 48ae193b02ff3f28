//! Validates the settings that determine what a sink's events contain.

use peat_gateway_api_types::SinkSpec;
use peat_gateway_cdc::redaction;
use peat_gateway_cdc::sinks::{Settings, Target};
use peat_gateway_state::command::UpdateSink;
use peat_gateway_state::record::{DeliveryOrder, Payload, Redaction, Sink};

use super::encryption::invalid_field;
use crate::Error;

const INVALID_PAYLOAD: &str = "invalid_payload";
const INVALID_REDACTION: &str = "invalid_redaction";

/// The settings of a sink that constrain one another, as they will be after a request.
pub(super) struct PayloadSettings {
    payload: Payload,
    order: DeliveryOrder,
    unwrap_value: bool,
    redaction: Option<Redaction>,
}

impl PayloadSettings {
    /// Returns the settings of a new sink.
    pub(super) fn of_new(new: &SinkSpec) -> Self {
        Self {
            payload: new.payload.unwrap_or_default().into(),
            order: new.order.map(DeliveryOrder::from).unwrap_or_default(),
            unwrap_value: new.unwrap_value.unwrap_or(true),
            redaction: new.redact.clone().map(Redaction::from),
        }
    }

    /// Returns the settings that result from an update.
    pub(super) fn after(stored: &Sink, update: &UpdateSink) -> Self {
        Self {
            payload: update.payload.or(stored.payload).unwrap_or_default(),
            order: update.order.or(stored.order).unwrap_or_default(),
            unwrap_value: update.unwrap_value.or(stored.unwrap_value).unwrap_or(false),
            redaction: update.redaction.as_ref().or(stored.redaction.as_ref()).cloned(),
        }
    }

    /// Rejects settings that contradict one another or the destination's.
    pub(super) fn check(&self, destination: &Settings) -> Result<(), Error> {
        let options = &destination.events;
        if self.payload == Payload::State && self.order == DeliveryOrder::Relaxed {
            let detail = "the payload 'state' requires strict order, because a redriven event would overwrite a \
                          newer state; set the order to 'strict', or the payload to 'patches'";
            return Err(Error::field(INVALID_PAYLOAD, "/payload", detail));
        }
        if self.payload != Payload::State && needs_state(destination) {
            let detail = "the envelope 'debezium' requires the payload 'state'; set that payload, or the \
                          envelope 'plain'";
            return Err(Error::field(INVALID_PAYLOAD, "/payload", detail));
        }
        if self.payload != Payload::State && retains(destination) {
            let detail = "retain requires the payload 'state', because a patch doesn't describe its whole document; set \
                          that payload (--payload state)";
            return Err(Error::field(INVALID_PAYLOAD, "/payload", detail));
        }
        if self.payload != Payload::State && options.omit_before {
            let detail =
                "omit_before requires the payload 'state', because only those events have 'before'";
            return Err(Error::field(INVALID_PAYLOAD, "/options/omit_before", detail));
        }
        if options.presence && (needs_state(destination) || destination.writes_documents()) {
            let detail = "a Postgres sink and the envelope 'debezium' can only carry documents; send presence \
                          events to another sink, or give a Postgres sink the option devices";
            return Err(Error::field(INVALID_PAYLOAD, "/options/presence", detail));
        }
        let fields = self.redaction.clone().unwrap_or_default();
        if fields.is_empty() && options.keep_fields.is_empty() {
            return Ok(());
        }
        redaction::validate(&options.keep_fields, &fields)
            .map_err(|invalid| invalid_field(INVALID_REDACTION, "", invalid))?;
        if !self.unwrap_value {
            let detail = "redaction requires unwrap_value, because fields inside peat-node's wrapper would \
                          otherwise be delivered unredacted; set unwrap_value to true";
            return Err(Error::field(INVALID_REDACTION, "/unwrap_value", detail));
        }
        Ok(())
    }

    /// Whether the sink needs a hash key.
    pub(super) fn hashes(&self) -> bool {
        self.redaction.as_ref().is_some_and(|fields| !fields.hash.is_empty())
    }
}

/// Whether a destination's settings work only with [`Payload::State`].
pub(crate) fn needs_state(destination: &Settings) -> bool {
    matches!(&destination.target, Target::Kafka(kafka) if kafka.sink.needs_state_payload())
}

/// Whether a destination keeps each document's last event as its state.
pub(crate) fn retains(destination: &Settings) -> bool {
    matches!(&destination.target, Target::Mqtt(mqtt) if mqtt.retain)
}
