//! Serves the calls between nodes that aren't part of Raft.

use std::sync::Arc;

use peat_gateway_proto::cluster as proto;
use peat_gateway_proto::cluster::cluster_server::Cluster;
use tonic::{Request, Response, Status, Streaming};

use super::proposals::{self, ProposalAnswers};
use super::read_index::{self, Answers};
use crate::blocking::blocking;
use crate::node::membership::message;
use crate::node::parts::Parts;
use crate::node::watching::consistency;
use crate::node::write::streams::ProposalStreams;
use crate::node::{raise, status};
use crate::transport::admission::{Admission, out_of_service};
use crate::transport::peer_acks::promise_to_stored;
use crate::transport::token::{TokenKey, proves};
use crate::wire::stored::member_to_stored;
use crate::wire::versions::versions_to_wire;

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
        let asked = request.into_inner();
        if !proves(&self.token.identify(&asked.challenge), &asked.token_proof) {
            return Err(wrong_token());
        }
        let identity = &self.parts.core.identity;
        let member = &self.parts.core.member;
        let proof = self.token.identified(&asked.challenge, identity.node_id());
        Ok(Response::new(proto::IdentifyResponse {
            node_id: identity.node_id(),
            cluster_id: identity.cluster_id().map(|id| id.to_vec().into()).unwrap_or_default(),
            member: Some(member_to_stored(identity.node_id(), member)),
            token_proof: proof.as_bytes().to_vec().into(),
            versions: Some(versions_to_wire(status::own_versions(&self.parts.core))),
            members: self
                .parts
                .core
                .membership()
                .nodes()
                .map(|(node_id, member)| member_to_stored(*node_id, member))
                .collect(),
            boot_id: self.parts.core.boot_id,
        }))
    }

    async fn adopt(
        &self,
        request: Request<proto::AdoptRequest>,
    ) -> Result<Response<proto::AdoptResponse>, Status> {
        let asked = request.into_inner();
        if !proves(&self.token.adopt(&asked.cluster_id, asked.node_id), &asked.token_proof) {
            return Err(wrong_token());
        }
        let identity = self.parts.core.identity.clone();
        if asked.node_id != identity.node_id() {
            return Err(Status::failed_precondition("the request is for another node"));
        }
        let cluster_id = <[u8; 16]>::try_from(asked.cluster_id.as_ref())
            .map_err(|_| Status::invalid_argument("a cluster ID must be 16 bytes"))?;
        let store = self.parts.core.store.clone();
        let belongs_to = blocking(move || identity.adopt(&store, cluster_id))
            .await
            .map_err(|error| Status::internal(error.to_string()))?
            .map_err(Status::internal)?;
        Ok(Response::new(proto::AdoptResponse {
            adopted: belongs_to == cluster_id,
            cluster_id: belongs_to.to_vec().into(),
        }))
    }

    type ProposeStream = ProposalAnswers;

    async fn propose(
        &self,
        request: Request<Streaming<proto::ProposeRequest>>,
    ) -> Result<Response<Self::ProposeStream>, Status> {
        self.admission.check(request.metadata())?;
        proposals::serve(&self.proposals, &self.parts, request.into_inner()).map(Response::new)
    }

    type ReadIndexesStream = Answers<proto::ReadAnswer>;

    async fn read_indexes(
        &self,
        request: Request<Streaming<proto::ReadQuestion>>,
    ) -> Result<Response<Self::ReadIndexesStream>, Status> {
        let from = self.admission.check(request.metadata())?;
        let answers = read_index::read_indexes(self.parts.clone(), from, request.into_inner());
        Ok(Response::new(answers))
    }

    type ConfirmStream = Answers<proto::ConfirmAnswer>;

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
        status::tell_membership(&self.parts.core, &mut status);
        status.clock_ms = self.parts.core.clocks.now_ms();
        Ok(Response::new(status))
    }

    async fn raise_version(
        &self,
        request: Request<proto::RaiseVersionRequest>,
    ) -> Result<Response<proto::RaiseVersionResponse>, Status> {
        self.admission.check(request.metadata())?;
        Ok(Response::new(raise::answer_raise(self.parts.raiser(), request.into_inner()).await))
    }

    async fn change_membership(
        &self,
        request: Request<proto::MembershipRequest>,
    ) -> Result<Response<proto::MembershipResponse>, Status> {
        let from = self.admission.check(request.metadata())?;
        let answer = self.parts.orders().change_members_here(request.into_inner(), from).await;
        answer.map(Response::new).map_err(Status::invalid_argument)
    }

    async fn join(
        &self,
        request: Request<proto::JoinRequest>,
    ) -> Result<Response<proto::MembershipResponse>, Status> {
        let source = request.remote_addr().map(|address| address.ip().to_string());
        let asked = request.into_inner();
        let joins =
            message::announced(asked.member, asked.boot_id).map_err(Status::invalid_argument)?;
        let address = &joins.member.peer_address;
        if !proves(&self.token.join(&asked.cluster_id, joins.node_id, address), &asked.token_proof)
        {
            return Err(wrong_token());
        }
        let own = self.parts.core.cluster_id().map(|id| id.to_vec()).unwrap_or_default();
        if own != asked.cluster_id.as_ref() {
            return Err(Status::failed_precondition("this node belongs to another cluster"));
        }
        Ok(Response::new(self.parts.orders().join_here(joins, source.unwrap_or_default()).await))
    }

    async fn promised(
        &self,
        request: Request<proto::PromisedRequest>,
    ) -> Result<Response<proto::PromisedResponse>, Status> {
        let from = self.admission.check(request.metadata())?;
        let promise = self.parts.promises.of(from);
        let promise = promise.map(|promise| promise_to_stored(from, &promise));
        Ok(Response::new(proto::PromisedResponse { promise }))
    }

    async fn ask_local(
        &self,
        request: Request<proto::AskLocalRequest>,
    ) -> Result<Response<proto::AskLocalResponse>, Status> {
        self.admission.check(request.metadata())?;
        let answer = self.parts.surveys.respond(request.into_inner().question).await?;
        Ok(Response::new(proto::AskLocalResponse { answer }))
    }

    async fn state_hashes(
        &self,
        request: Request<proto::StateHashesRequest>,
    ) -> Result<Response<proto::StateHashesResponse>, Status> {
        self.admission.check(request.metadata())?;
        if let Some(reason) = self.parts.core.damaged() {
            // A corrupt node's hashes would count against healthy nodes.
            return Err(out_of_service(&reason));
        }
        Ok(Response::new(consistency::answer(self.parts.core.store.state_hashes())))
    }
}

fn wrong_token() -> Status {
    Status::permission_denied("the cluster tokens of the two nodes differ")
}
