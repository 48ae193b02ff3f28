//! Routes for searching and exporting an audit chain.

use std::io;

use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, Uri, header};
use axum::response::{IntoResponse, Response};
use futures_util::{StreamExt, stream};
use peat_gateway_api_types::audit::entry::{AuditEntryView, action_word, actions};
use peat_gateway_api_types::audit::export::ExportFormat;
use peat_gateway_cluster::saved_text::trim;
use peat_gateway_control::audit::search::{AuditPage, COUNTED_ENTRIES_MAX, Search};
use peat_gateway_control::{Error, Reply};
use peat_gateway_state::audit::CLUSTER_CHAIN;
use peat_gateway_state::ids::AppId;
use peat_gateway_state::record::AuditAction;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::{ChainPath, action_names, for_both_chains};
use crate::Api;
use crate::layers::INDEX;
use crate::problem::Failure;
use crate::request::{
    Ids, Parameters, QueryPairs, ReadRequest, continued, invalid_parameter, limit,
};
use crate::response::{ApiResponse, HandlerResult};
use crate::shapes::audit::AuditCountView;

pub(super) fn routes() -> OpenApiRouter<Api> {
    for_both_chains(routes!(get_audit))
        .merge(for_both_chains(routes!(count_audit)))
        .merge(for_both_chains(routes!(export_audit)))
        .routes(routes!(get_refused_devices))
}

/// Filters for the entries of an audit chain.
#[derive(utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct SearchQuery {
    /// Only entries about this formation, including its certificates, tokens and documents.
    app_id: Option<String>,
    /// Only entries whose principal name contains this text (case-insensitive).
    actor: Option<String>,
    /// Only entries with one of these actions, separated by commas.
    action: Option<String>,
    /// Only entries about this target or a target below it, such as `certificate/acme/field`.
    target: Option<String>,
    /// Only entries with this result: `done`, an error code, or `refused` for all rejected requests.
    result: Option<String>,
    /// Only entries of the request with this `x-request-id`.
    request_id: Option<String>,
    /// Only entries whose target or details contain this text (case-insensitive), or the entry with
    /// this hash.
    text: Option<String>,
    /// Only entries written at or after this Unix time in ms.
    from: Option<u64>,
    /// Only entries written before this Unix time in ms.
    until: Option<u64>,
    /// Only entries with a number greater than this.
    after: Option<u64>,
    /// Only entries with a number less than this.
    before: Option<u64>,
}

impl Parameters for SearchQuery {
    fn take(pairs: &mut QueryPairs, _: &HeaderMap) -> Result<Self, Error> {
        let app_id = pairs.take("app_id");
        if app_id.as_deref().is_some_and(|app| AppId::parse(app).is_err()) {
            return Err(invalid_parameter("app_id", "is not a valid formation ID"));
        }
        let mut typed = |name| {
            pairs.take(name).map(|text| trim(&text).to_owned()).filter(|text| !text.is_empty())
        };
        Ok(Self {
            app_id,
            actor: typed("actor"),
            action: typed("action"),
            target: typed("target"),
            result: typed("result"),
            request_id: typed("request_id"),
            text: typed("text"),
            from: pairs.number("from")?,
            until: pairs.number("until")?,
            after: pairs.number("after")?,
            before: pairs.number("before")?,
        })
    }
}

impl SearchQuery {
    fn parse(self) -> Result<Search, Error> {
        let Self { app_id: app, target, request_id, from, until, after, before, .. } = self;
        let [actor, result, text] =
            [self.actor, self.result, self.text].map(|text| text.as_deref().map(str::to_lowercase));
        let actions = self
            .action
            .iter()
            .flat_map(|words| words.split(','))
            .map(action)
            .collect::<Result<_, _>>()?;
        Ok(Search {
            app,
            actor,
            actions,
            target,
            result,
            request_id,
            text,
            from,
            until,
            after,
            before,
        })
    }
}

/// Parses an action. A misspelled one is rejected, because an empty result would suggest it never occurred.
fn action(typed: &str) -> Result<AuditAction, Error> {
    let word = trim(typed).to_lowercase().replace([' ', '-'], "_");
    let known = actions().map(|(_, action)| action).find(|action| action_word(*action) == word);
    known.ok_or_else(|| {
        invalid_parameter("action", &format!("must be one of {}", action_names().join(", ")))
    })
}

#[derive(utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct LimitQuery {
    /// The page size: 1 to 1000 entries. One request scans at most 10,000 entries, so a short page
    /// may still have a `Link` header.
    #[param(default = 100, minimum = 1, maximum = 1000)]
    limit: usize,
}

impl Parameters for LimitQuery {
    fn take(pairs: &mut QueryPairs, _: &HeaderMap) -> Result<Self, Error> {
        Ok(Self { limit: limit(pairs)? })
    }
}

