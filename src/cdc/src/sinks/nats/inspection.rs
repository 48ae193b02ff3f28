//! Reads streams through the JetStream API, to compare them with the gateway.

use std::fmt::Display;

use async_nats::jetstream::context::GetStreamByNameErrorKind;
use async_nats::jetstream::stream::RawMessageErrorKind;
use futures_util::TryStreamExt;
use futures_util::future::join_all;
use peat_gateway_state::ids::AppId;
use tokio::sync::mpsc;

use super::connection::{Connection, MESSAGE_GET, STREAM_INFO};
use super::target::Target;
use super::{errors, subject};
use crate::sinks::{Failure, Stored, event_log};

/// Part of the subject of requests for the stream that captures a subject.
const STREAM_NAMES: &str = "API.STREAM.NAMES";
/// Maximum number of concurrent requests when reading a stream back.
const READS_MAX: usize = 32;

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
    errors::failure("read the stream", error)
}
