//! Streams on which other nodes forward proposals, and how a leaving node ends them.
//!
//! ```text
//!  other node ── 7 8 9 10 11 ──►  read: 7 8 9 │ leaving: 10 and 11 stay unread
//!             ◄── answers to 7 9 8, then "closing, 9 was the last" ── end of the stream
//!  other node: nothing happened to 10 and 11, so they go to the next leader; it closes its side, and
//!              only then is the connection cut
//! ```
//!
//! Without the last message the other side would have to call 10 and 11 unknown. A build that doesn't
//! know the message passes it over and does just that.
//!
//! Answers may take long: a sync that takes a second is no reason to call an outcome unknown. While
//! answers are outstanding and this node hears a leader, the stream carries signs of life.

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

/// Most answers queued for one node's connection. No proposal is read while the queue is full.
const ANSWER_BUFFER: usize = 1_024;
/// Most time that a forwarded proposal may ask for; more is cut to this.
const PROPOSE_TIMEOUT_MAX: Duration = Duration::from_secs(60);

/// The pause between two signs of life where no answer is ready.
const SIGN_INTERVAL: Duration = Duration::from_millis(100);

/// Answers on their way to another node.
pub(crate) type ProposalAnswers = ReceiverStream<Result<proto::ProposeResponse, Status>>;

/// Serves one stream. It ends with the connection, or when this node leaves.
///
/// How many proposals are under way is bounded by the sender, and by the lane to consensus.
///
/// # Errors
/// `Unavailable` where this node is leaving: nothing was read.
pub(crate) fn serve<S>(
    streams: &ProposalStreams,
    parts: &Arc<Parts>,
    proposals: S,
) -> Result<ProposalAnswers, Status>
where
    S: Stream<Item = Result<proto::ProposeRequest, Status>> + Send + Unpin + 'static,
{
    if streams.leaving.is_cancelled() {
        return Err(Status::unavailable("this node is leaving and takes no more proposals"));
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
    // connection for a single answer.
    let mut under_way = FuturesUnordered::new();
    let mut signs = tokio::time::interval(SIGN_INTERVAL);
    let mut last_read = 0;
    let left = loop {
        let next = tokio::select! {
            biased;
            () = leaving.cancelled() => break true,
            Some(answer) = next_answer(&parts.core, &mut under_way, &mut signs) => {
                // The other side may be gone; it then counts the outcome as unknown.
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
        // Cutting the connection now could lose the last message. The other node closes its side
        // once it has that message or sees the stream end; proposals that come before then are
        // ignored.
        while let Some(Ok(_)) = proposals.next().await {}
    }
}

/// Waits for an answer, or until it is time for a sign of life; `None` where nothing is under way. Cancel-safe.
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
