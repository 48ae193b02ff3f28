//! Routes for listing and reading a formation's documents.

use axum::extract::State;
use axum::http::{HeaderMap, Uri};
use peat_gateway_control::Error;
use peat_gateway_control::documents::history::DocumentChange;
use peat_gateway_control::documents::listing::{DocumentCounts, Position, Selection, SummaryView};
use peat_gateway_control::documents::{DocumentView, Form, ReadOptions};
use peat_gateway_state::ids::DocumentKey;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::request::{
    Ids, PageQuery, Parameters, QueryPairs, ReadRequest, continued, cursor_after,
    invalid_parameter, limit,
};
use super::response::{ApiResponse, HandlerResult};

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(list_documents))
        .routes(routes!(count_documents))
        .routes(routes!(get_document))
        .routes(routes!(list_document_changes))
}

/// Takes a parameter that has two valid values, and returns whether it is set to the non-default one.
fn deviates(
    pairs: &mut QueryPairs,
    name: &str,
    [default, other]: [&str; 2],
) -> Result<bool, Error> {
    match pairs.take(name) {
        Some(word) if word == other => Ok(true),
        Some(word) if word != default => {
            Err(invalid_parameter(name, &format!("must be {default} or {other}")))
        }
        _ => Ok(false),
    }
}

#[derive(utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct SelectionQuery {
    /// Only this collection: the part of the key before the first `:`.
    collection: Option<String>,
    /// Only documents whose key starts with this text. With `collection`, the prefix applies to the ID
    /// after the `:`.
    prefix: Option<String>,
    /// `true` selects only diverged documents, `false` only the others.
    diverged: Option<bool>,
}

impl Parameters for SelectionQuery {
    fn take(pairs: &mut QueryPairs, _: &HeaderMap) -> Result<Self, Error> {
        Ok(Self {
            collection: pairs.take("collection").filter(|name| !name.is_empty()),
            prefix: pairs.take("prefix"),
            diverged: (pairs.take("diverged").map(|word| word.parse()).transpose())
                .map_err(|_| invalid_parameter("diverged", "must be false or true"))?,
        })
    }
}

impl From<SelectionQuery> for Selection {
    fn from(query: SelectionQuery) -> Self {
        Self {
            collection: query.collection,
            prefix: query.prefix.unwrap_or_default(),
            diverged: query.diverged,
        }
    }
}

#[derive(utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct OrderQuery {
    /// The sort order: `key` (the default), or `newest` for the most recently changed document first.
    #[param(rename = "order", required = false, value_type = String)]
    newest_first: bool,
}

impl Parameters for OrderQuery {
    fn take(pairs: &mut QueryPairs, _: &HeaderMap) -> Result<Self, Error> {
        Ok(Self { newest_first: deviates(pairs, "order", ["key", "newest"])? })
    }
}

#[derive(utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct ReadingQuery {
    /// The form of the content. `said`, the default, is the document's JSON. `stored` is the
    /// document as the mesh stores it: peat-protocol's document API, for example, keeps the JSON as
    /// bytes in the field `data`, shown in base64.
    #[param(required = false, value_type = String)]
    form: Form,
    /// Returns the document as of these changes: a comma-separated list of change hashes.
    heads: Option<String>,
    /// Also lists each field with its type, its last change, and values that were written concurrently.
    #[param(default = false)]
    fields: bool,
}

impl Parameters for ReadingQuery {
    fn take(pairs: &mut QueryPairs, _: &HeaderMap) -> Result<Self, Error> {
        let form =
            if deviates(pairs, "form", ["said", "stored"])? { Form::Stored } else { Form::Said };
        Ok(Self {
            form,
            heads: pairs.take("heads"),
            fields: deviates(pairs, "fields", ["false", "true"])?,
        })
    }
}

#[derive(utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct ChangesQuery {
    /// Only changes with a number less than this.
    before: Option<usize>,
    /// The page size: 1 to 1000 changes. A page of large changes may contain fewer; follow its `Link`
    /// header for the rest.
    #[param(default = 100, minimum = 1, maximum = 1000)]
    limit: usize,
}

