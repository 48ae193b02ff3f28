//! A sink's delivery progress and the reason for any stall. Any node can serve this from the replicated state.

use std::collections::BTreeSet;

use peat_gateway_api_types::{self as api_types, RepairView, SinkState};
use peat_gateway_cdc::attempt_log::FAILING_MS_MAX;
use peat_gateway_cdc::sink_warnings;
use peat_gateway_host::clock::unix_ms;
use peat_gateway_state::query::clock_gaps;
use peat_gateway_state::record::{Attempt, Cursor, DeadLetterState, HaltCause, Sink};
use peat_gateway_state::{ReadError, Reader, query};
use serde::Serialize;

use super::responses::Responses;
use super::{Sinks, existing_sink, sink_id};
use crate::access::{Operation, Resource, authorize};
use crate::{Call, Error, Reply, org_id};

const DEAD_LETTER_ADVICE: &str = "fix the destination; dead letters are retried automatically, at least once \
                                  an hour, unless a newer state has overtaken them; you can also redrive them \
                                  now or discard them";

/// A sink's delivery progress.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Progress {
    /// The acknowledged position.
    pub cursor: Cursor,
    /// The sequence number of the newest event in the organization's journal.
    pub head: u64,
    /// The number of unacknowledged events up to the head, including any that don't match the filter.
    pub lag: u64,
}

/// A sink's delivery state and backlog, as reported by the leader every two seconds.
#[derive(Clone, Debug, Serialize)]
pub struct SinkStatus {
    /// The sink's ID.
    pub sink_id: String,
    /// Whether the sink is delivering, or why it isn't.
    pub state: SinkState,
    /// Unix time in ms at which the sink entered this state; null for a pause from before cluster version 6.
    pub since: Option<u64>,
    /// The last response from a destination that is failing or rejecting events.
    pub reason: Option<String>,
    /// The HTTP status of the last failure, if there was one.
    pub status: Option<u16>,
    /// Why the gateway stopped the sink or dead-lettered events, and what to do.
    pub advice: Option<&'static str>,
    /// Unix time in ms of the next attempt, while the sink is waiting to retry.
    pub next_try_at: Option<u64>,
    /// Unix time in ms at which the sink will be disabled if retries keep failing.
    pub off_at: Option<u64>,
    /// Whether the sink is receiving current documents before it resumes from the journal.
    pub catching_up: bool,
    /// The number of events that the sink hasn't acknowledged, which may include events outside its
    /// filter.
    pub behind_events: u64,
    /// The age in seconds of the oldest unacknowledged event in the journal.
    pub behind_seconds: u64,
    /// The number of rejected events, plus the events queued after them. A successful redrive brings this
    /// to 0, even if the leader changes.
    pub dead_letters: u64,
    /// The number of dead letters that need an operator's decision.
    pub refused_letters: u64,
    /// The number of documents that have dead letters.
    pub documents_waiting: u64,
    /// Problems with the destination that put data at risk, but don't stop delivery.
    pub warnings: Vec<String>,
    /// The latest repairs of the destination, newest first.
    pub repairs: Vec<RepairView>,
}

impl From<SinkStatus> for api_types::SinkStatus {
    fn from(status: SinkStatus) -> Self {
        Self {
            sink_id: status.sink_id,
            state: status.state,
            since: status.since,
            reason: status.reason,
            status: status.status,
            advice: status.advice.map(str::to_owned),
            next_try_at: status.next_try_at,
            off_at: status.off_at,
            catching_up: status.catching_up,
            behind_events: status.behind_events,
            behind_seconds: status.behind_seconds,
            dead_letters: status.dead_letters,
            refused_letters: status.refused_letters,
            documents_waiting: status.documents_waiting,
            warnings: status.warnings,
            repairs: status.repairs,
        }
    }
}

