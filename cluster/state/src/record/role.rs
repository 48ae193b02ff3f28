//! Grants of roles to people and groups. The permissions of each role are a table in the gateway,
//! and aren't stored.

use minicbor::{Decode, Encode};
use thiserror::Error;

use crate::audit_text::QualifiedName;
use crate::codec;
use crate::hash::sha256;
use crate::ids::{AppId, OrgId, ScopedId};

/// Maximum size in bytes of the name of a person, a group or an API token.
pub const PERSON_NAME_BYTES_MAX: usize = 512;
/// Maximum number of role bindings per organization, or for the platform; more are rejected.
pub const BINDINGS_MAX: usize = 2000;

macro_rules! roles {
    ($($name:ident = $number:literal, $text:literal, $description:literal;)*) => {
        /// A named set of permissions. Stored by number; numbers are never reused.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Encode, Decode)]
        #[cbor(index_only)]
        pub enum Role { $(#[doc = $description] #[n($number)] $name,)* }

        impl Role {
            /// All roles, the platform's first.
            pub const ALL: &'static [Role] = &[$(Role::$name,)*];

            /// Returns the name in the API and the audit log.
            pub const fn name(self) -> &'static str {
                match self { $(Role::$name => $text,)* }
            }

            /// Returns a one-sentence description of the role.
            pub const fn description(self) -> &'static str {
                match self { $(Role::$name => $description,)* }
            }
        }
    };
}

roles! {
    PlatformAdmin = 0, "platform-admin", "Has all permissions in all organizations.";
    PlatformAuditor = 1, "platform-auditor", "Reads all settings and audit logs, but no documents.";
    Monitor = 2, "monitor", "Reads metrics and node status.";
    BackupOperator = 3, "backup-operator", "Saves snapshots.";
    KeyOfficer = 4, "key-officer", "Rotates the keys that encrypt secrets.";
    NodeOperator = 5, "node-operator", "Adds and removes nodes, and finalizes upgrades.";
    OrgAdmin = 6, "org-admin", "Manages an organization and controls access to it.";
    OrgOperator = 7, "org-operator", "Manages formations, devices and sinks.";
    Integrator = 8, "integrator", "Configures sinks, including to servers on the gateway's internal network.";
    EnrollmentOfficer = 9, "enrollment-officer", "Enrolls devices and revokes their certificates.";
    OrgAuditor = 10, "org-auditor", "Reads an organization's settings and audit log, but no documents.";
    DocumentReader = 11, "document-reader", "Reads documents and their changes.";
    OrgViewer = 12, "org-viewer", "Views formations, devices and sinks, but no documents.";
}

impl Role {
    /// Whether the role is platform-wide. All other roles are granted within one organization.
    pub const fn is_of_platform(self) -> bool {
        use Role::*;
        matches!(
            self,
            PlatformAdmin | PlatformAuditor | Monitor | BackupOperator | KeyOfficer | NodeOperator
        )
    }
}

/// A role and its scope.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Grant {
    /// The granted role.
    #[n(0)]
    pub role: Role,
    /// The organization that the role is scoped to; `None` for a platform role.
    #[n(1)]
    pub org_id: Option<OrgId>,
    /// The formation that the role is scoped to; `None` for the whole organization.
    #[n(2)]
    pub app_id: Option<AppId>,
}

