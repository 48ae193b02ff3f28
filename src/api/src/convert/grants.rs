//! Conversions for grants and their scopes.

use peat_gateway_api_types::{GrantView, HeldGrantView};
use peat_gateway_control::Error;
use peat_gateway_control::access::{HeldGrant, Operation};
use peat_gateway_state::ids::{AppId, InvalidId, OrgId};
use peat_gateway_state::record::{Grant, Role};

/// Describes a grant with its role's permissions.
pub(crate) fn grant_view(Grant { role, org_id, app_id }: Grant) -> GrantView {
    GrantView {
        role: role.name().to_owned(),
        org_id: org_id.map(|org| org.to_string()),
        app_id: app_id.map(|app| app.to_string()),
        permissions: permission_names(Operation::of(role)),
    }
}

/// Describes the permissions of a caller that is authorized by the node's configuration.
pub(crate) fn configured_grant_view(
    role: &str,
    is_allowed: impl Fn(Operation) -> bool,
) -> HeldGrantView {
    let allowed = Operation::ALL.iter().copied().filter(|operation| is_allowed(*operation));
    let permissions = permission_names(allowed);
    HeldGrantView {
        grant: GrantView { role: role.to_owned(), org_id: None, app_id: None, permissions },
        binding_id: None,
    }
}

/// Describes a grant with the binding that it comes from.
pub(crate) fn held_grant_view(held: HeldGrant) -> HeldGrantView {
    HeldGrantView {
        grant: grant_view(held.grant),
        binding_id: held.binding_id.map(|id| id.to_string()),
    }
}

/// Returns the permission that each operation requires, as `resource:verb`.
pub(crate) fn permission_names(operations: impl Iterator<Item = Operation>) -> Vec<String> {
    operations.map(|operation| operation.permission().to_owned()).collect()
}

/// Parses the `role`, `org_id` and `app_id` fields of a request body.
pub(crate) fn grant(role: &str, org: Option<&str>, app: Option<&str>) -> Result<Grant, Error> {
    let name = role.trim().to_ascii_lowercase().replace('_', "-");
    let role = Role::ALL.iter().copied().find(|role| role.name() == name).ok_or_else(|| {
        let known: Vec<_> = Role::ALL.iter().map(|role| role.name()).collect();
        Error::field(
            "unknown_role",
            "/role",
            format!("there is no such role; valid roles are {}", known.join(", ")),
        )
    })?;
    let (org_id, app_id) = scope(org, app)?;
    Ok(Grant { role, org_id, app_id })
}

/// Parses the `org_id` and `app_id` fields of a request body.
pub(crate) fn scope(
    org: Option<&str>,
    app: Option<&str>,
) -> Result<(Option<OrgId>, Option<AppId>), Error> {
    if org.is_none() && app.is_some() {
        return Err(Error::field(
            "invalid_org_id",
            "/org_id",
            "also specify the formation's organization",
        ));
    }
    let org = org.map(OrgId::parse).transpose().map_err(invalid_id("invalid_org_id", "/org_id"))?;
    let app = app.map(AppId::parse).transpose().map_err(invalid_id("invalid_app_id", "/app_id"))?;
    Ok((org, app))
}

/// Converts an invalid ID into an error that points to a field of the request body.
pub(crate) fn invalid_id(code: &'static str, pointer: &'static str) -> impl Fn(InvalidId) -> Error {
    move |invalid| Error::field(code, pointer, invalid.to_string())
}
