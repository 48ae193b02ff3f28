//! Delivery to a sink: how far it is, how it goes, trying it out, and setting its cursor.

use axum::extract::State;
use peat_gateway_state::command::SeekTarget;
use peat_gateway_state::record::{Attempt, SinkStart};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::shapes::{SinkBody, SinkView};
use crate::api::Api;
use crate::api::request::{Ask, Body, Empty, Ids, Order};
use crate::api::response::{Answer, Shown};
use crate::service::sinks::Seek;
use crate::service::sinks::status::{Progress, SinkStatus};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(get_cursor))
        .routes(routes!(get_sink_status))
        .routes(routes!(list_attempts))
        .routes(routes!(test_sink))
        .routes(routes!(test_new_sink))
        .routes(routes!(seek_sink))
}

/// How far a sink has got.
#[derive(Serialize, ToSchema)]
struct CursorView {
    /// Every event up to and including this sequence is acknowledged.
    acknowledged: u64,
    /// Ranges above it that are acknowledged too; both ends included.
    ahead: Vec<(u64, u64)>,
    /// Sequence of the newest event in the journal.
    head: u64,
    /// Events up to the head that aren't acknowledged.
    lag: u64,
    /// The leader's epoch that wrote it last.
    epoch: u64,
    /// Unix time in ms of the last write.
    updated_at: u64,
    /// Events that the sink refused, and those that wait behind them: its dead letters.
    dead_letters: u64,
    /// First and last sequence of what left the journal while the sink stood still last. The sink got the documents
    /// instead of these events.
    missed: Option<(u64, u64)>,
}

/// One attempt to deliver one or more events.
#[derive(Serialize, ToSchema)]
struct AttemptView {
    /// Unix time in ms at which the attempt ended.
    ended_at: u64,
    /// How long the destination took.
    duration_ms: u64,
    /// Sequence of the first event; 0 for a test.
    sequence: u64,
    /// How many events were sent.
    events: u64,
    /// Bytes of these events.
    bytes: u64,
    /// What was asked of the destination, without credentials.
    request: String,
    /// Whether the destination took the events.
    delivered: bool,
    /// The HTTP status of the answer, where there was one.
    status: Option<u16>,
    /// The answer or the failure in words, without credentials.
    answer: String,
}

impl From<Attempt> for AttemptView {
    fn from(attempt: Attempt) -> Self {
        let Attempt {
            at,
            duration_ms,
            sequence,
            events,
            bytes,
            request,
            delivered,
            status,
            answer,
        } = attempt;
        Self {
            ended_at: at,
            duration_ms,
            sequence,
            events,
            bytes,
            request,
            delivered,
            status,
            answer,
        }
    }
}

/// Where a sink is to go on.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct SeekBody {
    /// `"beginning"`, `"end"`, `"snapshot"`, `{"sequence": n}` or `{"time_ms": n}`.
    to: SeekPosition,
}

/// A place in the journal.
#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum SeekPosition {
    /// The oldest event that the journal holds.
    Beginning,
    /// The next event to come.
    End,
    /// Each document as it is now, and then what changes.
    Snapshot,
    /// The event of this sequence.
    Sequence(u64),
    /// The journal's first event that was observed at this Unix time in ms or later.
    TimeMs(u64),
}

/// Shows how far a sink has got.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/sinks/{sink_id}/cursor",
    tag = "sinks",
    responses((status = 200, body = CursorView))
)]
async fn get_cursor(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    ask: Ask<()>,
) -> Answer<CursorView> {
    let reply = api.service.sink_progress(&ask.call, &org, &sink).await?;
    Ok(Shown::of(reply, |Progress { cursor, head, lag }| CursorView {
        acknowledged: cursor.acknowledged,
        ahead: cursor.ahead,
        head,
        lag,
        epoch: cursor.epoch.0,
        updated_at: cursor.updated_at,
        dead_letters: cursor.letters.map_or(0, |count| count.letters),
        missed: cursor.missed,
    }))
}

/// Shows a sink's state: since when, why, and how far behind.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/sinks/{sink_id}/status",
    tag = "sinks",
    responses((status = 200, body = SinkStatus))
)]
async fn get_sink_status(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    ask: Ask<()>,
) -> Answer<SinkStatus> {
    Ok(Shown::of(api.service.sink_status(&ask.call, (&org, &sink)).await?, |status| status))
}

/// Lists a sink's last 100 attempts, the newest first.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/sinks/{sink_id}/attempts",
    tag = "sinks",
    responses((status = 200, body = [AttemptView]))
)]
async fn list_attempts(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    ask: Ask<()>,
) -> Answer<Vec<AttemptView>> {
    let reply = api.service.sink_attempts(&ask.call, (&org, &sink)).await?;
    Ok(Shown::of(reply, |attempts| attempts.into_iter().rev().map(AttemptView::from).collect()))
}

/// Sends an event of the kind `test` through the sink's real client, from this node, and shows what came back.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/sinks/{sink_id}/test",
    tag = "sinks",
    responses((status = 200, body = AttemptView))
)]
async fn test_sink(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    order: Order<Empty>,
) -> Answer<AttemptView> {
    Ok(Shown::of(api.service.test_sink(&order.call, (&org, &sink)).await?, AttemptView::from))
}

/// Tries a sink out before it is saved: checks it as its creation would, and sends it an event of the kind `test`.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/sinks/test",
    tag = "sinks",
    request_body = SinkBody,
    responses((status = 200, body = AttemptView))
)]
async fn test_new_sink(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    order: Order<Body<SinkBody>>,
) -> Answer<AttemptView> {
    let Body(body) = order.body;
    Ok(Shown::of(
        api.service.test_new_sink(&order.call, &org, body.parse()?).await?,
        AttemptView::from,
    ))
}

/// Sets a sink's cursor: events from there on are delivered, again if need be, and those before are not. Dead letters stay.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/sinks/{sink_id}/seek",
    tag = "sinks",
    request_body = SeekBody,
    responses((status = 200, body = SinkView))
)]
async fn seek_sink(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    order: Order<Body<SeekBody>>,
) -> Answer<SinkView> {
    let Order { call, body: Body(SeekBody { to }), expected_revision } = order;
    let seek = match to {
        SeekPosition::Beginning => Seek::To(SeekTarget::Start(SinkStart::Earliest)),
        SeekPosition::End => Seek::To(SeekTarget::Start(SinkStart::Now)),
        SeekPosition::Snapshot => Seek::To(SeekTarget::Start(SinkStart::Snapshot)),
        SeekPosition::Sequence(sequence) => Seek::To(SeekTarget::Sequence(sequence)),
        SeekPosition::TimeMs(time_ms) => Seek::Time(time_ms),
    };
    let reply = api.service.seek_sink(&call, (&org, &sink), expected_revision, seek).await?;
    let revision = reply.value.revision;
    Ok(Shown::of(reply, SinkView::from).tagged(revision))
}
