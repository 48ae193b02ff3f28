//! Handles the read index and confirmation requests behind linearizable reads.

use std::pin::Pin;
use std::sync::Arc;

use futures_util::Stream;
use peat_gateway_proto::cluster as proto;
use tokio_stream::StreamExt;
use tonic::Status;

use crate::node::parts::Parts;
use crate::transport::admission::out_of_service;
use crate::wire::stored::vote_to_stored;

/// The stream of responses to another node, in request order.
pub(crate) type ResponseStream<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

/// Handles one read index request. Returns an index only if this node is the leader.
///
/// # Errors
/// This node is out of service.
async fn read_index(
    parts: &Parts,
    from: u64,
    request: &proto::ReadQuestion,
) -> Result<proto::ReadIndexResponse, Status> {
    use proto::read_index_response::Result as Wire;
    if let Some(reason) = parts.core.corruption() {
        return Err(out_of_service(&reason));
    }
    let leader = parts.core.leader();
    let result = if leader == Some(parts.core.node_id()) {
        match parts.reads.index_for(from, request).await {
            Ok(index) => Wire::Index(index),
            Err(error) => Wire::Unavailable(error.to_string()),
        }
    } else {
        let leader = leader.map(|leader| leader.0).unwrap_or_default();
        Wire::NotLeader(proto::NotLeader { leader })
    };
    Ok(proto::ReadIndexResponse { result: Some(result) })
}

/// Handles a node's stream of read index requests.
pub(crate) fn read_indexes<S>(
    parts: Arc<Parts>,
    from: u64,
    requests: S,
) -> ResponseStream<proto::ReadAnswer>
where
    S: Stream<Item = Result<proto::ReadQuestion, Status>> + Send + 'static,
{
    Box::pin(requests.then(move |request| {
        let parts = parts.clone();
        async move {
            let request = request?;
            let response = read_index(&parts, from, &request).await?;
            Ok(proto::ReadAnswer { number: request.number, answer: Some(response) })
        }
    }))
}

/// Handles a leader's requests for this voter's current vote.
pub(crate) fn confirm<S>(parts: Arc<Parts>, requests: S) -> ResponseStream<proto::ConfirmAnswer>
where
    S: Stream<Item = Result<proto::ConfirmQuestion, Status>> + Send + 'static,
{
    Box::pin(requests.map(move |request| {
        let proto::ConfirmQuestion { number } = request?;
        if let Some(reason) = parts.core.corruption() {
            // A corrupt node's vote must not confirm a read.
            return Err(out_of_service(&reason));
        }
        if !parts.core.disk.is_confirmed() {
            // Nor must the vote on a disk that may be an old copy.
            return Err(Status::unavailable("this node's disk is not confirmed yet"));
        }
        let vote = parts.core.store.latest_vote();
        Ok(proto::ConfirmAnswer { number, vote: vote.as_ref().map(vote_to_stored) })
    }))
}
