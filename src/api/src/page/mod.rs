//! The admin UI at `/_/`. The page contains no data, so it is served to anyone, even over plain HTTP.

mod source;
mod tiles;

use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header};
use axum::middleware::map_response;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;

use super::etag_and_gzip::{accepts, has_tag};
use super::{Api, marking, problem, security_headers};
use source::Asset;
pub use source::Ui;
pub(crate) use tiles::MapTiles;

/// The root path of the UI.
const ROOT: &str = "/_/";
/// The same from `/` or `/_`. A proxy may serve the gateway below a path of its own.
const RELATIVE_ROOT: &str = "_/";

/// Returns the UI routes. They are not part of the API or of the OpenAPI document.
pub(super) fn routes(tiles: Option<MapTiles>) -> Router<Api> {
    let announce = move |mut response: Response| {
        if let Some(tiles) = &tiles {
            tiles.announce(response.headers_mut());
        }
        std::future::ready(response)
    };
    Router::new()
        .route("/_", get(async || Redirect::temporary(RELATIVE_ROOT)))
        .route(ROOT, get(page))
        .route("/_/{*address}", get(page))
        .route_layer(map_response(announce))
}

/// Redirects a browser from `/` to the UI, and returns an unknown path error for all other requests.
pub(super) async fn fallback(method: Method, uri: Uri, headers: HeaderMap) -> Response {
    if method.is_safe() && uri.path() == "/" && accepts(headers.get(header::ACCEPT), "text/html") {
        return Redirect::temporary(RELATIVE_ROOT).into_response();
    }
    problem::unknown_path().await.into_response()
}

async fn page(State(api): State<Api>, uri: Uri, request_headers: HeaderMap) -> Response {
    let ui = api.ui.clone();
    let reading = tokio::task::spawn_blocking(move || {
        ui.asset(uri.path().strip_prefix(ROOT).unwrap_or_default())
    });
    let mut response = match reading.await.unwrap_or_else(|panic| Err(panic.into())) {
        // The UI fetches the banner by itself.
        Ok(asset)
            if asset.is_placeholder()
                && let Ok(Some(banner)) = api.service.settings.banner().await =>
        {
            marking::mark_page(respond(asset, &HeaderMap::new()), &banner).await
        }
        Ok(asset) => respond(asset, &request_headers),
        Err(error) => {
            let text = format!(
                "failed to read the UI in PEAT_UI_DIR: {error}; build the UI there, or unset the variable\n"
            );
            (StatusCode::SERVICE_UNAVAILABLE, text).into_response()
        }
    };
    security_headers::protect(&Method::GET, response.headers_mut());
    response
}

fn respond(asset: Asset, request_headers: &HeaderMap) -> Response {
    // The tag is weak because all encodings share it.
    let tag = format!("W/\"{}\"", asset.hash);
    let is_accepted =
        |(coding, _): &(&str, _)| accepts(request_headers.get(header::ACCEPT_ENCODING), coding);
    let body = if has_tag(request_headers.get(header::IF_NONE_MATCH), &tag) {
        StatusCode::NOT_MODIFIED.into_response()
    } else if let Some((coding, bytes)) = asset.encoded.into_iter().find(is_accepted) {
        ([(header::CONTENT_ENCODING, coding)], Body::from(bytes)).into_response()
    } else {
        Body::from(asset.plain).into_response()
    };
    let headers = [
        (header::CONTENT_TYPE, HeaderValue::from_static(asset.content_type)),
        (header::CACHE_CONTROL, HeaderValue::from_static("no-cache")),
        (header::VARY, HeaderValue::from_static("accept-encoding")),
        (header::CONTENT_SECURITY_POLICY, asset.policy),
    ];
    (headers, [(header::ETAG, tag)], body).into_response()
}
