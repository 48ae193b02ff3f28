//! The representation of a sink's settings in the replicated state.

use peat_gateway_api_types::{SinkOptions, SinkSettings, SinkType};
use peat_gateway_state::record::SinkKind;
use peat_gateway_state::version_gates::{
    COVERAGE_FROM, DELETION_REASONS_FROM, FIRST_VERSION, SAFE_DEFAULTS_FROM, SINK_ROUTES_FROM,
};
use serde_json::{Value, json};

use super::{Invalid, Settings, Target, postgres};

impl Settings {
    /// Parses a stored form.
    ///
    /// # Errors
    /// This build doesn't understand the settings.
    pub fn read(stored: &SinkKind) -> Result<Self, Invalid> {
        let read = SinkSettings::read(stored);
        let mut settings = read.map_err(|error| Invalid::new("", error.to_string()))?;
        if let Some(sink) = postgres::upgraded(stored) {
            settings.target = Target::Postgres(sink);
        }
        Ok(Self(settings))
    }

    /// Returns the stored form. It is the one that the first release with these settings wrote, so that saving a sink again
    /// changes nothing.
    pub fn stored(&self) -> SinkKind {
        match (self.sink_type(), self.version()) {
            (SinkType::File(file), FIRST_VERSION) => SinkKind::File { name: file.name },
            (SinkType::Webhook(webhook), FIRST_VERSION) => SinkKind::Webhook { url: webhook.url },
            (SinkType::Nats(nats), FIRST_VERSION) => {
                SinkKind::Nats { url: nats.url, subject_prefix: nats.subject_prefix }
            }
            (_, version) => self.described(version),
        }
    }

    /// Returns the API's `sink_type` for a stored form, even if this build doesn't understand it.
    pub fn json_of(stored: &SinkKind) -> Value {
        match postgres::upgraded(stored) {
            Some(sink) => json!(SinkType::Postgres(sink)),
            None => SinkType::json_of(stored),
        }
    }

    /// Returns the first cluster version that has these settings.
    fn version(&self) -> u16 {
        let SinkOptions { route, partition_by, s3, kafka, .. } = self.options();
        let of_options = if !self.has_options() {
            FIRST_VERSION
        } else if self.events.devices {
            SAFE_DEFAULTS_FROM
        } else if route.is_some()
            || partition_by.is_some()
            || s3.is_some_and(|s3| s3.sse.is_some() || s3.kms_key_id.is_some())
            || kafka.is_some_and(|kafka| {
                kafka.oauth_audience.is_some() || !kafka.oauth_extensions.is_empty()
            })
        {
            SINK_ROUTES_FROM
        } else if self.events.deletion_reasons {
            DELETION_REASONS_FROM
        } else {
            COVERAGE_FROM
        };
        of_options.max(self.kind().version())
    }
}
