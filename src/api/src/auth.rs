//! Authenticates a request's caller by token or session or, if no token is configured, as the node's own
//! user on its own machine.

use axum::extract::MatchedPath;
use axum::http::request::Parts;
use axum::http::{HeaderMap, Uri, header};
use peat_gateway_cluster::Consistency;
use peat_gateway_control::access::{Credential, Secret, unauthenticated};
use peat_gateway_control::{Caller, Error, Kind};
use peat_gateway_host::loopback::is_loopback_host;
use reqwest::Url;

use super::bearer::{access_token, bearer, bearer_of};
use super::local_user::LocalUser;
use super::origin::Origin;
use super::request::requested_consistency;
use super::{Access, Api, cookie};

/// Routes that are read without a quorum even if the request does not specify a stale read.
const LOCAL: &[&str] = &[
    "/cluster",
    "/cluster/backups",
    "/cluster/health",
    "/cluster/vitals",
    "/completeness",
    "/flow",
    "/map/tiles",
    "/metrics",
    "/openapi.json",
    "/watch",
];

/// Routes that `cluster status` and `problems` read. They have no secrets, documents or settings.
const STATUS: &[&str] = &["/cluster", "/cluster/health", "/cluster/recovery-log", "/problems"];

/// Routes that users and their identity providers call before a session exists. The service verifies
/// the credentials.
const SIGN_IN: &[&str] = &[
    "/session/callback/{provider}",
    "/session/certificate/{provider}",
    "/session/device/{provider}",
    "/session/login/{provider}",
    "/session/logout/{provider}",
    "/session/metadata/{provider}",
    "/session/methods",
    "/session/request/{provider}",
    "/session/token/{provider}",
];

/// Marks a request that a page sends in the background, and that therefore doesn't extend the session.
pub(super) const BACKGROUND: &str = "x-peat-background";

/// Routes for probes and scrapers, which need no authentication. An organization is visible only to
/// callers with permission to read it.
pub(super) const PUBLIC: &[&str] = &["/livez", "/readyz", "/health", "/metrics"];

/// Routes that return the same data in every cluster. They need no authentication, because the validators that
/// resolve a schema's references send no token.
const SCHEMAS: &[&str] = &["/schemas", "/schemas/{name}"];

/// Routes for devices, which have no account. The service verifies the device's key or certificate,
/// and counts every rejection for the audit log.
pub(super) const DEVICES: &[&str] = &[
    "/orgs/{org_id}/formations/{app_id}/enroll",
    "/orgs/{org_id}/formations/{app_id}/renew",
    "/orgs/{org_id}/formations/{app_id}/token",
    "/orgs/{org_id}/formations/{app_id}/device-code",
];

/// Authenticates the caller. An unknown path returns 404 without authentication.
///
/// Every non-public route accepts or returns secrets, at least the token that it requires. Requests over a
/// transport that others could eavesdrop on are therefore denied unless the configuration allows them.
///
/// # Errors
/// The caller is not authenticated, or the transport is insecure.
pub(super) async fn authenticate(
    api: &Api,
    route: Option<&MatchedPath>,
    request: &Parts,
    origin: &Origin,
) -> Result<Caller, Error> {
    match route.map(MatchedPath::as_str) {
        None => Ok(Caller::Anonymous),
        // `/metrics` returns more to an authenticated caller. An invalid token is rejected as on other routes,
        // because attempts to guess a token would otherwise go unnoticed here.
        Some("/metrics") if origin.private || api.allow_plain_http => {
            match identify(api, "/metrics", request, origin).await {
                Err(error)
                    if matches!(api.access, Access::Tokens(_))
                        && bearer(&request.headers).is_some() =>
                {
                    Err(error)
                }
                identified => Ok(identified.unwrap_or(Caller::Anonymous)),
            }
        }
        Some(route) if PUBLIC.contains(&route) || SCHEMAS.contains(&route) => Ok(Caller::Anonymous),
        Some(_) if !origin.private && !api.allow_plain_http => Err(insecure_transport()),
        Some(route) if is_public(route) => Ok(Caller::Anonymous),
        Some(route) => identify(api, route, request, origin).await,
    }
}

/// Whether a route accepts requests without authentication by this module.
pub(super) fn is_public(route: &str) -> bool {
    [PUBLIC, SCHEMAS, DEVICES, SIGN_IN, &[super::scim::ROUTE]]
        .iter()
        .any(|routes| routes.contains(&route))
}

fn insecure_transport() -> Error {
    let detail = "this request was sent over plain HTTP, which exposes tokens and secrets: use https. This \
                  requires a certificate on the node (PEAT_TLS_CERT, PEAT_TLS_KEY), or a trusted proxy \
                  (PEAT_TRUSTED_PROXIES) that sets X-Forwarded-Proto: https. In an isolated test network, \
                  set PEAT_ALLOW_PLAIN_HTTP=true to allow plain HTTP";
    Error::new(Kind::Forbidden, "insecure_transport", detail)
}

async fn identify(
    api: &Api,
    route: &str,
    request: &Parts,
    origin: &Origin,
) -> Result<Caller, Error> {
    let caller = match bearer(&request.headers).map(Secret::parse) {
        Some(Some(secret)) => {
            Box::pin(identify_credential(api, route, request, api.credential(secret, origin)))
                .await?
        }
        Some(None) if let Some(token) = access_token(api, request) => {
            match Box::pin(bearer_of(api, request, token, consistency(route, request))).await? {
                Some(caller) => caller,
                None => configured(&api.access, request, origin).await?,
            }
        }
        None if let Some(secret) = cookie::session(api, request, origin)? => {
            match Box::pin(identify_credential(api, route, request, api.credential(secret, origin)))
                .await
            {
                // An expired cookie must not lock out a browser that doesn't need one.
                Err(ended) if ended.kind == Kind::Unauthenticated => {
                    configured(&api.access, request, origin).await.map_err(|_| ended)?
                }
                found => found?,
            }
        }
        _ => configured(&api.access, request, origin).await?,
    };
    if !is_local_status_check(&caller, route, request, origin) {
        api.service.authenticator.record_use(&caller, request.headers.contains_key(BACKGROUND));
    }
    Ok(caller)
}

