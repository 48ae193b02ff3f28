//! The two forms of `gateway.ui_tile_url`: a tile server's template, or a PMTiles file.

use std::path::PathBuf;

use reqwest::Url;

/// Returns the path in a `file://` URL, or `None` for any other text.
pub fn tile_archive_path(url: &str) -> Option<PathBuf> {
    let url = Url::parse(url).ok().filter(|url| url.scheme() == "file")?;
    url.to_file_path().ok()
}

/// Whether a URL can be the map's tile template. Its host becomes part of the page's content security policy.
pub(super) fn is_template(template: &str) -> bool {
    let is_plain = |host: &str| host.chars().all(|c| c.is_ascii_alphanumeric() || "-.".contains(c));
    let is_public = |url: Url| {
        ["http", "https"].contains(&url.scheme())
            && url.host_str().is_some_and(is_plain)
            && url.username().is_empty()
            && url.password().is_none()
    };
    Url::parse(template).is_ok_and(is_public)
        && ["{z}", "{x}", "{y}"].iter().all(|placeholder| template.contains(placeholder))
        && template.matches('{').count() == 3
}
