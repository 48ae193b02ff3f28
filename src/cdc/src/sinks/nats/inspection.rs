//! Reads streams through the JetStream API, to compare them with the gateway.

use std::fmt::Display;

use async_nats::jetstream::context::GetStreamByNameErrorKind;
use async_nats::jetstream::message::StreamMessage;
use async_nats::jetstream::stream::{RawMessageError, RawMessageErrorKind, Stream};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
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

/// Sends a formation's messages to `found`, in order for each subject.
///
/// A consumer would be faster, but needs a further permission, and would take the messages of a work queue.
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
    let reader = Reader { stream, target, app, found };
    let subjects = stream::iter(subjects).map(Ok);
    let reads =
        subjects.try_for_each_concurrent(READS_MAX, |(name, count)| reader.read(name, count));
    connection.if_permitted(MESSAGE_GET, reads).await.ok_or_else(denied)?
}

/// Reads one formation's subjects.
struct Reader<'r> {
    stream: Stream<()>,
    target: &'r Target,
    app: &'r AppId,
    found: &'r mpsc::Sender<Stored>,
}

impl Reader<'_> {
    /// Reads a subject up to the message that is last now. `count` is how many it had when it was listed.
    async fn read(&self, subject: String, count: usize) -> Result<(), Failure> {
        let last = self.stream.get_last_raw_message_by_subject(&subject).await;
        // NATS 2.9 finds no last message after that was deleted, although the subject has others.
        let last = if_found(last)?;
        let end = last.as_ref().map_or(u64::MAX, |last| last.sequence);
        let last = match last.map(|message| self.event_in(message)) {
            // Whoever reads the subject's last message doesn't get the document.
            Some(None) => return Ok(()),
            last => last.flatten(),
        };
        let mut next = if count > 1 || last.is_none() { 1 } else { end };
        while next < end {
            let message = self.stream.get_first_raw_message_by_subject(&subject, next).await;
            let Some(message) = if_found(message)?.filter(|one| one.sequence < end) else { break };
            next = message.sequence + 1;
            self.send(self.event_in(message)).await;
        }
        self.send(last).await;
        Ok(())
    }

    /// Returns `None` unless the message is an event of the document that its subject names.
    fn event_in(&self, message: StreamMessage) -> Option<Stored> {
        let Self { target, app, .. } = self;
        event_log::document_event(&target.org, std::slice::from_ref(app), message.payload).filter(
            |stored| subject::subject(target, app, &stored.document) == message.subject.as_str(),
        )
    }

    async fn send(&self, event: Option<Stored>) {
        if let Some(event) = event {
            // The receiver is only dropped together with this future.
            self.found.send(event).await.ok();
        }
    }
}

fn if_found(
    read: Result<StreamMessage, RawMessageError>,
) -> Result<Option<StreamMessage>, Failure> {
    match read {
        Err(error) if error.kind() == RawMessageErrorKind::NoMessageFound => Ok(None),
        read => read.map(Some).map_err(unreadable),
    }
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
