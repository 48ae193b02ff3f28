//! The settings of webhook sinks.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// Sends events by HTTP POST, signed according to Standard Webhooks 1.0.0.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct WebhookSink {
    /// Absolute `http` or `https` URL. A user and password in it are moved to the credentials, and sent with Basic
    /// authentication.
    pub url: String,
    /// Payload format. Defaults to `plain`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub format: Option<WebhookFormat>,
    /// Enables batching: each request body is a JSON array of at most this many events (1 to 1000). Events are
    /// never delayed to fill a batch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub batch_max: Option<u64>,
    /// Maximum number of in-flight requests (1 to 256). Defaults to 16, or 4 with batching.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub requests_max: Option<u64>,
}

impl WebhookSink {
    /// Returns `requests_max`, or its default.
    pub fn effective_requests_max(&self) -> u64 {
        self.requests_max.unwrap_or_else(|| if self.batch_max.is_some() { 4 } else { 16 })
    }
}

/// The payload format of a webhook.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum WebhookFormat {
    /// The event's JSON object.
    #[default]
    Plain,
    /// CloudEvents 1.0 in structured mode, or in batched mode if `batch_max` is set.
    Cloudevents,
    /// CloudEvents 1.0 in binary mode: the plain body, with `ce-` headers.
    CloudeventsBinary,
}