/// Returns whether the admin token only reads the status, on the node's own machine or in its pod.
///
/// Every runbook starts that way, because the token is the only credential there. That isn't emergency access, and
/// reporting it would teach operators to ignore the report.
fn is_local_status_check(caller: &Caller, route: &str, request: &Parts, origin: &Origin) -> bool {
    let is_local = !origin.forwarded && origin.address.is_some_and(|address| address.is_loopback());
    matches!(caller, Caller::Admin)
        && is_local
        && request.method.is_safe()
        && STATUS.contains(&route)
}

/// Looks up a credential with the same consistency as the request itself. A credential that was revoked before
/// the request started is rejected, unless the request only reads this node's local state.
async fn identify_credential(
    api: &Api,
    route: &str,
    request: &Parts,
    credential: Credential,
) -> Result<Caller, Error> {
    api.service.authenticator.identify(&credential, consistency(route, request)).await
}

fn consistency(route: &str, request: &Parts) -> Consistency {
    let requested = requested_consistency(request);
    let stale = request.method.is_safe() && (requested.stale || LOCAL.contains(&route));
    Consistency { stale, max_staleness: None, ..requested }
}

impl Api {
    /// Combines a secret with the data that this node needs to verify it.
    pub(super) fn credential(&self, secret: Secret, origin: &Origin) -> Credential {
        let admin_tokens = match &self.access {
            Access::Tokens(tokens) => Some(tokens.clone()),
            Access::Loopback | Access::Open => None,
        };
        Credential::Secret { secret, address: origin.address, admin_tokens }
    }
}

/// Returns the caller as authenticated by the node's configuration.
async fn configured(access: &Access, request: &Parts, origin: &Origin) -> Result<Caller, Error> {
    match access {
        Access::Open => Ok(Caller::Open),
        Access::Loopback => {
            check_loopback(request, origin).await.map(|()| Caller::Loopback).map_err(|why| {
                let detail = format!(
                    "no token is configured, so only the node's own user on its machine needs no credential, but \
                     {why}; use an API token, or set PEAT_ADMIN_TOKEN on the node"
                );
                Error::new(Kind::Forbidden, "loopback_only", detail)
            })
        }
        Access::Tokens(tokens) => match bearer(&request.headers) {
            Some(token) if tokens.contains(token) => Ok(Caller::Admin),
            _ => Err(Error { subcode: Some("unknown_credential"), ..unauthenticated() }),
        },
    }
}

async fn check_loopback(request: &Parts, origin: &Origin) -> Result<(), &'static str> {
    if origin.forwarded {
        return Err("the request came through a proxy");
    }
    if !origin.address.is_some_and(|address| address.is_loopback()) {
        return Err("the request came from another machine");
    }
    if !host(&request.uri, &request.headers).is_some_and(is_loopback_host) {
        return Err("the request's Host is not a loopback name");
    }
    let origin = request.headers.get(header::ORIGIN);
    if origin.is_some_and(|origin| !is_loopback_origin(origin.as_bytes())) {
        return Err("the request was made by a web page on another host");
    }
    if !request.method.is_safe() && cookie::is_from_own_page(request) == Some(false) {
        return Err("the request was made by a web page on another port");
    }
    // A proxy need not add any header, so only its account gives it away.
    match request.extensions.get::<LocalUser>() {
        Some(user) if user.is_own().await => Ok(()),
        _ => Err("the request came from another user, or from a proxy that runs as one"),
    }
}

/// Returns the host that the client requested, without the port.
fn host<'r>(uri: &'r Uri, headers: &'r HeaderMap) -> Option<&'r str> {
    if let Some(host) = uri.host() {
        return Some(host);
    }
    let mut values = headers.get_all(header::HOST).iter();
    let value = values.next()?;
    if values.next().is_some() {
        return None;
    }
    let value = value.to_str().ok()?;
    match value.strip_prefix('[') {
        Some(rest) => rest.split_once(']').map(|(host, _)| host),
        None => Some(value.split(':').next().unwrap_or(value)),
    }
}

fn is_loopback_origin(origin: &[u8]) -> bool {
    std::str::from_utf8(origin)
        .ok()
        .and_then(|origin| Url::parse(origin).ok())
        .and_then(|origin| origin.host_str().map(is_loopback_host))
        .unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use axum::http::Request;

    use super::*;

    #[test]
    fn only_a_local_read_of_the_status_is_not_a_use_of_the_admin_token() {
        let is_exempt = |method: &str, route: &str, address: &str, forwarded: bool| {
            let request = Request::builder().method(method).body(()).unwrap().into_parts().0;
            let origin = Origin { address: address.parse().ok(), forwarded, private: true };
            is_local_status_check(&Caller::Admin, route, &request, &origin)
        };
        assert!(is_exempt("GET", "/cluster", "::1", false));
        assert!(!is_exempt("GET", "/cluster", "192.0.2.1", false));
        assert!(!is_exempt("GET", "/cluster", "unknown", false));
        assert!(!is_exempt("GET", "/cluster", "127.0.0.1", true));
        assert!(!is_exempt("POST", "/cluster", "127.0.0.1", false));
        assert!(!is_exempt("GET", "/cluster/snapshot", "127.0.0.1", false));
    }
}
