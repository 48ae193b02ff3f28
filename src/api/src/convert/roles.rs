//! Conversions for roles, role bindings and access checks.

use peat_gateway_api_types::{
    AccessQuestion, AccessRoleView, AccessVerdict, BindingSubject, BindingView, RoleScope,
    SubjectKind,
};
use peat_gateway_control::Error;
use peat_gateway_control::access::roles::{AccessCheck, AccessDecision};
use peat_gateway_control::access::{HeldGrant, Operation};
use peat_gateway_state::ids::ScopedId;
use peat_gateway_state::record::{Grantee, Role, RoleBinding};

use super::grants::{grant_view, held_grant_view, invalid_id, permission_names, scope};

/// Describes a role binding.
pub(crate) fn binding_view(binding: RoleBinding) -> BindingView {
    let binding_id = binding.id().to_string();
    let Grantee { provider, is_group, name } = binding.grantee;
    let kind = if is_group { SubjectKind::Group } else { SubjectKind::Person };
    let subject = BindingSubject { kind, provider: provider.to_string(), name };
    BindingView {
        binding_id,
        subject,
        grant: grant_view(binding.grant),
        stamp: binding.stamp.into(),
    }
}

/// Describes a role with its permissions.
pub(crate) fn role_view(role: Role) -> AccessRoleView {
    AccessRoleView {
        role: role.name().to_owned(),
        scope: if role.is_of_platform() { RoleScope::Platform } else { RoleScope::Organization },
        description: role.description().to_owned(),
        permissions: permission_names(Operation::of(role)),
    }
}

/// Validates a request to check a permission.
pub(crate) fn access_check(body: AccessQuestion) -> Result<AccessCheck, Error> {
    let known = Operation::ALL
        .iter()
        .find(|known| known.permission().eq_ignore_ascii_case(body.permission.trim()));
    let operation = *known.ok_or_else(|| {
        Error::field(
            "unknown_permission",
            "/permission",
            "there is no such permission; list the roles to see all permissions",
        )
    })?;
    let provider = ScopedId::parse(body.provider.trim())
        .map_err(invalid_id("invalid_provider", "/provider"))?;
    let (org_id, app_id) = scope(body.org_id.as_deref(), body.app_id.as_deref())?;
    Ok(AccessCheck {
        provider,
        name: body.name.trim().to_owned(),
        groups: body.groups,
        operation,
        org_id,
        app_id,
    })
}

/// Describes the result of checking whether a user may perform `operation`.
pub(crate) fn access_verdict(operation: Operation, verdict: AccessDecision) -> AccessVerdict {
    AccessVerdict {
        allowed: !verdict.allowed_by.is_empty(),
        reason: verdict.reason,
        grants: verdict
            .allowed_by
            .into_iter()
            .map(|binding| held_grant_view(HeldGrant::from(binding)))
            .collect(),
        roles: operation.roles().iter().map(|role| role.name().to_owned()).collect(),
    }
}
