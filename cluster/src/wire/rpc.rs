//! Raft RPCs as `cluster.v1` messages.

use openraft::raft::{
    AppendEntriesRequest, AppendError, AppendResult, TransferLeaderRequest, VoteRequest,
    VoteResponse,
};
use peat_gateway_proto::cluster as proto;

use super::entry;
use super::stored::{
    InvalidMessage, log_id_from_stored, log_id_to_stored, vote_from_stored, vote_to_stored,
};
use crate::raft::{LogId, TypeConfig, Vote};

type StoredLogId = peat_gateway_proto::stored::LogId;
type StoredVote = peat_gateway_proto::stored::Vote;

/// Encodes an append.
pub(crate) fn append_to_wire(request: &AppendEntriesRequest<TypeConfig>) -> proto::AppendRequest {
    proto::AppendRequest {
        vote: Some(vote_to_stored(&request.vote)),
        previous: position_to_wire(&request.prev_log_id),
        entries: request.entries.iter().map(entry::encode).collect(),
        committed: position_to_wire(&request.leader_commit),
    }
}

/// Decodes an append.
///
/// # Errors
/// The vote is missing, or an entry is corrupt or newer than this build.
pub(crate) fn append_from_wire(
    request: &proto::AppendRequest,
) -> Result<AppendEntriesRequest<TypeConfig>, InvalidMessage> {
    let entries = request
        .entries
        .iter()
        .map(|bytes| entry::decode(bytes).map_err(|error| InvalidMessage(error.to_string())))
        .collect::<Result<_, _>>()?;
    Ok(AppendEntriesRequest {
        vote: required_vote(request.vote.as_ref())?,
        prev_log_id: position_from_wire(request.previous.as_ref()),
        entries,
        leader_commit: position_from_wire(request.committed.as_ref()),
    })
}

/// Encodes an append response.
pub(crate) fn append_result_to_wire(result: &AppendResult<TypeConfig>) -> proto::AppendResponse {
    use proto::append_response::Result as Wire;
    let wire = match result {
        Ok(matching) => Wire::Accepted(proto::Accepted { matching: position_to_wire(matching) }),
        Err(AppendError::Conflict { log_id: expected, .. }) => {
            Wire::Conflict(proto::Conflict { expected: Some(log_id_to_stored(expected)) })
        }
        Err(AppendError::HigherVote(vote)) => Wire::HigherVote(vote_to_stored(vote)),
    };
    proto::AppendResponse { result: Some(wire) }
}

/// Decodes an append response.
///
/// # Errors
/// The response has no result that this build knows.
pub(crate) fn append_result_from_wire(
    response: &proto::AppendResponse,
) -> Result<AppendResult<TypeConfig>, InvalidMessage> {
    use proto::append_response::Result as Wire;
    match &response.result {
        Some(Wire::Accepted(accepted)) => Ok(Ok(position_from_wire(accepted.matching.as_ref()))),
        Some(Wire::Conflict(conflict)) => {
            let expected = conflict.expected.as_ref().map(log_id_from_stored);
            let expected = expected.ok_or_else(|| missing("the conflicting position"))?;
            // Without a hint, the leader finds the common entry by bisection.
            Ok(Err(AppendError::Conflict { log_id: expected, hint: None }))
        }
        Some(Wire::HigherVote(vote)) => Ok(Err(AppendError::HigherVote(vote_from_stored(vote)))),
        None => Err(missing("the result of an append")),
    }
}

/// Encodes a vote request.
pub(crate) fn vote_request_to_wire(request: &VoteRequest<TypeConfig>) -> proto::VoteRequest {
    proto::VoteRequest {
        vote: Some(vote_to_stored(&request.vote)),
        last_log: position_to_wire(&request.last_log_id),
        leadership_transfer: request.leadership_transfer_from.is_some(),
    }
}

/// Decodes a vote request for a node whose own vote is `own`.
///
/// # Errors
/// The vote is missing.
pub(crate) fn vote_request_from_wire(
    request: &proto::VoteRequest,
    own: Option<Vote>,
) -> Result<VoteRequest<TypeConfig>, InvalidMessage> {
    let vote = required_vote(request.vote.as_ref())?;
    let mut decoded = VoteRequest::new(vote, position_from_wire(request.last_log.as_ref()));
    // A transfer overrides only the lease of the leader that requested it. The message doesn't have to name that
    // leader: its successor campaigns in the next term, and a term has one leader.
    let precedes = |own: &Vote| own.committed && own.leader_id.term + 1 == vote.leader_id.term;
    decoded.leadership_transfer_from =
        own.filter(|own| request.leadership_transfer && precedes(own));
    Ok(decoded)
}

/// Encodes a vote response.
pub(crate) fn vote_response_to_wire(response: &VoteResponse<TypeConfig>) -> proto::VoteResponse {
    proto::VoteResponse {
        vote: Some(vote_to_stored(&response.vote)),
        granted: response.vote_granted,
        last_log: position_to_wire(&response.last_log_id),
    }
}

/// Decodes a vote response.
///
/// # Errors
/// The vote is missing.
pub(crate) fn vote_response_from_wire(
    response: &proto::VoteResponse,
) -> Result<VoteResponse<TypeConfig>, InvalidMessage> {
    let vote = required_vote(response.vote.as_ref())?;
    let last_log = position_from_wire(response.last_log.as_ref());
    Ok(VoteResponse::new(vote, last_log, response.granted))
}

