//! Separates what may be logged of a NATS error from the server's own text.

use std::fmt::Display;

use peat_gateway_host::redaction::{UNRECOGNIZED, summarize};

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

/// Describes an error or an event without the server's own text. A JetStream error gets its code and a remedy, because
/// the server doesn't log it.
pub(super) fn summary(error: impl Display) -> String {
    let error = error.to_string();
    let summary = summarize(&error, KNOWN_ERRORS);
    let Some(number) = jetstream_code(&error) else { return summary };
    let summary = if summary == UNRECOGNIZED { "the server rejected it" } else { &summary };
    format!("{summary} (JetStream error {number}); {}", remedy(number))
}

/// Extracts the code with which the library ends a JetStream error. Its many error types have no common accessor.
fn jetstream_code(error: &str) -> Option<u16> {
    let (number, _) = error.rsplit_once(", error code ")?.1.split_once(')')?;
    number.parse().ok().filter(|number| (10_000..11_000).contains(number))
}

/// The codes are those of `server/errors.json` in nats-server.
fn remedy(code: u16) -> &'static str {
    match code {
        10002 | 10023 | 10028 | 10047 => {
            "raise the storage limit of the server or the account, or lower the stream's maximum size"
        }
        10005 | 10074 => {
            "lower the stream's number of replicas, or add servers to the NATS cluster"
        }
        10008 => "start the missing servers of the NATS cluster",
        10026 => "raise the maximum number of consumers of the account or the stream",
        10027 => "raise the account's maximum number of streams, or delete one",
        10039 | 10076 => "enable JetStream for the server and the account",
        10052 => {
            "the server's limits don't allow the stream's settings, so create the stream yourself"
        }
        10054 => "raise the stream's maximum message size",
        10077 => "raise the stream's limits, or free space on the server",
        10109 => "the stream is sealed, so replace it",
        10113 => "the account requires a maximum stream size, so set max_bytes",
        10120 => "give the account limits for streams with this number of replicas",
        10122 => "lower max_bytes to the account's limit for one stream",
        10167 => "the stream receives more than it can store, so give its servers faster disks",
        _ => "run `nats errors lookup` with this code for its meaning",
    }
}

/// Builds the failure for an error of the client library, whose messages include the server's.
pub(super) fn failure(attempted: &str, error: impl Display) -> Failure {
    let response = error.to_string();
    Failure::down(format!("could not {attempted}: {}", summary(&response))).with_response(response)
}