impl Parameters for ChangesQuery {
    fn take(pairs: &mut QueryPairs, _: &HeaderMap) -> Result<Self, Error> {
        Ok(Self { before: pairs.number("before")?, limit: limit(pairs)? })
    }
}

/// Lists a formation's documents, including deleted ones.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/documents",
    tag = "documents",
    params(SelectionQuery, OrderQuery, PageQuery),
    responses((status = 200, body = [SummaryView]))
)]
async fn list_documents(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    uri: Uri,
    ask: ReadRequest<(SelectionQuery, (OrderQuery, PageQuery))>,
) -> HandlerResult<Vec<SummaryView>> {
    let (selection, (OrderQuery { newest_first }, PageQuery { limit, cursor })) = ask.parameters;
    let position = match newest_first {
        true => Position::NewestFirst(cursor.as_deref().map(time_and_key).transpose()?),
        false => Position::ByKey(cursor.map(DocumentKey::from_trusted)),
    };
    let reply =
        api.service.documents(&ask.call, (&org, &app), selection.into(), position, limit).await?;
    let next = reply.value.items.last().filter(|_| reply.value.more).map(|last| {
        let time = if newest_first { format!("{} ", last.last_modified) } else { String::new() };
        continued(&uri, "cursor", cursor_after(&format!("{time}{}", last.doc_id)))
    });
    Ok(ApiResponse::of(reply, |page| page.items).followed_by(next))
}

fn time_and_key(cursor: &str) -> Result<(u64, DocumentKey), Error> {
    let read = cursor
        .split_once(' ')
        .and_then(|(time, key)| Some((time.parse().ok()?, DocumentKey::from_trusted(key))));
    read.ok_or_else(|| invalid_parameter("cursor", "belongs to a different sort order"))
}

/// Returns the number and size of a formation's documents, in total and per collection.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/collections",
    tag = "documents",
    params(SelectionQuery),
    responses((status = 200, body = DocumentCounts))
)]
async fn count_documents(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    ask: ReadRequest<SelectionQuery>,
) -> HandlerResult<DocumentCounts> {
    let reply = api.service.count_documents(&ask.call, (&org, &app), ask.parameters.into()).await?;
    Ok(ApiResponse::of(reply, |counts| counts))
}

/// Returns a document with its content. Percent-encode the key; a `/` in it is `%2F`.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/documents/{document_id}",
    tag = "documents",
    params(ReadingQuery),
    responses((status = 200, body = DocumentView))
)]
async fn get_document(
    State(api): State<Api>,
    Ids((org, app, key)): Ids<(String, String, String)>,
    ask: ReadRequest<ReadingQuery>,
) -> HandlerResult<DocumentView> {
    let ReadingQuery { form, heads, fields } = ask.parameters;
    let heads: Result<_, _> = heads
        .iter()
        .flat_map(|heads| heads.split(','))
        .map(|hash| hash.trim().parse::<automerge::ChangeHash>())
        .collect();
    let heads = heads.map_err(|_| {
        invalid_parameter("heads", "must be comma-separated hashes of 64 hexadecimal digits")
    })?;
    let reading = ReadOptions { form, heads, with_fields: fields };
    Ok(ApiResponse::of(
        api.service.document(&ask.call, &org, &app, &key, reading).await?,
        |document| document,
    ))
}

/// Lists a document's changes, newest first. A deleted document has none.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/documents/{document_id}/changes",
    tag = "documents",
    params(ChangesQuery),
    responses((status = 200, body = [DocumentChange]))
)]
async fn list_document_changes(
    State(api): State<Api>,
    Ids((org, app, key)): Ids<(String, String, String)>,
    uri: Uri,
    ask: ReadRequest<ChangesQuery>,
) -> HandlerResult<Vec<DocumentChange>> {
    let ChangesQuery { before, limit } = ask.parameters;
    let reply = api.service.document_changes(&ask.call, (&org, &app), &key, before, limit).await?;
    let next = reply
        .value
        .last()
        .filter(|last| last.number > 1)
        .map(|last| continued(&uri, "before", last.number));
    Ok(ApiResponse::of(reply, |changes| changes).followed_by(next))
}
