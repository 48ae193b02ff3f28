//! Dead letters of a sink.

use axum::extract::State;
use axum::http::HeaderMap;
use peat_gateway_state::ids::{AppId, DocumentKey};
use peat_gateway_state::record::{DeadLetter, LetterChoice, LetterState};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::api::Api;
use crate::api::journal::EventView;
use crate::api::request::{Ask, Body, Ids, Order, Pairs, Parameters, invalid_parameter, limit};
use crate::api::response::{Answer, Shown};
use crate::service::Error;
use crate::service::sinks::letters::OpenedLetter;

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(list_letters))
        .routes(routes!(get_letter))
        .routes(routes!(redrive_letters))
        .routes(routes!(discard_letters))
}

/// What is to happen with a dead letter.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "lowercase")]
enum StateView {
    /// The sink refused it: it stays until somebody redrives or discards it.
    Refused,
    /// It is delivered as soon as no refused one of its document is in front of it.
    Due,
}

/// An event that left its sink's queue: the sink refused it, or it waits behind such a one.
#[derive(Serialize, ToSchema)]
struct LetterView {
    /// Position in the organisation's journal; names the letter.
    sequence: u64,
    /// The event's identity, hexadecimal.
    event_id: String,
    /// The formation.
    app_id: String,
    /// The document's key.
    document_id: String,
    /// What is to happen with it.
    state: StateView,
    /// How often it was tried; 0 where it only waits.
    attempts: u32,
    /// What the sink answered last.
    answer: String,
    /// Unix time in ms at which it left the queue.
    set_aside_at: u64,
    /// Unix time in ms at which it was refused last.
    refused_at: Option<u64>,
}

impl From<DeadLetter> for LetterView {
    fn from(letter: DeadLetter) -> Self {
        Self {
            sequence: letter.sequence,
            event_id: letter.event_id.to_string(),
            app_id: letter.app_id.as_str().to_owned(),
            document_id: letter.document.as_str().to_owned(),
            state: match letter.state {
                LetterState::Refused => StateView::Refused,
                LetterState::Due => StateView::Due,
            },
            attempts: letter.attempts,
            answer: letter.answer,
            set_aside_at: letter.set_aside_at,
            refused_at: letter.refused_at,
        }
    }
}

/// A dead letter with its event.
#[derive(Serialize, ToSchema)]
struct OpenedLetterView {
    #[serde(flatten)]
    letter: LetterView,
    /// What the sink is to get.
    event: EventView,
}

/// Which dead letters are meant: those that fit everything that is given.
#[derive(Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
struct Choice {
    /// Their sequences.
    sequences: Vec<u64>,
    /// Their formation.
    app_id: Option<String>,
    /// Their document's key.
    document_id: Option<String>,
    /// A part of the sink's last answer, in any letter case.
    answer: Option<String>,
    /// They left the queue at this Unix time in ms or later.
    from: Option<u64>,
    /// They left the queue before this Unix time in ms.
    until: Option<u64>,
    /// All of them; needed where nothing else is given.
    all: bool,
}

impl Choice {
    fn parse(self) -> Result<LetterChoice, Error> {
        let choice = LetterChoice {
            sequences: self.sequences,
            app_id: self.app_id.map(AppId::from_trusted),
            document: self.document_id.map(DocumentKey::from_trusted),
            answer: self.answer,
            from: self.from,
            until: self.until,
        };
        if (choice == LetterChoice::default()) != self.all {
            return Err(Error::field(
                "invalid_choice",
                "/which",
                "say which dead letters are meant, or {\"all\": true}, not both",
            ));
        }
        Ok(choice)
    }
}

/// Which dead letters to deliver again.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct RedriveBody {
    /// All criteria must fit; `{"all": true}` stands for every one.
    which: Choice,
    /// Only count them.
    #[serde(default)]
    dry_run: bool,
}

/// Which dead letters to give up.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct DiscardBody {
    /// All criteria must fit; `{"all": true}` stands for every one.
    which: Choice,
    /// Why; it stands in the audit log.
    reason: String,
    /// Only count them.
    #[serde(default)]
    dry_run: bool,
}

/// How many dead letters were meant.
#[derive(Serialize, ToSchema)]
struct CountView {
    /// How many.
    letters: u64,
}

/// Which dead letters are listed.
#[derive(utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct LettersQuery {
    /// Only those with a larger sequence.
    after: Option<u64>,
    /// Most entries: 1 to 1000.
    #[param(default = 100, minimum = 1, maximum = 1000)]
    limit: usize,
    /// Only those of this formation.
    app_id: Option<String>,
    /// Only those of the document with this key.
    document_id: Option<String>,
    /// Only those with this in the sink's last answer, in any letter case.
    answer: Option<String>,
    /// Only those that left the queue at this Unix time in ms or later.
    from: Option<u64>,
    /// Only those that left the queue before this Unix time in ms.
    until: Option<u64>,
}

impl Parameters for LettersQuery {
    fn take(pairs: &mut Pairs, _: &HeaderMap) -> Result<Self, Error> {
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
    /// The parameters of the next page, apart from where it begins.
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

/// Lists a sink's dead letters by sequence.
///
/// An event that the sink refuses for good leaves the queue, so that everything else goes on. With `order: strict` later
/// events of its document wait behind it. A sink has at most 10,000 dead letters; then it is suspended.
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
    ask: Ask<LettersQuery>,
) -> Answer<Vec<LetterView>> {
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
    Ok(Shown::of(reply, |page| page.items.into_iter().map(LetterView::from).collect())
        .followed_by(next))
}

/// Shows a dead letter with its event.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/sinks/{sink_id}/dead-letters/{sequence}",
    tag = "sinks",
    responses((status = 200, body = OpenedLetterView))
)]
async fn get_letter(
    State(api): State<Api>,
    Ids((org, sink, sequence)): Ids<(String, String, u64)>,
    ask: Ask<()>,
) -> Answer<OpenedLetterView> {
    let reply = api.service.letter(&ask.call, (&org, &sink), sequence).await?;
    Ok(Shown::of(reply, |OpenedLetter { letter, event }| OpenedLetterView {
        letter: letter.into(),
        event: event.into(),
    }))
}

/// Has refused dead letters delivered again, in the order of their documents. What waits behind them follows.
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
    order: Order<Body<RedriveBody>>,
) -> Answer<CountView> {
    let Body(RedriveBody { which, dry_run }) = order.body;
    let of = (org.as_str(), sink.as_str());
    let reply = api.service.redrive_letters(&order.call, of, which.parse()?, dry_run).await?;
    Ok(Shown::of(reply, |letters| CountView { letters }))
}

/// Gives dead letters up for good. What waits behind them is delivered.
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
    order: Order<Body<DiscardBody>>,
) -> Answer<CountView> {
    let Body(DiscardBody { which, reason, dry_run }) = order.body;
    let (of, choice) = ((org.as_str(), sink.as_str()), which.parse()?);
    let reply = api.service.discard_letters(&order.call, of, choice, reason, dry_run).await?;
    Ok(Shown::of(reply, |letters| CountView { letters }))
}
