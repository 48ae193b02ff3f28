//! Removes a message that the NATS client can't parse, such as one with a Latin-1 header.
//!
//! The server stores such a message, but its delivery closes the client's connection, and would do so
//! indefinitely. The stream API returns it as JSON instead.

use async_nats::HeaderName;
use async_nats::jetstream::response::Response;
use async_nats::jetstream::stream::{RawMessage, Stream};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use peat_gateway_state::command::IngressUpdate;
use peat_gateway_state::record::{IngressFailure, IngressMessage, StreamPosition};
use serde_json::{Value, json};

use crate::ingress::error::Error;
use crate::ingress::subject::{self, printable};
use crate::ingress::worker::Worker;

/// Turns the organization's first message at or after `sequence` into a dead letter if it is unreadable.
pub(super) async fn remove(worker: &Worker, stream: &Stream, sequence: u64) -> Result<(), Error> {
    let action = "inspect the next command";
    let api = format!("STREAM.MSG.GET.{}", worker.ingress.settings.stream_name);
    let query = json!({ "seq": sequence, "next_by_subj": subject::commands(&worker.org, "*") });
    let response = worker.connection.jetstream().request::<_, _, Response<Value>>(api, &query);
    let Response::Ok(mut found) = response.await.map_err(Error::nats(action))? else {
        // There is no such message.
        return Ok(());
    };
    let raw: RawMessage =
        serde_json::from_value(found["message"].take()).map_err(Error::nats(action))?;
    let headers = raw.headers.map(|encoded| STANDARD.decode(encoded).unwrap_or_default());
    // The server replaces the bytes of a subject that aren't UTF-8.
    if !raw.subject.contains(char::REPLACEMENT_CHARACTER)
        && headers.as_deref().is_none_or(are_readable)
    {
        return Ok(());
    }
    let stored_at_ns = u64::try_from(raw.time.unix_timestamp_nanos()).unwrap_or_default();
    let message = IngressMessage {
        subject: printable(&raw.subject),
        position: StreamPosition { sequence: raw.sequence, stored_at_ns },
        ..IngressMessage::default()
    };
    let detail = "the subject or the headers are malformed or not UTF-8; correct them and publish the command again";
    let failure = IngressFailure { code: "invalid_body".to_owned(), detail: detail.to_owned() };
    worker.report(IngressUpdate::Accept { message, rejected: Some(failure) }).await?;
    worker.queued.notify_one();
    let deleted = stream.delete_message(raw.sequence).await;
    deleted.map(drop).map_err(Error::nats("delete an unreadable command"))
}

/// Whether the client accepts a header block, and doesn't take it for a status message of the server.
fn are_readable(headers: &[u8]) -> bool {
    let Ok(text) = str::from_utf8(headers) else { return false };
    let mut lines = text.lines();
    if lines.next().map(str::trim_end) != Some("NATS/1.0") {
        return false;
    }
    let mut may_continue = false;
    lines.all(|line| {
        let continues = may_continue && line.starts_with(char::is_whitespace);
        may_continue = !line.is_empty();
        let is_field = |(name, _): (&str, &str)| name.parse::<HeaderName>().is_ok();
        line.is_empty() || continues || line.split_once(':').is_some_and(is_field)
    })
}
