//! Every row is of one declared kind, and is removed as its declaration says.

mod pinned;
mod samples;

use std::collections::BTreeSet;

use peat_gateway_state::keys::{Bound, Owner, Removal, RowKind};
use peat_gateway_state::query::deleting_organizations;
use peat_gateway_state::record::AuditMark;
use peat_gateway_state::{Space, keys, query};

use self::samples::{Sample, samples};
use crate::invariants::steps::{APPS, ORGS, SINKS};
use crate::support::Rows;
use crate::support::make::{app, org, sink_id};

#[track_caller]
fn only_kind(space: Space, key: &[u8]) -> &'static RowKind {
    let kinds = Vec::from_iter(RowKind::ALL.iter().filter(|kind| kind.has(space, key)));
    assert_eq!(kinds.len(), 1, "the key {key:?} in {space:?} is of {kinds:?}");
    kinds[0]
}

/// Checks that every row has one kind, and that none has outlived its owner unless its kind says so.
pub(crate) fn rows_match_their_declarations(rows: &Rows) {
    let deleting = deleting_organizations(rows).expect("rows in memory are read");
    let absent = absent_owners(rows);
    let checkpoints = ORGS.map(|id| keys::audit_mark(Some(&org(id)), AuditMark::Checkpoint));
    for (space, key) in rows.keys() {
        let kind = only_kind(*space, key);
        // An audit chain outlives its organization, and can still get a checkpoint.
        if *space == Space::AuditMark && checkpoints.contains(key) {
            continue;
        }
        let may_remain = match kind.removal {
            Removal::Immediate => false,
            Removal::InSteps => !deleting.is_empty(),
            Removal::ByCommand | Removal::Never => true,
        };
        for (owner, ids) in absent.iter().filter(|(owner, _)| kind.owner.is_within(*owner)) {
            let is_orphan = key.starts_with(&kind.prefix(ids).into_bytes());
            assert!(may_remain || !is_orphan, "{} outlives the {owner:?} {ids:?}", kind.name);
        }
    }
}

/// Returns the owners that generated steps name, and that don't exist.
fn absent_owners(rows: &Rows) -> Vec<(Owner, Vec<&'static str>)> {
    let mut absent = Vec::new();
    for org_id in ORGS {
        let org = &org(org_id);
        if query::organization(rows, org).expect("rows in memory are read").is_none() {
            absent.push((Owner::Organization, vec![org_id]));
        }
        for id in APPS {
            if query::formation(rows, org, &app(id)).expect("rows in memory are read").is_none() {
                absent.push((Owner::Formation, vec![org_id, id]));
            }
        }
        for id in SINKS {
            if query::sink(rows, org, &sink_id(id)).expect("rows in memory are read").is_none() {
                absent.push((Owner::Sink, vec![org_id, id]));
            }
        }
    }
    absent
}

#[test]
fn every_kind_has_its_own_name_and_recognizes_only_its_keys() {
    let declared = BTreeSet::from_iter(RowKind::ALL.iter().map(|kind| kind.name));
    assert_eq!(declared.len(), RowKind::ALL.len(), "two kinds have the same name");
    assert!(Space::ALL.iter().all(|space| declared.contains(space.name())));
    // An ID may be spelled like a marker.
    for id in ["alpha", "links", "sinks", "coverage", "erasures", "audit"] {
        let mut sampled = BTreeSet::new();
        for Sample { name, space, key } in samples(id, id) {
            assert_eq!(only_kind(space, &key).name, name);
            assert_eq!(space.row_kind(&key), name);
            sampled.insert(name);
        }
        assert_eq!(sampled, declared, "every kind needs a sample");
    }
}

#[test]
fn a_row_of_an_unknown_kind_is_named_after_its_key_space() {
    for space in Space::ALL {
        for key in [&b""[..], b"\0", b"newer\0\x01kind\0\x01"] {
            assert_eq!(space.row_kind(key), space.name());
        }
    }
}

