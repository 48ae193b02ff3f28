//! Verifies the tokens that users and machines present directly: by signature, or by introspection.

use openidconnect::core::CoreTokenType;
use openidconnect::{AccessToken, IntrospectionUrl, TokenIntrospectionResponse};
use peat_gateway_crypto::sha256;
use serde_json::Value;

use super::claims::{Audience, VerifiedClaims};
use super::client::typed_url;
use super::discovery::{Metadata, endpoint};
use super::responses::Expected;
use super::token::{text, texts};
use super::{Checker, Token, assurance};
use crate::{Claims, Error, Identity};

impl Checker {
    /// Verifies a signed token presented by a user or machine. It may be an ID token.
    pub async fn verify(&self, token: Token, now_ms: u64) -> Result<Identity, Error> {
        if token.needs_introspection() {
            let published = self.discovery.current().await?;
            if !published.keys.iter().any(|key| key.is_named_by(&token)) {
                let checked = self.introspect_signed(&published.metadata, &token, now_ms).await?;
                return checked.into_identity(&self.settings);
            }
        }
        self.accept(self.checked(token, Audience::Api, now_ms).await?, now_ms)
    }

    /// Like [`Checker::verify`], but rejects an ID token, which grants no access.
    pub async fn verify_access_token(&self, token: Token, now_ms: u64) -> Result<Identity, Error> {
        if !token.is_id_token() {
            return self.verify(token, now_ms).await;
        }
        if token.may_be_dex_access_token() {
            let encoded = token.encoded();
            let checked = self.checked(token, Audience::Api, now_ms).await?;
            // Only the provider knows which kind it is, and its UserInfo endpoint accepts only access tokens.
            let info = self.user_info(&self.discovery.current().await?.metadata, &encoded).await?;
            if info.is_some_and(|info| checked.is_about_subject(&info)) {
                return self.accept(checked, now_ms);
            }
        }
        let why = "this is an ID token; send the access token that came with it";
        Err(Error::Rejected(why.to_owned()))
    }

    /// Introspects an opaque token at the provider (RFC 7662).
    pub async fn introspect(&self, token: &str, now_ms: u64) -> Result<Identity, Error> {
        // A lenient provider might accept a re-encoded token, which would then count as a different credential.
        if token.matches('.').count() > 1 || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
            let why = "the token is malformed or encrypted: send a signed or opaque one, exactly as it was issued";
            return Err(Error::Rejected(why.to_owned()));
        }
        let metadata = &self.discovery.current().await?.metadata;
        let claims = self.introspected(metadata, token, "is not a signed JWT").await?;
        let hash = match text(&claims, "jti") {
            Some(id) => sha256::digest(format!("{} {id}", self.settings.issuer_url)),
            None => sha256::digest(token.trim_end_matches('=')),
        };
        let checked =
            VerifiedClaims::new(claims, hash, &self.settings, metadata, Audience::Api, now_ms)?;
        self.accept(checked, now_ms)
    }

    /// Introspects a token from Okta's org authorization server.
    async fn introspect_signed(
        &self,
        metadata: &Metadata,
        token: &Token,
        now_ms: u64,
    ) -> Result<VerifiedClaims, Error> {
        if !token.names_issuer(&self.settings) {
            let why = format!("the token's issuer is not {}", self.settings.issuer_url);
            return Err(Error::Rejected(why));
        }
        let encoded = token.encoded();
        let problem = "is signed with a key that the provider doesn't publish";
        let mut claims = self.introspected(metadata, &encoded, problem).await?;
        // Every application in the Okta org gets tokens whose audience is the org, so the client decides instead.
        let others = texts(claims.get("aud")).filter(|named| !self.settings.is_issuer(named));
        let audiences: Value = others.chain(text(&claims, "client_id")).collect();
        claims.insert("aud".to_owned(), audiences);
        // The provider has confirmed the token, but doesn't repeat all of its claims.
        for name in ["cid", "uid", "acr", "amr", "auth_time"] {
            if let Some(value) = token.claims.get(name) {
                claims.entry(name).or_insert_with(|| value.clone());
            }
        }
        let hash = sha256::digest(&token.signed);
        let mut checked =
            VerifiedClaims::new(claims, hash, &self.settings, metadata, Audience::Api, now_ms)?;
        assurance::check(&checked.claims, &self.settings, now_ms)?;
        self.complete(metadata, &mut checked, &encoded).await?;
        Ok(checked)
    }

    /// Returns the claims of an active access token. `problem` is the reason why the token needs introspection.
    async fn introspected(
        &self,
        metadata: &Metadata,
        token: &str,
        problem: &str,
    ) -> Result<Claims, Error> {
        let url = endpoint(metadata.introspection_endpoint.as_deref(), "introspection")
            .map_err(|why| Error::Rejected(format!("the token {problem}, and {why}")))?;
        let (client, transport) =
            self.authenticated(self.method(metadata), metadata, url, Expected::Introspection)?;
        let client = client.set_introspection_url(typed_url(IntrospectionUrl::new, url)?);
        let token = AccessToken::new(token.to_owned());
        let request = client.introspect(&token).set_token_type_hint("access_token");
        let response =
            request.request_async(&transport).await.map_err(|error| transport.error(error))?;
        if !response.active() || response.token_type() != Some(&CoreTokenType::Bearer) {
            let why = "the provider reports that this is not an active access token: get a new one";
            return Err(Error::Rejected(why.to_owned()));
        }
        let mut claims = response.extra_fields().original.clone();
        // These claims are optional. Subject and audience default to the client to which the token
        // was issued.
        let client = claims.get("client_id").cloned().unwrap_or_default();
        claims.entry("iss").or_insert_with(|| self.settings.issuer_url.as_str().into());
        claims.entry("aud").or_insert_with(|| client.clone());
        claims.entry("sub").or_insert(client);
        Ok(claims)
    }

    fn accept(&self, checked: VerifiedClaims, now_ms: u64) -> Result<Identity, Error> {
        assurance::check(&checked.claims, &self.settings, now_ms)?;
        checked.into_identity(&self.settings)
    }
}
