//! Creating, extending and revoking sessions.

use super::{consume_credential, expiry, rows};
use crate::apply::work::{ApplyContext, Decided, found};
use crate::command::{Actor, EndProviderSessions, OpenSession};
use crate::ids::{OrgId, ScopedId};
use crate::outcome::Outcome;
use crate::record::{Holder, Provider, SESSIONS_PER_PRINCIPAL_MAX, Session};
use crate::rejection::Message;
use crate::space::Space;
use crate::{keys, query};

pub(super) fn open(work: &mut ApplyContext<'_>, actor: &Actor, command: OpenSession) -> Decided {
    let OpenSession { id, secret_hash, holder, proof } = command;
    if let Holder::Person { person, .. } = &holder {
        let provider = query::scoped::<Provider>(&work.rows, &person.provider)?;
        found(provider.filter(|provider| provider.enabled), || Message::EnabledProviderNotFound {
            id: person.provider.clone(),
        })?;
    }
    if let Some(proof) = proof {
        consume_credential(work, proof.hash, proof.until)?;
    }
    let others = query::sessions_of(&work.rows, id.org.as_ref(), &actor.principal)?;
    if others.len() >= SESSIONS_PER_PRINCIPAL_MAX
        && let Some(oldest) = others.iter().min_by_key(|session| session.last_used_at)
    {
        rows::delete::<Session>(work, &oldest.id)?;
    }
    let session = Session {
        id,
        secret_hash,
        principal: actor.principal.clone(),
        holder,
        source: actor.source.clone(),
        created_at: work.entry.now,
        last_used_at: work.entry.now,
    };
    expiry::schedule_purge(work, Space::Session, &keys::scoped(&session.id), session.expires_at())?;
    rows::put(work, &session.id, &session)?;
    Ok(Outcome::Done)
}

pub(super) fn record_use(work: &mut ApplyContext<'_>, id: &ScopedId) -> Decided {
    let session: Session = rows::existing(work, id)?;
    let now = work.entry.now;
    if session.idle_until() <= now {
        return rows::delete::<Session>(work, id);
    }
    rows::put(work, id, &Session { last_used_at: now, ..session })?;
    Ok(Outcome::Done)
}

pub(super) fn revoke_all_of(
    work: &mut ApplyContext<'_>,
    owner: Option<&OrgId>,
    principal: &str,
) -> Decided {
    for session in query::sessions_of(&work.rows, owner, principal)? {
        rows::delete::<Session>(work, &session.id)?;
    }
    Ok(Outcome::Done)
}

pub(super) fn revoke_at_provider(
    work: &mut ApplyContext<'_>,
    command: &EndProviderSessions,
) -> Decided {
    if let Some(proof) = &command.proof {
        consume_credential(work, proof.hash, proof.until)?;
    }
    for session in query::owned_by::<Session>(&work.rows, command.provider.org.as_ref())? {
        if let Holder::Person { person, provider_session } = &session.holder
            && person.provider == command.provider
            && command.subject.as_ref().is_none_or(|subject| *subject == person.subject)
            && (command.provider_session.is_none() || command.provider_session == *provider_session)
        {
            rows::delete::<Session>(work, &session.id)?;
        }
    }
    Ok(Outcome::Done)
}
