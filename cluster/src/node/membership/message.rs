//! Wire encoding of membership requests and responses.

use std::time::Duration;

use peat_gateway_proto::cluster as proto;
use peat_gateway_proto::cluster::membership_request::Order as Wire;
use peat_gateway_state::ids::NodeId;
use peat_gateway_state::{Actor, codec};

use super::request::{Announcement, ChangeResult, Operation, Request};
use crate::membership::{MembershipChanged, MembershipCommand};
use crate::wire::stored::member_to_stored;

pub(super) fn to_wire(request: &Request, timeout: Duration) -> proto::MembershipRequest {
    let operation = match &request.operation {
        Operation::Operator(MembershipCommand::Add { peer_address, learner_only }) => {
            Wire::Add(proto::AddMember {
                peer_address: peer_address.clone(),
                learner_only: *learner_only,
            })
        }
        Operation::Operator(MembershipCommand::Promote { node, replaces }) => {
            Wire::Promote(proto::PromoteMember {
                node_id: node.0,
                replaces: replaces.map_or(0, |node| node.0),
            })
        }
        Operation::Operator(MembershipCommand::Remove { node, forced }) => {
            Wire::Remove(proto::RemoveMember { node_id: node.0, forced: forced.clone() })
        }
        Operation::Operator(MembershipCommand::Transfer { to }) => {
            Wire::Transfer(proto::TransferLeadership { node_id: to.map_or(0, |node| node.0) })
        }
        Operation::Join(node) => Wire::Join(proto::JoinMember {
            member: Some(member_to_stored(node.node_id, &node.member)),
            boot_id: node.boot_id,
        }),
        Operation::Announce(node) => Wire::Announce(proto::AnnounceMember {
            member: Some(member_to_stored(node.node_id, &node.member)),
            boot_id: node.boot_id,
        }),
    };
    proto::MembershipRequest {
        principal: request.actor.principal.clone(),
        source: request.actor.source.clone(),
        request_id: request.actor.request_id.clone(),
        method: request.actor.method.clone(),
        expected_membership: request.expected,
        timeout_ms: timeout.as_millis() as u64,
        order: Some(operation),
    }
}

pub(super) fn from_wire(message: proto::MembershipRequest) -> Result<Request, String> {
    let node = |id: u64| (id != 0).then_some(NodeId(id));
    let operation = match message.order.ok_or("the request type is unknown to this build")? {
        Wire::Add(add) => Operation::Operator(MembershipCommand::Add {
            peer_address: add.peer_address,
            learner_only: add.learner_only,
        }),
        Wire::Promote(promote) => Operation::Operator(MembershipCommand::Promote {
            node: NodeId(promote.node_id),
            replaces: node(promote.replaces),
        }),
        Wire::Remove(remove) => Operation::Operator(MembershipCommand::Remove {
            node: NodeId(remove.node_id),
            forced: remove.forced,
        }),
        Wire::Transfer(transfer) => {
            Operation::Operator(MembershipCommand::Transfer { to: node(transfer.node_id) })
        }
        Wire::Join(join) => Operation::Join(announcement_from_wire(join.member, join.boot_id)?),
        Wire::Announce(node) => {
            Operation::Announce(announcement_from_wire(node.member, node.boot_id)?)
        }
    };
    Ok(Request {
        operation,
        actor: Actor {
            principal: message.principal,
            source: message.source,
            request_id: message.request_id,
            method: message.method,
        },
        expected: message.expected_membership,
    })
}

pub(crate) fn announcement_from_wire(
    member: Option<peat_gateway_proto::stored::Member>,
    boot_id: u64,
) -> Result<Announcement, String> {
    let member = member.ok_or("the message has no member")?;
    Ok(Announcement { node_id: member.node_id, member: member.into(), boot_id })
}

pub(super) fn result_to_wire(result: ChangeResult) -> proto::MembershipResponse {
    use proto::membership_response::Result as Wire;
    let result = match result {
        ChangeResult::Changed(changed) => Wire::Changed(proto::MembershipChanged {
            membership_index: changed.membership,
            node_id: changed.node.0,
            index: changed.index,
        }),
        ChangeResult::NotLeader(leader) => {
            Wire::NotLeader(proto::NotLeader { leader: leader.unwrap_or_default() })
        }
        ChangeResult::Rejected(rejection) => Wire::Refused(codec::encode(&rejection).into()),
        ChangeResult::Nothing(reason) => Wire::Unavailable(reason),
        ChangeResult::Unknown(reason) => Wire::Unknown(reason),
    };
    proto::MembershipResponse { result: Some(result) }
}

pub(crate) fn result_from_wire(response: proto::MembershipResponse) -> ChangeResult {
    use proto::membership_response::Result as Wire;
    match response.result {
        Some(Wire::Changed(changed)) => ChangeResult::Changed(MembershipChanged {
            membership: changed.membership_index,
            node: NodeId(changed.node_id),
            index: changed.index,
        }),
        Some(Wire::NotLeader(other)) => {
            ChangeResult::NotLeader((other.leader != 0).then_some(other.leader))
        }
        Some(Wire::Refused(bytes)) => match codec::decode_exact(&bytes) {
            Ok(rejection) => ChangeResult::Rejected(rejection),
            Err(error) => {
                ChangeResult::Unknown(format!("could not read the leader's response: {error}"))
            }
        },
        Some(Wire::Unavailable(reason)) => ChangeResult::Nothing(reason),
        Some(Wire::Unknown(reason)) => ChangeResult::Unknown(reason),
        None => ChangeResult::Unknown("the leader's response is empty".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn preconditions_and_reasons_survive_a_round_trip() {
        for (forced, expected) in
            [(None, None), (Some(String::new()), Some(0)), (Some("lost".to_owned()), Some(7))]
        {
            let operation =
                Operation::Operator(MembershipCommand::Remove { node: NodeId(3), forced });
            let actor = Actor {
                principal: "a".into(),
                source: "b".into(),
                request_id: "c".into(),
                method: Some("oidc".into()),
            };
            let request = Request { operation, actor, expected };
            let arrived = from_wire(to_wire(&request, Duration::ZERO)).expect("it can be read");
            assert_eq!(arrived.actor, request.actor);
            assert_eq!(
                (arrived.operation, arrived.expected),
                (request.operation, request.expected)
            );
        }
    }
}
