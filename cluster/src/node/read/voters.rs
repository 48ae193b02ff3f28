//! Queries the other voters for their current votes, over one long-lived stream per voter and one request at
//! a time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use peat_gateway_proto::cluster as proto;
use tokio::sync::{mpsc, watch};
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::task::AbortOnDropHandle;
use tonic::{Status, Streaming};

use crate::raft::Vote;
use crate::transport::peers::{Peer, Peers};
use crate::wire::stored::vote_from_stored;

/// Timeout for a voter to open a stream or respond, after which its stream is reopened.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(1);
/// Delay after a failure. By then, a read that is waiting for confirmation has fallen back to openraft.
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// Maximum number of unread responses. A voter's task waits while the queue is full.
const RESPONSES_MAX: usize = 64;

/// The vote that a voter reported.
pub(super) struct Confirmed {
    pub(super) node: u64,
    pub(super) vote: Vote,
}

/// The voters that this leader queries.
pub(super) struct Voters {
    peers: Arc<Peers>,
    /// The sequence number of the latest request.
    sequence: watch::Sender<u64>,
    responses: mpsc::Receiver<(u64, Confirmed)>,
    response_sender: mpsc::Sender<(u64, Confirmed)>,
    tasks: BTreeMap<u64, (String, AbortOnDropHandle<()>)>,
}

impl Voters {
    pub(super) fn new(peers: Arc<Peers>) -> Self {
        let (response_sender, responses) = mpsc::channel(RESPONSES_MAX);
        Self {
            peers,
            sequence: watch::Sender::new(0),
            responses,
            response_sender,
            tasks: BTreeMap::new(),
        }
    }

    /// Queries these nodes, stops querying any others, and returns the request's sequence number.
    pub(super) fn query(&mut self, voters: &[(u64, String)]) -> u64 {
        self.tasks.retain(|node, (address, task)| {
            !task.is_finished() && voters.iter().any(|(n, a)| n == node && a == address)
        });
        for (node, address) in voters {
            self.tasks.entry(*node).or_insert_with(|| {
                let peer = self.peers.peer(*node, address);
                let task = run(peer, self.sequence.subscribe(), self.response_sender.clone());
                (address.clone(), AbortOnDropHandle::new(tokio::spawn(task)))
            });
        }
        self.sequence.send_modify(|number| *number += 1);
        *self.sequence.borrow()
    }

    /// Returns the next response to the request with this sequence number.
    pub(super) async fn next(&mut self, number: u64) -> Option<Confirmed> {
        loop {
            let (sequence, confirmed) = self.responses.recv().await?;
            // A response to an earlier request may predate the read, and so confirms nothing.
            if sequence == number {
                return Some(confirmed);
            }
        }
    }
}

struct Stream {
    requests: mpsc::Sender<proto::ConfirmQuestion>,
    responses: Streaming<proto::ConfirmAnswer>,
}

/// Sends the latest request to one voter. Requests that were superseded in the meantime are skipped.
async fn run(
    peer: Arc<Peer>,
    mut sequence: watch::Receiver<u64>,
    response_sender: mpsc::Sender<(u64, Confirmed)>,
) {
    // The request for which this task was started must be sent too.
    sequence.mark_changed();
    let mut stream = None;
    while sequence.changed().await.is_ok() {
        let number = *sequence.borrow_and_update();
        let result =
            tokio::time::timeout(RESPONSE_TIMEOUT, query_vote(&peer, &mut stream, number)).await;
        let status = match result {
            Ok(Ok(vote)) => {
                let confirmed = Confirmed { node: peer.node_id(), vote };
                if response_sender.send((number, confirmed)).await.is_err() {
                    return;
                }
                continue;
            }
            Ok(Err(status)) => status,
            Err(_) => Status::deadline_exceeded("the voter didn't respond"),
        };
        stream = None;
        tracing::debug!(node = format!("{:016x}", peer.node_id()), %status, "could not query voter");
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

async fn query_vote(peer: &Peer, cached: &mut Option<Stream>, number: u64) -> Result<Vote, Status> {
    let stream = match cached {
        Some(stream) => stream,
        None => {
            let (requests, outgoing) = mpsc::channel(1);
            let call = peer.request(ReceiverStream::new(outgoing))?;
            let responses = peer.cluster()?.confirm(call).await?.into_inner();
            cached.insert(Stream { requests, responses })
        }
    };
    let request = proto::ConfirmQuestion { number };
    let closed = || Status::unavailable("the stream is closed");
    stream.requests.send(request).await.map_err(|_| closed())?;
    loop {
        let response = stream.responses.next().await.ok_or_else(closed)??;
        if response.number == number {
            let vote = response.vote.ok_or_else(|| Status::internal("the response has no vote"))?;
            return Ok(vote_from_stored(&vote));
        }
    }
}
