//! Reads of accounts and SCIM directories.

use super::{Scoped, record, records, scan_records, scoped};
use crate::codec::take_text;
use crate::ids::ScopedId;
use crate::keys;
use crate::record::{
    Account, DIRECTORY_TRUST_MS_DEFAULT, Directory, DirectoryEntry, DirectoryIndex, DirectoryTrust,
    EntryKind, Person, Provisioning, SealedSecret,
};
use crate::space::{ReadError, Reader, Space};

impl Scoped for Directory {
    const SPACE: Space = Space::Directory;
    const NOUN: &'static str = "SCIM directory";
}

/// Returns a session's encrypted refresh token or certificate chain.
pub fn session_secret(
    reader: &dyn Reader,
    session: &ScopedId,
) -> Result<Option<SealedSecret>, ReadError> {
    record(reader, Space::SessionSecret, &keys::scoped(session))
}

/// Returns the account of a provider's subject.
pub fn account(
    reader: &dyn Reader,
    provider: &ScopedId,
    subject: &str,
) -> Result<Option<Account>, ReadError> {
    record(reader, Space::Account, &keys::account(provider, subject))
}

/// Returns the accounts of all people who have signed in with a provider.
pub fn accounts(reader: &dyn Reader, provider: &ScopedId) -> Result<Vec<Account>, ReadError> {
    records(reader, Space::Account, &keys::provider_range(provider), usize::MAX)
}

/// Returns how far a provider's directory is trusted; `None` before cluster version 9, or if it never had one.
pub fn directory_trust(
    reader: &dyn Reader,
    provider: &ScopedId,
) -> Result<Option<DirectoryTrust>, ReadError> {
    record(reader, Space::DirectoryIndex, &keys::directory_trust(provider))
}

/// Whether the directory has a group with this name or external ID, or had one while a role was bound to it.
pub fn governs_group(
    reader: &dyn Reader,
    provider: &ScopedId,
    group: &str,
) -> Result<bool, ReadError> {
    let lists = |index| indexed_ids(reader, provider, index, group).map(|ids| !ids.is_empty());
    Ok(lists(DirectoryIndex::Name(EntryKind::Group))?
        || lists(DirectoryIndex::ExternalId(EntryKind::Group))?
        || reader.has(Space::DirectoryIndex, &keys::former_group(provider, group))?)
}

/// Returns a user or group. A user may be deleted.
pub fn directory_entry(
    reader: &dyn Reader,
    provider: &ScopedId,
    kind: EntryKind,
    id: &str,
) -> Result<Option<DirectoryEntry>, ReadError> {
    record(reader, Space::DirectoryEntry, &keys::directory_entry(provider, kind, id))
}

/// Visits a provider's users, including deleted ones, or its groups, by ID until `visit` returns `false`.
pub fn scan_directory(
    reader: &dyn Reader,
    provider: &ScopedId,
    kind: EntryKind,
    visit: &mut dyn FnMut(DirectoryEntry) -> bool,
) -> Result<(), ReadError> {
    let range = keys::directory_range(provider, kind);
    scan_records(reader, Space::DirectoryEntry, &range, false, &mut |_, entry| visit(entry))
}

/// Returns the IDs that an index lists for a value, in order.
pub fn indexed_ids(
    reader: &dyn Reader,
    provider: &ScopedId,
    index: DirectoryIndex,
    value: &str,
) -> Result<Vec<String>, ReadError> {
    let (start, end) = keys::directory_index_range(provider, index, value);
    let mut ids = Vec::new();
    reader.scan(Space::DirectoryIndex, &start, &end, false, &mut |key, _| {
        ids.extend(key.get(start.len()..).and_then(take_text).map(|(id, _)| id));
        true
    })?;
    Ok(ids)
}

/// Returns the entries that an index lists for a value, including deleted users.
pub fn indexed_entries(
    reader: &dyn Reader,
    provider: &ScopedId,
    index: DirectoryIndex,
    value: &str,
) -> Result<Vec<DirectoryEntry>, ReadError> {
    let kind = match index {
        DirectoryIndex::Name(kind) | DirectoryIndex::ExternalId(kind) => kind,
        DirectoryIndex::Alias | DirectoryIndex::Members => EntryKind::User,
        DirectoryIndex::Groups => EntryKind::Group,
    };
    let ids = indexed_ids(reader, provider, index, value)?;
    ids.iter().filter_map(|id| directory_entry(reader, provider, kind, id).transpose()).collect()
}

/// Matches a person with a user in the provider's directory. `apply` depends on the result.
///
/// The user that the person was matched with before decides as long as it exists. Otherwise, the most specific
/// match decides: `externalId` and subject, then `userName` and name or subject, then email address and name. A
/// deleted user blocks the person unless the person has been provisioned again.
pub fn provisioning(reader: &dyn Reader, person: &Person) -> Result<Provisioning, ReadError> {
    let provider = &person.provider;
    if scoped::<Directory>(reader, provider)?.is_none() {
        return Ok(Provisioning::Unmanaged);
    }
    let matches = matching_users(reader, person)?;
    match directory_trust(reader, provider)? {
        Some(_) => choose(reader, provider, matches),
        None => choose_in_version_8(matches),
    }
}

