//! Routes for reading the journal in pages, or following it live as server-sent events.

use std::convert::Infallible;
use std::time::Duration;

use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::sse::{Event as Message, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt, stream};
use peat_gateway_control::Error;
use peat_gateway_control::journal::{Event, Followed, Follower};
use serde::Deserialize;
use serde_json::json;
use tokio::sync::OwnedSemaphorePermit;
use tokio_util::sync::CancellationToken;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::layers::INDEX;
use super::problem::Failure;
use super::request::{Ids, Parameters, QueryPairs, ReadRequest, invalid_parameter, limit};
use super::response::{ApiResponse, HandlerResult};
use crate::shapes::journal::EventView;

/// Interval between keep-alive comments on an idle stream, so that proxies keep it open.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new().routes(routes!(get_journal)).routes(routes!(follow_journal))
}

/// Selects a page of the journal.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct JournalQuery {
    /// Only events after this sequence number.
    #[param(default = 0)]
    after: u64,
    /// The page size: 1 to 1000 events. A page of large events may contain fewer.
    #[param(default = 100, minimum = 1, maximum = 1000)]
    limit: usize,
}

impl Parameters for JournalQuery {
    fn take(pairs: &mut QueryPairs, _: &HeaderMap) -> Result<Self, Error> {
        let after = pairs.number("after")?.unwrap_or_default();
        Ok(Self { after, limit: limit(pairs)? })
    }
}

/// The start position of a live stream.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub(super) struct StreamQuery {
    /// Streams the events after this sequence number. Default: only new events. The `Last-Event-ID`
    /// header, which browsers send when they reconnect, takes precedence.
    after: Option<u64>,
}

impl Parameters for StreamQuery {
    fn take(pairs: &mut QueryPairs, headers: &HeaderMap) -> Result<Self, Error> {
        let after = pairs.number("after")?;
        let last = match headers.get("last-event-id") {
            Some(last) => {
                let number = last.to_str().ok().and_then(|last| last.parse().ok());
                let malformed = || invalid_parameter("Last-Event-ID", "is not a sequence number");
                Some(number.ok_or_else(malformed)?)
            }
            None => None,
        };
        Ok(Self { after: last.or(after) })
    }
}

/// Lists events in sequence order. Events that every enabled sink has acknowledged may have been trimmed.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/journal",
    tag = "journal",
    params(JournalQuery),
    responses((status = 200, body = [EventView]))
)]
async fn get_journal(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    ask: ReadRequest<JournalQuery>,
) -> HandlerResult<Vec<EventView>> {
    let JournalQuery { after, limit } = ask.parameters;
    let reply = api.service.journal(&ask.call, &org, after, limit).await?;
    let head = reply.value.head;
    let last = reply.value.events.last().map(|event| event.sequence);
    let next = last
        .filter(|last| *last < head)
        .map(|last| format!("/orgs/{org}/journal?after={last}&limit={limit}"));
    Ok(ApiResponse::of(reply, |tail| tail.events.into_iter().map(EventView::from).collect())
        .followed_by(next))
}

/// Follows the journal live. Each `event` message contains one event, with its sequence number as the ID. A
/// `trimmed` message reports the sequence number up to which events were trimmed before they could be sent.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/journal/stream",
    tag = "journal",
    params(StreamQuery),
    responses((status = 200, body = String, content_type = "text/event-stream"))
)]
async fn follow_journal(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    ask: ReadRequest<StreamQuery>,
) -> Result<Response, Failure> {
    let place = api.service.capacity().streams.take()?;
    let reply = api.service.follow_journal(&ask.call, &org, ask.parameters.after).await?;
    let live =
        JournalStream { follower: reply.value, shutdown: api.shutdown.clone(), _place: place };
    let messages = stream::unfold(live, JournalStream::next).flat_map(stream::iter);
    let mut response =
        Sse::new(messages).keep_alive(KeepAlive::new().interval(KEEP_ALIVE)).into_response();
    response.headers_mut().insert(INDEX, reply.index.into());
    Ok(response)
}

/// The state of one open journal stream.
struct JournalStream {
    follower: Follower,
    shutdown: CancellationToken,
    /// Counts toward the stream limit while the stream is open.
    _place: OwnedSemaphorePermit,
}

impl JournalStream {
    /// Waits for the next messages. `None` closes the stream, and the client reconnects to another node.
    async fn next(mut self) -> Option<(Vec<Result<Message, Infallible>>, Self)> {
        let followed = tokio::select! {
            followed = self.follower.next() => followed,
            () = self.shutdown.cancelled() => return None,
        };
        let messages = match followed {
            Ok(Some(Followed::Events(events))) => events.into_iter().map(message).collect(),
            Ok(Some(Followed::Trimmed(through))) => {
                let data = json!({ "through": through }).to_string();
                vec![Ok(Message::default().event("trimmed").id(through.to_string()).data(data))]
            }
            Ok(None) => return None,
            Err(error) => {
                tracing::warn!(%error, "live journal stream failed");
                return None;
            }
        };
        Some((messages, self))
    }
}

fn message(event: Event) -> Result<Message, Infallible> {
    let sequence = event.sequence.to_string();
    let view = EventView::from(event);
    let data = serde_json::to_string(&view).expect("an event has only string keys");
    Ok(Message::default().event("event").id(sequence).data(data))
}
