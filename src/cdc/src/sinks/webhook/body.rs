//! Builds the body of a webhook request in each format.

use bytes::Bytes;
use peat_gateway_crypto::sha256;
use peat_gateway_state::ids::OrgId;

use super::config::{WebhookFormat, WebhookSink};
use crate::sinks::{Delivery, cloudevents};

const JSON: &str = "application/json";

/// The content of one request.
pub(super) struct Body {
    /// The `webhook-id`: the event ID or, for a batch, the SHA-256 of its event IDs.
    pub(super) id: String,
    pub(super) content_type: &'static str,
    /// Headers that describe the content.
    pub(super) headers: Vec<(String, String)>,
    pub(super) bytes: Bytes,
}

impl Body {
    /// Encodes events in the format specified by the sink's settings.
    pub(super) fn of(settings: &WebhookSink, org: &OrgId, events: &[Delivery]) -> Self {
        let format = settings.format.unwrap_or_default();
        let is_structured = format == WebhookFormat::Cloudevents;
        let object = |event: &Delivery| {
            if is_structured {
                cloudevents::structured(org, event).into()
            } else {
                event.body.clone()
            }
        };
        if let [event] = events
            && settings.batch_max.is_none()
        {
            let mut headers = match format {
                WebhookFormat::CloudeventsBinary => cloudevents::headers(org, event).into(),
                WebhookFormat::Plain | WebhookFormat::Cloudevents => Vec::new(),
            };
            headers.extend(change_hash(event).map(|hash| ("x-peat-change-hash".to_owned(), hash)));
            return Self {
                id: event.event_id.to_string(),
                content_type: if is_structured { "application/cloudevents+json" } else { JSON },
                headers,
                bytes: object(event),
            };
        }
        let ids = sha256::digest_parts(events.iter().map(|event| event.event_id.0));
        let objects: Vec<Bytes> = events.iter().map(object).collect();
        Self {
            id: hex::encode(ids),
            content_type: if is_structured { "application/cloudevents-batch+json" } else { JSON },
            headers: Vec::new(),
            bytes: [&b"["[..], &objects.join(&b','), b"]"].concat().into(),
        }
    }
}

/// Returns the event's `change_hash`, which receivers of the single-node gateway expect in a header too.
fn change_hash(event: &Delivery) -> Option<String> {
    #[derive(serde::Deserialize)]
    struct Fields {
        change_hash: Option<String>,
    }
    let fields: Fields = serde_json::from_slice(&event.body).ok()?;
    fields.change_hash.filter(|hash| hash.bytes().all(|byte| byte.is_ascii_graphic()))
}
