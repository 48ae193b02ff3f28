//! Serves the calls between nodes that aren't part of Raft.

use std::sync::Arc;

use peat_gateway_proto::cluster as proto;
use peat_gateway_proto::cluster::cluster_server::Cluster;
use tonic::{Request, Response, Status, Streaming};

use super::proposals::{self, ProposalResponses};
use super::read_index::{self, ResponseStream};
use crate::blocking::blocking;
use crate::build_version::build_version;
use crate::evidence::ShortClusterId;
use crate::node::handshake::{BUILD_VERSION, IGNORED_CLUSTERS};
use crate::node::membership::message;
use crate::node::monitor::{clock, consistency};
use crate::node::other_clusters::{check_may_create, consent, describe_wait};
use crate::node::parts::Parts;
use crate::node::write::streams::ProposalStreams;
use crate::node::{raise, status};
use crate::raft::Member;
use crate::transport::admission::{Admission, out_of_service};
use crate::transport::peer_acks::ack_to_stored;
use crate::transport::token::{Claim, TokenKey};
use crate::wire::stored::member_to_stored;
use crate::wire::versions::versions_to_wire;
use peat_gateway_host::causes::chain;

/// Handles non-Raft RPCs from other nodes.
pub(crate) struct ClusterService {
    pub(crate) parts: Arc<Parts>,
    pub(crate) admission: Admission,
    pub(crate) token: TokenKey,
    pub(crate) proposals: ProposalStreams,
}

#[tonic::async_trait]
impl Cluster for ClusterService {
    async fn identify(
        &self,
        request: Request<proto::IdentifyRequest>,
    ) -> Result<Response<proto::IdentifyResponse>, Status> {
        let (metadata, _, request) = request.into_parts();
        let challenge = request.challenge.as_ref();
        if !self.token.verify(Claim::Identify { challenge }, &metadata) {
            return Err(wrong_token());
        }
        let identity = &self.parts.core.identity;
        let member = &self.parts.core.member;
        let metadata =
            self.token.prove(Claim::Identified { challenge, node_id: identity.node_id() });
        let mut response = Response::new(proto::IdentifyResponse {
            node_id: identity.node_id(),
            cluster_id: identity.cluster_id().map(|id| id.to_vec().into()).unwrap_or_default(),
            member: Some(member_to_stored(identity.node_id(), member)),
            versions: Some(versions_to_wire(status::own_versions(&self.parts.core))),
            members: self
                .parts
                .core
                .membership()
                .nodes()
                .map(|(node_id, member)| {
                    // Members that have moved learn of each other through a member that knows both.
                    let routes = self.parts.core.peers.routes();
                    let peer_address = routes.address_of(*node_id, &member.peer_address);
                    member_to_stored(*node_id, &Member { peer_address, ..member.clone() })
                })
                .collect(),
            boot_id: self.parts.core.boot_id,
        });
        *response.metadata_mut() = metadata;
        response
            .metadata_mut()
            .insert(BUILD_VERSION, build_version().parse().expect("a version is ASCII"));
        let ignored = ShortClusterId::list(&consent::shared(&self.parts.core)).parse();
        response.metadata_mut().insert(IGNORED_CLUSTERS, ignored.expect("IDs are ASCII"));
        Ok(response)
    }

    async fn adopt(
        &self,
        request: Request<proto::AdoptRequest>,
    ) -> Result<Response<proto::AdoptResponse>, Status> {
        let (metadata, _, request) = request.into_parts();
        let claim = Claim::Adopt { cluster_id: &request.cluster_id, node_id: request.node_id };
        if !self.token.verify(claim, &metadata) {
            return Err(wrong_token());
        }
        let identity = self.parts.core.identity.clone();
        if request.node_id != identity.node_id() {
            return Err(Status::failed_precondition("the request is for another node"));
        }
        let cluster_id = <[u8; 16]>::try_from(request.cluster_id.as_ref())
            .map_err(|_| Status::invalid_argument("a cluster ID must be 16 bytes"))?;
        // Only one of the initial members may have the evidence, so each one checks its own.
        let core = &self.parts.core;
        if core.other_clusters.is_initial_member
            && core.cluster_id().is_none()
            && let Err(missing) = check_may_create(core, false)
        {
            return Err(Status::failed_precondition(format!(
                "its {}",
                describe_wait(core, missing)
            )));
        }
        let store = self.parts.core.store.clone();
        let bound_to = blocking(move || identity.adopt(&store, cluster_id))
            .await
            .map_err(|error| Status::internal(error.to_string()))?
            .map_err(|error| Status::internal(chain(&error)))?;
        Ok(Response::new(proto::AdoptResponse {
            adopted: bound_to == cluster_id,
            cluster_id: bound_to.to_vec().into(),
        }))
    }

