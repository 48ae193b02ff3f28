//! Appends batches to the stream, checks it for losses, and reads it back.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use peat_gateway_state::ids::{AppId, OrgId};
use redis::{Cmd, FromRedisValue};
use tokio::sync::mpsc;

use super::checkpoint::Checkpoint;
use super::connection::Connection;
use super::connector::Connector;
use super::{RedisSink, errors};
use crate::sinks::event_log::{self, fingerprint};
use crate::sinks::session::{Server, with_timeout};
use crate::sinks::{
    Delivery, Destination, Failure, FailureClass, Invalid, Open, OpenContext, Receipt, Stored,
};

/// Sent with every batch; the server compiles it once.
const SCRIPT: &str = include_str!("append.lua");
/// The lowest possible value of `proto-max-bulk-len`. For larger events, the server's actual limit is queried.
const BULK_BYTES_MIN: usize = 1 << 20;
/// Number of entries per request when reading the stream back.
const PAGE_ENTRIES: usize = 128;

struct Stream {
    settings: RedisSink,
    connector: Connector,
    org: OrgId,
    /// Identifies the sink, its round and the history that its sequences belong to.
    writer: String,
    detects_loss: bool,
    progress: Mutex<Progress>,
}

#[derive(Default)]
struct Progress {
    acknowledged: Option<Checkpoint>,
    /// The loss that was found, which ends delivery until the destination is reopened.
    loss: Option<Failure>,
    /// Whether an event was rejected, so that later ones may overtake it.
    has_rejected: bool,
}

/// How the script recognizes that the stream already has an event.
#[derive(Clone, Copy)]
enum Mode {
    /// By the position, which the event then advances.
    Ordered,
    /// By its ID among the recent entries.
    DeadLetter,
    /// By the position or by its ID. It doesn't advance the position, which would skip the event that it overtakes.
    Overtaking,
    /// Never: the event must become its document's newest entry.
    Repair,
}

impl Mode {
    const fn code(self) -> &'static str {
        match self {
            Mode::Ordered => "o",
            Mode::DeadLetter => "l",
            Mode::Overtaking => "v",
            Mode::Repair => "r",
        }
    }
}

impl Open for RedisSink {
    fn open(&self, context: &OpenContext<'_>) -> Result<Arc<dyn Destination>, Invalid> {
        // A restored cluster reuses the sink's ID, its round and its sequences, but for other events.
        let writer = context.lineage.as_ref().map_or_else(
            || context.writer.clone(),
            |lineage| format!("{}/{}", context.writer, fingerprint(lineage)),
        );
        let detects_loss = context.lineage.is_some();
        let committed = context.checkpoint.as_ref().filter(|_| detects_loss);
        let acknowledged = committed.and_then(|text| Checkpoint::decode(text, &self.stream));
        let stream = Stream {
            settings: self.clone(),
            connector: Connector::new(self, context)?,
            org: context.org.clone(),
            writer,
            detects_loss,
            progress: Mutex::new(Progress { acknowledged, ..Progress::default() }),
        };
        Ok(stream.into_destination())
    }
}

impl Server for Stream {
    /// The script blocks the server while it runs, which takes a few milliseconds for a batch of this size.
    const BATCH_EVENTS_MAX: usize = 512;

    type Connection = Connection;

    async fn connect(&self) -> Result<Connection, Failure> {
        self.known_loss()?;
        Connection::open(&self.connector, &self.settings).await
    }

    async fn write(
        &self,
        connection: &mut Connection,
        batch: &[Delivery],
    ) -> Result<Receipt, Failure> {
        let largest = batch.iter().map(|event| event.body.len()).max().unwrap_or(0);
        if largest > BULK_BYTES_MIN {
            self.check_size(connection, largest).await?;
        }
        self.append(connection, batch).await
    }

    fn checkpoint(&self) -> Option<String> {
        self.progress().acknowledged.as_ref().map(Checkpoint::encode)
    }

    async fn check(&self, connection: &mut Connection) -> Result<Vec<String>, Failure> {
        self.append(connection, &[]).await?;
        Ok(connection.watcher.iter().filter_map(|watcher| watcher.warning()).collect())
    }

    /// Sends every event, oldest first. The sink's user may be permitted to read only backward, so a first pass finds
    /// where the pages begin and end.
    async fn read_back(
        &self,
        connection: &mut Connection,
        formations: &[AppId],
        found: mpsc::Sender<Stored>,
    ) -> Result<(), Failure> {
        let mut pages = Vec::new();
        let mut end = Some("+".to_owned());
        while let Some(newest) = end.take() {
            let mut page = self.page(connection, &newest, "-").await?;
            if page.len() > PAGE_ENTRIES {
                end = page.pop().map(|(id, _)| id);
            }
            pages.extend(page.first().zip(page.last()).map(|(a, b)| (a.0.clone(), b.0.clone())));
        }
        for (newest, oldest) in pages.into_iter().rev() {
            for (_, fields) in self.page(connection, &newest, &oldest).await?.into_iter().rev() {
                let body = fields.as_chunks::<2>().0.iter().find(|pair| pair[0] == b"event");
                let stored = body.and_then(|pair| {
                    event_log::document_event(&self.org, formations, pair[1].clone().into())
                });
                if let Some(stored) = stored
                    && found.send(stored).await.is_err()
                {
                    return Ok(());
                }
            }
        }
        Ok(())
    }
}

impl Stream {
    fn progress(&self) -> MutexGuard<'_, Progress> {
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn known_loss(&self) -> Result<(), Failure> {
        self.progress().loss.clone().map_or(Ok(()), Err)
    }

