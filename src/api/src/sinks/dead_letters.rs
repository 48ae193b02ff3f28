//! Routes for a sink's dead letters.

use axum::extract::State;
use axum::http::HeaderMap;
use peat_gateway_control::Error;
use peat_gateway_state::ids::{AppId, DocumentKey};
use peat_gateway_state::record::LetterChoice;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::Api;
use crate::request::{
    Body, Ids, Parameters, QueryPairs, ReadRequest, WriteRequest, invalid_parameter, limit,
};
use crate::response::{ApiResponse, HandlerResult};
use crate::shapes::dead_letters::{
    CountView, DiscardBody, LetterView, OpenedLetterView, RedriveBody,
};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(list_letters))
        .routes(routes!(get_letter))
        .routes(routes!(redrive_letters))
        .routes(routes!(discard_letters))
}

/// Filters and pagination for dead letters.
#[derive(utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct LettersQuery {
    /// Only dead letters after this sequence number.
    after: Option<u64>,
    /// The maximum number of items on a page: 1 to 1000.
    #[param(default = 100, minimum = 1, maximum = 1000)]
    limit: usize,
    /// Only dead letters of this formation.
    app_id: Option<String>,
    /// Only dead letters of the document with this key.
    document_id: Option<String>,
    /// Only dead letters whose last response from the sink contains this text (case-insensitive).
    answer: Option<String>,
    /// Only events that were dead-lettered at or after this Unix time in ms.
    from: Option<u64>,
    /// Only events that were dead-lettered before this Unix time in ms.
    until: Option<u64>,
}

impl Parameters for LettersQuery {
    fn take(pairs: &mut QueryPairs, _: &HeaderMap) -> Result<Self, Error> {
        let answer = pairs.take("answer");
        if answer.as_deref() == Some("") {
            return Err(invalid_parameter("answer", "is empty"));
        }
        Ok(Self {
            after: pairs.number("after")?,
            limit: limit(pairs)?,
            app_id: pairs.take("app_id"),
            document_id: pairs.take("document_id"),
            answer,
            from: pairs.number("from")?,
            until: pairs.number("until")?,
        })
    }
}

impl LettersQuery {
    /// Returns the query parameters for the next page, except its start position.
    fn repeated(&self) -> String {
        let mut query = form_urlencoded::Serializer::new(String::new());
        query.append_pair("limit", &self.limit.to_string());
        let (from, until) =
            (self.from.map(|ms| ms.to_string()), self.until.map(|ms| ms.to_string()));
        for (name, value) in [
            ("app_id", &self.app_id),
            ("document_id", &self.document_id),
            ("answer", &self.answer),
            ("from", &from),
            ("until", &until),
        ] {
            if let Some(value) = value {
                query.append_pair(name, value);
            }
        }
        query.finish()
    }
}

/// Lists a sink's dead letters by sequence number.
///
/// An event that the sink permanently rejects is removed from the queue, so that other deliveries can continue.
/// With `order: strict`, it blocks later events of the same document. A sink is suspended when it reaches the
/// limit of 10,000 dead letters.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/sinks/{sink_id}/dead-letters",
    tag = "sinks",
    params(LettersQuery),
    responses((status = 200, body = [LetterView]))
)]
async fn list_letters(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    ask: ReadRequest<LettersQuery>,
) -> HandlerResult<Vec<LetterView>> {
    let asked = ask.parameters;
    let rest = asked.repeated();
    let LettersQuery { after, limit, app_id, document_id, answer, from, until } = asked;
    let choice = LetterChoice {
        sequences: Vec::new(),
        app_id: app_id.map(AppId::from_trusted),
        document: document_id.map(DocumentKey::from_trusted),
        answer,
        from,
        until,
    };
    let reply = api.service.letters(&ask.call, (&org, &sink), &choice, after, limit).await?;
    let page = &reply.value;
    let next = page.items.last().filter(|_| page.more).map(|last| {
        format!("/orgs/{org}/sinks/{sink}/dead-letters?{rest}&after={}", last.sequence)
    });
    Ok(ApiResponse::of(reply, |page| page.items.into_iter().map(LetterView::from).collect())
        .followed_by(next))
}

/// Returns a dead letter with its event.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/sinks/{sink_id}/dead-letters/{sequence}",
    tag = "sinks",
    responses((status = 200, body = OpenedLetterView))
)]
async fn get_letter(
    State(api): State<Api>,
    Ids((org, sink, sequence)): Ids<(String, String, u64)>,
    ask: ReadRequest<()>,
) -> HandlerResult<OpenedLetterView> {
    let reply = api.service.letter(&ask.call, (&org, &sink), sequence).await?;
    Ok(ApiResponse::of(reply, OpenedLetterView::from))
}

/// Redelivers rejected dead letters, in order per document. Events that they were blocking are delivered
/// afterward.
///
/// If any dead letters were redriven, the `Location` header points to the job that tracks their progress.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/sinks/{sink_id}/dead-letters/redrive",
    tag = "sinks",
    request_body = RedriveBody,
    responses((status = 200, body = CountView))
)]
async fn redrive_letters(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    order: WriteRequest<Body<RedriveBody>>,
) -> HandlerResult<CountView> {
    let Body(RedriveBody { which, dry_run }) = order.body;
    let of = (org.as_str(), sink.as_str());
    let reply = api.service.redrive_letters(&order.call, of, which.parse()?, dry_run).await?;
    let job = api.service.job_of_redrive(&org, &reply).filter(|_| !dry_run);
    Ok(ApiResponse::of(reply, |letters| CountView { letters }).with_job(job))
}

/// Discards dead letters permanently. Events that they were blocking are then delivered.
#[utoipa::path(
    post,
    path = "/orgs/{org_id}/sinks/{sink_id}/dead-letters/discard",
    tag = "sinks",
    request_body = DiscardBody,
    responses((status = 200, body = CountView))
)]
async fn discard_letters(
    State(api): State<Api>,
    Ids((org, sink)): Ids<(String, String)>,
    order: WriteRequest<Body<DiscardBody>>,
) -> HandlerResult<CountView> {
    let Body(DiscardBody { which, reason, dry_run }) = order.body;
    let (of, choice) = ((org.as_str(), sink.as_str()), which.parse()?);
    let reply = api.service.discard_letters(&order.call, of, choice, reason, dry_run).await?;
    Ok(ApiResponse::of(reply, |letters| CountView { letters }))
}
