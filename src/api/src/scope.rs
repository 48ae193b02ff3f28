//! The scope filter and pagination links shared by listings that span organizations and formations.

use axum::http::Uri;
use peat_gateway_api_types::query::ScopeQuery;
use peat_gateway_control::requests::scope::Scope;
use peat_gateway_control::{Page, Reply};

use utoipa_axum::router::{OpenApiRouter, UtoipaMethodRouter};

use super::Api;
use super::paging::cursor_after;
use super::response::ApiResponse;

/// Returns the formations that a scope filter selects.
pub(super) fn parse_scope(scope: ScopeQuery) -> Scope {
    Scope { org: scope.org_id, app: scope.app_id }
}

/// Builds the response for one page. Its link repeats the request with the cursor after the last item.
pub(super) fn paged<T, V>(
    uri: &Uri,
    reply: Reply<Page<T>>,
    key: impl Fn(&T) -> String,
    to_view: impl Fn(T) -> V,
) -> ApiResponse<Vec<V>> {
    let next = reply.value.items.last().filter(|_| reply.value.more).map(|last| {
        let pairs = form_urlencoded::parse(uri.query().unwrap_or_default().as_bytes());
        let query = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(pairs.filter(|(name, _)| name != "cursor"))
            .append_pair("cursor", &cursor_after(&key(last)))
            .finish();
        format!("{}?{query}", uri.path())
    });
    ApiResponse::of(reply, |page| page.items.into_iter().map(to_view).collect())
        .with_next_page(next)
}

/// Serves an organization's routes under `/cluster` too, where `noun` in their operation IDs gets that prefix.
pub(super) fn also_for_cluster(noun: &str, routes: UtoipaMethodRouter<Api>) -> OpenApiRouter<Api> {
    let (schemas, mut paths, handlers) = routes.clone();
    for (path, mut item) in std::mem::take(&mut paths.paths) {
        for operation in
            [&mut item.get, &mut item.post, &mut item.put, &mut item.patch, &mut item.delete]
                .into_iter()
                .flatten()
        {
            operation.operation_id = operation
                .operation_id
                .take()
                .map(|id| id.replace(noun, &format!("cluster_{noun}")));
        }
        paths.paths.insert(path.replace("/orgs/{org_id}", "/cluster"), item);
    }
    OpenApiRouter::new().routes(routes).routes((schemas, paths, handlers))
}