/// Encodes a request to transfer leadership.
pub(crate) fn transfer_to_wire(
    request: &TransferLeaderRequest<TypeConfig>,
) -> proto::TransferLeaderRequest {
    proto::TransferLeaderRequest {
        from_leader: Some(vote_to_stored(request.from_leader())),
        to_node_id: *request.to_node_id(),
        last_log: request.last_log_id().map(log_id_to_stored),
    }
}

/// Decodes a request to transfer leadership.
///
/// # Errors
/// The leader's vote is missing.
pub(crate) fn transfer_from_wire(
    request: &proto::TransferLeaderRequest,
) -> Result<TransferLeaderRequest<TypeConfig>, InvalidMessage> {
    let from = required_vote(request.from_leader.as_ref())?;
    let last_log = position_from_wire(request.last_log.as_ref());
    Ok(TransferLeaderRequest::new(from, request.to_node_id, last_log))
}

/// Decodes a required vote field.
///
/// # Errors
/// The message has no vote.
pub(crate) fn required_vote(vote: Option<&StoredVote>) -> Result<Vote, InvalidMessage> {
    vote.map(vote_from_stored).ok_or_else(|| missing("the vote"))
}

fn position_to_wire(position: &Option<LogId>) -> Option<StoredLogId> {
    position.as_ref().map(log_id_to_stored)
}

fn position_from_wire(position: Option<&StoredLogId>) -> Option<LogId> {
    position.map(log_id_from_stored)
}

fn missing(what: &str) -> InvalidMessage {
    InvalidMessage(format!("the message is missing {what}"))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use openraft::EntryPayload;
    use openraft::raft::{AppendEntriesRequest, AppendError, VoteRequest, VoteResponse};

    use super::*;
    use crate::raft::{Entry, LogCommand};
    use crate::wire::stored::log_id;

    fn vote(term: u64) -> Vote {
        vote_from_stored(&StoredVote { term, node_id: 9, committed: true })
    }

    #[test]
    fn append_keeps_its_entries_and_positions() {
        let command = LogCommand { time_ms: 5, envelope: Bytes::from_static(b"envelope") };
        let entries = vec![
            Entry { log_id: log_id(3, 8), payload: EntryPayload::Blank },
            Entry { log_id: log_id(3, 9), payload: EntryPayload::Normal(command) },
        ];
        let request = AppendEntriesRequest {
            vote: vote(3),
            prev_log_id: Some(log_id(2, 7)),
            entries,
            leader_commit: Some(log_id(2, 6)),
        };
        let back = append_from_wire(&append_to_wire(&request)).expect("decoded");
        assert_eq!(back.vote, request.vote);
        assert_eq!(back.entries, request.entries);
        assert_eq!(back.leader_commit, request.leader_commit);
        assert_eq!(
            (back.prev_log_id, back.last_log_id()),
            (Some(log_id(2, 7)), Some(log_id(3, 9)))
        );
    }

    #[test]
    fn append_responses_survive_the_round_trip() {
        let responses: [AppendResult<TypeConfig>; 4] = [
            Ok(None),
            Ok(Some(log_id(1, 2))),
            Err(AppendError::Conflict { log_id: log_id(1, 2), hint: None }),
            Err(AppendError::HigherVote(vote(4))),
        ];
        for response in responses {
            let back = append_result_from_wire(&append_result_to_wire(&response));
            assert_eq!(back.expect("decoded"), response);
        }
    }

    #[test]
    fn votes_survive_the_round_trip() {
        let mut request = VoteRequest::new(vote(4), Some(log_id(3, 9)));
        request.leadership_transfer_from = Some(Vote::new_committed(3, 1));
        let back = vote_request_from_wire(
            &vote_request_to_wire(&request),
            request.leadership_transfer_from,
        );
        assert_eq!(back.expect("decoded"), request);
        let response = VoteResponse::new(vote(4), None, true);
        let back = vote_response_from_wire(&vote_response_to_wire(&response));
        assert_eq!(back.expect("decoded"), response);
        let transfer = TransferLeaderRequest::new(vote(4), 7, Some(log_id(3, 9)));
        let back = transfer_from_wire(&transfer_to_wire(&transfer));
        assert_eq!(back.expect("decoded"), transfer);
    }

    #[test]
    fn transfer_overrides_only_the_lease_of_the_preceding_term() {
        let mut wire = vote_request_to_wire(&VoteRequest::new(Vote::new(4, 2), None));
        for (is_transfer, term) in [(false, 3), (true, 2), (true, 4)] {
            wire.leadership_transfer = is_transfer;
            let decoded = vote_request_from_wire(&wire, Some(Vote::new_committed(term, 1)));
            assert_eq!(decoded.expect("decoded").leadership_transfer_from, None);
        }
    }

    #[test]
    fn empty_messages_are_rejected() {
        assert!(append_from_wire(&proto::AppendRequest::default()).is_err());
        assert!(append_result_from_wire(&proto::AppendResponse::default()).is_err());
        assert!(vote_request_from_wire(&proto::VoteRequest::default(), None).is_err());
        assert!(vote_response_from_wire(&proto::VoteResponse::default()).is_err());
        assert!(transfer_from_wire(&proto::TransferLeaderRequest::default()).is_err());
        let corrupt = proto::AppendRequest {
            vote: Some(vote_to_stored(&vote(1))),
            entries: vec![Bytes::from_static(b"no entry")],
            ..Default::default()
        };
        assert!(append_from_wire(&corrupt).is_err());
    }
}
