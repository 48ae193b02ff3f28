//! Handles incoming Raft RPCs.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Instant;

use futures_util::{Stream, StreamExt, TryStreamExt};
use openraft::raft::{AppendEntriesRequest, AppendError};
use peat_gateway_proto::cluster as proto;
use peat_gateway_proto::cluster::raft_server::Raft;
use peat_gateway_proto::snapshot::snapshots_server::Snapshots;
use peat_gateway_proto::snapshot::{SnapshotPart, SnapshotPartResponse};
use tonic::{Request, Response, Status, Streaming};

use crate::node::core::contact::LeaderContact;
use crate::node::core::disk::ConfirmedDisk;
use crate::node::early_election::LostLeader;
use crate::node::snapshot_receiver::SnapshotReceiver;
use crate::raft::TypeConfig;
use crate::store::{Machine, Store};
use crate::transport::admission;
use crate::transport::peer_acks::PeerAcks;
use crate::wire::rpc;
use crate::wire::stored::InvalidMessage;

/// Passes calls to openraft. The interceptor has already admitted the caller.
pub(crate) struct RaftService {
    pub(crate) raft: openraft::Raft<TypeConfig, Machine>,
    pub(crate) store: Store,
    pub(crate) contact: Arc<LeaderContact>,
    pub(crate) lost_leader: LostLeader,
    pub(crate) peer_acks: PeerAcks,
    pub(crate) snapshots: SnapshotReceiver,
    /// Calls wait until the other nodes have confirmed this node's disk.
    pub(crate) disk: ConfirmedDisk,
}

#[tonic::async_trait]
impl Snapshots for RaftService {
    async fn send_snapshot_part(
        &self,
        request: Request<SnapshotPart>,
    ) -> Result<Response<SnapshotPartResponse>, Status> {
        self.disk.confirmed().await?;
        self.snapshots.receive_part(request.into_inner()).await.map(Response::new)
    }
}

#[tonic::async_trait]
impl Raft for RaftService {
    async fn append(
        &self,
        request: Request<proto::AppendRequest>,
    ) -> Result<Response<proto::AppendResponse>, Status> {
        self.disk.confirmed().await?;
        let arrived = Instant::now();
        let append = rpc::append_from_wire(request.get_ref()).map_err(invalid)?;
        self.peer_acks.record_leader(&append.vote);
        // Heartbeats arrive through this RPC, so leader contact is recorded here.
        if self.store.latest_vote().is_none_or(|latest| append.vote >= latest) {
            self.contact.record(arrived);
        }
        // A leader may not know all of its predecessor's commits until an entry of its own term is
        // committed.
        let term = append.vote.leader_id.term;
        let committed = append.leader_commit.filter(|id| id.leader_id.term == term);
        let result = self.raft.append_entries(append).await.map_err(raft_stopped)?;
        if let Some(committed) = committed
            && !matches!(result, Err(AppendError::HigherVote(_)))
        {
            self.contact.record_processed(arrived, committed.index);
        }
        Ok(Response::new(rpc::append_result_to_wire(&result)))
    }

    type StreamAppendStream =
        Pin<Box<dyn Stream<Item = Result<proto::AppendResponse, Status>> + Send>>;

    async fn stream_append(
        &self,
        request: Request<Streaming<proto::AppendRequest>>,
    ) -> Result<Response<Self::StreamAppendStream>, Status> {
        self.disk.confirmed().await?;
        let watched =
            admission::caller(request.metadata()).map(|node| self.lost_leader.watch(node));
        // An undecodable message closes the stream. The leader opens another one and retries.
        let peer_acks = self.peer_acks.clone();
        let appends = request
            .into_inner()
            .map(|message| message.and_then(|m| rpc::append_from_wire(&m).map_err(invalid)))
            .inspect_ok(move |append| peer_acks.record_leader(&append.vote))
            .scan(watched, |_goes_with_the_stream, append| {
                let append = append
                    .inspect_err(|status| tracing::debug!(%status, "an append stream ended"))
                    .ok();
                std::future::ready(append)
            });
        let responses = in_order(&self.raft, appends);
        Ok(Response::new(responses))
    }

    async fn vote(
        &self,
        request: Request<proto::VoteRequest>,
    ) -> Result<Response<proto::VoteResponse>, Status> {
        self.disk.confirmed().await?;
        let vote = rpc::vote_request_from_wire(request.get_ref(), self.store.latest_vote())
            .map_err(invalid)?;
        let response = self.raft.vote(vote).await.map_err(raft_stopped)?;
        Ok(Response::new(rpc::vote_response_to_wire(&response)))
    }

