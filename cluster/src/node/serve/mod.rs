//! Serves other nodes: `raft_service` handles Raft messages, and `cluster_service` handles everything else.

mod cluster_service;
mod proposals;
mod raft_service;
mod read_index;

use std::sync::Arc;
use std::time::Duration;

use peat_gateway_proto::cluster::cluster_server::ClusterServer;
use peat_gateway_proto::cluster::raft_server::RaftServer;
use peat_gateway_proto::snapshot::snapshots_server::SnapshotsServer;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::Server;

use super::early_election::LostLeader;
use super::parts::Parts;
use crate::transport::admission::Admission;
use crate::transport::connection::TcpListener;
use crate::transport::{MESSAGE_BYTES_MAX, listener};
use cluster_service::ClusterService;
use peat_gateway_host::causes::chain;
use raft_service::RaftService;

/// HTTP/2 flow control window: the number of in-flight bytes that this node hasn't consumed yet.
const WINDOW_BYTES: u32 = 4 << 20;
/// Keepalive interval and timeout. An idle connection is pinged this often, and closed if it doesn't reply.
const KEEPALIVE: Duration = Duration::from_secs(2);

pub(super) fn serve(
    parts: &Arc<Parts>,
    lost_leader: LostLeader,
    listener: TcpListener,
    shutdown: &CancellationToken,
) -> JoinHandle<()> {
    let admission = Admission::new(
        parts.core.identity.clone(),
        parts.membership.retired.clone(),
        parts.core.health.clone(),
        parts.core.other_clusters.evidence.clone(),
    );
    let raft = Arc::new(RaftService {
        raft: parts.core.raft.clone(),
        store: parts.core.store.clone(),
        contact: parts.core.contact.clone(),
        lost_leader,
        snapshots: parts.snapshots.clone(),
        peer_acks: parts.peer_acks.clone(),
        disk: parts.core.disk.clone(),
    });
    let snapshots =
        SnapshotsServer::from_arc(raft.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let raft = RaftServer::from_arc(raft)
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let cluster = ClusterServer::new(ClusterService {
        parts: parts.clone(),
        admission: admission.clone(),
        token: parts.credentials.token.clone(),
        proposals: parts.forwarded.clone(),
    });
    let cluster = cluster
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX);
    let mut server = Server::builder()
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(WINDOW_BYTES)
        .http2_keepalive_interval(Some(KEEPALIVE))
        .http2_keepalive_timeout(Some(KEEPALIVE));
    let router = server
        .add_service(InterceptedService::new(raft, admission.clone()))
        .add_service(InterceptedService::new(snapshots, admission))
        .add_service(cluster);
    let connections =
        listener::connections(listener, parts.credentials.certificates.clone(), shutdown.clone());
    let stopped = shutdown.clone().cancelled_owned();
    tokio::spawn(async move {
        if let Err(error) = router.serve_with_incoming_shutdown(connections, stopped).await {
            tracing::error!(error = %chain(&error), "the peer listener failed");
        }
    })
}