impl Sinks {
    /// Returns a sink's delivery progress.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn progress(
        &self,
        call: &Call,
        org: &str,
        sink: &str,
    ) -> Result<Reply<Progress>, Error> {
        self.read_sink(call, org, sink, progress).await
    }

    /// Returns a sink's delivery status.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn status(&self, call: &Call, of: (&str, &str)) -> Result<Reply<SinkStatus>, Error> {
        let (org, sink) = of;
        let mut reply = self.read_sink(call, org, sink, status).await?;
        reply.value.reason.iter_mut().for_each(|reason| Responses::of(call, org).filter(reason));
        Ok(reply)
    }

    /// Returns a sink's most recent delivery attempts, oldest first.
    ///
    /// # Errors
    /// `not_found`.
    pub async fn list_attempts(
        &self,
        call: &Call,
        of: (&str, &str),
    ) -> Result<Reply<Vec<Attempt>>, Error> {
        let read = |reader: &dyn Reader, sink: &Sink| {
            Ok(query::sink_history(reader, &sink.org_id, &sink.sink_id)?.attempts)
        };
        let (org, sink) = of;
        let mut reply = self.read_sink(call, org, sink, read).await?;
        let responses = Responses::of(call, org);
        reply.value.iter_mut().for_each(|attempt| responses.filter(&mut attempt.answer));
        Ok(reply)
    }

    pub(super) async fn read_sink<T>(
        &self,
        call: &Call,
        org: &str,
        sink: &str,
        read: fn(&dyn Reader, &Sink) -> Result<T, ReadError>,
    ) -> Result<Reply<T>, Error> {
        authorize(&call.caller, Operation::ReadSink, Resource::Organization(org))?;
        let org = org_id(org)?;
        let sink = sink_id(sink)?;
        let snapshot = self.store.read(call).await?;
        let sink = existing_sink(&snapshot, &org, &sink)?;
        Ok(Reply { value: read(snapshot.reader(), &sink)?, index: snapshot.index() })
    }
}

fn progress(reader: &dyn Reader, sink: &Sink) -> Result<Progress, ReadError> {
    let cursor = query::cursor(reader, &sink.org_id, &sink.sink_id)?.unwrap_or_default();
    let head = query::journal_bounds(reader, &sink.org_id)?.last;
    Ok(Progress { lag: query::cursor_lag(reader, &sink.org_id, &cursor)?, cursor, head })
}

fn status(reader: &dyn Reader, sink: &Sink) -> Result<SinkStatus, ReadError> {
    let Sink { org_id, sink_id, .. } = sink;
    let Progress { cursor, lag, .. } = progress(reader, sink)?;
    let state = SinkState::of(sink, &cursor);
    // The number of dead letters per sink is bounded.
    let letters = query::dead_letters(reader, org_id, sink_id, None, usize::MAX)?;
    let rejected = letters.iter().filter(|letter| letter.state == DeadLetterState::Rejected);
    let last_rejection =
        rejected.clone().max_by_key(|letter| letter.refused_at).map(|letter| &letter.answer);
    let documents: BTreeSet<_> =
        letters.iter().map(|letter| (&letter.app_id, &letter.document)).collect();
    let failure = cursor.last_failure.as_ref();
    let waiting = failure.filter(|_| state == SinkState::Waiting);
    let history = query::sink_history(reader, org_id, sink_id)?;
    let since = match state {
        SinkState::Running => history.recovered_at.or(Some(sink.created_at)),
        SinkState::Refusing => letters.iter().map(|letter| letter.set_aside_at).min(),
        SinkState::Waiting => failure.map(|failure| failure.since),
        SinkState::Paused | SinkState::Suspended | SinkState::Off => {
            sink.halt.map(|halt| halt.since)
        }
    };
    let oldest = query::observed_after(reader, org_id, cursor.acknowledged)?;
    let gaps = clock_gaps(reader)?;
    let redrive_advice = last_rejection.map(|_| DEAD_LETTER_ADVICE);
    Ok(SinkStatus {
        sink_id: sink_id.to_string(),
        state,
        since,
        reason: failure.map(|failure| &failure.reason).or(last_rejection).cloned(),
        status: failure.and_then(|failure| failure.status),
        advice: sink.halt.map(|halt| advice(halt.cause)).or(redrive_advice),
        next_try_at: waiting.map(|failure| failure.next_try_at),
        off_at: waiting.map(|failure| gaps.after(failure.since, FAILING_MS_MAX)),
        catching_up: cursor.is_catching_up(),
        behind_events: lag,
        behind_seconds: oldest
            .map_or(0, |observed_at| unix_ms().saturating_sub(observed_at) / 1000),
        dead_letters: letters.len() as u64,
        refused_letters: rejected.count() as u64,
        documents_waiting: documents.len() as u64,
        warnings: sink_warnings(reader, sink)?,
        repairs: history.repairs.into_iter().flatten().rev().map(RepairView::from).collect(),
    })
}

fn advice(cause: HaltCause) -> &'static str {
    match cause {
        HaltCause::Paused => "an operator paused the sink; resume it to continue delivery",
        HaltCause::Behind => {
            "the sink's backlog was about to fill its organization's journal; fix or speed up the destination, then resume the sink"
        }
        HaltCause::LettersFull => {
            "the sink reached its dead-letter limit; delivery continues when some dead letters are redriven or discarded"
        }
        HaltCause::Gone => {
            "the endpoint reported that it is gone; change the sink's URL and resume it, or delete it"
        }
        HaltCause::Failing => {
            "the destination accepted no events for five days; fix it, then resume the sink"
        }
    }
}
