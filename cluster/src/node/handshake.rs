//! The peer handshake: identifies the node at an address, and verifies that both sides know the cluster
//! token.

use std::collections::BTreeSet;
use std::fmt;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use peat_gateway_crypto::random;
use peat_gateway_proto::cluster as proto;
use thiserror::Error;
use tonic::{Code, Extensions, Request, Status};

use super::floor::REMEDY;
use crate::build_version::is_fips_build;
use crate::evidence::ShortClusterId;
use crate::raft::Member;
use crate::status::NodeVersions;
use crate::transport::peers::{InvalidAddress, Peers};
use crate::transport::token::{Claim, TokenKey};
use crate::wire::versions::versions_from_wire;

/// The metadata key in a response to `Identify` with the clusters that the node ignores.
pub(crate) const IGNORED_CLUSTERS: &str = "peat-ignored-clusters";
/// The metadata key in a response to `Identify` with the node's build version.
pub(crate) const BUILD_VERSION: &str = "peat-build-version";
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
    /// Whether the node runs the FIPS build.
    pub(crate) is_fips: bool,
    /// The name and addresses that the node reports.
    pub(crate) member: Member,
    /// The members of the node's cluster by ID; empty until the cluster is initialized.
    pub(crate) members: Vec<(u64, Member)>,
    /// The clusters that an operator has declared to be separate from the node's.
    pub(crate) ignored_clusters: BTreeSet<ShortClusterId>,
}

/// Why the node at an address could not be identified.
#[derive(Debug, Error)]
pub(crate) enum IdentifyError {
    #[error(transparent)]
    Challenge(random::Error),
    #[error(transparent)]
    Address(#[from] InvalidAddress),
    #[error(transparent)]
    Call(#[from] CallError),
    #[error("{address}: it doesn't know the cluster token")]
    WrongToken { address: String },
    #[error("{address}: its response is incomplete")]
    Incomplete { address: String },
}

impl IdentifyError {
    /// Whether a node responded, but has another cluster token.
    pub(crate) fn is_denied(&self) -> bool {
        matches!(self, Self::Call(error) if error.status.code() == Code::PermissionDenied)
    }
}

/// A failed request to the node at an address.
#[derive(Debug)]
pub(crate) struct CallError {
    address: String,
    status: Status,
}

impl CallError {
    pub(crate) fn new(address: &str, status: Status) -> Self {
        Self { address: address.to_owned(), status }
    }
}

impl fmt::Display for CallError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        // A status sent by the remote node has no local source error.
        let is_local = std::error::Error::source(self).is_some();
        let reason = match self.status.code() {
            Code::DeadlineExceeded => "it can't be reached in time",
            _ if is_local => "it can't be reached",
            _ => self.status.message(),
        };
        write!(formatter, "{}: {reason}", self.address)
    }
}

impl std::error::Error for CallError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.status.source()
    }
}

impl HandshakeClient {
    /// Queries a node for its identity.
    pub(crate) async fn identify(&self, address: &str) -> Result<IdentifiedNode, IdentifyError> {
        let mut challenge = [0; 32];
        random::fill(&mut challenge).map_err(IdentifyError::Challenge)?;
        let mut client = self.peers.unidentified_client(address)?;
        let metadata = self.token.prove(Claim::Identify { challenge: &challenge });
        let request = proto::IdentifyRequest { challenge: challenge.to_vec().into() };
        let call = client.identify(Request::from_parts(metadata, Extensions::new(), request));
        let response = with_timeout(call).await;
        let response = response.map_err(|status| CallError::new(address, explain(status)))?;
        let (metadata, response, _) = response.into_parts();
        let ignored = metadata.get(IGNORED_CLUSTERS).and_then(|value| value.to_str().ok());
        let build_version = metadata.get(BUILD_VERSION).and_then(|value| value.to_str().ok());
        let claim = Claim::Identified { challenge: &challenge, node_id: response.node_id };
        if !self.token.verify(claim, &metadata) {
            return Err(IdentifyError::WrongToken { address: address.to_owned() });
        }
        let incomplete = || IdentifyError::Incomplete { address: address.to_owned() };
        let member = response.member.ok_or_else(incomplete)?;
        let versions = response.versions.map(versions_from_wire).ok_or_else(incomplete)?;
        let members = response.members.into_iter().map(|member| (member.node_id, member.into()));
        Ok(IdentifiedNode {
            address: address.to_owned(),
            node_id: response.node_id,
            boot_id: response.boot_id,
            cluster_id: response.cluster_id.as_ref().try_into().ok(),
            versions,
            is_fips: build_version.is_some_and(is_fips_build),
            member: member.into(),
            members: members.collect(),
            ignored_clusters: ShortClusterId::parse_list(ignored.unwrap_or_default()),
        })
    }

    /// Requests that a node persist the cluster ID. Returns the cluster that the node belongs to.
    pub(crate) async fn adopt(
        &self,
        address: &str,
        node_id: u64,
        cluster_id: [u8; 16],
    ) -> Result<[u8; 16], Status> {
        let mut client = self.peers.unidentified_client(address)?;
        let metadata = self.token.prove(Claim::Adopt { cluster_id: &cluster_id, node_id });
        let request = proto::AdoptRequest { cluster_id: cluster_id.to_vec().into(), node_id };
        let call = client.adopt(Request::from_parts(metadata, Extensions::new(), request));
        let response = with_timeout(call).await?.into_inner();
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
        let mut client = self.peers.unidentified_client(address)?;
        let metadata = self.token.prove(Claim::Join {
            cluster_id: &cluster_id,
            node_id: member.node_id,
            peer_address: &member.peer_address,
        });
        let request = proto::JoinRequest {
            cluster_id: cluster_id.to_vec().into(),
            member: Some(member),
            boot_id,
        };
        let call = client.join(Request::from_parts(metadata, Extensions::new(), request));
        match tokio::time::timeout(QUERY_TIMEOUT * 4, call).await {
            Ok(response) => response.map(tonic::Response::into_inner),
            Err(_) => Err(Status::deadline_exceeded("request timed out")),
        }
    }
}

/// A build before 0.1.2 takes this build's proof for that of another token.
fn explain(status: Status) -> Status {
    if status.code() != Code::PermissionDenied {
        return status;
    }
    let message = status.message();
    Status::permission_denied(format!(
        "{message}; if that node runs a release before 0.1.2, {REMEDY}"
    ))
}

async fn with_timeout<T>(
    call: impl Future<Output = Result<tonic::Response<T>, Status>>,
) -> Result<tonic::Response<T>, Status> {
    match tokio::time::timeout(QUERY_TIMEOUT, call).await {
        Ok(response) => response,
        Err(_) => Err(Status::deadline_exceeded("request timed out")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use peat_gateway_host::causes::chain;

    #[test]
    fn failed_call_is_rendered_with_its_address_and_each_cause_once() {
        let render = |status| chain(&IdentifyError::from(CallError::new("a:1", status)));
        assert_eq!(render(Status::permission_denied("wrong token")), "a:1: wrong token");
        assert_eq!(render(Status::deadline_exceeded("late")), "a:1: it can't be reached in time");
        let local = Status::from_error(Box::new(std::io::Error::other("connection refused")));
        assert_eq!(render(local), "a:1: it can't be reached: connection refused");
    }
}