    /// Returns the IDs and fields of a page of entries, newest first, and of the next page's first entry.
    async fn page(
        &self,
        connection: &mut Connection,
        newest: &str,
        oldest: &str,
    ) -> Result<Vec<(String, Vec<Vec<u8>>)>, Failure> {
        let mut command = redis::cmd("XREVRANGE");
        command.arg(&self.settings.stream).arg(newest).arg(oldest);
        self.query(connection, "read the stream", command.arg("COUNT").arg(PAGE_ENTRIES + 1)).await
    }

    /// Runs the script. With an empty batch, it only checks the stream.
    async fn append(
        &self,
        connection: &mut Connection,
        batch: &[Delivery],
    ) -> Result<Receipt, Failure> {
        self.known_loss()?;
        if connection.watcher.as_ref().is_some_and(|watcher| watcher.has_failed_over()) {
            *connection = with_timeout(Box::pin(self.connect())).await?;
        }
        let stream = &self.settings.stream;
        let acknowledged = self.progress().acknowledged.clone().unwrap_or_default();
        let command = self.command(&acknowledged, batch);
        let attempted = if batch.is_empty() { "check the stream" } else { "append to the stream" };
        let mut reply: (String, u64, String, String, u64, u64) =
            self.query(connection, attempted, &command).await?;
        if reply.0 == "trimmed" {
            // The server measures its memory once per script, so using the freed memory takes a second run.
            reply = self.query(connection, attempted, &command).await?;
        }
        let (status, duplicates, id, event_id, position, added) = reply;
        let detail = format!("entry {id} of {stream}");
        let entry = |writer: &str| {
            (!id.is_empty()).then(|| Checkpoint {
                stream: fingerprint(stream),
                id,
                writer: writer.to_owned(),
                event_id,
                position,
                added,
                redriven: None,
            })
        };
        match status.as_str() {
            "ok" => {
                if let Some(newest) = entry(&self.writer).filter(|_| self.detects_loss) {
                    self.progress().acknowledged = Some(acknowledged.advanced(newest, batch));
                }
                Ok(Receipt::new(duplicates, detail))
            }
            "trimmed" => Err(Failure::down(format!(
                "could not {attempted}: the server is out of memory after trimming; raise its maxmemory"
            ))),
            _ => {
                let loss = acknowledged.lost(stream, &status, entry(&acknowledged.writer));
                self.progress().loss = Some(loss.clone());
                Err(loss)
            }
        }
    }

    fn command(&self, acknowledged: &Checkpoint, batch: &[Delivery]) -> Cmd {
        let RedisSink { stream, maxlen, .. } = &self.settings;
        let Checkpoint { id, writer, event_id, added, .. } = acknowledged;
        let mut command = redis::cmd("EVAL");
        command.arg(SCRIPT).arg(1).arg(stream).arg(&self.writer).arg(maxlen.unwrap_or(0));
        command.arg(id).arg(writer).arg(event_id).arg(added);
        let has_rejected = self.progress().has_rejected;
        for event in batch {
            let mode = if event.is_dead_letter {
                let is_repair = !self.detects_loss && event_log::may_be_repair(event);
                if is_repair { Mode::Repair } else { Mode::DeadLetter }
            } else if has_rejected {
                Mode::Overtaking
            } else {
                Mode::Ordered
            };
            command.arg(event.sequence).arg(event.event_id.to_string());
            command.arg(mode.code()).arg(&event.body[..]);
        }
        command
    }

    /// Rejects an event that exceeds the server's limit. Otherwise, the server would close the connection,
    /// which looks like an outage.
    async fn check_size(&self, connection: &mut Connection, bytes: usize) -> Result<(), Failure> {
        let mut command = redis::cmd("CONFIG");
        command.arg("GET").arg("proto-max-bulk-len");
        match connection.query::<(String, usize)>(&command).await? {
            Ok((setting, limit)) if bytes > limit => {
                // Overtaking events are compared with the entries after the checkpoint, so bring it up to date.
                self.append(connection, &[]).await?;
                self.progress().has_rejected = true;
                let reason = format!(
                    "the event is {bytes} bytes, but the server's limit is {limit}; raise its {setting}"
                );
                Err(Failure::new(FailureClass::Rejected, reason))
            }
            // Hosted servers don't expose their settings. The default of 512 MiB fits any event.
            _ => Ok(()),
        }
    }

    /// Runs a command. If the URL leads to the wrong kind of server, the error includes the URL to use.
    async fn query<T: FromRedisValue + Send>(
        &self,
        connection: &mut Connection,
        attempted: &str,
        command: &Cmd,
    ) -> Result<T, Failure> {
        let error = match connection.query(command).await? {
            Ok(response) => return Ok(response),
            Err(error) => error,
        };
        let mut failure = errors::failure(attempted, &error, &self.settings);
        if errors::is_unknown_command(&error) {
            // The server's own message quotes the beginning of the script.
            failure.reason = match connection.monitored_name().await {
                Some(name) => format!(
                    "could not {attempted}: the server is a sentinel; use the URL {}",
                    self.connector.address.as_sentinel_url(&name)
                ),
                None => format!(
                    "could not {attempted}: ERR unknown command; the server must support EVAL and streams; if it is \
                     a sentinel, use the URL {}",
                    self.connector.address.as_sentinel_url("NAME")
                ),
            };
        } else if errors::is_read_only(&error) {
            if let Some(watcher) = &connection.watcher {
                failure.reason = format!(
                    "could not {attempted}: READONLY: the sentinels' primary {} is a replica; waiting for a failover",
                    watcher.primary
                );
            } else if let Some(primary) = connection.replicated_primary().await {
                failure.reason += &format!("; the primary is now {primary}");
            }
        }
        Err(failure)
    }
}
