//! Requests the read index from the leader over one long-lived stream, one request at a time.

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_proto::cluster as proto;
use tokio::sync::mpsc;
use tokio::time::Instant;
use tokio_stream::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Status, Streaming};

use super::error::RoundError;
use super::leader::LeaderState;
use super::rounds::{ReadIndexSource, Rounds, round_timeout};
use crate::node::find_leader::FindLeader;
use crate::transport::peers::Peer;
use crate::wire::stored::vote_to_stored;

/// Requests the read index from the current leader, which may be this node.
pub(super) struct ReadIndexClient<L> {
    leader: L,
    leader_state: Arc<LeaderState>,
    /// The rounds that confirm the read index while this node is the leader.
    local: Rounds,
    stream: Option<Stream>,
    number: u64,
}

struct Stream {
    peer: Arc<Peer>,
    requests: mpsc::Sender<proto::ReadQuestion>,
    responses: Streaming<proto::ReadAnswer>,
}

impl<L> ReadIndexClient<L> {
    pub(super) fn new(leader: L, leader_state: Arc<LeaderState>, local: Rounds) -> Self {
        Self { leader, leader_state, local, stream: None, number: 0 }
    }

    /// Sends a request on the cached stream, or opens a new one.
    async fn on_stream(&mut self, leader: Arc<Peer>) -> Result<proto::ReadAnswer, Status> {
        let cached = self.stream.take().filter(|stream| Arc::ptr_eq(&stream.peer, &leader));
        let mut stream = match cached {
            Some(stream) => stream,
            None => {
                let (requests, outgoing) = mpsc::channel(1);
                let call = leader.request(ReceiverStream::new(outgoing))?;
                let responses = leader.cluster()?.read_indexes(call).await?.into_inner();
                Stream { peer: leader, requests, responses }
            }
        };
        self.number += 1;
        // The vote must be read after all reads in this round have arrived, or the response could be
        // too old for some of them.
        let vote = self.leader_state.vote().as_ref().map(vote_to_stored);
        let request = proto::ReadQuestion { number: self.number, vote };
        let closed = || Status::unavailable("the leader closed the stream");
        stream.requests.send(request).await.map_err(|_| closed())?;
        let response = loop {
            let response = stream.responses.next().await.ok_or_else(closed)??;
            if response.number == self.number {
                break response;
            }
        };
        self.stream = Some(stream);
        Ok(response)
    }
}

impl<L: FindLeader> ReadIndexSource for ReadIndexClient<L> {
    fn timeout(&self) -> Duration {
        round_timeout(&self.leader_state.peers)
    }

    async fn request_index(&mut self) -> Result<u64, RoundError> {
        let Some(leader) = self.leader.find()? else {
            return self.local.index(Instant::now() + self.timeout()).await;
        };
        let had_stream = self.stream.is_some();
        let response = match self.on_stream(leader.clone()).await {
            // The cached stream may have closed long ago, which implies nothing about the leader.
            Err(_) if had_stream => self.on_stream(leader).await,
            response => response,
        };
        index(response.map_err(RoundError::Call)?)
    }
}

fn index(response: proto::ReadAnswer) -> Result<u64, RoundError> {
    match response.answer.and_then(|answer| answer.result) {
        Some(proto::read_index_response::Result::Index(index)) => Ok(index),
        Some(proto::read_index_response::Result::NotLeader(_)) => Err(RoundError::NotLeader),
        Some(proto::read_index_response::Result::Unavailable(reason)) => {
            Err(RoundError::LeaderUnavailable(reason))
        }
        None => Err(RoundError::EmptyResponse),
    }
}
