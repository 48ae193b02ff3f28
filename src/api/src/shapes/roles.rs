//! The JSON of roles, bindings and access checks.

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
    /// The name by which the role is given.
    pub(crate) role: &'static str,
    pub(crate) scope: RoleScope,
    /// What the role is for.
    pub(crate) description: &'static str,
    /// What the role allows, each as `resource:verb`.
    pub(crate) permissions: Vec<&'static str>,
}

/// Whether a role is given for the whole platform or within one organisation.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum RoleScope {
    Platform,
    Organization,
}

/// A person or a group, as one identity provider names them.
#[derive(Deserialize, Serialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct BindingSubject {
    pub(crate) kind: SubjectKind,
    /// The identity provider: `ORG:ID`, or `ID` for one of the platform.
    pub(crate) provider: String,
    /// The name of the person or group at that provider.
    pub(crate) name: String,
}

/// Whether a name is a person's or a group's.
#[derive(Deserialize, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum SubjectKind {
    Person,
    Group,
}

/// A role to give to a person or a group.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct BindingBody {
    pub(crate) subject: BindingSubject,
    /// The role's name, as `GET /access/roles` lists it.
    pub(crate) role: String,
    /// The organisation in which the role applies; omit it for a platform role.
    pub(crate) org_id: Option<String>,
    /// The only formation in which the role applies; omit it for the whole organisation.
    pub(crate) app_id: Option<String>,
    /// Stores nothing, and only shows the permissions that the subject would get.
    pub(crate) dry_run: Option<bool>,
}

/// A role that a person or a group has.
#[derive(Serialize, ToSchema)]
pub(crate) struct BindingView {
    /// The id by which the role is withdrawn.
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

/// A query whether a person has a permission in a given scope.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct AccessQuestion {
    /// The identity provider: `ORG:ID`, or `ID` for one of the platform.
    pub(crate) provider: String,
    /// The person's name at that provider.
    pub(crate) name: String,
    /// The person's groups. Default: the groups of the person's newest session.
    pub(crate) groups: Option<Vec<String>>,
    /// What the person would do, as `resource:verb`.
    pub(crate) permission: String,
    /// The organisation in which the person would act; left out for the platform.
    pub(crate) org_id: Option<String>,
    /// The formation in which the person would act.
    pub(crate) app_id: Option<String>,
}

/// Whether a person may do something, and why.
#[derive(Serialize, ToSchema)]
pub(crate) struct AccessVerdict {
    /// Whether such a request would be let through.
    pub(crate) allowed: bool,
    /// Why the request would be allowed or denied, in a sentence.
    pub(crate) reason: String,
    /// The person's roles that allow the request.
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
                "there is no such permission; the list of roles has all",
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
