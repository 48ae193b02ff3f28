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
use peat_gateway_proto::cluster as proto;
use tokio::sync::mpsc;
use tokio::time::Interval;
use tokio_stream::wrappers::ReceiverStream;
use tokio_stream::{Stream, StreamExt};
use tokio_util::sync::CancellationToken;
use tonic::Status;

use crate::node::core::Core;
use crate::node::parts::Parts;
use crate::node::write::forward;
use crate::node::write::streams::ProposalStreams;

/// Maximum number of responses queued for one node's connection. No proposals are read while it is full.
const ANSWER_BUFFER: usize = 1_024;
/// Maximum timeout for a forwarded proposal. Longer timeouts are clamped to this.
const PROPOSE_TIMEOUT_MAX: Duration = Duration::from_secs(60);

/// Interval between keepalives while no response is ready.
const SIGN_INTERVAL: Duration = Duration::from_millis(100);

/// The stream of responses to another node.
pub(crate) type ProposalAnswers = ReceiverStream<Result<proto::ProposeResponse, Status>>;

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
) -> Result<ProposalAnswers, Status>
where
    S: Stream<Item = Result<proto::ProposeRequest, Status>> + Send + Unpin + 'static,
{
    if streams.leaving.is_cancelled() {
        return Err(Status::unavailable("this node is stopping and no longer accepts proposals"));
    }
    let (answers, outgoing) = mpsc::channel(ANSWER_BUFFER);
    streams.open.spawn(run(parts.clone(), proposals, answers, streams.leaving.clone()));
    Ok(ReceiverStream::new(outgoing))
}

async fn run<S>(
    parts: Arc<Parts>,
    mut proposals: S,
    answers: mpsc::Sender<Result<proto::ProposeResponse, Status>>,
    leaving: CancellationToken,
) where
    S: Stream<Item = Result<proto::ProposeRequest, Status>> + Unpin,
{
    // Proposals are polled here. Separate tasks would be woken one by one, and each would wake the
    // connection for a single response.
    let mut under_way = FuturesUnordered::new();
    let mut signs = tokio::time::interval(SIGN_INTERVAL);
    let mut last_read = 0;
    let left = loop {
        let next = tokio::select! {
            biased;
            () = leaving.cancelled() => break true,
            Some(answer) = next_answer(&parts.core, &mut under_way, &mut signs) => {
                // The other node may be gone, in which case it treats the outcome as unknown.
                answers.send(Ok(answer)).await.ok();
                continue;
            }
            next = proposals.next() => next,
        };
        let Some(Ok(proposal)) = next else { break false };
        last_read = proposal.number;
        if under_way.is_empty() {
            signs.reset();
        }
        under_way.push(propose(parts.clone(), proposal));
    };
    if left {
        while let Some(answer) = next_answer(&parts.core, &mut under_way, &mut signs).await {
            answers.send(Ok(answer)).await.ok();
        }
        answers.send(Ok(forward::closing(last_read))).await.ok();
        drop(answers);
        // Dropping the connection now could lose the closing message. The other node closes its side
        // once it receives that message or sees the stream end. Proposals that arrive before then are
        // ignored.
        while let Some(Ok(_)) = proposals.next().await {}
    }
}

/// Waits for a response, or until a keepalive is due. Returns `None` if nothing is in flight. Cancel-safe.
async fn next_answer(
    core: &Core,
    under_way: &mut FuturesUnordered<impl Future<Output = proto::ProposeResponse>>,
    signs: &mut Interval,
) -> Option<proto::ProposeResponse> {
    loop {
        tokio::select! {
            biased;
            answer = under_way.next() => return answer,
            _ = signs.tick() => {
                if core.is_in_touch() {
                    return Some(forward::sign_of_life());
                }
            }
        }
    }
}

async fn propose(parts: Arc<Parts>, proposal: proto::ProposeRequest) -> proto::ProposeResponse {
    let timeout = Duration::from_millis(proposal.timeout_ms).min(PROPOSE_TIMEOUT_MAX);
    let attempt = parts.proposals().propose_here(proposal.envelope, timeout).await;
    forward::answer(proposal.number, attempt)
}
