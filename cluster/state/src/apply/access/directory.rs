//! Changing a provider's SCIM directory.

use super::{accounts, decisions, directory_trust, rows};
use crate::apply::work::{ApplyContext, Decided, check_revision, echo, found, reject};
use crate::command::{Actor, PutEntry};
use crate::ids::{Hash32, ScopedId};
use crate::outcome::Outcome;
use crate::record::{
    ALIASES_MAX, AccessSubject, DIRECTORY_ENTRIES_MAX, Directory, DirectoryEntry, DirectoryIndex,
    EntryContent, EntryKind, Offboarded, Provisioning, TimedHash,
};
use crate::rejection::{Message, RecordKind};
use crate::space::Space;
use crate::version_gates::RECOVERY_FROM;
use crate::{keys, query};

pub(super) fn enable(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    provider: ScopedId,
    hash: Hash32,
    valid_for_ms: u64,
) -> Decided<()> {
    let secret = TimedHash { hash, until: work.entry.now.saturating_add(valid_for_ms) };
    let stamp = rows::stamp(work, actor);
    let directory = match query::scoped::<Directory>(&work.rows, &provider)? {
        Some(before) => Directory { secret, stamp, ..before },
        None => Directory { provider, secret, users: 0, groups: 0, deleted_users: 0, stamp },
    };
    if work.has_version(RECOVERY_FROM)? {
        directory_trust::record_contact(work, &directory.provider)?;
    }
    rows::put(work, &directory.provider, &directory)
}

pub(super) fn disable(work: &mut ApplyContext<'_>, provider: &ScopedId) -> Decided<()> {
    rows::existing::<Directory>(work, provider)?;
    for space in [Space::Directory, Space::DirectoryEntry, Space::DirectoryIndex] {
        work.rows.delete_range(space, &keys::provider_range(provider), &|_| true)?;
    }
    if work.has_version(RECOVERY_FROM)? {
        directory_trust::record_disabled(work, provider)?;
    }
    Ok(())
}

pub(super) fn put(work: &mut ApplyContext<'_>, actor: &Actor, command: PutEntry) -> Decided {
    let PutEntry { provider, kind, id, replaces_revision, mut content, added, removed } = command;
    rows::existing::<Directory>(work, &provider)?;
    let named =
        query::indexed_entries(&work.rows, &provider, DirectoryIndex::Name(kind), &content.name)?;
    if named.iter().any(|other| other.id != id && !other.is_deleted) {
        let id = ScopedId { org: None, id: echo(&content.name) };
        return reject(Message::RecordExists { kind: RecordKind::DirectoryEntry, id });
    }
    let mut created_at = work.entry.now;
    let mut was_active = true;
    if replaces_revision.is_some() {
        let before = existing(work, &provider, kind, &id)?;
        check_revision(replaces_revision, before.stamp.revision)?;
        unindex(work, &provider, kind, &before)?;
        if kind == EntryKind::Group
            && (&before.content.name, &before.content.external_id)
                != (&content.name, &content.external_id)
        {
            directory_trust::record_former_group(work, &provider, &before.content)?;
        }
        created_at = before.created_at;
        was_active = before.content.is_active;
        // Entra ID renames a user when it is deleted there, and the old name must stay blocked.
        if !content.is_active {
            let former = std::iter::once(before.content.name).chain(before.content.aliases);
            for name in former {
                if !content.aliases.contains(&name) {
                    content.aliases.push(name);
                }
            }
        }
    } else {
        count_new(work, &provider, kind)?;
    }
    if kind == EntryKind::User && content.is_active != was_active {
        let record = if was_active { decisions::record_end } else { decisions::record_grant };
        record(work, AccessSubject::User(provider.clone(), id.clone()))?;
    }
    content.aliases.truncate(ALIASES_MAX);
    let stamp = rows::stamp(work, actor);
    let entry = DirectoryEntry { id, content, is_deleted: false, created_at, stamp };
    store(work, &provider, kind, &entry)?;
    if kind == EntryKind::Group {
        for user in &removed {
            set_member(work, &provider, &entry.id, user, false)?;
        }
        for user in &added {
            let known = query::directory_entry(&work.rows, &provider, EntryKind::User, user)?;
            if known.is_some_and(|known| !known.is_deleted) {
                set_member(work, &provider, &entry.id, user, true)?;
            }
        }
    } else if was_active && !entry.content.is_active {
        directory_trust::record_deactivation(work, &provider, &entry.id)?;
        return offboard(work, &provider, &entry).map(Outcome::Offboarded);
    }
    Ok(Outcome::Done)
}

/// Deactivates a user, if the directory has it.
pub(super) fn deactivate(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    provider: &ScopedId,
    id: &str,
) -> Decided<()> {
    let user = query::directory_entry(&work.rows, provider, EntryKind::User, id)?;
    let Some(user) = user.filter(|user| user.content.is_active) else { return Ok(()) };
    let command = PutEntry {
        provider: provider.clone(),
        kind: EntryKind::User,
        id: user.id,
        replaces_revision: Some(user.stamp.revision),
        content: EntryContent { is_active: false, ..user.content },
        added: Vec::new(),
        removed: Vec::new(),
    };
    put(work, actor, command).map(drop)
}