#[derive(utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct FormatQuery {
    /// The file format: `jsonl`, the default, can be verified; `csv` is for spreadsheets.
    #[param(required = false, inline)]
    format: ExportFormat,
}

impl Parameters for FormatQuery {
    fn take(pairs: &mut QueryPairs, _: &HeaderMap) -> Result<Self, Error> {
        let format = match pairs.take("format").as_deref() {
            None | Some("jsonl") => ExportFormat::Jsonl,
            Some("csv") => ExportFormat::Csv,
            Some(_) => return Err(invalid_parameter("format", "must be jsonl or csv")),
        };
        Ok(Self { format })
    }
}

fn views(AuditPage { chain, entries, .. }: AuditPage) -> impl Iterator<Item = AuditEntryView> {
    entries.into_iter().map(move |entry| AuditEntryView::of(chain.as_ref(), entry))
}

fn shown(uri: &Uri, reply: Reply<AuditPage>) -> ApiResponse<Vec<AuditEntryView>> {
    let left = &reply.value.left;
    let next = (!left.is_empty()).then(|| continued(uri, "before", left.end));
    ApiResponse::of(reply, |page| views(page).collect()).followed_by(next)
}

/// Searches the audit chain, newest entry first.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/audit",
    tag = "audit",
    params(SearchQuery, LimitQuery),
    responses((status = 200, body = [AuditEntryView]))
)]
async fn get_audit(
    State(api): State<Api>,
    Ids(path): Ids<ChainPath>,
    uri: Uri,
    ask: ReadRequest<(SearchQuery, LimitQuery)>,
) -> HandlerResult<Vec<AuditEntryView>> {
    let (search, LimitQuery { limit }) = ask.parameters;
    Ok(shown(
        &uri,
        api.service.audit(&ask.call, path.org_id.as_deref(), search.parse()?, limit).await?,
    ))
}

/// Counts the entries that match a search.
///
/// The count is always exact if only time and entry number filters are used. With other filters, one request
/// scans at most 100,000 entries.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/audit/count",
    tag = "audit",
    params(SearchQuery),
    responses((status = 200, body = AuditCountView))
)]
async fn count_audit(
    State(api): State<Api>,
    Ids(path): Ids<ChainPath>,
    ask: ReadRequest<SearchQuery>,
) -> HandlerResult<AuditCountView> {
    let (org, search) = (path.org_id.as_deref(), ask.parameters.parse()?);
    let reply = api.service.count_audit(&ask.call, org, search, COUNTED_ENTRIES_MAX).await?;
    Ok(ApiResponse::of(reply, AuditCountView::from))
}

/// Lists rejected requests from an organization's devices, newest first, aggregated by source and minute.
/// These are entries of the cluster's chain.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/audit/refused-devices",
    tag = "audit",
    params(SearchQuery, LimitQuery),
    responses((status = 200, body = [AuditEntryView]))
)]
async fn get_refused_devices(
    State(api): State<Api>,
    Ids(org): Ids<String>,
    uri: Uri,
    ask: ReadRequest<(SearchQuery, LimitQuery)>,
) -> HandlerResult<Vec<AuditEntryView>> {
    let (search, LimitQuery { limit }) = ask.parameters;
    Ok(shown(&uri, api.service.refused_devices(&ask.call, &org, search.parse()?, limit).await?))
}

/// Streams the matching entries as a file, oldest first. A failure during streaming aborts the connection.
#[utoipa::path(
    get,
    path = "/orgs/{org_id}/audit/export",
    tag = "audit",
    params(SearchQuery, FormatQuery),
    responses((status = 200, content((String = "application/x-ndjson"), (String = "text/csv"))))
)]
async fn export_audit(
    State(api): State<Api>,
    Ids(path): Ids<ChainPath>,
    ask: ReadRequest<(SearchQuery, FormatQuery)>,
) -> Result<Response, Failure> {
    let (org, (search, FormatQuery { format })) = (path.org_id.as_deref(), ask.parameters);
    let place = api.service.capacity().streams.take()?;
    let Reply { value: export, index } =
        api.service.export_audit(&ask.call, org, search.parse()?).await?;
    let parts = stream::try_unfold((export, place), move |(mut export, place)| async move {
        let page = export.next().await.map_err(io::Error::other)?;
        page.map(|page| format.lines(views(page)).map(|lines| (lines, (export, place)))).transpose()
    });
    let (media_type, extension, preamble) = format.framing();
    let name = format!("audit-{}-{index}.{extension}", org.unwrap_or(CLUSTER_CHAIN));
    let headers = [
        (INDEX, index.to_string()),
        (header::CONTENT_TYPE, media_type.to_owned()),
        (header::CACHE_CONTROL, "no-store".to_owned()),
        (header::CONTENT_DISPOSITION, format!("attachment; filename=\"{name}\"")),
    ];
    let body = stream::iter([Ok(preamble.as_bytes().to_vec())]).chain(parts);
    Ok((headers, Body::from_stream(body)).into_response())
}
