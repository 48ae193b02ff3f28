//! Reads streams through the JetStream API, to compare them with the gateway.

use std::fmt::Display;

use async_nats::jetstream::context::GetStreamByNameErrorKind;
use async_nats::jetstream::message::StreamMessage;
use async_nats::jetstream::stream::{RawMessageError, RawMessageErrorKind, Stream};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use peat_gateway_state::ids::AppId;
use serde::Deserialize;
use tokio::sync::mpsc;

use super::connection::{Connection, MESSAGE_GET, STREAM_INFO};
use super::target::Target;
use super::{errors, subject};
use crate::sinks::{DOCUMENT_GAP_MAX, Failure, Stored, StoredContent, event_log};

/// Part of the subject of requests for the stream that captures a subject.
const STREAM_NAMES: &str = "API.STREAM.NAMES";
/// Maximum number of concurrent requests when reading a stream back.
const READS_MAX: usize = 32;

/// Sends the last message on each of a formation's subjects to `found`. If a subject has too few messages for its
/// range of document sequences, the earlier ones come first.
///
/// Reading every subject in full would take a request per message. A consumer needs a further permission, and would
/// take the messages of a work queue.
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
        if let Some(last) = &last
            && (count == 1 || self.has_enough_messages(&subject, count, last).await?)
        {
            self.send(Some(last.clone())).await;
            return Ok(());
        }
        let mut next = 1;
        while let Some(message) = self.next(&subject, next).await?.filter(|one| one.sequence < end)
        {
            next = message.sequence + 1;
            self.send(self.event_in(message)).await;
        }
        self.send(last).await;
        Ok(())
    }

    /// Whether a subject has a message for each document sequence from its first message's to that of `last`.
    async fn has_enough_messages(
        &self,
        subject: &str,
        listed: usize,
        last: &Stored,
    ) -> Result<bool, Failure> {
        let first = self.next(subject, 1).await?.and_then(|message| self.event_in(message));
        let range = first.as_ref().and_then(document_sequence).zip(document_sequence(last));
        let Some(steps) = range.and_then(|(first, last)| last.checked_sub(first)) else {
            return Ok(false);
        };
        // Across a restore, the range says nothing.
        if steps < listed as u64 || steps > DOCUMENT_GAP_MAX + listed as u64 {
            return Ok(true);
        }
        // The document may have changed since the subjects were listed.
        let mut subjects = self.stream.info_with_subjects(subject).await.map_err(unreadable)?;
        let current = subjects.try_next().await.map_err(unreadable)?;
        Ok(current.is_some_and(|(_, count)| steps < count as u64))
    }

    /// Returns a subject's first message from a sequence of the stream on.
    async fn next(&self, subject: &str, from: u64) -> Result<Option<StreamMessage>, Failure> {
        if_found(self.stream.get_first_raw_message_by_subject(subject, from).await)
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

fn document_sequence(event: &Stored) -> Option<u64> {
    #[derive(Deserialize)]
    struct Position {
        document_sequence: u64,
    }
    let StoredContent::Event(body) = &event.content else { return None };
    serde_json::from_slice(body).ok().map(|position: Position| position.document_sequence)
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