pub(super) fn delete(
    work: &mut ApplyContext<'_>,
    actor: &Actor,
    provider: &ScopedId,
    kind: EntryKind,
    id: &str,
) -> Decided {
    let mut directory: Directory = rows::existing(work, provider)?;
    let mut entry = existing(work, provider, kind, id)?;
    if kind == EntryKind::Group {
        for user in query::indexed_ids(&work.rows, provider, DirectoryIndex::Members, id)? {
            set_member(work, provider, id, &user, false)?;
        }
        unindex(work, provider, kind, &entry)?;
        directory_trust::record_former_group(work, provider, &entry.content)?;
        work.rows.delete(Space::DirectoryEntry, keys::directory_entry(provider, kind, id))?;
        directory.groups = directory.groups.saturating_sub(1);
        rows::put(work, provider, &directory)?;
        return Ok(Outcome::Done);
    }
    for group in query::indexed_ids(&work.rows, provider, DirectoryIndex::Groups, id)? {
        set_member(work, provider, &group, id, false)?;
    }
    if entry.content.is_active {
        directory_trust::record_deactivation(work, provider, id)?;
        decisions::record_end(work, AccessSubject::User(provider.clone(), id.to_owned()))?;
    }
    // Only the identifiers are kept, which block the person's sign-in.
    entry.content = EntryContent { is_active: false, attributes: String::new(), ..entry.content };
    entry.is_deleted = true;
    entry.stamp = rows::stamp(work, actor);
    store(work, provider, kind, &entry)?;
    directory.users = directory.users.saturating_sub(1);
    directory.deleted_users += 1;
    rows::put(work, provider, &directory)?;
    offboard(work, provider, &entry).map(Outcome::Offboarded)
}

/// Offboards the people that a deactivated or deleted user now blocks.
fn offboard(
    work: &mut ApplyContext<'_>,
    provider: &ScopedId,
    user: &DirectoryEntry,
) -> Decided<Offboarded> {
    let EntryContent { name, external_id, aliases, .. } = &user.content;
    let names: Vec<&str> = std::iter::once(name).chain(aliases).map(String::as_str).collect();
    let is_named = |text: &str| names.iter().any(|name| name.eq_ignore_ascii_case(text));
    let candidates = accounts::find_people(work, provider, &|person, linked| {
        linked == Some(user.id.as_str())
            || external_id.as_ref() == Some(&person.subject)
            || is_named(&person.name)
            || is_named(&person.subject)
    })?;
    let mut people = Vec::new();
    for person in candidates {
        if matches!(query::provisioning(&work.rows, &person)?, Provisioning::Blocked(_)) {
            people.push(person);
        }
    }
    // An address can be shared with another user, whose records must stay.
    let mut own_names = vec![name.as_str()];
    for alias in aliases {
        let mut users = query::indexed_ids(&work.rows, provider, DirectoryIndex::Alias, alias)?;
        let by_name = DirectoryIndex::Name(EntryKind::User);
        users.extend(query::indexed_ids(&work.rows, provider, by_name, alias)?);
        if users.iter().all(|id| *id == user.id) {
            own_names.push(alias);
        }
    }
    accounts::offboard(work, provider, &people, &own_names)
}

fn existing(
    work: &ApplyContext<'_>,
    provider: &ScopedId,
    kind: EntryKind,
    id: &str,
) -> Decided<DirectoryEntry> {
    let entry = query::directory_entry(&work.rows, provider, kind, id)?;
    found(entry.filter(|entry| !entry.is_deleted), || Message::RecordNotFound {
        kind: RecordKind::DirectoryEntry,
        id: ScopedId { org: None, id: echo(id) },
    })
}

fn count_new(work: &mut ApplyContext<'_>, provider: &ScopedId, kind: EntryKind) -> Decided<()> {
    let mut directory: Directory = rows::existing(work, provider)?;
    let max = DIRECTORY_ENTRIES_MAX;
    if (directory.users + directory.groups + directory.deleted_users) as usize >= max {
        return reject(Message::RecordLimit { kind: RecordKind::DirectoryEntry, max });
    }
    match kind {
        EntryKind::User => directory.users += 1,
        EntryKind::Group => directory.groups += 1,
    }
    rows::put(work, provider, &directory)
}

fn index_keys(provider: &ScopedId, kind: EntryKind, entry: &DirectoryEntry) -> Vec<Vec<u8>> {
    let EntryContent { name, external_id, aliases, .. } = &entry.content;
    std::iter::once((DirectoryIndex::Name(kind), name))
        .chain(external_id.iter().map(|id| (DirectoryIndex::ExternalId(kind), id)))
        .chain(aliases.iter().map(|alias| (DirectoryIndex::Alias, alias)))
        .map(|(index, value)| keys::directory_index(provider, index, value, &entry.id))
        .collect()
}

fn store(
    work: &mut ApplyContext<'_>,
    provider: &ScopedId,
    kind: EntryKind,
    entry: &DirectoryEntry,
) -> Decided<()> {
    for key in index_keys(provider, kind, entry) {
        work.rows.put(Space::DirectoryIndex, key, Vec::new())?;
    }
    let key = keys::directory_entry(provider, kind, &entry.id);
    Ok(work.rows.put_record(Space::DirectoryEntry, key, entry)?)
}

fn unindex(
    work: &mut ApplyContext<'_>,
    provider: &ScopedId,
    kind: EntryKind,
    entry: &DirectoryEntry,
) -> Decided<()> {
    for key in index_keys(provider, kind, entry) {
        work.rows.delete(Space::DirectoryIndex, key)?;
    }
    Ok(())
}

fn set_member(
    work: &mut ApplyContext<'_>,
    provider: &ScopedId,
    group: &str,
    user: &str,
    is_member: bool,
) -> Decided<()> {
    for key in [
        keys::directory_index(provider, DirectoryIndex::Members, group, user),
        keys::directory_index(provider, DirectoryIndex::Groups, user, group),
    ] {
        if is_member {
            work.rows.put(Space::DirectoryIndex, key, Vec::new())?
        } else {
            work.rows.delete(Space::DirectoryIndex, key)?
        }
    }
    Ok(())
}