/// The reason why a role can't be granted. Stored as a parameter of rejections.
#[derive(Clone, Copy, Debug, Error, PartialEq, Eq, Encode, Decode)]
pub enum GrantError {
    /// A platform role is scoped to an organization or a formation.
    #[error("{} is a platform role; omit the organization and formation", .0.name())]
    #[n(0)]
    PlatformRoleWithScope(#[n(0)] Role),
    /// An organization role has no organization.
    #[error("{} is an organization role; specify the organization", .0.name())]
    #[n(1)]
    MissingOrganization(#[n(0)] Role),
    /// The grantee's provider belongs to an organization, and the role is scoped elsewhere.
    #[error("users from an organization's provider can have roles only in that organization")]
    #[n(2)]
    ForeignProvider,
    /// The name fails [`is_plain_name`].
    #[error("the name must be 1 to {PERSON_NAME_BYTES_MAX} bytes long, without control characters")]
    #[n(3)]
    InvalidName,
}

impl Grant {
    /// Checks that the role can be granted in this scope to a user or group of `provider`, or to an API
    /// token if there is no provider.
    ///
    /// # Errors
    /// Returns the reason why the grant is invalid.
    pub fn validate(&self, provider: Option<&ScopedId>, name: &str) -> Result<(), GrantError> {
        if self.role.is_of_platform() && (self.org_id.is_some() || self.app_id.is_some()) {
            return Err(GrantError::PlatformRoleWithScope(self.role));
        }
        if !self.role.is_of_platform() && self.org_id.is_none() {
            return Err(GrantError::MissingOrganization(self.role));
        }
        if provider.is_some_and(|provider| provider.org.is_some() && provider.org != self.org_id) {
            return Err(GrantError::ForeignProvider);
        }
        if !is_plain_name(name) {
            return Err(GrantError::InvalidName);
        }
        Ok(())
    }
}

/// Whether a string is a valid name for a user, a group or an API token.
pub fn is_plain_name(name: &str) -> bool {
    (1..=PERSON_NAME_BYTES_MAX).contains(&name.len()) && !name.contains(char::is_control)
}

// This text is stored in audit entries, so changing it requires a new cluster version.
impl std::fmt::Display for Grant {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.role.name())?;
        match (&self.org_id, &self.app_id) {
            (Some(org), Some(app)) => write!(f, " in {org}/{app}"),
            (Some(org), None) => write!(f, " in {org}"),
            (None, _) => Ok(()),
        }
    }
}

/// A user or group, as named by one identity provider.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Grantee {
    /// The provider that asserts the name. The same name at another provider is a different grantee.
    #[n(0)]
    pub provider: ScopedId,
    /// Whether the name is a group's.
    #[n(1)]
    pub is_group: bool,
    /// The name. Email addresses are lowercased.
    #[n(2)]
    pub name: String,
}

impl Grantee {
    /// Creates a grantee for a user. Email addresses are case-insensitive; other names must match exactly.
    /// A name that starts with [`super::SUBJECT_PREFIX`] refers to the user with that subject.
    pub fn person(provider: ScopedId, name: &str) -> Self {
        let name = if name.contains('@') { name.to_ascii_lowercase() } else { name.to_owned() };
        Self { provider, is_group: false, name }
    }

    /// Creates a grantee for a provider's group.
    pub fn group(provider: ScopedId, name: &str) -> Self {
        Self { provider, is_group: true, name: name.to_owned() }
    }

    /// Returns the ID of the binding of a grant to this grantee. It is derived from both, which prevents
    /// duplicate bindings.
    pub fn binding_id(&self, grant: &Grant) -> ScopedId {
        let mut id = sha256([&codec::encode(self)[..], &codec::encode(grant)]).to_string();
        id.truncate(24);
        ScopedId { org: grant.org_id.clone(), id }
    }
}

// This text is stored in audit entries, so changing it requires a new cluster version.
impl std::fmt::Display for Grantee {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let kind = if self.is_group { "group " } else { "" };
        let provider = &self.provider.to_string();
        write!(f, "{kind}{}", QualifiedName { name: &self.name, provider })
    }
}

/// A role granted to a user or group.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct RoleBinding {
    /// The person or group that has the role.
    #[n(0)]
    pub grantee: Grantee,
    /// The role and its scope.
    #[n(1)]
    pub grant: Grant,
    /// The principal that granted the role, and when.
    #[n(2)]
    pub stamp: Stamp,
}

impl RoleBinding {
    /// Returns the ID by which the binding is deleted.
    pub fn id(&self) -> ScopedId {
        self.grantee.binding_id(&self.grant)
    }
}

/// The last change of a record.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Stamp {
    /// The log index of the change.
    #[n(0)]
    pub revision: u64,
    /// The principal that requested the change.
    #[n(1)]
    pub changed_by: String,
    /// Unix time of the change, in ms.
    #[n(2)]
    pub changed_at: u64,
}
