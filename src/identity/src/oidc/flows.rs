//! The authorization code flow with PKCE, the token response that ends every flow, and RP-initiated logout.

use openidconnect::core::{CoreAuthenticationFlow, CoreGenderClaim};
use openidconnect::{
    AccessToken, AuthUrl, AuthorizationCode, ClientId, CsrfToken, EndSessionUrl, LogoutRequest,
    Nonce, OAuth2TokenResponse, PkceCodeVerifier, PostLogoutRedirectUrl, RedirectUrl, Scope,
    UserInfoError, UserInfoUrl,
};
use reqwest::Url;
use reqwest::header::HeaderValue;

use super::claims::VerifiedClaims;
use super::client::{bare_client, typed_url};
use super::discovery::{Metadata, endpoint};
use super::quote::quoted;
use super::responses::{Expected, Extension, TokenResponse};
use super::token::text;
use super::transport::{RequestError, Transport};
use super::{Attempt, Checker, Settings, Tokens, assurance};
use crate::{Claims, Error, Identity, withheld};

/// Maximum size in bytes of an ID token in a logout URL. Servers commonly reject URLs of more than 8 KiB.
const LOGOUT_HINT_BYTES_MAX: usize = 7 << 10;

/// The grant that a token response was issued for.
#[derive(Clone, Copy)]
pub(super) enum Grant<'a> {
    /// An authorization code, which was requested with this nonce.
    Code(&'a str),
    DeviceCode,
    Refresh,
}

impl Checker {
    /// Returns the provider's authorization URL, to which the browser is redirected.
    pub async fn begin(&self, attempt: &Attempt) -> Result<String, Error> {
        let metadata = &self.discovery.current().await?.metadata;
        let page = endpoint(metadata.authorization_endpoint.as_deref(), "signing in")?;
        authorization_url(page, &self.settings, attempt).map(String::from)
    }

    /// Redeems the authorization code from the callback, and also returns the tokens that a session keeps. `issuer` is the
    /// response's `iss` parameter (RFC 9207).
    pub async fn finish(
        &self,
        attempt: &Attempt,
        code: &str,
        issuer: Option<&str>,
        now_ms: u64,
    ) -> Result<(Identity, Tokens), Error> {
        if let Some(other) = issuer.filter(|issuer| !self.settings.is_issuer(issuer)) {
            return Err(Error::Rejected(format!(
                "the response is from another issuer, {}",
                quoted(other)
            )));
        }
        let metadata = &self.discovery.current().await?.metadata;
        let tokens = self.redeem(metadata, code, &attempt.redirect_uri, attempt.verifier).await?;
        let identity =
            self.identify(metadata, &tokens, Grant::Code(&attempt.nonce), now_ms).await?;
        Ok((identity, Tokens::of(&tokens)))
    }

    /// Returns the URL at which a browser signs out of the provider and is redirected to `return_to` (RP-Initiated
    /// Logout 1.0), or `None` if that is not enabled.
    pub async fn logout_url(
        &self,
        id_token: Option<&str>,
        return_to: &str,
    ) -> Result<Option<String>, Error> {
        if !self.settings.provider_logout {
            return Ok(None);
        }
        let metadata = &self.discovery.current().await?.metadata;
        let page = endpoint(metadata.end_session_endpoint(), "logout")?;
        let mut url = LogoutRequest::from(typed_url(EndSessionUrl::new, page)?)
            .set_client_id(ClientId::new(self.settings.client_id.clone()))
            .set_post_logout_redirect_uri(typed_url(PostLogoutRedirectUrl::new, return_to)?)
            .http_get_url();
        // `set_id_token_hint` takes only tokens that the library can parse.
        let hint = id_token.filter(|token| token.len() <= LOGOUT_HINT_BYTES_MAX);
        url.query_pairs_mut().extend_pairs(hint.map(|token| ("id_token_hint", token)));
        Ok(Some(url.into()))
    }

    pub(super) async fn redeem(
        &self,
        metadata: &Metadata,
        code: &str,
        redirect_uri: &str,
        verifier: [u8; 32],
    ) -> Result<TokenResponse, Error> {
        let (client, transport) = self.token_client(self.method(metadata), metadata)?;
        let client = client.set_redirect_uri(typed_url(RedirectUrl::new, redirect_uri)?);
        let request = client
            .exchange_code(AuthorizationCode::new(code.to_owned()))
            .set_pkce_verifier(pkce_verifier(verifier));
        Ok(request.request_async(&transport).await.map_err(|error| transport.error(error))?)
    }

    /// Returns the identity in a token endpoint response.
    pub(super) async fn identify(
        &self,
        metadata: &Metadata,
        tokens: &TokenResponse,
        grant: Grant<'_>,
        now_ms: u64,
    ) -> Result<Identity, Error> {
        let original = &tokens.extra_fields().extra_fields().original;
        let id_token = text(original, "id_token").unwrap_or_default();
        let nonce = match grant {
            Grant::Code(nonce) => Some(nonce),
            Grant::DeviceCode | Grant::Refresh => None,
        };
        let mut checked = self.verify_for_client(id_token, nonce, now_ms).await?;
        match grant {
            Grant::Refresh => assurance::check_refreshed(&checked.claims, &self.settings)?,
            _ => assurance::check(&checked.claims, &self.settings, now_ms)?,
        }
        let access_token = tokens.access_token().secret();
        if !access_token.is_empty() {
            self.complete(metadata, &mut checked, access_token).await?;
        }
        checked.into_identity(&self.settings)
    }

