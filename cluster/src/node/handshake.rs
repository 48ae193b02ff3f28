//! The peer handshake: identifies the node at an address, and verifies that both sides know the cluster
//! token.

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use peat_gateway_proto::cluster as proto;
use tonic::{Code, Status};

use crate::raft::Member;
use crate::status::NodeVersions;
use crate::transport::peers::Peers;
use crate::transport::token::{TokenKey, proves};
use crate::wire::versions::versions_from_wire;

/// Timeout for a single request.
const QUERY_TIMEOUT: Duration = Duration::from_secs(3);

/// Sends requests to nodes that are known only by address.
#[derive(Clone)]
pub(crate) struct HandshakeClient {
    pub(crate) peers: Arc<Peers>,
    pub(crate) token: TokenKey,
}

/// A node's response to an `Identify` request.
#[derive(Clone, Debug)]
pub(crate) struct IdentifiedNode {
    /// The address at which the node was queried.
    pub(crate) address: String,
    pub(crate) node_id: u64,
    /// A random ID for the node's current process.
    pub(crate) boot_id: u64,
    /// `None` if the node doesn't belong to a cluster yet.
    pub(crate) cluster_id: Option<[u8; 16]>,
    /// The cluster versions that the node's build supports.
    pub(crate) versions: NodeVersions,
    /// The name and addresses that the node reports.
    pub(crate) member: Member,
    /// The members of the node's cluster by ID; empty until the cluster is initialized.
    pub(crate) members: Vec<(u64, Member)>,
}

impl HandshakeClient {
    /// Queries a node for its identity. The error describes what is missing.
    pub(crate) async fn identify(&self, address: &str) -> Result<IdentifiedNode, String> {
        let mut challenge = [0; 32];
        getrandom::fill(&mut challenge).map_err(|error| error.to_string())?;
        let mut client = self.peers.unidentified_client(address)?;
        let call = client.identify(proto::IdentifyRequest {
            token_proof: self.token.identify(&challenge).as_bytes().to_vec().into(),
            challenge: challenge.to_vec().into(),
        });
        let response = with_timeout(call).await.map_err(|status| describe(address, &status))?;
        if !proves(&self.token.identified(&challenge, response.node_id), &response.token_proof) {
            return Err(format!("{address}: it doesn't know the cluster token"));
        }
        let incomplete = || format!("{address}: its response is incomplete");
        let member = response.member.ok_or_else(incomplete)?;
        let versions = response.versions.map(versions_from_wire).ok_or_else(incomplete)?;
        let members = response.members.into_iter().map(|member| (member.node_id, member.into()));
        Ok(IdentifiedNode {
            address: address.to_owned(),
            node_id: response.node_id,
            boot_id: response.boot_id,
            cluster_id: response.cluster_id.as_ref().try_into().ok(),
            versions,
            member: member.into(),
            members: members.collect(),
        })
    }

    /// Requests that a node persist the cluster ID. Returns the cluster that the node belongs to.
    pub(crate) async fn adopt(
        &self,
        address: &str,
        node_id: u64,
        cluster_id: [u8; 16],
    ) -> Result<[u8; 16], Status> {
        let mut client = self.peers.unidentified_client(address).map_err(Status::internal)?;
        let call = client.adopt(proto::AdoptRequest {
            token_proof: self.token.adopt(&cluster_id, node_id).as_bytes().to_vec().into(),
            cluster_id: cluster_id.to_vec().into(),
            node_id,
        });
        let response = with_timeout(call).await?;
        <[u8; 16]>::try_from(response.cluster_id.as_ref())
            .map_err(|_| Status::internal("its response has no cluster ID"))
    }

    /// Sends a join request for this node to a member.
    pub(crate) async fn join(
        &self,
        address: &str,
        cluster_id: [u8; 16],
        member: peat_gateway_proto::stored::Member,
        boot_id: u64,
    ) -> Result<proto::MembershipResponse, Status> {
        let mut client = self.peers.unidentified_client(address).map_err(Status::internal)?;
        let proof = self.token.join(&cluster_id, member.node_id, &member.peer_address);
        let call = client.join(proto::JoinRequest {
            token_proof: proof.as_bytes().to_vec().into(),
            cluster_id: cluster_id.to_vec().into(),
            member: Some(member),
            boot_id,
        });
        match tokio::time::timeout(QUERY_TIMEOUT * 4, call).await {
            Ok(response) => response.map(tonic::Response::into_inner),
            Err(_) => Err(Status::deadline_exceeded("request timed out")),
        }
    }
}

async fn with_timeout<T>(
    call: impl Future<Output = Result<tonic::Response<T>, Status>>,
) -> Result<T, Status> {
    match tokio::time::timeout(QUERY_TIMEOUT, call).await {
        Ok(response) => response.map(tonic::Response::into_inner),
        Err(_) => Err(Status::deadline_exceeded("request timed out")),
    }
}

/// Describes a failed request to the node at an address.
pub(crate) fn describe(address: &str, status: &Status) -> String {
    // A status sent by the remote node has no local source error.
    let mut cause = std::error::Error::source(status);
    let mut why = match status.code() {
        Code::DeadlineExceeded => "it can't be reached in time".to_owned(),
        _ if cause.is_some() => "it can't be reached".to_owned(),
        _ => status.message().to_owned(),
    };
    while let Some(error) = cause {
        why = format!("{why}: {error}");
        cause = error.source();
    }
    format!("{address}: {why}")
}
