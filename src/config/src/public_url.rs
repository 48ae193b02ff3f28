//! The URL at which browsers reach the gateway.

use reqwest::Url;

/// Whether routes can be appended to a URL. It may have the path below which a proxy serves the gateway.
pub fn is_public_url(url: &Url) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~/".contains(&byte);
    let path = url.path();
    // The UI finds its root by the first `/_/` in its address.
    let is_root = path.bytes().all(is_plain)
        && !path.contains("//")
        && path.split('/').all(|name| name != "_");
    matches!(url.scheme(), "http" | "https")
        && is_root
        && url.as_str() == url.origin().ascii_serialization() + path
}
