//! Conversions for API tokens.

use std::collections::BTreeMap;

use peat_gateway_api_types::ApiTokenView;
use peat_gateway_control::access::{Secret, TokenStanding};
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::record::ApiToken;

use super::grants::grant_view;

type Standings = BTreeMap<ScopedId, TokenStanding>;

/// Describes a token, without its secret.
pub(crate) fn api_token_view(token: ApiToken, standings: &Standings) -> ApiTokenView {
    let (suspended, suspends_at) = match standings.get(&token.id) {
        Some(TokenStanding::Suspended(why)) => (Some(why.clone()), None),
        Some(TokenStanding::ValidUntil(end)) if *end < token.secret.until => (None, Some(*end)),
        _ => (None, None),
    };
    ApiTokenView {
        api_token_id: token.id.to_string(),
        name: token.name,
        grant: grant_view(token.grant),
        networks: token.networks,
        expires_at: token.secret.until,
        last_used_at: token.last_used_at,
        previous_valid_until: token.previous.map(|previous| previous.until),
        suspended,
        suspends_at,
        stamp: token.stamp.into(),
        secret: None,
    }
}

/// Describes a token that was just created or rotated. The response to a retry has no secret.
pub(crate) fn api_token_with_secret(
    token: ApiToken,
    secret: Option<Secret>,
    standings: &Standings,
) -> ApiTokenView {
    ApiTokenView {
        secret: secret.map(|secret| secret.text().to_string()),
        ..api_token_view(token, standings)
    }
}
