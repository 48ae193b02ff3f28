//! Recording what a provider confirms about a person, and revoking the person's access.

use std::collections::BTreeMap;

use super::{api_tokens, decisions, rows};
use crate::apply::work::{ApplyContext, Decided};
use crate::ids::ScopedId;
use crate::query::security_settings::IdleTimeouts;
use crate::record::{
    AccessSubject, Account, ApiToken, Approval, EnrollmentToken, Grantee, Holder, Identity,
    Offboarded, Person, Provider, Provisioning, SUBJECT_PREFIX, Session,
};
use crate::space::Space;
use crate::version_gates::SAFE_DEFAULTS_FROM;
use crate::{keys, query};

/// Records that the provider confirmed a person at the time `at`, unless a later confirmation is known.
pub(super) fn confirm(work: &mut ApplyContext<'_>, person: &Person, at: u64) -> Decided<()> {
    let mut account = account(work, person)?;
    // A time in the future would override a later suspension.
    let at = at.min(work.entry.now);
    if at >= account.confirmed_at {
        account.person = person.clone();
        account.confirmed_at = at;
    }
    store(work, &account)
}

/// Suspends a person's API tokens until the provider confirms the person again.
pub(super) fn suspend(work: &mut ApplyContext<'_>, person: &Person) -> Decided<()> {
    let account = Account { suspended_at: work.entry.now, ..account(work, person)? };
    if !query::relocations(&work.rows)?.is_empty() {
        let creator = Some(Identity::Person(person.id()));
        for token in within_reach::<ApiToken>(work, &person.provider)? {
            if token.creator == creator {
                crate::apply::relocation::record_revocation(work, token.id.org.as_ref())?;
            }
        }
    }
    store(work, &account)
}

/// Returns a person's account, or a new one, linked to the SCIM user that matches the person.
fn account(work: &ApplyContext<'_>, person: &Person) -> Decided<Account> {
    let scim_user = match query::provisioning(&work.rows, person)? {
        Provisioning::Active(id) | Provisioning::Blocked(id) => Some(id),
        Provisioning::Unmanaged => None,
    };
    Ok(match query::account(&work.rows, &person.provider, &person.subject)? {
        Some(known) => Account { scim_user, ..known },
        None => Account {
            person: person.clone(),
            confirmed_at: 0,
            suspended_at: 0,
            offboarded_at: 0,
            scim_user,
        },
    })
}

fn store(work: &mut ApplyContext<'_>, account: &Account) -> Decided<()> {
    let key = keys::account(&account.person.provider, &account.person.subject);
    Ok(work.rows.put_record(Space::Account, key, account)?)
}

/// Returns the people of a provider whose account or session `matches`, with the account's SCIM user.
pub(super) fn find_people(
    work: &ApplyContext<'_>,
    provider: &ScopedId,
    matches: &dyn Fn(&Person, Option<&str>) -> bool,
) -> Decided<Vec<Person>> {
    let mut found = BTreeMap::new();
    // A session can predate accounts, or have a name that the person has changed since.
    for session in query::owned_by::<Session>(&work.rows, provider.org.as_ref())? {
        if let Holder::Person { person, .. } = session.holder
            && person.provider == *provider
            && matches(&person, None)
        {
            found.insert(person.subject.clone(), person);
        }
    }
    for Account { person, scim_user, .. } in query::accounts(&work.rows, provider)? {
        if matches(&person, scim_user.as_deref()) {
            found.insert(person.subject.clone(), person);
        }
    }
    Ok(found.into_values().collect())
}

/// Returns the person with a subject. One who has only used access tokens has no account yet.
pub(super) fn person_of(
    work: &ApplyContext<'_>,
    provider: &ScopedId,
    subject: &str,
) -> Decided<Person> {
    let known = find_people(work, provider, &|person, _| person.subject == subject)?.pop();
    Ok(known.unwrap_or_else(|| Person {
        provider: provider.clone(),
        subject: subject.to_owned(),
        name: format!("{SUBJECT_PREFIX}{subject}"),
        groups: Vec::new(),
        method: String::new(),
    }))
}

/// Offboards the person with a subject, if the provider exists.
pub(super) fn offboard_subject(
    work: &mut ApplyContext<'_>,
    provider: &ScopedId,
    subject: &str,
) -> Decided<()> {
    if query::scoped::<Provider>(&work.rows, provider)?.is_some() {
        let person = person_of(work, provider, subject)?;
        offboard(work, provider, &[person], &[])?;
    }
    Ok(())
}

