//! The JSON Schemas of the events that sinks deliver.

use axum::Json;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use peat_gateway_api_types::SchemaLink;
use peat_gateway_cdc::schemas::ALL;
use peat_gateway_control::{Error, Kind};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::problem::Failure;
use super::request::Ids;

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new().routes(routes!(list_schemas)).routes(routes!(get_schema))
}

/// Lists the JSON Schemas of the events that sinks deliver.
#[utoipa::path(get, path = "/schemas", tag = "sinks", responses((status = 200, body = [SchemaLink])))]
async fn list_schemas() -> Json<Vec<SchemaLink>> {
    let link = |(name, _): &(&str, &str)| SchemaLink {
        name: (*name).to_owned(),
        path: format!("/schemas/{name}"),
    };
    Json(ALL.iter().map(link).collect())
}

/// Returns a JSON Schema.
#[utoipa::path(
    get,
    path = "/schemas/{name}",
    tag = "sinks",
    responses((status = 200, body = Object, content_type = "application/schema+json"))
)]
async fn get_schema(Ids(name): Ids<String>) -> Result<Response, Failure> {
    let Some((_, text)) = ALL.iter().find(|(known, _)| *known == name) else {
        let detail = "there is no such schema; /schemas lists all schemas";
        return Err(Failure(Error::new(Kind::NotFound, "not_found", detail)));
    };
    Ok(([(header::CONTENT_TYPE, "application/schema+json")], *text).into_response())
}
