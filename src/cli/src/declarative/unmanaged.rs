//! Finds the stored resources whose list no file contains. They are never compared or pruned, which surprises someone
//! who has just deleted the last file with that list.

use peat_gateway_client::{Client, requests};

use super::files::Desired;
use super::live::Live;
use super::permissions::holds;
use super::resource::{Kind, Scope};

/// The lists of an organization or the platform: each with its key in a file, and the permission to read it.
const LISTS: [(Kind, &str, &str); 6] = [
    (Kind::Formation, "formations", "formation:read"),
    (Kind::Provider, "providers", "idp:read"),
    (Kind::Rule, "rules", "policy-rule:read"),
    (Kind::Sink, "sinks", "sink:read"),
    (Kind::Setting, "settings", "audit:read"),
    (Kind::RoleBinding, "role_bindings", "access:read"),
];

/// A list that has resources in the cluster, and that the files don't manage.
pub(super) struct Unmanaged {
    pub(super) scope: Scope,
    /// The list's key in a file.
    pub(super) key: &'static str,
    pub(super) count: usize,
}

/// Returns the unmanaged lists of the platform and of the organizations in the files, grouped by owner. They are only a
/// hint, so a list that can't be read is omitted.
pub(super) async fn find(client: &Client, desired: &Desired, live: &Live) -> Vec<Unmanaged> {
    let Ok(session) = client.call(requests::get_session()).await else { return Vec::new() };
    let all: Scope = (None, Kind::Organization);
    let mut owners = vec![None];
    let mut others = 0;
    for stored in live.list(&all) {
        match desired.get(&stored.resource.key()) {
            Some(_) => owners.push(Some(stored.id.clone())),
            None => others += 1,
        }
    }
    let mut found = Vec::new();
    if others > 0 && !desired.covered.contains(&all) {
        found.push(Unmanaged { scope: all, key: "organizations", count: others });
    }
    for owner in owners {
        for (kind, key, permission) in LISTS {
            let scope = (owner.clone(), kind);
            let exists = owner.is_some()
                || matches!(kind, Kind::Provider | Kind::RoleBinding | Kind::Setting);
            // A denied request would appear in the audit log.
            if exists
                && !desired.covered.contains(&scope)
                && holds(&session, permission, owner.as_ref(), None)
                && let Ok(count @ 1..) = live.count(client, &scope).await
            {
                found.push(Unmanaged { scope, key, count });
            }
        }
    }
    found
}
