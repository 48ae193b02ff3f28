//! Reads a request's bearer token, and has a provider judge a token that isn't the gateway's own.

use axum::http::request::Parts;
use axum::http::{HeaderMap, header};
use peat_gateway_cluster::Consistency;
use peat_gateway_control::{Caller, Error, Kind};
use peat_gateway_identity::oidc::Token;
use peat_gateway_state::ids::OrgId;

use super::{Access, Api};

/// The header that names the token's provider, as `ORG:ID` or `ID`.
const PROVIDER: &str = "x-peat-provider";

/// The token of the one `Authorization: Bearer` header.
pub(super) fn bearer(headers: &HeaderMap) -> Option<&str> {
    let mut values = headers.get_all(header::AUTHORIZATION).iter();
    let (Some(value), None) = (values.next(), values.next()) else {
        return None;
    };
    let (scheme, token) = value.to_str().ok()?.split_once(' ')?;
    scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
}

/// Returns the bearer token if it is for a provider to judge. An opaque one is only where the request says so: a mistyped
/// administrator's token must not be sent to any provider.
pub(super) fn access_token<'r>(api: &Api, request: &'r Parts) -> Option<&'r str> {
    bearer(&request.headers).filter(|token| {
        (request.headers.contains_key(PROVIDER) || Token::read(token).is_some())
            && !matches!(&api.access, Access::Tokens(tokens) if tokens.contain(token))
    })
}

/// Returns the token's bearer; `None` where no provider issued the token and the node demands no token.
pub(super) async fn bearer_of(
    api: &Api,
    request: &Parts,
    token: &str,
    consistency: Consistency,
) -> Result<Option<Caller>, Error> {
    let named = request.headers.get(PROVIDER).and_then(|name| name.to_str().ok());
    let caller =
        api.service.bearer_of(token, named, organization(request).as_ref(), consistency).await?;
    if caller.is_none() && matches!(api.access, Access::Tokens(_)) {
        let detail = format!(
            "found no identity provider for the token's issuer; outside /orgs/ORG, name an organization's provider \
             in the header `{PROVIDER}: ORG:ID`"
        );
        return Err(Error::new(Kind::Unauthenticated, "unauthenticated", detail));
    }
    Ok(caller)
}

fn organization(request: &Parts) -> Option<OrgId> {
    OrgId::parse(request.uri.path().strip_prefix("/orgs/")?.split('/').next()?).ok()
}
