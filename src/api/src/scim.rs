//! The SCIM 2.0 endpoint of each identity provider (RFC 7644). It describes itself, so it is not part of the
//! OpenAPI document.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{HeaderValue, Method, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::any;
use peat_gateway_cluster::Consistency;
use peat_gateway_control::access::scim::{ScimChange, ScimRequest, ScimTarget};
use peat_gateway_control::requests::limits::BODY_BYTES_MAX;
use peat_gateway_control::{Error, Kind};
use peat_gateway_scim::{self as scim, Attributes, Query, ResourceType};
use serde_json::Value;
use utoipa_axum::router::OpenApiRouter;

use super::Api;
use super::bearer::bearer;
use super::problem::{self, Failed};
use super::request::{Ids, call, unreadable};

/// The route of all SCIM requests. The service verifies their token.
pub(super) const ROUTE: &str = "/scim/v2/{provider}/{*path}";

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new().route(ROUTE, any(handle))
}

async fn handle(
    State(api): State<Api>,
    Ids((provider, path)): Ids<(String, String)>,
    request: Request,
) -> Response {
    let (mut parts, body) = request.into_parts();
    let call = call(&mut parts, Consistency::default(), None);
    let serve = async {
        let token = bearer(&parts.headers).unwrap_or_default();
        let request = api.service.scim.authenticate(&call, &provider, token).await?;
        let body = axum::body::to_bytes(body, BODY_BYTES_MAX).await;
        let body = body.map_err(|error| unreadable(&error, BODY_BYTES_MAX))?;
        let pairs = form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes());
        let parameters = pairs.map(|(name, value)| (name.into(), value.into())).collect();
        dispatch(&request, &parts.method, path.trim_matches('/'), parameters, &body).await
    };
    Box::pin(serve).await.unwrap_or_else(error_response)
}

async fn dispatch(
    request: &ScimRequest,
    method: &Method,
    path: &str,
    parameters: Attributes,
    body: &[u8],
) -> Result<Response, Error> {
    let (endpoint, id) = path.split_once('/').map_or((path, None), |(start, id)| (start, Some(id)));
    let not_allowed = || {
        let detail = format!("{method} is not allowed on this SCIM endpoint");
        Error::new(Kind::MethodNotAllowed, "method_not_allowed", detail)
    };
    if (method, path) == (&Method::POST, ".search") {
        let parameters = scim::parse_body(body)?;
        let [users, groups] = ResourceType::ALL.map(|resource| {
            Query::parse(resource, &parameters).map(|query| ScimTarget { resource, query })
        });
        // A filter may name attributes that only one of the types has.
        let found = match (users, groups) {
            (Ok(users), groups) => request.list(&users, groups.ok().as_ref()).await?,
            (Err(error), groups) => request.list(&groups.map_err(|_| error)?, None).await?,
        };
        return Ok(json(StatusCode::OK, &found));
    }
    let named = |resource: &ResourceType| resource.endpoint().eq_ignore_ascii_case(endpoint);
    let Some(resource) = ResourceType::ALL.into_iter().find(named) else {
        let document = scim::discover(&request.base_url, endpoint, id);
        let document = document.ok_or_else(|| Error::not_found("SCIM endpoint", path))?;
        return (method == Method::GET)
            .then(|| json(StatusCode::OK, &document))
            .ok_or_else(not_allowed);
    };
    let is_search = method == Method::POST && id == Some(".search");
    let parameters = if is_search { scim::parse_body(body)? } else { parameters };
    let target = &ScimTarget { resource, query: Query::parse(resource, &parameters)? };
    let found = match (method.as_str(), id) {
        _ if is_search => request.list(target, None).await?,
        ("GET", None) => request.list(target, None).await?,
        ("GET", Some(id)) => request.get(target, id).await?,
        ("POST", None) => {
            let id = request.create(target, &scim::parse_body(body)?).await?;
            let mut response = json(StatusCode::CREATED, &request.get(target, &id).await?);
            let location = HeaderValue::try_from(resource.location(&request.base_url, &id));
            response.headers_mut().extend(location.ok().map(|url| (header::LOCATION, url)));
            return Ok(response);
        }
        ("PUT", Some(id)) => {
            request.change(target, id, ScimChange::Replace(scim::parse_body(body)?)).await?;
            request.get(target, id).await?
        }
        ("PATCH", Some(id)) => {
            request.change(target, id, ScimChange::Patch(scim::parse_body(body)?)).await?;
            // A large group would be sent back in full for each member that joins.
            if resource == ResourceType::Group && !target.query.selects_attributes() {
                return Ok(StatusCode::NO_CONTENT.into_response());
            }
            request.get(target, id).await?
        }
        ("DELETE", Some(id)) => {
            return request
                .delete(target, id)
                .await
                .map(|()| StatusCode::NO_CONTENT.into_response());
        }
        _ => return Err(not_allowed()),
    };
    Ok(json(StatusCode::OK, &found))
}

fn json(status: StatusCode, body: &Value) -> Response {
    let headers = [(header::CONTENT_TYPE, scim::CONTENT_TYPE), (header::CACHE_CONTROL, "no-store")];
    (status, headers, body.to_string()).into_response()
}

fn error_response(error: Error) -> Response {
    let cause = error.source.as_ref().and_then(|source| source.downcast_ref::<scim::Error>());
    let is_duplicate = error.code == "already_exists";
    let scim_type =
        cause.map(|cause| cause.scim_type).or_else(|| is_duplicate.then_some("uniqueness"));
    let status = problem::status(error.kind);
    let mut response = json(status, &scim::error_body(status.as_u16(), scim_type, &error.detail));
    let headers = response.headers_mut();
    headers
        .extend(error.retry_after_seconds().map(|seconds| (header::RETRY_AFTER, seconds.into())));
    if error.kind == Kind::Unauthenticated {
        headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
    response.extensions_mut().insert(Failed(Arc::new(error)));
    response
}
