//! Normalizes a provider's responses for `openidconnect`.
//!
//! The library rejects a whole response if any standard member has an unusual type, such as `expires_in` as a string
//! or `exp` with a fraction. It therefore gets only the members that the protocol depends on. The response itself
//! goes along as an extension, because roles and admission rules must see claims as the provider sent them.

use openidconnect::core::{
    CoreGenderClaim, CoreJweContentEncryptionAlgorithm, CoreJwsSigningAlgorithm, CoreTokenType,
};
use openidconnect::{
    AdditionalClaims, EmptyAdditionalClaims, ExtraDeviceAuthorizationFields, ExtraTokenFields,
    IdTokenFields, StandardTokenResponse,
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::token::text;
use crate::Claims;

/// Stands in for a URL that the library requires but never uses.
pub(super) const UNUSED_URL: &str = "about:blank";

pub(super) type TokenResponse = StandardTokenResponse<
    IdTokenFields<
        EmptyAdditionalClaims,
        Extension,
        CoreGenderClaim,
        CoreJweContentEncryptionAlgorithm,
        CoreJwsSigningAlgorithm,
    >,
    CoreTokenType,
>;

/// The member that normalization adds to every response.
#[derive(Deserialize, Serialize)]
pub(super) struct Extension {
    /// The response as the provider sent it.
    pub(super) original: Claims,
}

impl AdditionalClaims for Extension {}
impl ExtraDeviceAuthorizationFields for Extension {}
impl ExtraTokenFields for Extension {}

impl std::fmt::Debug for Extension {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The response may contain tokens.
        formatter.debug_struct("Extension").finish_non_exhaustive()
    }
}

/// The kind of response that an endpoint returns.
#[derive(Clone, Copy)]
pub(super) enum Expected {
    Tokens,
    DeviceCode,
    Introspection,
    UserInfo,
}

impl Expected {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Tokens => "tokens",
            Self::DeviceCode => "a device code",
            Self::Introspection => "a token's status",
            Self::UserInfo => "a user's claims",
        }
    }

    pub(super) fn normalize(self, original: Claims) -> Value {
        let string = |name| text(&original, name);
        // Microsoft's version 1.0 endpoints send numbers as strings.
        let number = |name| original.get(name)?.as_u64().or_else(|| string(name)?.parse().ok());
        let mut normalized = match self {
            // The ID token is parsed later, so that a malformed one doesn't lose a rotated refresh token.
            Self::Tokens => json!({
                "access_token": string("access_token").unwrap_or_default(),
                "token_type": string("token_type").unwrap_or("bearer"),
                "refresh_token": string("refresh_token"),
            }),
            Self::DeviceCode => json!({
                "device_code": original.get("device_code"),
                "user_code": original.get("user_code"),
                // The address is only shown to the user, so it may lack a scheme.
                "verification_uri": UNUSED_URL,
                "verification_uri_complete": original.get("verification_uri_complete"),
                "expires_in": number("expires_in"),
                "interval": number("interval"),
            }),
            Self::Introspection => json!({
                "active": original.get("active").is_some_and(|active| active == true),
                "token_type": string("token_type").filter(|kind| *kind != "access_token").unwrap_or("bearer"),
            }),
            Self::UserInfo => json!({"sub": string("sub").unwrap_or_default()}),
        };
        normalized["original"] = original.into();
        normalized
    }
}
