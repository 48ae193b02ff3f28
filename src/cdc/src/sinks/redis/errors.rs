//! Describes the errors of Redis servers, each with its remedy.

use peat_gateway_host::redaction::summarize;
use redis::{ErrorKind, RedisError};

use super::RedisSink;
use crate::sinks::Failure;

/// The errors that may be logged.
const KNOWN_ERRORS: &[&str] = &[
    "ASK",
    "BUSY",
    "CLUSTERDOWN",
    "LOADING",
    "MASTERDOWN",
    "MISCONF",
    "MOVED",
    "NOAUTH",
    "NOPERM",
    "NOREPLICAS",
    "OOM",
    "READONLY",
    "TRYAGAIN",
    "WRONGPASS",
    "WRONGTYPE",
    "authentication failed",
    "cluster support disabled",
    "DB index is out of range",
    "max number of clients reached",
    "no permissions",
    "protocol error",
    "unknown command",
    "without any password configured",
];

/// Describes an error without the server's own text.
pub(super) fn summary(error: &RedisError) -> String {
    if is_local(error) { error.to_string() } else { summarize(&describe(error), KNOWN_ERRORS) }
}

/// Whether the error comes from this node's socket. The cluster client also reports responses as I/O errors.
fn is_local(error: &RedisError) -> bool {
    error.is_io_error() && error.detail().is_none()
}

/// Returns an error as the server sent it.
fn describe(error: &RedisError) -> String {
    match (error.code(), error.detail()) {
        (Some(code), Some(detail)) => {
            // The server appends the location in the script, which means nothing to an operator.
            let detail = detail.split_once(" script: ").map_or(detail, |(message, _)| message);
            format!("{code} {detail}")
        }
        _ => error.to_string(),
    }
}

/// Whether the server requires a login, or another login.
pub(super) fn is_denied(error: &RedisError) -> bool {
    error.kind() == ErrorKind::AuthenticationFailed
        || matches!(error.code(), Some("NOAUTH" | "NOPERM" | "WRONGPASS"))
}

/// Whether the server doesn't have a command. Such an error has only the generic code.
pub(super) fn is_unknown_command(error: &RedisError) -> bool {
    describe(error).contains("unknown command")
}

/// Whether the server is a replica. Before Redis 7, a script's error has that code only in its text.
pub(super) fn is_read_only(error: &RedisError) -> bool {
    describe(error).contains("READONLY")
}

/// Builds the failure for an error. Server errors affect all events, so the destination counts as down.
pub(super) fn failure(attempted: &str, error: &RedisError, sink: &RedisSink) -> Failure {
    let message = describe(error);
    let remedy = remedy(error, &message, sink).map(|remedy| format!("; {remedy}"));
    // The server repeats the arguments of a command that it doesn't know, which are the events.
    let message = message.split(", with args").next().unwrap_or_default().trim_end_matches('.');
    // A server closes the connection if a request exceeds one of its limits.
    let is_ambiguous = error.is_io_error() || message.contains("Protocol error");
    let reason = format!("could not {attempted}: {}{}", summary(error), remedy.unwrap_or_default());
    let failure = Failure::down(reason).ambiguous(is_ambiguous);
    if is_local(error) { failure } else { failure.with_response(message.to_owned()) }
}

fn remedy(error: &RedisError, message: &str, sink: &RedisSink) -> Option<String> {
    // Before Redis 7, a script's errors all have the code ERR, and the original code is in the text.
    let has = |text: &str| message.contains(text);
    let stream = &sink.stream;
    Some(if matches!(error.code(), Some("MOVED" | "ASK")) {
        "the server is part of a cluster: enable the sink's cluster setting (--cluster)".to_owned()
    } else if has("cluster support disabled") {
        "the server is not part of a cluster: disable the sink's cluster setting".to_owned()
    } else if has("OOM ") {
        match sink.maxlen {
            Some(maxlen) => format!(
                "the stream has at most {maxlen} entries: lower the sink's maxlen, delete other keys, or raise maxmemory"
            ),
            None => format!(
                "raise maxmemory, set the sink's maxlen (--maxlen), or remove entries that have been read: XTRIM {stream} MINID <id>"
            ),
        }
    } else if has("WRONGTYPE") {
        format!(
            "the key {stream} is not a stream: rename or delete it, or change the sink's stream"
        )
    } else if is_read_only(error) {
        "the server is a replica: give the primary's URL, or follow failovers with redis+sentinel://host:26379/NAME".to_owned()
    } else if has("NOAUTH") {
        "the server requires a password: write redis://user:password@host, or set the sink's credentials".to_owned()
    } else if has("without any password configured") {
        "remove the password from the sink's URL and credentials; a user is written as redis://user:password@host".to_owned()
    } else if has("WRONGPASS") || error.kind() == ErrorKind::AuthenticationFailed {
        "check the user and password; in redis://word@host, the word is the default user's password"
            .to_owned()
    } else if has("NOPERM")
        || has("no permissions")
        || has("user executing the script")
        || has("ACL failure")
    {
        let extra = if sink.cluster { "+cluster|slots +ping +asking" } else { "+select" };
        format!(
            "grant the permissions: ACL SETUSER <user> ~{stream} +eval +exists +xinfo +xrevrange +xadd +xtrim {extra}"
        )
    } else if has("MISCONF") {
        "the server cannot write to its disk: see its log".to_owned()
    } else if has("NOREPLICAS") {
        "start the server's replicas, or lower its min-replicas-to-write".to_owned()
    } else {
        return None;
    })
}
