//! Verifies the tokens that are addressed to the gateway as a client: ID tokens (OpenID Connect Core §3.1.3.7) and
//! logout tokens, to which the same rules apply.

use std::time::{Duration, UNIX_EPOCH};

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use openidconnect::core::CoreIdToken;
use openidconnect::{ClaimsVerificationError, Nonce};
use serde_json::json;

use super::claims::{Audience, VerifiedClaims, wrong_audience};
use super::client::bare_client;
use super::token::{text, texts};
use super::{Checker, Token};
use crate::Error;

/// The end of the year 9999. A later expiration time is capped, because the library's dates have a limited range.
const EXPIRATION_S_MAX: u64 = 253_402_300_799;

impl Checker {
    /// Verifies an ID token or logout token. `nonce` is that of the authentication request, if there was one.
    pub(super) async fn verify_for_client(
        &self,
        token: &str,
        nonce: Option<&str>,
        now_ms: u64,
    ) -> Result<VerifiedClaims, Error> {
        let token = Token::read(token).ok_or_else(|| {
            Error::Rejected("the provider's token is missing or is not a signed JWT".to_owned())
        })?;
        let checked = self.checked(token, Audience::Client, now_ms).await?;
        let client = bare_client(&self.settings)?;
        // `checked` has verified the signature, with `jsonwebtoken`, and the issuer. This library can't: it rejects a token
        // in which any standard claim has an unusual type, and the normalized copy has no signature (ADR 0043).
        let verifier = (client.id_token_verifier())
            .insecure_disable_signature_check()
            .require_issuer_match(false)
            .set_other_audience_verifier_fn(|_| true)
            .set_time_fn(move || (UNIX_EPOCH + Duration::from_millis(now_ms)).into());
        let token = protocol_claims(&checked)?;
        let claims = match nonce {
            Some(nonce) => token.claims(&verifier, &Nonce::new(nonce.to_owned())),
            None => token.claims(&verifier, |_: Option<&Nonce>| Ok(())),
        };
        let claims = claims.map_err(|error| match error {
            ClaimsVerificationError::InvalidAudience(_) => {
                wrong_audience(&checked.claims, &self.settings.client_id)
            }
            ClaimsVerificationError::InvalidNonce(_) => {
                Error::Rejected("the ID token's nonce belongs to another sign-in".to_owned())
            }
            other => Error::Rejected(format!("the provider's token is invalid: {other}")),
        })?;
        if claims.authorized_party().is_some_and(|party| party != client.client_id()) {
            let why = "the token was issued to another client (`azp`)";
            return Err(Error::Rejected(why.to_owned()));
        }
        Ok(checked)
    }
}

/// Returns a copy of a token with only the claims that the library needs. It can't parse a token in which another
/// standard claim has an unusual type, such as `amr` as a string, or a logout token without `sub`.
fn protocol_claims(checked: &VerifiedClaims) -> Result<CoreIdToken, Error> {
    let claims = &checked.claims;
    let payload = json!({
        "iss": text(claims, "iss"),
        "sub": text(claims, "sub").unwrap_or_default(),
        "aud": texts(claims.get("aud")).collect::<Vec<_>>(),
        "azp": text(claims, "azp"),
        "nonce": text(claims, "nonce"),
        "exp": checked.valid_until_ms.div_ceil(1000).min(EXPIRATION_S_MAX),
        // The library requires this claim, but doesn't check it.
        "iat": 0,
    });
    let [header, payload] =
        [json!({"alg": "none"}), payload].map(|part| URL_SAFE_NO_PAD.encode(part.to_string()));
    let token = format!("{header}.{payload}.").parse();
    token.map_err(|error| Error::Rejected(format!("the provider's token is malformed: {error}")))
}
