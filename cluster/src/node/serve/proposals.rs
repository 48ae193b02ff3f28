//! Streams on which other nodes forward proposals, and how a stopping node drains them.
//!
//! ```text
//!  other node ── 7 8 9 10 11 ──►  read: 7 8 9 │ stopping: 10 and 11 stay unread
//!             ◄── responses to 7 9 8, then "closing, 9 was the last" ── end of the stream
//!  other node: 10 and 11 had no effect, so they go to the next leader; it closes its side, and
//!              only then is the connection dropped
//! ```
//!
//! Without the closing message, the other node would have to report 10 and 11 as unknown outcomes. A build
//! that doesn't know the message ignores it and does exactly that.
//!
//! Responses can be slow, and a sync that takes a second is no reason to report an unknown outcome. While
//! responses are outstanding and this node is in contact with a leader, the stream carries keepalives.

use std::sync::Arc;
use std::time::Duration;

use futures_util::stream::FuturesUnordered;
use peat_gateway_host::trace::{Span, SpanKind, TraceContext, scoped};
use peat_gateway_proto::cluster as proto;
use tokio::sync::mpsc;
use tokio::time::Interval;
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt};
use tokio_util::sync::CancellationToken;
use tonic::Status;

use crate::node::core::Core;
use crate::node::parts::Parts;
use crate::node::write::streams::ProposalStreams;
use crate::node::write::{forward, spans};

/// Maximum number of responses queued for one node's connection. No proposals are read while it is full.
const RESPONSE_BUFFER: usize = 1_024;
/// Maximum timeout for a forwarded proposal. Longer timeouts are clamped to this.
const PROPOSE_TIMEOUT_MAX: Duration = Duration::from_secs(60);

/// Interval between keepalives while no response is ready.
const KEEPALIVE_INTERVAL: Duration = Duration::from_millis(100);

/// The stream of responses to another node.
pub(crate) type ProposalResponses = ReceiverStream<Result<proto::ProposeResponse, Status>>;

/// Serves one stream until the connection closes or this node stops.
///
/// The number of in-flight proposals is bounded by the sender and by the proposal lane.
///
/// # Errors
/// `Unavailable` if this node is stopping, in which case nothing was read.
pub(crate) fn serve<S>(
    streams: &ProposalStreams,
    parts: &Arc<Parts>,
    proposals: S,
) -> Result<ProposalResponses, Status>
where
    S: Stream<Item = Result<proto::ProposeRequest, Status>> + Send + Unpin + 'static,
{
    if streams.draining.is_cancelled() {
        return Err(Status::unavailable("this node is stopping and no longer accepts proposals"));
    }
    let (responses, outgoing) = mpsc::channel(RESPONSE_BUFFER);
    streams.open.spawn(run(parts.clone(), proposals, responses, streams.draining.clone()));
    Ok(ReceiverStream::new(outgoing))
}

async fn run<S>(
    parts: Arc<Parts>,
    mut proposals: S,
    responses: mpsc::Sender<Result<proto::ProposeResponse, Status>>,
    draining: CancellationToken,
) where
    S: Stream<Item = Result<proto::ProposeRequest, Status>> + Unpin,
{
    // Proposals are polled here. Separate tasks would be woken one by one, and each would wake the
    // connection for a single response.
    let mut in_flight = FuturesUnordered::new();
    let mut keepalives = tokio::time::interval(KEEPALIVE_INTERVAL);
    let mut last_read = 0;
    let left = loop {
        let next = tokio::select! {
            biased;
            () = draining.cancelled() => break true,
            Some(response) = next_response(&parts.core, &mut in_flight, &mut keepalives) => {
                // The other node may be gone, in which case it treats the outcome as unknown.
                responses.send(Ok(response)).await.ok();
                continue;
            }
            next = proposals.next() => next,
        };
        let Some(Ok(proposal)) = next else { break false };
        last_read = proposal.number;
        if in_flight.is_empty() {
            keepalives.reset();
        }
        in_flight.push(propose(parts.clone(), proposal));
    };
    if left {
        while let Some(response) = next_response(&parts.core, &mut in_flight, &mut keepalives).await
        {
            responses.send(Ok(response)).await.ok();
        }
        responses.send(Ok(forward::closing(last_read))).await.ok();
        drop(responses);
        // Dropping the connection now could lose the closing message. The other node closes its side
        // once it receives that message or sees the stream end. Proposals that arrive before then are
        // ignored.
        while let Some(Ok(_)) = proposals.next().await {}
    }
}

/// Waits for a response, or until a keepalive is due. Returns `None` if nothing is in flight. Cancel-safe.
async fn next_response(
    core: &Core,
    in_flight: &mut FuturesUnordered<impl Future<Output = proto::ProposeResponse>>,
    keepalives: &mut Interval,
) -> Option<proto::ProposeResponse> {
    loop {
        tokio::select! {
            biased;
            response = in_flight.next() => return response,
            _ = keepalives.tick() => {
                if core.has_leader_contact() {
                    return Some(forward::keepalive());
                }
            }
        }
    }
}

async fn propose(parts: Arc<Parts>, proposal: proto::ProposeRequest) -> proto::ProposeResponse {
    let timeout = Duration::from_millis(proposal.timeout_ms).min(PROPOSE_TIMEOUT_MAX);
    let parent = TraceContext::parse(proposal.traceparent.as_bytes());
    let span = Span::child_of(parent, "cluster.propose", SpanKind::Server);
    let proposals = parts.proposals();
    let attempt =
        scoped(span.context(), proposals.propose_locally(proposal.envelope, timeout)).await;
    spans::end_attempt(span, &attempt);
    forward::attempt_to_wire(proposal.number, attempt)
}
