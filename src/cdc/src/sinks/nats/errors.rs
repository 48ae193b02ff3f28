//! Separates what may be logged of a NATS error from the server's own text.

use std::fmt::Display;

use peat_gateway_host::redaction::summarize;

use crate::sinks::Failure;

/// The errors that may be logged.
const KNOWN_ERRORS: &[&str] = &[
    "authentication expired",
    "authorization violation",
    "DNS error",
    "insufficient resources",
    "insufficient storage",
    "jetstream not enabled",
    "jetstream unavailable",
    "max payload size exceeded",
    "maximum bytes exceeded",
    "maximum connections exceeded",
    "maximum messages exceeded",
    "message size exceeds maximum",
    "no responders",
    "no stream found",
    "no suitable peers",
    "permissions violation",
    "slow consumer",
    "stream not found",
    "temporarily unavailable",
    "TLS error",
];

/// Describes an error or an event without the server's own text.
pub(super) fn summary(error: impl Display) -> String {
    summarize(&error.to_string(), KNOWN_ERRORS)
}

/// Builds the failure for an error of the client library, whose messages include the server's.
pub(super) fn failure(attempted: &str, error: impl Display) -> Failure {
    let response = error.to_string();
    Failure::down(format!("could not {attempted}: {}", summary(&response))).with_response(response)
}
