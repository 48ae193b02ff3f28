//! Keys of accounts and SCIM directories.

use super::{KeyRange, kinds, of_scoped, scope};
use crate::codec::Key;
use crate::ids::ScopedId;
use crate::record::{DirectoryIndex, EntryKind};

/// Returns the range of a provider's rows in the key spaces of accounts and directories.
pub fn provider_range(provider: &ScopedId) -> KeyRange {
    of_scoped(provider).range()
}

/// Returns the key of a person's account.
pub fn account(provider: &ScopedId, subject: &str) -> Vec<u8> {
    of_scoped(provider).text(subject).into_bytes()
}

/// Returns the key of a provisioned user or group.
pub fn directory_entry(provider: &ScopedId, kind: EntryKind, id: &str) -> Vec<u8> {
    of_scoped(provider).fixed(&[kind as u8]).text(id).into_bytes()
}

/// Returns the range of a provider's provisioned users or groups.
pub fn directory_range(provider: &ScopedId, kind: EntryKind) -> KeyRange {
    of_scoped(provider).fixed(&[kind as u8]).range()
}

/// Returns the key that lists an entry under a value in one of a directory's indexes.
pub fn directory_index(
    provider: &ScopedId,
    index: DirectoryIndex,
    value: &str,
    id: &str,
) -> Vec<u8> {
    of_index(provider, index, value).text(id).into_bytes()
}

/// Returns the range of the entries that an index lists under a value.
pub fn directory_index_range(provider: &ScopedId, index: DirectoryIndex, value: &str) -> KeyRange {
    of_index(provider, index, value).range()
}

fn of_index(provider: &ScopedId, index: DirectoryIndex, value: &str) -> Key {
    // Only ASCII is folded, because Unicode's tables differ between builds.
    let (byte, value) = match index {
        DirectoryIndex::Name(kind) => (kind as u8, value.to_ascii_lowercase()),
        DirectoryIndex::ExternalId(kind) => (2 + kind as u8, value.to_owned()),
        DirectoryIndex::Alias => (4, value.to_ascii_lowercase()),
        DirectoryIndex::Members => (5, value.to_owned()),
        DirectoryIndex::Groups => (6, value.to_owned()),
    };
    of_scoped(provider).fixed(&[byte]).text(&value)
}

/// Returns the key of a provider's [`crate::record::DirectoryTrust`] in [`crate::Space::DirectoryIndex`].
pub fn directory_trust(provider: &ScopedId) -> Vec<u8> {
    kinds::DIRECTORY_TRUST.prefix(&ids(provider)).into_bytes()
}

/// Returns the key in [`crate::Space::DirectoryIndex`] that marks a name or external ID that a group no longer has.
pub fn former_group(provider: &ScopedId, name: &str) -> Vec<u8> {
    kinds::FORMER_GROUP.prefix(&ids(provider)).text(&name.to_ascii_lowercase()).into_bytes()
}

/// Returns the key in [`crate::Space::DirectoryIndex`] of the log index at which a user last stopped being active.
pub fn deactivation(provider: &ScopedId, user: &str) -> Vec<u8> {
    kinds::DEACTIVATION.prefix(&ids(provider)).text(user).into_bytes()
}

fn ids(provider: &ScopedId) -> [&str; 2] {
    [scope(provider.org.as_ref()), &provider.id]
}
