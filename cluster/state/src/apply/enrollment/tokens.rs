//! Applies the commands that create, revoke and delete enrollment tokens.

use super::{FormationScope, deadlines};
use crate::apply::access::accountable;
use crate::apply::inventory;
use crate::apply::work::{ApplyContext, Decided, echo, found, reject, truncated};
use crate::command::{CreateToken, DeleteToken, RevokeToken};
use crate::ids::{OrgId, TokenId};
use crate::outcome::Outcome;
use crate::record::{EnrollmentToken, TOKEN_LABEL_BYTES_MAX, TOKENS_PER_FORMATION_MAX, permission};
use crate::rejection::Message;
use crate::space::Space;
use crate::version_gates::{RECOVERY_FROM, SAFE_DEFAULTS_FROM};
use crate::{codec, keys, query};

/// The limit on a formation's tokens before cluster version 12.
const FIRST_TOKENS_MAX: u32 = 1000;

/// Creates a token.
pub(in crate::apply) fn create_token(
    work: &mut ApplyContext<'_>,
    principal: &str,
    command: CreateToken,
) -> Decided {
    work.parent_organization(&command.org_id)?;
    let scope = FormationScope { org: &command.org_id, app: &command.app_id };
    work.parent_formation(scope.org, scope.app)?;
    check(work, &command)?;
    if query::token(&work.rows, scope.org, &command.token_id)?.is_some() {
        return reject(Message::TokenExists { token: echo(command.token_id.as_str()) });
    }
    let mut counters = deadlines::settle(work, scope)?;
    if counters.tokens >= FIRST_TOKENS_MAX && !work.has_version(SAFE_DEFAULTS_FROM)? {
        return reject(Message::TokenLimit);
    }
    if counters.tokens >= TOKENS_PER_FORMATION_MAX {
        return reject(Message::TooManyTokens);
    }
    counters.tokens += 1;
    scope.write_counters(work, &counters)?;
    if let Some(node) = &command.node_id {
        inventory::invite(work, scope.org, scope.app, node.clone())?;
    }
    let key = keys::formation_token(scope.org, scope.app, &command.token_id);
    let creator = match work.origin {
        Some(origin) if work.has_version(RECOVERY_FROM)? => {
            codec::encode(&accountable(work, origin)?)
        }
        _ => Vec::new(),
    };
    work.rows.put(Space::FormationToken, key, creator)?;
    let token = EnrollmentToken {
        token_id: command.token_id,
        org_id: command.org_id,
        app_id: command.app_id,
        secret_hash: command.secret_hash,
        label: command.label,
        max_uses: command.max_uses,
        uses: 0,
        expires_at: command.expires_at,
        tier: command.tier,
        permissions: command.permissions,
        certificate_validity_ms: command.certificate_validity_ms,
        created_at: work.entry.now,
        created_by: truncated(principal).to_owned(),
        revoked: false,
        node_id: command.node_id,
    };
    write(work, token)
}

/// Revokes a token.
pub(in crate::apply) fn revoke_token(
    work: &mut ApplyContext<'_>,
    command: &RevokeToken,
) -> Decided {
    let mut token = existing(work, &command.org_id, &command.token_id)?;
    token.revoked = true;
    write(work, token)
}

/// Deletes a token.
pub(in crate::apply) fn delete_token(
    work: &mut ApplyContext<'_>,
    command: &DeleteToken,
) -> Decided {
    let DeleteToken { org_id, token_id } = command;
    let token = existing(work, org_id, token_id)?;
    let scope = FormationScope { org: org_id, app: &token.app_id };
    let mut counters = deadlines::settle(work, scope)?;
    counters.tokens = counters.tokens.saturating_sub(1);
    scope.write_counters(work, &counters)?;
    let key = keys::formation_token(org_id, &token.app_id, token_id);
    work.rows.delete(Space::FormationToken, key)?;
    work.rows.delete(Space::EnrollmentToken, keys::token(org_id, token_id))?;
    Ok(Outcome::Done)
}

fn existing(work: &ApplyContext<'_>, org: &OrgId, token: &TokenId) -> Decided<EnrollmentToken> {
    let record = query::token(&work.rows, org, token)?;
    found(record, || Message::TokenNotFound { token: echo(token.as_str()) })
}

pub(super) fn write(work: &mut ApplyContext<'_>, token: EnrollmentToken) -> Decided {
    let key = keys::token(&token.org_id, &token.token_id);
    work.rows.put_record(Space::EnrollmentToken, key, &token)?;
    Ok(Outcome::Token(Box::new(token)))
}

fn check(work: &ApplyContext<'_>, command: &CreateToken) -> Decided<()> {
    if TokenId::parse(command.token_id.as_str()).is_err() {
        return reject(Message::InvalidTokenId);
    }
    if command.label.trim().is_empty() || command.label.len() > TOKEN_LABEL_BYTES_MAX {
        return reject(Message::InvalidTokenLabel);
    }
    if command.max_uses == Some(0) {
        return reject(Message::TokenMaxUsesZero);
    }
    if command.expires_at.is_some_and(|time| time <= work.entry.now) {
        return reject(Message::TokenExpiryInPast);
    }
    if command.permissions & !permission::ALL != 0 {
        return reject(Message::TokenPermissions);
    }
    if command.certificate_validity_ms == Some(0) {
        return reject(Message::TokenValidityZero);
    }
    Ok(())
}
