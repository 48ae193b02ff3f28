//! API types for roles, role bindings and access checks.

use peat_gateway_control::Error;
use peat_gateway_control::access::roles::{Question, Verdict};
use peat_gateway_control::access::{HeldGrant, Operation};
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::record::{Grantee, Role, RoleBinding};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::grants::{self, GrantView, HeldGrantView, StampView, invalid};

/// A named set of permissions.
#[derive(Serialize, ToSchema)]
#[schema(as = AccessRoleView)]
pub(crate) struct RoleView {
    /// The name used to grant the role.
    pub(crate) role: &'static str,
    pub(crate) scope: RoleScope,
    /// The purpose of the role.
    pub(crate) description: &'static str,
    /// The role's permissions, each as `resource:verb`.
    pub(crate) permissions: Vec<&'static str>,
}

/// Whether a role applies to the whole platform or to one organization.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum RoleScope {
    Platform,
    Organization,
}

/// A user or a group at an identity provider.
#[derive(Deserialize, Serialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct BindingSubject {
    pub(crate) kind: SubjectKind,
    /// The identity provider: `ORG:ID`, or `ID` for a platform provider.
    pub(crate) provider: String,
    /// The name of the user or group at that provider.
    pub(crate) name: String,
}

/// Whether the subject is a user or a group.
#[derive(Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SubjectKind {
    Person,
    Group,
}

/// A request to grant a role to a user or a group.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct BindingBody {
    pub(crate) subject: BindingSubject,
    /// The role name, as listed by `GET /access/roles`.
    pub(crate) role: String,
    /// The organization in which the role applies; omit it for a platform role.
    pub(crate) org_id: Option<String>,
    /// Restricts the role to this formation; omit it for the whole organization.
    pub(crate) app_id: Option<String>,
    /// Returns the permissions that the subject would get, without creating the binding.
    pub(crate) dry_run: Option<bool>,
}

/// A role binding: a role granted to a user or a group.
#[derive(Serialize, ToSchema)]
pub(crate) struct BindingView {
    /// The ID used to revoke the role.
    pub(crate) binding_id: String,
    pub(crate) subject: BindingSubject,
    #[serde(flatten)]
    pub(crate) grant: GrantView,
    #[serde(flatten)]
    pub(crate) stamp: StampView,
}

impl From<RoleBinding> for BindingView {
    fn from(binding: RoleBinding) -> Self {
        let binding_id = binding.id().to_string();
        let Grantee { provider, is_group, name } = binding.grantee;
        let kind = if is_group { SubjectKind::Group } else { SubjectKind::Person };
        let subject = BindingSubject { kind, provider: provider.to_string(), name };
        Self { binding_id, subject, grant: binding.grant.into(), stamp: binding.stamp.into() }
    }
}

/// A request to check whether a user has a permission in a given scope.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct AccessQuestion {
    /// The identity provider: `ORG:ID`, or `ID` for a platform provider.
    pub(crate) provider: String,
    /// The user's name at that provider.
    pub(crate) name: String,
    /// The user's groups. Default: the groups in the user's most recent session.
    pub(crate) groups: Option<Vec<String>>,
    /// The permission to check, as `resource:verb`.
    pub(crate) permission: String,
    /// The organization in which to check the permission; omit it for the platform.
    pub(crate) org_id: Option<String>,
    /// The formation in which to check the permission.
    pub(crate) app_id: Option<String>,
}

/// The result of an access check.
#[derive(Serialize, ToSchema)]
pub(crate) struct AccessVerdict {
    /// Whether such a request would be allowed.
    pub(crate) allowed: bool,
    /// Why the request would be allowed or denied, in a sentence.
    pub(crate) reason: String,
    /// The user's roles that allow the request.
    pub(crate) grants: Vec<HeldGrantView>,
    /// All roles that have the permission.
    pub(crate) roles: Vec<&'static str>,
}

impl From<Role> for RoleView {
    fn from(role: Role) -> Self {
        Self {
            role: role.name(),
            scope: if role.is_of_platform() {
                RoleScope::Platform
            } else {
                RoleScope::Organization
            },
            description: role.description(),
            permissions: Operation::of(role).map(Operation::permission).collect(),
        }
    }
}

impl AccessQuestion {
    pub(crate) fn parse(self) -> Result<Question, Error> {
        let known = Operation::ALL
            .iter()
            .find(|known| known.permission().eq_ignore_ascii_case(self.permission.trim()));
        let operation = *known.ok_or_else(|| {
            Error::field(
                "unknown_permission",
                "/permission",
                "there is no such permission; list the roles to see all permissions",
            )
        })?;
        let provider = ScopedId::parse(self.provider.trim())
            .map_err(invalid("invalid_provider", "/provider"))?;
        let (org_id, app_id) = grants::place(self.org_id.as_deref(), self.app_id.as_deref())?;
        Ok(Question {
            provider,
            name: self.name.trim().to_owned(),
            groups: self.groups,
            operation,
            org_id,
            app_id,
        })
    }
}

impl AccessVerdict {
    pub(crate) fn of(operation: Operation, verdict: Verdict) -> Self {
        Self {
            allowed: !verdict.allowed_by.is_empty(),
            reason: verdict.reason,
            grants: verdict
                .allowed_by
                .into_iter()
                .map(|binding| HeldGrant::from(binding).into())
                .collect(),
            roles: operation.roles().iter().map(|role| role.name()).collect(),
        }
    }
}
