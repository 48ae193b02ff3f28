//! Forwards proposals to the leader. One stream carries the commands of all callers.
//!
//! A command counts as sent once it is written to an open stream. A failure before that has no effect, and
//! a later failure has an unknown outcome. The outcome is also unknown when a new leader exists and
//! the old leader is silent, because callers shouldn't have to wait until a partition is certain. An old
//! leader that is merely slow sends keepalives.

use std::collections::HashMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use openraft::async_runtime::WatchReceiver;
use peat_gateway_host::trace::{Span, SpanKind, TraceContext};
use peat_gateway_proto::cluster as proto;
use peat_gateway_state::codec;
use peat_gateway_state::ids::NodeId;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Duration, Instant};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Status, Streaming};

use super::attempt::Attempt;
use super::lane::remaining_ms;
use super::spans;
use crate::node::core::Raft;
use crate::request::Committed;
use crate::transport::peers::Peer;

/// Maximum number of commands waiting for a stream to open. `propose` holds a permit for each.
const QUEUE_MAX: usize = 8_192;
/// Maximum number of in-flight commands per stream. Further commands are rejected with no effect.
const IN_FLIGHT_MAX: usize = 16_384;
/// Number of encoded messages buffered between the forwarder and its connection.
const SEND_BUFFER: usize = 256;
/// The error code for a rejection caused by low disk space.
const NO_SPACE: &str = "no_space";
/// Timeout for opening the stream, including connecting.
const OPEN_TIMEOUT: Duration = Duration::from_millis(1500);
/// How long a deposed leader may be silent before its in-flight commands get an unknown outcome.
const SILENCE_MAX: Duration = Duration::from_millis(500);
/// Interval at which that silence is checked.
const SILENCE_CHECK_INTERVAL: Duration = Duration::from_millis(50);

struct Forwarded {
    envelope: Bytes,
    deadline: Instant,
    trace: Option<TraceContext>,
    responder: oneshot::Sender<Attempt>,
}

/// Sends commands to the leader.
pub(crate) struct Forwarder {
    current: Mutex<Option<Stream>>,
    raft: Raft,
    shutdown: CancellationToken,
}

/// The queue for the stream to one node.
struct Stream {
    peer: Arc<Peer>,
    queue: mpsc::Sender<Forwarded>,
}

impl Forwarder {
    /// Creates a forwarder that stops on `shutdown`. In-flight commands then have an unknown outcome.
    pub(crate) fn new(raft: Raft, shutdown: CancellationToken) -> Self {
        Self { current: Mutex::new(None), raft, shutdown }
    }

    /// Forwards a proposal to another node.
    pub(crate) async fn propose(
        &self,
        leader: &Arc<Peer>,
        envelope: Bytes,
        deadline: Instant,
    ) -> Attempt {
        let (responder, result) = oneshot::channel();
        let mut span = Span::child("cluster.forward", SpanKind::Client);
        span.text("peat.leader.id", NodeId(leader.node_id()));
        let command = Forwarded { envelope, deadline, trace: span.context(), responder };
        if self.queue(leader).try_send(command).is_err() {
            span.fail("unavailable");
            return Attempt::Unavailable("the queue to the leader is full".to_owned());
        }
        let attempt = match tokio::time::timeout_at(deadline, result).await {
            Ok(Ok(attempt)) => attempt,
            Ok(Err(_)) => Attempt::Unknown("this node is shutting down".to_owned()),
            Err(_) => Attempt::Unknown("timed out after forwarding".to_owned()),
        };
        spans::end_attempt(span, &attempt);
        attempt
    }

    /// Returns the queue to `leader`. Opens a new stream if there is none or it goes to another node.
    fn queue(&self, leader: &Arc<Peer>) -> mpsc::Sender<Forwarded> {
        let mut current = self.current.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(stream) = &*current
            && Arc::ptr_eq(&stream.peer, leader)
            && !stream.queue.is_closed()
        {
            return stream.queue.clone();
        }
        // The old stream, if any, closes once its last response has arrived.
        let (queue, waiting) = mpsc::channel(QUEUE_MAX);
        tokio::spawn(run(leader.clone(), waiting, self.raft.clone(), self.shutdown.clone()));
        *current = Some(Stream { peer: leader.clone(), queue: queue.clone() });
        queue
    }
}

/// How a stream ended.
struct End {
    reason: String,
    /// Proposals above this number were not read by the leader, so they had no effect.
    last_read: u64,
}

impl From<String> for End {
    fn from(reason: String) -> Self {
        Self { reason, last_read: u64::MAX }
    }
}

