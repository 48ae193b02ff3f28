//! Reads a request's bearer token, and has an identity provider verify tokens that the gateway didn't issue.

use axum::http::request::Parts;
use axum::http::{HeaderMap, header};
use peat_gateway_cluster::Consistency;
use peat_gateway_control::{Caller, Error, Kind};
use peat_gateway_identity::oidc::Token;
use peat_gateway_state::ids::OrgId;

use super::{Access, Api};

/// The header that specifies the token's provider, as `ORG:ID` or `ID`.
const PROVIDER: &str = "x-peat-provider";

/// Returns the token in the `Authorization: Bearer` header, if there is exactly one such header.
pub(super) fn bearer(headers: &HeaderMap) -> Option<&str> {
    let mut values = headers.get_all(header::AUTHORIZATION).iter();
    let value = values.next()?;
    if values.next().is_some() {
        return None;
    }
    let (scheme, token) = value.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

/// Returns the bearer token if an identity provider should verify it. An opaque token qualifies only if the
/// request specifies a provider, because a mistyped admin token must not be sent to any provider.
pub(super) fn access_token<'r>(api: &Api, request: &'r Parts) -> Option<&'r str> {
    bearer(&request.headers).filter(|token| {
        (request.headers.contains_key(PROVIDER) || Token::read(token).is_some())
            && !matches!(&api.access, Access::Tokens(tokens) if tokens.contains(token))
    })
}

/// Returns the token's caller, or `None` if no provider issued the token and the node doesn't require one.
pub(super) async fn bearer_of(
    api: &Api,
    request: &Parts,
    token: &str,
    consistency: Consistency,
) -> Result<Option<Caller>, Error> {
    let named = request.headers.get(PROVIDER).and_then(|name| name.to_str().ok());
    let caller = api
        .service
        .providers
        .identify_bearer(token, named, organization(request).as_ref(), consistency)
        .await?;
    if caller.is_none() && matches!(api.access, Access::Tokens(_)) {
        let detail = format!(
            "found no identity provider for the token's issuer; outside /orgs/ORG, specify an organization's \
             provider in the `{PROVIDER}: ORG:ID` header"
        );
        return Err(Error::new(Kind::Unauthenticated, "unauthenticated", detail));
    }
    Ok(caller)
}

fn organization(request: &Parts) -> Option<OrgId> {
    OrgId::parse(request.uri.path().strip_prefix("/orgs/")?.split('/').next()?).ok()
}
