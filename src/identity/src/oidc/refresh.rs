//! Confirms with a refresh token that a user still has access (OpenID Connect Core §12).

use openidconnect::{OAuth2TokenResponse, RefreshToken};
use zeroize::Zeroizing;

use super::flows::Grant;
use super::responses::TokenResponse;
use super::token::text;
use super::transport::RequestError;
use super::{Checker, Tokens};
use crate::{Error, Identity};

/// The result of a refresh that the provider accepted.
pub struct Refreshed {
    /// The new tokens. Store them even if `identity` is an error, because the old refresh token may be spent.
    pub tokens: Tokens,
    /// The user as the new ID token describes them; `None` if the provider returned no ID token.
    pub identity: Option<Result<Identity, Error>>,
}

impl Tokens {
    /// Extracts the tokens from a token endpoint response.
    pub(super) fn of(response: &TokenResponse) -> Self {
        let original = &response.extra_fields().extra_fields().original;
        let refresh_token =
            response.refresh_token().map(|token| Zeroizing::new(token.secret().clone()));
        let id_token = text(original, "id_token").map(|token| Zeroizing::new(token.to_owned()));
        // Keycloak reports 0 for a token that doesn't expire.
        let lifetime = original.get("refresh_expires_in").and_then(serde_json::Value::as_u64);
        Self { refresh_token, refresh_expires_in_s: lifetime.filter(|s| *s > 0), id_token }
    }
}

impl Checker {
    /// Redeems a refresh token. The caller must compare the new identity's subject with the session's.
    ///
    /// # Errors
    /// `Rejected` if the provider no longer honors the token. Other errors leave the user's status unknown.
    pub async fn refresh(&self, refresh_token: &str, now_ms: u64) -> Result<Refreshed, Error> {
        let metadata = &self.discovery.current().await?.metadata;
        let (client, transport) = self.token_client(self.method(metadata), metadata)?;
        let token = RefreshToken::new(refresh_token.to_owned());
        let response = client.exchange_refresh_token(&token).request_async(&transport).await;
        let response = response.map_err(|error| {
            let code = match transport.error(error) {
                RequestError::Rejected { code } => code,
                RequestError::Failed(error) => return error,
            };
            let why = format!("the provider rejected the session's refresh token with {code}");
            match code {
                // Dex reports a revoked token as `invalid_request`, and Ory as `token_inactive`.
                "invalid_grant"
                | "invalid_token"
                | "invalid_request"
                | "invalid_scope"
                | "expired_token"
                | "token_inactive"
                | "access_denied"
                | "login_required"
                | "interaction_required"
                | "consent_required" => Error::Rejected(why),
                "invalid_client" | "unauthorized_client" | "unsupported_grant_type" => {
                    Error::Misconfigured(why)
                }
                // A proxy in front of the provider has its own errors, which say nothing about the person.
                _ => Error::Unavailable(why),
            }
        })?;
        let tokens = Tokens::of(&response);
        let identity = match tokens.id_token {
            Some(_) => Some(self.identify(metadata, &response, Grant::Refresh, now_ms).await),
            None => None,
        };
        Ok(Refreshed { tokens, identity })
    }
}
