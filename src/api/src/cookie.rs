//! The session cookie, and the check that prevents other sites from using it.

use axum::http::request::Parts;
use axum::http::{HeaderMap, header};
use peat_gateway_control::access::Secret;
use peat_gateway_control::{Error, Kind};

use super::Api;
use super::origin::Origin;

/// The header required on every cookie-authenticated write. A cross-origin page can't send it, because CORS
/// is not enabled.
const UI: &str = "x-peat-ui";

/// Returns what the names of all cookies begin with. The `__Host-` prefix requires the `Secure` attribute.
pub(super) fn prefix(origin: &Origin) -> &'static str {
    if origin.private { "__Host-peat" } else { "peat" }
}

/// Returns the session cookie's name. It names the cluster, because gateways on one host name share their cookies,
/// whatever their ports.
fn name(api: &Api, origin: &Origin) -> String {
    let cluster = api.service.status.cluster_id().unwrap_or_default();
    format!("{}-{}", prefix(origin), hex::encode(&cluster[..4]))
}

/// Returns a cookie's last attribute. Browsers don't store `Secure` cookies that a remote host sets over plain HTTP.
pub(super) fn secure_attribute(origin: &Origin) -> &'static str {
    if origin.private { "; Secure" } else { "" }
}

/// Returns the `Set-Cookie` value that signs a browser in.
pub(super) fn set(api: &Api, secret: &Secret, origin: &Origin) -> String {
    let name = name(api, origin);
    let secure = secure_attribute(origin);
    format!("{name}={}; Path=/; HttpOnly; SameSite=Strict{secure}", *secret.text())
}

/// Returns the `Set-Cookie` value that signs a browser out.
pub(super) fn clear(api: &Api, origin: &Origin) -> String {
    let name = name(api, origin);
    let secure = secure_attribute(origin);
    format!("{name}=; Max-Age=0; Path=/; HttpOnly; SameSite=Strict{secure}")
}

/// Returns the value of the first cookie with this name.
pub(super) fn value<'h>(headers: &'h HeaderMap, name: &str) -> Option<&'h str> {
    // Split as bytes: another application's cookie on the same host need not be ASCII.
    let pairs = headers
        .get_all(header::COOKIE)
        .into_iter()
        .flat_map(|line| line.as_bytes().split(|byte| *byte == b';'));
    pairs
        .filter_map(|pair| str::from_utf8(pair).ok())
        .find_map(|pair| pair.trim().strip_prefix(name)?.strip_prefix('='))
}

/// Returns the session secret in a request's cookie.
///
/// # Errors
/// `cross_site_request` if another page made the request, or if a write lacks the headers that the gateway's
/// own page sends.
pub(super) fn session(
    api: &Api,
    request: &Parts,
    origin: &Origin,
) -> Result<Option<Secret>, Error> {
    let Some(secret) = value(&request.headers, &name(api, origin)).and_then(Secret::parse) else {
        return Ok(None);
    };
    let is_trusted = match is_from_own_page(request) {
        Some(true) => request.method.is_safe() || request.headers.contains_key(UI),
        Some(false) => false,
        None => request.method.is_safe(),
    };
    if !is_trusted {
        let detail = "a session cookie is accepted only in requests from the gateway's own page, and writes must \
                      include `x-peat-ui: 1`; programs should send `Authorization: Bearer <token>`";
        return Err(Error::new(Kind::Forbidden, "cross_site_request", detail));
    }
    Ok(Some(secret))
}

/// Whether the page that made a request has the gateway's origin; `None` if no page made the request.
pub(super) fn is_from_own_page(request: &Parts) -> Option<bool> {
    if let Some(site) = request.headers.get("sec-fetch-site") {
        // `none` means that the user entered the URL.
        return (site != "none").then(|| site == "same-origin");
    }
    let page = request
        .headers
        .get(header::ORIGIN)?
        .to_str()
        .ok()
        .and_then(|origin| origin.split_once("://"));
    let host = request.uri.authority().map(|authority| authority.as_str());
    let host = host.or_else(|| request.headers.get(header::HOST)?.to_str().ok());
    Some(page.zip(host).is_some_and(|((_, page), host)| page.eq_ignore_ascii_case(host)))
}
