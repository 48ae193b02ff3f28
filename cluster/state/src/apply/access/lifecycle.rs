//! The commands that revalidate, suspend, offboard and provision a provider's people.

use super::accounts::{confirm, find_people, offboard, person_of, suspend, within_reach};
use super::{api_tokens, directory, roles, rows};
use crate::apply::work::{ApplyContext, Decided, echo, reject};
use crate::command::{Actor, ChangeLifecycle};
use crate::ids::ScopedId;
use crate::outcome::Outcome;
use crate::record::{
    ApiToken, Grantee, Holder, Identity, Offboarded, Person, Provider, RoleBinding, SUBJECT_PREFIX,
    SealedSecret, Session, SessionBasis,
};
use crate::rejection::{Message, RecordKind};
use crate::space::Space;
use crate::version_gates::SAFE_DEFAULTS_FROM;
use crate::{keys, query};

pub(super) fn decide(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    change: ChangeLifecycle,
) -> Decided {
    use ChangeLifecycle::*;
    match change {
        RequestRevalidation(id) => {
            let mut session: Session = rows::existing(work, &id)?;
            if let Some(basis) = &mut session.basis {
                basis.is_requested = true;
            }
            rows::put(work, &id, &session)?;
        }
        RecordRevalidation { id, confirmed, secret } => revalidated(work, &id, confirmed, secret)?,
        Suspend(id) => {
            if let Holder::Person { person, .. } = rows::existing::<Session>(work, &id)?.holder {
                suspend(work, &person)?;
            }
            rows::delete::<Session>(work, &id)?;
        }
        Confirm { person, at } => {
            rows::existing::<Provider>(work, &person.provider)?;
            confirm(work, &person, at)?;
        }
        Offboard { provider, name } => return offboard_by_name(work, &provider, &name),
        EnableScim { provider, secret_hash, valid_for_ms } => {
            // The token controls the provider's groups, so its holder becomes a sponsor of the provider.
            let changed = Outcome::Provider(Box::new(rows::existing(work, &provider)?));
            directory::enable(work, actor, provider, secret_hash, valid_for_ms)?;
            return Ok(changed);
        }
        DisableScim(provider) => directory::disable(work, &provider)?,
        PutEntry(command) => return directory::put(work, actor, command),
        DeleteEntry { provider, kind, id } => {
            return directory::delete(work, actor, &provider, kind, &id);
        }
    }
    Ok(Outcome::Done)
}

/// Ignores what is older than the stored state, because a former leader may report late.
fn revalidated(
    work: &mut ApplyContext<'_>,
    id: &ScopedId,
    confirmed: Option<(Person, SessionBasis)>,
    secret: Option<SealedSecret>,
) -> Decided<()> {
    let mut session: Session = rows::existing(work, id)?;
    let stored = query::session_secret(&work.rows, id)?;
    if let Some(new) = secret
        && let Some(old) = stored
        && new.record_version > old.record_version
    {
        work.rows.put_record(Space::SessionSecret, keys::scoped(id), &new)?;
    }
    if let Some((confirmed, new)) = confirmed
        && let Holder::Person { person, .. } = &mut session.holder
        && let Some(old) = &mut session.basis
        && new.validated_at >= old.validated_at
    {
        confirm(work, &confirmed, new.validated_at)?;
        *person = confirmed;
        *old = new;
        rows::put(work, id, &session)?;
    }
    Ok(())
}

fn offboard_by_name(work: &mut ApplyContext<'_>, provider: &ScopedId, name: &str) -> Decided {
    rows::existing::<Provider>(work, provider)?;
    let grantee = Grantee::person(provider.clone(), name);
    let people = match name.strip_prefix(SUBJECT_PREFIX) {
        Some(subject) => vec![person_of(work, provider, subject)?],
        None => find_people(work, provider, &|person, _| {
            Grantee::person(provider.clone(), &person.name) == grantee
        })?,
    };
    let mut revoked = offboard(work, provider, &people, &[name])?;
    // A deactivation over SCIM can be temporary, so only this command removes roles.
    if work.has_version(SAFE_DEFAULTS_FROM)? {
        revoked.role_bindings = Some(unbind(work, grantee, &people)?);
    }
    let Offboarded { sessions, api_tokens, approvals, enrollment_tokens, role_bindings } = revoked;
    let counts = [
        sessions,
        api_tokens,
        approvals,
        enrollment_tokens.unwrap_or(0),
        role_bindings.unwrap_or(0),
    ];
    if people.is_empty() && counts == [0; 5] {
        let id = ScopedId { org: None, id: echo(name) };
        return reject(Message::RecordNotFound { kind: RecordKind::Person, id });
    }
    Ok(Outcome::Offboarded(revoked))
}

/// Deletes the role bindings of `named`, and those of the people's names and subjects. Returns their number.
fn unbind(work: &mut ApplyContext<'_>, named: Grantee, people: &[Person]) -> Decided<u32> {
    let provider = named.provider.clone();
    let mut grantees = vec![named];
    for person in people {
        grantees.push(Grantee::person(provider.clone(), &person.name));
        grantees.push(Grantee::person(
            provider.clone(),
            &format!("{SUBJECT_PREFIX}{}", person.subject),
        ));
    }
    let mut count = 0;
    for binding in within_reach::<RoleBinding>(work, &provider)? {
        if grantees.contains(&binding.grantee) {
            roles::revoke(work, &binding.id())?;
            count += 1;
        }
    }
    Ok(count)
}

/// Deletes the API tokens of a provider's people, which a later provider with the same ID must not inherit.
pub(super) fn delete_tokens(work: &mut ApplyContext<'_>, provider: &ScopedId) -> Decided<()> {
    for token in within_reach::<ApiToken>(work, provider)? {
        if matches!(&token.creator, Some(Identity::Person(id)) if id.provider == *provider) {
            api_tokens::delete(work, &token.id)?;
        }
    }
    Ok(())
}
