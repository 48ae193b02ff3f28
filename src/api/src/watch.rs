//! `GET /watch`: change notifications as server-sent events.

use std::time::Duration;

use axum::extract::State;
use axum::http::HeaderMap;
use axum::response::sse::{Event, KeepAlive, Sse};
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt, stream};
use peat_gateway_api_types::WatchHello;
use peat_gateway_api_types::query::{self, WatchQuery};
use peat_gateway_control::monitoring::watch::{Topic, WatchEvent};
use peat_gateway_control::requests::scope::Scope;
use peat_gateway_control::{Error, Reply};
use peat_gateway_host::clock::unix_ms;
use serde_json::json;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::layers::INDEX;
use super::problem::Failure;
use super::request::{ReadRequest, last_event_id};
use crate::convert::cluster::cluster_view;

/// Interval between keep-alive comments on an idle stream, so that proxies keep it open and clients detect a
/// dead connection.
const KEEP_ALIVE: Duration = Duration::from_secs(5);

/// Maximum number of messages queued for a slow client. When the queue is full, its watcher waits.
const QUEUED_MAX: usize = 4;

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new().routes(routes!(watch))
}

/// Streams notifications of changes that the caller can read. Does not require a quorum.
///
/// The messages are `hello` (WatchHello), `changed` (a list of ChangedPath), `flow` (a Flow for each
/// organization, keyed by path), `cluster` (ClusterView) and `reset` (reload all data). Each message has a log
/// index as its ID.
#[utoipa::path(
    get,
    path = "/watch",
    tag = "overview",
    params(WatchQuery),
    responses((status = 200, body = String, content_type = "text/event-stream"))
)]
async fn watch(
    State(api): State<Api>,
    headers: HeaderMap,
    request: ReadRequest<WatchQuery>,
) -> Result<Response, Failure> {
    let WatchQuery { topics, org_id, after } = request.parameters;
    let after = last_event_id(&headers, "a log index")?.or(after);
    let topics = topics.map_or_else(|| query::Topic::ALL.to_vec(), |list| list.0);
    let topics = topics.into_iter().map(topic).collect();
    let permit = api.service.capacity.watchers.take()?;
    let Reply { value: watcher, index } = api
        .service
        .watches
        .start(request.call, Scope { org: org_id, app: None }, topics, after)
        .await?;
    let hello = hello(&api, index).await?;
    let first = Event::default().event("hello").id(watcher.position().to_string()).json_data(hello);
    let (outlet, events) = mpsc::channel(QUEUED_MAX);
    tokio::spawn(async move {
        api.shutdown.run_until_cancelled(Box::pin(watcher.run(outlet))).await;
        drop(permit);
    });
    let later = ReceiverStream::new(events).map(|(index, event)| message(index, event));
    let messages = stream::iter([first]).chain(later);
    let mut response =
        Sse::new(messages).keep_alive(KeepAlive::new().interval(KEEP_ALIVE)).into_response();
    response.headers_mut().insert(INDEX, index.into());
    Ok(response)
}

fn topic(topic: query::Topic) -> Topic {
    match topic {
        query::Topic::Changed => Topic::Changed,
        query::Topic::Flow => Topic::Flow,
        query::Topic::Cluster => Topic::Cluster,
    }
}

async fn hello(api: &Api, index: u64) -> Result<WatchHello, Error> {
    let node = api.service.status.local();
    let ui = api.ui.clone();
    Ok(WatchHello {
        cluster: api.service.status.cluster_id().map(hex::encode),
        node: node.name,
        build: node.build_version,
        ui: tokio::task::spawn_blocking(move || ui.hash()).await.map_err(Error::internal)?,
        version: api.service.status.cluster_version(),
        index,
        now_ms: unix_ms(),
    })
}

fn message(index: u64, event: WatchEvent) -> Result<Event, axum::Error> {
    let named = |name| Event::default().event(name).id(index.to_string());
    match event {
        WatchEvent::Changed(paths) => named("changed").json_data(paths),
        WatchEvent::Flow(flows) => named("flow").json_data(flows),
        WatchEvent::Cluster(cluster) => {
            named("cluster").json_data(cluster_view(cluster.0.clone(), cluster.1.clone()))
        }
        WatchEvent::Reset(why) => named("reset").json_data(json!({ "why": why })),
    }
}
