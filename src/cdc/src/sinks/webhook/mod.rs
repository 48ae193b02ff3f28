//! The webhook sink: one HTTP POST per event or batch, signed according to Standard Webhooks 1.0.0.
//!
//! ```text
//!  POST <url>
//!  content-type: application/json            webhook-id: <event id, hex>
//!  webhook-timestamp: <unix s>               webhook-signature: v1,<base64 HMAC-SHA256> …
//!  user-agent: peat-gateway/<version>        x-peat-epoch: <epoch of the sending leader>
//!  x-peat-org-id: <organization>             x-peat-change-hash: <change_hash, except in a batch>
//! ```
//!
//! Only a 2xx response counts as an acknowledgment. Redirects are never followed, because they would bypass
//! the address check in `peat_gateway_net::guard`. Receivers deduplicate by `webhook-id`, and can use
//! `x-peat-epoch` as a fencing token.

#[cfg(feature = "webhook")]
mod body;
#[cfg(feature = "webhook")]
mod client;
mod config;
mod headers;
#[cfg(feature = "webhook")]
mod response_headers;
mod signature;

#[cfg(test)]
#[cfg(feature = "webhook")]
mod tests;

pub(crate) use config::WebhookSink;
pub use signature::generate_signing_secret;
