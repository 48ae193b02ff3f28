//! Converts events to Kafka records, and back.
//!
//! ```text
//!            key                             value                  after a deletion
//!  patches   <document>                      the event              nothing
//!  state     <org>/<formation>/<document>    the event              a tombstone
//!  Debezium  a struct with the three IDs     Debezium's envelope    a tombstone
//! ```

use bytes::Bytes;
use peat_gateway_state::ids::{AppId, DocumentKey, OrgId};
use peat_gateway_state::record::{EventKind, Payload};
use serde::Deserialize;

use super::config::KafkaSink;
use super::debezium::{self, Encoded};
use super::ids::Ids;
use super::topic::{Template, Topic};
use crate::sinks::{
    AUDIT_KIND, Delivery, Failure, FailureClass, PRESENCE_KIND, Stored, StoredContent, TEST_KIND,
};

/// The header with the event's position in the journal.
pub(super) const SEQUENCE_HEADER: &str = "sequence";
/// The header by which a sink recognizes the records that it sent in journal order.
pub(super) const SINK_HEADER: &str = "sink_id";

/// A record to produce.
pub(super) struct Record<'d> {
    pub(super) delivery: &'d Delivery,
    pub(super) topic: Topic,
    pub(super) key: String,
    /// `None` for a tombstone.
    pub(super) value: Option<Bytes>,
    /// `None` for the partition that the key maps to.
    pub(super) partition: Option<i32>,
}

impl Record<'_> {
    /// Returns the event's sequence, if the event is sent in journal order.
    pub(super) fn position(&self) -> Option<u64> {
        let Delivery { sequence, is_dead_letter, kind, .. } = self.delivery;
        (!is_dead_letter && *kind != AUDIT_KIND).then_some(*sequence)
    }
}

/// The form of a sink's records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Patches,
    State,
    Debezium { has_schema: bool },
}

/// The field of a `state` event that decides whether a tombstone follows.
#[derive(Deserialize)]
struct Operation<'a> {
    op: &'a str,
}

/// The fields by which a plain record is recognized as an event.
#[derive(Deserialize)]
struct Plain {
    org_id: String,
    app_id: String,
    document_id: String,
    kind: String,
}

impl Format {
    /// Returns the format for a sink's settings.
    pub(super) fn of(sink: &KafkaSink, omits_schema: bool, payload: Payload) -> Self {
        match payload {
            Payload::Patches => Self::Patches,
            Payload::State if sink.needs_state_payload() => {
                Self::Debezium { has_schema: !omits_schema }
            }
            Payload::State => Self::State,
        }
    }

    /// Returns the records for a batch, in order.
    pub(super) fn encode<'d>(
        self,
        org: &OrgId,
        template: &Template,
        batch: &'d [Delivery],
    ) -> Result<Vec<Record<'d>>, Failure> {
        let mut records = Vec::with_capacity(batch.len());
        for delivery in batch {
            let topic = template.topic_for(delivery.app.as_str(), delivery.document.collection());
            let encoded = self.parts(org, delivery).map_err(|error| {
                let reason = format!("could not convert the event to a Kafka record: {error}");
                Failure::new(FailureClass::Rejected, reason)
            })?;
            let Encoded { key, value, is_deletion } = encoded;
            let tombstone = is_deletion.then(|| Record {
                delivery,
                topic: topic.clone(),
                key: key.clone(),
                value: None,
                partition: None,
            });
            records.push(Record { delivery, topic, key, value: Some(value), partition: None });
            records.extend(tombstone);
        }
        Ok(records)
    }

    /// Returns an event's key and value, and whether a tombstone follows.
    fn parts(self, org: &OrgId, delivery: &Delivery) -> serde_json::Result<Encoded> {
        let Delivery { app, document, body, kind, .. } = delivery;
        if self == Self::Patches || *kind == AUDIT_KIND {
            return Ok(Encoded {
                key: document.to_string(),
                value: body.clone(),
                is_deletion: false,
            });
        }
        if *kind == PRESENCE_KIND {
            let key = format!("{org}/{app}/{document}");
            return Ok(Encoded { key, value: body.clone(), is_deletion: false });
        }
        if let Self::Debezium { has_schema } = self {
            return debezium::encode(body, has_schema);
        }
        let Operation { op } = serde_json::from_slice(body)?;
        let key = format!("{org}/{app}/{document}");
        Ok(Encoded { key, value: body.clone(), is_deletion: op == "delete" })
    }
}

/// Whether a record says that its document is deleted.
pub(super) fn is_deletion(content: &StoredContent) -> bool {
    match content {
        StoredContent::Deleted => true,
        StoredContent::Document(_) | StoredContent::Located(_, _) | StoredContent::Inconsistent => {
            false
        }
        StoredContent::Event(body) => serde_json::from_slice(body)
            .is_ok_and(|event: Plain| event.kind == EventKind::Tombstone.word()),
    }
}

/// Returns what a record of any format holds, or `None` if it isn't about a document of this organization.
pub(super) fn decode(org: &OrgId, key: Option<&[u8]>, value: Option<&[u8]>) -> Option<Stored> {
    let (ids, content) = match (key.and_then(debezium::decode_key), value) {
        (Some(ids), None) => (ids, StoredContent::Deleted),
        (Some(ids), Some(value)) => (ids, debezium::decode_value(value)?),
        (None, None) => {
            let mut parts = std::str::from_utf8(key?).ok()?.splitn(3, '/').map(str::to_owned);
            let org_id = parts.next()?;
            let app_id = parts.next()?;
            let document_id = parts.next()?;
            (Ids { org_id, app_id, document_id }, StoredContent::Deleted)
        }
        (None, Some(value)) => {
            let Plain { org_id, app_id, document_id, kind } = serde_json::from_slice(value).ok()?;
            let event = (![TEST_KIND, PRESENCE_KIND].contains(&&*kind))
                .then(|| Bytes::copy_from_slice(value))?;
            (Ids { org_id, app_id, document_id }, StoredContent::Event(event))
        }
    };
    (ids.org_id == org.as_str()).then_some(Stored {
        app: AppId::parse(&ids.app_id).ok()?,
        document: DocumentKey::parse(&ids.document_id).ok()?,
        content,
    })
}
