//! Records the results of proposals in their trace spans.

use openraft::raft::ClientWriteResult;
use peat_gateway_host::trace::{self as trace, Span, SpanKind};

use super::attempt::Attempt;
use crate::raft::TypeConfig;

/// Ends the span of an attempt on the leader, or of its forwarding.
pub(crate) fn end_attempt(mut span: Span, attempt: &Attempt) {
    match attempt {
        Attempt::Decided(committed) => span.number("peat.raft.index", committed.index),
        Attempt::NotLeader(_) => span.fail("not_leader"),
        Attempt::NoSpace(_) => span.fail("no_space"),
        Attempt::Unavailable(_) => span.fail("unavailable"),
        Attempt::Unknown(_) => span.fail("unknown_outcome"),
    }
}

/// Ends a `raft.commit` span when its entry's batch began to be applied, and adds a span for that batch.
///
/// The state machine only reports its timing, so it needs no trace contexts.
pub(super) fn end_commit(mut commit: Span, result: Option<&ClientWriteResult<TypeConfig>>) {
    let response = match result {
        Some(Ok(response)) => response,
        Some(Err(_)) => return commit.fail("not_committed"),
        None => return commit.fail("unknown_outcome"),
    };
    let Some(parent) = trace::current() else { return };
    let Some(batch) = response.data.batch else { return };
    commit.number("peat.raft.index", response.log_id.index);
    commit.number("peat.raft.term", response.log_id.leader_id.term);
    commit.end_at(batch.started_at);
    let mut apply =
        Span::start("raft.apply", SpanKind::Internal, Some(parent), Some(batch.started_at));
    apply.number("peat.raft.index", response.log_id.index);
    apply.number("peat.raft.batch_entries", batch.entries as u64);
    apply.end_at(batch.ended_at);
}
