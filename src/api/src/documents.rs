//! Routes for listing and reading a formation's documents.

use axum::extract::State;
use axum::http::Uri;
use peat_gateway_api_types::query::{
    AsOfQuery, DocumentChangesQuery, DocumentDecodingQuery, DocumentFilterQuery, DocumentForm,
    DocumentKeyQuery, DocumentOrder, DocumentOrderQuery, DocumentQuery, KeyCountQuery, ListQuery,
    PageQuery,
};
use peat_gateway_api_types::{DocumentChange, DocumentCounts, DocumentView, SummaryView};
use peat_gateway_control::documents::listing::{ListingPage, Selection};
use peat_gateway_control::documents::sorted_listing::position_in;
use peat_gateway_control::documents::{Form, ReadOptions};
use peat_gateway_state::record::Decoding;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::paging::{Paging, cursor_after, next_page_url, page_limit};
use super::query::invalid_parameter;
use super::request::{Ids, ReadRequest, document_key};
use super::response::{ApiResponse, HandlerResult};
use super::selection::Selection as RowSelection;
use super::selection::documents::NewestFirst;

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new()
        .routes(routes!(list_documents))
        .routes(routes!(count_documents))
        .routes(routes!(get_document))
        .routes(routes!(list_document_changes))
}

fn selection(filter: DocumentFilterQuery) -> Selection {
    Selection {
        collection: filter.collection.filter(|name| !name.is_empty()),
        prefix: filter.prefix.unwrap_or_default(),
        diverged: filter.diverged,
    }
}

/// Lists a formation's documents, including deleted ones.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/documents",
    tag = "documents",
    params(DocumentFilterQuery, DocumentOrderQuery, KeyCountQuery, PageQuery, ListQuery),
    responses((status = 200, body = [SummaryView]))
)]
async fn list_documents(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    uri: Uri,
    request: ReadRequest<(
        DocumentFilterQuery,
        DocumentOrderQuery,
        KeyCountQuery,
        PageQuery,
        ListQuery,
    )>,
) -> HandlerResult<Vec<SummaryView>> {
    let (filter, sort, keys, page, mut list) = request.parameters;
    let Paging { limit, cursor } = page.try_into()?;
    let newest_first = sort.order == Some(DocumentOrder::Newest);
    if newest_first && list.is_given() {
        list.sort.get_or_insert_with(|| "-last_modified".to_owned());
    }
    let documents = &api.service.documents;
    let call = &request.call;
    let formation = (org.as_str(), app.as_str());
    let selection = selection(filter);
    let position = cursor.as_deref().map(position_in);
    let rows = RowSelection::parse(list, position, limit)?;
    let has_total = rows.is_some();
    let counts_keys = rows.is_none() && keys.key_count != Some(false);
    let page = ListingPage { limit, cursor: cursor.clone(), counts_keys };
    let link = |cursor: &str| next_page_url(&uri, "cursor", cursor_after(cursor));
    let reply = if let Some(order) = rows {
        documents.list_sorted(call, formation, selection, order, page).await?
    } else if newest_first {
        let order = NewestFirst::parse(position)?;
        documents.list_sorted(call, formation, selection, order, page).await?
    } else {
        let reply = documents.list(call, formation, selection, page).await?;
        let last = reply.value.items.last().filter(|_| reply.value.more);
        let next = last.map(|last| link(&last.doc_id));
        return Ok(ApiResponse::of(reply, |page| page.items).with_next_page(next));
    };
    let next = reply.value.next_cursor.as_deref().map(link);
    let total = reply.value.total;
    let response = ApiResponse::of(reply, |page| page.documents).with_next_page(next);
    Ok(if has_total { response.with_total(total) } else { response })
}

/// Returns the number and size of a formation's documents, in total and per collection.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/collections",
    tag = "documents",
    params(DocumentFilterQuery),
    responses((status = 200, body = DocumentCounts))
)]
async fn count_documents(
    State(api): State<Api>,
    Ids((org, app)): Ids<(String, String)>,
    request: ReadRequest<DocumentFilterQuery>,
) -> HandlerResult<DocumentCounts> {
    let reply = api
        .service
        .documents
        .count(&request.call, (&org, &app), selection(request.parameters))
        .await?;
    Ok(ApiResponse::of(reply, |counts| counts))
}

/// Returns a document with its content. Percent-encode the key, or pass it in the query.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/documents/{document_id}",
    tag = "documents",
    params(DocumentKeyQuery, DocumentQuery, DocumentDecodingQuery, AsOfQuery),
    responses((status = 200, body = DocumentView))
)]
async fn get_document(
    State(api): State<Api>,
    Ids((org, app, key)): Ids<(String, String, String)>,
    request: ReadRequest<(DocumentQuery, DocumentDecodingQuery, AsOfQuery, DocumentKeyQuery)>,
) -> HandlerResult<DocumentView> {
    let (DocumentQuery { form, heads, fields }, decoding, as_of, key_query) = request.parameters;
    let key = document_key(key, key_query)?;
    if as_of.at.is_some()
        && (heads.is_some() || fields == Some(true) || form == Some(DocumentForm::Stored))
    {
        return Err(invalid_parameter(
            "at",
            "can't be combined with 'heads', 'fields' or the stored form",
        )
        .into());
    }
    let heads: Result<_, _> = heads
        .iter()
        .flat_map(|heads| heads.split(','))
        .map(|hash| hash.trim().parse::<automerge::ChangeHash>())
        .collect();
    let heads = heads.map_err(|_| {
        invalid_parameter("heads", "must be comma-separated hashes of 64 hexadecimal digits")
    })?;
    let form = match form.unwrap_or_default() {
        DocumentForm::Said => Form::Said,
        DocumentForm::Stored => Form::Stored,
    };
    let options = ReadOptions { form, heads, with_fields: fields == Some(true) };
    let decoding = Decoding::new(decoding.decode == Some(true), decoding.decrypt == Some(true));
    let reply = api
        .service
        .documents
        .get_as_of(&request.call, (&org, &app), &key, (options, decoding), as_of)
        .await?;
    Ok(ApiResponse::of(reply, |document| document))
}

/// Lists a document's retained changes, newest first. A deleted document has none.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/formations/{app_id}/documents/{document_id}/changes",
    tag = "documents",
    params(DocumentKeyQuery, DocumentChangesQuery),
    responses((status = 200, body = [DocumentChange]))
)]
async fn list_document_changes(
    State(api): State<Api>,
    Ids((org, app, key)): Ids<(String, String, String)>,
    uri: Uri,
    request: ReadRequest<(DocumentChangesQuery, DocumentKeyQuery)>,
) -> HandlerResult<Vec<DocumentChange>> {
    let (DocumentChangesQuery { before, limit }, key_query) = request.parameters;
    let key = document_key(key, key_query)?;
    let limit = page_limit(limit)?;
    let reply = api
        .service
        .documents
        .changes_page(&request.call, (&org, &app), &key, before, limit)
        .await?;
    let next = reply
        .value
        .items
        .last()
        .filter(|_| reply.value.more)
        .map(|last| next_page_url(&uri, "before", last.number));
    Ok(ApiResponse::of(reply, |page| page.items).with_next_page(next))
}
