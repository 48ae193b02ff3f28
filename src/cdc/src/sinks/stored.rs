//! The representation of a sink's settings in the replicated state.

use peat_gateway_api_types::SinkOptions;
use peat_gateway_state::record::SinkKind;
use peat_gateway_state::version_gates::FIRST_VERSION;
use serde_json::{Value, json};

use super::{Invalid, SinkType};

impl SinkType {
    /// Returns the stored form. Settings that the first release understands use that release's format, so
    /// that such sinks can be created during an upgrade.
    pub fn stored(&self) -> SinkKind {
        match (self.clone(), self.kind().version()) {
            (Self::File(file), FIRST_VERSION) => SinkKind::File { name: file.name },
            (Self::Webhook(webhook), FIRST_VERSION) => SinkKind::Webhook { url: webhook.url },
            (Self::Nats(nats), FIRST_VERSION) => {
                SinkKind::Nats { url: nats.url, subject_prefix: nats.subject_prefix }
            }
            (_, version) => {
                let settings = json!(self)[self.name()].to_string();
                SinkKind::Described { kind: self.name().to_owned(), settings, version }
            }
        }
    }

    /// Converts a stored form to its API representation.
    pub fn to_json(stored: &SinkKind) -> Value {
        if let Some(settings) = super::postgres::upgraded(stored) {
            return json!({ "Postgres": settings });
        }
        match stored {
            SinkKind::Described { kind, settings, .. } => {
                let mut settings = serde_json::from_str::<Value>(settings).unwrap_or_default();
                settings.as_object_mut().and_then(|fields| fields.remove(SinkOptions::STORED_KEY));
                json!({ kind: settings })
            }
            SinkKind::Nats { url, subject_prefix } if url.is_empty() => {
                json!({ "Nats": { "subject_prefix": subject_prefix } })
            }
            SinkKind::File { .. } | SinkKind::Webhook { .. } | SinkKind::Nats { .. } => {
                json!(stored)
            }
        }
    }

    /// Parses a stored form.
    ///
    /// # Errors
    /// This build doesn't understand the settings.
    pub fn read(stored: &SinkKind) -> Result<Self, Invalid> {
        serde_json::from_value(Self::to_json(stored)).map_err(|error| {
            Invalid::new("", format!("could not read the sink's settings: {error}"))
        })
    }
}
