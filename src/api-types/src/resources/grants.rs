//! API types for grants and for a record's last change.

use peat_gateway_control::Error;
use peat_gateway_control::access::{HeldGrant, Operation};
use peat_gateway_state::ids::{AppId, InvalidId, OrgId};
use peat_gateway_state::record::{Grant, Role, Stamp};
use serde::Serialize;
use utoipa::ToSchema;

/// A role, and the scope in which the role applies.
#[derive(Serialize, ToSchema)]
pub(crate) struct GrantView {
    /// The role name, as listed by `GET /access/roles`.
    pub(crate) role: &'static str,
    /// The organization in which the role applies; null for the whole platform.
    pub(crate) org_id: Option<String>,
    /// The formation that the role is restricted to; null for the whole organization.
    pub(crate) app_id: Option<String>,
    /// The role's permissions, each as `resource:verb`.
    pub(crate) permissions: Vec<&'static str>,
}

impl From<Grant> for GrantView {
    fn from(Grant { role, org_id, app_id }: Grant) -> Self {
        Self {
            role: role.name(),
            org_id: org_id.map(|org| org.to_string()),
            app_id: app_id.map(|app| app.to_string()),
            permissions: Operation::of(role).map(Operation::permission).collect(),
        }
    }
}

/// A role that a principal holds, with the binding that grants it.
#[derive(Serialize, ToSchema)]
pub(crate) struct HeldGrantView {
    #[serde(flatten)]
    pub(crate) grant: GrantView,
    /// The binding that grants the role; null for a token's own role.
    pub(crate) binding_id: Option<String>,
}

impl HeldGrantView {
    /// Describes the permissions of a caller that is authorized by the node's configuration.
    pub(crate) fn configured(role: &'static str, may: impl Fn(Operation) -> bool) -> Self {
        let allowed = Operation::ALL.iter().copied().filter(|operation| may(*operation));
        let permissions = allowed.map(Operation::permission).collect();
        Self {
            grant: GrantView { role, org_id: None, app_id: None, permissions },
            binding_id: None,
        }
    }
}

impl From<HeldGrant> for HeldGrantView {
    fn from(held: HeldGrant) -> Self {
        Self { grant: held.grant.into(), binding_id: held.binding_id.map(|id| id.to_string()) }
    }
}

/// The last change to a record.
#[derive(Serialize, ToSchema)]
pub(crate) struct StampView {
    /// The log index of the change, for `If-Match`.
    pub(crate) revision: u64,
    /// The principal that requested the change.
    pub(crate) changed_by: String,
    /// Unix time of the change, in ms.
    pub(crate) changed_at: u64,
}

impl From<Stamp> for StampView {
    fn from(Stamp { revision, changed_by, changed_at }: Stamp) -> Self {
        Self { revision, changed_by, changed_at }
    }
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
    let (org_id, app_id) = place(org, app)?;
    Ok(Grant { role, org_id, app_id })
}

/// Parses the `org_id` and `app_id` fields of a request body.
pub(crate) fn place(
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
    let org = org.map(OrgId::parse).transpose().map_err(invalid("invalid_org_id", "/org_id"))?;
    let app = app.map(AppId::parse).transpose().map_err(invalid("invalid_app_id", "/app_id"))?;
    Ok((org, app))
}

/// Converts an invalid ID into an error that points to a field of the request body.
pub(crate) fn invalid(code: &'static str, pointer: &'static str) -> impl Fn(InvalidId) -> Error {
    move |invalid| Error::field(code, pointer, invalid.to_string())
}