/// Returns the people whom their directory denies at `now` (Unix ms), but admitted before the cluster reached version 9.
/// They are listed for [`DIRECTORY_TRUST_MS_DEFAULT`] after that.
pub fn denied_by_migration(reader: &dyn Reader, now: u64) -> Result<Vec<Person>, ReadError> {
    let mut denied = Vec::new();
    let migrated_at = super::bound_ids_from(reader)?;
    // These stand for a cluster that began at version 9 or later, and for one that hasn't reached it.
    let was_migrated = ![0, u64::MAX].contains(&migrated_at);
    if !was_migrated || now >= migrated_at + DIRECTORY_TRUST_MS_DEFAULT {
        return Ok(denied);
    }
    for Directory { provider, users, deleted_users, .. } in super::all_scoped(reader)? {
        let exempt = directory_trust(reader, &provider)?.unwrap_or_default().exempt;
        for Account { person, confirmed_at, offboarded_at, .. } in accounts(reader, &provider)? {
            let is_denied = match provisioning(reader, &person)? {
                Provisioning::Active(_) => false,
                Provisioning::Blocked(_) => true,
                Provisioning::Unmanaged => {
                    users + deleted_users > 0 && !exempt.contains(&person.subject)
                }
            };
            let before = choose_in_version_8(matching_users(reader, &person)?)?;
            let was_admitted = !matches!(before, Provisioning::Blocked(_));
            if is_denied && was_admitted && confirmed_at > offboarded_at {
                denied.push(person);
            }
        }
    }
    Ok(denied)
}

/// Returns the users that match a person in each way, the most specific first.
fn matching_users<'a>(
    reader: &'a dyn Reader,
    Person { provider, subject, name, .. }: &'a Person,
) -> Result<impl Iterator<Item = Result<Vec<DirectoryEntry>, ReadError>> + 'a, ReadError> {
    let linked = match account(reader, provider, subject)?.and_then(|account| account.scim_user) {
        Some(id) => directory_entry(reader, provider, EntryKind::User, &id)?,
        None => None,
    };
    let lookups = [
        (DirectoryIndex::ExternalId(EntryKind::User), subject),
        (DirectoryIndex::Name(EntryKind::User), name),
        (DirectoryIndex::Name(EntryKind::User), subject),
        (DirectoryIndex::Alias, name),
    ];
    let by_index =
        lookups.into_iter().map(move |(by, value)| indexed_entries(reader, provider, by, value));
    Ok(std::iter::once(Ok(Vec::from_iter(linked))).chain(by_index))
}

/// Chooses among the matching users, the most specific first.
///
/// An active user replaces one that was removed only if the provider has changed it since. So a new account can take
/// over a leaver's address, but a removal never hands a person to another user.
fn choose(
    reader: &dyn Reader,
    provider: &ScopedId,
    matches: impl Iterator<Item = Result<Vec<DirectoryEntry>, ReadError>>,
) -> Result<Provisioning, ReadError> {
    let mut removed = None;
    let mut removed_at = 0;
    for users in matches {
        let (active, others): (Vec<_>, Vec<_>) =
            users?.into_iter().partition(|user| user.content.is_active);
        for user in &others {
            let key = keys::deactivation(provider, &user.id);
            let at = record(reader, Space::DirectoryIndex, &key)?.filter(|_| !active.is_empty());
            removed_at = removed_at.max(at.unwrap_or(user.stamp.revision));
        }
        // A deactivated user comes first, because a person who is linked to it stays blocked.
        let deactivated = others.iter().find(|user| !user.is_deleted);
        removed = deactivated.map(|user| user.id.clone()).or(removed);
        removed = removed.or_else(|| others.first().map(|user| user.id.clone()));
        match active.as_slice() {
            [user] if user.stamp.revision > removed_at => {
                return Ok(Provisioning::Active(user.id.clone()));
            }
            [] if deactivated.is_none() => {}
            _ => break,
        }
    }
    Ok(removed.map_or(Provisioning::Unmanaged, Provisioning::Blocked))
}

fn choose_in_version_8(
    matches: impl Iterator<Item = Result<Vec<DirectoryEntry>, ReadError>>,
) -> Result<Provisioning, ReadError> {
    let mut deleted = None;
    for users in matches {
        let (gone, users): (Vec<_>, Vec<_>) = users?.into_iter().partition(|user| user.is_deleted);
        deleted = deleted.or_else(|| gone.into_iter().next());
        if let Some(inactive) = users.iter().find(|user| !user.content.is_active) {
            return Ok(Provisioning::Blocked(inactive.id.clone()));
        }
        if let [user] = users.as_slice() {
            return Ok(Provisioning::Active(user.id.clone()));
        }
    }
    Ok(deleted.map_or(Provisioning::Unmanaged, |user| Provisioning::Blocked(user.id)))
}
