//! What the caller's roles allow.

use peat_gateway_api_types::{HeldGrantView, SessionView};

use super::resource::Kind;

/// Returns a warning if the gateway silently limits a list to the part that the caller's roles cover.
pub(super) fn partly_hidden(
    session: &SessionView,
    org: Option<&String>,
    kind: Kind,
) -> Option<String> {
    let (permission, list) = match (kind, org) {
        (Kind::Organization, _) => ("organization:read", "organizations".to_owned()),
        (Kind::Formation, Some(org)) => ("formation:read", format!("formations of {org}")),
        _ => return None,
    };
    (!holds(session, permission, org, None))
        .then(|| format!("your roles don't cover all {list}, so there may be undeclared ones"))
}

pub(super) fn holds(
    session: &SessionView,
    permission: &str,
    org: Option<&String>,
    app: Option<&String>,
) -> bool {
    session.grants.iter().any(|HeldGrantView { grant, .. }| {
        grant.permissions.iter().any(|held| held == permission)
            && (grant.org_id.is_none() || grant.org_id.as_ref() == org)
            && (grant.app_id.is_none() || grant.app_id.as_ref() == app)
    })
}