    type ProposeStream = ProposalResponses;

    async fn propose(
        &self,
        request: Request<Streaming<proto::ProposeRequest>>,
    ) -> Result<Response<Self::ProposeStream>, Status> {
        self.admission.check(request.metadata())?;
        proposals::serve(&self.proposals, &self.parts, request.into_inner()).map(Response::new)
    }

    type ReadIndexesStream = ResponseStream<proto::ReadAnswer>;

    async fn read_indexes(
        &self,
        request: Request<Streaming<proto::ReadQuestion>>,
    ) -> Result<Response<Self::ReadIndexesStream>, Status> {
        let from = self.admission.check(request.metadata())?;
        let responses = read_index::read_indexes(self.parts.clone(), from, request.into_inner());
        Ok(Response::new(responses))
    }

    type ConfirmStream = ResponseStream<proto::ConfirmAnswer>;

    async fn confirm(
        &self,
        request: Request<Streaming<proto::ConfirmQuestion>>,
    ) -> Result<Response<Self::ConfirmStream>, Status> {
        self.admission.check(request.metadata())?;
        Ok(Response::new(read_index::confirm(self.parts.clone(), request.into_inner())))
    }

    async fn status(
        &self,
        request: Request<proto::StatusRequest>,
    ) -> Result<Response<proto::StatusResponse>, Status> {
        self.admission.check(request.metadata())?;
        let mut status =
            status::to_wire(status::local_status(&self.parts.core), self.parts.core.leader());
        status::add_membership(&self.parts.core, &mut status);
        Ok(clock::respond(&self.parts.core, request.metadata(), status))
    }

    async fn raise_version(
        &self,
        request: Request<proto::RaiseVersionRequest>,
    ) -> Result<Response<proto::RaiseVersionResponse>, Status> {
        self.admission.check(request.metadata())?;
        Ok(Response::new(
            raise::handle_raise_request(self.parts.upgrader(), request.into_inner()).await,
        ))
    }

    async fn change_membership(
        &self,
        request: Request<proto::MembershipRequest>,
    ) -> Result<Response<proto::MembershipResponse>, Status> {
        let from = self.admission.check(request.metadata())?;
        let response =
            self.parts.membership_router().change_members_locally(request.into_inner(), from).await;
        response.map(Response::new).map_err(Status::invalid_argument)
    }

    async fn join(
        &self,
        request: Request<proto::JoinRequest>,
    ) -> Result<Response<proto::MembershipResponse>, Status> {
        let source = request.remote_addr().map(|address| address.ip().to_canonical().to_string());
        let (metadata, _, request) = request.into_parts();
        let joining = message::announcement_from_wire(request.member, request.boot_id)
            .map_err(Status::invalid_argument)?;
        let claim = Claim::Join {
            cluster_id: &request.cluster_id,
            node_id: joining.node_id,
            peer_address: &joining.member.peer_address,
        };
        if !self.token.verify(claim, &metadata) {
            return Err(wrong_token());
        }
        let own = self.parts.core.cluster_id().map(|id| id.to_vec()).unwrap_or_default();
        if own != request.cluster_id.as_ref() {
            return Err(Status::failed_precondition("this node belongs to another cluster"));
        }
        Ok(Response::new(
            self.parts.membership_router().handle_join(joining, source.unwrap_or_default()).await,
        ))
    }

    async fn promised(
        &self,
        request: Request<proto::PromisedRequest>,
    ) -> Result<Response<proto::PromisedResponse>, Status> {
        let from = self.admission.check(request.metadata())?;
        let ack = self.parts.peer_acks.of(from);
        let ack = ack.map(|ack| ack_to_stored(from, &ack));
        Ok(Response::new(proto::PromisedResponse { promise: ack }))
    }

    async fn ask_local(
        &self,
        request: Request<proto::AskLocalRequest>,
    ) -> Result<Response<proto::AskLocalResponse>, Status> {
        self.admission.check(request.metadata())?;
        let response = self.parts.peer_queries.respond(request.into_inner().question).await?;
        Ok(Response::new(proto::AskLocalResponse { answer: response }))
    }

    async fn state_hashes(
        &self,
        request: Request<proto::StateHashesRequest>,
    ) -> Result<Response<proto::StateHashesResponse>, Status> {
        self.admission.check(request.metadata())?;
        if let Some(reason) = self.parts.core.corruption() {
            // A corrupt node's hashes would count against healthy nodes.
            return Err(out_of_service(&reason));
        }
        Ok(Response::new(consistency::hashes_to_wire(self.parts.core.store.state_hashes())))
    }
}

fn wrong_token() -> Status {
    Status::permission_denied("the cluster tokens of the two nodes differ")
}
