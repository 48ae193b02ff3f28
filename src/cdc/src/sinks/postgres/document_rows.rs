//! Builds the rows of `documents`.
//!
//! A snapshot, a tombstone and an event with the `state` payload contain their document. For an event with patches,
//! the gateway's current copy is loaded, which may be ahead of the event.

use peat_gateway_state::ReadError;
use peat_gateway_state::record::EventKind;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::locations::Fields;
use super::text::Charset;
use crate::sinks::{Delivery, Documents, Failure, Locate};

/// No more documents are loaded for a statement once it reaches this size. The rest are written in the same
/// transaction.
const CONTENT_BYTES_MAX: usize = 4 << 20;

/// An event, with its document's key as it is stored.
pub(super) struct Event<'e> {
    pub(super) delivery: &'e Delivery,
    pub(super) key: String,
}

impl Event<'_> {
    /// Returns the event's sequence as a `bigint`.
    pub(super) fn sequence(&self) -> i64 {
        self.delivery.sequence.cast_signed()
    }

    /// Returns the `app_id` and `document_id` of the document's row.
    pub(super) fn names(&self) -> (&str, &str) {
        (self.delivery.app.as_str(), &self.key)
    }
}

/// A row of `documents`.
#[derive(Clone)]
pub(super) struct Row {
    pub(super) app_id: String,
    pub(super) document_id: String,
    pub(super) sequence: u64,
    pub(super) event_id: String,
    pub(super) content_sequence: u64,
    pub(super) modified_ms: u64,
    /// The content as JSON; `None` if the document is deleted.
    pub(super) content: Option<String>,
    pub(super) location: Option<Fields>,
}

/// The parts of an event that may hold its document, as raw JSON so that numbers don't lose precision.
#[derive(Deserialize)]
struct Body<'b> {
    op: Option<&'b str>,
    #[serde(borrow)]
    after: Option<&'b RawValue>,
    #[serde(borrow)]
    patches: Option<&'b RawValue>,
}

impl Row {
    /// Returns the `app_id` and `document_id`.
    pub(super) fn names(&self) -> (&str, &str) {
        (&self.app_id, &self.document_id)
    }

    pub(super) fn without_content(event: &Event<'_>) -> Self {
        let Delivery { app, sequence, event_id, observed_at, .. } = event.delivery;
        Self {
            app_id: app.to_string(),
            document_id: event.key.clone(),
            sequence: *sequence,
            event_id: event_id.to_string(),
            content_sequence: *sequence,
            modified_ms: *observed_at,
            content: None,
            location: None,
        }
    }

    /// Takes the content from an event. Returns `false` if the event has only patches.
    pub(super) fn fill_from(&mut self, event: &Delivery, charset: &Charset) -> bool {
        let content = match serde_json::from_slice(&event.body) {
            _ if event.kind == EventKind::Tombstone.word() => return true,
            Ok(Body { op: Some("delete"), .. }) => return true,
            Ok(Body { op: Some(_), after, .. }) => after,
            Ok(Body { patches, .. }) if event.kind == EventKind::Snapshot.word() => patches,
            _ => return false,
        };
        self.content = Some(charset.json(content.map_or("null", RawValue::get)).into_owned());
        true
    }
}

/// Pops rows from a list and fills in their documents, stopping at [`CONTENT_BYTES_MAX`].
pub(super) fn load(
    documents: &Documents,
    locate: Option<&Locate>,
    charset: &Charset,
    pending: &mut Vec<(Delivery, Row)>,
) -> Result<Vec<Row>, ReadError> {
    let mut rows = Vec::new();
    let mut bytes = 0;
    while bytes < CONTENT_BYTES_MAX
        && let Some((event, row)) = pending.pop()
    {
        let Some(now) = documents(&event.app, &event.document)? else { continue };
        bytes += now.event.patches.len();
        rows.push(Row {
            content_sequence: now.sequence.max(event.sequence),
            modified_ms: now.event.observed_at,
            content: (now.event.kind != EventKind::Tombstone)
                .then(|| charset.json(&String::from_utf8_lossy(&now.event.patches)).into_owned()),
            location: locate.map(|locate| Fields::new(&row.document_id, locate(&now.event))),
            ..row
        });
    }
    Ok(rows)
}

pub(super) async fn blocking<T: Send + 'static>(
    read: impl FnOnce() -> Result<T, ReadError> + Send + 'static,
) -> Result<T, Failure> {
    let failed = |cause: String| Failure::down(format!("could not load a document: {cause}"));
    let result = tokio::task::spawn_blocking(read).await.map_err(|error| failed(error.to_string()));
    result?.map_err(|error| failed(error.to_string()))
}
