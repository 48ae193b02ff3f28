//! Creating, extending and revoking sessions.

use super::{accounts, consume_credential, expiry, rows};
use crate::apply::work::{ApplyContext, Decided, check_revision, found};
use crate::command::{Actor, EndProviderSessions, OpenSession};
use crate::ids::{OrgId, ScopedId};
use crate::outcome::Outcome;
use crate::query::security_settings::IdleTimeouts;
use crate::record::{
    Holder, Provider, Provisioning, SESSION_LIFE_MS, SESSIONS_PER_PRINCIPAL_MAX, Session,
};
use crate::rejection::Message;
use crate::space::Space;
use crate::{keys, query};

pub(super) fn open(work: &mut ApplyContext<'_>, actor: &Actor, command: OpenSession) -> Decided {
    let OpenSession { id, secret_hash, holder, proof, basis, secret } = command;
    if let Holder::Person { person, .. } = &holder {
        let provider = query::scoped::<Provider>(&work.rows, &person.provider)?;
        let provider = found(provider.filter(|provider| provider.enabled), || {
            Message::EnabledProviderNotFound { id: person.provider.clone() }
        })?;
        if let Some(basis) = &basis {
            // The credential was verified with the settings of this revision.
            check_revision(Some(basis.provider_revision), provider.stamp.revision)?;
            accounts::confirm(work, person, basis.validated_at)?;
        }
    }
    if let Some(proof) = proof {
        consume_credential(work, proof.hash, proof.until)?;
    }
    let others = own(work, id.org.as_ref(), &actor.principal)?;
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
        basis,
    };
    let key = keys::scoped(&session.id);
    let purge_at = work.entry.now.saturating_add(SESSION_LIFE_MS);
    expiry::schedule_purge(work, Space::Session, &key, purge_at)?;
    if let Some(secret) = secret {
        expiry::schedule_purge(work, Space::SessionSecret, &key, purge_at)?;
        work.rows.put_record(Space::SessionSecret, key, &secret)?;
    }
    rows::put(work, &session.id, &session)?;
    Ok(Outcome::Done)
}

pub(super) fn record_use(work: &mut ApplyContext<'_>, id: &ScopedId) -> Decided {
    let session: Session = rows::existing(work, id)?;
    let now = work.entry.now;
    if IdleTimeouts::read(&work.rows)?.idle_until(&work.rows, &session)? <= now {
        return rows::delete::<Session>(work, id);
    }
    rows::put(work, id, &Session { last_used_at: now, ..session })?;
    Ok(Outcome::Done)
}

/// Deletes the sessions that `is_selected` accepts, given the time at which each expires if it stays idle.
pub(in crate::apply) fn delete_sessions(
    work: &mut ApplyContext<'_>,
    is_selected: impl Fn(&Session, u64) -> bool,
) -> Decided<()> {
    for (session, idle_until) in IdleTimeouts::all_sessions(&work.rows)? {
        if is_selected(&session, idle_until) {
            rows::delete::<Session>(work, &session.id)?;
        }
    }
    Ok(())
}

/// Returns the caller's sessions. A person's name may have changed, or may belong to another person too.
fn own(work: &ApplyContext<'_>, owner: Option<&OrgId>, principal: &str) -> Decided<Vec<Session>> {
    Ok(match work.origin.and_then(|origin| origin.identity.person()) {
        Some(person) => query::sessions_of_person(&work.rows, person)?,
        None => query::sessions_of(&work.rows, owner, principal)?,
    })
}

pub(super) fn revoke_own(
    work: &mut ApplyContext<'_>,
    owner: Option<&OrgId>,
    principal: &str,
) -> Decided {
    for session in own(work, owner, principal)? {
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
            // A logout token doesn't reveal whether the person signed out or was removed. A directory does.
            if command.proof.is_some()
                && session.basis.is_some()
                && !matches!(query::provisioning(&work.rows, person)?, Provisioning::Active(_))
            {
                accounts::suspend(work, person)?;
            }
            rows::delete::<Session>(work, &session.id)?;
        }
    }
    Ok(Outcome::Done)
}
