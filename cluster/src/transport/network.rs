//! The openraft network implementation: one client per node and kind of traffic.

use std::future::{Future, ready};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures_util::stream::FuturesUnordered;
use futures_util::{Stream, StreamExt};
use openraft::base::{BoxFuture, BoxStream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{
    Backoff, NetBackoff, NetSnapshot, NetStreamAppend, NetTransferLeader, NetVote, RPCOption,
};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::SnapshotOf;
use openraft::{OptionalSend, RaftNetworkFactory};
use peat_gateway_proto::cluster as proto;
use tonic::{Response, Status, Streaming};

use super::commits::{PiggybackCommits, SentCommitIndex};
use super::peer_acks::{Follower, PeerAcks};
use super::peers::{Lane, Peer, Peers};
use super::snapshot;
#[cfg(any(test, feature = "mutants"))]
use crate::bugs::{Bug, SENT_MAX, ack_when_sent, is_injected};
use crate::raft::{Member, TypeConfig, Vote};
use crate::store::SnapshotData;
use crate::wire::rpc;

/// Timeout for opening an append stream, including connecting.
const STREAM_OPEN_TIMEOUT: Duration = Duration::from_millis(1500);
/// How long to wait for a follower's response to an append before the stream is considered broken.
///
/// Longer than a slow disk or a narrow link needs. TCP detects a dead connection sooner.
const APPEND_RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for a heartbeat, a vote or a leadership transfer. openraft suggests less than a heartbeat interval, which a
/// distant node can never meet. It judges a late response by the time of its request, so waiting is safe.
const URGENT_TIMEOUT: Duration = Duration::from_millis(1500);
/// How often an append stream checks for an overdue response.
const APPEND_RESPONSE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

type StreamAppendStream<'s> = BoxStream<'s, Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>>;

/// Creates the clients through which openraft calls other nodes.
pub(crate) struct Network {
    peers: Arc<Peers>,
    sent_commit: SentCommitIndex,
    peer_acks: PeerAcks,
}

impl Network {
    pub(crate) fn new(peers: Arc<Peers>) -> Self {
        Self { peers, sent_commit: SentCommitIndex::default(), peer_acks: PeerAcks::default() }
    }

    /// Returns the shared record of the commit index that the clients send.
    pub(crate) fn sent_commit(&self) -> SentCommitIndex {
        self.sent_commit.clone()
    }

    /// Returns the shared record of the votes and acks that the clients receive.
    pub(crate) fn peer_acks(&self) -> PeerAcks {
        self.peer_acks.clone()
    }

    fn client(&self, node_id: u64, node: &Member, heartbeats: bool) -> PeerClient {
        PeerClient {
            peers: self.peers.clone(),
            peer: self.peers.peer(node_id, &node.peer_address),
            sent_commit: self.sent_commit.clone(),
            follower: Arc::new(Follower::new(node_id, self.peer_acks.clone())),
            heartbeats,
        }
    }
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = PeerClient;

    async fn new_client(&mut self, target: u64, node: &Member) -> PeerClient {
        self.client(target, node, false)
    }

    async fn new_heartbeat_client(&mut self, target: u64, node: &Member) -> PeerClient {
        self.client(target, node, true)
    }
}

/// A Raft client for one node. openraft replaces it when the node's address changes.
pub(crate) struct PeerClient {
    peers: Arc<Peers>,
    peer: Arc<Peer>,
    sent_commit: SentCommitIndex,
    follower: Arc<Follower>,
    /// openraft sends a heartbeat as a one-message stream. This client uses a unary call, which is cheaper.
    heartbeats: bool,
}

impl PeerClient {
    /// Opens a pipelined append stream: requests are sent as they arrive, and responses return in order.
    async fn open_append_stream<S>(&self, input: S) -> Result<StreamAppendStream<'static>, Status>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        let in_flight = Arc::new(AtomicU64::new(0));
        let sent = in_flight.clone();
        let sent_commit = self.sent_commit.clone();
        let follower = self.follower.clone();
        #[cfg(any(test, feature = "mutants"))]
        let (taken, all_taken) = tokio::sync::mpsc::channel(SENT_MAX);
        let messages = PiggybackCommits::new(input, sent_commit.clone()).map(move |request| {
            #[cfg(any(test, feature = "mutants"))]
            taken
                .try_send(request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id))
                .ok();
            sent_commit.record(&request);
            follower.record_term(request.vote.leader_id.term);
            sent.fetch_add(1, Ordering::Relaxed);
            rpc::append_to_wire(&request)
        });
        let peer = &self.peer;
        let mut client = peer.raft(Lane::Log)?;
        let request = peer.request(messages)?;
        let responses = within(STREAM_OPEN_TIMEOUT, client.stream_append(request)).await;
        // A proxy keeps the connection alive even if it leads nowhere.
        let responses = responses.inspect_err(|_| peer.reconnect(Lane::Log))?;
        #[cfg(any(test, feature = "mutants"))]
        if is_injected(Bug::ReplicatedWhenSent) {
            let responses = append_responses(responses, in_flight, self.follower.clone());
            let taken = ack_when_sent(all_taken, responses);
            return Ok(Box::pin(taken.map(Ok)));
        }
        Ok(Box::pin(append_responses(responses, in_flight, self.follower.clone())))
    }

    /// Sends a heartbeat, and repeats it every `interval` until one copy has a response. openraft sends the next
    /// heartbeat only then, and a follower with a slow link or disk must not miss its leader in the meantime.
    async fn heartbeat(
        &self,
        request: &AppendEntriesRequest<TypeConfig>,
        interval: Duration,
    ) -> Result<AppendResult<TypeConfig>, Status> {
        let peer = &self.peer;
        self.sent_commit.record(request);
        self.follower.record_term(request.vote.leader_id.term);
        let send = || async {
            let call = peer.request(rpc::append_to_wire(request))?;
            peer.raft(Lane::Urgent)?.append(call).await
        };
        let first_response = async {
            let mut copies = FuturesUnordered::new();
            loop {
                copies.push(send());
                if let Ok(Some(response)) = tokio::time::timeout(interval, copies.next()).await {
                    return response;
                }
            }
        };
        let response = within(URGENT_TIMEOUT, first_response).await?;
        let response = rpc::append_result_from_wire(&response).map_err(invalid)?;
        self.follower.check(&response)?;
        Ok(response)
    }

    async fn request_vote(
        &self,
        request: &VoteRequest<TypeConfig>,
        before_campaign: bool,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        let peer = &self.peer;
        let send = async {
            let mut client = peer.raft(Lane::Urgent)?;
            let call = peer.request(rpc::vote_request_to_wire(request))?;
            let response = if before_campaign {
                within(URGENT_TIMEOUT, client.pre_vote(call)).await?
            } else {
                within(URGENT_TIMEOUT, client.vote(call)).await?
            };
            rpc::vote_response_from_wire(&response).map_err(invalid)
        };
        let response = send.await.map_err(|status: Status| unreachable(peer, &status))?;
        if response.vote_granted && !before_campaign {
            self.follower.record_vote(request.vote.leader_id.term);
        }
        Ok(response)
    }
}