    async fn pre_vote(
        &self,
        request: Request<proto::VoteRequest>,
    ) -> Result<Response<proto::VoteResponse>, Status> {
        self.disk.confirmed().await?;
        let vote = rpc::vote_request_from_wire(request.get_ref(), self.store.latest_vote())
            .map_err(invalid)?;
        let response = self.raft.pre_vote(vote).await.map_err(raft_stopped)?;
        Ok(Response::new(rpc::vote_response_to_wire(&response)))
    }

    async fn transfer_leader(
        &self,
        request: Request<proto::TransferLeaderRequest>,
    ) -> Result<Response<proto::TransferLeaderResponse>, Status> {
        self.disk.confirmed().await?;
        let transfer = rpc::transfer_from_wire(request.get_ref()).map_err(invalid)?;
        let response = self.raft.handle_transfer_leader(transfer).await.map_err(raft_stopped)?;
        let reason = response.err().map(|error| error.to_string());
        Ok(Response::new(proto::TransferLeaderResponse {
            accepted: reason.is_none(),
            reason: reason.unwrap_or_default(),
        }))
    }
}

/// Passes appends to Raft and returns the responses, both in order.
///
/// Polling our own futures would save a task but wouldn't preserve the order: futures that yield because of
/// tokio's budget are woken in reverse order. A follower that receives appends out of order rejects entries
/// that it has already acknowledged, which the leader must interpret as data loss.
fn in_order(
    raft: &openraft::Raft<TypeConfig, Machine>,
    appends: impl Stream<Item = AppendEntriesRequest<TypeConfig>> + Send + 'static,
) -> Pin<Box<dyn Stream<Item = Result<proto::AppendResponse, Status>> + Send>> {
    Box::pin(raft.stream_append(appends).map(|response| match response {
        Ok(result) => Ok(rpc::append_result_to_wire(&result)),
        Err(fatal) => Err(raft_stopped(fatal)),
    }))
}

fn invalid(error: InvalidMessage) -> Status {
    Status::invalid_argument(error.to_string())
}

/// Returns the status for a call that fails because Raft has shut down on this node.
fn raft_stopped(error: impl std::fmt::Display) -> Status {
    Status::unavailable(format!("consensus stopped on this node: {error}"))
}

#[cfg(test)]
mod tests {
    use openraft::impls::leader_id_std::LeaderId;
    use openraft::{Config, EntryPayload, Raft};
    use tokio::sync::mpsc;
    use tokio_stream::wrappers::ReceiverStream;

    use super::*;
    use crate::identity::Identity;
    use crate::raft::{Entry, Vote};
    use crate::transport::network::Network;
    use crate::transport::peers::Peers;
    use crate::wire::stored::log_id;

    /// Exceeds tokio's cooperative scheduling budget.
    const BURST: u64 = 1_000;

    #[tokio::test]
    async fn burst_of_appends_reaches_raft_in_order() {
        let directory = tempfile::tempdir().unwrap();
        let store = Store::open(directory.path()).unwrap().store;
        let peers = Peers::new(Arc::new(Identity::new(1, Some([7; 16]))), None);
        let network = Network::new(Arc::new(peers));
        let config = Arc::new(Config::default().validate().unwrap());
        let raft = Raft::new(1, config, network, store.log(), store.machine()).await.unwrap();
        let appends = (0..BURST).map(|index| AppendEntriesRequest {
            vote: Vote { leader_id: LeaderId { term: 1, voted_for: 2 }, committed: true },
            prev_log_id: index.checked_sub(1).map(|before| log_id(1, before)),
            entries: vec![Entry { log_id: log_id(1, index), payload: EntryPayload::Blank }],
            leader_commit: None,
        });
        // Use a channel, as a connection does, because receiving from it also consumes the budget.
        let (sender, waiting) = mpsc::channel(BURST as usize);
        appends.for_each(|append| sender.try_send(append).unwrap());
        drop(sender);
        let responses: Vec<_> = in_order(&raft, ReceiverStream::new(waiting)).collect().await;
        for (index, response) in responses.iter().enumerate() {
            let result = rpc::append_result_from_wire(response.as_ref().unwrap()).unwrap();
            assert_eq!(result.unwrap(), Some(log_id(1, index as u64)));
        }
        assert_eq!(responses.len() as u64, BURST);
        raft.shutdown().await.unwrap();
    }
}
