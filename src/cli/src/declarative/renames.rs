//! Finds the sinks that the files have renamed. Creating such a sink again would lose its cursor and its backlog.

use std::collections::BTreeMap;

use super::files::Desired;
use super::format::Sink;
use super::live::{Live, Stored};
use super::resource::{Key, Resource, Spec};

/// Whether a new sink in the files is a stored one that they no longer list.
type Rule = fn(&Resource, &Resource) -> bool;

/// Returns the stored sink for each new name. A match counts only if neither side has another one.
pub(super) fn find<'s>(
    desired: &Desired,
    live: &'s Live,
    prune: bool,
) -> BTreeMap<Key, &'s Stored> {
    let declared = desired.resources.iter().map(|declared| &declared.resource);
    let mut new: Vec<&Resource> = declared
        .filter(|one| sink(one).is_some() && !live.resources.contains_key(&one.key()))
        .collect();
    let unlisted = live
        .resources
        .iter()
        .filter(|(key, stored)| sink(&stored.resource).is_some() && desired.get(key).is_none());
    let mut old: Vec<&Stored> = unlisted.map(|(_, stored)| stored).collect();
    // Without --prune, the old sink stays, and a second one for its destination may be intended.
    let rules: &[Rule] = if prune {
        &[is_named, is_identical, has_same_destination]
    } else {
        &[is_named, is_identical]
    };
    let mut renames = BTreeMap::new();
    for rule in rules {
        let matches =
            |new: &Resource, old: &Stored| new.org == old.resource.org && rule(new, &old.resource);
        for candidate in &new {
            let found: Vec<&Stored> =
                old.iter().copied().filter(|old| matches(candidate, old)).collect();
            if let [only] = found[..]
                && new.iter().filter(|other| matches(other, only)).count() == 1
            {
                renames.insert(candidate.key(), only);
            }
        }
        new.retain(|one| !renames.contains_key(&one.key()));
        old.retain(|one| !renames.values().any(|claimed| claimed.id == one.id));
    }
    renames
}

fn sink(resource: &Resource) -> Option<&Sink> {
    if let Spec::Sink(sink) = &resource.spec { Some(sink) } else { None }
}

fn is_named(new: &Resource, old: &Resource) -> bool {
    let former = sink(new).and_then(|sink| sink.renamed_from.as_deref());
    former.is_some_and(|name| name.trim().eq_ignore_ascii_case(&old.name()))
}

fn is_identical(new: &Resource, old: &Resource) -> bool {
    // The gateway sets `device_time` itself if a file omits it.
    agree(new, old, |path| {
        !["name", "enabled", "device_time"].contains(&path) && !path.starts_with("credentials.")
    })
}

fn has_same_destination(new: &Resource, old: &Resource) -> bool {
    agree(new, old, |path| path.starts_with("sink_type.") || path.starts_with("options.s3."))
}

fn agree(new: &Resource, old: &Resource, is_compared: fn(&str) -> bool) -> bool {
    let compared = |resource: &Resource| {
        resource.fields().into_iter().filter(move |(path, _)| is_compared(path))
    };
    compared(new).eq(compared(old))
}
