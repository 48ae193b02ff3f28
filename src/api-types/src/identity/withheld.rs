//! Claims that a provider has a value for but left out of a credential, as Entra ID does with the groups of a
//! person who has too many. Unlike an absent claim, a withheld claim may have any value.
//!
//! Withheld claims are never fetched, because Entra ID's source requires directory-wide Microsoft Graph permissions.

use serde_json::{Map, Value};

use crate::identity::Claims;

/// Lists distributed and aggregated claims (OpenID Connect Core §5.6.2).
const NAMES: &str = "_claim_names";
/// Replaces `groups` in Entra ID tokens that must fit in a URL.
const HAS_GROUPS: &str = "hasgroups";
/// Replaces the groups in Entra ID's SAML assertions.
const GROUPS_LINK: &str = "http://schemas.microsoft.com/claims/groups.link";
/// The default names of the groups in tokens and in Entra ID's SAML assertions.
const GROUPS: [&str; 2] =
    ["groups", "http://schemas.microsoft.com/ws/2008/06/identity/claims/groups"];

/// What an administrator can do about a withheld claim.
pub const REMEDY: &str = "an administrator must configure the provider to put the claim in the token or assertion \
    (Entra ID withholds more than 200 groups, or 150 with SAML: select \"Groups assigned to the application\", or \
    use app roles)";

/// Whether any claim may be withheld.
pub fn any(claims: &Claims) -> bool {
    claims.contains_key(NAMES) || has_group_overage(claims)
}

/// Whether the claim at a dotted path, or a claim that contains it, is withheld.
pub fn contains(claims: &Claims, path: &str) -> bool {
    let covers = |name: &str| {
        path.strip_prefix(name).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
    };
    let is_listed = match claims.get(NAMES) {
        None | Some(Value::Null) => false,
        Some(Value::Object(names)) => names.keys().any(|name| covers(name)),
        // A malformed list may refer to any claim that isn't there.
        Some(_) => !claims.keys().any(|name| covers(name)),
    };
    is_listed || (GROUPS.into_iter().any(covers) && has_group_overage(claims))
}

/// Marks `groups_claim` as withheld if the groups are withheld under their default name and the claim is absent.
/// Entra ID uses the same markers when it is configured to send the groups under another name.
pub fn extend_to(claims: &mut Claims, groups_claim: &str) {
    if contains(claims, GROUPS[0]) && !claims.contains_key(groups_claim) {
        mark(claims, groups_claim);
    }
}

/// Marks a claim as withheld.
pub fn mark(claims: &mut Claims, name: &str) {
    if let Value::Object(names) = claims.entry(NAMES).or_insert_with(|| Map::new().into()) {
        names.entry(name).or_insert(Value::Null);
    }
}

/// Adds the claims of a second source that `claims` lacks or withholds. A claim stays withheld unless one of the
/// sources has it in full.
pub fn merge(claims: &mut Claims, mut other: Claims) {
    let is_complete =
        |source: &Claims, name: &str| source.contains_key(name) && !contains(source, name);
    let mut names: Vec<String> = GROUPS.map(str::to_owned).into();
    for source in [&*claims, &other] {
        let listed = source.get(NAMES).and_then(Value::as_object).into_iter().flat_map(Map::keys);
        names.extend(source.keys().chain(listed).cloned());
    }
    let mut withheld = Vec::new();
    let mut supplied = Vec::new();
    for name in names.into_iter().filter(|name| !is_complete(claims, name)) {
        if is_complete(&other, &name) {
            supplied.push(name);
        } else if contains(claims, &name) || contains(&other, &name) {
            withheld.push(name);
        }
    }
    claims.extend(supplied.iter().filter_map(|name| other.remove_entry(name)));
    for marker in [NAMES, HAS_GROUPS] {
        claims.remove(marker);
    }
    for name in withheld {
        mark(claims, &name);
    }
}

fn has_group_overage(claims: &Claims) -> bool {
    let has_groups = claims.get(HAS_GROUPS).is_some_and(|flag| flag != false && flag != "false");
    has_groups || claims.contains_key(GROUPS_LINK)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn claim_stays_withheld_unless_a_source_has_it_in_full() {
        let listed = json!({"_claim_names": {"groups": "a"}});
        for (token, info, groups, is_withheld) in [
            (listed.clone(), json!({"groups": ["x"]}), json!(["x"]), false),
            (json!({"hasgroups": true}), json!({"groups": ["x"]}), json!(["x"]), false),
            (json!({"groups": ["x"]}), listed.clone(), json!(["x"]), false),
            (json!({"hasgroups": true}), json!({"name": "n"}), json!(null), true),
            (json!({"_claim_names": {"other": "a"}}), listed.clone(), json!(null), true),
            (listed, json!({"groups": [], "hasgroups": true}), json!(null), true),
            (json!({"_claim_names": "groups"}), json!({}), json!(null), true),
            (json!({}), json!({}), json!(null), false),
        ] {
            let mut claims = token.as_object().unwrap().clone();
            merge(&mut claims, info.as_object().unwrap().clone());
            assert_eq!(contains(&claims, "groups"), is_withheld, "{token} and {info}");
            assert_eq!(Value::from(claims)["groups"], groups, "{token} and {info}");
        }
    }
}
