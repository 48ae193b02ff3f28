//! Queries all members for state that isn't replicated, such as their backups. This crate treats queries and
//! responses as opaque strings.

use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use futures_util::future::join_all;
use peat_gateway_proto::cluster as proto;
use peat_gateway_state::ids::NodeId;
use tonic::{Code, Status};

use super::core::Core;
use crate::blocking::blocking;

/// Handles [`crate::Handle::survey`] queries about this node.
pub trait Respondent: Send + Sync {
    /// Returns the response, or `None` for a query that this build doesn't know. May block.
    fn answer(&self, question: &str) -> Option<String>;
}

/// One member's response to a survey.
#[derive(Clone, Debug)]
pub struct MemberAnswer<T = String> {
    /// The member's ID.
    pub node_id: NodeId,
    /// The operator's name for the member.
    pub name: String,
    /// The response, or why there is none.
    pub answer: Result<T, String>,
}

/// Queries the members, and responds to queries about this node.
#[derive(Default)]
pub(crate) struct PeerQueries {
    respondent: OnceLock<Weak<dyn Respondent>>,
}

impl PeerQueries {
    pub(crate) fn respond_with(&self, respondent: &Arc<dyn Respondent>) {
        self.respondent.get_or_init(|| Arc::downgrade(respondent));
    }

    pub(crate) async fn ask_all(
        &self,
        core: &Core,
        question: &str,
        timeout: Duration,
    ) -> Vec<MemberAnswer> {
        let membership = core.membership();
        let asked = membership.nodes().map(|(node_id, member)| async move {
            let asking = self.ask_member(core, *node_id, &member.peer_address, question.to_owned());
            let answer = match tokio::time::timeout(timeout, asking).await {
                Ok(Err(status)) if status.code() == Code::Unimplemented => {
                    Err("the node's build is too old for this; upgrade it".to_owned())
                }
                Ok(answer) => answer.map_err(|status| status.message().to_owned()),
                Err(_) => Err(format!("no response within {} ms", timeout.as_millis())),
            };
            MemberAnswer { node_id: NodeId(*node_id), name: member.name.clone(), answer }
        });
        join_all(asked).await
    }

    async fn ask_member(
        &self,
        core: &Core,
        node_id: u64,
        address: &str,
        question: String,
    ) -> Result<String, Status> {
        if node_id == core.node_id().0 {
            return self.respond(question).await;
        }
        let peer = core.peers.peer(node_id, address);
        let mut client = peer.cluster()?;
        let request = peer.request(proto::AskLocalRequest { question })?;
        Ok(client.ask_local(request).await?.into_inner().answer)
    }

    /// Responds to a query about this node.
    pub(crate) async fn respond(&self, question: String) -> Result<String, Status> {
        let respondent = self.respondent.get().and_then(Weak::upgrade);
        let respondent =
            respondent.ok_or_else(|| Status::unavailable("the node is starting or stopping"))?;
        blocking(move || respondent.answer(&question))
            .await
            .map_err(|error| Status::internal(error.to_string()))?
            .ok_or_else(|| Status::unimplemented("unknown query"))
    }
}
