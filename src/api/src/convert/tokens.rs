//! Conversions for enrollment tokens.

use peat_gateway_api_types::{SecretText, TokenBody, TokenView};
use peat_gateway_control::Error;
use peat_gateway_control::enrollment::tokens::{CreatedToken, NewToken};
use peat_gateway_host::clock::unix_ms;

use super::certificates::mesh_permissions;

/// Describes a token that was just created. The response to a retry has no secret.
pub(crate) fn token_with_secret(created: CreatedToken, join: Option<SecretText>) -> TokenView {
    TokenView {
        token: created.secret.map(|secret| secret.as_str().to_owned()),
        join: join.map(|join| join.expose().to_owned()),
        ..TokenView::from(created.token)
    }
}

/// How long an enrollment token lasts unless the request says so: seven days.
const TOKEN_LIFETIME_MS: u64 = 7 * 24 * 3_600_000;

/// Validates a new enrollment token.
pub(crate) fn new_token(body: TokenBody) -> Result<NewToken, Error> {
    let expires_at = body.expires_at.unwrap_or_else(|| unix_ms() + TOKEN_LIFETIME_MS);
    Ok(NewToken {
        app_id: body.app_id,
        label: body.label,
        max_uses: Some(body.max_uses.unwrap_or(1)).filter(|uses| *uses != 0),
        // 0 means never, as in certificates, from which a caller may have copied the value.
        expires_at: Some(expires_at).filter(|time| *time != 0),
        tier: body.tier.into(),
        permissions: mesh_permissions(body.permissions)?,
        certificate_validity_ms: body.certificate_validity_ms,
        node_id: body.node_id,
    })
}