#[test]
fn the_range_of_peers_has_no_other_kind() {
    let (start, end) = keys::peer_range(&org("acme"), &app("alpha"));
    for sample in samples("acme", "alpha").iter().filter(|sample| sample.space == Space::Peer) {
        let is_in_range = (&start..&end).contains(&&sample.key);
        assert_eq!(is_in_range, sample.name == "peer", "{}", sample.name);
    }
}

/// A range could also cover a kind that shares the key space, or the rows of another owner.
#[test]
fn an_owners_ranges_have_exactly_its_rows_of_the_declared_kinds() {
    let keys_of =
        |org_id, id| BTreeSet::from_iter(samples(org_id, id).into_iter().map(|one| one.key));
    let of_other_organization = &keys_of("acme2", "alpha") | &keys_of("acme2", "alpha2");
    let of_sibling = &keys_of("acme", "alpha2") | &of_other_organization;
    for (owner, ids, of_others) in [
        (Owner::Organization, &["acme"][..], &of_other_organization),
        (Owner::Formation, &["acme", "alpha"], &of_sibling),
        (Owner::Sink, &["acme", "alpha"], &of_sibling),
        (Owner::Provider, &["acme", "alpha"], &of_sibling),
    ] {
        for removal in [Removal::Immediate, Removal::InSteps] {
            let ranges = owner.ranges(ids, removal);
            let all =
                [samples("acme", "alpha"), samples("acme", "alpha2"), samples("acme2", "alpha")];
            for Sample { name, space, key } in all.into_iter().flatten() {
                let kind = only_kind(space, &key);
                let is_declared = kind.owner.is_within(owner) && kind.removal == removal;
                let is_removed = ranges.iter().any(|(of_range, (start, end))| {
                    *of_range == space && (start..end).contains(&&key)
                });
                let is_own = !of_others.contains(&key);
                assert_eq!(is_removed, is_declared && is_own, "{name} with the {owner:?}");
            }
        }
    }
}

/// An unfinished deletion stores its position as a key space, from which another build may continue.
#[test]
fn steps_visit_each_key_space_once_in_the_released_order() {
    use Space::*;
    let spaces = [
        Document,
        DocumentChange,
        DocumentBase,
        DocumentCheckpoint,
        ChangeIndex,
        EventIndex,
        ChangePart,
        DeadLetterEvent,
        Journal,
    ];
    let of_organization = spaces.map(|space| (space, keys::organization_range(&org("acme"))));
    assert_eq!(Owner::Organization.ranges(&["acme"], Removal::InSteps), of_organization);
    let of_formation =
        spaces.map(|space| (space, keys::formation_range(&org("acme"), &app("alpha"))));
    assert_eq!(Owner::Formation.ranges(&["acme", "alpha"], Removal::InSteps), of_formation[..7]);
}

#[test]
fn the_reference_lists_every_kind_under_its_bound() {
    let page = include_str!("../../../../../docs/reference/limits.md");
    let (_, section) = page.split_once("## Stored rows").unwrap();
    let (bounded, unbounded) = section.split_once("These have no bound").unwrap();
    let line = |label: &str| bounded.lines().find(|line| line.contains(label)).unwrap();
    for kind in RowKind::ALL {
        let text = match kind.bound {
            Bound::PerCluster => line("A few per cluster"),
            Bound::PerOrganization => line("A few per organization"),
            Bound::PerResource => line("A few per formation or sink"),
            Bound::Enrollment => line("The limits of [enrollment]"),
            Bound::Access => line("The limits of [access]"),
            Bound::Queues => line("The limits of dead letters"),
            Bound::Expiration => line("Their expiration"),
            Bound::Quotas => line("The quotas of the journal"),
            Bound::HistoryRetention => line("[History retention]"),
            Bound::AuditRetention => line("[Audit retention]"),
            Bound::Unbounded => unbounded,
        };
        let name = format!("`{}`", kind.name);
        assert!(text.contains(&name), "limits.md must list {name} as {:?}", kind.bound);
        let is_bounded = kind.bound != Bound::Unbounded;
        assert_eq!(bounded.matches(&name).count(), usize::from(is_bounded), "{name}");
    }
}
