//! API types for roles, role bindings and access checks.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{GrantView, HeldGrantView, StampView};

/// A named set of permissions.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct AccessRoleView {
    /// The name used to grant the role.
    #[schema(schema_with = crate::known_words::role)]
    pub role: String,
    pub scope: RoleScope,
    /// The purpose of the role.
    pub description: String,
    /// The role's permissions, each as `resource:verb`.
    pub permissions: Vec<String>,
}

/// Whether a role applies to the whole platform or to one organization.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RoleScope {
    /// The role applies to the whole platform.
    Platform,
    /// The role applies to one organization.
    Organization,
}

/// A user or a group at an identity provider.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct BindingSubject {
    pub kind: SubjectKind,
    /// The identity provider: `ORG:ID`, or `ID` for a platform provider.
    pub provider: String,
    /// The name of the user or group at that provider.
    pub name: String,
}

/// Whether the subject is a user or a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SubjectKind {
    /// A single user.
    Person,
    /// All members of a group.
    Group,
}

/// A request to grant a role to a user or a group.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct BindingBody {
    pub subject: BindingSubject,
    /// The role name, as listed by `GET /access/roles`.
    #[schema(schema_with = crate::known_words::role)]
    pub role: String,
    /// The organization in which the role applies; omit it for a platform role.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub org_id: Option<String>,
    /// Restricts the role to this formation; omit it for the whole organization.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app_id: Option<String>,
    /// Returns the permissions that the subject would get, without creating the binding.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dry_run: Option<bool>,
}

/// A role binding: a role granted to a user or a group.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[expect(missing_docs, reason = "a doc comment on a field would change the schema")]
pub struct BindingView {
    /// The ID used to revoke the role.
    pub binding_id: String,
    pub subject: BindingSubject,
    #[serde(flatten)]
    pub grant: GrantView,
    #[serde(flatten)]
    pub stamp: StampView,
}

/// A request to check whether a user has a permission in a given scope.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AccessQuestion {
    /// The identity provider: `ORG:ID`, or `ID` for a platform provider.
    pub provider: String,
    /// The user's name at that provider.
    pub name: String,
    /// The user's groups. Default: the groups in the user's most recent session.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub groups: Option<Vec<String>>,
    /// The permission to check, as `resource:verb`.
    pub permission: String,
    /// The organization in which to check the permission; omit it for the platform.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub org_id: Option<String>,
    /// The formation in which to check the permission.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app_id: Option<String>,
}

/// The result of an access check.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct AccessVerdict {
    /// Whether such a request would be allowed.
    pub allowed: bool,
    /// Why the request would be allowed or denied, in a sentence.
    pub reason: String,
    /// The user's roles that allow the request.
    pub grants: Vec<HeldGrantView>,
    /// All roles that have the permission.
    pub roles: Vec<String>,
}