impl NetBackoff<TypeConfig> for PeerClient {
    fn backoff(&self) -> Option<Backoff> {
        None
    }
}

impl NetStreamAppend<TypeConfig> for PeerClient {
    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<StreamAppendStream<'s>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            if self.peers.is_silent() {
                let silent = Status::unavailable(
                    "this leader has lost its quorum, and waits for an election",
                );
                return Err(unreachable(&self.peer, &silent));
            }
            if !self.heartbeats {
                let opened = self.open_append_stream(input).await;
                return opened.map_err(|status| unreachable(&self.peer, &status));
            }
            let Some(request) = input.next().await else {
                return Ok(Box::pin(futures_util::stream::empty()) as StreamAppendStream<'s>);
            };
            let response = self
                .heartbeat(&request, option.hard_ttl())
                .await
                .map_err(|status| unreachable(&self.peer, &status));
            Ok(Box::pin(futures_util::stream::once(ready(response))) as StreamAppendStream<'s>)
        })
    }
}

impl NetVote<TypeConfig> for PeerClient {
    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.request_vote(&request, false).await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        // An unreachable node doesn't grant a pre-vote, because an isolated node must not raise its term.
        self.request_vote(&request, true).await
    }
}

impl NetSnapshot<TypeConfig> for PeerClient {
    type SnapshotData = SnapshotData;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<TypeConfig, SnapshotData>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let peer = &self.peer;
        let sending = snapshot::send(peer, &vote, snapshot, option.hard_ttl());
        tokio::select! {
            closed = cancel => Err(StreamingError::Closed(closed)),
            sent = sending => sent.map_err(|status| {
                StreamingError::Unreachable(Unreachable::from_string(describe(peer, &status)))
            }),
        }
    }
}

