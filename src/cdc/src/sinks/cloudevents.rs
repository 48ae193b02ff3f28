//! CloudEvents 1.0 encoding. The event's own JSON becomes the `data`.

use peat_gateway_state::ids::OrgId;
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use serde_json::json;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::{AUDIT_KIND, Delivery, PRESENCE_KIND};

/// The ASCII characters that the HTTP and NATS bindings percent-encode in header values.
const ENCODED_IN_HEADERS: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'%');

/// Returns the headers for binary mode. The content type is omitted, because its header depends on the binding.
pub(super) fn headers(org: &OrgId, delivery: &Delivery) -> [(String, String); 8] {
    attributes(org, delivery).map(|(name, value)| {
        (format!("ce-{name}"), utf8_percent_encode(&value, ENCODED_IN_HEADERS).to_string())
    })
}

/// Returns the JSON object for structured mode.
pub(super) fn structured(org: &OrgId, delivery: &Delivery) -> Vec<u8> {
    let fields = attributes(org, delivery)
        .map(|(name, value)| format!("\"{name}\":{}", json!(value)))
        .join(",");
    let head = format!("{{{fields},\"datacontenttype\":\"application/json\",\"data\":");
    [head.as_bytes(), &delivery.body, b"}"].concat()
}

fn attributes(org: &OrgId, delivery: &Delivery) -> [(&'static str, String); 8] {
    let observed =
        OffsetDateTime::from_unix_timestamp_nanos(i128::from(delivery.observed_at) * 1_000_000);
    let (source, kind) = match delivery.kind {
        AUDIT_KIND => {
            (format!("/audit/{}", delivery.document), "dev.peat.audit.entry.v1".to_owned())
        }
        PRESENCE_KIND => (
            format!("/orgs/{org}/formations/{}", delivery.app),
            "dev.peat.device.presence.v1".to_owned(),
        ),
        kind => {
            // A type implies the shape of the data, so the two payloads never share one.
            let shape = if has_state_payload(&delivery.body) { "state" } else { kind };
            (
                format!("/orgs/{org}/formations/{}", delivery.app),
                format!("dev.peat.document.{shape}.v1"),
            )
        }
    };
    [
        ("specversion", "1.0".to_owned()),
        ("id", delivery.event_id.to_string()),
        ("source", source),
        ("type", kind),
        ("subject", delivery.document.to_string()),
        ("time", observed.ok().and_then(|at| at.format(&Rfc3339).ok()).unwrap_or_default()),
        ("partitionkey", delivery.document.to_string()),
        // The sequence extension compares values lexicographically.
        ("sequence", format!("{:020}", delivery.sequence)),
    ]
}

/// Whether an event has the `state` payload. Only the start of the body is read: the field that identifies
/// the payload precedes any document content, and can't appear inside a string, where quotes are escaped.
fn has_state_payload(body: &[u8]) -> bool {
    let payload_at = |at: usize| match &body[at..] {
        rest if rest.starts_with(br#","collection":"#) => Some(true),
        rest if rest.starts_with(br#","patches":"#) => Some(false),
        _ => None,
    };
    (0..body.len()).find_map(payload_at).unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use super::has_state_payload;

    #[test]
    fn keys_and_content_are_not_mistaken_for_the_payload() {
        let state =
            br#"{"document_id":"a:,\"patches\":","collection":"a","after":{"b":1,"patches":2}}"#;
        let patches = br#"{"document_id":"a:,\"collection\":","patches":{"b":1,"collection":2}}"#;
        assert!(has_state_payload(state));
        assert!(!has_state_payload(patches));
    }
}