/// Serves one stream until the stream fails or has no users left.
async fn run(
    peer: Arc<Peer>,
    mut waiting: mpsc::Receiver<Forwarded>,
    raft: Raft,
    shutdown: CancellationToken,
) {
    let (requests, outgoing) = mpsc::channel(SEND_BUFFER);
    let opened = tokio::select! {
        () = shutdown.cancelled() => return,
        opened = open(&peer, outgoing) => opened,
    };
    let mut in_flight = HashMap::new();
    let has_responded = AtomicBool::new(false);
    let end = match opened {
        Ok(responses) => tokio::select! {
            () = shutdown.cancelled() => return,
            end = pump(&mut waiting, &requests, responses, &mut in_flight, &has_responded) => end,
            () = replaced(&raft, peer.node_id(), &has_responded) => {
                "the leader has changed, and the old leader is not responding".to_owned().into()
            }
        },
        Err(status) => End { reason: describe(&peer, &status), last_read: 0 },
    };
    let End { reason, last_read } = end;
    for (number, responder) in in_flight {
        let attempt = if number > last_read {
            Attempt::Unavailable(reason.clone())
        } else {
            Attempt::Unknown(reason.clone())
        };
        responder.send(attempt).ok();
    }
    // Commands that are still queued were never sent, so a retry is safe.
    waiting.close();
    while let Some(command) = waiting.recv().await {
        command.responder.send(Attempt::Unavailable(reason.clone())).ok();
    }
}

/// Resolves when a node other than `node_id` is the leader, and `node_id` has then been silent for
/// [`SILENCE_MAX`].
async fn replaced(raft: &Raft, node_id: u64, has_responded: &AtomicBool) {
    let mut metrics = raft.server_metrics();
    while metrics.borrow_and_update().current_leader.is_none_or(|leader| leader == node_id) {
        if metrics.changed().await.is_err() {
            // Raft has stopped on this node. The shutdown that follows closes the stream.
            return std::future::pending().await;
        }
    }
    silence(has_responded).await;
}

/// Resolves when `has_responded` has stayed unset for [`SILENCE_MAX`].
///
/// Counts checks instead of reading the clock. If this node is paused, the responses wait unread in its socket, and the
/// pause must not count as the other node's silence.
async fn silence(has_responded: &AtomicBool) {
    let mut silent_for = Duration::ZERO;
    while silent_for < SILENCE_MAX {
        has_responded.store(false, Ordering::Relaxed);
        tokio::time::sleep(SILENCE_CHECK_INTERVAL).await;
        if has_responded.load(Ordering::Relaxed) {
            silent_for = Duration::ZERO;
        } else {
            silent_for += SILENCE_CHECK_INTERVAL;
        }
    }
}

async fn open(
    peer: &Peer,
    outgoing: mpsc::Receiver<proto::ProposeRequest>,
) -> Result<Streaming<proto::ProposeResponse>, Status> {
    let mut client = peer.cluster()?;
    let call = peer.request(ReceiverStream::new(outgoing))?;
    match tokio::time::timeout(OPEN_TIMEOUT, client.propose(call)).await {
        Ok(responses) => responses.map(tonic::Response::into_inner),
        Err(_) => Err(Status::deadline_exceeded(format!("no stream within {OPEN_TIMEOUT:?}"))),
    }
}

/// Sends commands and dispatches responses. Returns why the stream closed.
async fn pump(
    waiting: &mut mpsc::Receiver<Forwarded>,
    requests: &mpsc::Sender<proto::ProposeRequest>,
    mut responses: Streaming<proto::ProposeResponse>,
    in_flight: &mut HashMap<u64, oneshot::Sender<Attempt>>,
    has_responded: &AtomicBool,
) -> End {
    let mut next_number = 0;
    let mut open = true;
    loop {
        tokio::select! {
            response = responses.next() => match response {
                Some(Ok(response)) if response.closing => {
                    let reason = "the target node is stopping".to_owned();
                    return End { reason, last_read: response.number };
                }
                Some(Ok(response)) => {
                    has_responded.store(true, Ordering::Relaxed);
                    // A keepalive has number 0, which matches no command.
                    if let Some(caller) = in_flight.remove(&response.number) {
                        caller.send(attempt(response)).ok();
                    }
                }
                Some(Err(status)) => return format!("the stream to the leader ended: {status}").into(),
                None => return "the leader closed the stream".to_owned().into(),
            },
            next = next_to_send(waiting, requests), if open => {
                let Some((permit, command)) = next else {
                    open = false;
                    continue;
                };
                if in_flight.len() >= IN_FLIGHT_MAX {
                    let full = Attempt::Unavailable("too many commands are in flight".to_owned());
                    command.responder.send(full).ok();
                    continue;
                }
                next_number += 1;
                permit.send(proto::ProposeRequest {
                    envelope: command.envelope,
                    timeout_ms: remaining_ms(command.deadline),
                    number: next_number,
                    traceparent: command.trace.map(|trace| trace.to_string()).unwrap_or_default(),
                });
                in_flight.insert(next_number, command.responder);
            }
            else => return "the stream is no longer used".to_owned().into(),
        }
        if !open && in_flight.is_empty() {
            return "the stream is no longer used".to_owned().into();
        }
    }
}

