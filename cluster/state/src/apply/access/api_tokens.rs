//! Creating, rotating and deleting API tokens.

use super::{parties, rows};
use crate::apply::work::{ApplyContext, Decided, check_revision, reject};
use crate::command::{Actor, CreateApiToken, RotateApiToken};
use crate::ids::{OrgId, ScopedId};
use crate::outcome::Outcome;
use crate::query;
use crate::record::{API_TOKENS_MAX, ApiToken, Identity, Session, TimedHash};
use crate::rejection::Message;

pub(super) fn create(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    command: CreateApiToken,
) -> Decided {
    let CreateApiToken { id, name, grant, networks, secret_hash, valid_for_ms } = command;
    let id = ScopedId { org: grant.org_id.clone(), id };
    rows::check_grant(work, &grant, None, &name)?;
    rows::check_new::<ApiToken>(work, &id, API_TOKENS_MAX)?;
    if query::owned_by::<ApiToken>(&work.rows, id.org.as_ref())?
        .iter()
        .any(|other| other.name == name)
    {
        return reject(Message::ApiTokenNameTaken { name });
    }
    let secret =
        TimedHash { hash: secret_hash, until: work.entry.now.saturating_add(valid_for_ms) };
    let stamp = rows::stamp(work, actor);
    let creator = creator(work)?;
    store(
        work,
        ApiToken {
            id,
            name,
            grant,
            networks,
            secret,
            previous: None,
            last_used_at: None,
            stamp,
            creator,
        },
    )
}

pub(super) fn rotate(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    command: &RotateApiToken,
) -> Decided {
    let token: ApiToken = rows::existing(work, &command.id)?;
    check_revision(command.expected_revision, token.stamp.revision)?;
    let now = work.entry.now;
    let until = token.secret.until.min(now.saturating_add(command.overlap_ms));
    // Without an overlap, drop the old secret, because a node with a slow clock would still accept it.
    let previous = (until > now).then_some(TimedHash { hash: token.secret.hash, until });
    let secret =
        TimedHash { hash: command.secret_hash, until: now.saturating_add(command.valid_for_ms) };
    let stamp = rows::stamp(work, actor);
    let creator = match creator(work)? {
        // A token of unknown origin must not detach a token from its creator.
        None | Some(Identity::Token(_)) => token.creator.clone(),
        known => known,
    };
    store(work, ApiToken { secret, previous, stamp, creator, ..token })
}

fn creator(work: &ApplyContext<'_>) -> Decided<Option<Identity>> {
    work.origin.map(|origin| parties::accountable(work, origin)).transpose()
}

pub(super) fn record_use(work: &mut ApplyContext<'_>, id: &ScopedId) -> Decided {
    let token = ApiToken { last_used_at: Some(work.entry.now), ..rows::existing(work, id)? };
    store(work, token)
}

pub(super) fn delete(work: &mut ApplyContext<'_>, id: &ScopedId) -> Decided {
    let token: ApiToken = rows::existing(work, id)?;
    revoke_sessions(work, id.org.as_ref(), &token.principal())?;
    rows::delete::<ApiToken>(work, id)
}

fn store(work: &mut ApplyContext<'_>, token: ApiToken) -> Decided {
    rows::put(work, &token.id, &token)?;
    Ok(Outcome::ApiToken(Box::new(token)))
}

fn revoke_sessions(work: &mut ApplyContext<'_>, owner: Option<&OrgId>, principal: &str) -> Decided {
    for session in query::sessions_of(&work.rows, owner, principal)? {
        rows::delete::<Session>(work, &session.id)?;
    }
    Ok(Outcome::Done)
}
