//! Reads streams through the JetStream API, to check them for losses and to compare them with the gateway.

use std::fmt::Display;

use async_nats::header::NATS_MESSAGE_ID;
use async_nats::jetstream::ErrorCode;
use async_nats::jetstream::context::{GetStreamByNameErrorKind, GetStreamErrorKind};
use async_nats::jetstream::stream::{RawMessageErrorKind, RetentionPolicy, Stream};
use futures_util::TryStreamExt;
use futures_util::future::join_all;
use peat_gateway_state::ids::AppId;
use tokio::sync::mpsc;

use super::checkpoint::{Mark, Tracker};
use super::connection::{Connection, STREAM_INFO};
use super::subject;
use super::target::Target;
use crate::sinks::{Failure, Stored, event_log};

/// Part of the subject of requests for a stored message.
const MESSAGE_GET: &str = "API.STREAM.MSG.GET";
/// Part of the subject of requests for the stream that captures a subject.
const STREAM_NAMES: &str = "API.STREAM.NAMES";
/// Maximum number of concurrent requests when reading a stream back.
const READS_MAX: usize = 32;

/// Checks that the streams still have what they acknowledged, as far as the user may query them.
pub(super) async fn check(connection: &Connection, tracker: &Tracker) -> Result<(), Failure> {
    // The marks are read first, so every response is at least as recent as they are.
    for (name, mark) in tracker.marks()? {
        let lose = |cause: &str| Err(tracker.lose(&name, mark.sequence, cause));
        let stream = connection.context.get_stream(&name);
        let stream = match connection.if_permitted(STREAM_INFO, stream).await {
            None => continue,
            Some(Ok(stream)) => stream,
            Some(Err(error)) => match error.kind() {
                GetStreamErrorKind::JetStream(response)
                    if response.error_code() == ErrorCode::STREAM_NOT_FOUND =>
                {
                    return lose("no longer exists");
                }
                _ => {
                    let denials = connection.permission_errors();
                    let reason = format!("could not look up the stream {name}: {error}{denials}");
                    return Err(Failure::down(reason));
                }
            },
        };
        let info = stream.cached_info();
        // Without a leader, the response comes from a replica that may lag.
        if info.cluster.as_ref().is_some_and(|cluster| cluster.leader.is_none()) {
            continue;
        }
        let last = info.state.last_sequence;
        // Such a stream keeps no message, so it has none to lose. NATS 2.9 lowers its sequence in a restart.
        if info.config.retention == RetentionPolicy::Interest && info.state.consumer_count == 0 {
            tracker.forget(&name);
            continue;
        }
        if last < mark.sequence {
            return lose(&format!("was recreated or restored, and is back at message {last}"));
        }
        let [created, written] = [info.created, info.state.last_timestamp]
            .map(|time| (time.unix_timestamp_nanos() / 1_000_000) as i64);
        // After a stream is edited, some servers report the time of an earlier restart as its creation time. A changed
        // time alone therefore proves nothing.
        let is_new = last != mark.sequence && mark.existed_at.is_some_and(|known| created > known);
        match has_message(connection, &stream, &mark).await {
            Some(false) => return lose("was recreated or restored, and now has other messages"),
            None if is_new => return lose("was recreated"),
            _ => tracker.confirm(&name, created.max(written)),
        }
    }
    Ok(())
}

/// Whether the message at the mark's sequence is the acknowledged one. `None` if it has been removed or can't be read.
async fn has_message(connection: &Connection, stream: &Stream, mark: &Mark) -> Option<bool> {
    let message = stream.get_raw_message(mark.sequence);
    let message = connection.if_permitted(MESSAGE_GET, message).await?.ok()?;
    Some(message.headers.get(NATS_MESSAGE_ID).is_some_and(|id| id.as_str() == mark.id))
}

/// Sends the last message on each of a formation's subjects to `found`.
pub(super) async fn read_back(
    connection: &Connection,
    target: &Target,
    app: &AppId,
    found: &mpsc::Sender<Stored>,
) -> Result<(), Failure> {
    let filter = subject::formation_wildcard(target, app);
    let name = connection.context.stream_by_subject(filter.clone());
    let name = match connection.if_permitted(STREAM_NAMES, name).await.ok_or_else(denied)? {
        Err(error) if error.kind() == GetStreamByNameErrorKind::NotFound => return Ok(()),
        name => name.map_err(unreadable)?,
    };
    let stream = connection.context.get_stream_no_info(name).await.map_err(unreadable)?;
    let subjects = connection.if_permitted(STREAM_INFO, stream.info_with_subjects(filter)).await;
    let subjects = subjects.ok_or_else(denied)?.map_err(unreadable)?;
    let subjects: Vec<(String, usize)> = subjects.try_collect().await.map_err(unreadable)?;
    for page in subjects.chunks(READS_MAX) {
        let reads: Vec<_> = page
            .iter()
            .map(|(subject, _)| stream.get_last_raw_message_by_subject(subject))
            .collect();
        let messages = connection.if_permitted(MESSAGE_GET, join_all(reads)).await;
        for message in messages.ok_or_else(denied)? {
            let message = match message {
                Err(error) if error.kind() == RawMessageErrorKind::NoMessageFound => continue,
                message => message.map_err(unreadable)?,
            };
            let stored =
                event_log::document_event(&target.org, std::slice::from_ref(app), message.payload);
            if let Some(stored) = stored
                && subject::subject(target, app, &stored.document) == message.subject.as_str()
                && found.send(stored).await.is_err()
            {
                return Ok(());
            }
        }
    }
    Ok(())
}

fn denied() -> Failure {
    Failure::down(format!(
        "could not read the stream: permission denied; allow the user to publish to $JS.{STREAM_NAMES}, \
         $JS.{STREAM_INFO}.* and $JS.{MESSAGE_GET}.*"
    ))
}

fn unreadable(error: impl Display) -> Failure {
    Failure::down(format!("could not read the stream: {error}"))
}
