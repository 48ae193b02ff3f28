//! Serves the PMTiles archive of the UI's map. The browser reads its index and tiles with range requests
//! (RFC 9110 §14).

mod file;

use std::io::{self, SeekFrom};
use std::ops::Range;

use axum::body::{Body, Bytes};
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use futures_util::stream::try_unfold;
use peat_gateway_control::{Error, Kind};
use tokio::io::{AsyncReadExt, AsyncSeekExt};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::Api;
use super::problem::Failure;
use super::request::ReadRequest;
use file::Archive;
pub use file::check_tile_archive;

/// Maximum number of bytes that a response holds in memory.
const CHUNK_BYTES_MAX: u64 = 64 << 10;

pub(super) fn routes() -> OpenApiRouter<Api> {
    OpenApiRouter::new().routes(routes!(get_tile_archive))
}

/// Returns the PMTiles archive that `PEAT_UI_TILE_URL` names on this node, to any signed-in caller.
/// A `Range` header can select one range of bytes. The status is 404 if the node has no archive.
#[utoipa::path(
    get,
    path = "/map/tiles",
    tag = "overview",
    responses(
        (status = 200, body = Vec<u8>, content_type = "application/octet-stream"),
        (status = 206, description = "The requested range", body = Vec<u8>, content_type = "application/octet-stream"),
        (status = 416, description = "The range starts after the end of the archive"),
    )
)]
async fn get_tile_archive(
    State(api): State<Api>,
    headers: HeaderMap,
    _: ReadRequest<()>,
) -> Result<Response, Failure> {
    let Some(path) = api.tile_archive.get().cloned() else {
        let detail = "this node has no tile archive; set PEAT_UI_TILE_URL to the file:// URL of a PMTiles file";
        return Err(Error::new(Kind::NotFound, "not_found", detail).into());
    };
    // Each request opens the file, so that it can be replaced without a restart.
    let opening = tokio::task::spawn_blocking(move || {
        Archive::open(&path)
            .map_err(|error| format!("could not use the tile archive {}: {error}", path.display()))
    });
    let archive = opening.await.map_err(Error::internal)?.map_err(Error::internal)?;
    Ok(respond(archive, &headers).await.map_err(Error::internal)?)
}

async fn respond(archive: Archive, request_headers: &HeaderMap) -> io::Result<Response> {
    let Archive { file, bytes, tag } = archive;
    let is_same_file = request_headers.get(header::IF_RANGE).is_none_or(|known| *known == tag);
    let requested = request_headers.get(header::RANGE).filter(|_| is_same_file);
    let requested = requested.and_then(|range| parse_range(range.to_str().ok()?, bytes));
    let headers = [
        (header::CONTENT_TYPE, "application/octet-stream"),
        (header::ACCEPT_RANGES, "bytes"),
        (header::ETAG, tag.as_str()),
        // Chromium sends the requests for a cacheable URL one at a time.
        (header::CACHE_CONTROL, "no-store"),
    ];
    Ok(match requested {
        None => (headers, content(file, 0..bytes).await?).into_response(),
        Some(range) if range.is_empty() => {
            let extent = [(header::CONTENT_RANGE, format!("bytes */{bytes}"))];
            (StatusCode::RANGE_NOT_SATISFIABLE, extent).into_response()
        }
        Some(range) => {
            let extent = format!("bytes {}-{}/{bytes}", range.start, range.end - 1);
            let extent = [(header::CONTENT_RANGE, extent)];
            let content = content(file, range).await?;
            (StatusCode::PARTIAL_CONTENT, headers, extent, content).into_response()
        }
    })
}

/// Returns the part of a file that a `Range` header selects, which is empty if it is outside the file. Returns `None`
/// for a header that is invalid or has several ranges, which a server may ignore.
fn parse_range(text: &str, file_bytes: u64) -> Option<Range<u64>> {
    match text.strip_prefix("bytes=")?.split_once('-')? {
        ("", suffix) => Some(file_bytes.saturating_sub(suffix.parse().ok()?)..file_bytes),
        (first, "") => Some(first.parse().ok()?..file_bytes),
        (first, last) => {
            let first: u64 = first.parse().ok()?;
            let last: u64 = last.parse().ok()?;
            (first <= last).then_some(first..last.saturating_add(1).min(file_bytes))
        }
    }
}

/// Streams a part of a file. If the file becomes shorter meanwhile, the connection is aborted.
async fn content(file: std::fs::File, range: Range<u64>) -> io::Result<Response> {
    let mut file = tokio::fs::File::from_std(file);
    file.seek(SeekFrom::Start(range.start)).await?;
    let length = range.end - range.start;
    let chunks = try_unfold((file, length), |(mut file, left)| async move {
        if left == 0 {
            return io::Result::Ok(None);
        }
        let chunk_bytes = left.min(CHUNK_BYTES_MAX);
        let mut chunk = vec![0; chunk_bytes as usize];
        file.read_exact(&mut chunk).await?;
        Ok(Some((Bytes::from(chunk), (file, left - chunk_bytes))))
    });
    Ok(([(header::CONTENT_LENGTH, length.to_string())], Body::from_stream(chunks)).into_response())
}