/// Waits for capacity on the connection, then for a command. Returns `None` if no more can be sent. Responses
/// to earlier commands may still arrive after that, including a stopping leader's closing message.
/// Cancel-safe.
async fn next_to_send<'r>(
    waiting: &mut mpsc::Receiver<Forwarded>,
    requests: &'r mpsc::Sender<proto::ProposeRequest>,
) -> Option<(mpsc::Permit<'r, proto::ProposeRequest>, Forwarded)> {
    let permit = requests.reserve().await.ok()?;
    let command = waiting.recv().await?;
    Some((permit, command))
}

fn attempt(response: proto::ProposeResponse) -> Attempt {
    use proto::propose_response::Result as Wire;
    match response.result {
        Some(Wire::Committed(committed)) => match codec::decode_exact(&committed.outcome) {
            Ok(outcome) => Attempt::Decided(Committed {
                outcome,
                index: committed.index,
                applied_index: committed.applied_index,
            }),
            Err(error) => {
                Attempt::Unknown(format!("could not read the leader's response: {error}"))
            }
        },
        Some(Wire::NotLeader(other)) => {
            Attempt::NotLeader((other.leader != 0).then_some(other.leader))
        }
        Some(Wire::Unavailable(reason)) if response.code == NO_SPACE => Attempt::NoSpace(reason),
        Some(Wire::Unavailable(reason)) => Attempt::Unavailable(reason),
        Some(Wire::Unknown(reason)) => Attempt::Unknown(reason),
        None => Attempt::Unknown("the leader's response is empty".to_owned()),
    }
}

/// Encodes the result of a forwarded command.
pub(crate) fn attempt_to_wire(number: u64, attempt: Attempt) -> proto::ProposeResponse {
    use proto::propose_response::Result as Wire;
    let code = if matches!(attempt, Attempt::NoSpace(_)) { NO_SPACE } else { "" };
    let result = match attempt {
        Attempt::Decided(committed) => Wire::Committed(proto::Committed {
            outcome: codec::encode(&committed.outcome).into(),
            index: committed.index,
            applied_index: committed.applied_index,
        }),
        Attempt::NotLeader(leader) => {
            Wire::NotLeader(proto::NotLeader { leader: leader.unwrap_or_default() })
        }
        Attempt::NoSpace(reason) | Attempt::Unavailable(reason) => Wire::Unavailable(reason),
        Attempt::Unknown(reason) => Wire::Unknown(reason),
    };
    proto::ProposeResponse { number, code: code.to_owned(), closing: false, result: Some(result) }
}

/// Returns a keepalive, which indicates that this node is still working on the commands that it has read.
pub(crate) fn keepalive() -> proto::ProposeResponse {
    proto::ProposeResponse::default()
}

/// Returns a stopping node's closing message: all commands up to `last_read` have a response, and no later
/// command was read.
pub(crate) fn closing(last_read: u64) -> proto::ProposeResponse {
    proto::ProposeResponse { number: last_read, code: String::new(), closing: true, result: None }
}

fn describe(peer: &Peer, status: &Status) -> String {
    format!("could not reach the leader {:016x}: {}", peer.node_id(), status.message())
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use tokio::time::{advance, timeout};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn silence_is_measured_from_the_last_response() {
        let has_responded = AtomicBool::new(false);
        let mut silence = pin!(silence(&has_responded));
        for _ in 0..5 {
            timeout(SILENCE_MAX * 3 / 4, &mut silence).await.unwrap_err();
            has_responded.store(true, Ordering::Relaxed);
        }
        let last_response = Instant::now();
        silence.await;
        let waited = last_response.elapsed();
        assert!(
            (SILENCE_MAX..=SILENCE_MAX + SILENCE_CHECK_INTERVAL).contains(&waited),
            "{waited:?}"
        );
    }

    #[tokio::test(start_paused = true)]
    async fn a_pause_of_this_node_is_not_silence() {
        let has_responded = AtomicBool::new(false);
        let mut silence = pin!(silence(&has_responded));
        timeout(SILENCE_MAX / 4, &mut silence).await.unwrap_err();
        advance(SILENCE_MAX * 20).await;
        timeout(SILENCE_MAX / 2, &mut silence).await.unwrap_err();
    }
}