/// Revokes the sessions, tokens and approvals of people. Records from before cluster version 8 identify
/// their author only by name, and are matched by the people's names and by `other_names`.
pub(super) fn offboard(
    work: &mut ApplyContext<'_>,
    provider: &ScopedId,
    people: &[Person],
    other_names: &[&str],
) -> Decided<Offboarded> {
    let now = work.entry.now;
    for person in people {
        decisions::record_end(
            work,
            AccessSubject::Person(provider.clone(), person.subject.clone()),
        )?;
        let account = Account { suspended_at: now, offboarded_at: now, ..account(work, person)? };
        store(work, &account)?;
    }
    let names = people.iter().map(|person| person.name.as_str()).chain(other_names.iter().copied());
    let principals: Vec<String> =
        names.map(|name| Grantee::person(provider.clone(), name).to_string()).collect();
    let is_theirs = |identity: Option<&Identity>, principal: &String| match identity {
        Some(Identity::Person(id)) => people.iter().any(|person| person.id() == *id),
        Some(_) => false,
        None => principals.contains(principal),
    };
    let mut revoked = Offboarded::default();
    let timeouts = IdleTimeouts::read(&work.rows)?;
    for session in query::owned_by::<Session>(&work.rows, provider.org.as_ref())? {
        if session.person_id().is_some_and(|id| people.iter().any(|person| person.id() == id)) {
            revoked.sessions += u32::from(now < timeouts.idle_until(&work.rows, &session)?);
            rows::delete::<Session>(work, &session.id)?;
        }
    }
    for token in within_reach::<ApiToken>(work, provider)? {
        if is_theirs(token.creator.as_ref(), &token.stamp.changed_by) {
            revoked.api_tokens += 1;
            api_tokens::delete(work, &token.id)?;
        }
    }
    for approval in within_reach::<Approval>(work, provider)? {
        let requester = approval.requester.as_ref().map(|party| &party.identity);
        if is_theirs(requester, &approval.requested_by)
            || approval.approved_by.as_ref().is_some_and(|by| is_theirs(None, by))
        {
            revoked.approvals += u32::from(now < approval.expires_at());
            rows::delete::<Approval>(work, &approval.id)?;
        }
    }
    if work.has_version(SAFE_DEFAULTS_FROM)? {
        let mut count = 0;
        for token in usable_enrollment_tokens(work, provider)? {
            if is_theirs(query::token_creator(&work.rows, &token)?.as_ref(), &token.created_by) {
                let key = keys::token(&token.org_id, &token.token_id);
                work.rows.put_record(
                    Space::EnrollmentToken,
                    key,
                    &EnrollmentToken { revoked: true, ..token },
                )?;
                count += 1;
            }
        }
        revoked.enrollment_tokens = Some(count);
    }
    Ok(revoked)
}

/// Returns the enrollment tokens that a provider's people can have created, and that still admit devices.
fn usable_enrollment_tokens(
    work: &ApplyContext<'_>,
    provider: &ScopedId,
) -> Decided<Vec<EnrollmentToken>> {
    let range = provider.org.as_ref().map_or_else(keys::full_range, keys::organization_range);
    let mut found = Vec::new();
    query::scan_records(
        &work.rows,
        Space::EnrollmentToken,
        &range,
        false,
        &mut |_, token: EnrollmentToken| {
            found.extend(token.is_usable_at(work.entry.now).then_some(token));
            true
        },
    )?;
    Ok(found)
}

/// Returns the records that a provider's people can have created. The platform's people act in all organizations.
pub(super) fn within_reach<T: query::Scoped>(
    work: &ApplyContext<'_>,
    provider: &ScopedId,
) -> Decided<Vec<T>> {
    let range = provider.org.as_ref().map_or_else(keys::full_range, keys::organization_range);
    let mut found = Vec::new();
    query::scan_records(&work.rows, T::SPACE, &range, false, &mut |_, record| {
        found.push(record);
        true
    })?;
    Ok(found)
}

/// Suspends the API tokens of all of a provider's people until each of them signs in again.
pub(super) fn suspend_all(work: &mut ApplyContext<'_>, provider: &ScopedId) -> Decided<()> {
    for account in query::accounts(&work.rows, provider)? {
        let account = Account { suspended_at: work.entry.now, ..account };
        store(work, &account)?;
    }
    Ok(())
}
