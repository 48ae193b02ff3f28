//! The source of the UI files: the binary, or the `PEAT_UI_DIR` directory.

use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use axum::body::Bytes;
use axum::http::HeaderValue;
use flate2::read::GzDecoder;
use percent_encoding::percent_decode_str;

use crate::etag_and_gzip::fingerprint;
use crate::security_headers::DENY_ALL_POLICY;

const HTML: &str = "text/html; charset=utf-8";
const SCRIPT: &str = "text/javascript";
/// The address of the map's libraries and outlines, which only pages with a map load.
const MAP_LIBRARY: &str = "map.js";
/// The content security policy for a directory without a `policy` file: only same-origin resources may load.
const FOLDER_POLICY: &str = "default-src 'self' 'unsafe-inline'; img-src 'self' data:; base-uri 'self'; frame-ancestors 'none'";

/// The page of a binary that was built without its UI.
const UNBUILT: &str = include_str!("unbuilt.html");

/// The page embedded in the binary. `build.rs` leaves the files empty if the UI wasn't built.
static EMBEDDED: LazyLock<Asset> = LazyLock::new(|| {
    let brotli = Bytes::from_static(include_bytes!(concat!(env!("OUT_DIR"), "/index.html.br")));
    let gzip = Bytes::from_static(include_bytes!(concat!(env!("OUT_DIR"), "/index.html.gz")));
    policy(include_str!(concat!(env!("OUT_DIR"), "/policy")))
        .and_then(|policy| Asset::packed(Some(brotli), gzip, policy))
        .unwrap_or_else(|_| {
            Asset::new(UNBUILT.into(), HTML, HeaderValue::from_static(DENY_ALL_POLICY))
        })
});

/// The map library embedded in the binary, or `None` if the UI wasn't built.
static EMBEDDED_MAP_LIBRARY: LazyLock<Option<Asset>> = LazyLock::new(|| {
    Asset::script(Bytes::from_static(include_bytes!(concat!(env!("OUT_DIR"), "/map.js.gz")))).ok()
});

/// The UI that a node serves.
#[derive(Clone, Debug, Default)]
pub struct Ui {
    /// The directory to serve instead of the embedded page.
    pub folder: Option<PathBuf>,
}

/// A file of the UI, ready to be sent.
#[derive(Clone)]
pub(super) struct Asset {
    pub(super) plain: Bytes,
    /// The same content in each content coding, smallest first.
    pub(super) encoded: Vec<(&'static str, Bytes)>,
    pub(super) content_type: &'static str,
    pub(super) policy: HeaderValue,
    pub(super) hash: String,
}

impl Ui {
    /// Returns the page's hash, which identifies the UI build; empty if the directory can't be read. Blocks.
    pub fn hash(&self) -> String {
        self.asset("").map(|page| page.hash).unwrap_or_default()
    }

    /// Returns the directory's file for a path under `/_/`, or the page for any other path. Blocks.
    pub(super) fn asset(&self, address: &str) -> io::Result<Asset> {
        let Some(folder) = &self.folder else {
            let library = if address == MAP_LIBRARY { EMBEDDED_MAP_LIBRARY.clone() } else { None };
            return Ok(library.unwrap_or_else(|| EMBEDDED.clone()));
        };
        let policy = match fs::read_to_string(folder.join("policy")) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                HeaderValue::from_static(FOLDER_POLICY)
            }
            text => policy(&text?)?,
        };
        if let Some((bytes, content_type)) = file_within(folder, address) {
            return Ok(Asset::new(bytes, content_type, policy));
        }
        let read = |name| fs::read(folder.join(name)).map(Bytes::from);
        if address == MAP_LIBRARY
            && let Ok(gzip) = read("map.js.gz")
        {
            return Asset::script(gzip);
        }
        match read("index.html.gz") {
            Ok(gzip) => Asset::packed(read("index.html.br").ok(), gzip, policy),
            Err(_) => Ok(Asset::new(read("index.html")?, HTML, policy)),
        }
    }
}

impl Asset {
    /// Whether this is the page that stands in for the UI.
    pub(super) fn is_placeholder(&self) -> bool {
        self.plain == UNBUILT
    }

    fn new(plain: Bytes, content_type: &'static str, policy: HeaderValue) -> Self {
        Self { hash: fingerprint(&plain), plain, encoded: Vec::new(), content_type, policy }
    }

    fn script(gzip: Bytes) -> io::Result<Self> {
        let packed = Self::packed(None, gzip, HeaderValue::from_static(DENY_ALL_POLICY))?;
        Ok(Self { content_type: SCRIPT, ..packed })
    }

    fn packed(brotli: Option<Bytes>, gzip: Bytes, policy: HeaderValue) -> io::Result<Self> {
        let mut plain = Vec::new();
        GzDecoder::new(gzip.as_ref()).read_to_end(&mut plain)?;
        let encoded =
            brotli.map(|bytes| ("br", bytes)).into_iter().chain([("gzip", gzip)]).collect();
        Ok(Self { encoded, ..Self::new(plain.into(), HTML, policy) })
    }
}

/// Converts a policy, which may span several lines, into a header value.
fn policy(text: &str) -> io::Result<HeaderValue> {
    let words: Vec<_> = text.trim_start_matches('\u{feff}').split_whitespace().collect();
    let header = HeaderValue::from_str(&words.join(" ")).ok().filter(|header| !header.is_empty());
    header.ok_or_else(|| {
        io::Error::other("the `policy` file contains no valid content security policy")
    })
}

/// Reads a file of a type that pages load. Returns `None` for hidden files and for files outside the
/// directory, including those reached through a symlink.
fn file_within(folder: &Path, address: &str) -> Option<(Bytes, &'static str)> {
    let address = percent_decode_str(address).decode_utf8().ok()?;
    let content_type = match address.rsplit_once('.')?.1 {
        "html" => HTML,
        "js" | "mjs" => SCRIPT,
        "css" => "text/css",
        "json" => "application/json",
        "svg" => "image/svg+xml",
        "png" => "image/png",
        "jpg" | "jpeg" => "image/jpeg",
        "ico" => "image/x-icon",
        "woff2" => "font/woff2",
        _ => return None,
    };
    let path = folder.join(&*address).canonicalize().ok()?;
    if address.split('/').any(|part| part.starts_with('.'))
        || !path.starts_with(folder.canonicalize().ok()?)
    {
        return None;
    }
    Some((fs::read(path).ok()?.into(), content_type))
}
