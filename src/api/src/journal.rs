//! Routes for reading the journal in pages, or following it live as server-sent events.

use std::convert::Infallible;
use std::time::Duration;

use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::sse::{Event as Message, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt, stream};
use peat_gateway_api_types::EventView;
use peat_gateway_api_types::query::{JournalQuery, JournalStreamQuery};
use peat_gateway_control::organizations::journal::{Event, Follower, FollowerEvent};
use serde_json::json;
use tokio::sync::OwnedSemaphorePermit;
use tokio_util::sync::CancellationToken;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::layers::INDEX;
use super::paging::page_limit;
use super::problem::Failure;
use super::request::{Ids, ReadRequest, last_event_id};
use super::response::{ApiResponse, HandlerResult};
use crate::convert::journal::event_view;

/// Interval between keep-alive comments on an idle stream, so that proxies keep it open.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new().routes(routes!(get_journal)).routes(routes!(follow_journal))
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
    request: ReadRequest<JournalQuery>,
) -> HandlerResult<Vec<EventView>> {
    let JournalQuery { after, limit } = request.parameters;
    let after = after.unwrap_or_default();
    let limit = page_limit(limit)?;
    let reply = api.service.journal.read(&request.call, &org, after, limit).await?;
    let head = reply.value.head;
    let last = reply.value.events.last().map(|event| event.sequence);
    let next = last
        .filter(|last| *last < head)
        .map(|last| format!("/orgs/{org}/journal?after={last}&limit={limit}"));
    Ok(ApiResponse::of(reply, |tail| tail.events.into_iter().map(event_view).collect())
        .with_next_page(next))
}

/// Follows the journal live. Each `event` message contains one event, with its sequence number as the ID. A
/// `trimmed` message reports the sequence number up to which events were trimmed before they could be sent.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/journal/stream",
    tag = "journal",
    params(JournalStreamQuery),
    responses((status = 200, body = String, content_type = "text/event-stream"))
)]
async fn follow_journal(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    headers: HeaderMap,
    request: ReadRequest<JournalStreamQuery>,
) -> Result<Response, Failure> {
    let after = last_event_id(&headers, "a sequence number")?.or(request.parameters.after);
    let permit = api.service.capacity.streams.take()?;
    let reply = api.service.journal.follow(&request.call, &org, after).await?;
    let live =
        JournalStream { follower: reply.value, shutdown: api.shutdown.clone(), _permit: permit };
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
    _permit: OwnedSemaphorePermit,
}

impl JournalStream {
    /// Waits for the next messages. `None` closes the stream, and the client reconnects to another node.
    async fn next(mut self) -> Option<(Vec<Result<Message, Infallible>>, Self)> {
        let followed = tokio::select! {
            followed = self.follower.next() => followed,
            () = self.shutdown.cancelled() => return None,
        };
        let messages = match followed {
            Ok(Some(FollowerEvent::Events(events))) => events.into_iter().map(message).collect(),
            Ok(Some(FollowerEvent::Trimmed(through))) => {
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
    let view = event_view(event);
    let data = serde_json::to_string(&view).expect("an event has only string keys");
    Ok(Message::default().event("event").id(sequence).data(data))
}