impl NetTransferLeader<TypeConfig> for PeerClient {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        _: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        let peer = &self.peer;
        let send = async {
            let mut client = peer.raft(Lane::Urgent)?;
            let call = peer.request(rpc::transfer_to_wire(&request))?;
            within(URGENT_TIMEOUT, client.transfer_leader(call)).await
        };
        let response = send.await.map_err(|status| unreachable(peer, &status))?;
        if response.accepted {
            return Ok(Ok(()));
        }
        // openraft only logs this error. The next election settles the leadership.
        Err(RPCError::Network(NetworkError::from_string(response.reason)))
    }
}

/// Converts a follower's responses to openraft's types, and reports a stalled stream as an error.
fn append_responses(
    responses: Streaming<proto::AppendResponse>,
    in_flight: Arc<AtomicU64>,
    follower: Arc<Follower>,
) -> impl Stream<Item = Result<AppendResult<TypeConfig>, RPCError<TypeConfig>>> {
    futures_util::stream::unfold(Some((responses, in_flight, follower)), |state| async move {
        let (mut responses, in_flight, follower) = state?;
        let mut waiting_since = Instant::now();
        let next = loop {
            match tokio::time::timeout(APPEND_RESPONSE_CHECK_INTERVAL, responses.next()).await {
                Ok(next) => break next?,
                Err(_) if in_flight.load(Ordering::Relaxed) == 0 => waiting_since = Instant::now(),
                Err(_) if waiting_since.elapsed() < APPEND_RESPONSE_TIMEOUT => {}
                Err(_) => break Err(Status::deadline_exceeded("appends timed out")),
            }
        };
        let response = next
            .and_then(|response| rpc::append_result_from_wire(&response).map_err(invalid))
            .and_then(|response| follower.check(&response).map(|()| response));
        match response {
            Ok(response) => {
                in_flight.fetch_sub(1, Ordering::Relaxed);
                Some((Ok(response), Some((responses, in_flight, follower))))
            }
            Err(status) => {
                let error = Unreachable::from_string(format!("an append stream ended: {status}"));
                Some((Err(RPCError::Unreachable(error)), None))
            }
        }
    })
}

/// Waits for a call, up to `timeout`.
async fn within<T>(
    timeout: Duration,
    call: impl Future<Output = Result<Response<T>, Status>>,
) -> Result<T, Status> {
    match tokio::time::timeout(timeout, call).await {
        Ok(response) => response.map(Response::into_inner),
        Err(_) => Err(Status::deadline_exceeded(format!("no response within {timeout:?}"))),
    }
}

fn invalid(error: crate::wire::stored::InvalidMessage) -> Status {
    Status::internal(error.to_string())
}

fn describe(peer: &Peer, status: &Status) -> String {
    format!("node {:016x}: {:?}: {}", peer.node_id(), status.code(), status.message())
}

/// Reports any failure as unreachable, which makes openraft back off. An immediate retry would not
/// help.
fn unreachable(peer: &Peer, status: &Status) -> RPCError<TypeConfig> {
    peer.log_foreign_cluster(status);
    RPCError::Unreachable(Unreachable::from_string(describe(peer, status)))
}
