//! The users and groups that an identity provider provisions through SCIM.

use minicbor::{Decode, Encode};

use super::{Stamp, TimedHash};
use crate::ids::ScopedId;

/// Maximum number of users and groups per provider, including deleted users; more are rejected.
pub const DIRECTORY_ENTRIES_MAX: usize = 100_000;
/// Maximum number of email addresses and former names by which a user is matched.
pub const ALIASES_MAX: usize = 16;

/// A provider's SCIM endpoint.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Directory {
    /// The provider whose users and groups are provisioned.
    #[n(0)]
    pub provider: ScopedId,
    /// The SCIM token and its expiration.
    #[n(1)]
    pub secret: TimedHash,
    /// Number of users, without deleted ones.
    #[n(2)]
    pub users: u32,
    /// Number of groups.
    #[n(3)]
    pub groups: u32,
    /// Number of deleted users, which are kept to block their sign-in.
    #[n(4)]
    pub deleted_users: u32,
    /// The principal that issued the token, and when.
    #[n(5)]
    pub stamp: Stamp,
}

/// The default of [`DirectoryTrust::trust_ms`]: 30 days.
pub const DIRECTORY_TRUST_MS_DEFAULT: u64 = 30 * 24 * 3600 * 1000;

/// How far a provider's directory is trusted. Since version 9, every directory has one, which outlives it.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
#[non_exhaustive]
pub struct DirectoryTrust {
    /// Unix time in ms of a recent request by the provider, or at which its token was issued.
    #[n(0)]
    pub contacted_at: u64,
    /// How long the directory is trusted without a request.
    #[n(1)]
    pub trust_ms: u64,
    /// The subjects who may sign in although no user matches them.
    #[n(2)]
    pub exempt: Vec<String>,
    /// Unix time in ms at which SCIM was last disabled; 0 if it never was. Earlier access tokens are rejected.
    #[n(3)]
    pub disabled_at: u64,
}

impl Default for DirectoryTrust {
    fn default() -> Self {
        let trust_ms = DIRECTORY_TRUST_MS_DEFAULT;
        Self { contacted_at: 0, trust_ms, exempt: Vec::new(), disabled_at: 0 }
    }
}

impl DirectoryTrust {
    /// Returns the Unix time in ms from which the directory may have missed a change.
    pub fn end(&self, directory: &Directory) -> u64 {
        directory.secret.until.min(self.contacted_at.saturating_add(self.trust_ms))
    }
}

/// The type of a directory entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
#[cbor(index_only)]
pub enum EntryKind {
    /// A user.
    #[n(0)]
    User,
    /// A group of users.
    #[n(1)]
    Group,
}

/// The attributes of a user or group. A group's members are stored in [`DirectoryIndex`] rows.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct EntryContent {
    /// A user's `userName` or a group's `displayName`.
    #[n(0)]
    pub name: String,
    /// The provider's own ID for the entry.
    #[n(1)]
    pub external_id: Option<String>,
    /// A user's email addresses. An inactive user also keeps former names here.
    #[n(2)]
    pub aliases: Vec<String>,
    /// Whether the user may have access. Always true for a group.
    #[n(3)]
    pub is_active: bool,
    /// All attributes as JSON, which `apply` doesn't read.
    #[n(4)]
    pub attributes: String,
}

/// A provisioned user or group.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct DirectoryEntry {
    /// The ID that the gateway assigned.
    #[n(0)]
    pub id: String,
    /// The attributes that the provider sent.
    #[n(1)]
    pub content: EntryContent,
    /// Whether this is a deleted user, which is no longer visible through SCIM.
    #[n(2)]
    pub is_deleted: bool,
    /// Unix time of the creation, in ms.
    #[n(3)]
    pub created_at: u64,
    /// The last change, including changes of a group's members.
    #[n(4)]
    pub stamp: Stamp,
}

/// An index of a directory, which maps a value to entry IDs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirectoryIndex {
    /// By [`EntryContent::name`], ignoring case.
    Name(EntryKind),
    /// By [`EntryContent::external_id`].
    ExternalId(EntryKind),
    /// Users by [`EntryContent::aliases`], ignoring case.
    Alias,
    /// Users by the ID of a group that they are in.
    Members,
    /// Groups by the ID of a member.
    Groups,
}

/// What a provider's directory specifies about a person.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Provisioning {
    /// The provider has no directory, or no single user in it matches the person.
    Unmanaged,
    /// The user with this ID matches the person, and is active.
    Active(String),
    /// The user with this ID matches the person, and is deactivated or deleted.
    Blocked(String),
}