    /// Adds the claims from the UserInfo endpoint if the token lacks the name or the groups.
    pub(super) async fn complete(
        &self,
        metadata: &Metadata,
        checked: &mut VerifiedClaims,
        access_token: &str,
    ) -> Result<(), Error> {
        if !checked.is_sparse(&self.settings) || metadata.userinfo_endpoint.is_none() {
            return Ok(());
        }
        match self.user_info(metadata, access_token).await? {
            Some(info) => checked.add_user_info(info)?,
            // Microsoft rejects most of its own access tokens here, and never returns groups.
            None if metadata.is_microsoft(&self.settings) => {}
            // The response might have had the groups if it weren't an error, signed or encrypted.
            None if !checked.has_groups(&self.settings) => {
                withheld::mark(&mut checked.claims, self.settings.groups_claim());
            }
            None => {}
        }
        Ok(())
    }

    /// Returns the UserInfo response, or `None` if there is no such endpoint or it rejects the token.
    pub(super) async fn user_info(
        &self,
        metadata: &Metadata,
        access_token: &str,
    ) -> Result<Option<Claims>, Error> {
        let Some(url) = &metadata.userinfo_endpoint else { return Ok(None) };
        let url = endpoint(Some(url), "UserInfo")?;
        // The library would panic.
        if HeaderValue::from_str(access_token).is_err() {
            let why = "the provider's access token contains control characters, so it can't be sent to UserInfo";
            return Err(Error::Misconfigured(why.to_owned()));
        }
        let client =
            bare_client(&self.settings)?.set_user_info_url(typed_url(UserInfoUrl::new, url)?);
        let transport = Transport::new(&self.fetcher, url, Expected::UserInfo);
        // Callers compare the subject, because Okta's access tokens have two.
        let request = client.user_info(AccessToken::new(access_token.to_owned()), None);
        match request.request_async::<Extension, _, CoreGenderClaim>(&transport).await {
            Ok(info) => Ok(Some(info.additional_claims().original.clone())),
            Err(UserInfoError::Request(RequestError::Rejected { .. })) => Ok(None),
            Err(UserInfoError::Request(RequestError::Failed(error))) => Err(error),
            Err(_) => Err(transport.unexpected_response().into()),
        }
    }
}

/// Builds an authentication request (OpenID Connect Core §3.1.2.1) with a PKCE challenge (RFC 7636 §4.2). Any
/// query that the endpoint already has is preserved.
fn authorization_url(endpoint: &str, settings: &Settings, attempt: &Attempt) -> Result<Url, Error> {
    let client = bare_client(settings)?
        .set_auth_uri(typed_url(AuthUrl::new, endpoint)?)
        .set_redirect_uri(typed_url(RedirectUrl::new, &attempt.redirect_uri)?);
    let state = CsrfToken::new(attempt.state.clone());
    let nonce = Nonce::new(attempt.nonce.clone());
    let challenge = super::pkce::challenge(pkce_verifier(attempt.verifier).secret());
    let mut request = client
        .authorize_url(CoreAuthenticationFlow::AuthorizationCode, || state, || nonce)
        .add_scope(Scope::new(scope(settings)));
    for (name, value) in challenge {
        request = request.add_extra_param(name, value);
    }
    for (name, value) in assurance::parameters(settings) {
        request = request.add_extra_param(name, value);
    }
    Ok(request.url().0)
}

fn pkce_verifier(bytes: [u8; 32]) -> PkceCodeVerifier {
    PkceCodeVerifier::new(hex::encode(bytes))
}

/// Returns the `scope` parameter, which always starts with `openid`.
pub(super) fn scope(settings: &Settings) -> String {
    let mut scopes = vec!["openid"];
    match settings.scopes.as_slice() {
        [] => scopes.extend(["profile", "email"]),
        configured => {
            scopes.extend(configured.iter().map(String::as_str).filter(|scope| *scope != "openid"));
        }
    }
    scopes.join(" ")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn authorization_url_has_a_pkce_challenge_and_keeps_the_query_of_the_endpoint() {
        let settings = Settings {
            issuer_url: "https://idp.example".to_owned(),
            client_id: "a&b".to_owned(),
            ..Settings::default()
        };
        let attempt = Attempt {
            redirect_uri: "https://gw.example".to_owned(),
            state: "s".to_owned(),
            nonce: "n".to_owned(),
            verifier: [7; 32],
        };
        let url = authorization_url("https://idp.example/auth?p=1", &settings, &attempt).unwrap();
        assert_eq!(
            url.as_str(),
            "https://idp.example/auth?p=1&response_type=code&client_id=a%26b&state=s\
             &redirect_uri=https%3A%2F%2Fgw.example&scope=openid+profile+email\
             &code_challenge=GWfA_a7QuPJhjTsfSp-FQe0xVQWswm9aQfOC2ovdmVQ&code_challenge_method=S256&nonce=n"
        );
    }

    #[test]
    fn openid_scope_is_requested_exactly_once() {
        let scope_of = |scopes: &[&str]| {
            let scopes = scopes.iter().map(|scope| (*scope).to_owned()).collect();
            scope(&Settings { scopes, ..Settings::default() })
        };
        assert_eq!(scope_of(&["openid"]), "openid");
        assert_eq!(scope_of(&["groups", "openid"]), "openid groups");
    }
}
